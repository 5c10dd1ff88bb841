#include "link_stream.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "node_stream.h"
#include "tcp_lingering.h"

struct link_stream {
    struct link *link;
    struct lcore *lcore;
    struct stream *stream;           /* NULL: an offer */
    LIST_ENTRY(link_stream) entry; /* all of the lcore */
    bool connecting;
    bool in_is_here;  /* ours to fill */
    bool out_is_here; /* held back: TCP has enough */
    bool eof;         /* the peer sends no more */
    bool eof_posted;
};

/* This lcore's paced links, after their close. Their peers are not authenticated, and must not be
 * able to fill the connection table, which the bus and replication need too. */
static _Thread_local struct tcp_lingering lingering;

/* ---- offers ---- */

static struct link_stream *offer_find(const struct lcore *l, uint16_t port)
{
    for (struct link_stream *ls = LIST_FIRST(&l->link_streams); ls; ls = LIST_NEXT(ls, entry)) {
        if (!ls->stream && ls->link->port == port)
            return ls;
    }
    return NULL;
}

static void offers_follow(struct lcore *l, uint16_t port)
{
    if (!offer_find(l, port))
        tcp_unlisten(l->tcp, port);
}

/* ---- life ---- */

static void stream_free(struct link_stream *ls)
{
    struct lcore *l = ls->lcore;
    LIST_REMOVE(ls, entry);
    if (!ls->stream)
        offers_follow(l, ls->link->port);
    ls->link->lcore_state = NULL;
    free(ls);
}

static void link_gone(struct link *link, enum stream_end why)
{
    link->why = why;
    link_mail_post_control(&link->gone);
}

/* ---- bytes ---- */

static void in_post(struct link_stream *ls)
{
    struct link_buffer *in = &ls->link->in;
    const struct stream_ops *ops = ls->stream->ops;
    struct slice piece;
    size_t len = 0;
    if (!ls->in_is_here || ls->eof_posted)
        return;
    while (len < sizeof(in->data) && (piece = ops->peek(ls->stream)).len > 0) {
        size_t room = sizeof(in->data) - len;
        size_t take = piece.len < room ? piece.len : room;
        memcpy(in->data + len, piece.data, take);
        ops->consume(ls->stream, take);
        len += take;
    }
    if (len == 0 && !ls->eof)
        return;
    in->len = len;
    ls->eof_posted = len == 0;
    ls->in_is_here = false;
    link_mail_post_control(&in->mail);
}

static void out_return(struct link_stream *ls)
{
    if (!ls->out_is_here || ls->stream->out.len >= (ls->link->paced ? 1 : LINK_OUT_MAX))
        return;
    ls->out_is_here = false;
    link_mail_post_control(&ls->link->out.mail);
}

/* ---- what TCP tells ---- */

static void connected_post(struct link_stream *ls)
{
    ls->connecting = false;
    ls->stream->ops->name_peer(ls->stream, ls->link->peer);
    ls->stream->ops->name_local(ls->stream, ls->link->local);
    link_mail_post_control(&ls->link->connected);
}

static void on_connected(struct stream *s)
{
    connected_post(s->user);
}

static void on_readable(struct stream *s)
{
    in_post(s->user);
}

static void on_drained(struct stream *s)
{
    out_return(s->user);
}

static void on_eof(struct stream *s)
{
    struct link_stream *ls = s->user;
    ls->eof = true;
    in_post(ls);
}

static void on_ended(struct stream *s, enum stream_end why)
{
    struct link_stream *ls = s->user;
    struct link *link = ls->link;
    stream_free(ls);
    link_gone(link, why);
}

