/* A view is confirmed when every lcore has handled its mail. Views published meanwhile are
 * confirmed together. */
#include "cluster_view_ack.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#define LCORES 3

static struct mailbox control, lcores[LCORES];
static struct mailbox *list[LCORES];
static uint64_t versions[8];
static unsigned count;

static void note(void *arg, uint64_t version)
{
    assert_ptr_equal(arg, versions);
    assert_true(count < 8);
    versions[count++] = version;
}

static int setup(void **state)
{
    count = 0;
    assert_true(mailbox_init(&control));
    for (unsigned i = 0; i < LCORES; i++) {
        assert_true(mailbox_init(&lcores[i]));
        list[i] = &lcores[i];
    }
    return 0;
}

static int teardown(void **state)
{
    mailbox_fini(&control);
    for (unsigned i = 0; i < LCORES; i++)
        mailbox_fini(&lcores[i]);
    return 0;
}

static void test_all_have_seen(void **state)
{
    struct cluster_view_ack *s = cluster_view_ack_new(&control, note, versions);
    cluster_view_ack_start(s, list, LCORES);
    cluster_view_ack_request(s, 1);
    for (unsigned i = 0; i < LCORES; i++) {
        assert_int_equal(mailbox_run(&control, NULL, 8), 0);
        assert_int_equal(mailbox_run(&lcores[i], NULL, 8), 1);
    }
    assert_int_equal(mailbox_run(&control, NULL, 8), 1);
    assert_int_equal(count, 1);
    assert_int_equal(versions[0], 1);
    cluster_view_ack_free(s);
}

/* Mail that was sent before a view was published does not confirm that view. */
static void test_later_ones_share_a_round(void **state)
{
    struct cluster_view_ack *s = cluster_view_ack_new(&control, note, versions);
    cluster_view_ack_start(s, list, LCORES);
    cluster_view_ack_request(s, 1);
    (void)mailbox_run(&lcores[0], NULL, 8);
    cluster_view_ack_request(s, 2);
    cluster_view_ack_request(s, 3);
    for (unsigned round = 0; round < 3; round++) {
        for (unsigned i = 0; i < LCORES; i++)
            (void)mailbox_run(&lcores[i], NULL, 8);
        (void)mailbox_run(&control, NULL, 8);
    }
    assert_int_equal(count, 2);
    assert_int_equal(versions[0], 1);
    assert_int_equal(versions[1], 3);
    cluster_view_ack_free(s);
}

static void test_nothing_after_the_end(void **state)
{
    struct cluster_view_ack *s = cluster_view_ack_new(&control, note, versions);
    cluster_view_ack_start(s, list, 0);
    cluster_view_ack_request(s, 1);
    cluster_view_ack_stop(s);
    assert_int_equal(mailbox_run(&control, NULL, 8), 1);
    assert_int_equal(count, 0);
    cluster_view_ack_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_all_have_seen, setup, teardown),
        cmocka_unit_test_setup_teardown(test_later_ones_share_a_round, setup, teardown),
        cmocka_unit_test_setup_teardown(test_nothing_after_the_end, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
