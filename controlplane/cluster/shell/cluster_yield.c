#include "cluster_yield.h"
#include <string.h>
#include "nodes_conf.h"

#define ALARM_LEAST_US 30000000
#define ALARM_TIMEOUTS 10
#define QUERY_AGAIN_US 1000000
#define ELECTION_TIMEOUTS 3      /* an ordinary election takes up to 1.5 node timeouts */
#define PROMOTE_AGAIN_US 6000000 /* a forced failover expires within five seconds */
#define HEADER_FRESH_US 1000000

static uint64_t timeouts_us(const struct cluster_yield *y, unsigned count)
{
    return (uint64_t)y->start.node_timeout_ms * 1000 * count;
}

static struct cluster_yield_replica *replica_add(struct cluster_yield *y, const void *id)
{
    if (y->replica_count == CLUSTER_YIELD_REPLICAS_MAX)
        return NULL;
    struct cluster_yield_replica *r = &y->replicas[y->replica_count++];
    memcpy(r->id, id, BUS_NAME_SIZE);
    return r;
}

static struct cluster_yield_replica *replica_find(struct cluster_yield *y, const void *id)
{
    for (uint32_t i = 0; i < y->replica_count; i++) {
        if (memcmp(y->replicas[i].id, id, BUS_NAME_SIZE) == 0)
            return &y->replicas[i];
    }
    return NULL;
}

/* A primary that this node has replaced keeps its copy, and becomes a replica when it returns. */
static bool is_replaced_primary(const struct nodes_conf_node *n, const struct nodes_conf_node *self)
{
    return (n->flags & BUS_NODE_MASTER) && n->slots == NULL && n->shard_id[0] != '\0' &&
           memcmp(n->shard_id, self->shard_id, BUS_NAME_SIZE) == 0;
}

/* A promoted replica that has inherited a committed handover owns its slots before it claims them.
 */
static bool has_commit(const struct nodes_conf *saved)
{
    for (uint32_t i = 0; i < saved->handover_count; i++) {
        if (saved->handovers[i].state == HANDOVER_COMMITTED)
            return true;
    }
    return false;
}

void cluster_yield_init(struct cluster_yield *y, const struct nodes_conf *saved)
{
    const struct nodes_conf_node *self = &saved->nodes[saved->myself];
    memset(y, 0, sizeof(*y));
    memcpy(y->self, self->id, sizeof(y->self));
    if (!(self->flags & BUS_NODE_MASTER) || (self->slots == NULL && !has_commit(saved)))
        return;
    for (uint32_t i = 0; i < saved->node_count; i++) {
        const struct nodes_conf_node *n = &saved->nodes[i];
        if (memcmp(n->primary, self->id, BUS_NAME_SIZE) == 0 || is_replaced_primary(n, self))
            (void)replica_add(y, n->id);
    }
}

bool cluster_yield_begin(struct cluster_yield *y, uint64_t now_us,
                         const struct cluster_yield_start *start)
{
    y->start = *start;
    uint64_t wait_us = timeouts_us(y, ALARM_TIMEOUTS);
    y->alarm_due_us = now_us + (wait_us > ALARM_LEAST_US ? wait_us : ALARM_LEAST_US);
    y->on = y->replica_count > 0;
    return y->on;
}

static void copy_held(struct cluster_yield_replica *r, uint64_t now_us)
{
    if (r->copy != YIELD_COPY_HELD)
        r->held_us = now_us;
    r->copy = YIELD_COPY_HELD;
}

