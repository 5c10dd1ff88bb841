"""Lab tests of client connections: requests, Pub/Sub, TLS, users and limits."""
