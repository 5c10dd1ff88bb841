"""Lab tests of the cluster: the bus, failovers, sites and the cluster tool."""
