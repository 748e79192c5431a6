"""People who see to whole machines."""
