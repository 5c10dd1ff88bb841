/* One lcore's part of a snapshot: slots, and what writers have handed over. */
#include "check.h"
#include "clock.h"
#include "object.h"
#include "persistence_worker.h"
#include "snapshot_private.h"
#include "threshold.h"

#define PORTION_BYTES THRESHOLD(BUFFERS, 65536, 512) /* appended at once */
#define WAIT_US 1000                                 /* for readers: looked at again then */
#define ESTIMATE_US 10                               /* spent on duplicated_bytes in each WAIT_US */

/* ---- what writers keep ---- */

/* Queues e's value as it is now. It is written when there is time. */
static struct snapshot_value *value_queue(struct snapshot_part *p, uint16_t slot,
                                          const struct entry *e)
{
    struct snapshot_value *v = snapshot_value_new(p, slot, e);
    if (!v) {
        snapshot_fail(p->snapshot);
        return NULL;
    }
    atomic_fetch_add_explicit(&p->snapshot->left, 1, memory_order_relaxed);
    *p->last = v;
    p->last = &v->next;
    return v;
}

/* A writer's: the walk does not run meanwhile. */
static void value_kept(struct snapshot_part *p, struct snapshot_value *v)
{
    if (!p->unweighed)
        p->unweighed = v;
}

/* The cut selects small values by their memory, but this one can be far larger when written. */
static bool is_compressed(const struct entry *e)
{
    return entry_type(e) == OBJ_LIST && object_expanded_bytes(OBJ_LIST, entry_object(e)) >
                                            object_mem_bytes(OBJ_LIST, entry_object(e));
}

/* Under a lock: compressing takes too long. */
static void on_keep(void *arg, unsigned lcore, uint16_t slot, const struct entry *e)
{
    struct snapshot_part *p = &((struct snapshot *)arg)->parts[lcore];
    if (entry_type(e) == OBJ_STRING && entry_big(e))
        value_kept(p, value_queue(p, slot, e));
    else if (is_compressed(e))
        (void)value_queue(p, slot, e);
    else
        snapshot_write_entry(p, slot, e, false);
}

static void on_keep_large(void *arg, unsigned lcore, uint16_t slot, const struct entry *e)
{
    (void)value_queue(&((struct snapshot *)arg)->parts[lcore], slot, e);
}

const struct ks_cut_ops snapshot_cut_ops = {.keep = on_keep, .keep_large = on_keep_large};

static void duplicated_set(struct snapshot_part *p, struct snapshot_value *v, uint64_t bytes)
{
    uint64_t sum = atomic_load_explicit(&p->duplicated_bytes, memory_order_relaxed);
    atomic_store_explicit(&p->duplicated_bytes, sum - v->duplicated_bytes + bytes,
                          memory_order_relaxed);
    v->duplicated_bytes = bytes;
}

/* Writers do not report what they duplicate, because that would cost them time without a snapshot.
 * Only maxmemory needs the result (snapshot_is_flooded()). */
static void duplicated_estimate(struct snapshot_part *p)
{
    struct worker *w = p->worker;
    if (!p->first || w->config->maxmemory_bytes == 0 || w->now_us < p->estimate_us)
        return;
    p->estimate_us = w->now_us + WAIT_US;
    uint64_t until = clock_tsc() + clock_tsc_hz() / 1000000 * ESTIMATE_US;
    struct snapshot_value *v = p->estimate_next ? p->estimate_next : p->first->next;
    while (v) {
        duplicated_set(p, v, snapshot_value_duplicated_bytes(v));
        v = v->next;
        if (clock_tsc() >= until)
            break;
    }
    p->estimate_next = v;
}

/* ---- pieces ---- */

/* Each: true: something was done. */

static bool queue_step(struct snapshot_part *p)
{
    struct snapshot_value *v = p->first;
    enum value_progress progress = snapshot_value_write(p, v);
    if (progress != VALUE_WRITTEN)
        return progress == VALUE_GOES_ON;
    p->first = v->next;
    if (!p->first)
        p->last = &p->first;
    else
        duplicated_set(p, p->first, 0);
    if (p->estimate_next == p->first)
        p->estimate_next = NULL;
    p->values_bytes -= v->kept_bytes;
    snapshot_value_free(p->worker, v);
    snapshot_left_drop(p->snapshot);
    return true;
}

