/* CLIENT MAINT_NOTIFICATIONS, as Redis Enterprise has it: clients are told when slots have gone to
 * another node. Here that is so after a failover, when nobody else would tell them: the node that
 * they ask does not answer any more, and some look for its successor seldom. Of the messages that
 * belong to it there is only SMIGRATED:
 *
 *   >3 SMIGRATED <number> [[<from> <to> <slots>]]    10.0.0.3:6379 10.0.0.4:6379 0-99,200
 *
 * All nodes send it with the same number, by which clients know it again: the successor's epoch. */
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "cluster_view.h"
#include "families.h"
#include "follow_view.h"
#include "gather.h"
#include "redirect.h"
#include "reserve.h"
#include "session.h"

#define SLOTS_TEXT_MAX 4096 /* longer: clients find out by themselves */
#define RANGE_TEXT_MAX 16

/* ON and OFF, and what else clients say with it, which concerns messages that we never send.
 * Elsewhere the command is as unknown as to Redis: clients go on without it. */
void cmd_client_maint_notifications(struct call *c)
{
    struct session *s = c->session;
    bool on = slice_equal_word(c->argv[2], "on");
    if (!c->worker->node->cluster || s->reply.protocol < 3) {
        reply_errorf(c->reply, "ERR unknown subcommand '%.*s'. Try CLIENT HELP.",
                     (int)c->argv[1].len, (const char *)c->argv[1].data);
        return;
    }
    if ((!on && !slice_equal_word(c->argv[2], "off")) || c->argc == 4 || c->argc > 5 ||
        (c->argc == 5 && !slice_equal_word(c->argv[3], "moving-endpoint-type"))) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    s->flags &= ~(uint32_t)SESSION_HEARS_MOVES;
    s->flags |= on ? SESSION_HEARS_MOVES : 0;
    reply_ok(c->reply);
}

/* One on its way through the lcores. */
struct news {
    struct gather gather;
    struct slice text[CLUSTER_ASKERS]; /* by enum cluster_family of the client */
};

/* "0-99,200"; false: too long. */
static bool slots_text(const struct cluster_view *view, uint16_t owner, char text[SLOTS_TEXT_MAX])
{
    size_t len = 0;
    for (unsigned slot = 0, end; slot < SLOTS; slot = end) {
        end = slot + 1;
        if ((view->slots[slot] & CLUSTER_VIEW_OWNER) != owner)
            continue;
        while (end < SLOTS && (view->slots[end] & CLUSTER_VIEW_OWNER) == owner)
            end++;
        if (len + RANGE_TEXT_MAX > SLOTS_TEXT_MAX)
            return false;
        len += (size_t)snprintf(text + len, RANGE_TEXT_MAX, end - slot > 1 ? "%s%u-%u" : "%s%u",
                                len > 0 ? "," : "", slot, end - 1);
    }
    return len > 0;
}

static void news_each(struct gather *g, struct session *s)
{
    struct news *news = container_from(g, struct news, gather);
    if (!(s->flags & SESSION_HEARS_MOVES) || !s->stream || s->reply.protocol < 3)
        return;
    const struct slice *text = &news->text[client_family(s)];
    outbuf_append(&s->stream->out, text->data, text->len);
    session_flush(s);
}

static void news_free(struct gather *g)
{
    struct news *news = container_from(g, struct news, gather);
    for (size_t i = 0; i < count_of(news->text); i++)
        free((void *)(uintptr_t)news->text[i].data);
    free(news);
}

static struct slice news_text(const struct cluster_view_node *from,
                              const struct cluster_view_node *to, const char *slots,
                              enum cluster_family family)
{
    struct outbuf out;
    outbuf_init(&out);
    struct reply r = {.out = &out, .protocol = 3};
    reply_push(&r, 3);
    reply_bulk_str(&r, "SMIGRATED");
    reply_i64(&r, (int64_t)to->config_epoch);
    reply_array(&r, 1);
    reply_array(&r, 3);
    reply_bulk(&r, cluster_redirect_for(from, family));
    reply_bulk(&r, cluster_redirect_for(to, family));
    reply_bulk_str(&r, slots);
    uint8_t *bytes = must_malloc(out.len);
    return slice_from(bytes, outbuf_take(&out, bytes, out.len));
}

static void tell(struct worker *w, const struct cluster_view *view,
                 const struct cluster_view_node *from)
{
    char slots[SLOTS_TEXT_MAX];
    if (from->successor == CLUSTER_VIEW_NONE || !slots_text(view, from->successor, slots))
        return;
    struct news *news = must_calloc(1, sizeof(*news));
    for (size_t i = 0; i < count_of(news->text); i++)
        news->text[i] =
            news_text(from, &view->nodes[from->successor], slots, (enum cluster_family)i);
    news->gather.each = news_each;
    news->gather.gathered = news_free;
    gather_start_unasked(&news->gather, w);
}

void maint_notifications_follow_view(struct worker *w)
{
    struct cluster_shared *shared = w->node->cluster;
    const struct cluster_view *view = shared && w->id == 0 ? cluster_view_get(shared) : NULL;
    if (!view || view->successions <= w->succession)
        return;
    for (uint32_t i = 0; i < view->node_count; i++)
        if (view->nodes[i].succession > w->succession)
            tell(w, view, &view->nodes[i]);
    w->succession = view->successions;
}
