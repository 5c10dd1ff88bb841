/* Keeps the history of the data in memory (live_history.h) in step with the replication ID. */
#include <string.h>
#include "clock.h"
#include "replication_private.h"

static struct history_point point_now(const struct repl_shell *s)
{
    const struct primary_log log = s->host.log(s->host.arg);
    return (struct history_point){.log_restarts = log.restarts,
                                  .log_end = log.end,
                                  .log_written = log.written,
                                  .changes = log.changes};
}

struct copy_history repl_history_now(const struct repl_shell *s)
{
    struct history_point at = point_now(s);
    at.log_restarts = s->history.log_restarts; /* the offsets continue after a gap in the log */
    return history_record_at(&s->history, at);
}

static bool is_logged(const struct repl_shell *s)
{
    return s->following.follows || s->host.log(s->host.arg).on;
}

/* Adds a branch to the record's history, whose newest one must have its final position. */
static void branch_begin(struct repl_shell *s, uint64_t start, bool is_ordered)
{
    struct history_record *r = &s->history;
    struct history_branch branch = {0};
    r->is_logged = is_logged(s);
    r->changes_before = point_now(s).changes;
    if (r->is_logged)
        memcpy(branch.id, s->ids.replid, sizeof(branch.id));
    else
        repl_id_make(branch.id, &s->rng);
    history_push(&r->history, branch);
    if (is_ordered)
        history_order(&r->history, clock_wall_ms());
    memmove(&r->starts[1], &r->starts[0], sizeof(r->starts) - sizeof(r->starts[0]));
    r->starts[0] = start;
    s->history_changed = true;
}

void repl_history_branch(struct repl_shell *s, bool is_ordered)
{
    /* The offset is constant while the log is off, but the log may already have been enabled. */
    uint64_t start = s->history.is_logged ? point_now(s).log_end : s->history.starts[0];
    s->history.history = repl_history_now(s);
    branch_begin(s, start, is_ordered);
}

void repl_history_adopt(struct repl_shell *s, const struct copy_history *history)
{
    s->history = (struct history_record){.history = *history, .is_logged = true};
    s->history_changed = true;
}

void repl_history_restart(struct repl_shell *s, const struct copy_history *loaded, uint64_t offset,
                          bool is_ordered)
{
    repl_history_adopt(s, loaded);
    branch_begin(s, offset, is_ordered);
}

static void root_begin(struct repl_shell *s)
{
    repl_history_restart(s, &(struct copy_history){0}, point_now(s).log_end, false);
    s->history.history.branches[0].is_root = true;
}

void repl_history_clear(struct repl_shell *s)
{
    repl_ids_renew(&s->ids, &s->rng);
    root_begin(s);
}

void repl_history_follow(struct repl_shell *s)
{
    struct history_record *r = &s->history;
    const struct repl_following *f = &s->following;
    if (r->history.count == 0)
        return; /* the node is starting, and may not have a log yet */
    if (s->sync.resyncs || f->loading)
        return; /* an lcore may already have replaced the data and the log */
    if (r->is_logged != is_logged(s) ||
        (r->is_logged && strcmp(r->history.branches[0].id, s->ids.replid) != 0))
        repl_history_branch(s, false);
    uint64_t log_restarts = point_now(s).log_restarts;
    bool is_primary = !f->follows || (r->history.is_primary && !f->copied);
    bool is_resumable = (!f->follows || f->known) && s->host.can_resume_after_crash;
    bool is_shared = !s->ids.unheard || r->history.branches[0].ordered_s != 0;
    if (!s->history_changed && r->log_restarts == log_restarts && r->is_shared == is_shared &&
        r->history.is_primary == is_primary && r->is_resumable == is_resumable)
        return;
    r->is_shared = is_shared;
    r->log_restarts = log_restarts;
    r->history.is_primary = is_primary;
    r->is_resumable = is_resumable;
    s->history_changed = false;
    live_history_publish(&s->host.shared->history, r);
}

void repl_history_round(struct repl_shell *s)
{
    if (s->history.history.count == 0 && !s->following.loading)
        root_begin(s); /* the node has started without a file */
    repl_history_follow(s);
}
