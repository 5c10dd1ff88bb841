/* What the files of session/ share. */
#pragma once
#include "database_index.h"
#include "held_replies.h"
#include "meter.h"
#include "park.h"
#include "peer_index.h"

struct session_list {
    struct session *first, *last; /* by age */
    struct session_input input;   /* of all sessions that have none of their own */
    struct session *closing;      /* linked by closing_next */
    struct session *held;         /* linked by held_next; empty between rounds */
    struct session **held_end;    /* where the next one goes */
    struct session *cron_next;    /* where the round robin goes on; NULL: at the first */
    uint32_t cron_left;           /* of this background round */
    size_t cron_mem_bytes;        /* of those it has visited since the first */
    size_t cron_bounded_bytes;    /* as in struct worker … */
    size_t cron_largest;          /* … of the same */
    struct chain_table by_id;     /* all of them */
    _Atomic(uint32_t) postponed;  /* w: this lcore, r: INFO on any */
    uint64_t rounds;              /* of the loop */
    struct session_walk *walks;   /* gather.h */
    struct transaction *trash;    /* long ones that ended, freed in pieces */
    struct client_names *names;   /* that clients share */
    uint32_t names_shared;        /* how many */
    struct client_memory *memory; /* client_memory.h */
    struct fanouts *fanouts;      /* fanout.h */
    bool orphans_evicted;         /* client_memory_sweep() has streams to abort */
    uint64_t refusal_log_due_us;  /* no refused client is logged before this time */
    /* Clients with subscriptions, and with watched keys; w: this lcore, r: INFO on any, relaxed. */
    _Atomic(uint32_t) subscribers, watchers;
    struct chain_table stats; /* client_stats.h */
    struct peer_index peers;
    struct held_table held_replies;
    struct meter_table meters;
    struct database_index watched_keys;
};

/* Changes a counter of the calling lcore's list. */
static inline void session_count_add(_Atomic(uint32_t) *count, int delta)
{
    uint32_t before = atomic_load_explicit(count, memory_order_relaxed);
    atomic_store_explicit(count, before + (uint32_t)delta, memory_order_relaxed);
}

/* park.c: ends every session_hold(). */
void sessions_readmit_held(struct session_list *l);
/* park.c: returns true if the client waits in a blocking command, which may also be paused. */
bool session_reads_ahead(const struct session *s);
/* park.c: cancels such a wait of a closing session, so that it takes no element before it is
 * freed. Only between commands. */
void session_blocking_cancel(struct session *s);
/* session.c: schedules the session's input. A parked session is scheduled when its wait ends. */
void session_wake_unless_parked(struct session *s);
/* session.c: consumes all received bytes. */
void stream_discard_input(struct stream *stream);
/* session.c: closes the stream after its queued bytes, without a reset. */
void stream_end_in_order(struct stream *stream);
/* client_memory.c: call after freeing a session. Shared output that remains is held by others. */
void client_memory_freed(struct worker *w);
/* session_limits.c: closes s when its output is over a limit, and enforces maxmemory-clients. */
void session_check_output(struct session *s);
/* What no limit counts, as in Redis: a limit of a few bytes leaves the node reachable. */
#define OUTPUT_UNCOUNTED_BYTES (16 * 1024)
/* session_input.c: the capacity of the query buffer, or of the larger one that it is moving to. */
size_t session_query_mem_bytes(const struct session *s);
/* session_input.c: frees what the query buffer has allocated far ahead of its contents, which do
 * not move. A client is evicted only if that is not enough. */
void session_query_trim(struct session *s);
/* session_input.c: the input that session_read_ahead() has queued, or NULL if there is none. */
const struct outbuf *session_input_ahead(const struct session *s);
void session_input_free(struct session *s);
/* transaction.c: frees pieces of what transaction_discard() has left, at most budget of them. */
void transaction_trash_free(struct session_list *l, uint32_t budget);

/* Returns true if half of the connections for ordinary clients are in use. */
bool sessions_are_scarce(const struct worker *w);
/* Returns true if the client has closed its side. A stream reports that only after its input, so
 * this reads a bounded amount ahead for a postponed client, and a later call finds the end. */
bool session_probe_eof(struct session *s);
