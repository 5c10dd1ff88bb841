#include <stdlib.h>
#include <string.h>
#include "cluster_core.h"
#include "reserve.h"

#define CHAIN_MAX 16
#define DIVERGED_VALID_US SECOND

/* Orders as memcmp() does; nearly always enough to tell two ids apart, without touching the nodes.
 */
static uint64_t id_key(const void *id)
{
    return bus_load64(id);
}

/* Where the id is, or where it would be inserted. */
static uint32_t table_place(const struct cluster *c, const void *id, bool *found)
{
    uint32_t low = 0, high = c->node_count;
    uint64_t key = id_key(id);
    *found = false;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (c->node_keys[middle] < key) {
            low = middle + 1;
        } else if (c->node_keys[middle] > key) {
            high = middle;
        } else {
            int order = memcmp(c->nodes[middle]->id, id, BUS_NAME_SIZE);
            if (order == 0) {
                *found = true;
                return middle;
            }
            if (order < 0)
                low = middle + 1;
            else
                high = middle;
        }
    }
    return low;
}

static void table_insert(struct cluster *c, struct cluster_node *n)
{
    bool found;
    uint32_t at = table_place(c, n->id, &found), after = c->node_count - at;
    CHECK(!found);
    if (c->node_count == c->node_size) {
        c->node_size = c->node_size ? c->node_size * 2 : 16;
        c->nodes = must_realloc(c->nodes, c->node_size * sizeof(*c->nodes));
        c->node_keys = must_realloc(c->node_keys, c->node_size * sizeof(*c->node_keys));
        c->node_due_us = must_realloc(c->node_due_us, c->node_size * sizeof(*c->node_due_us));
    }
    memmove(c->nodes + at + 1, c->nodes + at, after * sizeof(*c->nodes));
    memmove(c->node_keys + at + 1, c->node_keys + at, after * sizeof(*c->node_keys));
    memmove(c->node_due_us + at + 1, c->node_due_us + at, after * sizeof(*c->node_due_us));
    c->nodes[at] = n;
    c->node_keys[at] = id_key(n->id);
    c->node_due_us[at] = 0;
    c->node_count++;
    cluster_digest_update(c, n);
}

static void table_take_out(struct cluster *c, struct cluster_node *n)
{
    bool found;
    uint32_t at = table_place(c, n->id, &found);
    CHECK(found && c->nodes[at] == n);
    uint32_t after = --c->node_count - at;
    cluster_digest_remove(c, n);
    memmove(c->nodes + at, c->nodes + at + 1, after * sizeof(*c->nodes));
    memmove(c->node_keys + at, c->node_keys + at + 1, after * sizeof(*c->node_keys));
    memmove(c->node_due_us + at, c->node_due_us + at + 1, after * sizeof(*c->node_due_us));
}

/* The smallest free one, so that handles stay dense and do not depend on history's length. */
static uint16_t handle_take(struct cluster *c, struct cluster_node *n)
{
    uint32_t handle = 1;
    while (handle < c->handle_size && c->handles[handle])
        handle++;
    if (handle >= c->handle_size) {
        uint32_t size = c->handle_size ? c->handle_size * 2 : 16;
        c->handles = must_realloc(c->handles, size * sizeof(*c->handles));
        memset(c->handles + c->handle_size, 0, (size - c->handle_size) * sizeof(*c->handles));
        c->handle_size = size;
    }
    c->handles[handle] = n;
    return (uint16_t)handle;
}

struct cluster_node *cluster_node_find(const struct cluster *c, const void *id)
{
    bool found;
    uint32_t at = table_place(c, id, &found);
    return found ? c->nodes[at] : NULL;
}

struct cluster_node *cluster_member_find(const struct cluster *c, const void *id)
{
    struct cluster_node *n = cluster_node_find(c, id);
    return n && !node_has(n, BUS_NODE_HANDSHAKE) ? n : NULL;
}

