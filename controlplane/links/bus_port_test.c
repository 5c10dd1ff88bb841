/* The send queue of a bus link: when it applies backpressure to publishers, and when the link is
 * closed. */
#include "bus_port.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <cmocka.h>
#include "check.h"
#include "config.h"
#include "metrics.h"
#include "test_resolver.h"

#define LINK 7
#define LIMIT 100000
#define FRAME_BYTES 10000
#define START_US 1000000
#define SENDS_MAX 64

static struct mailbox control, lcore;
static struct bus_port *port;
static struct bus_link *link;
static struct bus_send *sends[SENDS_MAX]; /* held by the lcore */
static bool lcore_stalled, peer_is_silent;
static unsigned send_count, down_count, death_count;

/* ---- the lcore ---- */

static void give_back(unsigned count, bool dropped)
{
    CHECK(count <= send_count);
    for (unsigned i = 0; i < count; i++) {
        sends[i]->dropped = dropped;
        bus_send_give_back(sends[i]);
    }
    send_count -= count;
    memmove(sends, sends + count, send_count * sizeof(sends[0]));
}

static void on_link(struct bus_link *l, struct bus_link_mail *mail, void *end)
{
    if (mail == &l->open) {
        link = l;
        if (!peer_is_silent)
            bus_link_post_control(&l->connected);
        return;
    }
    give_back(send_count, true);
    bus_link_post_control(&l->released);
}

static void on_send(struct bus_send *send, void *end)
{
    CHECK(send_count < SENDS_MAX);
    sends[send_count++] = send;
}

static void run(uint64_t now_us)
{
    if (!lcore_stalled)
        atomic_store(&bus_port_path(port, 0)->ran_us, now_us);
    bus_port_tick(port, now_us);
    while (mailbox_run(&lcore, NULL, 8) + mailbox_run(&control, NULL, 8) > 0)
        ;
}

/* ---- the port's user ---- */

static void on_up(void *arg, cluster_link_id id, struct slice local_ip, struct slice peer_ip)
{
    assert_int_equal(id, LINK);
}

static void on_down(void *arg, cluster_link_id id, uint64_t died_us)
{
    down_count++;
    death_count += died_us != 0;
    assert_true(died_us == 0 || died_us == START_US);
}

static void on_failed(void *arg, cluster_link_id id)
{
    link = NULL;
}

static const struct bus_port_user user = {.up = on_up, .failed = on_failed, .down = on_down};

static void send_some(unsigned count, unsigned type)
{
    for (unsigned i = 0; i < count; i++) {
        struct cluster_frame *frame = calloc(1, sizeof(*frame) + FRAME_BYTES);
        CHECK(frame);
        frame->refs = 1;
        frame->len = FRAME_BYTES;
        bus_store16(frame->bytes + BUS_AT_TYPE, (uint16_t)type);
        bus_port_send(port, LINK, frame);
        cluster_frame_put(frame);
    }
}

static int setup(void **state)
{
    send_count = down_count = death_count = 0;
    lcore_stalled = peer_is_silent = false;
    struct config *config = config_new();
    config->cluster_link_sendbuf_limit_bytes = LIMIT;
    config_publish(config);
    assert_true(mailbox_init(&control) && mailbox_init(&lcore));
    port = bus_port_new(&control, &user, NULL);
    struct bus_path *path = bus_port_path(port, 0);
    path->lcore = &lcore;
    path->lcore_on_link = on_link;
    path->lcore_on_send = on_send;
    bus_port_start(port, 1);
    bus_port_open(port, LINK, "10.77.0.9", 17000);
    run(START_US);
    return 0;
}

static int teardown(void **state)
{
    bus_port_stop(port);
    run(START_US);
    bus_port_free(port);
    config_unpublish();
    mailbox_fini(&control);
    mailbox_fini(&lcore);
    return 0;
}

static void test_half_full(void **state)
{
    send_some(5, BUS_PUBLISH);
    assert_false(bus_port_is_behind(port));
    send_some(1, BUS_PUBLISH);
    assert_true(bus_port_is_behind(port));
    run(START_US + 1);
    assert_true(bus_port_is_behind(port));
    give_back(1, false);
    run(START_US + 2);
    assert_false(bus_port_is_behind(port));
    assert_int_equal(bus_port_queued(port, LINK), 5 * FRAME_BYTES);
    assert_int_equal(bus_port_queued_all(port), 5 * FRAME_BYTES);
}

/* Advances time in small steps, as a running process sees it. */
static void wait_until(uint64_t now_us)
{
    for (uint64_t us = START_US; us < now_us; us += BUS_PORT_PATIENCE_US / 10)
        run(us);
    run(now_us);
}

