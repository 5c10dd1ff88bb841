/* Compares the cluster with the one that the member list describes. It shares no code with the
 * tool. */
#pragma once

/* Returns NULL if every listed node's CLUSTER NODES shows that cluster. Otherwise it returns the
 * first difference, which is valid until the next call. */
const char *described_problem(void);
