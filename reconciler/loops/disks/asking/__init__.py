"""What is looked at and waited for before an image is made: its data may be elsewhere (SAFETY rule 21)."""
