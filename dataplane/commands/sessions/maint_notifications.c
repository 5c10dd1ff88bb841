/* CLIENT MAINT_NOTIFICATIONS, as in Redis Enterprise: notifies clients when slots have moved to
 * another node. This node sends the notification after a failover, when clients get no redirect:
 * the failed node does not respond, and some clients rarely refresh their slot map. SMIGRATED is
 * the only message of the protocol that is implemented:
 *
 *   >3 SMIGRATED <number> [[<from> <to> <slots>]]    10.0.0.3:6379 10.0.0.4:6379 0-99,200
 *
 * All nodes use the successor's config epoch as the number, so clients can discard duplicates. */
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "cluster_view.h"
#include "families.h"
#include "follow_view.h"
#include "gather.h"
#include "held_replies.h"
#include "redirect.h"
#include "reserve.h"
#include "session.h"

#define SLOTS_TEXT_MAX 4096 /* a longer slot list is not sent */
#define RANGE_TEXT_MAX 16

/* Accepts ON and OFF. MOVING-ENDPOINT-TYPE is ignored: it applies to messages that this node never
 * sends. Outside cluster mode or with RESP2, the subcommand is unknown, as in Redis, and clients
 * continue without it. */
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

/* A notification in transit through the lcores. */
struct notification {
    struct gather gather;
    struct slice text[CLUSTER_ASKERS]; /* indexed by the client's enum cluster_family */
};

/* Formats the owner's slots as in "0-99,200". Returns false if there are none or the text is too
 * long. */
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

static void notification_send(struct gather *g, struct session *s)
{
    struct notification *notification = container_from(g, struct notification, gather);
    if (!(s->flags & SESSION_HEARS_MOVES) || !s->stream || s->reply.protocol < 3)
        return;
    const struct slice *text = &notification->text[client_family(s)];
    outbuf_append(session_out(s), text->data, text->len);
    session_flush_push(s, text->len);
}

static void notification_free(struct gather *g)
{
    struct notification *notification = container_from(g, struct notification, gather);
    for (size_t i = 0; i < count_of(notification->text); i++)
        free((void *)(uintptr_t)notification->text[i].data);
    free(notification);
}

static struct slice notification_text(const struct cluster_view_node *from,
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

static void notify_clients(struct worker *w, const struct cluster_view *view,
                           const struct cluster_view_node *from)
{
    char slots[SLOTS_TEXT_MAX];
    if (from->successor == CLUSTER_VIEW_NONE || !slots_text(view, from->successor, slots))
        return;
    struct notification *notification = must_calloc(1, sizeof(*notification));
    for (size_t i = 0; i < count_of(notification->text); i++)
        notification->text[i] =
            notification_text(from, &view->nodes[from->successor], slots, (enum cluster_family)i);
    notification->gather.each = notification_send;
    notification->gather.gathered = notification_free;
    gather_start_unasked(&notification->gather, w);
}

void maint_notifications_follow_view(struct worker *w)
{
    struct cluster_shared *shared = w->node->cluster;
    const struct cluster_view *view = shared && w->id == 0 ? cluster_view_get(shared) : NULL;
    if (!view || view->successions <= w->succession)
        return;
    for (uint32_t i = 0; i < view->node_count; i++)
        if (view->nodes[i].succession > w->succession)
            notify_clients(w, view, &view->nodes[i]);
    w->succession = view->successions;
}
