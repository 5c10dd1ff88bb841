#include "cluster_fingerprint.h"
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "cluster_state.h"

#define CLOCK_STEP_MS 16 /* a smaller change of the wall clock may go unnoticed */

static void add_number(XXH3_state_t *h, uint64_t number)
{
    XXH3_128bits_update(h, &number, sizeof(number));
}

static void add_text(XXH3_state_t *h, const char *text)
{
    XXH3_128bits_update(h, text, strlen(text) + 1);
}

static void add_address(XXH3_state_t *h, const struct cluster_node *n)
{
    add_text(h, n->ip);
    add_text(h, n->hostname ? n->hostname : "");
    const uint16_t ports[] = {n->port, n->pport, n->cport, n->announced != NULL};
    XXH3_128bits_update(h, ports, sizeof(ports));
    if (!n->announced)
        return;
    add_text(h, n->announced->zone);
    add_text(h, n->announced->client_ip4);
    add_text(h, n->announced->client_ip6);
    add_number(h, (uint64_t)n->announced->client_port << 16 | n->announced->client_tls_port);
}

static void add_node(XXH3_state_t *h, const struct cluster *c, const struct cluster_node *n,
                     enum cluster_listing listing)
{
    const uint16_t role[] = {n->handle, n->flags, n->primary ? n->primary->handle : 0, n->arbiter};
    uint64_t offset = n == c->self ? cluster_offset_told(c) : n->offset;
    XXH3_128bits_update(h, n->id, BUS_NAME_SIZE);
    XXH3_128bits_update(h, role, sizeof(role));
    add_address(h, n);
    if (listing == CLUSTER_LISTING_SLOTS) {
        add_number(h, offset != 0);
    } else if (listing == CLUSTER_LISTING_SHARDS) {
        add_number(h, offset);
        add_text(h, n->shard_id);
    } else {
        const uint64_t bus[] = {n->ping_sent_us, n->pong_received_us, n->config_epoch,
                                n->link && n->link->up};
        XXH3_128bits_update(h, bus, sizeof(bus));
    }
}

static void add_moves(XXH3_state_t *h, const struct cluster *c)
{
    add_number(h, c->moving_count);
    if (c->moving_count == 0)
        return;
    add_number(h, c->migrating != NULL);
    if (c->migrating)
        XXH3_128bits_update(h, c->migrating, SLOTS * sizeof(*c->migrating));
    if (c->importing)
        XXH3_128bits_update(h, c->importing, SLOTS * sizeof(*c->importing));
}

struct cluster_fingerprint cluster_fingerprint(const struct cluster *c,
                                               enum cluster_listing listing)
{
    XXH3_state_t h;
    XXH3_INITSTATE(&h);
    XXH3_128bits_reset(&h);
    const uint64_t all[] = {c->slots_generation, c->node_count, c->config.endpoint, c->config.tls};
    XXH3_128bits_update(&h, all, sizeof(all));
    for (uint32_t i = 0; i < c->node_count; i++)
        add_node(&h, c, c->nodes[i], listing);
    if (listing == CLUSTER_LISTING_NODES) {
        add_number(&h, (c->wall_ms - c->now_us / MS) / CLOCK_STEP_MS);
        add_moves(&h, c);
    }
    XXH128_hash_t hash = XXH3_128bits_digest(&h);
    return (struct cluster_fingerprint){hash.low64, hash.high64};
}
