/* Deletes the keys of a slot that another node serves now, or all keys, when the control thread
 * says so: on an lcore, in bounded pieces, one per round of the loop. An lcore works on one slot at
 * a time, so that losing thousands of slots does not make its rounds long. A slot that returns to
 * this node meanwhile does not wait for its turn.
 *
 * Owner: the lcore that the order was posted to. One order is one allocation, freed when done. */
#pragma once
#include <stdint.h>
#include "worker.h"

/* Any thread. slot SLOTS: all keys at once. Keys that come into the slot meanwhile go, too: it is
 * not served here. Once the node is a replica the rest of a slot stays: it may be its primary's.
 * An order for all keys must go to the first lcore, and also discards them from the files. */
void slot_drop_order(struct worker *w, unsigned slot);

/* Any thread. Returns true until all orders for the hash slot have been carried out. The acquire
 * pairs with the release at the end of an order, so its deletions are in the log by then. */
static inline bool slot_drop_pending(const struct node *n, unsigned slot)
{
    return atomic_load_explicit(&n->slot_drops[slot], memory_order_acquire) != 0;
}

/* Frees the lcore's queued orders, when no mail runs any more. */
void slot_drops_free(struct worker *w);
