/* The set of voters as CLUSTER VOTERS and CLUSTER INFO show it. */
#pragma once
#include "cluster_reply.h"

void cluster_reply_voters(const struct cluster *c, struct cluster_reply *r);
/* Prints nothing in a cluster with the implicit set, except on an arbiter. */
void voters_print_info(const struct cluster *c, struct text *text);
