#include "node_stream.h"
#include <string.h>
#include "bus_link.h"
#include "tls_context.h"
#include "tls_stream.h"

static struct stream *transport_open(struct lcore *l, const struct node_target *target,
                                     const struct stream_user_ops *user_ops, void *user)
{
    struct tcp_target to = {.port = target->port, .traffic = target->traffic};
    memcpy(to.address.b, target->address, sizeof(to.address.b));
    if (!l->no_port)
        return tcp_connect_to(l->tcp, &to, user_ops, user);
    struct stream *s = local_streams_connect(&l->local, &to.address, to.port);
    if (s != NULL) {
        s->user_ops = user_ops;
        s->user = user;
        (void)stream_classify(s, to.traffic);
    }
    return s;
}

struct stream *node_stream_open(struct lcore *l, const struct node_target *target,
                                const struct stream_user_ops *user_ops, void *user)
{
    if (!target->tls)
        return transport_open(l, target, user_ops, user);
    SSL_CTX *ctx = tls_context_client();
    struct stream *s = ctx != NULL ? transport_open(l, target, NULL, NULL) : NULL;
    if (s == NULL) {
        SSL_CTX_free(ctx);
        return NULL;
    }
    struct stream *below = s;
    s = tls_connect(l->worker.tls, below, ctx, NULL);
    if (s == NULL) {
        below->ops->abort(below);
        return NULL;
    }
    s->user_ops = user_ops;
    s->user = user;
    return s;
}

bool node_stream_accept_bus(void *lcore, struct stream *s)
{
    struct lcore *l = lcore;
    if (!l->worker.config->tls_cluster)
        return bus_links_accept(l->bus, s);
    SSL_CTX *ctx = tls_context_bus();
    if (ctx == NULL || (s = tls_accept(l->worker.tls, s, ctx)) == NULL)
        return false;
    tls_prioritize(s);
    if (bus_links_accept(l->bus, s))
        return true;
    s->ops->abort(s);
    return false;
}
