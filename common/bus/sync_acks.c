#include "sync_acks.h"
#include <sched.h>
#include <stddef.h>

#define LOAD(field) atomic_load_explicit(&(field), memory_order_acquire)
#define STORE(field, value) atomic_store_explicit(&(field), value, memory_order_release)

/* Returns the index of the incarnation's entry, or SYNC_ACKS_MAX. */
static uint32_t entry_find(const struct sync_acks *t, uint64_t incarnation)
{
    for (uint32_t i = 0, count = LOAD(t->count); i < count; i++) {
        if (LOAD(t->entries[i].incarnation) == incarnation)
            return i;
    }
    return SYNC_ACKS_MAX;
}

/* ---- readers ---- */

static bool entry_read(const struct sync_acks *t, uint64_t tenure, uint64_t incarnation,
                       uint64_t *offset)
{
    uint32_t i = entry_find(t, incarnation);
    if (i == SYNC_ACKS_MAX || LOAD(t->entries[i].tenure) != tenure)
        return false;
    *offset = LOAD(t->entries[i].offset);
    return true;
}

static bool is_unchanged(const struct sync_acks *t, uint64_t sequence)
{
    return sequence % 2 == 0 && LOAD(t->sequence) == sequence;
}

bool sync_acks_get(const struct sync_acks *t, uint64_t tenure, uint64_t incarnation,
                   uint64_t *offset)
{
    for (;; sched_yield()) {
        uint64_t sequence = LOAD(t->sequence), acknowledged = 0;
        bool found = entry_read(t, tenure, incarnation, &acknowledged);
        if (!is_unchanged(t, sequence))
            continue;
        if (found)
            *offset = acknowledged;
        return found;
    }
}

enum sync_commit sync_acks_commit(const struct sync_acks *t, const struct sync_policy *policy,
                                  uint64_t log_epoch, uint64_t *offset)
{
    *offset = UINT64_MAX;
    if (policy->replica_count == 0)
        return SYNC_COMMIT_KNOWN;
    uint64_t sequence = LOAD(t->sequence);
    bool known = LOAD(t->log_epoch) == log_epoch;
    for (uint32_t i = 0; known && i < policy->replica_count; i++) {
        uint64_t acknowledged = 0;
        known = entry_read(t, policy->tenure, policy->replicas[i], &acknowledged);
        if (acknowledged < *offset)
            *offset = acknowledged;
    }
    if (!is_unchanged(t, sequence))
        return SYNC_COMMIT_BUSY;
    return known ? SYNC_COMMIT_KNOWN : SYNC_COMMIT_NONE;
}

/* ---- writers ---- */

/* Returns the odd sequence. */
static uint64_t write_begin(struct sync_acks *t)
{
    for (;; sched_yield()) {
        uint64_t even = atomic_load_explicit(&t->sequence, memory_order_relaxed) & ~UINT64_C(1);
        if (atomic_compare_exchange_strong_explicit(&t->sequence, &even, even + 1,
                                                    memory_order_acquire, memory_order_relaxed))
            return even + 1;
    }
}

static void epoch_enter(struct sync_acks *t, uint64_t log_epoch)
{
    if (log_epoch <= LOAD(t->log_epoch))
        return;
    STORE(t->count, 0);
    STORE(t->log_epoch, log_epoch);
}

static bool policy_names(const struct sync_policy *policy, uint64_t incarnation)
{
    for (uint32_t i = 0; i < policy->replica_count; i++) {
        if (policy->replicas[i] == incarnation)
            return true;
    }
    return false;
}

static_assert(SYNC_ACKS_MAX > SYNC_REPLICAS_MAX, "entry_take() always finds an entry");

static struct sync_acks_entry *entry_take(struct sync_acks *t, const struct sync_policy *policy)
{
    uint32_t count = LOAD(t->count);
    if (count < SYNC_ACKS_MAX) {
        STORE(t->count, count + 1);
        return &t->entries[count];
    }
    struct sync_acks_entry *oldest = NULL;
    for (struct sync_acks_entry *e = t->entries; e < t->entries + count; e++) {
        if (!policy_names(policy, LOAD(e->incarnation)) &&
            (!oldest || e->written < oldest->written))
            oldest = e;
    }
    return oldest;
}

void sync_acks_put(struct sync_acks *t, const struct sync_policy *policy, struct sync_ack ack)
{
    uint64_t sequence = write_begin(t);
    epoch_enter(t, ack.log_epoch);
    if (ack.log_epoch == LOAD(t->log_epoch)) {
        uint32_t i = entry_find(t, ack.incarnation);
        bool known = i < SYNC_ACKS_MAX;
        struct sync_acks_entry *e = known ? &t->entries[i] : entry_take(t, policy);
        /* A replica's previous link may deliver an older acknowledgement late. */
        if (!known || LOAD(e->tenure) != policy->tenure || LOAD(e->offset) < ack.offset)
            STORE(e->offset, ack.offset);
        STORE(e->incarnation, ack.incarnation);
        STORE(e->tenure, policy->tenure);
        e->written = sequence;
    }
    STORE(t->sequence, sequence + 1);
}

void sync_acks_follow_log(struct sync_acks *t, uint64_t log_epoch)
{
    uint64_t sequence = write_begin(t);
    epoch_enter(t, log_epoch);
    STORE(t->sequence, sequence + 1);
}
