#include "cluster_reply.h"
#include <stdlib.h>
#include <string.h>
#include "numbers.h"
#include "reserve.h"

static void append(struct text *text, struct slice bytes)
{
    if (bytes.len == 0 || !text_grow(text, bytes.len, true))
        return;
    memcpy(text->data + text->len, bytes.data, bytes.len);
    text->len += bytes.len;
}

/* printf() would take most of the time of a large reply. */
static void number_line(struct cluster_reply *r, char type, int64_t number)
{
    if (!text_grow(&r->text, 1 + NUMBER_TEXT_SIZE + 2, true))
        return;
    char *line = r->text.data + r->text.len;
    line[0] = type;
    size_t len = 1 + format_i64(line + 1, number);
    memcpy(line + len, "\r\n", 2);
    r->text.len += len + 2;
}

void cluster_reply_array(struct cluster_reply *r, size_t count)
{
    number_line(r, '*', (int64_t)count);
}

void cluster_reply_map(struct cluster_reply *r, size_t pairs)
{
    number_line(r, r->resp3 ? '%' : '*', (int64_t)(r->resp3 ? pairs : 2 * pairs));
}

void cluster_reply_integer(struct cluster_reply *r, int64_t value)
{
    number_line(r, ':', value);
}

void cluster_reply_bulk(struct cluster_reply *r, struct slice text)
{
    number_line(r, '$', (int64_t)text.len);
    append(&r->text, text);
    append(&r->text, slice_str("\r\n"));
}

void cluster_reply_word(struct cluster_reply *r, const char *text)
{
    cluster_reply_bulk(r, slice_str(text));
}

void cluster_reply_null(struct cluster_reply *r)
{
    append(&r->text, slice_str(r->resp3 ? "_\r\n" : "$-1\r\n"));
}

void cluster_reply_verbatim(struct cluster_reply *r, struct slice text)
{
    if (!r->resp3) {
        cluster_reply_bulk(r, text);
        return;
    }
    text_try_printf(&r->text, "=%zu\r\ntxt:", text.len + 4);
    append(&r->text, text);
    append(&r->text, slice_str("\r\n"));
}

/* ---- an index of the node table and the slot table ---- */

/* By handle. The lists are in the order of the tables, and handle 0 ends them. */
struct node_links {
    uint16_t first_replica, next_replica;
    uint16_t first_former, next_former; /* the other primaries that SHARDS lists in its shard */
    uint16_t first_range, range_count;
    bool is_head; /* of a shard */
};

struct reply_index {
    uint16_t next_range[SLOTS]; /* by the first slot of a range: that of its owner's next range */
    size_t range_count;
    struct node_links of[];
};

/* Returns NULL, and fails the reply, if memory is short. */
static struct reply_index *index_new(const struct cluster *c, struct cluster_reply *r)
{
    struct reply_index *x = calloc(1, sizeof(*x) + c->handle_size * sizeof(x->of[0]));
    if (!x) {
        r->text.failed = true;
        return NULL;
    }
    for (uint32_t i = c->node_count; i-- > 0;) {
        const struct cluster_node *n = c->nodes[i];
        if (!n->primary)
            continue;
        x->of[n->handle].next_replica = x->of[n->primary->handle].first_replica;
        x->of[n->primary->handle].first_replica = n->handle;
    }
    for (unsigned slot = SLOTS; slot-- > 0;) {
        if (!c->slots[slot] || (slot > 0 && c->slots[slot - 1] == c->slots[slot]))
            continue;
        struct node_links *owner = &x->of[c->slots[slot]];
        x->next_range[slot] = owner->first_range;
        owner->first_range = (uint16_t)slot;
        owner->range_count++;
        x->range_count++;
    }
    return x;
}

static unsigned range_last(const struct cluster *c, unsigned first)
{
    unsigned last = first;
    while (last + 1 < SLOTS && c->slots[last + 1] == c->slots[first])
        last++;
    return last;
}

/* ---- SLOTS ---- */

static const char *hostname_of(const struct cluster_node *n)
{
    return n->hostname ? n->hostname : "";
}

static bool has_zone(const struct cluster_node *n)
{
    return node_announced(n)->zone[0] != '\0';
}

static void zone_reply(struct cluster_reply *r, const struct cluster_node *n)
{
    if (!has_zone(n))
        return;
    cluster_reply_word(r, "availability-zone");
    cluster_reply_word(r, node_announced(n)->zone);
}

