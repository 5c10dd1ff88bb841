/* Lcores that have not served yet what clients have sent.
 *
 * Libraries do not wait for SUBSCRIBE's reply. What they ask next, on another connection and so
 * maybe on another lcore, may lead to the very message that they want to hear, or tell them that
 * it is still to come (Celery's results). So who publishes waits until all other lcores have served
 * what they got before: for a round of theirs, or two where frames are handed on between lcores, or
 * one of them has left clients for its next round. Those that sleep and have nothing to read are
 * not waited for.
 *
 * Scripts may publish, most do not: they wait so only where one has published in the last minute,
 * else only for an lcore that has left its queue alone for longer than a round takes, since
 * something else has its CPU or it is just waking up. So do messages of other nodes, which take
 * longer than a round to get here. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct node;
struct worker;

#define LAG_US 100        /* what a round may take */
#define LAG_RECEIVE_US 10 /* from the begin of a round until its frames are there */
#define LAG_SCRIPTS_US 60000000
#define LAG_MAX_US 1000000 /* an lcore that hangs does not silence the others */

/* Who waits until all lcores have served what came before some moment: an lcore, or the control
 * thread; its own. Zeroed: it does not. */
struct lag_wait {
    uint64_t proven_us; /* what came before has been served by all */
    uint64_t since_us;  /* it waits for the same of this moment; 0: it does not wait */
    uint64_t mark_us;   /* until all have finished a round that began then */
    uint64_t handed_us; /* the round since which it waits for what was left; 0: not yet */
};

/* An lcore's part; zeroed: it never says how far it is, and is never waited for. */
struct lag {
    _Alignas(64) _Atomic(uint64_t) served_us; /* when the last finished round began; w: the lcore */
    _Atomic(bool) asleep;   /* nothing is to do until wake_fd can be read; w: the lcore */
    _Atomic(bool) hands_on; /* it has passed frames to other lcores; w: the lcore */
    _Atomic(bool)
        has_deferred; /* clients had no turn in that round, and are first in the next; same */
    int wake_fd;      /* set before the first asleep */
    /* The lcore's own, as a publisher. */
    uint64_t script_published_us;
    struct lag_wait wait;
    const uint64_t *passed; /* who need not wait any more … */
    uint64_t passed_us;     /* … in this round */
};

/* End of a round that began at round_us. */
static inline void lag_served(struct lag *own, uint64_t round_us)
{
    atomic_store_explicit(&own->served_us, round_us, memory_order_release);
}

/* True: what tells subscribers something waits for the next round. *asked_us is its client's, 0 at
 * first: since when it has waited. surely: it does tell them, not only maybe. */
bool lag_holds(struct worker *w, uint64_t *asked_us, bool surely);
/* The same for a message of another node, whose *asked_us it is. Control thread. */
bool lag_holds_cluster(struct node *node, uint64_t now_us, uint64_t *asked_us);
/* A script may publish, as another one has done lately. */
bool lag_scripts_publish(const struct worker *w);
