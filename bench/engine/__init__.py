"""The lcore loop with in-process clients."""