static void slots_node(const struct cluster *c, struct cluster_reply *r,
                       const struct cluster_node *n)
{
    enum cluster_endpoint endpoint = c->config.endpoint;
    bool named = *hostname_of(n);
    cluster_reply_array(r, 4);
    if (endpoint == CLUSTER_ENDPOINT_IP)
        cluster_reply_word(r, node_client_ip(n, c->asker));
    else if (endpoint == CLUSTER_ENDPOINT_HOSTNAME)
        cluster_reply_word(r, named ? n->hostname : "?");
    else
        cluster_reply_null(r);
    cluster_reply_integer(r, node_client_port(c, n, c->asker));
    cluster_reply_word(r, n->id);
    /* What else is known of where it is. */
    bool show_ip = endpoint != CLUSTER_ENDPOINT_IP;
    bool show_name = endpoint != CLUSTER_ENDPOINT_HOSTNAME && named;
    cluster_reply_map(r, (size_t)show_ip + show_name + has_zone(n));
    if (show_ip) {
        cluster_reply_word(r, "ip");
        cluster_reply_word(r, node_client_ip(n, c->asker));
    }
    if (show_name) {
        cluster_reply_word(r, "hostname");
        cluster_reply_word(r, n->hostname);
    }
    zone_reply(r, n);
}

static uint64_t node_offset(const struct cluster *c, const struct cluster_node *n)
{
    return n == c->self ? cluster_offset_told(c) : n->offset;
}

/* A replica that clients may be sent to. */
static bool replica_is_useful(const struct cluster *c, const struct cluster_node *n)
{
    return !node_has(n, BUS_NODE_FAIL) && node_offset(c, n) != 0;
}

static void slots_range(const struct cluster *c, struct cluster_reply *r,
                        const struct reply_index *x, unsigned first, unsigned last)
{
    const struct cluster_node *owner = cluster_slot_node(c, first);
    size_t count = 0;
    for (uint16_t h = x->of[owner->handle].first_replica; h; h = x->of[h].next_replica)
        count += replica_is_useful(c, c->handles[h]);
    cluster_reply_array(r, 3 + count);
    cluster_reply_integer(r, first);
    cluster_reply_integer(r, last);
    slots_node(c, r, owner);
    for (uint16_t h = x->of[owner->handle].first_replica; h; h = x->of[h].next_replica)
        if (replica_is_useful(c, c->handles[h]))
            slots_node(c, r, c->handles[h]);
}

void cluster_reply_slots(const struct cluster *c, struct cluster_reply *r)
{
    struct reply_index *x = index_new(c, r);
    if (!x)
        return;
    cluster_reply_array(r, x->range_count);
    for (unsigned first = 0, last; first < SLOTS; first = last + 1) {
        last = range_last(c, first);
        if (c->slots[first])
            slots_range(c, r, x, first, last);
    }
    free(x);
}

/* ---- SHARDS ---- */

static const char *shard_endpoint(const struct cluster *c, const struct cluster_node *n)
{
    if (c->config.endpoint == CLUSTER_ENDPOINT_IP)
        return node_client_ip(n, c->asker);
    if (c->config.endpoint == CLUSTER_ENDPOINT_HOSTNAME)
        return n->hostname ? n->hostname : "?";
    return "";
}

static void shards_node(const struct cluster *c, struct cluster_reply *r,
                        const struct cluster_node *n)
{
    bool named = *hostname_of(n), replica = !node_is_primary(n);
    uint64_t offset = node_offset(c, n);
    uint16_t plain = node_port_of_kind(c, n, false), tls = node_port_of_kind(c, n, true);
    cluster_reply_map(r, 6u + (plain != 0) + (tls != 0) + named + has_zone(n));
    cluster_reply_word(r, "id");
    cluster_reply_word(r, n->id);
    if (plain) {
        cluster_reply_word(r, "port");
        cluster_reply_integer(r, plain);
    }
    if (tls) {
        cluster_reply_word(r, "tls-port");
        cluster_reply_integer(r, tls);
    }
    cluster_reply_word(r, "ip");
    cluster_reply_word(r, node_client_ip(n, c->asker));
    cluster_reply_word(r, "endpoint");
    cluster_reply_word(r, shard_endpoint(c, n));
    if (named) {
        cluster_reply_word(r, "hostname");
        cluster_reply_word(r, n->hostname);
    }
    cluster_reply_word(r, "role");
    cluster_reply_word(r, replica ? "replica" : "master");
    cluster_reply_word(r, "replication-offset");
    cluster_reply_integer(r, (int64_t)offset);
    cluster_reply_word(r, "health");
    cluster_reply_word(r, node_has(n, BUS_NODE_FAIL) ? "fail"
                          : (replica && offset == 0) ? "loading"
                                                     : "online");
    zone_reply(r, n);
}

