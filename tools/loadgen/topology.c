#include "topology.h"
#include <stdlib.h>
#include "node_list.h"
#include "router.h"

#define CHECK_NS 100000000
#define SILENT_NS 500000000 /* a host that has lost power resets no connection */
#define PROBE_TIMEOUT_NS 2000000000
#define REPLY_BYTES_MAX (16u << 20)

struct topology {
    struct client probe;
    uint64_t check_due_ns, probe_opened_ns;
    unsigned turn; /* the index of the last server queried */
    bool known, doubted;
    char *reply;
    size_t reply_len;
    struct node_list list;
};

bool topology_init(struct load *l)
{
    l->topology = calloc(1, sizeof(*l->topology));
    if (l->topology != NULL)
        l->topology->probe = (struct client){.load = l, .server = l->servers[0], .is_probe = true};
    return l->topology != NULL;
}

void topology_disconnect(struct load *l)
{
    client_close(&l->topology->probe);
}

void topology_fini(struct load *l)
{
    if (l->topology != NULL)
        free(l->topology->reply);
    free(l->topology);
}

void topology_doubt(struct load *l)
{
    l->topology->doubted = true;
}

/* Returns false if the server is a primary that is unreachable or silent. Takes the requests back
 * from a silent server that has lost its slots. */
static bool server_check(struct load *l, struct server *s)
{
    bool healthy = !s->wanted || s->ready > 0;
    for (unsigned i = 0; i < s->client_count; i++) {
        struct client *c = &s->clients[i];
        if (c->answered == c->sent || l->now_ns - c->due_ns < SILENT_NS)
            continue;
        if (!s->wanted)
            client_lose(c, "a former primary does not answer");
        healthy = false;
    }
    return healthy;
}

void topology_poll(struct load *l)
{
    struct topology *t = l->topology;
    if (!t->known && t->probe.stream == NULL)
        (void)client_open(&t->probe);
    if (!l->running || l->now_ns < t->check_due_ns)
        return;
    t->check_due_ns = l->now_ns + CHECK_NS;
    struct server *next = NULL;
    for (unsigned i = 1; i <= l->server_count; i++) {
        struct server *s = l->servers[(t->turn + i) % l->server_count];
        if (!server_check(l, s))
            t->doubted = true;
        else if (next == NULL)
            next = s;
    }
    if (t->probe.stream != NULL && l->now_ns - t->probe_opened_ns > PROBE_TIMEOUT_NS)
        client_lose(&t->probe, "CLUSTER NODES has timed out");
    if (!t->doubted || t->probe.stream != NULL)
        return;
    t->probe.server = next != NULL ? next : l->servers[(t->turn + 1) % l->server_count];
    t->turn = t->probe.server->index;
    t->probe_opened_ns = l->now_ns;
    t->doubted = !client_open(&t->probe);
}

void topology_request(struct client *probe)
{
    static const char request[] = "*2\r\n$7\r\nCLUSTER\r\n$5\r\nNODES\r\n";
    probe->load->topology->reply_len = 0;
    outbuf_append(&probe->stream->out, request, sizeof(request) - 1);
    probe->stream->ops->kick(probe->stream);
}

/* Slots without a known owner go to the queried node, whose reply then explains the problem. */
static void list_apply(struct load *l, struct node_list *list, const struct server *queried)
{
    uint16_t servers[NODE_LIST_MAX];
    for (unsigned i = 0; i < list->count; i++) {
        const struct listed_node *node = &list->nodes[i];
        const struct server *s = NULL;
        struct ip_addr address;
        if (!node->handshake && node->port != 0 && ip_addr_parse(node->ip, &address, NULL))
            s = load_server(l, &address, node->port);
        servers[i] = (s != NULL ? s : queried)->index;
    }
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint16_t owner = list->owners[slot];
        list->owners[slot] = owner < list->count ? servers[owner] : queried->index;
    }
    router_map_set(l, list->owners);
}

void topology_input(struct client *probe, struct slice bytes, bool complete)
{
    struct topology *t = probe->load->topology;
    size_t len = t->reply_len + bytes.len;
    char *reply = len <= REPLY_BYTES_MAX ? realloc(t->reply, len) : NULL;
    if (reply == NULL) {
        client_lose(probe, "the reply to CLUSTER NODES is too long");
        return;
    }
    memcpy(reply + t->reply_len, bytes.data, bytes.len);
    t->reply = reply;
    t->reply_len = len;
    if (!complete)
        return;
    const char *lf = memchr(reply, '\n', len);
    size_t head_len = lf != NULL ? (size_t)(lf - reply) + 1 : len;
    if (len < head_len + 2 || !node_list_parse(&t->list, reply + head_len, len - head_len - 2)) {
        client_lose(probe, "the reply to CLUSTER NODES is malformed");
        return;
    }
    list_apply(probe->load, &t->list, probe->server);
    node_list_free(&t->list);
    t->known = true;
    client_close(probe);
}
