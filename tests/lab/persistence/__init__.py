"""Lab tests of RDB files, the AOF and durability."""
