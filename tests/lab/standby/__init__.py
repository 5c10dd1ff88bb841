"""Lab tests of standby clusters."""
