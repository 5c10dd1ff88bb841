"""The programs that are installed with the node. make_zipapp.py replaces this file in each archive."""
VERSION = "unknown"
