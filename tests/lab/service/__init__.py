"""Lab tests of the node as a service: installation, administration, metrics and shutdown."""
