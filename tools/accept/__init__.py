"""slotwire-accept. Operators copy it to other machines, so it may use only the standard library of Python 3.6."""
