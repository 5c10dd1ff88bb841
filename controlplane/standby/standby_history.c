/* Records the breaks in the history of this shard's slots, for the standbys of this site. */
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "standby_private.h"

#define CLOCK_STEP_MS 1000
#define AOF_TAIL_MS 2000
#define SNAPSHOT_TIME_STEP_MS 1000 /* the resolution of an RDB file's time */

enum {
    OWNED = 1,    /* this shard is its owner, or was the last one */
    ORPHANED = 2, /* it has no owner, or a failing one */
    IMPORTED = 4, /* this shard is the target of its migration */
    EXPORTED = 8, /* this node is the source of its key-by-key migration */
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
    if (view->slots[slot] & CLUSTER_VIEW_MIGRATING)
        state |= EXPORTED;
    return state;
}

/* Times are converted late, because a machine's clock is often wrong just after its start. */
static int64_t wall_ms_at(uint64_t at_us)
{
    return (clock_wall_us() - (int64_t)(clock_now_us() - at_us)) / 1000;
}

/* A break of an earlier process is dated no later than latest_ms. */
static struct site_break break_date(const struct history_break *b, int64_t latest_ms)
{
    struct site_break dated = b->what;
    if (b->at_us != 0)
        dated.time_ms = wall_ms_at(b->at_us);
    else if (dated.time_ms > latest_ms)
        dated.time_ms = latest_ms;
    return dated;
}

static void breaks_print(const struct standby_history *h, int64_t latest_ms, struct text *out)
{
    for (unsigned i = 0; i < h->count; i++) {
        struct site_break dated = break_date(&h->kept[i], latest_ms);
        site_break_print(out, &dated);
    }
}

static void breaks_save(struct standby *s)
{
    struct standby_history *h = &s->history;
    struct text text = {0};
    breaks_print(h, INT64_MAX, &text);
    h->unsaved = false;
    h->saved_start_ms = wall_ms_at(h->started_us);
    s->cluster.step(s->cluster.arg, &(struct site_event){.breaks = text.data});
    free(text.data);
}

static void slots_join(uint64_t to[SLOTS / 64], const struct site_break *from)
{
    for (unsigned i = 0; i < SLOTS / 64; i++)
        to[i] |= from->slots[i];
}

static void break_keep(struct standby *s, struct site_break *b)
{
    struct standby_history *h = &s->history;
    bool is_migration = b->kind == BREAK_IMPORT || b->kind == BREAK_ABORT;
    if (is_migration && h->count > 0 && h->kept[h->count - 1].what.kind == b->kind)
        slots_join(b->slots, &h->kept[--h->count].what); /* a reshard has many batches */
    if (h->count == HISTORY_BREAKS_MAX) {
        struct site_break forgotten = {.kind = BREAK_UNKNOWN, .time_ms = h->kept[1].what.time_ms};
        slots_join(forgotten.slots, &h->kept[0].what);
        slots_join(forgotten.slots, &h->kept[1].what);
        h->kept[1].what = forgotten;
        memmove(h->kept, h->kept + 1, --h->count * sizeof(*h->kept));
    }
    h->kept[h->count++] = (struct history_break){s->now_us, *b};
    h->unsaved = true;
}

/* ---- arrivals ---- */

/* A replica does not see every migration, so it takes any slot of a working shard for migrated. */
static enum site_break_kind arrival_kind(uint8_t before, uint8_t now, bool leads)
{
    bool imported = !leads || (before | now) & IMPORTED;
    if (before & ORPHANED)
        return imported ? BREAK_UNKNOWN : BREAK_ADOPTION;
    return imported ? BREAK_IMPORT : BREAK_UNKNOWN;
}

static void view_follow(struct standby *s, const struct cluster_view *view)
{
    struct standby_history *h = &s->history;
    struct site_break arrivals[] = {
        {.kind = BREAK_IMPORT}, {.kind = BREAK_ADOPTION}, {.kind = BREAK_UNKNOWN}};
    struct site_break aborted = {.kind = BREAK_ABORT};
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint8_t before = h->states[slot], now = state_of(view, slot, before);
        h->states[slot] = now;
        if (before & EXPORTED && (now & (OWNED | EXPORTED)) == OWNED && view->primary)
            aborted.slots[slot / 64] |= UINT64_C(1) << slot % 64;
        if (before & OWNED || !(now & OWNED))
            continue;
        enum site_break_kind kind = arrival_kind(before, now, h->primary && view->primary);
        arrivals[kind - BREAK_IMPORT].slots[slot / 64] |= UINT64_C(1) << slot % 64;
    }
    /* If a replica gets slots with a new primary, they have not moved, and it lacks their data. */
    const char *primary_id = view->nodes[view->self_primary].id;
    bool joins = !view->primary && strcmp(primary_id, h->primary_id) != 0;
    for (unsigned i = 0; h->has_data && i < count_of(arrivals); i++) {
        if (standby_slots_first(arrivals[i].slots) == SLOTS)
            continue;
        if (joins)
            h->replid[0] = '\0';
        else
            break_keep(s, &arrivals[i]);
    }
    if (standby_slots_first(aborted.slots) < SLOTS)
        break_keep(s, &aborted);
    memcpy(h->primary_id, primary_id, sizeof(h->primary_id));
    h->primary = view->primary;
    h->view_version = view->version;
}

/* ---- forks ---- */

