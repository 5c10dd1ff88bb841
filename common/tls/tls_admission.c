/* Decides when a client's handshake starts. A waiting handshake has no SSL object, and has cost no
 * cryptography. Each has a session, so maxclients bounds them, or counts for TLS_REFUSED_MAX. */
#include "metrics.h"
#include "tls_private.h"

#define OLDEST_TURN 8 /* during overload, one turn in this many goes to the oldest handshake */

/* Closes the oldest started handshake of an ordinary client if it has stalled. Age alone does not
 * show that: a busy client host replies late, but in order, so that the oldest keeps changing. */
static bool stalled_close(struct tls *t)
{
    if (tls_now_us(t) - t->oldest_replied_us < TLS_STALLED_US)
        return false;
    struct tls_stream *s = t->lists[TLS_ANSWERED].first;
    while (s && (s->prioritized || s->preferred))
        s = s->next;
    if (!s || tls_now_us(t) - s->since_us < TLS_STALLED_US)
        return false;
    tls_handshake_fail(s, "too many unfinished handshakes, and this one is the oldest");
    return true;
}

/* After a pause, a client host continues with its oldest handshakes. If the node closed them faster
 * than that, the host would never reach a live one. */
static bool stalled_close_paced(struct tls *t)
{
    if (tls_now_us(t) < t->next_close_us || !stalled_close(t))
        return false;
    t->next_close_us = tls_now_us(t) + TLS_STALLED_GAP_US;
    return true;
}

/* If the queue is longer than the clients' timeout, its oldest client is always about to give up,
 * and in FIFO order no handshake would complete. The newest has the most time left. */
static struct tls_stream *ordinary_next(struct tls *t)
{
    const struct tls_list *waiting = &t->lists[TLS_WAITING];
    bool overloaded = tls_now_us(t) - waiting->first->since_us >= TLS_OVERLOAD_US;
    return overloaded && ++t->overload_turns % OLDEST_TURN != 0 ? waiting->last : waiting->first;
}

/* Returns NULL if no handshake may start. */
static struct tls_stream *admitted_next(struct tls *t)
{
    uint32_t started = t->lists[TLS_ANSWERED].count + t->client_steps;
    struct tls_stream *preferred = t->lists[TLS_WAITING_PREFERRED].first;
    if (preferred)
        return started < TLS_ANSWERED_MAX || stalled_close(t) ? preferred : NULL;
    if (t->lists[TLS_WAITING].first)
        return started < TLS_STARTED_MAX || stalled_close_paced(t) ? ordinary_next(t) : NULL;
    return started < TLS_STARTED_MAX ? t->lists[TLS_WAITING_REFUSED].first : NULL;
}

void tls_admission_run(struct tls *t)
{
    struct tls_stream *s;
    while (t->client_steps < TLS_HELPED_MAX && (s = admitted_next(t)) != NULL)
        tls_step_begin(s);
}

void tls_admission_request(struct tls_stream *s)
{
    if (s->user_left && s->tls->lists[TLS_WAITING_REFUSED].count >= TLS_REFUSED_MAX) {
        tls_handshake_fail(s, "too many refused clients are waiting for their error");
        return;
    }
    if (s->user_left)
        tls_state_set(s, TLS_WAITING_REFUSED);
    else
        tls_state_set(s, s->preferred ? TLS_WAITING_PREFERRED : TLS_WAITING);
    tls_admission_run(s->tls);
    metric_add(tls_handshakes_delayed, tls_is_waiting(s));
}
