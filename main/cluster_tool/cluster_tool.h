/* "slotwire cluster": a client that creates a cluster, checks it, and moves slots in it. It starts
 * no part of the node, and needs neither privileges nor a NIC. */
#pragma once

/* argv[0] is "cluster". Returns the exit code; see docs/reference/command-line.md. */
int cluster_tool_main(int argc, char **argv);
