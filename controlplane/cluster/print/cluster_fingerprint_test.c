/* A reply about the topology must not change without its fingerprint. */
#include "cluster_fingerprint.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_reply.h"
#include "cluster_test_net.h"

enum { NODES = 6, LISTINGS = CLUSTER_LISTING_NODES + 1 };

static struct seen {
    struct cluster_fingerprint fingerprint;
    struct text text;
    unsigned changes;
} seen[NODES][LISTINGS];

/* Returns the replies for all kinds of clients. */
static struct text replies(struct cluster *c, enum cluster_listing listing)
{
    struct cluster_reply r = {0};
    for (unsigned asker = 0; asker < CLUSTER_ASKERS; asker++) {
        c->asker = (enum cluster_family)asker;
        if (listing == CLUSTER_LISTING_SLOTS)
            cluster_reply_slots(c, &r);
        else if (listing == CLUSTER_LISTING_SHARDS)
            cluster_reply_shards(c, &r);
        else
            cluster_print_nodes(c, &r.text);
    }
    c->asker = CLUSTER_FAMILY_NONE;
    return r.text;
}

static void check(struct cluster *c, unsigned node)
{
    /* Only the rounding of the times in CLUSTER NODES depends on the current time. */
    const uint64_t now_us = c->now_us, wall_ms = c->wall_ms;
    c->now_us = c->wall_ms = (uint64_t)1 << 50;
    for (enum cluster_listing listing = 0; listing <= CLUSTER_LISTING_NODES; listing++) {
        struct seen *s = &seen[node][listing];
        struct cluster_fingerprint fingerprint = cluster_fingerprint(c, listing);
        struct text text = replies(c, listing);
        if (cluster_fingerprint_equal(fingerprint, s->fingerprint)) {
            assert_int_equal(text.len, s->text.len);
            assert_int_equal(memcmp(text.data, s->text.data, text.len), 0);
        } else {
            s->changes++;
        }
        free(s->text.data);
        s->text = text;
        s->fingerprint = fingerprint;
    }
    c->now_us = now_us;
    c->wall_ms = wall_ms;
}

static int set_up(void **state)
{
    struct test_net *net = *state = test_net_new(NODES, 1);
    test_net_join(net);
    test_net_spread(net, NODES / 2);
    test_net_run(net, 5000);
    return 0;
}

static int tear_down(void **state)
{
    for (unsigned i = 0; i < NODES; i++)
        for (unsigned listing = 0; listing < LISTINGS; listing++)
            free(seen[i][listing].text.data);
    memset(seen, 0, sizeof(seen));
    test_net_free(*state);
    return 0;
}

static void run_checked(struct test_net *net, unsigned node, unsigned ms)
{
    for (unsigned at = 0; at < ms; at += 250) {
        test_net_run(net, 250);
        check(test_net_node(net, node), node);
    }
}

static void writes_change_shards_but_not_slots(void **state)
{
    run_checked(*state, 0, 2000);
    assert_int_equal(seen[0][CLUSTER_LISTING_SLOTS].changes, 1);
    assert_true(seen[0][CLUSTER_LISTING_SHARDS].changes > 4);
}

static void a_failover_is_followed(void **state)
{
    struct test_net *net = *state;
    test_net_crash(net, 0);
    for (unsigned i = 0; i < 200 && test_net_owner(net, 1, 0) == 0; i++)
        run_checked(net, 1, 250);
    assert_int_equal(test_net_owner(net, 1, 0), NODES / 2);
    test_net_restart(net, 0);
    run_checked(net, 1, 2000);
}

/* Inverts the lowest bit of the field's first byte, and restores it. */
#define FLIP(field) flip(c, &(field))
static void flip(struct cluster *c, void *field)
{
    for (unsigned i = 0; i < 2; i++) {
        *(uint8_t *)field ^= 1;
        check(c, 0);
    }
}

static void fields_of_a_node_change(struct cluster *c, struct cluster_node *n)
{
    static const struct bus_announced announced = {
        .zone = "b", .client_ip4 = "10.1.0.1", .client_ip6 = "fd00::1", .client_port = 7000};
    cluster_node_set_announced(c, n, &announced);
    check(c, 0);
    cluster_node_set_hostname(c, n, slice_str("host"));
    check(c, 0);
    void *const fields[] = {n->id,
                            n->ip,
                            n->hostname,
                            &n->port,
                            &n->pport,
                            &n->cport,
                            &n->offset,
                            &n->config_epoch,
                            &n->link->up,
                            n->announced->zone,
                            n->announced->client_ip4,
                            n->announced->client_ip6,
                            &n->announced->client_port,
                            &n->announced->client_tls_port};
    for (size_t i = 0; i < count_of(fields); i++)
        flip(c, fields[i]);
    n->offset = 0;
    check(c, 0);
    n->flags ^= BUS_NODE_FAIL;
    check(c, 0);
    n->pong_received_us -= SECOND;
    check(c, 0);
    n->ping_sent_us = SECOND;
    check(c, 0);
}

static void each_field_counts(void **state)
{
    struct cluster *c = test_net_node(*state, 0);
    struct cluster_node *primary = cluster_slot_node(c, SLOTS - 1);
    struct cluster_node *other = cluster_slot_node(c, SLOTS / 2);
    struct cluster_node *replica = cluster_replica_next(c, primary, &(uint32_t){0});
    check(c, 0);
    fields_of_a_node_change(c, primary);
    fields_of_a_node_change(c, replica);
    FLIP(c->config.tls);
    FLIP(c->config.endpoint);
    FLIP(c->replication.offset);
    cluster_slot_set_migrating(c, 0, primary);
    check(c, 0);
    cluster_slot_set_migrating(c, 0, other);
    check(c, 0);
    cluster_node_link_primary(replica, other);
    check(c, 0);
    cluster_slots_take_all(c, primary, other);
    check(c, 0);
    memcpy(primary->shard_id, other->shard_id, sizeof(primary->shard_id));
    check(c, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(writes_change_shards_but_not_slots, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_failover_is_followed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(each_field_counts, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
