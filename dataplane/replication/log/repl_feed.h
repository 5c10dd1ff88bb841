/* What one lcore adds to the replication log (repl_log.h): the effects of its commands.
 *
 * Dispatch calls repl_begin() before a handler, repl_ran() after it and repl_end() when the locks
 * may be given up. In between the keyspace reports the first change (ks->on_change), which *places*
 * the unit in a bundle. What is propagated is the command as it came, if it has changed something,
 * or what the handler says instead. Several commands of one record, among them those of EXEC and
 * keys that expired on the way, stand in MULTI and EXEC.
 *
 * A script, or a command that runs in time slices (exec/work/work.h), has a *late* unit, which is
 * placed at its end: its locks or its claim hide its changes until then.
 *
 * Order. A unit joins the lcore's open bundle unless it could depend on a newer one. Otherwise the
 * lcore submits that bundle and opens another, whose number is greater than all so far.
 *
 *   - A unit under slot locks compares the stamps of those slots (stamp.h) with the
 *     bundle's number, and then stores that number as their stamp.
 *   - Any other unit opens a bundle and raises the log's fence, which acts as a stamp on all slots.
 *   - A bundle stays open only during one burst, whose requests had all arrived before it began.
 *     So a client can have seen a newer change only in that burst: repl_read().
 *
 * Owner: the lcore of the worker. */
#pragma once
#include <stdint.h>
#include "check.h"
#include "keyspace.h"
#include "repl_bundle.h"
#include "repl_log.h"
#include "repl_spacing.h"
#include "session.h"
#include "worker.h"

/* What belongs to one record while it comes into being. */
struct repl_unit {
    struct repl_bundle bundle; /* all zero until the unit is placed */
    bool open;                 /* between begin and end */
    bool late;                 /* is placed at its end */
    bool changed;              /* by the handler that runs, or ran last */
    bool told;                 /* what it is propagated as */
    bool lost;                 /* there was no memory for the record */
    bool muted;                /* repl_mute() */
    bool abandoned;            /* repl_abandon() */
    bool keyless;              /* it depends on no key, like PUBLISH, and needs no fence */
    uint16_t database;         /* of the handler that runs */
    uint32_t in_bundle;        /* length of its only command, if that was written to the bundle */
    /* Of one that is late: called between parts of what is copied; NULL: it is copied in one go. */
    void (*pace)(void *arg, size_t bytes);
    void *pace_arg;
    struct repl_part *record;          /* otherwise its commands; NULL: none */
    size_t size;                       /* of record->bytes */
    struct repl_unit_pending *pending; /* repl_pending.h; NULL: it has no unplaced change */
};

