/* Records the breaks in the history of this shard's slots, for the standbys of this site. */
#include <inttypes.h>
#include <stdlib.h>
#include "clock.h"
#include "standby_private.h"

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

static void adoption_note(struct standby_history *h, const uint64_t *slots, struct history_break b)
{
    if (h->load.at_us == 0 || standby_slots_first(slots) == SLOTS)
        return;
    if (!h->adoptions && !(h->adoptions = calloc(SLOTS, sizeof(*h->adoptions)))) {
        h->load.at_us = 0; /* like a restarted node, it vouches for nothing before now */
        return;
    }
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (slots_have(slots, slot) && h->adoptions[slot].at_us <= b.at_us)
            h->adoptions[slot] = b;
}

/* A replica does not see every migration, so it takes any slot of a working shard for migrated. */
static void view_follow(struct standby *s, const struct cluster_view *view)
{
    struct standby_history *h = &s->history;
    struct history_break adoption = {.at_us = s->now_us};
    uint64_t adopted[SLOTS / 64] = {0};
    bool leads = h->primary && view->primary;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint8_t before = h->states[slot], now = state_of(view, slot, before);
        bool imported = !leads || (before | now) & IMPORTED;
        h->states[slot] = now;
        if (before & OWNED || !(now & OWNED) || (imported && !(before & ORPHANED)))
            continue;
        adopted[slot / 64] |= UINT64_C(1) << slot % 64;
        /* Otherwise its keys are new, or from a backup. */
        if (imported || !(before & ORPHANED))
            adoption.keys += s->host.slot_key_count(s->host.arg, slot);
    }
    /* A drained primary joins another shard, and the resync will replace its load. */
    if (h->primary && h->load.keys == 0 && strcmp(h->shard_id, view->shard_id) != 0)
        adoption_note(h, h->loaded, h->load);
    memcpy(h->shard_id, view->shard_id, sizeof(h->shard_id));
    h->primary = view->primary;
    h->view_version = view->version;
    adoption_note(h, adopted, adoption);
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
    if (h->load.at_us != 0 || !s->cluster.has_data(s->cluster.arg))
        return;
    h->load = (struct history_break){.at_us = s->now_us};
    memset(h->loaded, 0, sizeof(h->loaded));
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (!(h->states[slot] & OWNED))
            continue;
        h->loaded[slot / 64] |= UINT64_C(1) << slot % 64;
        h->load.keys += s->host.slot_key_count(s->host.arg, slot);
    }
}

/* The conversion happens now, because a machine's clock is often wrong just after its start. */
static void break_print(struct text *out, const char *kind, const struct history_break *b)
{
    text_try_printf(out, ";%s %" PRId64 " %" PRIu64 " ", kind,
                    (clock_wall_us() - (int64_t)(clock_now_us() - b->at_us)) / 1000, b->keys);
}

void standby_history_print(const struct standby *s, struct text *out)
{
    const struct standby_history *h = &s->history;
    standby_siteinfo_print(s, out);
    if (h->load.at_us == 0)
        return;
    text_printf(out, "history:%" PRId64, clock_wall_ms());
    break_print(out, "load", &h->load);
    site_ranges_print(out, h->loaded);
    for (unsigned first = 0, end; h->adoptions && first < SLOTS; first = end) {
        const struct history_break *b = &h->adoptions[first];
        for (end = first + 1; end < SLOTS && memcmp(b, &h->adoptions[end], sizeof(*b)) == 0;)
            end++;
        if (b->at_us == 0)
            continue;
        break_print(out, "adoption", b);
        text_try_printf(out, "%u-%u", first, end - 1);
    }
    text_try_printf(out, "\r\n");
}
