/* What the clients of hot_clients.h have seen in one round, and the checks of it.
 *
 * Most keys are *versioned*: each reply shows how many writes the key has had. That fixes the order
 * of the requests for one key. The check then needs no search to find one serial order of all
 * requests that also agrees with each client's order and with real time. */
#pragma once
#include "world.h"

#define HOT_CLIENTS_MAX 16
#define HOT_STEPS_MAX 16
#define HOT_LEASE_MS 6

enum hot_kind {
    HOT_COUNTER,
    HOT_TWIN, /* a second counter */
    HOT_TEXT,
    HOT_LIST,
    HOT_ZSET,
    HOT_HASH,
    HOT_STREAM,
    HOT_OWN, /* one connection SETs it to 1, 2, 3 and so on; the last versioned kind */
    HOT_REGISTER,
    HOT_QUEUE, /* a write pushes, and a read pops */
    HOT_LEASE, /* a write is SET NX with a TTL */
    HOT_KINDS
};

struct hot_key {
    char name[32];
    enum hot_kind kind;
    unsigned tag;
    unsigned issued; /* writes that were drawn; for HOT_OWN also the last value */
    /* Private to hot_history.c. */
    struct text versions; /* struct version */
    unsigned version, unanswered_writes;
};

/* What a request does with one key. */
struct hot_step {
    struct hot_key *key;
    bool writes;
    unsigned value; /* that a write stores; unique, except in HOT_OWN */
    /* The version afterwards. Without versions: the value read, or whether the write took place. */
    unsigned result;
    uint64_t start_ns; /* of its request; set with the result */
};

/* A command, transaction or script, which must be atomic. Its keys differ. */
struct hot_request {
    unsigned client;
    uint64_t start_ns, end_ns;
    bool done;          /* otherwise it may have had an effect, or not */
    bool is_plain_read; /* outside a script or transaction */
    unsigned count;
    struct hot_step steps[HOT_STEPS_MAX];
};

/* A client adds its requests in the order in which it has sent them. */
void hot_history_add(const struct hot_request *request);
/* Adds a transaction that has read versioned keys on a replica, and so shows a prefix of the log.
 */
void hot_history_add_prefix(const struct hot_request *request);
/* Fails if another reply has had a different value at that position, which counts from 1. */
void hot_history_observe(const struct hot_step *s, unsigned position, unsigned value);
/* Notes that a primary is killed now, whose AOF has only the writes that it has acknowledged. With
 * aof-write-before-reply, a plain read does not wait for the AOF, and may have shown others. */
void hot_history_note_kill(void);
/* Checks the history, unless a fault was allowed to lose writes, and forgets it. Its last requests
 * must have read every key, and emptied the queues. */
void hot_history_check(void);
