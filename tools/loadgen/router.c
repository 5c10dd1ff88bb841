#include "router.h"
#include <stdlib.h>
#include "node_list.h"
#include "topology.h"

#define RETRY_NS 10000000
#define DRAW_BURST 4096

enum routed_kind {
    ROUTED_PLAIN,
    ROUTED_ASKED,  /* must follow an ASKING */
    ROUTED_ASKING, /* the place of that ASKING in a pipeline */
};

struct routed {
    struct mix_request request;
    uint64_t due_ns;
    uint16_t slot;
    uint8_t kind;
    bool redirected;
};

/* A ring whose capacity is 0 or a power of two. */
struct queue {
    struct routed *items;
    size_t first, count, capacity;
};

struct route {
    struct queue staged; /* drawn ahead, and not due until they fill a pipeline */
    struct queue due;
    struct routed *in_flight; /* twice the pipeline's length for each client */
};

struct router {
    uint64_t outstanding_max, retry_due_ns;
    struct queue delayed; /* until retry_due_ns */
    uint16_t owners[SLOTS];
    struct route routes[LOAD_SERVERS_MAX];
};

/* ---- Queues ---- */

static struct routed *queue_at(const struct queue *q, size_t index)
{
    return &q->items[(q->first + index) & (q->capacity - 1)];
}

static void queue_push(struct load *l, struct queue *q, struct routed r)
{
    if (likely_false(q->count == q->capacity)) {
        size_t capacity = q->capacity > 0 ? 2 * q->capacity : 16;
        struct routed *items = malloc(capacity * sizeof(*items));
        if (items == NULL) {
            load_fail(l, "out of memory for %zu waiting requests", capacity);
            return;
        }
        for (size_t i = 0; i < q->count; i++)
            items[i] = *queue_at(q, i);
        free(q->items);
        *q = (struct queue){.items = items, .count = q->count, .capacity = capacity};
    }
    *queue_at(q, q->count++) = r;
}

static struct routed queue_pop(struct queue *q)
{
    struct routed r = *queue_at(q, 0);
    q->first++;
    q->count--;
    return r;
}

static struct route *route_of(const struct load *l, uint16_t slot)
{
    return &l->router->routes[l->router->owners[slot]];
}

static void request_route(struct load *l, struct routed r)
{
    r.kind = ROUTED_PLAIN;
    queue_push(l, &route_of(l, r.slot)->due, r);
}

static void queue_route(struct load *l, struct queue *q)
{
    for (size_t left = q->count; left > 0; left--)
        request_route(l, queue_pop(q));
}

/* ---- The map ---- */

bool router_init(struct load *l)
{
    l->router = calloc(1, sizeof(*l->router));
    return l->router != NULL;
}

void router_fini(struct load *l)
{
    if (l->router == NULL)
        return;
    for (unsigned i = 0; i < l->server_count; i++) {
        free(l->router->routes[i].staged.items);
        free(l->router->routes[i].due.items);
        free(l->router->routes[i].in_flight);
    }
    free(l->router->delayed.items);
    free(l->router);
}

void router_map_set(struct load *l, const uint16_t owners[SLOTS])
{
    struct router *r = l->router;
    bool lost_slots[LOAD_SERVERS_MAX] = {0};
    for (unsigned i = 0; i < l->server_count; i++)
        l->servers[i]->wanted = false;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (r->owners[slot] != owners[slot])
            lost_slots[r->owners[slot]] = true;
        r->owners[slot] = owners[slot];
        l->servers[owners[slot]]->wanted = true;
    }
    r->outstanding_max = l->plan.rate > 0 ? ROUTER_BACKLOG_MAX : 0;
    for (unsigned i = 0; i < l->server_count; i++) {
        if (l->servers[i]->wanted)
            r->outstanding_max += (uint64_t)l->clients_per_server * l->plan.pipeline;
        if (lost_slots[i] || !l->servers[i]->wanted)
            queue_route(l, &r->routes[i].due);
    }
}

/* ---- Requests ---- */

static struct routed request_draw(struct load *l, uint64_t due_ns)
{
    struct mix_request request = mix_draw(&l->mix);
    return (struct routed){
        .request = request, .due_ns = due_ns, .slot = mix_slot(&l->mix, request)};
}

/* Draws until one primary has a whole pipeline. Splitting each pipeline among the primaries would
 * make its depth depend on their number. */
static void pipeline_draw(struct load *l, uint64_t due_ns)
{
    struct queue *staged;
    do {
        struct routed r = request_draw(l, 0);
        staged = &route_of(l, r.slot)->staged;
        queue_push(l, staged, r);
    } while (staged->count < l->plan.pipeline && !l->failed);
    for (size_t i = 0; i < staged->count; i++)
        queue_at(staged, i)->due_ns = due_ns;
    queue_route(l, staged);
}

void router_draw(struct load *l)
{
    struct router *r = l->router;
    if (r->delayed.count > 0 && l->now_ns >= r->retry_due_ns)
        queue_route(l, &r->delayed);
    for (unsigned drawn = 0;
         drawn < DRAW_BURST && l->outstanding + l->plan.pipeline <= r->outstanding_max;) {
        uint64_t due_ns = 0;
        unsigned count = load_take(l, &due_ns);
        if (count == 0)
            return;
        drawn += count;
        if (!l->plan.mix.fill)
            pipeline_draw(l, due_ns);
        for (; l->plan.mix.fill && count > 0; count--) /* no request may remain staged */
            request_route(l, request_draw(l, due_ns));
    }
}

static struct routed *in_flight_of(const struct client *c)
{
    return c->load->router->routes[c->server->index].in_flight +
           (size_t)(c - c->server->clients) * 2 * c->load->plan.pipeline;
}

