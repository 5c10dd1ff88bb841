/* What the files of gate.h share. Owner: the lcore, unless a field states otherwise. */
#pragma once
#include "gate.h"
#include "held_replies.h"
#include "repl_pending.h"

/* For reply_source.scope: the changes that a reply may reveal. */
enum reply_scope {
    SCOPE_NOTHING,
    SCOPE_SLOT,     /* those of one slot */
    SCOPE_LOG,      /* all that are in a bundle */
    SCOPE_UNPLACED, /* also unplaced ones: the command neither locks nor claims its keys */
};

#define DEPENDENCY_LOST UINT64_MAX /* the reply can never be sent */

/* The replies of one client in the current burst. Offsets refer to its reply.out. */
struct gate_run {
    struct session *session;
    size_t from;         /* the first reply that reveals data */
    size_t waits_from;   /* the first that reveals an uncommitted change; SIZE_MAX: none */
    uint64_t dependency; /* of those */
};

#define GATE_RUNS 64

struct gate {
    struct sync_policy policy;
    enum aof_hold aof;
    uint64_t (*now_us)(void);
    bool resumes; /* a policy that postponed commands has ended */
    /* gate_commit.c */
    uint64_t pending_from; /* dependencies below it are committed; 0: none is */
    uint64_t floor;        /* changes up to this bundle may not be recorded by slot */
    uint64_t log_epoch;
    uint64_t primary_seq; /* the newest bundle of this node as a primary; 0: none is held */
    uint64_t seen_offset, seen_merged; /* the inputs of the last search */
    uint64_t mark_seq, mark_offset;    /* a bundle and its end, for replicas that lag far */
    bool lags;                         /* a bundle was uncommitted at the last update */
    /* gate_burst.c and gate_settle.c */
    struct reply_source source; /* of the command that gate_admit() has admitted last */
    uint64_t touched;           /* the dependency of the keys that it has used so far */
    bool may_hold;              /* false: no run waits, and none has a client with held replies */
    uint32_t run_count;
    const struct session *run_session; /* of the last run; NULL: there is none */
    struct gate_run runs[GATE_RUNS];
    /* gate_release.c and gate_loop.c */
    uint64_t released_below; /* pending_from at the last pass over all held replies */
    bool must_pass;          /* that pass could release something even if pending_from stays */
    bool listens;            /* has its bit in replicas_node.gate_lcores */
    /* gate_expiry.c */
    struct hidden_key *hidden_first, *hidden_last;
    size_t hidden_bytes;
    uint32_t hidden;      /* counts reads that may have seen an unplaced change; wraps */
    uint32_t hidden_lost; /* counts keys that could not be noted; wraps */
    void (*on_change)(void *arg, uint16_t slot); /* the keyspace's hook while nothing is held */
    /* gate_messages.c; only those of the first lcore are used */
    struct held_message *messages_first, *messages_last;
    alignas(CACHE_LINE) _Atomic(size_t) message_bytes; /* w: any lcore */
    _Atomic(uint32_t) publishes;                       /* messages that are no events; the same */
};

/* ---- gate_commit.c ---- */
/* Forgets what was committed. */
void gate_commit_reset(struct worker *w);
/* Advances pending_from. Returns true if it must be called again without waiting for an
 * acknowledgement. */
bool gate_commit_update(struct worker *w);

/* ---- gate_policy.c ---- */
/* Reads the clock and the lease, and then adopts the published policy. Returns true if the lease is
 * valid, or none is needed. */
bool gate_lease_check(struct worker *w, uint64_t *now_us);
/* Closes the client without its held replies. */
void gate_abandon(struct session *s);
void gate_abandon_held(struct held_replies *h);
/* The same, unless the client only has a parked command that has not replied yet. */
void gate_abandon_replied(struct held_replies *h);

/* ---- gate_admit.c ---- */
struct reply_source gate_source_of(const struct worker *w, const struct command *command);
/* After the command has run: returns the dependency of its reply. */
uint64_t gate_dependency(const struct session *s, const struct reply_source *source);
/* The same for g->source, if that command has ended without being parked. */
uint64_t gate_dependency_ended(const struct session *s);

/* ---- gate_settle.c ---- */
/* Abandons the clients of the current burst that have replies which reveal data. */
void gate_runs_abandon(struct worker *w);

/* ---- gate_release.c ---- */
/* Seals the open output outside a burst. Does not free h. */
void gate_seal(struct held_replies *h);
/* Sends all of a client's held replies, because the mode was switched off. */
void gate_release_all(struct held_replies *h);

/* Seals the output of parked commands that have replied. Returns true if there was any. */
bool gate_written_seal(struct held_table *t);
/* Sends the replies that are committed. Returns true if there were any. */
bool gate_replies_release(struct worker *w, struct held_table *t);

/* ---- gate_expiry.c ---- */
void gate_on_hidden(void *worker, const struct key *key);
/* Returns the oldest key that a reader has seen as expired, or NULL. */
const struct key *gate_expiry_first(const struct gate *g);
void gate_expiry_remove_first(struct worker *w);
void gate_expiry_drop(struct worker *w);

/* ---- gate_messages.c ---- */
/* Returns true if even reads must wait, because they can cause events. */
bool gate_messages_are_full(const struct worker *w);
/* Returns the dependency of the first held message, or UINT64_MAX if there is none. */
uint64_t gate_messages_dependency(const struct gate *g);
/* Publishes committed messages. Returns true if it did. */
bool gate_messages_run(struct worker *w);
/* Drops the queued messages that announce changes. */
void gate_messages_abandon(struct gate *g);
void gate_messages_free(struct gate *g);
