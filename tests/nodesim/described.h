/* Compares the cluster with the one that the member list describes. It shares no code with the
 * tool. */
#pragma once
#include "world.h"

/* Returns NULL if every listed node's CLUSTER NODES shows that cluster. Otherwise it returns the
 * first difference, which is valid until the next call. */
const char *described_problem(void);
/* Returns true if the node reports that it or its primary has slots. */
bool described_has_slots(const struct server *n);
