/* Which checks of admit_list.h currently apply, and which of them the pass (pass.h) may replace.
 *
 * The list runs a check of the node's state only if admit_applies() returns true. Both lists below
 * are allow-lists: a new check or session flag sends every command through admit() until the pass
 * implements it.
 *
 * Owner: the lcore. */
#pragma once
#include "command.h"
#include "load_progress.h"
#include "monitor_line.h"
#include "pause.h"
#include "repl_feed.h"
#include "session.h"
#include "transaction.h"

enum admit_check {
    ADMIT_CHECK_CLUSTER,    /* the slot's owner, and synchronous replication */
    ADMIT_CHECK_MEMORY,     /* maxmemory, retired memory, failed or lagging persistence */
    ADMIT_CHECK_LOG,        /* backpressure of the replication log */
    ADMIT_CHECK_REPLICAS,   /* min-replicas-to-write */
    ADMIT_CHECK_IS_REPLICA, /* this node is a replica */
    ADMIT_CHECK_EVENTS,     /* backpressure of keyspace events */
    ADMIT_CHECK_MONITOR,    /* backpressure of MONITOR */
    ADMIT_CHECK_LOADING,
    ADMIT_CHECK_PAUSE,
    ADMIT_CHECK_COUNT,
};

/* Returns false if the check would let every command pass. */
static inline __attribute__((always_inline)) bool admit_applies(const struct worker *w,
                                                                enum admit_check check)
{
    switch (check) {
    case ADMIT_CHECK_CLUSTER:
        return w->node->cluster != NULL;
    case ADMIT_CHECK_MEMORY:
        return (w->config->maxmemory_bytes | w->write_limits | w->ks->crowded) != 0;
    case ADMIT_CHECK_LOG:
        return repl_is_on(w);
    case ADMIT_CHECK_REPLICAS:
        return w->config->min_replicas_to_write > 0;
    case ADMIT_CHECK_IS_REPLICA:
        return atomic_load_explicit(&w->node->follows, memory_order_relaxed);
    case ADMIT_CHECK_EVENTS:
        return w->config->notify_events != 0;
    case ADMIT_CHECK_MONITOR:
        return monitor_is_on(w);
    case ADMIT_CHECK_LOADING:
        return load_state_get(&w->node->load) != LOAD_NONE;
    case ADMIT_CHECK_PAUSE:
        return pause_may_be(w->node);
    case ADMIT_CHECK_COUNT:
        break;
    }
    return true;
}

/* Returns the command flags that the checks use. For EXEC, they include those of its commands. */
static inline uint32_t admit_flags(const struct call *c)
{
    const struct session *s = c->session;
    uint32_t flags = call_flags(c);
    if (flags & CMD_EXEC && s->flags & SESSION_MULTI)
        flags |= s->transaction->command_flags &
                 (CMD_WRITE | CMD_READONLY | CMD_DENYOOM | CMD_MAY_REPLICATE);
    return flags;
}

/* ---- the allow-lists ---- */

/* Session flags that have no effect on whether or how a command runs. */
#define ADMIT_PLAIN_SESSION                                                               \
    (SESSION_AUTHENTICATED | SESSION_REPLY_OFF | SESSION_NO_EVICT | SESSION_READABLE |    \
     SESSION_UNIX | SESSION_EOF | SESSION_QUERY_KEPT | SESSION_READONLY | SESSION_WROTE | \
     SESSION_REPLCONF | SESSION_HEARS_MOVES | SESSION_REDIRECTS | SESSION_PRIORITY |      \
     SESSION_KNOWS_DATABASES)

#define ADMIT_BIT(name) (1u << ADMIT_CHECK_##name)

/* The checks that the pass implements. */
#define ADMIT_SHARED_CHECKS                                                          \
    (ADMIT_BIT(CLUSTER) | ADMIT_BIT(MEMORY) | ADMIT_BIT(LOG) | ADMIT_BIT(REPLICAS) | \
     ADMIT_BIT(IS_REPLICA) | ADMIT_BIT(EVENTS))

static inline bool admit_session_is_plain(const struct session *s)
{
    return (s->flags & ~(uint32_t)ADMIT_PLAIN_SESSION) == 0;
}

/* Returns true if no other check applies. The loop is unrolled, so a listed check costs nothing. */
static inline __attribute__((always_inline)) bool admit_checks_are_shared(const struct worker *w)
{
#pragma GCC unroll 32
    for (unsigned check = 0; check < ADMIT_CHECK_COUNT; check++) {
        if (!(ADMIT_SHARED_CHECKS >> check & 1) && admit_applies(w, check))
            return false;
    }
    return true;
}
