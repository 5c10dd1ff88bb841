/* One lcore's part of a snapshot: slots, and what writers have handed over. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "clock.h"
#include "persistence_worker.h"
#include "snapshot_private.h"

#define PORTION_BYTES 65536 /* appended at once */
#define WAIT_US 1000        /* for readers: looked at again then */

/* ---- what writers keep ---- */

/* Nobody can reach it any more, but for lock-free readers: it is written when there is time. */
static struct snapshot_value *value_queue(struct snapshot_part *p, uint16_t slot,
                                          const struct entry *e)
{
    struct snapshot_value *v = snapshot_value_new(p, &(struct key){.slot = slot}, e);
    if (!v) {
        snapshot_fail(p->snapshot);
        return NULL;
    }
    atomic_fetch_add_explicit(&p->snapshot->left, 1, memory_order_relaxed);
    *p->last = v;
    p->last = &v->next;
    return v;
}

static struct snapshot_value *big_queue(struct snapshot_part *p, uint16_t slot,
                                        const struct entry *e)
{
    struct snapshot_value *v = value_queue(p, slot, e);
    if (v)
        v->big = bigstr_get(entry_big(e));
    return v;
}

/* A writer's: the walk does not run meanwhile. */
static void value_kept(struct snapshot_part *p, struct snapshot_value *v)
{
    if (!p->unweighed)
        p->unweighed = v;
}

/* Under a lock: compressing takes too long. */
static void on_keep(void *arg, unsigned lcore, uint16_t slot, const struct entry *e)
{
    struct snapshot_part *p = &((struct snapshot *)arg)->parts[lcore];
    if (entry_type(e) == OBJ_STRING && entry_big(e))
        value_kept(p, big_queue(p, slot, e));
    else
        snapshot_write_entry(p, slot, e, false);
}

static void on_adopt(void *arg, unsigned lcore, uint16_t slot, struct entry *e, uint64_t bytes)
{
    struct snapshot_part *p = &((struct snapshot *)arg)->parts[lcore];
    struct snapshot_value *v = value_queue(p, slot, e);
    if (!v) {
        ks_cut_release(p->worker->ks, e);
        return;
    }
    v->adopted = e;
    v->kept_bytes = bytes;
    value_kept(p, v);
}

const struct ks_cut_ops snapshot_cut_ops = {.keep = on_keep, .adopt = on_adopt};

/* ---- an aggregate that stands in the way ---- */

static void claim_end(struct snapshot_part *p)
{
    if (p->claim) {
        ks_claim_release(p->worker->ks, p->claim);
        claim_free(p->claim);
    }
    p->claim = NULL;
    p->claimed = false;
}

static void large_write(struct snapshot_part *p, const struct key *key, const struct entry *e)
{
    p->value = snapshot_value_new(p, key, e);
    if (p->value)
        p->value->noted = e;
    else
        snapshot_fail(p->snapshot);
}

/* Under its claim it stays as it is, unless somebody was faster. */
static void large_begin(struct snapshot_part *p)
{
    struct ks *ks = p->worker->ks;
    p->claimed = true;
    ks_lock(ks, p->key.slot);
    const struct entry *e = ks_cut_large(ks, &p->key);
    ks_unlock(ks, p->key.slot);
    if (e)
        large_write(p, &p->key, e);
    free(p->name);
    p->name = NULL;
    if (!p->value)
        claim_end(p);
}

static void mail_granted(struct mail *mail, void *receiver)
{
    large_begin(container_from(mail, struct snapshot_part, granted));
}

/* On any lcore. */
static void granted(void *arg)
{
    struct snapshot_part *p = arg;
    mail_post(&p->worker->mailbox, &p->granted);
}

static void large_claim(struct snapshot_part *p, const struct key *key, bool exclusive)
{
    p->name = malloc(key->name.len + 1);
    p->claim = claim_new(1);
    if (!p->name || !p->claim) {
        snapshot_fail(p->snapshot);
        free(p->name);
        claim_free(p->claim);
        p->name = NULL;
        p->claim = NULL;
        return;
    }
    if (key->name.len > 0)
        memcpy(p->name, key->name.data, key->name.len);
    p->key = *key;
    p->key.name.data = p->name;
    p->granted.run = mail_granted;
    claim_add_key(p->claim, key, exclusive);
    if (ks_claim(p->worker->ks, p->claim, granted, p))
        large_begin(p);
}

