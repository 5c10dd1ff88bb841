#include "primary.h"
#include <string.h>
#include "check.h"

#define RETRY_US 5000000 /* after a snapshot that failed */
/* After one that could not start, usually because a save or an AOF rewrite was running. */
#define START_RETRY_US 1000000

static struct primary_action *act(struct primary_actions *actions, enum primary_action_kind kind)
{
    CHECK(actions->count < PRIMARY_ACTIONS_MAX);
    struct primary_action *a = &actions->list[actions->count++];
    *a = (struct primary_action){.kind = kind, .place = REPL_PLACE_NONE};
    return a;
}

void primary_init(struct primary *p, struct repl_ids *ids, struct rng *rng)
{
    memset(p, 0, sizeof(*p));
    p->ids = ids;
    p->rng = rng;
}

unsigned primary_place_find(const struct primary *p)
{
    unsigned place = 0;
    while (place < REPL_REPLICAS_MAX && p->places[place].phase != PRIMARY_FREE)
        place++;
    return place;
}

/* ---- the snapshot ---- */

static bool waits_for(const struct primary_place *place, bool file)
{
    return place->phase == PRIMARY_WAITING && place->file == file;
}

static bool can_load_snapshot(const struct primary *p, const struct primary_place *place)
{
    return !p->snapshot_is_outdated && waits_for(place, p->snapshot_file) &&
           place->format == p->snapshot_format;
}

void primary_history_changed(struct primary *p)
{
    p->snapshot_is_outdated = true;
}

/* Returns the format of the replica that has waited longest, so that no format starves. */
static enum primary_format oldest_format(const struct primary *p, bool file)
{
    const struct primary_place *oldest = NULL;
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        const struct primary_place *place = &p->places[i];
        if (waits_for(place, file) && (!oldest || place->since_us < oldest->since_us))
            oldest = place;
    }
    return oldest ? oldest->format : PRIMARY_RDB;
}

/* Long enough for a cut: at once by way of a file, else once nobody else is waited for. */
static bool snapshot_due(const struct primary *p, bool file, uint64_t now_us)
{
    uint64_t oldest_us = UINT64_MAX;
    uint32_t count = 0;
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        if (!waits_for(&p->places[i], file))
            continue;
        count++;
        if (p->places[i].since_us < oldest_us)
            oldest_us = p->places[i].since_us;
    }
    if (count == 0 || now_us < p->retry_us)
        return false;
    bool enough = p->config.replicas_max > 0 && count >= p->config.replicas_max;
    return file || enough || now_us - oldest_us >= (uint64_t)p->config.delay_s * 1000000;
}

static bool many_fetch(const struct primary *p)
{
    unsigned count = 0;
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++)
        count += p->places[i].phase == PRIMARY_FETCHING;
    return count > PRIMARY_SLOW_MAX;
}

static void snapshot_want(struct primary *p, const struct primary_event *e,
                          struct primary_actions *actions)
{
    if (p->snapshot != PRIMARY_SNAPSHOT_NONE || many_fetch(p))
        return;
    bool file = snapshot_due(p, true, e->now_us);
    if (!file && !snapshot_due(p, false, e->now_us))
        return;
    /* What was written without a log belongs to no history that a replica could have. */
    if (!e->log.on)
        repl_ids_renew(p->ids, p->rng);
    p->snapshot = PRIMARY_SNAPSHOT_WANTED;
    p->snapshot_is_outdated = false;
    p->snapshot_file = file;
    p->snapshot_format = oldest_format(p, file);
    struct primary_action *a = act(actions, PRIMARY_SNAPSHOT);
    a->file = file;
    a->format = p->snapshot_format;
}

static void attach(struct primary *p, unsigned place, struct primary_actions *actions)
{
    struct primary_action *a = act(actions, PRIMARY_FULL);
    a->place = place;
    a->offset = p->snapshot_offset;
    a->file = p->snapshot_file;
    p->places[place].phase = PRIMARY_ATTACHED;
    p->sync_full++;
}

static void on_cut(struct primary *p, const struct primary_event *e,
                   struct primary_actions *actions)
{
    CHECK(p->snapshot == PRIMARY_SNAPSHOT_WANTED);
    p->snapshot = PRIMARY_SNAPSHOT_RUNS;
    p->snapshot_offset = e->offset;
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        if (can_load_snapshot(p, &p->places[i]))
            attach(p, i, actions);
    }
}

static void on_end(struct primary *p, const struct primary_event *e,
                   struct primary_actions *actions)
{
    bool failed = e->kind == PRIMARY_EVENT_FAILED;
    /* The replicas of a failed resync by slot ask for a snapshot instead, which need not wait. */
    bool falls_back = p->snapshot == PRIMARY_SNAPSHOT_RUNS && p->snapshot_format == PRIMARY_BY_SLOT;
    if (failed && !falls_back)
        p->retry_us =
            e->now_us + (p->snapshot == PRIMARY_SNAPSHOT_RUNS ? RETRY_US : START_RETRY_US);
    p->snapshot = PRIMARY_SNAPSHOT_NONE;
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        if (p->places[i].phase != PRIMARY_ATTACHED)
            continue;
        p->places[i].phase = failed ? PRIMARY_SERVED : PRIMARY_FETCHING;
        act(actions, failed ? PRIMARY_DROP : PRIMARY_COMPLETE)->place = i;
    }
    snapshot_want(p, e, actions);
}

