/* Records the breaks in the history of this shard's slots, for the standbys of this site. */
#include <inttypes.h>
#include <stdlib.h>
#include "clock.h"
#include "standby_private.h"

#define CLOCK_STEP_MS 1000

enum {
    OWNED = 1,    /* this shard is its owner, or was the last one */
    ORPHANED = 2, /* it has no owner, or a failing one */
    IMPORTED = 4, /* this shard is the target of its migration */
};

static uint8_t state_of(const struct cluster_view *view, unsigned slot, uint8_t before)
{
    unsigned owner = view->slots[slot] & CLUSTER_VIEW_OWNER;
    uint8_t state = 0;
    if (owner == CLUSTER_VIEW_NONE ? before & OWNED : owner == view->self_primary)
        state |= OWNED;
    if (owner == CLUSTER_VIEW_NONE || view->nodes[owner].flags & (BUS_NODE_PFAIL | BUS_NODE_FAIL))
        state |= ORPHANED;
    if (view->slots[slot] & CLUSTER_VIEW_IMPORTING || view->incoming[slot / 8] >> slot % 8 & 1)
        state |= IMPORTED;
    return state;
}

/* Times are converted late, because a machine's clock is often wrong just after its start. */
static int64_t wall_ms_at(uint64_t at_us)
{
    return (clock_wall_us() - (int64_t)(clock_now_us() - at_us)) / 1000;
}

/* A break of an earlier process is dated no later than limit_ms. */
static void break_print(struct text *out, const struct history_break *b, int64_t limit_ms)
{
    struct site_break dated = b->what;
    if (b->at_us != 0)
        dated.time_ms = wall_ms_at(b->at_us);
    else if (dated.time_ms > limit_ms)
        dated.time_ms = limit_ms;
    site_break_print(out, &dated);
}

static void breaks_save(struct standby *s)
{
    struct standby_history *h = &s->history;
    struct text text = {0};
    for (unsigned i = 0; i < h->count; i++)
        break_print(&text, &h->kept[i], INT64_MAX);
    h->unsaved = false;
    h->saved_start_ms = wall_ms_at(h->started_us);
    s->cluster.step(s->cluster.arg, &(struct site_event){.breaks = text.data});
    free(text.data);
}

/* Replaces the two oldest breaks of the more frequent kind with one that is as strict as both. */
static void breaks_merge(struct standby_history *h)
{
    unsigned adoptions = 0, at[2] = {0};
    for (unsigned i = 0; i < h->count; i++)
        adoptions += h->kept[i].what.kind == BREAK_ADOPTION;
    for (unsigned i = 0, found = 0; found < 2 && i < h->count; i++)
        if ((h->kept[i].what.kind == BREAK_ADOPTION) == (2 * adoptions > h->count))
            at[found++] = i;
    struct site_break *from = &h->kept[at[0]].what, *to = &h->kept[at[1]].what;
    for (unsigned i = 0; i < SLOTS / 64; i++)
        to->slots[i] |= from->slots[i];
    if (from->keys < to->keys)
        to->keys = from->keys;
    if (from->snapshot_ms > 0 && (to->snapshot_ms == 0 || from->snapshot_ms < to->snapshot_ms))
        to->snapshot_ms = from->snapshot_ms;
    if (from->snapshot_offset != to->snapshot_offset)
        to->snapshot_offset = 0;
    h->count--;
    memmove(&h->kept[at[0]], &h->kept[at[0] + 1], (h->count - at[0]) * sizeof(*h->kept));
}

static void break_keep(struct standby *s, const struct history_break *b, enum site_break_kind kind)
{
    struct standby_history *h = &s->history;
    if (h->load.at_us == 0 || standby_slots_first(b->what.slots) == SLOTS)
        return;
    if (h->count == HISTORY_BREAKS_MAX)
        breaks_merge(h);
    h->kept[h->count] = *b;
    h->kept[h->count++].what.kind = kind;
    h->unsaved = true;
}

