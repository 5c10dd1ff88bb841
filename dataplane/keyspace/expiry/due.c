/* Records the deadlines of stored entries, and whether any value has expiring parts.
 *
 * times_until_ms is 0 while no value has such parts. Otherwise it is the time before which it may
 * not return to 0, so that replication also notices parts that have come and gone.
 *
 * Memory ordering. A writer counts its hash or marks its stream's slot, and then raises
 * times_until_ms. due_times_settle() makes it negative, reads the counts and marks, and clears it
 * only if it is unchanged. All of these accesses are seq_cst, so one side sees the other's write.
 */
#include "due.h"
#include "deadlines.h"
#include "expire.h"
#include "slot_due.h"

static atomic_bool had_extended_streams; /* set under a slot lock; seq_cst */

bool ks_has_had_extended_streams(void)
{
    return atomic_load(&had_extended_streams);
}

void due_note_parts(struct ks *ks, const struct key *key, const struct entry *e)
{
    if (entry_type(e) == OBJ_STREAM && !ks_has_had_extended_streams())
        atomic_store(&had_extended_streams, true);
    int64_t when_ms = parts_deadline_ms(ks, e), until_ms = ks_now(ks) + DEADLINE_LINGER_MS;
    if (when_ms == INT64_MAX)
        return;
    until_ms = when_ms < until_ms ? when_ms : until_ms;
    enum deadline_kind kind = parts_kind(e);
    deadlines_note(ks->shared, key, kind, kind == DEADLINE_STREAM ? until_ms : when_ms);
    due_raise(&ks->shared->times_until_ms, until_ms > 0 ? until_ms : 1);
}

hot_noinline void due_note_entry(struct ks *ks, const struct key *key, const struct entry *old,
                                 const struct entry *e)
{
    deadlines_key_stored(ks->shared, key, old ? entry_expiry_ms(old) : EXPIRY_NONE,
                         entry_expiry_ms(e));
    if (head_has_parts(entry_head(e)))
        due_note_parts(ks, key, e);
}

void due_take_slot(struct ks *ks, const struct keyspace *from, uint16_t slot)
{
    deadlines_reset(ks->shared, slot, from);
    int64_t until_ms = atomic_load(&from->times_until_ms);
    if (until_ms > 0)
        due_raise(&ks->shared->times_until_ms, until_ms);
}

static bool parts_exist(const struct keyspace *k)
{
    for (unsigned i = 0; i < k->database_count; i++)
        if (atomic_load(&k->timed[i].count) != 0)
            return true;
    for (unsigned i = 0; i < k->slots / 64; i++)
        if (atomic_load(&k->due_streams[i]) != 0)
            return true;
    return false;
}

void due_times_settle(struct ks *ks)
{
    struct keyspace *k = ks->shared;
    int64_t until_ms = atomic_load(&k->times_until_ms), token = -1 - (int64_t)ks->p->index;
    if (until_ms <= 0 || until_ms >= ks_now(ks) || parts_exist(k) ||
        !atomic_compare_exchange_strong(&k->times_until_ms, &until_ms, token))
        return;
    int64_t next_ms = parts_exist(k) ? until_ms : 0;
    (void)atomic_compare_exchange_strong(&k->times_until_ms, &token, next_ms);
}

bool ks_may_have_times(const struct keyspace *k)
{
    return atomic_load(&k->times_until_ms) != 0;
}