static void large_meet(struct snapshot_part *p, const struct cut_piece *piece)
{
    struct slice name = entry_key(piece->large);
    struct key key = {name, key_hash(name), p->slot};
    if (piece->flushed || p->snapshot->options.writers_stand)
        large_write(p, &key, piece->large);
    else
        large_claim(p, &key, false);
}

/* The claim is exclusive, or the lcore that walks the key's slot could write it a second time. */
void snapshot_expedite(struct worker *w, const struct key *key)
{
    struct snapshot_part *p = w->persistence->snapshot;
    if (p && !p->claim && !p->value && !p->snapshot->options.writers_stand)
        large_claim(p, key, true);
}

static void large_end(struct snapshot_part *p)
{
    struct ks *ks = p->worker->ks;
    struct snapshot_value *v = p->value;
    ks_lock(ks, v->key.slot);
    ks_cut_note(ks, p->snapshot->cut, &v->key, v->noted);
    ks_unlock(ks, v->key.slot);
    snapshot_value_free(p->worker, v);
    p->value = NULL;
    claim_end(p);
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
    p->values_bytes -= v->kept_bytes;
    snapshot_value_free(p->worker, v);
    snapshot_left_drop(p->snapshot);
    return true;
}

static bool value_step(struct snapshot_part *p)
{
    enum value_progress progress = snapshot_value_write(p, p->value);
    if (progress == VALUE_WRITTEN)
        large_end(p);
    return progress != VALUE_WAITS;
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
            (void)big_queue(p, p->slot, piece.strings[i]); /* it lives on */
        else
            snapshot_write_entry(p, p->slot, piece.strings[i], p->worker->config->rdb_compression);
    }
    if (walked == CUT_LARGE)
        large_meet(p, &piece);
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
    if (p->value && p->value->streams)
        return value_step(p);
    if (p->first && p->first->streams)
        return queue_step(p);
    if (p->out.len >= PORTION_BYTES && !snapshot_is_full(s))
        snapshot_part_append(p);
    if (p->out.len >= 4 * PORTION_BYTES)
        return false;
    if (p->first)
        return queue_step(p);
    if (p->value)
        return value_step(p);
    /* Nobody is waiting for more: it would be a copy in memory. */
    return !p->claim && !snapshot_is_ahead(s) && slot_step(p);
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
    return p->out.len + p->values_bytes - (p->first ? p->first->kept_bytes : 0);
}

bool snapshot_run(struct worker *w, uint32_t budget_us)
{
    struct snapshot_part *p = w->persistence->snapshot;
    if (likely_true(!p))
        return false;
    atomic_store_explicit(&p->kept_bytes, kept_bytes(p), memory_order_relaxed);
    w->write_limits = (uint8_t)((w->write_limits & ~WRITES_HELD) |
                                (snapshot_is_flooded(p->snapshot) ? WRITES_HELD : 0));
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

static bool claim_drop(struct snapshot_part *p)
{
    struct ks *ks = p->worker->ks;
    if (p->claim && !p->claimed) {
        if (!ks_claim_cancel(ks, p->claim))
            return false; /* the mail is on its way */
        claim_free(p->claim);
        p->claim = NULL;
    }
    claim_end(p);
    free(p->name);
    p->name = NULL;
    return true;
}

bool snapshot_part_clear(struct snapshot_part *p)
{
    if (p->commands > 0 || !claim_drop(p))
        return false;
    if (p->value)
        snapshot_value_free(p->worker, p->value);
    p->value = NULL;
    while (p->first) {
        struct snapshot_value *v = p->first;
        p->first = v->next;
        snapshot_value_free(p->worker, v);
    }
    p->last = &p->first;
    p->unweighed = NULL;
    outbuf_clear(&p->out);
    return true;
}