/* A replica does not see every migration, so it takes any slot of a working shard for migrated. */
static void view_follow(struct standby *s, const struct cluster_view *view)
{
    struct standby_history *h = &s->history;
    struct history_break adoption = {.at_us = s->now_us};
    bool leads = h->primary && view->primary;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint8_t before = h->states[slot], now = state_of(view, slot, before);
        bool imported = !leads || (before | now) & IMPORTED;
        h->states[slot] = now;
        if (before & OWNED || !(now & OWNED) || (imported && !(before & ORPHANED)))
            continue;
        adoption.what.slots[slot / 64] |= UINT64_C(1) << slot % 64;
        /* Otherwise its keys are new, or from a backup. */
        if (imported || !(before & ORPHANED))
            adoption.what.keys += s->host.slot_key_count(s->host.arg, slot);
    }
    h->primary = view->primary;
    h->view_version = view->version;
    break_keep(s, &adoption, BREAK_ADOPTION);
}

static void load_note(struct standby *s)
{
    struct standby_history *h = &s->history;
    struct standby_snapshot snapshot = s->host.snapshot(s->host.arg);
    h->load = (struct history_break){
        s->now_us, {.snapshot_ms = snapshot.time_ms, .snapshot_offset = snapshot.offset}};
    h->load_pending = true;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (!(h->states[slot] & OWNED))
            continue;
        h->load.what.slots[slot / 64] |= UINT64_C(1) << slot % 64;
        h->load.what.keys += s->host.slot_key_count(s->host.arg, slot);
    }
}

/* A replica or a standby receives what its file lacks. A primary's load is final once it serves. */
static void load_settle(struct standby *s, const struct cluster_view *view)
{
    struct standby_history *h = &s->history;
    enum site_role role = s->site->record.role;
    if (!view->primary || (role != SITE_ACTIVE && role != SITE_DEMOTED)) {
        h->load.what.snapshot_ms = 0;
        h->load_pending = false;
    } else if (view->ok && view->sync.refusal == SYNC_REFUSAL_NONE) {
        break_keep(s, &h->load, BREAK_RESTART);
        h->load_pending = false;
    }
}

void standby_history_init(struct standby *s)
{
    struct standby_history *h = &s->history;
    struct slice rest = slice_str(s->site->breaks ?: "");
    h->started_us = clock_now_us();
    h->saved_start_ms = wall_ms_at(h->started_us);
    while (h->count < HISTORY_BREAKS_MAX && site_break_take(&rest, &h->kept[h->count].what))
        h->count++;
}

void standby_history_follow(struct standby *s)
{
    struct standby_history *h = &s->history;
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    uint64_t loads =
        atomic_load_explicit(&s->host.positions(s->host.arg)->loads, memory_order_relaxed);
    if (!view)
        return;
    if (loads != h->loads)
        h->load.at_us = 0;
    h->loads = loads;
    if (view->version != h->view_version)
        view_follow(s, view);
    if (!s->cluster.has_data(s->cluster.arg))
        return;
    if (h->load.at_us == 0)
        load_note(s);
    if (h->load_pending)
        load_settle(s, view);
}

void standby_history_save(struct standby *s)
{
    const struct standby_history *h = &s->history;
    if (h->count == 0)
        return;
    int64_t step_ms = wall_ms_at(h->started_us) - h->saved_start_ms;
    if (h->unsaved || step_ms > CLOCK_STEP_MS || step_ms < -CLOCK_STEP_MS)
        breaks_save(s);
}

void standby_history_print(const struct standby *s, struct text *out)
{
    const struct standby_history *h = &s->history;
    standby_siteinfo_print(s, out);
    if (h->load.at_us == 0 && h->count == 0)
        return;
    text_printf(out, "history:%" PRId64 ";", clock_wall_ms());
    if (h->load.at_us != 0)
        break_print(out, &h->load, INT64_MAX);
    for (unsigned i = 0; i < h->count; i++)
        break_print(out, &h->kept[i], wall_ms_at(h->started_us));
    text_printf(out, "\r\n");
}
