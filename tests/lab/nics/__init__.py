"""Lab tests of the types of port, and of the programs that test a NIC."""
