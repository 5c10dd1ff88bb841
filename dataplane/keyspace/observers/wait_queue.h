/* The queue that a waiter is in, beyond keyspace.h. The caller holds the slot's lock, and has
 * reached the waiter from ks_wait_first(). */
#pragma once
#include "keyspace.h"

struct ks_wait *ks_wait_last(const struct ks_wait *w);
size_t ks_wait_count(const struct ks_wait *w);