unsigned router_encode(struct client *c)
{
    static const char asking[] = "*1\r\n$6\r\nASKING\r\n";
    struct load *l = c->load;
    struct route *route = &l->router->routes[c->server->index];
    if (route->due.count == 0 || !l->running)
        return 0;
    if (route->in_flight == NULL)
        route->in_flight =
            calloc((size_t)l->clients_per_server * 2 * l->plan.pipeline, sizeof(struct routed));
    if (route->in_flight == NULL) {
        load_fail(l, "out of memory for the pipelines of %u connections", l->clients_per_server);
        return 0;
    }
    struct routed *in_flight = in_flight_of(c);
    unsigned count = 0;
    for (unsigned i = 0; i < l->plan.pipeline && route->due.count > 0; i++) {
        struct routed r = queue_pop(&route->due);
        if (r.kind == ROUTED_ASKED) {
            outbuf_append(&c->stream->out, asking, sizeof(asking) - 1);
            in_flight[count++].kind = ROUTED_ASKING;
        }
        mix_encode(&l->mix, r.request, &c->stream->out);
        in_flight[count++] = r;
    }
    c->due_ns = l->now_ns;
    return count;
}

/* ---- Replies ---- */

static void request_delay(struct load *l, struct routed r)
{
    if (l->router->delayed.count == 0)
        l->router->retry_due_ns = l->now_ns + RETRY_NS;
    r.redirected = false;
    queue_push(l, &l->router->delayed, r);
}

/* Returns the server at "HOST:PORT", or NULL for a host name. An empty host is the sender's. */
static struct server *target_find(const struct client *c, const char *text)
{
    struct ip_addr address = c->server->address;
    char host[NODE_HOST_SIZE];
    unsigned port = 0;
    if (text[0] == ':')
        port = (unsigned)strtoul(text + 1, NULL, 10);
    else if (!node_address_parse(text, host, &port) || !ip_addr_parse(host, &address, NULL))
        return NULL;
    return port > 0 && port <= UINT16_MAX ? load_server(c->load, &address, port) : NULL;
}

/* Follows "SLOT HOST:PORT". Returns false if the text is malformed. */
static bool redirect_follow(struct client *c, struct routed r, const char *text, bool moved)
{
    struct load *l = c->load;
    char *end;
    unsigned long slot = strtoul(text, &end, 10);
    if (end == text || *end != ' ' || slot >= SLOTS)
        return false;
    l->results.redirects++;
    if (slot != r.slot)
        mix_key_learn(&l->mix, r.request, (uint16_t)slot);
    r.slot = (uint16_t)slot;
    struct server *target = target_find(c, end + 1);
    if (moved)
        topology_doubt(l);
    if (target != NULL) {
        target->wanted = true;
        if (moved)
            l->router->owners[slot] = target->index;
    }
    /* Two nodes can point at each other until gossip has reached both. */
    if (target == NULL || (moved && r.redirected)) {
        request_delay(l, r);
        return true;
    }
    r.redirected = true;
    r.kind = moved ? ROUTED_PLAIN : ROUTED_ASKED;
    queue_push(l, &l->router->routes[target->index].due, r);
    return true;
}

/* Returns false if the client's error is the request's final reply. */
static bool request_repeat(struct client *c, struct routed r)
{
    static const char *const temporary[] = {"-CLUSTERDOWN ", "-TRYAGAIN ", "-LOADING "};
    const char *error = c->replies.line;
    if (strncmp(error, "-MOVED ", 7) == 0)
        return redirect_follow(c, r, error + 7, true);
    if (strncmp(error, "-ASK ", 5) == 0)
        return redirect_follow(c, r, error + 5, false);
    for (unsigned i = 0; i < count_of(temporary); i++) {
        if (strncmp(error, temporary[i], strlen(temporary[i])) == 0) {
            c->load->results.retries++;
            client_error_print(c);
            topology_doubt(c->load);
            request_delay(c->load, r);
            return true;
        }
    }
    return false;
}

bool router_settle(struct client *c, unsigned replies, bool last_is_error)
{
    struct load *l = c->load;
    const struct routed *in_flight = in_flight_of(c);
    for (; replies > 0; replies--) {
        const struct routed *r = &in_flight[c->answered++];
        if (r->kind == ROUTED_ASKING)
            continue;
        if (replies == 1 && last_is_error && request_repeat(c, *r))
            return true;
        l->outstanding--;
        l->results.replies++;
        load_latency_add(l, r->due_ns, 1);
    }
    return false;
}

void router_resend(struct client *c)
{
    for (; c->answered < c->sent; c->answered++) {
        struct routed r = in_flight_of(c)[c->answered];
        if (r.kind != ROUTED_ASKING) {
            c->load->results.retries++;
            request_route(c->load, r);
        }
    }
}

static void queue_ages_add(struct load *l, const struct queue *q)
{
    for (size_t i = 0; i < q->count; i++)
        load_latency_add(l, queue_at(q, i)->due_ns, 1);
}

void router_ages_add(struct load *l)
{
    queue_ages_add(l, &l->router->delayed);
    for (unsigned i = 0; i < l->server_count; i++) {
        queue_ages_add(l, &l->router->routes[i].due);
        for (unsigned j = 0; j < l->servers[i]->client_count; j++) {
            const struct client *c = &l->servers[i]->clients[j];
            for (unsigned k = c->answered; k < c->sent; k++) {
                if (in_flight_of(c)[k].kind != ROUTED_ASKING)
                    load_latency_add(l, in_flight_of(c)[k].due_ns, 1);
            }
        }
    }
}
