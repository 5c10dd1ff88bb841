/* What the BF.* handlers share. Replies and error texts are those of RedisBloom.
 *
 * Owner: the lcore of the call. A function that returns false has replied with an error. */
#pragma once
#include "aggregate.h"
#include "bloom/bloom_chunks.h"

/* The parameters of a new filter, and the other options of BF.INSERT. */
struct bloom_args {
    double error; /* 0: bf-error-rate */
    int64_t capacity, expansion;
    bool nonscaling, must_exist;
    uint32_t first_item; /* index in argv */
};

/* ---- bloom_args.c ---- */
struct bloom_args bloom_args_default(const struct call *c);
/* These change the defaults in *args. */
bool bloom_args_of_reserve(struct call *c, struct bloom_args *args);
bool bloom_args_of_insert(struct call *c, struct bloom_args *args);

/* ---- bloom_read.c ---- */
/* Finds the filter of a command that fails without one. */
bool bloom_find_existing(struct call *c, struct aggregate *a);
/* Returns the cost of looking up one item. b may be NULL. */
uint32_t bloom_lookup_cost(const struct bloom *b);
/* call_is_long() for the items from argv[first] on, at this cost each. */
bool bloom_items_are_long(struct call *c, uint32_t first, uint32_t cost);
