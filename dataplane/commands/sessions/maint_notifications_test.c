/* CLIENT MAINT_NOTIFICATIONS, with synthetic cluster views. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_view.h"
#include "follow_view.h"
#include "test_node.h"

enum { FAILED = 2, SUCCESSOR = 3, NODES = 4 };

#define ON "HELLO 3\r\nCLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type internal-ip\r\n"
#define SMIGRATED(to, slots) \
    ">3\r\n$9\r\nSMIGRATED\r\n:7\r\n*1\r\n*3\r\n$13\r\n10.0.0.2:6379\r\n$" to "\r\n$" slots "\r\n"
#define TO "13\r\n10.0.0.3:6379"
#define UNKNOWN "-ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Try CLIENT HELP.\r\n"

static struct cluster_shared shared;
static struct cluster_view *view;
static struct test_node *node;
static struct test_client *near, *far;

static int setup(void **state)
{
    char *text;
    view = cluster_view_alloc(NODES, 0, 0, &text);
    view->ok = view->primary = true;
    view->nodes[FAILED].redirect = slice_str("10.0.0.2:6379");
    view->nodes[SUCCESSOR].redirect = slice_str("10.0.0.3:6379");
    view->nodes[SUCCESSOR].config_epoch = 7;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = slot < 100 || slot == 200 ? FAILED : CLUSTER_VIEW_SELF;
    atomic_store(&shared.view, view);
    atomic_store(&shared.lease_until_us, UINT64_MAX);
    node = test_node_new(2);
    test_node_shared(node)->cluster = &shared;
    near = test_connect(node, 0);
    far = test_connect(node, 1);
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    free(view);
    return 0;
}

static void follow(void)
{
    view->version++;
    maint_notifications_follow_view(test_worker(node, 1));
    maint_notifications_follow_view(test_worker(node, 0));
    test_node_run(node);
}

static void succeed(void)
{
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (view->slots[slot] == FAILED)
            view->slots[slot] = SUCCESSOR;
    view->nodes[FAILED].successor = SUCCESSOR;
    view->successions = ++view->nodes[FAILED].succession;
}

static void enable_notifications(struct test_client *c)
{
    size_t len;
    TEST_SEND(c, ON);
    const char *replies = test_replies(c, &len);
    assert_true(len > 5);
    assert_string_equal(replies + len - 5, "+OK\r\n");
}

static void subscribers_are_notified_once(void **state)
{
    struct test_client *other = test_connect(node, 1);
    enable_notifications(near);
    enable_notifications(far);
    follow();
    assert_string_equal(test_replies(near, NULL), "");
    succeed();
    follow();
    follow();
    assert_string_equal(test_replies(near, NULL), SMIGRATED(TO, "8\r\n0-99,200"));
    assert_string_equal(test_replies(far, NULL), SMIGRATED(TO, "8\r\n0-99,200"));
    assert_string_equal(test_replies(other, NULL), "");
    TEST_SAYS(far, "PING\r\n", "+PONG\r\n");
}

static void off_and_reset_stop_notifications(void **state)
{
    enable_notifications(near);
    enable_notifications(far);
    TEST_SAYS(near, "CLIENT MAINT_NOTIFICATIONS OFF\r\n", "+OK\r\n");
    TEST_SAYS(far, "RESET\r\n", "+RESET\r\n");
    succeed();
    follow();
    assert_string_equal(test_replies(near, NULL), "");
    assert_string_equal(test_replies(far, NULL), "");
}

/* The addresses depend on the client's address, as for MOVED. */
static void addresses_depend_on_the_client(void **state)
{
    view->nodes[SUCCESSOR].redirect_ip4 = slice_str("8.0.0.3:1");
    enable_notifications(near);
    succeed();
    follow();
    assert_string_equal(test_replies(near, NULL), SMIGRATED("9\r\n8.0.0.3:1", "8\r\n0-99,200"));
}

/* The message would be too long to be useful. */
static void fragmented_slots_are_not_sent(void **state)
{
    enable_notifications(near);
    succeed();
    for (unsigned slot = 0; slot < SLOTS; slot += 2)
        view->slots[slot] = SUCCESSOR;
    follow();
    assert_string_equal(test_replies(near, NULL), "");
}

static void unknown_without_cluster_or_resp3(void **state)
{
    TEST_SAYS(near, "CLIENT MAINT_NOTIFICATIONS ON\r\n", UNKNOWN);
    enable_notifications(near);
    TEST_SAYS(near, "CLIENT MAINT_NOTIFICATIONS x\r\nCLIENT MAINT_NOTIFICATIONS ON x\r\n",
              "-ERR syntax error\r\n-ERR syntax error\r\n");
    TEST_SAYS(near, "CLIENT MAINT_NOTIFICATIONS ON x y\r\n", "-ERR syntax error\r\n");
    test_node_shared(node)->cluster = NULL;
    TEST_SAYS(near, "CLIENT MAINT_NOTIFICATIONS ON\r\n", UNKNOWN);
}

static void clients_that_go_meanwhile(void **state)
{
    struct test_client *many[200];
    for (size_t i = 0; i < 200; i++)
        enable_notifications(many[i] = test_connect(node, 0));
    succeed();
    view->version++;
    maint_notifications_follow_view(test_worker(node, 0));
    for (size_t i = 0; i < 200; i += 2)
        test_send(many[i], "QUIT\r\n", 6);
    test_node_run(node);
    for (size_t i = 1; i < 200; i += 2)
        assert_string_equal(test_replies(many[i], NULL), SMIGRATED(TO, "8\r\n0-99,200"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(subscribers_are_notified_once, setup, teardown),
        cmocka_unit_test_setup_teardown(off_and_reset_stop_notifications, setup, teardown),
        cmocka_unit_test_setup_teardown(addresses_depend_on_the_client, setup, teardown),
        cmocka_unit_test_setup_teardown(fragmented_slots_are_not_sent, setup, teardown),
        cmocka_unit_test_setup_teardown(unknown_without_cluster_or_resp3, setup, teardown),
        cmocka_unit_test_setup_teardown(clients_that_go_meanwhile, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
