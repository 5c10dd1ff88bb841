"""The Python parts of the scripts in this directory."""
