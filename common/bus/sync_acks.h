/* Synchronous replication: the offsets that replicas have acknowledged, by incarnation and tenure
 * (sync_gate.h). An entry outlives its replica's link. All zero is an empty table.
 *
 * Writers: the lcores that have replica links. Readers: any thread.
 *
 * Memory ordering: a seqlock. A writer makes `sequence` odd with a compare-and-swap (acquire),
 * stores the fields with release, and makes it even with release. A reader loads it, the fields and
 * it again, all with acquire, so a reader that saw a changed field sees a changed sequence. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "sync_gate.h"

/* When the table is full, the least recent entry that the policy does not name is replaced. */
#define SYNC_ACKS_MAX 32

struct sync_ack {
    uint64_t incarnation, offset;
    uint64_t log_epoch; /* the offset counts only until the replication log has a gap or restarts */
};

struct sync_acks {
    _Atomic(uint64_t) sequence;
    _Atomic(uint64_t) log_epoch; /* of all entries */
    _Atomic(uint32_t) count;
    struct sync_acks_entry {
        _Atomic(uint64_t) incarnation, tenure, offset;
        uint64_t written; /* the sequence at the last write; for writers only */
    } entries[SYNC_ACKS_MAX];
};

/* Returns false if that incarnation has acknowledged nothing in that tenure. For the control
 * thread: it waits while an lcore writes. */
bool sync_acks_get(const struct sync_acks *t, uint64_t tenure, uint64_t incarnation,
                   uint64_t *offset);

enum sync_commit {
    SYNC_COMMIT_KNOWN,
    SYNC_COMMIT_NONE, /* a replica has acknowledged nothing in this tenure and epoch */
    SYNC_COMMIT_BUSY, /* an lcore is writing: try again */
};
/* Finds the least offset that the policy's replicas have acknowledged, or UINT64_MAX if it names
 * none. Never waits. */
enum sync_commit sync_acks_commit(const struct sync_acks *t, const struct sync_policy *policy,
                                  uint64_t log_epoch, uint64_t *offset);

/* Records an acknowledgement in the policy's tenure. One from an earlier epoch is ignored. */
void sync_acks_put(struct sync_acks *t, const struct sync_policy *policy, struct sync_ack ack);
/* Empties the table if its entries are from an earlier epoch. */
void sync_acks_follow_log(struct sync_acks *t, uint64_t log_epoch);
