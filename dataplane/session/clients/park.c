#include "park.h"
#include "categories.h"
#include "check.h"
#include "rules.h"
#include "session_private.h"
#include "tracking.h"
#include "upcalls.h"

const struct park_reason park_for_mail = {.cancel = NULL};
static const struct park_reason for_next_iteration = {.postpones = true};
static const struct park_reason for_write_pause = {.postpones = true, .pause = PAUSE_WRITES};
static const struct park_reason for_full_pause = {.postpones = true, .pause = PAUSE_ALL};

bool session_reads_ahead(const struct session *s)
{
    if (!(s->flags & SESSION_PARKED) || s->flags & SESSION_PRIMARY)
        return false;
    if (session_is_blocked(s))
        return true;
    return s->park_reason->pause != PAUSE_NONE && !(s->flags & SESSION_MULTI) &&
           s->last_command != SESSION_NO_COMMAND &&
           rules_command_categories(s->last_command) & ACL_BLOCKING;
}

/* The stream does not announce again the input, or the end of it, that has already arrived. */
static void read_ahead_begin(struct session *s)
{
    if (session_reads_ahead(s))
        upcalls.session_wake(s);
}

void session_park(struct session *s, const struct park_reason *reason, void *what)
{
    CHECK(!(s->flags & SESSION_PARKED));
    s->flags |= SESSION_PARKED;
    s->park_reason = reason;
    s->parked = what;
    if (reason->postpones)
        session_count_add(&s->worker->sessions->postponed, 1);
    read_ahead_begin(s);
}

void session_repark(struct session *s, const struct park_reason *reason, void *what)
{
    CHECK(session_is_suspended(s) && !reason->postpones);
    s->park_reason = reason;
    s->parked = what;
    if (likely_false(s->flags & SESSION_TRACKS))
        tracking_catch_up(s); /* a blocked client receives the invalidations that were held */
    read_ahead_begin(s);
}

static void park_clear(struct session *s)
{
    if (s->park_reason->postpones)
        session_count_add(&s->worker->sessions->postponed, -1);
    s->flags &= ~(uint32_t)SESSION_PARKED;
    s->park_reason = NULL;
    s->parked = NULL;
}

void session_unpark(struct session *s)
{
    CHECK(s->flags & SESSION_PARKED);
    bool replied = session_is_suspended(s);
    park_clear(s);
    if (replied && s->flags & SESSION_METERED)
        meter_command_end(s);
    if (replied && s->flags & SESSION_TRACKS)
        tracking_catch_up(s);
    if (replied && s->flags & (SESSION_REPLY_SKIP | SESSION_REPLY_SKIP_NEXT))
        session_reply_mode_advance(s);
    /* The primary's session has nothing to parse, but the loop must run for it (follower.h). */
    if (s->flags & (SESSION_EOF | SESSION_PRIMARY) || session_input_pending(s))
        session_wake_unless_parked(s);
    if (replied)
        session_flush(s);
}

void session_park_cancel(struct session *s)
{
    if (!(s->flags & SESSION_PARKED))
        return;
    if (s->park_reason->cancel)
        s->park_reason->cancel(s);
    park_clear(s);
}

void session_blocking_cancel(struct session *s)
{
    if (session_reads_ahead(s))
        session_park_cancel(s);
}

struct session *session_parked_on(struct worker *w, uint64_t id, const void *what)
{
    struct session *s = session_by_id(w, id);
    return s && s->parked == what ? s : NULL;
}

/* ---- postponed commands ---- */

void session_hold(struct session *s)
{
    struct session_list *l = s->worker->sessions;
    session_park(s, &for_next_iteration, NULL);
    *(l->held ? l->held_end : &l->held) = s;
    l->held_end = &s->held_next;
}

void sessions_readmit_held(struct session_list *l)
{
    while (l->held) {
        struct session *s = l->held;
        l->held = s->held_next;
        session_unpark(s);
    }
}

void session_pause(struct session *s)
{
    session_park(s, pause_now(s->worker) == PAUSE_ALL ? &for_full_pause : &for_write_pause, NULL);
}

void sessions_readmit_paused(struct worker *w)
{
    for (struct session *s = w->sessions->first; s && w->sessions->postponed > 0; s = s->next) {
        if (s->flags & SESSION_PARKED && s->park_reason->pause != PAUSE_NONE)
            session_unpark(s);
    }
}

uint32_t session_postponed_count(const struct node *node)
{
    uint32_t count = 0;
    for (unsigned i = 0; i < node->lcore_count; i++)
        count += atomic_load_explicit(&node->workers[i]->sessions->postponed, memory_order_relaxed);
    return count;
}
