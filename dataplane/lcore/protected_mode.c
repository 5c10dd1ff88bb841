#include "protected_mode.h"
#include <string.h>
#include "cluster_view.h"
#include "metrics.h"
#include "users.h"

/* The beginning matches Redis, because client libraries search for it. */
#define DENIED(accepted)                                                                          \
    "-DENIED Redis is running in protected mode because protected mode is enabled and no "        \
    "password is set for the default user. In this mode connections are only accepted "           \
    "from " accepted ". To connect from other hosts, do one of the following: 1) Set a password " \
    "(recommended): run 'CONFIG SET requirepass <password>' from an accepted host, or set "       \
    "requirepass in the configuration file and restart the node. 2) Disable protected mode: run " \
    "'CONFIG SET protected-mode no' from an accepted host, or set 'protected-mode no' in the "    \
    "configuration file and restart the node. Any client that can reach the node can then read "  \
    "and modify all data.\r\n"

void protected_mode_refuse(const struct worker *w, struct stream *stream)
{
    const char *denied = w->config->kernel_sockets
                             ? DENIED("the loopback interface")
                             : DENIED("this machine, the node's own subnets, its primary, its "
                                      "replicas, and the nodes of its cluster");
    metric_inc(connections_rejected);
    stream->user = NULL;
    outbuf_append(&stream->out, denied, strlen(denied));
    stream->ops->kick(stream);
    stream->ops->close(stream);
}

/* Returns the peer's address without port and brackets, stored in name. */
static const char *host_of(const struct stream *stream, char name[STREAM_NAME_SIZE])
{
    stream->ops->name_peer(stream, name);
    char *port = strrchr(name, ':'), *end;
    if (port != NULL)
        *port = '\0';
    if (name[0] != '[' || (end = strchr(name, ']')) == NULL)
        return name;
    *end = '\0';
    return name + 1;
}

static bool is_on_link(const struct netif_config *net, const struct ip_addr *a)
{
    static const struct ip_addr none;
    if (net->networks != NULL && networks_find(net->networks, a) != 0)
        return true;
    if (ip_addr_is4(a))
        return !ip_addr_equal(&net->ip4, &none) &&
               ip_addr_prefix_equal(a, &net->ip4, 96 + net->prefix4);
    bool link_local = a->b[0] == 0xfe && (a->b[1] & 0xc0) == 0x80;
    return link_local ||
           (!ip_addr_equal(&net->ip6, &none) && ip_addr_prefix_equal(a, &net->ip6, net->prefix6));
}

static bool is_in_cluster(const struct node *node, const char *host)
{
    const struct cluster_view *view = node->cluster ? cluster_view_get(node->cluster) : NULL;
    for (uint32_t i = CLUSTER_VIEW_SELF; view != NULL && i < view->node_count; i++) {
        if (slice_equal_word(view->nodes[i].ip, host))
            return true;
    }
    return false;
}

static bool replicates(struct node *node, const char *host)
{
    const struct repl_view *view = repl_view_get(&node->repl);
    return repl_host_is_known(&node->repl, host) ||
           (view != NULL && strcmp(view->primary_host, host) == 0);
}

bool protected_mode_trusts(struct node *node, const struct netif_config *net,
                           const struct stream *stream)
{
    char name[STREAM_NAME_SIZE];
    struct ip_addr address;
    const char *host = host_of(stream, name);
    return (ip_addr_parse(host, &address, NULL) && is_on_link(net, &address)) ||
           is_in_cluster(node, host) || replicates(node, host);
}

bool protected_mode_denies(const struct worker *w, const struct netif_config *net,
                           const struct stream *stream)
{
    if (!w->config->protected_mode || stream->kind == STREAM_UNIX ||
        stream->kind == STREAM_LOOPBACK || !users_get()->rows[0].rules->any_password)
        return false;
    return w->config->kernel_sockets || !protected_mode_trusts(w->node, net, stream);
}
