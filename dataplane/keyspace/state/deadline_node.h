/* A node of a slot's deadline tree (index/deadlines.h). Owner: the holder of the slot's lock. */
#pragma once
#include <stdint.h>

enum deadline_kind {
    DEADLINE_KEY,    /* a key's TTL */
    DEADLINE_FIELD,  /* the TTL of a hash field */
    DEADLINE_STREAM, /* a stream's idempotent IDs, which replicas also remove by their own clock */
    DEADLINE_KINDS
};
#define DEADLINES_ALL ((1u << DEADLINE_KINDS) - 1)

struct deadline_node {
    /* No deadline below this node is earlier. Undefined if the node has no marks. */
    int64_t first_ms __attribute__((packed));
    uint32_t marks[DEADLINE_KINDS]; /* a bit for each child that has a deadline of the kind */
};