void cluster_yield_received(struct cluster_yield *y, const struct bus_header *h, uint64_t now_us)
{
    if (!y->on || h->sender == NULL || bus_type_is_publish(h->type))
        return;
    bool follows = h->replica_of != NULL && memcmp(h->replica_of, y->self, BUS_NAME_SIZE) == 0;
    struct cluster_yield_replica *r = replica_find(y, h->sender);
    if (r == NULL && follows)
        r = replica_add(y, h->sender); /* nodes.conf was saved before it attached */
    if (r == NULL)
        return;
    r->offset = h->offset;
    r->received_us = now_us;
    r->port = h->port;
    r->pport = h->pport;
    r->eligible = follows && !(h->flags & BUS_NODE_NOFAILOVER);
    if (h->offset > y->start.offset)
        copy_held(r, now_us);
    else if (h->offset > 0 && r->copy != YIELD_COPY_HELD)
        r->copy = YIELD_COPY_NONE;
    else if (r->copy == YIELD_COPY_UNKNOWN)
        r->copy = YIELD_COPY_UNVERIFIED;
}

/* A replica that holds a copy is queried repeatedly, because it may restart without its files. */
struct cluster_yield_replica *cluster_yield_to_query(struct cluster_yield *y, uint64_t now_us)
{
    struct cluster_yield_replica *first = NULL;
    for (uint32_t i = 0; i < y->replica_count; i++) {
        struct cluster_yield_replica *r = &y->replicas[i];
        bool open = r->copy == YIELD_COPY_UNVERIFIED || r->copy == YIELD_COPY_HELD;
        if (open && r->offset == 0 && r->query_due_us <= now_us &&
            (first == NULL || r->query_due_us < first->query_due_us))
            first = r;
    }
    if (first != NULL)
        first->query_due_us = now_us + QUERY_AGAIN_US;
    return first;
}

/* If the query failed, offset 0 is trusted only if this node is not missing a file. */
void cluster_yield_answered(struct cluster_yield *y, struct cluster_yield_replica *r,
                            enum cluster_yield_answer answer, uint64_t now_us)
{
    bool believed = answer == YIELD_QUERY_FAILED && r->copy == YIELD_COPY_UNVERIFIED &&
                    (!y->start.persists || y->start.offset > 0);
    if (r->offset != 0)
        return;
    if (answer == YIELD_HAS_KEYS)
        copy_held(r, now_us);
    else if (answer == YIELD_NO_KEYS || believed)
        r->copy = YIELD_COPY_NONE;
}

/* Returns NULL unless all other replicas are known to be empty: copies cannot be ranked here. */
static struct cluster_yield_replica *only_holder(struct cluster_yield *y)
{
    struct cluster_yield_replica *holder = NULL;
    for (uint32_t i = 0; i < y->replica_count; i++) {
        struct cluster_yield_replica *r = &y->replicas[i];
        if (r->copy == YIELD_COPY_HELD && holder == NULL)
            holder = r;
        else if (r->copy != YIELD_COPY_NONE)
            return NULL;
    }
    return holder;
}

struct cluster_yield_replica *cluster_yield_to_promote(struct cluster_yield *y, uint64_t now_us)
{
    struct cluster_yield_replica *r = only_holder(y);
    /* After an older header the replica may follow another primary, which it must not replace. */
    if (r == NULL || !r->eligible || now_us > r->received_us + HEADER_FRESH_US ||
        now_us < y->promote_due_us)
        return NULL;
    /* A replica with an offset normally wins an election by itself. One without may be older than
     * our empty RDB file, and would then bring deleted keys back. */
    if (r->offset > 0 ? now_us < r->held_us + timeouts_us(y, ELECTION_TIMEOUTS)
                      : y->start.offset > 0)
        return NULL;
    y->promote_due_us = now_us + PROMOTE_AGAIN_US;
    return r;
}

bool cluster_yield_nothing_lost(const struct cluster_yield *y)
{
    for (uint32_t i = 0; i < y->replica_count; i++) {
        if (y->replicas[i].copy != YIELD_COPY_NONE)
            return false;
    }
    return true;
}

bool cluster_yield_alarm(struct cluster_yield *y, uint64_t now_us)
{
    if (now_us < y->alarm_due_us)
        return false;
    y->alarm_due_us = UINT64_MAX;
    return true;
}
