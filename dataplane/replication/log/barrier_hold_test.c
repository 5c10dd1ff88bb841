/* Writes that stand still between two orders of a control thread, which the test plays. */
#include "barrier_hold.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <cmocka.h>
#include "claim.h"
#include "pause.h"
#include "qsbr.h"
#include "repl_log.h"

static struct node node;
static struct worker worker;
static struct keyspace *keyspace;
static struct mailbox control;
static unsigned held, released;

static void on_held(struct mail *mail, void *receiver)
{
    held++;
}

static void on_released(struct mail *mail, void *receiver)
{
    released++;
}

static int setup(void **state)
{
    config_publish(config_new());
    qsbr_register();
    keyspace = keyspace_new((const struct object_ops *const[OBJ_TYPES]){0}, 1);
    node = (struct node){.lcore_count = 1, .workers = {&worker}};
    node.repl_log = repl_log_new(keyspace);
    worker = (struct worker){.node = &node, .ks = ks_new(keyspace, 0, 1)};
    held = released = 0;
    assert_true(node.repl_log && worker.ks && mailbox_init(&worker.mailbox) &&
                mailbox_init(&control));
    return 0;
}

static int teardown(void **state)
{
    mailbox_fini(&control);
    mailbox_fini(&worker.mailbox);
    ks_free(worker.ks);
    repl_log_free(node.repl_log);
    keyspace_free(keyspace);
    qsbr_unregister();
    config_unpublish();
    return 0;
}

static void run(void)
{
    for (int i = 0; i < 10; i++) {
        mailbox_run(&worker.mailbox, &worker, 100);
        mailbox_run(&control, NULL, 100);
    }
}

static bool may_write(void)
{
    struct key key = key_of(slice_str("key"));
    bool may = !ks_lock(worker.ks, key.slot) || ks_claim_allows(worker.ks, &key, true);
    ks_unlock(worker.ks, key.slot);
    return may;
}

static void test_held_until_the_end(void **state)
{
    struct barrier_mail hold = {
        .held.run = on_held, .released.run = on_released, .control = &control};
    barrier_hold(&worker, &hold);
    run();
    assert_int_equal(held, 1);
    assert_int_equal(pause_now(&worker), PAUSE_WRITES);
    assert_false(may_write());
    mail_post(hold.lcore, &hold.end);
    run();
    assert_int_equal(released, 1);
    assert_int_equal(pause_now(&worker), PAUSE_NONE);
    assert_true(may_write());
}

static void test_clients_stay_paused(void **state)
{
    struct barrier_mail hold = {
        .held.run = on_held, .released.run = on_released, .control = &control};
    atomic_store(&node.pause_until_us, 1000);
    atomic_store(&node.pause_all, true);
    barrier_hold(&worker, &hold);
    run();
    mail_post(hold.lcore, &hold.end);
    run();
    assert_int_equal(released, 1);
    assert_int_equal(pause_now(&worker), PAUSE_ALL);
}

/* Somebody writes in pieces, so that the hold has to wait; it is given up meanwhile. */
static void test_ended_before_it_began(void **state)
{
    struct barrier_mail hold = {
        .held.run = on_held, .released.run = on_released, .control = &control};
    struct claim *claim = claim_new(1);
    claim_add_slot(claim, key_of(slice_str("key")).slot, true);
    assert_true(ks_claim(worker.ks, claim, NULL, NULL));
    barrier_hold(&worker, &hold);
    run();
    assert_int_equal(held, 0);
    mail_post(hold.lcore, &hold.end);
    run();
    ks_claim_release(worker.ks, claim);
    claim_free(claim);
    run();
    assert_int_equal(held, 0);
    assert_int_equal(released, 1);
    assert_true(may_write());
}

/* The end of the first is still under way when the second begins. */
static void test_held_again_at_once(void **state)
{
    struct barrier_mail holds[2];
    for (unsigned i = 0; i < 2; i++) {
        holds[i] = (struct barrier_mail){
            .held.run = on_held, .released.run = on_released, .control = &control};
        barrier_hold(&worker, &holds[i]);
        if (i == 0) {
            run();
            mail_post(holds[i].lcore, &holds[i].end);
        }
    }
    run();
    assert_int_equal(held, 2);
    assert_int_equal(released, 1);
    assert_int_equal(pause_now(&worker), PAUSE_WRITES);
    mail_post(holds[1].lcore, &holds[1].end);
    run();
    assert_int_equal(pause_now(&worker), PAUSE_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_held_until_the_end, setup, teardown),
        cmocka_unit_test_setup_teardown(test_clients_stay_paused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_ended_before_it_began, setup, teardown),
        cmocka_unit_test_setup_teardown(test_held_again_at_once, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
