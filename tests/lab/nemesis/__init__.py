"""The fault tests, and the checkers of their histories."""