/* The node has had this data as a primary or as a linked replica. */
static void live_fork_describe(const struct standby_history *h, const struct site_stamp *stamp,
                               struct site_break *fork)
{
    if (fork->parent[0]) {
        fork->kind = BREAK_FAILOVER;
        if (stamp->origin == SITE_STAMP_LOGGED && strcmp(stamp->at.id, fork->parent) == 0)
            fork->limit_ms = stamp->time_ms + (int64_t)(standby_guard_grace_us() / 1000);
    } else if (h->led) {
        fork->kind = BREAK_RENAME;
        memcpy(fork->parent, h->replid, sizeof(fork->parent));
        fork->offset = INT64_MAX;
    }
}

/* The node has its data from files, even if it has started as a replica. */
static void loaded_fork_describe(const struct site_stamp *stamp, struct site_break *fork)
{
    bool is_exact = fork->parent[0] || stamp->origin == SITE_STAMP_SNAPSHOT;
    if (!fork->parent[0]) {
        memcpy(fork->parent, stamp->at.id, sizeof(fork->parent));
        fork->offset = stamp->at.offset;
    }
    fork->kind = is_exact ? BREAK_SNAPSHOT : BREAK_AOF;
    if (!is_exact && !fork->parent[0] && fork->keys == 0)
        fork->kind = BREAK_EMPTY;
    if (stamp->origin == SITE_STAMP_SNAPSHOT && stamp->time_ms > 0)
        fork->limit_ms = stamp->time_ms + SNAPSHOT_TIME_STEP_MS;
    else if (stamp->origin == SITE_STAMP_LOGGED && !is_exact)
        fork->limit_ms = stamp->time_ms + AOF_TAIL_MS;
}

static void fork_note(struct standby *s, const struct repl_view *repl)
{
    struct standby_history *h = &s->history;
    struct site_stamp stamp = site_stamp_get(s->host.positions(s->host.arg));
    struct site_break fork = {.kind = BREAK_FOLLOWED};
    for (unsigned i = 0; i < h->count; i++)
        if (strcmp(h->kept[i].what.id, repl->replid) == 0)
            return;
    memcpy(fork.id, repl->replid, sizeof(fork.id));
    if (repl->second_offset > 0) {
        memcpy(fork.parent, repl->replid2, sizeof(fork.parent));
        fork.offset = (uint64_t)repl->second_offset - 1;
    }
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (!(h->states[slot] & OWNED))
            continue;
        fork.slots[slot / 64] |= UINT64_C(1) << slot % 64;
        fork.keys += s->host.slot_key_count(s->host.arg, slot);
    }
    if (repl->role == REPL_ROLE_PRIMARY && h->replid[0])
        live_fork_describe(h, &stamp, &fork);
    else if (repl->role == REPL_ROLE_PRIMARY)
        loaded_fork_describe(&stamp, &fork);
    break_keep(s, &fork);
}

/* A primary's files count once it serves them. Until then, a replica may still replace it. */
static bool has_history(const struct standby *s, const struct cluster_view *view,
                        const struct repl_view *repl)
{
    if (!view || !repl || !s->cluster.has_data(s->cluster.arg))
        return false;
    if (!view->primary)
        return repl->link == REPL_LINK_CONNECTED;
    bool serves = view->ok && !sync_refuses_reads(view->sync.refusal);
    return repl->role == REPL_ROLE_PRIMARY && (serves || s->history.replid[0]);
}

/* ---- the interface ---- */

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
    if (loads != h->loads) {
        h->loads = loads;
        h->has_data = false;
        h->replid[0] = '\0';
    }
    if (view->version != h->view_version)
        view_follow(s, view);
    h->has_data |= s->cluster.has_data(s->cluster.arg);
    const struct repl_view *repl = s->host.replication(s->host.arg);
    if (!has_history(s, view, repl))
        return;
    if (strcmp(repl->replid, h->replid) != 0)
        fork_note(s, repl);
    memcpy(h->replid, repl->replid, sizeof(h->replid));
    h->led = view->primary;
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

void standby_history_arrivals(const struct standby_history *h, int64_t since_ms,
                              uint64_t slots[SLOTS / 64])
{
    for (unsigned i = 0; i < h->count; i++) {
        struct site_break b = break_date(&h->kept[i], INT64_MAX);
        if (site_break_is_arrival(&b) && b.time_ms > since_ms)
            slots_join(slots, &b);
    }
}

/* The dataset's moves reach every node that lacks their keys, even one that has not seen them. */
static void moves_print(const struct standby *s, struct text *out)
{
    struct site_break moved = {.kind = BREAK_ABORT};
    struct site_position move;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (!(s->history.states[slot] & OWNED) ||
            !site_slot_move_get(s->host.positions(s->host.arg), slot, &move))
            continue;
        moved.slots[slot / 64] |= UINT64_C(1) << slot % 64;
        if (move.time_ms > moved.time_ms)
            moved.time_ms = move.time_ms;
    }
    if (moved.time_ms > 0)
        site_break_print(out, &moved);
}

void standby_history_print(const struct standby *s, struct text *out)
{
    const struct standby_history *h = &s->history;
    bool ready =
        has_history(s, cluster_view_get(s->cluster.shared), s->host.replication(s->host.arg));
    standby_siteinfo_print(s, out);
    text_printf(out, "breaks:%s;", ready ? h->replid : "");
    breaks_print(h, wall_ms_at(h->started_us), out);
    text_printf(out, "\r\nmoves:");
    moves_print(s, out);
    /* The invalid field makes a standby of 0.4 refuse this node, whose losses it cannot read. */
    text_printf(out, "\r\nhistory:upgrade the standby to 0.6.0 first\r\n");
}