uint32_t cluster_node_after(const struct cluster *c, const void *id)
{
    bool found;
    uint32_t at = table_place(c, id, &found);
    return at + found;
}

void cluster_node_wake(struct cluster *c, const struct cluster_node *n)
{
    bool found;
    if (n)
        c->node_due_us[table_place(c, n->id, &found)] = 0;
    else
        memset(c->node_due_us, 0, c->node_count * sizeof(*c->node_due_us));
}

struct cluster_node *cluster_node_add(struct cluster *c, const void *id, unsigned flags)
{
    if (c->node_count >= CLUSTER_NODES_MAX)
        return NULL;
    struct cluster_node *n;
    MUST(n = aligned_alloc(alignof(struct cluster_node), sizeof(*n)));
    memset(n, 0, sizeof(*n));
    memcpy(n->id, id, BUS_NAME_SIZE);
    n->flags = (uint16_t)flags;
    n->created_us = c->now_us;
    n->handle = handle_take(c, n);
    table_insert(c, n);
    if (flags & BUS_NODE_HANDSHAKE)
        c->handshake_count++;
    else if (c->view_want == CLUSTER_WANT_NOT)
        c->view_want = CLUSTER_WANT_TICK;
    return n;
}

static void node_free(struct cluster_node *n)
{
    free(n->reports);
    free(n->records.bytes);
    free(n->hostname);
    free(n->announced);
    free(n);
}

void cluster_node_remove(struct cluster *c, struct cluster_node *n)
{
    CHECK(n != c->self);
    if (!node_has(n, BUS_NODE_HANDSHAKE))
        c->up->node_gone(c, n);
    if (n->slot_count > 0 && n->config_epoch > c->forgotten_epoch)
        c->forgotten_epoch = n->config_epoch;
    cluster_link_close_all(c, n);
    cluster_slots_take_all(c, n, NULL);
    cluster_slots_close_moves(c, n);
    cluster_slots_before_end(c, n);
    cluster_node_link_primary(n, NULL);
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *other = c->nodes[i];
        cluster_report_remove(other, n);
        if (other->primary == n)
            other->primary = NULL;
        if (other->successor == n)
            other->successor = NULL;
    }
    if (node_has(n, BUS_NODE_HANDSHAKE))
        c->handshake_count--;
    if (n->suspected)
        cluster_record_changed(c, false);
    cluster_pfail_set(c, n, false);
    table_take_out(c, n);
    c->handles[n->handle] = NULL;
    node_free(n);
    c->view_want = CLUSTER_WANT_NOW;
    c->health_want = true;
}

void cluster_node_rename(struct cluster *c, struct cluster_node *n, const void *id)
{
    table_take_out(c, n);
    memcpy(n->id, id, BUS_NAME_SIZE);
    table_insert(c, n);
}

void cluster_node_set_hostname(struct cluster *c, struct cluster_node *n, struct slice hostname)
{
    struct slice old = slice_from(n->hostname, n->hostname ? strlen(n->hostname) : 0);
    if (slice_equal(old, hostname))
        return;
    free(n->hostname);
    n->hostname = hostname.len > 0 ? text_copy(hostname.data, hostname.len) : NULL;
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
    if (n == c->self)
        c->pong_want = CLUSTER_WANT_NOW;
}

void cluster_node_set_shard_id(struct cluster *c, struct cluster_node *n, const void *id)
{
    if (memcmp(n->shard_id, id, BUS_NAME_SIZE) == 0)
        return;
    memcpy(n->shard_id, id, BUS_NAME_SIZE);
    if (n == c->self) {
        cluster_self_changed(c);
        c->up->shard_changed(c);
    } else {
        cluster_persist_soon(c);
    }
}

void cluster_node_set_announced(struct cluster *c, struct cluster_node *n,
                                const struct bus_announced *announced)
{
    if (memcmp(node_announced(n), announced, sizeof(*announced)) == 0)
        return;
    if (!n->announced)
        n->announced = must_malloc(sizeof(*n->announced));
    *n->announced = *announced;
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
}

