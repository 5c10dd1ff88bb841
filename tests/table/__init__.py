"""The reader and the runner of the tables of tests."""