static const struct stream_user_ops link_user_ops = {
    .connected = on_connected,
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

static bool on_accept(void *arg, struct stream *s)
{
    struct lcore *l = arg;
    struct flow_tuple tuple;
    tcp_stream_tuple(s, &tuple);
    struct link_stream *ls = offer_find(l, tuple.local_port);
    if (!ls)
        return false;
    ls->stream = s;
    s->user = ls;
    s->user_ops = &link_user_ops;
    memcpy(ls->link->address, tuple.remote.b, sizeof(ls->link->address));
    connected_post(ls);
    offers_follow(l, tuple.local_port);
    return true;
}

/* ---- what control tells ---- */

static bool stream_start(struct link_stream *ls)
{
    struct lcore *l = ls->lcore;
    struct link *link = ls->link;
    if (link->listen)
        return offer_find(l, link->port) || tcp_listen(l->tcp, link->port, on_accept, l);
    ls->connecting = true;
    struct node_target to = {link->address, link->port, link->tls, link->traffic};
    ls->stream = link->site
                     ? node_stream_open_site(&l->worker, to.address, to.port, &link_user_ops, ls)
                     : node_stream_open(l, &to, &link_user_ops, ls);
    return ls->stream != NULL;
}

static void mail_open(struct link *link, struct lcore *l)
{
    struct link_stream *ls = calloc(1, sizeof(*ls));
    if (!ls) {
        link_gone(link, STREAM_END_ABORTED);
        return;
    }
    *ls = (struct link_stream){.link = link, .lcore = l, .in_is_here = true};
    if (!stream_start(ls)) {
        free(ls);
        link_gone(link, link->listen ? STREAM_END_REFUSED : STREAM_END_UNREACHABLE);
        return;
    }
    link->lcore_state = ls;
    LIST_INSERT_HEAD(&l->link_streams, ls, entry);
}

static void mail_out(struct link_stream *ls)
{
    struct link_buffer *out = &ls->link->out;
    outbuf_append(&ls->stream->out, out->data, out->len);
    ls->stream->ops->kick(ls->stream);
    ls->out_is_here = true;
    out_return(ls);
}

static void mail_in(struct link_stream *ls)
{
    ls->in_is_here = true;
    in_post(ls);
}

/* A connection that control has not waited for: is anybody there at all? */
static enum stream_end late_why(const struct link_stream *ls)
{
    struct ip_addr address;
    memcpy(address.b, ls->link->address, sizeof(address.b));
    bool has_own_routes = !ls->lcore->no_port && ls->lcore->config.host == NULL;
    if (ls->connecting && has_own_routes && !netif_reachable(ls->lcore->net, &address))
        return STREAM_END_UNREACHABLE;
    return STREAM_END_TIMEOUT;
}

static void stream_end(struct link_stream *ls, bool aborted)
{
    struct stream *s = ls->stream;
    struct link *link = ls->link;
    link->why = late_why(ls);
    stream_free(ls);
    if (s && aborted)
        s->ops->abort(s);
    else if (s && link->paced && !s->tls)
        tcp_lingering_close(&lingering, s);
    else if (s)
        s->ops->close(s);
}

/* Whatever becomes of the stream, its new user is told. Bytes that were posted and that control
 * will not look at any more come first. */
static void stream_hand_over(struct link *link, struct link_stream *ls, void *worker)
{
    bool missed = ls && !ls->in_is_here && !link->unused.data;
    if (missed)
        link->unused = slice_from(link->in.data, link->in.len);
    struct stream *s = ls ? ls->stream : NULL;
    bool eof = ls && ls->eof;
    if (ls)
        stream_free(ls);
    link->take(link->take_arg, worker, s, link->unused);
    if (eof)
        s->user_ops->eof(s); /* TCP tells it once */
}

void link_stream_mail(struct link *link, struct link_mail *mail, void *worker)
{
    struct link_stream *ls = link->lcore_state;
    if (mail == &link->open) {
        mail_open(link, container_from((struct worker *)worker, struct lcore, worker));
    } else if (mail == &link->end) {
        if (link->take)
            stream_hand_over(link, ls, worker);
        else if (ls)
            stream_end(ls, link->aborted);
        link_mail_post_control(&link->released);
    } else if (ls && mail == &link->in.mail) {
        mail_in(ls);
    } else if (ls) {
        mail_out(ls);
    }
}

void link_streams_end(struct lcore *l)
{
    for (struct link_stream *ls; (ls = LIST_FIRST(&l->link_streams));) {
        struct link *link = ls->link;
        bool is_offer = ls->stream == NULL; /* control would renew an aborted one */
        stream_end(ls, true);
        link_gone(link, is_offer ? STREAM_END_CLOSED : STREAM_END_ABORTED);
    }
}

void link_streams_free(struct lcore *l)
{
    while (!LIST_EMPTY(&l->link_streams))
        stream_end(LIST_FIRST(&l->link_streams), true);
}
