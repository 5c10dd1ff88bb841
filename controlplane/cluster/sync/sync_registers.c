/* The registers that this node stores: for each shard, the newest record and the highest promise.
 * Any record may be learnt from any node, even below the promise, because a newer record is always
 * a safe basis for the next term. Only the acknowledgement of a STORE depends on the promise. */
#include <stdlib.h>
#include "nodes_conf.h"
#include "reserve.h"
#include "sync_private.h"

/* A witness that forgets a register too early could let a stale candidate win. */
#define UNUSED_LONGEST_US (3600 * SECOND)
/* The last record of a dissolved shard refutes the older ones of a node that returns much later. */
#define UNUSED_KEPT_MAX 64

static uint32_t entry_place(const struct sync *s, const char *shard)
{
    uint32_t low = 0, high = s->entry_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (memcmp(s->entries[middle]->stored.shard, shard, BUS_NAME_SIZE) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct sync_entry *sync_entry_find(const struct cluster *c, const char *shard)
{
    const struct sync *s = &c->sync;
    uint32_t at = entry_place(s, shard);
    bool found = at < s->entry_count && sync_same_id(s->entries[at]->stored.shard, shard);
    return found ? s->entries[at] : NULL;
}

struct sync_entry *sync_entry_get(struct cluster *c, const char *shard)
{
    struct sync *s = &c->sync;
    struct sync_entry *e = sync_entry_find(c, shard);
    if (e || s->entry_count == SYNC_REGISTERS_MAX)
        return e;
    struct sync_entry **entries = realloc(s->entries, (s->entry_count + 1) * sizeof(*entries));
    if (!entries)
        return NULL;
    s->entries = entries;
    if (!(e = calloc(1, sizeof(*e))))
        return NULL;
    memcpy(e->stored.shard, shard, BUS_NAME_SIZE);
    uint32_t at = entry_place(s, shard);
    memmove(entries + at + 1, entries + at, (s->entry_count++ - at) * sizeof(*entries));
    entries[at] = e; // NOLINT(*ArrayBound): entry_place() returns at most the former count
    return e;
}

const struct sync_term *sync_entry_term(const struct sync_entry *e)
{
    const struct sync_register *r = &e->stored;
    return sync_term_compare(&r->promised, &r->record.term) > 0 ? &r->promised : &r->record.term;
}

static void entry_changed(struct cluster *c, struct sync_entry *e)
{
    e->ticket = c->ticket_issued + 1;
    cluster_persist_soon(c);
}

void sync_entry_learn(struct cluster *c, struct sync_entry *e, const struct sync_record *record)
{
    struct sync_record *known = &e->stored.record;
    struct sync_record merged;
    if (sync_record_is_amended(record) || sync_record_is_amended(known)) {
        merged = sync_record_merge(record, known);
        record = &merged;
    }
    int order = sync_record_compare(record, known);
    bool completes = order == 0 && record->has_holdings && !known->has_holdings;
    if (record->term.number == 0 || (order <= 0 && !completes))
        return;
    bool rebinds = sync_record_binds(record) != sync_record_binds(known) ||
                   memcmp(record->slots, known->slots, BUS_SLOTS_SIZE) != 0;
    sync_restart_check_term(c, e, record);
    const struct sync_member *self = sync_record_member(known, c->self->id);
    if (self)
        e->stored.listed_as = self->incarnation;
    *known = *record;
    entry_changed(c, e);
    if (rebinds)
        sync_ownership_update(c);
}

void sync_entry_promise(struct cluster *c, struct sync_entry *e, const struct sync_term *term)
{
    if (sync_term_compare(term, &e->stored.promised) <= 0)
        return;
    e->stored.promised = *term;
    entry_changed(c, e);
}

uint64_t sync_entry_ticket(struct cluster *c, const struct sync_entry *e)
{
    if (e->ticket > c->ticket_issued)
        cluster_persist_now(c);
    return e->ticket;
}

const struct sync_record *cluster_sync_record(const struct cluster *c, const char *shard_id)
{
    const struct sync_entry *e = shard_id[0] ? sync_entry_find(c, shard_id) : NULL;
    return e && e->stored.record.term.number != 0 ? &e->stored.record : NULL;
}

const struct sync_record *sync_own_record(const struct cluster *c)
{
    const struct sync_record *record = cluster_sync_record(c, c->self->shard_id);
    return record && record->on ? record : NULL;
}

void sync_entries_collect(struct cluster *c)
{
    struct sync *s = &c->sync;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct sync_entry *e = sync_entry_find(c, c->nodes[i]->shard_id);
        if (e)
            e->used_us = c->now_us;
    }
    uint32_t kept = 0, unused = 0;
    for (uint32_t i = 0; i < s->entry_count; i++) {
        struct sync_entry *e = s->entries[i];
        if (e->used_us == 0 || !c->ok)
            e->used_us = c->now_us;
        if (c->now_us - e->used_us < UNUSED_LONGEST_US ||
            (!sync_record_has_slots(&e->stored.record) && ++unused <= UNUSED_KEPT_MAX)) {
            s->entries[kept++] = e;
            continue;
        }
        free(e);
        cluster_persist_soon(c);
    }
    bool dropped = kept < s->entry_count;
    s->entry_count = kept;
    if (dropped)
        sync_ownership_update(c);
}

void sync_load(struct cluster *c, const struct nodes_conf *saved)
{
    for (uint32_t i = 0; i < saved->register_count && i < SYNC_REGISTERS_MAX; i++) {
        const struct sync_register *stored = &saved->registers[i];
        bool is_dropped = c->config.epochs_only && sync_record_is_lenient(&stored->record);
        if (is_dropped && !sync_same_id(stored->shard, c->self->shard_id))
            continue;
        struct sync_entry *e;
        MUST(e = sync_entry_get(c, stored->shard));
        e->stored = is_dropped ? sync_register_for_rollback(stored) : *stored;
    }
    c->sync.spread_generation = 1;
    sync_ownership_update(c);
}

void sync_save(const struct cluster *c, struct text *text)
{
    for (uint32_t i = 0; i < c->sync.entry_count; i++) {
        struct sync_register stored = c->sync.entries[i]->stored;
        stored.is_own = sync_same_id(stored.shard, c->self->shard_id);
        if (sync_entry_term(c->sync.entries[i])->number != 0)
            nodes_conf_print_register(text, &stored);
    }
}

void sync_free(struct cluster *c)
{
    struct sync *s = &c->sync;
    for (uint32_t i = 0; i < s->entry_count; i++)
        free(s->entries[i]);
    free(s->entries);
    s->entries = NULL;
    s->entry_count = 0;
}
