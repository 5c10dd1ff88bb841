"""The whole-node simulator."""
