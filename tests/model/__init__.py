"""The Promela models and their search."""
