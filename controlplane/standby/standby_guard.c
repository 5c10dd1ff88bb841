/* Decides whether a feed would delete the last copy of keys that the source has lost. */
#include "clock.h"
#include "config.h"
#include "site_plan.h"
#include "standby_private.h"

#define RESUME_MS 5000 /* after a node timeout: the election, and finding the new primary */

/* ---- the source's list of nodes ---- */

uint64_t standby_guard_grace_us(void)
{
    return ((uint64_t)config_get()->cluster_node_timeout_ms + RESUME_MS) * 1000;
}

bool standby_guard_has_watched(const struct standby *s, uint64_t since_us)
{
    return s->history.outage_end_us <= since_us &&
           s->now_us < s->history.listed_us + standby_guard_grace_us();
}

/* Returns true if slots cannot have passed between these owners by a migration or a failover. A
 * node that disappears while the link works has been drained. */
static bool is_adoption(const struct standby *s, unsigned from, const struct node_list *next,
                        unsigned to)
{
    const struct node_list *last = &s->source.list;
    if (from == NODE_NONE || to == NODE_NONE)
        return to != NODE_NONE;
    const char *id = last->nodes[from].id;
    unsigned heir = node_list_find(last, next->nodes[to].id), still = node_list_find(next, id);
    if (heir == from || (heir != NODE_NONE && strcmp(last->nodes[heir].primary_id, id) == 0))
        return false;
    if (still != NODE_NONE)
        return next->nodes[still].failing;
    /* Stopping a drained node also interrupts its feed and the poll, but only briefly. A migration
     * leaves its target with the higher epoch. */
    bool drained = last->nodes[from].connected && standby_guard_has_watched(s, s->now_us) &&
                   next->nodes[to].epoch > last->nodes[from].epoch;
    return last->nodes[from].failing || (!drained && (s->poll_failed || !standby_feeds_are_up(s)));
}

void standby_guard_observe(struct standby *s, const struct site_remote *next)
{
    struct standby_history *h = &s->history;
    const uint16_t *from = s->source.list.owners, *to = next->list.owners;
    uint64_t now_ms = (uint64_t)clock_wall_ms(), data_ms = s->progress.data_ms;
    bool adopted = false;
    if (!s->has_source || (s->progress.missing == 0 && data_ms > h->orphans_ms))
        memset(h->orphans, 0, sizeof(h->orphans));
    for (unsigned slot = 0; s->has_source && next->kind != SITE_REDIS && slot < SLOTS; slot++) {
        if (slot == 0 || from[slot] != from[slot - 1] || to[slot] != to[slot - 1])
            adopted = is_adoption(s, from[slot], &next->list, to[slot]);
        if (!adopted)
            continue;
        h->orphans[slot / 64] |= UINT64_C(1) << slot % 64;
        h->orphans_ms = now_ms > data_ms ? now_ms : data_ms;
    }
    if (!standby_guard_has_watched(s, s->now_us))
        h->outage_end_us = s->now_us;
    h->listed_us = s->now_us;
}

/* ---- breaks ---- */

/* Visits some slots with their positions. */
struct walk {
    const struct standby_host *host;
    const uint64_t *slots;
    unsigned next, position_end;
    unsigned slot;
    uint64_t keys;
    struct site_position at;
};

static bool walk_next(struct walk *w)
{
    while (w->next < SLOTS && !slots_have(w->slots, w->next))
        w->next = w->slots[w->next / 64] ? w->next + 1 : (w->next | 63) + 1;
    if (w->next == SLOTS)
        return false;
    w->slot = w->next++;
    w->keys = w->host->slot_key_count(w->host->arg, w->slot);
    if (w->slot >= w->position_end)
        w->position_end = site_slots_get(w->host->positions(w->host->arg), w->slot, &w->at) + 1;
    return true;
}

static bool continues(const struct site_remote *node, const struct site_position *at)
{
    return (at->final_generation != 0 && at->final_generation == node->inherited) ||
           site_plan_continues(node, at->source.id, at->source.offset);
}

/* Returns true if the position has writes that the loaded snapshot lacks. Within the second in
 * which the snapshot was taken, only the offsets show the order. */
static bool is_after_snapshot(const struct site_break *b, const struct site_position *at)
{
    if (b->snapshot_ms <= 0 || at->time_ms < b->snapshot_ms)
        return false;
    if (at->source.offset < b->snapshot_offset)
        return at->time_ms - b->snapshot_ms >= 1000;
    return at->source.offset > b->snapshot_offset;
}

/* A shard without keys can still lose its function libraries. Without a history, such a shard
 * cannot be told from a new one, unless it is the only one. */
static bool lacks_libraries(const struct standby *s, const struct site_remote *node,
                            const struct site_break *b)
{
    return b->keys == 0 && (node->breaks.len > 0 || node->list.count <= 1) &&
           node->libraries < s->host.library_count(s->host.arg);
}

static bool break_is_loss(const struct standby *s, const struct site_remote *node,
                          struct site_break *b, const uint64_t *slots)
{
    bool adoption = b->kind == BREAK_ADOPTION, bare = lacks_libraries(s, node, b);
    uint64_t keys = 0;
    for (unsigned i = 0; i < SLOTS / 64; i++)
        b->slots[i] &= slots[i];
    for (struct walk w = {.host = &s->host, .slots = b->slots}; walk_next(&w);) {
        bool orphan = slots_have(s->history.orphans, w.slot);
        if (w.at.state == SITE_SLOT_NONE) {
            /* It has no time, for example after a migration at this site. */
            keys += orphan && adoption ? w.keys : 0;
            continue;
        }
        bool related = continues(node, &w.at), later = b->time_ms > w.at.time_ms;
        if (!adoption && later && !related &&
            (bare || (w.keys > 0 && (orphan || is_after_snapshot(b, &w.at)))))
            return true;
        /* A node whose clock is behind the position may have dated the break too early. */
        bool doubtful = !related && node->clock_ms < w.at.time_ms &&
                        (adoption ? orphan : node->keys == b->keys);
        keys += doubtful || (later && (adoption || !related)) ? w.keys : 0;
    }
    return site_plan_would_wipe(b->keys, keys);
}

bool standby_guard_finds_loss(const struct standby *s, const struct site_remote *node,
                              const uint64_t slots[SLOTS / 64])
{
    /* A node that reports no history may have loaded its data just now. */
    struct site_break b = {.time_ms = INT64_MAX, .keys = node->keys};
    memset(b.slots, 0xff, sizeof(b.slots));
    if (node->breaks.len == 0)
        return break_is_loss(s, node, &b, slots);
    bool primary = node->list.count == 0 || node->list.nodes[node->list.myself].primary;
    for (struct slice rest = node->breaks; site_break_take(&rest, &b);)
        if ((b.kind != BREAK_LOAD || primary) && break_is_loss(s, node, &b, slots))
            return true;
    return false;
}

bool standby_guard_has_gap(const struct standby *s, const struct site_remote *owner,
                           const uint64_t slots[SLOTS / 64], enum site_slot_state least)
{
    for (struct walk w = {.host = &s->host, .slots = slots}; walk_next(&w);)
        if (w.keys > 0 && w.at.state >= least && !continues(owner, &w.at))
            return true;
    return false;
}

bool standby_guard_knows(const struct standby *s, const struct site_remote *node)
{
    for (struct walk w = {.host = &s->host, .slots = s->slots}; walk_next(&w);)
        if (w.at.state == SITE_SLOT_FOLLOWS && site_plan_continues(node, w.at.source.id, 0))
            return true;
    return false;
}
