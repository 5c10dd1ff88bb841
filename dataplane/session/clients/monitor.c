#include "monitor.h"
#include <stdlib.h>
#include "check.h"
#include "fanout.h"
#include "out_of_memory.h"
#include "reserve.h"
#include "session.h"

struct monitors {
    struct session **all;
    uint32_t count, size;
    struct fanout lines;
};

/* One line for one lcore. */
struct monitor_mail {
    struct mail mail;
    size_t charge; /* backlog.h */
    size_t len;
    uint8_t bytes[];
};

struct monitors *monitors_new(void)
{
    return calloc(1, sizeof(struct monitors));
}

void monitors_free(struct monitors *m)
{
    if (!m)
        return;
    CHECK(m->count == 0);
    fanout_end(&m->lines);
    free(m->all);
    free(m);
}

/* Relaxed: a client that has its +OK is shown what is executed afterwards, since its lcore has told
 * it so by way of the network. */
static void lcore_mark(struct worker *w, bool on)
{
    uint64_t bit = UINT64_C(1) << w->id;
    if (on)
        atomic_fetch_or_explicit(&w->node->monitor_lcores, bit, memory_order_relaxed);
    else
        atomic_fetch_and_explicit(&w->node->monitor_lcores, ~bit, memory_order_relaxed);
}

void monitor_add(struct session *s)
{
    struct monitors *m = s->worker->monitors;
    if (s->flags & SESSION_MONITOR)
        return;
    if (m->count == m->size) {
        m->size = m->size ? m->size * 2 : 4;
        m->all = must_realloc(m->all, m->size * sizeof(struct session *));
    }
    m->all[m->count++] = s;
    s->flags |= SESSION_MONITOR;
    lcore_mark(s->worker, true);
}

void monitor_remove(struct session *s)
{
    struct monitors *m = s->worker->monitors;
    if (!(s->flags & SESSION_MONITOR))
        return;
    s->flags &= ~(uint32_t)SESSION_MONITOR;
    uint32_t at = 0;
    while (m->all[at] != s)
        at++;
    m->all[at] = m->all[--m->count];
    if (m->count == 0)
        lcore_mark(s->worker, false);
}

static void mail_arrived(struct mail *mail, void *receiver)
{
    struct monitor_mail *m = container_from(mail, struct monitor_mail, mail);
    struct worker *w = receiver;
    fanout_next(&w->monitors->lines);
    for (uint32_t i = 0; i < w->monitors->count; i++) {
        struct session *s = w->monitors->all[i];
        if (!s->stream || s->flags & (SESSION_CLOSING | SESSION_CLOSE_AFTER_REPLY))
            continue;
        if (m->len == 0)
            session_out_of_memory(s, "MONITOR output");
        else
            fanout_append(&w->monitors->lines, s, slice_from(m->bytes, m->len));
        session_flush_push(s, m->len);
    }
    backlog_discharge(w, m->charge);
    free(m);
}

void monitor_tell(struct worker *w, struct slice line)
{
    uint64_t lcores = atomic_load_explicit(&w->node->monitor_lcores, memory_order_relaxed);
    for (unsigned i = 0; i < w->node->lcore_count; i++) {
        if (!(lcores >> i & 1))
            continue;
        struct worker *to = w->node->workers[i];
        struct monitor_mail *m = malloc(sizeof(*m) + line.len);
        size_t len = m ? line.len : 0;
        if (!m)
            m = must_malloc(sizeof(*m));
        m->mail.run = mail_arrived;
        m->len = len;
        memcpy(m->bytes, line.data, len);
        m->charge = backlog_charge(w, i, sizeof(*m) + len);
        mail_post(&to->mailbox, &m->mail);
    }
}
