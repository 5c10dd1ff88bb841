"""The model of cache line transfers between lcores."""
