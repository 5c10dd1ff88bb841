"""Lab tests that move keys and slots between nodes."""