struct repl_feed {
    struct repl_log *log;
    struct repl_bundle open; /* a unit takes it over from its placement to its end */
    struct repl_blocks blocks;
    uint64_t last_seq; /* the newest bundle of this lcore or its clients */
    bool in_burst;
    bool shares; /* a bundle stays open after a unit */
    bool behind;
    bool merge_due;               /* even if the log is crowded */
    bool crowded;                 /* repl_spacing.h, until repl_feed_space() */
    uint16_t read_slot;           /* repl_read() has yet to check it … */
    const struct session *reader; /* … if this client continues; only compared */
    uint64_t placed_units;        /* counted by repl_end() */
    size_t submitted_bytes;       /* since the last merge */
    struct repl_spacing spacing;
    struct repl_unit unit;
    struct repl_part *spare; /* the memory of an earlier unit's record, or NULL */
    size_t spare_size;
    /* Where the log may grow to, for the replicas of this lcore
     * (replication/primary/replica_limits.h); w: the lcore, r: any, where pacing_lcores has its bit
     */
    _Atomic(uint64_t) may_end;
    /* For repl_pending.h. */
    bool gated;       /* the reply gate holds this lcore's replies */
    bool gated_reads; /* also those of reads, and events */
    bool gated_sync;  /* they wait for in-sync replicas */
    bool gate_used;   /* the gate may have work, even outside a cluster; never cleared */
    struct repl_unplaced *unplaced, *last_unplaced;
    alignas(CACHE_LINE) _Atomic(uint64_t) oldest_unplaced; /* 0: none; w: the lcore, r: any */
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

/* Between these two calls, consecutive units may share a bundle. Nothing may wait for the log while
 * a bundle is open. repl_feed_run() also ends a burst. */
static inline void repl_burst_begin(struct worker *w)
{
    w->repl->in_burst = w->repl->shares = true;
}
void repl_open_submit(struct repl_feed *f);
/* Submits the open bundle, and gives each further unit its own, until repl_share_resume(). */
static inline void repl_share_suspend(struct worker *w)
{
    w->repl->shares = false;
    if (w->repl->open.seq)
        repl_open_submit(w->repl);
}
static inline void repl_burst_end(struct worker *w)
{
    w->repl->in_burst = false;
    repl_share_suspend(w);
}

/* Returns true if repl_read() must be called for what a client reads now. */
static inline bool repl_follows_reads(const struct worker *w)
{
    return w->repl->open.seq && w->node->lcore_count > 1;
}
/* A client has read from the slot. Submits the open bundle if a newer one has changed the slot, so
 * that the client's next write comes after that change. */
void repl_read(struct worker *w, uint16_t slot);
/* The same, but it avoids the cache miss unless the client has another command in this burst. */
void repl_read_last(struct worker *w, const struct session *s, uint16_t slot);
/* Called before a command of that client that may share a bundle. */
static inline void repl_share_resume(struct worker *w, const struct session *s)
{
    struct repl_feed *f = w->repl;
    f->shares = f->in_burst;
    if (likely_false(f->reader != NULL)) {
        if (f->reader == s)
            repl_read(w, f->read_slot);
        f->reader = NULL;
    }
}

/* After a beginning that is late: see struct repl_unit. */
static inline void repl_pace(struct worker *w, void (*pace)(void *arg, size_t bytes), void *arg)
{
    w->repl->unit.pace = pace;
    w->repl->unit.pace_arg = arg;
}
/* Before a handler: its keys are in that database. */
static inline void repl_runs(struct worker *w, uint16_t database)
{
    w->repl->unit.database = database;
}
/* A handler has returned; argv: the command as it came. */
void repl_ran(struct worker *w, const struct slice *argv, uint32_t argc);
/* The same for a command that is at hand in RESP, unless `request` is empty. */
void repl_ran_request(struct worker *w, const struct slice *argv, uint32_t argc,
                      struct slice request);
/* Replaces repl_ran_request() in a run: consecutive commands under one acquisition of a slot's lock
 * (hot_slot.h). The run has one unit. Like that of EXEC, it is placed at the first change, but each
 * command gets its own record. The reply gate must not hold the lcore's replies. Returns the
 * sequence number of the record's bundle, or 0 if the command has no record. */
uint64_t repl_run_next(struct worker *w, const struct slice *argv, uint32_t argc,
                       struct slice request);
/* Returns the sequence number of the record's bundle, or 0 if there is no record. */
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

/* Like session_wrote(), for a bundle of another lcore. */
void repl_client_wrote(struct session *s, uint64_t seq);
/* Returns the bundle of the client's last write, or a newer one; 0 if it has not written. */
static inline uint64_t repl_client_seq(const struct session *s)
{
    uint64_t last = s->worker->repl->last_seq;
    return s->flags & SESSION_WROTE ? last - (uint32_t)((uint32_t)last - s->repl_seq) : 0;
}
/* What replicas must have acknowledged for WAIT: the end of what the session has written last, 0:
 * nothing; UINT64_MAX: ask again in the next round. */
uint64_t repl_client_offset(const struct session *s);

/* Once per loop: merges, frees what was merged. True: there is more to merge at once. */
bool repl_feed_run(struct worker *w);
/* Returns true if bundles were submitted since then. The lcore must not sleep before it merges. */
static inline bool repl_feed_is_pending(const struct worker *w)
{
    return w->repl->submitted_bytes > 0;
}
void repl_feed_space_slow(struct repl_feed *f);
/* Between iterations: waits for a few microseconds if bundles must be spaced (repl_spacing.h). */
static inline void repl_feed_space(const struct worker *w)
{
    if (likely_false(w->repl->crowded))
        repl_feed_space_slow(w->repl);
}
/* Before a command, with no lock held or in a run: merges now and then. True: too much waits for
 * others; commands that add to the log come again in the next round. */
bool repl_feed_holds(struct worker *w);
