/* Remembers what ended subscriptions have received. If a client subscribes to the same topic again,
 * the new subscription may fetch those messages (catch_up.h), and must not deliver them again.
 *
 * Private to session/. Owner: the subscribers' lcore.
 * Bound: ENDED_MAX records. Adding one frees those that the lcore's horizon has long passed. */
#pragma once
#include <stdint.h>
#include <sys/queue.h>
#include "chain_table.h"

struct worker;

#define ENDED_MAX 65536

struct ended_key {
    uint64_t session_id, topic_hash;
    unsigned kind;
};

struct ended {
    struct chain_node node;
    TAILQ_ENTRY(ended) by_age;
    struct ended_key key;
    uint64_t at_us;
    uint64_t received[]; /* by lcore: the sequence number of the last message (recent.h) */
};

TAILQ_HEAD(ended_list, ended);

struct ended_table {
    struct chain_table records;
    struct ended_list by_age;
};

void ended_init(struct ended_table *t);
void ended_clear(struct ended_table *t);
/* Returns a new record, whose received[] the caller fills in, or NULL if there is no memory. */
struct ended *ended_add(struct ended_table *t, const struct worker *w, struct ended_key key);
/* Removes and returns the key's record, which the caller frees. Returns NULL if there is none. */
struct ended *ended_take(struct ended_table *t, struct ended_key key);
