/* The reply gate: the data plane of synchronous replication and of appendfsync always
 * (docs/internals/reply-gate.md).
 *
 * Commands run immediately. A reply that reveals data is sent when the bundle that it depends on is
 * committed: the AOF has it (aof_commit.h), and so have all replicas of the policy (sync_gate.h).
 * With such a policy, the lease must also be valid at some time after the command ran. A client's
 * replies keep their order.
 *
 * A command writes its reply to the send queue as usual. At the end of the burst, before any
 * transport has seen those bytes, the gate takes back the ones that must wait (held_replies.h).
 *
 * Owner: the lcore. A node that uses neither pays only for the inline functions below. */
#pragma once
#include "cluster_view.h"
#include "command.h"
#include "exec_worker.h"
#include "repl_feed.h"
#include "subscribe.h"

struct hash;

/* Returns NULL when out of memory. */
struct gate *gate_new(void);
void gate_free(struct worker *w);
/* The lease is compared with this clock. Without one, it is compared with worker->now_us. */
void gate_clock_set(struct worker *w, uint64_t (*now_us)(void));

/* Returns true if this lcore holds replies. */
static inline bool gate_holds(const struct worker *w)
{
    return likely_false(w->repl->gated);
}

/* Returns true if that includes reads and events, unlike with aof-write-before-reply alone. */
static inline bool gate_holds_reads(const struct worker *w)
{
    return likely_false(w->repl->gated_reads);
}

/* Returns true if the replies wait for in-sync replicas. */
static inline bool gate_replicates(const struct worker *w)
{
    return likely_false(w->repl->gated_sync);
}

/* Returns true if commands that could lose an acknowledged write are refused. */
bool gate_is_strict(const struct worker *w);

/* ---- the lcore's loop ---- */

void gate_follow_slow(struct worker *w);

/* Adopts the published policy. Call it after each quiescent state, before a command runs or ends.
 */
static inline void gate_follow(struct worker *w)
{
    if (w->node->cluster || gate_holds(w) || config_aof_hold() != AOF_HOLD_NONE)
        gate_follow_slow(w);
}

/* ---- a burst, if burst.gated is set ---- */

/* Takes back the burst's replies that must wait. */
void gate_settle(struct worker *w);

/* ---- admission ---- */

/* Returns true if the view's policy, or the lcore's, holds replies or refuses commands. */
static inline bool gate_applies(const struct worker *w, const struct cluster_view *view)
{
    return w->exec->burst.gated || (view && (view->sync.holds || view->sync.refusal));
}

/* Returns false if the view has a policy that this lcore has not adopted yet. */
bool gate_is_current(const struct worker *w, const struct cluster_view *view);

/* If burst.gated is set: returns those of TRAITS_SIMPLE that the policy neither refuses nor
 * postpones. */
unsigned gate_admitted_traits(const struct worker *w);

enum gate_verdict {
    GATE_RUN,
    GATE_REFUSE,
    GATE_LATER,    /* try again in the next loop iteration */
    GATE_POSTPONE, /* call session_pause(); the gate resumes the client when the policy changes */
};
/* Notes what the command reveals. flags are its own, or those of its transaction. For GATE_REFUSE,
 * *error is the reply. */
enum gate_verdict gate_admit(const struct call *c, uint32_t flags, const char **error);
/* The running command reveals which keys exist, although it is refused or its row exempts it. */
void gate_reveals_keys(struct worker *w);
/* The admitted command is refused after all, so its reply need not wait. */
void gate_reveals_nothing(const struct session *s);
bool gate_messages_are_behind(const struct worker *w);

/* Returns true if so many events are held that nothing should cause further ones. */
static inline bool gate_events_are_behind(const struct worker *w)
{
    return gate_holds_reads(w) && gate_messages_are_behind(w);
}

/* For a script's first write in a cluster: returns the error, or NULL if writes are allowed. */
const char *gate_write_refusal(const struct worker *w);

/* ---- side effects of commands, if gate_holds_reads() ---- */

/* Publishes a keyspace event when the running command's changes are committed. */
void gate_hold_event(struct worker *w, const struct publication *pub);
/* The same for PUBLISH in a script or transaction, whose message also goes to the cluster. */
void gate_hold_publish(struct worker *w, const struct publication *pub);
/* For any other PUBLISH. Returns true if it was queued behind such messages, or behind the client's
 * unsynced writes, which it must not overtake. */
bool gate_queues_publish(const struct session *s, const struct publication *pub);
/* Returns true if these lines for MONITOR were queued until the AOF has their commands. */
bool gate_queues_monitor(struct worker *w, struct slice lines);
/* [locked] The running command reads this hash. If it has expired fields, the reply waits for their
 * deletion. */
void gate_reads_hash(struct worker *w, const struct key *key, const struct hash *h);
/* If gate_holds(), call it after each handler, also in a script or transaction. It notes what the
 * handler has read. */
void gate_ran(const struct call *c);

/* ---- INFO; any lcore ---- */

struct gate_status {
    uint64_t commit_offset; /* 0 unless replies are held and all replicas have acknowledged */
    uint64_t held_clients, held_bytes;
};
struct gate_status gate_status_get(const struct node *node);
