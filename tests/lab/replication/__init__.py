"""Lab tests of asynchronous and synchronous replication."""
