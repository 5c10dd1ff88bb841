/* The record in which a node describes itself, so that other nodes can pass that on (ADR 59). Only
 * the node raises the version. docs/internals/gossip.md has the format.
 *
 * Pure functions, for any thread. Decoding copies nothing: the views point into the input. */
#pragma once
#include "bus_codec.h"
#include "text.h"

enum node_record_flags {
    NODE_RECORD_NOFAILOVER = 1 << 0,
    NODE_RECORD_ARBITER = 1 << 1,
    /* The node has heard from every node that it knows and does not list as a suspect. */
    NODE_RECORD_COMPLETE = 1 << 2,
    NODE_RECORD_RESIGNED = 1 << 3,  /* a primary that asks to be replaced */
    NODE_RECORD_CANDIDATE = 1 << 4, /* a replica that is in an election, or has just won it */
    NODE_RECORD_IN_DOUBT = 1 << 5,  /* a primary with slots that may have been replaced */
    NODE_RECORD_ALL_MODES = 1 << 6, /* it keeps shard records with any sync-replication */
};

/* Only a damaged message can raise a version this far. The node then acts as if it had no record.
 */
#define RECORD_VERSION_SPENT (BUS_RECORD_VERSION_LIMIT - 1)

struct node_record {
    const uint8_t *id, *shard_id;         /* BUS_NAME_SIZE each */
    const uint8_t *primary_id;            /* NULL: the node is a primary */
    uint64_t version;                     /* not 0, and below BUS_RECORD_VERSION_LIMIT */
    uint64_t current_epoch, config_epoch; /* as in a header */
    uint8_t flags;                        /* enum node_record_flags */
    struct slice ranges;                  /* its slots; for a replica, its primary's */
    struct slice removed;                 /* further ranges, which a relaying node has taken out */
    struct slice suspects;                /* a voter's: node IDs in ascending order */
    struct slice encoded;                 /* the whole record */
};

/* Appends the record to out, or sets out->failed. Its ranges and removed ranges come from the two
 * bitmaps, which may be NULL. */
void node_record_encode(struct text *out, const struct node_record *record, const uint8_t *slots,
                        const uint8_t *removed);
/* Takes one record from the front of *input. Returns false if it is truncated or invalid. */
bool node_record_decode(struct slice *input, struct node_record *record);
/* Fills a bitmap of BUS_SLOTS_SIZE bytes from a decoded record's ranges or removed ranges. */
void node_record_slots(struct slice ranges, uint8_t *slots);
bool node_record_suspects(const struct node_record *record, const void *id);
