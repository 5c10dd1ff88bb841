/* Messages from other nodes are delivered in order, and their buffers are returned only after
 * delivery. */
#include "cluster_messages.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <cmocka.h>

#define FRAMES 4

static struct mailbox lcore;
static struct bus_path path;
static struct bus_link link = {.path = &path};
static struct bus_frame frames[FRAMES];
static struct cluster_messages messages;
static char delivered[FRAMES + 1];
static unsigned delivered_count, back_count;
static uint64_t asked[FRAMES];
static bool ready;

static bool deliver(void *arg, const struct cluster_publish *message, uint64_t *asked_us)
{
    assert_ptr_equal(arg, frames);
    assert_true(message->sharded);
    asked[delivered_count] = *asked_us;
    if (!ready)
        return false;
    delivered[delivered_count++] = message->message.data[0];
    return true;
}

static void on_frame_back(struct bus_frame *frame, void *end)
{
    assert_ptr_equal(frame, &frames[back_count]);
    back_count++;
}

static int setup(void **state)
{
    delivered_count = back_count = 0;
    ready = false;
    memset(delivered, 0, sizeof(delivered));
    assert_true(mailbox_init(&lcore));
    path = (struct bus_path){.lcore = &lcore, .lcore_on_frame_back = on_frame_back};
    cluster_messages_init(&messages, deliver, frames);
    for (unsigned i = 0; i < FRAMES; i++)
        frames[i] =
            (struct bus_frame){.link = &link,
                               .arrived_us = 10 + i,
                               .message = {.header = {.type = BUS_PUBLISHSHARD},
                                           .publish = {.message = slice_from(&"abcd"[i], 1)}}};
    return 0;
}

static int teardown(void **state)
{
    mailbox_fini(&lcore);
    return 0;
}

static void test_immediate_delivery(void **state)
{
    ready = true;
    cluster_messages_received(&messages, &frames[0]);
    assert_string_equal(delivered, "a");
    assert_false(frames[0].kept); /* the caller returns the buffer */
}

static void test_queued_in_order(void **state)
{
    cluster_messages_received(&messages, &frames[0]);
    ready = true;
    cluster_messages_received(&messages, &frames[1]);
    assert_true(frames[0].kept && frames[1].kept);
    ready = false;
    cluster_messages_deliver(&messages);
    assert_string_equal(delivered, "");
    ready = true;
    cluster_messages_deliver(&messages);
    assert_string_equal(delivered, "ab");
    assert_int_equal(asked[0], 0);
    assert_int_equal(asked[1], 11);
    cluster_messages_received(&messages, &frames[2]);
    assert_string_equal(delivered, "abc");
    assert_false(frames[2].kept);
    assert_int_equal(mailbox_run(&lcore, NULL, 8), 2);
    assert_int_equal(back_count, 2);
}

static void test_dropped(void **state)
{
    for (unsigned i = 0; i < FRAMES; i++)
        cluster_messages_received(&messages, &frames[i]);
    cluster_messages_drop(&messages);
    assert_string_equal(delivered, "");
    assert_int_equal(mailbox_run(&lcore, NULL, 8), FRAMES);
    assert_int_equal(back_count, FRAMES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_immediate_delivery, setup, teardown),
        cmocka_unit_test_setup_teardown(test_queued_in_order, setup, teardown),
        cmocka_unit_test_setup_teardown(test_dropped, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