static void shards_slots(const struct cluster *c, struct cluster_reply *r,
                         const struct reply_index *x, const struct cluster_node *n)
{
    const struct node_links *links = &x->of[n->handle];
    cluster_reply_array(r, 2 * (size_t)links->range_count);
    for (unsigned i = 0, first = links->first_range; i < links->range_count; i++) {
        cluster_reply_integer(r, first);
        cluster_reply_integer(r, range_last(c, first));
        first = x->next_range[first];
    }
}

/* Returns the primary under which CLUSTER SHARDS lists primary n and its replicas. A former primary
 * that has failed keeps its flag and its shard ID, but no slots. */
static const struct cluster_node *shard_head(const struct cluster *c, const struct cluster_node *n)
{
    if (n->slot_count > 0 || !n->shard_id[0])
        return n;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (node_has_slots(c->nodes[i]) && strcmp(c->nodes[i]->shard_id, n->shard_id) == 0)
            return c->nodes[i];
    return n;
}

static void shards_primary(const struct cluster *c, struct cluster_reply *r,
                           const struct reply_index *x, const struct cluster_node *n)
{
    shards_node(c, r, n);
    for (uint16_t h = x->of[n->handle].first_replica; h; h = x->of[h].next_replica)
        shards_node(c, r, c->handles[h]);
}

static void shards_shard(const struct cluster *c, struct cluster_reply *r,
                         const struct reply_index *x, const struct cluster_node *head)
{
    size_t members = 1 + (size_t)head->replica_count;
    for (uint16_t h = x->of[head->handle].first_former; h; h = x->of[h].next_former)
        members += 1 + (size_t)c->handles[h]->replica_count;
    cluster_reply_map(r, 2);
    cluster_reply_word(r, "slots");
    shards_slots(c, r, x, head);
    cluster_reply_word(r, "nodes");
    cluster_reply_array(r, members);
    shards_primary(c, r, x, head);
    for (uint16_t h = x->of[head->handle].first_former; h; h = x->of[h].next_former)
        shards_primary(c, r, x, c->handles[h]);
}

void cluster_reply_shards(const struct cluster *c, struct cluster_reply *r)
{
    struct reply_index *x = index_new(c, r);
    if (!x)
        return;
    size_t shards = 0;
    for (uint32_t i = c->node_count; i-- > 0;) {
        const struct cluster_node *n = c->nodes[i];
        const struct cluster_node *head =
            node_is_primary(n) && !n->arbiter ? shard_head(c, n) : NULL;
        if (head == n) {
            x->of[n->handle].is_head = true;
            shards++;
        } else if (head) {
            x->of[n->handle].next_former = x->of[head->handle].first_former;
            x->of[head->handle].first_former = n->handle;
        }
    }
    cluster_reply_array(r, shards);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (x->of[c->nodes[i]->handle].is_head)
            shards_shard(c, r, x, c->nodes[i]);
    free(x);
}

/* ---- LINKS ---- */

static void links_one(const struct cluster *c, struct cluster_reply *r,
                      const struct cluster_link *link)
{
    uint64_t allocated = 0, used = 0;
    if (c->env.link_buffer)
        c->env.link_buffer(c->env.ctx, link->id, &allocated, &used);
    cluster_reply_map(r, 6);
    cluster_reply_word(r, "direction");
    cluster_reply_word(r, link->id & CLUSTER_LINK_INBOUND ? "from" : "to");
    cluster_reply_word(r, "node");
    cluster_reply_word(r, link->node->id);
    cluster_reply_word(r, "create-time");
    cluster_reply_integer(r, (int64_t)link->created_wall_ms);
    cluster_reply_word(r, "events");
    cluster_reply_word(r, used > 0 ? "rw" : "r");
    cluster_reply_word(r, "send-buffer-allocated");
    cluster_reply_integer(r, (int64_t)allocated);
    cluster_reply_word(r, "send-buffer-used");
    cluster_reply_integer(r, (int64_t)used);
}

void cluster_reply_links(const struct cluster *c, struct cluster_reply *r)
{
    size_t count = 0;
    for (uint32_t i = 0; i < c->link_count; i++)
        count += c->links[i]->node != NULL;
    cluster_reply_array(r, count);
    for (uint32_t i = 0; i < c->link_count; i++)
        if (c->links[i]->node)
            links_one(c, r, c->links[i]);
}

void cluster_reply_send(struct cluster *c, const struct cluster_admin *admin,
                        struct cluster_reply *r)
{
    if (r->text.failed) {
        free(r->text.data);
        r->text.data = must_strdup("-OOM not enough memory for the reply\r\n");
        r->text.len = strlen(r->text.data);
    }
    struct cluster_action *action = cluster_emit(c, CLUSTER_ACTION_REPLY);
    action->reply.id = admin->id;
    action->reply.text = r->text.data;
    action->reply.len = r->text.len;
}
