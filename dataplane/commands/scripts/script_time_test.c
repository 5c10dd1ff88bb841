/* Scripts and expiry: the clock is frozen during a run, and a replica does not delete expired keys
 * itself. */
#include "keyspace.h"
#include "one_client.h"
#include "test_log.h"

#define MUCH "for i = 1, 3e7 do end "

/* Sends text without waiting for the command to finish. */
static void start(const char *text)
{
    test_stream_push(client->stream, text, strlen(text));
    for (unsigned i = 0; i < 20; i++)
        test_lcore_run(node, 0);
    assert_true(test_is_waiting(client));
}

/* Tested in the first run, and again when the script is known as clean. */
static void a_key_does_not_expire_half_way(void **state)
{
    for (int i = 0; i < 2; i++) {
        SAYS("set k v px 50", OK);
        start("eval \"local a = redis.call('get', KEYS[1]) " MUCH
              "return {a, redis.call('get', KEYS[1]), redis.call('pttl', KEYS[1])}\" 1 k\r\n");
        test_node_advance(node, 100);
        while (test_is_waiting(client))
            test_lcore_run(node, 0);
        assert_string_equal(test_replies(client, NULL), "*3\r\n$1\r\nv\r\n$1\r\nv\r\n:50\r\n");
        SAYS("get k", NIL);
    }
}

/* The DEL of a key that expired before the script is propagated before the script's writes. */
static void expired_keys_are_propagated(void **state)
{
    struct test_log *log = test_log_new(node);
    SAYS("set k v px 50", OK);
    test_node_advance(node, 100);
    (void)test_log_take(log);
    SAYS("eval \"redis.call('append', KEYS[1], 'x') return redis.call('get', KEYS[1])\" 1 k",
         ONE("x"));
    assert_string_equal(test_log_take(log), "DEL k\nappend k x\n");
    test_log_free(log);
}

static void a_replica_deletes_nothing(void **state)
{
    SAYS("set k v px 50", OK);
    SAYS("eval \"return redis.call('get', KEYS[1])\" 1 k", ONE("v"));
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(test_worker(node, 0)->ks->shared, true);
    test_node_advance(node, 100);
    for (int i = 0; i < 2; i++) {
        SAYS("eval \"return redis.call('get', KEYS[1])\" 1 k", NIL);
        SAYS("eval_ro \"return redis.call('exists', 'k')\" 0", ":0\r\n");
    }
    SAYS("dbsize", ":1\r\n");
}

/* Returns the command's total time in INFO commandstats. */
static uint64_t usec_of(const char *command)
{
    char field[64];
    snprintf(field, sizeof(field), "cmdstat_%s:", command);
    TEST_SEND(client, "INFO commandstats\r\n");
    const char *at = strstr(test_replies(client, NULL), field);
    return at ? strtoull(strstr(at, "usec=") + 5, NULL, 10) : 0;
}

/* Retries, because the process may be descheduled during GET. */
static void commands_take_their_own_time(void **state)
{
    bool own = false;
    SAYS("set k v", OK);
    for (int tries = 0; !own && tries < 10; tries++) {
        uint64_t get_us = usec_of("get"), eval_us = usec_of("eval");
        SAYS("eval \"for i = 1, 1e6 do end return redis.call('get', KEYS[1])\" 1 k", ONE("v"));
        own = usec_of("get") - get_us < (usec_of("eval") - eval_us) / 10;
    }
    assert_true(own);
    uint64_t short_us = usec_of("eval");
    for (int i = 0; i < 100; i++)
        SAYS("eval \"for i = 1, 5000 do end return redis.call('get', KEYS[1])\" 1 k", ONE("v"));
    assert_true(usec_of("eval") - short_us > 100 * 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_key_does_not_expire_half_way, setup, teardown),
        cmocka_unit_test_setup_teardown(expired_keys_are_propagated, setup, teardown),
        cmocka_unit_test_setup_teardown(a_replica_deletes_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(commands_take_their_own_time, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
