/* Applies a batch of writes from a primary, an AOF or a slot migration on all lcores
 * (docs/internals/adr/0032-parallel-apply.md).
 *
 * The batch's owner routes each command to a partition by the hash slot of its keys. Each lcore
 * takes one partition at a time and runs its commands in order (apply_run.h). Commands in different
 * partitions have no key in common, so the result is that of serial execution.
 *
 * A batch that has started runs to its end, even after a command has failed. Only a failure for
 * lack of memory ends its partition early, so the owner must not continue the stream after one.
 * A batch holds an intention claim (claim.h), so a write barrier sees all of it or none. An
 * isolated batch is also atomic for the clients of a replica.
 *
 * Owner: one lcore, which calls all functions here. A node runs one batch at a time. */
#pragma once
#include <stdatomic.h>
#include "apply_readers.h"
#include "short_command.h"

#define APPLY_PARTITION_COMMANDS 496 /* not a power of two: the rows use different cache sets */
#define APPLY_BYTES_MAX (1u << 21)
/* A larger command does not join a batch. */
#define APPLY_COMMAND_BYTES_MAX (64 * 1024)
#define APPLY_COMMAND_ARGS_MAX 512

struct apply_item {
    uint32_t at : 21; /* offset of the command in the batch's bytes */
    uint32_t database : 10;
    uint32_t split : 1; /* only the keys of this partition are applied */
};

struct apply_batch {
    /* Set by the owner before apply_batch_prepare(). */
    bool isolated;
    /* Called on any lcore for each command's key, if it has exactly one. May be NULL. */
    void (*on_key)(struct worker *w, const struct command *command, const struct key *key);
    /* The result, valid after apply_batch_finish(). w: any lcore, relaxed. */
    _Atomic(uint32_t) failures;
    _Atomic(const struct command *) failed; /* one of the commands that failed */
    _Atomic(bool) no_memory;                /* a command failed for lack of memory */
    _Atomic(int64_t) grown_bytes;           /* by which the keyspace has grown, roughly */

    /* Private. */
    struct worker *owner;
    struct claim *claim;
    bool requested;           /* the claim is queued or granted */
    _Atomic(bool) granted;    /* w: any lcore, release */
    bool reserved;            /* it is the node's batch */
    struct qsbr_grace *grace; /* after which no client reads; NULL: none has begun */
    struct slice bytes;
    uint16_t counts[APPLY_PARTITIONS];
    struct apply_item items[APPLY_PARTITIONS][APPLY_PARTITION_COMMANDS];
};

/* ---- filling ---- */

/* Returns NULL when out of memory. */
struct apply_batch *apply_batch_new(struct worker *owner);
/* The batch may be NULL. It may be prepared or running only if no lcore runs any more. */
void apply_batch_free(struct apply_batch *b);
/* Removes the commands at offset `at` and after it. With 0, it also clears the result. */
void apply_batch_truncate(struct apply_batch *b, size_t at);

/* Returns the size at which a batch is full. It gives each lcore about 150 us of small SETs. */
size_t apply_bytes_max(const struct node *node);
/* Returns true if SLOTWIRE_APPLY_FORCE is set: tests then get batches of any size. */
bool apply_is_forced(const struct node *node);

/* The slow path of apply_parse(). */
size_t apply_parse_slow(struct slice data, struct slice *argv, uint32_t *argc);

/* Parses the command at the start of data into argv[APPLY_COMMAND_ARGS_MAX], and returns its
 * length. Returns 0 if it is incomplete, and SIZE_MAX if it is too large or not a valid array. */
static inline size_t apply_parse(struct slice data, struct short_head *head, struct slice *argv,
                                 uint32_t *argc)
{
    size_t len = short_command_parse(data, head, argv, APPLY_COMMAND_ARGS_MAX, argc);
    if (likely_true(len > 0))
        return len <= APPLY_COMMAND_BYTES_MAX ? len : SIZE_MAX;
    head->last = head->again = false;
    return apply_parse_slow(data, argv, argc);
}

/* Returns a bit for each partition in which the command has a key. Returns 0 if it cannot join a
 * batch: it is not a write, may wait, or may need keys that it does not name. */
uint64_t apply_partitions_of(const struct command *command, const struct slice *argv,
                             uint32_t argc);
/* Returns true if the command may be added to several partitions, with item.split set. */
bool apply_may_split(const struct command *command, uint32_t argc);

static inline struct apply_item apply_item_of(size_t at, uint16_t database, bool split)
{
    return (struct apply_item){at % APPLY_BYTES_MAX, database % 1024u, split};
}

/* Appends a command to a partition. Returns false if the partition is full. */
static inline bool apply_batch_add(struct apply_batch *b, unsigned partition,
                                   struct apply_item item)
{
    if (likely_false(b->counts[partition] == APPLY_PARTITION_COMMANDS))
        return false;
    b->items[partition][b->counts[partition]++] = item;
    return true;
}

/* Returns the number of commands. A split command counts once for each of its partitions. */
uint32_t apply_batch_count(const struct apply_batch *b);

/* Returns true if the batch, whose commands have so many bytes, has enough work outside its largest
 * partition. */
bool apply_batch_is_worthwhile(const struct apply_batch *b, size_t bytes);

/* ---- running ---- */

/* Returns true if a client observes the order of changes to different keys, through MONITOR or
 * keyspace notifications. */
bool apply_order_is_observed(const struct worker *w);
bool apply_has_subscribers(const struct worker *w);
/* Returns true if neither a pause, backpressure nor a lack of memory would hold a write back. The
 * commands of a batch are not checked individually. */
bool apply_admits_writes(const struct worker *w);

enum apply_readiness {
    APPLY_READY,   /* call apply_batch_start() or apply_batch_cancel() */
    APPLY_WAITS,   /* call again in the next loop iteration */
    APPLY_REFUSED, /* only if isolated: another claim is in the way; the batch is cancelled */
};

enum apply_readiness apply_batch_prepare(struct apply_batch *b);
/* Undoes apply_batch_prepare(). A batch that is not isolated must be ready. */
void apply_batch_cancel(struct apply_batch *b);
/* Hands the partitions to the lcores. The bytes must stay in place until the batch has finished. */
void apply_batch_start(struct apply_batch *b, struct slice bytes);
/* Returns true while the running batch has a partition that no lcore has taken. */
bool apply_batch_has_untaken(const struct apply_batch *b);
/* Returns true, after releasing the claim, if all commands have run. The lcore that runs the last
 * one wakes the owner. */
bool apply_batch_finish(struct apply_batch *b);