void cluster_node_link_primary(struct cluster_node *n, struct cluster_node *primary)
{
    if (n->primary == primary)
        return;
    if (n->primary) {
        CHECK(n->primary->replica_count > 0);
        if (--n->primary->replica_count == 0)
            n->primary->flags &= (uint16_t)~BUS_NODE_MIGRATE_TO;
    }
    n->primary = primary;
    if (primary) {
        primary->replica_count++;
        primary->flags |= BUS_NODE_MIGRATE_TO;
    }
}

void cluster_node_set_replica(struct cluster *c, struct cluster_node *n,
                              struct cluster_node *primary)
{
    CHECK(n != c->self);
    bool was_primary = node_is_primary(n);
    if (was_primary) {
        cluster_slots_take_all(c, n, NULL);
        n->flags &= (uint16_t) ~(BUS_NODE_MASTER | BUS_NODE_MIGRATE_TO);
        n->flags |= BUS_NODE_SLAVE;
        c->health_want = true;
    }
    if (!was_primary && (!primary || n->primary == primary))
        return;
    if (primary && primary != n)
        cluster_node_link_primary(n, primary);
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
}

void cluster_node_set_primary(struct cluster *c, struct cluster_node *n)
{
    if (node_is_primary(n))
        return;
    bool had_primary = n->primary != NULL;
    cluster_node_link_primary(n, NULL);
    n->flags &= (uint16_t)~BUS_NODE_SLAVE;
    n->flags |= BUS_NODE_MASTER;
    /* Replicas may migrate to one that was a replica: its shard knows how to have them. */
    if (had_primary && n != c->self)
        n->flags |= BUS_NODE_MIGRATE_TO;
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
    c->health_want = true;
}

void cluster_nodes_free(struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        node_free(c->nodes[i]);
    free(c->nodes);
    free(c->node_keys);
    free(c->node_due_us);
    free(c->handles);
}

void cluster_id_random(struct cluster *c, char *id)
{
    static const char digits[] = "0123456789abcdef";
    for (unsigned i = 0; i < BUS_NAME_SIZE; i++)
        id[i] = digits[rng_below(&c->rng, 16)];
    id[BUS_NAME_SIZE] = 0;
}

struct cluster_node *cluster_replica_next(const struct cluster *c,
                                          const struct cluster_node *primary, uint32_t *i)
{
    while (*i < c->node_count) {
        struct cluster_node *n = c->nodes[(*i)++];
        if (n->primary == primary)
            return n;
    }
    return NULL;
}

bool cluster_report_remove(struct cluster_node *n, const struct cluster_node *by)
{
    for (uint32_t i = 0; i < n->report_count; i++)
        if (n->reports[i].by == by) {
            n->reports[i] = n->reports[--n->report_count];
            return true;
        }
    return false;
}

void cluster_pfail_set(struct cluster *c, struct cluster_node *n, bool on)
{
    if (on == node_has(n, BUS_NODE_PFAIL))
        return;
    n->flags ^= BUS_NODE_PFAIL;
    if (on)
        c->pfail_count++;
    else
        c->pfail_count--;
}

const struct cluster_node *cluster_shard_of(const struct cluster_node *n)
{
    for (unsigned i = 0; i < CHAIN_MAX; i++) {
        if (!n->primary)
            return n;
        n = n->primary;
    }
    const struct cluster_node *first = n;
    for (unsigned i = 0; i < CHAIN_MAX; i++) {
        n = n->primary;
        if (memcmp(n->id, first->id, BUS_NAME_SIZE) < 0)
            first = n;
    }
    return first;
}

bool node_has_diverged(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t heard_us = c->self->primary ? c->self->primary->data_received_us : c->now_us;
    return n->election.diverged_us != 0 && n->election.diverged_us + DIVERGED_VALID_US > heard_us;
}