static bool slot_step(struct snapshot_part *p)
{
    struct cut_piece piece;
    struct snapshot *s = p->snapshot;
    if (!p->in_slot) {
        uint32_t slot = atomic_load_explicit(&s->next_slot, memory_order_relaxed);
        if (slot < s->slots)
            slot = atomic_fetch_add_explicit(&s->next_slot, 1, memory_order_relaxed);
        if (slot >= s->slots)
            return false;
        p->in_slot = true;
        p->slot = (uint16_t)slot;
    }
    enum cut_walked walked = ks_cut_walk(p->worker->ks, s->cut, p->slot, &piece);
    for (unsigned i = 0; i < piece.string_count; i++) {
        if (likely_false(entry_big(piece.strings[i]) != NULL))
            (void)value_queue(p, p->slot, piece.strings[i]); /* it lives on */
        else
            snapshot_write_entry(p, p->slot, piece.strings[i], p->worker->config->rdb_compression);
    }
    if (walked == CUT_SLOT_DONE) {
        p->in_slot = false;
        snapshot_left_drop(s);
    }
    return true;
}

static bool part_step(struct snapshot_part *p)
{
    struct snapshot *s = p->snapshot;
    /* Everybody's records wait for the end of what has begun to leave. */
    if (p->first && p->first->streams)
        return queue_step(p);
    if (p->out.len >= PORTION_BYTES && !snapshot_is_full(s))
        snapshot_part_append(p);
    if (p->out.len >= 4 * PORTION_BYTES)
        return false;
    if (p->first)
        return queue_step(p);
    /* Nobody is waiting for more: it would be a copy in memory. */
    return !snapshot_is_ahead(s) && slot_step(p);
}

/* What writers have left here. Not what is being written, of which there may be more than the limit
 * allows: they need not wait for that alone. Only now, behind the command, is it known what of a
 * large string lives on in the next version. */
static uint64_t kept_bytes(struct snapshot_part *p)
{
    for (struct snapshot_value *v = p->unweighed; v; v = v->next) {
        if (v->big)
            v->kept_bytes = bigstr_own_bytes(v->big);
        p->values_bytes += v->kept_bytes;
    }
    p->unweighed = NULL;
    /* The two loads race with writers, so the difference may be negative. */
    int64_t views = atomic_load_explicit(&p->view_bytes, memory_order_relaxed) -
                    (p->first && p->first->view ? (int64_t)frozen_bytes(p->first->view) : 0);
    return p->out.len + p->values_bytes - (p->first ? p->first->kept_bytes : 0) +
           (views > 0 ? (uint64_t)views : 0);
}

bool snapshot_run(struct worker *w, uint32_t budget_us)
{
    struct snapshot_part *p = w->persistence->snapshot;
    if (likely_true(!p))
        return false;
    atomic_store_explicit(&p->kept_bytes, kept_bytes(p), memory_order_relaxed);
    duplicated_estimate(p);
    w->write_limits = (uint8_t)((w->write_limits & ~WRITES_HELD) |
                                (snapshot_is_flooded(p->snapshot, w) ? WRITES_HELD : 0));
    uint64_t until = clock_tsc() + clock_tsc_hz() / 1000000 * budget_us;
    do {
        if (snapshot_failed(p->snapshot)) {
            snapshot_finish(p->snapshot, w);
            return false;
        }
        if (!part_step(p))
            return false;
    } while (clock_tsc() < until);
    return true;
}

uint64_t snapshot_next_us(const struct worker *w)
{
    return w->persistence->snapshot ? w->now_us + WAIT_US : UINT64_MAX;
}

/* ---- the end ---- */

void snapshot_part_clear(struct snapshot_part *p)
{
    while (p->first) {
        struct snapshot_value *v = p->first;
        p->first = v->next;
        snapshot_value_free(p->worker, v);
    }
    p->last = &p->first;
    p->unweighed = p->estimate_next = NULL;
    outbuf_clear(&p->out);
}
