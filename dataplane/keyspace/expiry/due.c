#include "due.h"
#include "expire.h"

/* A slot with expiring fields is scanned at least this often, however late its earliest expiry is:
 * that field may have been deleted long ago. */
#define RESCAN_MS 600000

/* Memory ordering. ks_due_note() lowers the slot's time and then reads due_first_ms. A walk clears
 * due_first_ms and then reads the slots' times. At least one side must see the other's write, so
 * all these accesses are seq_cst. The slot lock orders the rest: the caller of ks_due_note() holds
 * it, and a walker locks a slot after clearing its time. */

/* "Nothing is due" is stored as 0, so that the pages of slots without expiring fields are never
 * written. */
static int64_t due_load(const _Atomic(int64_t) *due_ms)
{
    int64_t value = atomic_load(due_ms);
    return value ? value : INT64_MAX;
}

static void due_lower(_Atomic(int64_t) *due_ms, int64_t when_ms)
{
    int64_t now = atomic_load(due_ms);
    when_ms = when_ms > 0 ? when_ms : 1;
    while ((now == 0 || when_ms < now) && !atomic_compare_exchange_weak(due_ms, &now, when_ms))
        continue;
}

void ks_due_note(struct ks *ks, uint16_t slot, int64_t when_ms)
{
    int64_t latest_ms = ks_now(ks) + RESCAN_MS;
    if (when_ms == INT64_MAX)
        return;
    when_ms = when_ms < latest_ms ? when_ms : latest_ms;
    due_lower(&ks->shared->due_ms[slot], when_ms);
    due_lower(&ks->shared->due_first_ms, when_ms);
}

/* Set under a slot lock, before ks_due_note(); seq_cst like the times. */
static atomic_bool had_extended_streams;

bool ks_has_had_extended_streams(void)
{
    return atomic_load(&had_extended_streams);
}

void due_note_object(struct ks *ks, uint16_t slot, enum obj_type type, const void *object)
{
    const struct object_ops *ops = ks->shared->ops[type];
    if (type == OBJ_STREAM && !ks_has_had_extended_streams())
        atomic_store(&had_extended_streams, true);
    if (ops->due_ms)
        ks_due_note(ks, slot, ops->due_ms(object));
}

void due_take_slot(struct ks *ks, const struct keyspace *from, uint16_t slot)
{
    ks_due_note(ks, slot, due_load(&from->due_ms[slot]));
}

/* Starts a walk. Returns false if nothing is due yet, or if another lcore has taken
 * due_first_ms. */
static bool walk_begin(struct ks *ks, struct ks_due_walk *walk)
{
    struct keyspace *k = ks->shared;
    if (likely_true(due_load(&k->due_first_ms) >= ks_now(ks)))
        return false;
    atomic_fetch_add(&k->due_walks, 1);
    if (atomic_exchange(&k->due_first_ms, 0) == 0) {
        atomic_fetch_sub(&k->due_walks, 1);
        return false;
    }
    *walk = (struct ks_due_walk){.begun = true, .next_ms = INT64_MAX};
    return true;
}

bool ks_due_next(struct ks *ks, struct ks_due_walk *walk)
{
    struct keyspace *k = ks->shared;
    if (!walk->begun && !walk_begin(ks, walk))
        return false;
    for (; walk->slot < k->slots; walk->slot++) {
        int64_t due_ms = due_load(&k->due_ms[walk->slot]);
        if (due_ms < ks_now(ks) && atomic_exchange(&k->due_ms[walk->slot], 0) != 0)
            return true;
        walk->next_ms = due_ms < walk->next_ms ? due_ms : walk->next_ms;
    }
    walk->begun = false;
    if (walk->next_ms != INT64_MAX)
        due_lower(&k->due_first_ms, walk->next_ms);
    atomic_fetch_sub(&k->due_walks, 1);
    return false;
}

bool ks_may_have_times(const struct keyspace *k)
{
    /* Read twice: a walk restores due_first_ms before it decrements due_walks. */
    return atomic_load(&k->due_first_ms) != 0 || atomic_load(&k->due_walks) != 0 ||
           atomic_load(&k->due_first_ms) != 0;
}