static void test_no_backpressure_from_a_stalled_peer(void **state)
{
    send_some(6, BUS_PUBLISH);
    wait_until(START_US + BUS_PORT_PATIENCE_US - 1);
    assert_true(bus_port_is_behind(port));
    run(START_US + BUS_PORT_PATIENCE_US);
    assert_false(bus_port_is_behind(port));
    atomic_store(&link->taken_ran_us, START_US + BUS_PORT_PATIENCE_US);
    assert_true(bus_port_is_behind(port));
    /* This process itself was stalled. */
    run(START_US + 10 * BUS_PORT_PATIENCE_US);
    assert_true(bus_port_is_behind(port));
}

/* While the lcore is stalled, the peer may have read everything unnoticed. */
static void test_stalled_lcore(void **state)
{
    uint64_t cut = metric_sum(METRIC_bus_links_overrun), taken_us, received_us;
    send_some(6, BUS_PUBLISH);
    atomic_store(&link->taken_ran_us, START_US);
    lcore_stalled = true;
    wait_until(START_US + 3 * BUS_PORT_PATIENCE_US);
    assert_true(bus_port_is_behind(port));
    send_some(6, BUS_PUBLISH);
    run(START_US + 3 * BUS_PORT_PATIENCE_US);
    assert_int_equal(metric_sum(METRIC_bus_links_overrun), cut);
    assert_int_equal(down_count, 0);
    bus_port_moved(port, LINK, &taken_us, &received_us);
    assert_int_equal(taken_us, START_US + 3 * BUS_PORT_PATIENCE_US);
    assert_int_equal(received_us, 0);
}

static void test_full_of_messages(void **state)
{
    uint64_t cut = metric_sum(METRIC_bus_links_overrun),
             lost = metric_sum(METRIC_bus_messages_lost);
    send_some(20, BUS_PUBLISH);
    run(START_US + 1);
    assert_int_equal(send_count, 20); /* over the limit, but the link is making progress */
    wait_until(START_US + BUS_PORT_PATIENCE_US);
    send_some(1, BUS_PUBLISH);
    run(START_US + BUS_PORT_PATIENCE_US);
    run(START_US + BUS_PORT_PATIENCE_US);
    assert_int_equal(down_count, 1);
    assert_int_equal(metric_sum(METRIC_bus_links_overrun), cut + 1);
    assert_int_equal(metric_sum(METRIC_bus_messages_lost), lost + 21);
}

static void test_full_of_frames(void **state)
{
    uint64_t lost = metric_sum(METRIC_bus_messages_lost);
    send_some(LIMIT / FRAME_BYTES + 1, BUS_PING);
    run(START_US + 1);
    assert_int_equal(down_count, 0);
    send_some(1, BUS_PING);
    run(START_US + 2);
    assert_int_equal(down_count, 1);
    assert_int_equal(metric_sum(METRIC_bus_messages_lost), lost);
}

/* The port reports whether the link closed because the peer's process died. */
static void test_a_link_ends_with_its_process(void **state)
{
    link->why = STREAM_END_DIED;
    link->gone_us = START_US;
    bus_link_post_control(&link->gone);
    run(START_US + 1);
    run(START_US + 2);
    assert_int_equal(down_count, 1);
    assert_int_equal(death_count, 1);
    bus_port_open(port, LINK, "10.77.0.9", 17000);
    run(START_US + 3);
    link->why = STREAM_END_RESET;
    link->gone_us = START_US + 3;
    bus_link_post_control(&link->gone);
    run(START_US + 4);
    run(START_US + 5);
    assert_int_equal(down_count, 2);
    assert_int_equal(death_count, 1);
}

/* The attempt at the old address never ends by itself. */
static void test_a_name_moves(void **state)
{
    uint64_t now_us = START_US;
    cluster_link_id id = LINK;
    peer_is_silent = true;
    link = NULL;
    for (uint8_t last_byte = 7; last_byte <= 8; last_byte++) {
        for (unsigned i = 0; link == NULL || link->address[15] != last_byte; i++) {
            assert_true(i < 20000);
            if (link == NULL)
                bus_port_open(port, ++id, "db.test", 17000);
            run(now_us += 100000);
            nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        }
        atomic_store(&test_resolver.moved, 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_half_full, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_backpressure_from_a_stalled_peer, setup, teardown),
        cmocka_unit_test_setup_teardown(test_stalled_lcore, setup, teardown),
        cmocka_unit_test_setup_teardown(test_full_of_messages, setup, teardown),
        cmocka_unit_test_setup_teardown(test_full_of_frames, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_link_ends_with_its_process, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_name_moves, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
