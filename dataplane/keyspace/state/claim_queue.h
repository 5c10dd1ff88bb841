/* The queues behind claim.h (inside keyspace/ only): one FIFO for every key, slot and the keyspace
 * as a whole that a claim names, found by hash, all under one lock.
 *
 * A key's claim also stands in the queues of its slot and of the keyspace, with an intention that
 * conflicts with claims of the whole only. A part is open when nothing before it in its queue
 * conflicts; a claim is granted when all its parts are. Since all parts of a claim enter their
 * queues at one instant, their order is the same everywhere and claims never wait in a circle. One
 * that goes ahead enters all of them behind those that are granted or go ahead, too, and before the
 * others: the order stays the same everywhere.
 *
 * A claim is active once it is granted and has begun, or from its request on if it goes ahead. Only
 * active claims stop short commands. A second table has their parts, so that a short command does
 * not visit the waiting ones, which can be as many as there are clients. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

struct claim;
struct slot_set;

enum claim_scope { CLAIM_ALL, CLAIM_SLOT, CLAIM_KEY };
/* Intention to read or change a part of it; read or change all of it. */
enum claim_mode { CLAIM_READ_PART, CLAIM_CHANGE_PART, CLAIM_READ, CLAIM_CHANGE, CLAIM_MODES };

/* The summary of a queue, which its first part stores. */
struct claim_summary {
    uint32_t counts[CLAIM_MODES], open_counts[CLAIM_MODES]; /* parts by mode */
    struct claim_part *closed;                              /* the first closed part, or NULL */
};

struct claim_part {
    struct claim_part *chain; /* of first parts: the next queue in the bucket */
    struct claim_part *next;  /* in the queue */
    struct claim_part *prev;  /* of the first part: the last */
    struct claim *claim;
    uint64_t hash; /* of the key */
    uint16_t slot;
    uint8_t scope, mode; /* enum claim_scope, enum claim_mode */
    bool open;
    bool active;
    LIST_ENTRY(claim_part) active_link;
    struct claim_summary queue; /* of first parts */
};

enum claim_state { CLAIM_IDLE, CLAIM_QUEUED, CLAIM_GRANTED };

#define CLAIM_NOTED_FEW 24

struct claim {
    uint8_t state; /* w: under the lock of the queues */
    bool merged;   /* no part stands twice in parts */
    bool several;  /* changes several keys: tx_seq matters */
    bool shown;    /* the same, although it is one key: claim_show() */
    bool opened;   /* ks_claim_open() began */
    bool lets_in;  /* ks_claim_let_read() */
    bool ahead;    /* claim_go_ahead() */
    bool later;    /* claim_begin_later(), before ks_claim_begin() */
    unsigned count, room;
    unsigned closed_parts; /* not open; under the lock */
    unsigned next;         /* where open and close go on */
    void (*granted)(void *arg);
    void *arg;
    struct claim *granted_next;
    /* claim_note_slot(): each once. All of them are in the set, which is large, if there is one. */
    struct slot_set *noted;
    uint16_t noted_few[CLAIM_NOTED_FEW];
    unsigned noted_few_count;
    struct claim_part parts[];
};

#define CLAIM_BUCKETS 1024
struct claim_queues {
    _Atomic(uint32_t) lock; /* slot_lock.c; taken after slots' locks */
    struct claim_part *buckets[CLAIM_BUCKETS];
    LIST_HEAD(claim_part_list, claim_part) active[CLAIM_BUCKETS]; /* by place and mode */
    uint64_t
        visits; /* parts that releases, insertions and short commands have visited; for tests */
};

/* All under the lock. */
/* Puts the part at its queue's end; sets open. */
void claim_queue_add(struct claim_queues *q, struct claim_part *part);
/* The same for a claim that goes ahead: before all parts of claims that are queued and do not. */
void claim_queue_add_ahead(struct claim_queues *q, struct claim_part *part);
/* Call it after a claim has entered its queues, was granted or has begun. */
void claim_queue_update_active(struct claim_queues *q, struct claim *claim);
/* Takes it out; claims that have no closed part any more are put before *granted. */
void claim_queue_remove(struct claim_queues *q, struct claim_part *part, struct claim **granted);
/* A granted claim but `but`, which has begun, has a part in the queue that conflicts with like;
 * without `but`, one that goes ahead counts before it is granted. */
bool claim_queue_blocks(struct claim_queues *q, const struct claim_part *like,
                        const struct claim *but);
/* In the queue of like there is one of a claim that goes ahead and is not granted. */
bool claim_queue_has_ahead(struct claim_queues *q, const struct claim_part *like);
/* Returns true if all claims in the queue of like are granted and have begun. */
bool claim_queue_has_begun(struct claim_queues *q, const struct claim_part *like);
/* Invariants; how many parts there are. */
unsigned claim_queues_validate(const struct claim_queues *q);
