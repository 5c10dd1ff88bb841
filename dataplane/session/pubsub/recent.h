/* The messages that an lcore has published recently, kept for subscriptions that another lcore has
 * not executed yet (catch_up.h).
 *
 * Owner: the publishing lcore, which never waits for a reader. Any lcore may read.
 * Bound: messages are freed once every lcore's horizon (lag.h) has passed them. Beyond
 * RECENT_BYTES_MAX the oldest are freed earlier; only the newest message may exceed it.
 *
 * Memory ordering. A message is written before its block's `used` and then `newest_us` are stored
 * with release. recent_add() ends with a full fence, and its caller then looks for subscribers. A
 * subscriber's lcore registers the subscription, executes a full fence and then reads the messages.
 * So at least one of the two finds the other.
 *
 * To free blocks, the owner moves `first` past them and then loads `readers`. A reader increments
 * `readers` and then loads `first`. All four are seq_cst, so the owner sees the reader, and frees
 * the blocks later, or the reader cannot find them. RCU would not do: the stalled lcore for which
 * the messages are kept also holds up grace periods. */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct publication;
struct recent_block;
struct worker;

#define RECENT_BYTES_MAX (16u << 20)

struct recent {
    alignas(64) _Atomic(uint64_t) newest_us; /* the time of the last message */
    _Atomic(uint64_t) missing_us;            /* of the last one that could not be kept */
    _Atomic(struct recent_block *) first;
    _Atomic(uint32_t) readers; /* w: any */
    /* The rest is private to the owner. Without a clock it keeps nothing, as on a node with one
     * lcore. */
    uint64_t (*clock)(void);
    struct recent_block *last;
    struct recent_block *unlinked; /* readers may still be in these */
    size_t bytes, unlinked_bytes;
    uint64_t sequence;
    /* The earliest horizon when recent_trim() last noted it, and the time of that. */
    uint64_t noted_horizon_us, noted_us;
    size_t added_bytes; /* since the last recent_trim() */
};

struct recent_message {
    uint64_t sequence, at_us;
    uint64_t publisher; /* a client's ID; 0: none */
    size_t channel_len, message_len;
    bool sharded, lost;
    uint8_t bytes[]; /* the channel, then the message */
};

/* Keeps a copy of the message, and sets pub->origin and pub->sequence. Call it before looking for
 * the message's subscribers. */
void recent_add(struct worker *w, struct publication *pub);
/* Frees what no lcore needs any more. Call it periodically. */
void recent_trim(struct worker *w);
/* No reader is left. */
void recent_free(struct recent *r);

struct recent_reader {
    struct recent *of;
    const struct recent_block *block;
    size_t at;
};

/* Reads the messages that were published after since_us, oldest first. They stay valid until
 * recent_close(), which must follow in the same loop iteration. recent_next() returns NULL at the
 * end. */
const struct recent_message *recent_open(struct recent_reader *reader, struct recent *of,
                                         uint64_t since_us);
const struct recent_message *recent_next(struct recent_reader *reader);
void recent_close(struct recent_reader *reader);
