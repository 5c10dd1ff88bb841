/* What one lcore adds to the replication log (repl_log.h): the effects of its commands.
 *
 * Dispatch calls repl_begin() before a handler, repl_ran() after it and repl_end() when the locks
 * may be given up. In between the keyspace tells of the first change (ks->on_change), which takes
 * the ticket. What is propagated is the command as it came, if it has changed something, or what
 * the handler says instead. Several commands of one record, among them those of EXEC and keys that
 * expired on the way, stand in MULTI and EXEC.
 *
 * A command that runs in pieces (exec/jobs/work.h) has a unit of its own, which takes its ticket at
 * the end: its claim keeps everybody from its keys until then.
 *
 * Owner: the lcore of the worker. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "check.h"
#include "keyspace.h"
#include "repl_log.h"
#include "session.h"
#include "worker.h"

/* What belongs to one record while it comes into being. */
struct repl_unit {
    uint64_t ticket; /* 0: none yet */
    bool open;       /* between begin and end */
    bool late;       /* takes its ticket at the end */
    bool changed;    /* by the handler that runs, or ran last */
    bool told;       /* what it is propagated as */
    bool lost;       /* there was no memory for the record */
    bool muted;      /* repl_mute() */
    bool abandoned;  /* repl_abandon() */
    bool series;     /* repl_series_begin() */
    uint32_t commands;
    bool writes;       /* the handler that runs may change keys */
    uint16_t database; /* of the handler that runs */
    /* Of one that is late: called between parts of what is copied; NULL: it is copied in one go. */
    void (*pace)(void *arg, size_t bytes);
    void *pace_arg;
    struct repl_record *record; /* the commands; NULL: none */
    size_t size;                /* of its bytes */
    size_t start;               /* length of the earlier units' commands, in a shared record */
    struct repl_unit_pending *pending; /* repl_pending.h; NULL: it has no unplaced change */
};

struct repl_feed {
    struct repl_log *log;
    struct repl_unit unit;
    bool shares; /* repl_share_begin() */
    /* A complete record at the end of the filling block that is not committed yet, or NULL. */
    struct repl_record *shared;
    uint64_t shared_ticket;
    struct repl_block *filling;
    struct repl_block *full, **full_end; /* oldest first */
    uint32_t since_merge;
    bool behind;
    size_t waiting_bytes; /* in blocks that are full */
    uint64_t last_ticket;
    /* Where the log may grow to, for the replicas of this lcore (replication/primary/replica_limits.h); w: the
     * lcore, r: any, where pacing_lcores has its bit */
    _Atomic(uint64_t) may_end;
    /* For repl_pending.h. */
    bool gated; /* synchronous replication holds this lcore's replies */
    struct repl_unplaced *unplaced, *last_unplaced;
    _Alignas(CACHE_LINE) _Atomic(uint64_t) oldest_unplaced; /* 0: none; w: the lcore, r: any */
};

/* False: out of memory. */
bool repl_feed_init(struct worker *w);
/* What was handed in is merged. */
void repl_feed_fini(struct worker *w);

/* ---- for handlers: when the running command has changed something ---- */
/* It is propagated as this, instead of itself; several calls: several commands. With a pace (struct
 * repl_unit) others may run before all of argv is copied. */
void repl_command(struct worker *w, const struct slice *argv, uint32_t argc);
/* Something was changed since the handler was called. */
static inline bool repl_has_changed(const struct worker *w)
{
    return w->repl->unit.changed;
}
/* What has changed since repl_has_changed() said before is told: repl_beside(). */
void repl_changed_beside(struct worker *w, bool before);
/* It is propagated as nothing. */
void repl_nothing(struct worker *w);
/* All that the unit, which is late, has said so far was undone. Does nothing if no unit is open. */
void repl_forget(struct worker *w);
/* The unit, which is late, stays out of the log, with all that is still added to it: a script was
 * aborted by the shutdown, and the AOF must not contain a part of it or of its transaction. */
void repl_abandon(struct worker *w);
/* It is propagated although it has changed nothing, or is about to change everything. */
void repl_always(struct worker *w);
/* Until told otherwise commands are propagated as nothing, whatever they say. */
void repl_mute(struct worker *w, bool muted);

/* ---- for dispatch ---- */
static inline bool repl_is_on(const struct worker *w)
{
    return likely_false(repl_log_on(w->node->repl_log));
}
/* True: end it, too; false: it is part of an outer one. late: see above. */
bool repl_begin(struct worker *w, bool late);
/* Like repl_begin(), for consecutive short commands in one database, which share a record and a
 * ticket without becoming a transaction. Call repl_ran() after each command and repl_end() after
 * the last. If another thread takes a ticket in between, the next change starts a new record, so
 * the log has the same order as with one ticket per command. Each command must change one key, and
 * must not wait for a lock, because other lcores may wait for the ticket. No unit may be open. */
void repl_series_begin(struct worker *w, uint16_t database);
/* Between these two calls, consecutive units share a record and a ticket, which saves an atomic
 * instruction and the merging of a record per command. The log gets the same bytes, but the last
 * record is not committed before repl_share_end(), so nothing may wait for the log meanwhile.
 * With several lcores nothing is shared, because the holder of a slot lock may wait for a ticket.
 * Both calls may be repeated. */
static inline void repl_share_begin(struct worker *w)
{
    w->repl->shares = w->node->lcore_count == 1;
}
void repl_share_end_slow(struct repl_feed *f);
static inline void repl_share_end(struct worker *w)
{
    if (likely_false(w->repl->shares))
        repl_share_end_slow(w->repl);
}
/* After a beginning that is late: see struct repl_unit. */
static inline void repl_pace(struct worker *w, void (*pace)(void *arg, size_t bytes), void *arg)
{
    w->repl->unit.pace = pace;
    w->repl->unit.pace_arg = arg;
}
/* Before a handler: its keys are in that database, and whether it may change them. */
static inline void repl_runs(struct worker *w, uint16_t database, bool writes)
{
    w->repl->unit.database = database;
    w->repl->unit.writes = writes;
}
/* A handler has returned; argv: the command as it came. */
void repl_ran(struct worker *w, const struct slice *argv, uint32_t argc);
/* The ticket that the record has, 0: there is none. */
uint64_t repl_end(struct worker *w);
/* Around a piece of a command that has its own unit: exchanges it with the lcore's. */
void repl_unit_swap(struct worker *w, struct repl_unit *unit);

/* ---- for the keyspace's hooks ---- */
void repl_on_change(struct worker *w);
/* [locked] Something has happened to a key beside what the running command does, if one runs: it,
 * or a part of it, expires or is evicted. Before the change. */
void repl_beside(struct worker *w, const struct key *key, const struct slice *argv, uint32_t argc);
/* The same for a whole key: DEL or UNLINK. for_good: whatever becomes of the running command, which
 * has not changed it. */
void repl_on_delete(struct worker *w, const struct key *key, bool lazy, bool for_good);

/* Commands that nobody sent (keys of a slot that was lost), in a record of their own; under the
 * lock of what they change. */
void repl_record(struct worker *w, uint16_t database, const struct slice *argv, uint32_t argc);

/* What replicas must have acknowledged for WAIT: the end of what the session has written last, 0:
 * nothing; UINT64_MAX: ask again in the next round. */
uint64_t repl_client_offset(const struct session *s);

/* Once per loop: merges, frees what was merged. True: there is more to merge at once. */
bool repl_feed_run(struct worker *w);
/* Before a command, with no lock held: merges now and then. True: too much waits for others;
 * commands that write come again in the next round. */
bool repl_feed_holds(struct worker *w);