/* ---- replicas ---- */

static bool log_has(const struct primary_log *log, int64_t offset)
{
    return log->on && offset >= 1 && (uint64_t)offset - 1 >= log->start &&
           (uint64_t)offset - 1 <= log->end;
}

/* It wants to go on with the history that it names. */
static bool may_continue(struct primary *p, const struct primary_event *e)
{
    if (e->sync.id[0] == '\0')
        return false;
    bool ours = repl_ids_cover(p->ids, e->sync.id, e->sync.offset);
    if (ours && (e->sync.kept || log_has(&e->log, e->sync.offset))) {
        p->sync_partial_ok++;
        return true;
    }
    p->sync_partial_err++;
    p->sync_other_history += !ours;
    p->sync_behind_backlog += ours;
    return false;
}

static void on_sync(struct primary *p, const struct primary_event *e,
                    struct primary_actions *actions)
{
    CHECK(e->place < REPL_REPLICAS_MAX && p->places[e->place].phase == PRIMARY_FREE);
    struct primary_place *place = &p->places[e->place];
    p->alone_since_us = 0;
    if (may_continue(p, e)) {
        place->phase = PRIMARY_SERVED;
        struct primary_action *a = act(actions, PRIMARY_CONTINUE);
        a->place = e->place;
        a->offset = (uint64_t)e->sync.offset - 1;
        return;
    }
    bool file = !p->config.diskless || !e->sync.eof;
    if (e->sync.dual && !file && !e->sync.by_slot) {
        place->phase = PRIMARY_SERVED;
        act(actions, PRIMARY_DUAL)->place = e->place;
        return;
    }
    *place = (struct primary_place){.phase = PRIMARY_WAITING,
                                    .file = file,
                                    .format = e->sync.by_slot && !file ? PRIMARY_BY_SLOT
                                              : e->sync.valkey         ? PRIMARY_RDB_VALKEY
                                                                       : PRIMARY_RDB,
                                    .since_us = e->now_us};
    if (p->snapshot == PRIMARY_SNAPSHOT_RUNS && p->snapshot_file && can_load_snapshot(p, place) &&
        log_has(&e->log, (int64_t)p->snapshot_offset + 1))
        attach(p, e->place, actions);
    snapshot_want(p, e, actions);
}

static bool alone(const struct primary *p)
{
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        if (p->places[i].phase != PRIMARY_FREE)
            return false;
    }
    return true;
}

static void on_taken(struct primary *p, const struct primary_event *e,
                     struct primary_actions *actions)
{
    CHECK(e->place < REPL_REPLICAS_MAX && p->places[e->place].phase == PRIMARY_FETCHING);
    p->places[e->place].phase = PRIMARY_SERVED;
    snapshot_want(p, e, actions);
}

static void on_gone(struct primary *p, const struct primary_event *e,
                    struct primary_actions *actions)
{
    CHECK(e->place < REPL_REPLICAS_MAX && p->places[e->place].phase != PRIMARY_FREE);
    p->places[e->place] = (struct primary_place){0};
    if (alone(p))
        p->alone_since_us = e->now_us;
    snapshot_want(p, e, actions);
}

static void on_tick(struct primary *p, const struct primary_event *e,
                    struct primary_actions *actions)
{
    uint64_t ttl_us = (uint64_t)p->config.backlog_ttl_s * 1000000;
    /* A slot migration switches the log on and reads it, but its end is no event here. */
    if (e->log.on && (p->log_was_off || e->log.exporting) && alone(p))
        p->alone_since_us = e->now_us;
    p->log_was_off = !e->log.on;
    if (e->log.on && ttl_us > 0 && p->alone_since_us > 0 && p->snapshot == PRIMARY_SNAPSHOT_NONE &&
        e->now_us - p->alone_since_us > ttl_us) {
        p->alone_since_us = 0;
        /* Writes are not recorded from now on: no replica may believe that it has them. */
        repl_ids_renew(p->ids, p->rng);
        act(actions, PRIMARY_LOG_OFF);
    }
    snapshot_want(p, e, actions);
}

void primary_step(struct primary *p, const struct primary_event *event,
                  struct primary_actions *actions)
{
    actions->count = 0;
    switch (event->kind) {
    case PRIMARY_EVENT_SYNC:
        on_sync(p, event, actions);
        break;
    case PRIMARY_EVENT_TAKEN:
        on_taken(p, event, actions);
        break;
    case PRIMARY_EVENT_GONE:
        on_gone(p, event, actions);
        break;
    case PRIMARY_EVENT_CUT:
        on_cut(p, event, actions);
        break;
    case PRIMARY_EVENT_COMPLETE:
    case PRIMARY_EVENT_FAILED:
        on_end(p, event, actions);
        break;
    case PRIMARY_EVENT_TICK:
        on_tick(p, event, actions);
        break;
    }
}
