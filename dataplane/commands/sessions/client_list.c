/* CLIENT INFO, LIST and KILL. LIST and KILL visit every lcore, which scans its own clients. */
#include <stdlib.h>
#include "call_gather.h"
#include "check.h"
#include "client_filter.h"
#include "families.h"
#include "follower.h"
#include "held_replies.h"
#include "reserve.h"
#include "session.h"
#include "subscribe.h"

/* Returns false after an error reply. */
static bool args_fit(struct call *c)
{
    if (c->argc <= CLIENT_FILTER_ARGS_MAX)
        return true;
    reply_error(c->reply, "ERR too many arguments");
    return false;
}

static void filtered_gather(struct call *c, struct gather *g, const struct client_filter *f)
{
    g->ids = f->terms[FILTER_ID][0].ids;
    g->id_count = f->terms[FILTER_ID][0].id_count;
    g->peer = slice_from(f->terms[FILTER_ADDR][0].text, f->terms[FILTER_ADDR][0].text_len);
    call_gather(c, g);
}

/* ---- LIST ---- */

struct list_gather {
    struct gather gather;
    struct client_filter filter;
    char *text; /* one line per client */
    size_t len, size;
    bool no_memory; /* a line was dropped for lack of memory */
};

static void list_each(struct gather *g, struct session *s)
{
    struct list_gather *l = container_from(g, struct list_gather, gather);
    if (!client_filter_matches(&l->filter, s))
        return;
    char *line = session_describe(s);
    size_t len = strlen(line);
    if (l->len + len + 1 > l->size) {
        size_t size = (l->len + len + 1) * 2;
        char *text = reserve_realloc(l->text, size);
        if (!text) {
            l->no_memory = true;
            free(line);
            return;
        }
        l->text = text;
        l->size = size;
    }
    memcpy(l->text + l->len, line, len);
    l->text[l->len + len] = '\n';
    l->len += len + 1;
    free(line);
}

static void list_reply(struct gather *g, struct session *s)
{
    struct list_gather *l = container_from(g, struct list_gather, gather);
    struct slice text = slice_from(l->text, l->len);
    if (l->no_memory) {
        reply_error(g->to, REPLY_OOM);
        return;
    }
    if (g->to->protocol > 2) {
        reply_verbatim(g->to, text);
        return;
    }
    reply_bulk_ref(g->to, text, free, l->text);
    l->text = NULL;
}

static void list_free(struct gather *g)
{
    struct list_gather *l = container_from(g, struct list_gather, gather);
    free(l->text);
    client_filter_free(&l->filter);
    free(l);
}

void cmd_client_list(struct call *c)
{
    struct client_filter filter = {0};
    if (!args_fit(c) || !client_filter_parse(c, 2, &filter)) {
        client_filter_free(&filter);
        return;
    }
    struct list_gather *l = must_calloc(1, sizeof(*l));
    l->gather = (struct gather){.each = list_each, .reply = list_reply, .free = list_free};
    l->filter = filter;
    filtered_gather(c, &l->gather, &l->filter);
}

void cmd_client_info(struct call *c)
{
    char *text = session_describe(c->session);
    size_t len = strlen(text);
    text[len] = '\n'; /* the newline replaces the terminating NUL */
    reply_verbatim(c->reply, slice_from(text, len + 1));
    free(text);
}

/* ---- KILL ---- */

struct kill_gather {
    struct gather gather;
    struct client_filter filter;
    uint64_t killed;
    bool old_form, killed_self;
};

/* Subscriptions per killed client that are dropped immediately, so that a PUBLISH after CLIENT KILL
 * does not count the client. The rest are dropped in later loop iterations. */
#define KILL_SUBSCRIPTIONS 16

static void kill_each(struct gather *g, struct session *s)
{
    struct kill_gather *k = container_from(g, struct kill_gather, gather);
    if (!client_filter_matches(&k->filter, s) || follower_replays_file(s))
        return;
    k->killed++;
    if (s->worker == g->home && s->id == g->session_id) {
        k->killed_self = true; /* closed after its reply */
        return;
    }
    uint32_t budget = KILL_SUBSCRIPTIONS;
    session_close_dropping_held(s); /* graceful: a lost RST would leave the peer waiting forever */
    (void)subscriptions_drop_some(s, &budget);
}

static void kill_reply(struct gather *g, struct session *s)
{
    struct kill_gather *k = container_from(g, struct kill_gather, gather);
    if (!k->old_form)
        reply_i64(g->to, (int64_t)k->killed);
    else if (k->killed == 0)
        reply_error(g->to, "ERR No such client");
    else
        reply_ok(g->to);
    if (k->killed_self)
        session_close(s, true);
}

static void kill_free(struct gather *g)
{
    struct kill_gather *k = container_from(g, struct kill_gather, gather);
    client_filter_free(&k->filter);
    free(k);
}

static bool kill_parse(struct call *c, struct client_filter *f)
{
    if (c->argc == 3)
        return client_filter_address(c, f, c->argv[2]);
    f->skip = c->session->id;
    return client_filter_parse(c, 2, f);
}

void cmd_client_kill(struct call *c)
{
    struct client_filter filter = {0};
    if (!args_fit(c) || !kill_parse(c, &filter)) {
        client_filter_free(&filter);
        return;
    }
    struct kill_gather *k = must_calloc(1, sizeof(*k));
    k->gather = (struct gather){.each = kill_each, .reply = kill_reply, .free = kill_free};
    k->filter = filter;
    k->old_form = c->argc == 3;
    filtered_gather(c, &k->gather, &k->filter);
}
