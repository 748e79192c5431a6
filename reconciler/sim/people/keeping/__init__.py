"""What people do with snapshots and backups: they take them, go back to them, and make VMs of them."""
