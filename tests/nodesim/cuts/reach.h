/* The model of who can reach whom. It follows from the steps alone, and asks no node. Nodes are
 * indexes of the layout, and sets of them have a bit for each. */
#pragma once
#include "cases.h"

#define each_place(i) for (unsigned i = 0; i < PLACES; i++)
#define each_in(i, set) \
    each_place (i)      \
        if ((set) >> i & 1)

/* A node is up if it runs and is not stalled. */
void reach_set_up(unsigned node, bool is_up);
/* Sets the cuts from one node to another, with a bit for each kind. */
void reach_set_cuts(unsigned from, unsigned to, unsigned kinds);
unsigned reach_cuts(unsigned from, unsigned to);
bool reach_has_cuts(void);
unsigned reach_up(void);

/* Returns the nodes with which this one has had a possible bus connection, opened by either, for
 * that long. A node that is up reaches itself. */
unsigned reach_lasting(unsigned node, uint64_t ns);
unsigned reach_direct(unsigned node);
/* Returns the nodes that it reaches directly or through others. */
unsigned reach_connected(unsigned node);
/* Returns true if the nodes can connect to each other's client port. */
bool reach_replicates(unsigned node, unsigned other);
