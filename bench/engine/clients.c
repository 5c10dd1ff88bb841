#include <stdlib.h>
#include "check.h"
#include "clients_private.h"
#include "flow.h"

bool clients_plan(struct clients *c, const struct requests_plan *plan, uint64_t requests)
{
    if (!requests_plan(&c->requests, plan))
        return false;
    c->frames_per_turn = (plan->pipeline + c->requests.per_segment - 1) / c->requests.per_segment;
    clients_continue(c, requests);
    return true;
}

void clients_continue(struct clients *c, uint64_t requests)
{
    unsigned pipeline = c->requests.plan.pipeline;
    c->turns += (requests + pipeline - 1) / pipeline;
}

bool clients_are_idle(const struct clients *c)
{
    return c->turns == 0 && c->ready_count + c->out_count == c->options.connections;
}

void clients_disconnect(struct clients *c)
{
    c->leaving = true;
    if (c->workload != NULL)
        clients_workload_leave(c);
}

uint64_t clients_answered(const struct clients *c)
{
    return c->answered;
}

/* Assigns each client a connection number whose flow belongs to o->lcore; with c NULL it only
 * counts. Returns the size of the connection table, or 0 if that would exceed CLIENTS_MAX. */
static uint32_t places(const struct clients_options *o, struct clients *c)
{
    uint32_t number = 0;
    for (uint32_t found = 0; found < o->connections; number++) {
        struct flow_tuple tuple = {.remote = ip_addr_from4(wire32(o->ip + number / CLIENTS_PORTS)),
                                   .local = ip_addr_from4(wire32(o->node_ip)),
                                   .remote_port = clients_port(o, number),
                                   .local_port = o->node_port};
        uint32_t hash = o->steering != NULL ? flow_hash(o->steering, &tuple) : 0;
        if (number == CLIENTS_MAX)
            return 0;
        if (o->steering != NULL && flow_owner_of_hash(o->steering, hash) != o->lcore)
            continue;
        if (c != NULL)
            c->connections[number] = (struct clients_connection){
                .client = {.seq = 1000 * number}, .hash = hash, .index = found, .ours = true};
        found++;
    }
    return number;
}

struct clients *clients_new(const struct clients_options *options)
{
    uint32_t numbers = places(options, NULL);
    if (numbers == 0)
        return NULL;
    struct clients *c = calloc(1, sizeof(*c) + numbers * sizeof(struct clients_connection));
    uint32_t *lists = calloc(options->connections, 2 * sizeof(*lists));
    uint32_t keys = options->workload != NULL ? 1 : options->keys; /* for the templates */
    if (c == NULL || lists == NULL ||
        !requests_init(&c->requests, keys, options->value_bytes, options->seed) ||
        (options->workload != NULL && !(c->workload = clients_workload_new(options->workload)))) {
        free(c);
        free(lists);
        return NULL;
    }
    c->options = *options;
    c->ready = lists;
    c->acks = lists + options->connections;
    c->numbers = numbers;
    c->unopened = options->connections;
    c->frames_per_turn = 1;
    clients_header_init(c);
    places(options, c);
    return c;
}

void clients_free(struct clients *c)
{
    clients_workload_free(c->workload);
    free(c->ready);
    free(c);
}
