/* "slotwire cluster rebalance|reshard": a client that moves slots in a running cluster. It starts
 * no part of the node, and needs neither privileges nor a NIC. */
#pragma once

/* argv[0] is "cluster". Returns the exit code; see docs/reference/command-line.md. */
int cluster_tool_main(int argc, char **argv);
