/* MIGRATE: clients that use a key while its slot moves to node 2. */
#include <pthread.h>
#include <semaphore.h>
#include "cluster_view.h"
#include "command.h"
#include "dispatch.h"
#include "qsbr.h"
#include "redirect.h"
#include "migrate_fixture.h"

#define SLOT_A 15495
#define TARGET 2

static struct cluster_view *cluster_begin(struct cluster_shared *shared)
{
    char *text;
    struct cluster_view *view = cluster_view_alloc(3, 1, 0, &text);
    view->version = 1;
    view->ok = view->primary = true;
    view->self_primary = CLUSTER_VIEW_SELF;
    view->slots[SLOT_A] = CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING;
    view->moves[0] = (struct cluster_view_move){SLOT_A, TARGET};
    view->nodes[CLUSTER_VIEW_SELF].redirect = slice_str("10.0.0.1:6379");
    view->nodes[TARGET].redirect = slice_str("10.0.0.2:7001");
    atomic_store(&shared->view, view);
    atomic_store(&shared->lease_until_us, UINT64_MAX);
    test_node_shared(node)->cluster = shared;
    return view;
}

/* Waits in real time for the RCU grace period that precedes the first value. */
static void wait_for_target(unsigned count)
{
    for (unsigned i = 0; targets.count < count && i < 100000; i++) {
        usleep(100);
        test_node_advance(node, 1);
        test_node_run(node);
    }
    assert_int_equal(targets.count, count);
}

/* Waits in real time for the RCU grace period that follows the deletion. */
static void wait_for_reply(const char *want)
{
    char got[128] = "";
    for (unsigned i = 0; got[0] == '\0' && i < 100000; i++) {
        usleep(100);
        test_node_advance(node, 1);
        test_node_run(node);
        snprintf(got, sizeof(got), "%s", test_replies(client, NULL));
    }
    assert_string_equal(got, want);
}

static void test_waiting_clients_get_ask(void **state)
{
    struct cluster_shared shared = {};
    SAYS("SET a hello", OK);
    struct cluster_view *view = cluster_begin(&shared);
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    TEST_SAYS(other, "APPEND a x\r\n", "");
    wait_for_target(1);
    accept_it(0);
    assert_sent(0, SELECT_0 "*4\r\n$14\r\nRESTORE-ASKING\r\n$1\r\na\r\n$1\r\n0\r\n$17\r\n",
                HELLO_LEN, "\r\n");
    struct test_client *third = test_connect(node, 0), *fourth = test_connect(node, 0);
    TEST_SAYS(third, "GET a\r\nSET a 1\r\n", "$5\r\nhello\r\n");
    TEST_SAYS(fourth, "MULTI\r\nGET a\r\nSET a 1\r\nEXEC\r\n", OK "+QUEUED\r\n+QUEUED\r\n");
    answer(0, "+OK\r\n+OK\r\n");
    wait_for_reply(OK);
    static const char ask[] = "-ASK 15495 10.0.0.2:7001\r\n";
    assert_string_equal(test_replies(other, NULL), ask);
    assert_string_equal(test_replies(third, NULL), ask);
    assert_string_equal(test_replies(fourth, NULL), ask);
    TEST_SAYS(fourth, "EXEC\r\nMULTI\r\n", "-ERR EXEC without MULTI\r\n" OK);
    SAYS("GET a", ask);
    SAYS("DBSIZE", ":0\r\n");
    test_node_shared(node)->cluster = NULL;
    free(view);
}

/* MIGRATE waits for a long script that has claimed all keys. */
static void test_a_script_has_the_key(void **state)
{
    static const char script[] =
        "EVAL \"redis.call('SET', KEYS[1], 'hello') for i = 1, 3e7 do end\""
        " 1 a\r\n";
    struct cluster_shared shared = {};
    SAYS("SET a old", OK);
    struct cluster_view *view = cluster_begin(&shared);
    test_stream_push(other->stream, script, strlen(script));
    for (unsigned i = 0; i < 20; i++)
        test_lcore_run(node, 0);
    assert_true(test_is_waiting(other));
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    wait_for_target(1);
    assert_false(test_is_waiting(other));
    accept_it(0);
    assert_sent(0, SELECT_0 "*4\r\n$14\r\nRESTORE-ASKING\r\n$1\r\na\r\n$1\r\n0\r\n$17\r\n",
                HELLO_LEN, "\r\n");
    answer(0, "+OK\r\n+OK\r\n");
    wait_for_reply(OK);
    test_node_shared(node)->cluster = NULL;
    free(view);
}

/* Simulates an lcore that passes redirect_check() while the key is still here, but reaches the
 * handler only after the key has moved. It runs GET (lock-free) and SET (locking). */
struct late_reader {
    pthread_t thread;
    sem_t checked, go;
    struct call calls[2];
    struct slice words[5];
    struct reply reply;
    struct outbuf out;
};

static void *late_reader_run(void *arg)
{
    struct late_reader *r = arg;
    char text[REDIRECT_TEXT_SIZE];
    qsbr_register();
    for (unsigned i = 0; i < 2; i++)
        CHECK(redirect_check(&r->calls[i], text) && r->calls[i].verdict == CALL_DONE);
    sem_post(&r->checked);
    sem_wait(&r->go);
    for (unsigned i = 0; i < 2; i++) {
        command_run(&r->calls[i]);
        if (r->calls[i].ks->met_claim)
            r->calls[i].verdict = CALL_NEEDS_CLAIM;
        r->calls[i].ks->met_claim = false;
    }
    qsbr_unregister();
    return NULL;
}

static void late_reader_start(struct late_reader *r, struct session *s, struct key *key)
{
    memset(r, 0, sizeof(*r));
    r->words[0] = slice_str("GET");
    r->words[1] = slice_str("a");
    r->words[2] = slice_str("SET");
    r->words[3] = slice_str("a");
    r->words[4] = slice_str("lost");
    outbuf_init(&r->out);
    r->reply = s->reply;
    r->reply.out = &r->out;
    for (unsigned i = 0; i < 2; i++)
        r->calls[i] = (struct call){.worker = s->worker,
                                    .session = s,
                                    .ks = s->worker->ks,
                                    .reply = &r->reply,
                                    .command = command_lookup(slice_str(i ? "set" : "get")),
                                    .argv = &r->words[i * 2],
                                    .argc = i ? 3 : 2,
                                    .keys = key,
                                    .key_count = 1};
    sem_init(&r->checked, 0, 0);
    sem_init(&r->go, 0, 0);
    assert_int_equal(pthread_create(&r->thread, NULL, late_reader_run, r), 0);
    sem_wait(&r->checked);
}

/* MIGRATE completes only when no lcore can still assume that the key is here. Until then, its claim
 * blocks such commands. */
static void test_commands_past_the_redirect_check(void **state)
{
    struct cluster_shared shared = {};
    struct late_reader r;
    struct test_client *reader = test_connect(node, 1);
    struct key key = key_of(slice_str("a"));
    SAYS("SET a hello", OK);
    struct cluster_view *view = cluster_begin(&shared);
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    wait_for_target(1);
    accept_it(0);
    late_reader_start(&r, reader->stream->stream.user, &key);
    answer(0, "+OK\r\n+OK\r\n");
    for (unsigned i = 0; i < 100; i++) {
        usleep(100);
        test_node_advance(node, 1);
        test_node_run(node);
    }
    bool waits = test_is_waiting(client);
    uint64_t count = ks_count(test_worker(node, 0)->ks->shared);
    sem_post(&r.go);
    pthread_join(r.thread, NULL);
    outbuf_clear(&r.out);
    assert_true(waits);
    assert_int_equal(count, 0);
    assert_int_equal(r.calls[0].verdict, CALL_NEEDS_CLAIM);
    assert_int_equal(r.calls[1].verdict, CALL_NEEDS_CLAIM);
    assert_int_equal(ks_count(test_worker(node, 0)->ks->shared), 0);
    wait_for_reply(OK);
    TEST_SAYS(reader, "GET a\r\n", "-ASK 15495 10.0.0.2:7001\r\n");
    test_node_shared(node)->cluster = NULL;
    free(view);
}

/* ---- confirmation by the target's replicas ---- */

#define REQUEST(argc, words) "*" argc "\r\n$14\r\nRESTORE-ASKING\r\n$1\r\na\r\n$1\r\n0\r\n" words
#define CONFIRM REQUEST("6", "$0\r\n\r\n$7\r\nCONFIRM\r\n$3\r\n750\r\n")
#define DISCARD REQUEST("5", "$0\r\n\r\n$7\r\nDISCARD\r\n")

/* Runs MIGRATE until the target has accepted the key and owes the reply to CONFIRM. */
static struct cluster_view *confirmation_begin(struct cluster_shared *shared)
{
    SAYS("SET a hello", OK);
    struct cluster_view *view = cluster_begin(shared);
    view->nodes[TARGET].confirms = true;
    SEND("MIGRATE 10.0.0.2 7001 \"\" 0 1000 KEYS a {a}absent");
    wait_for_target(1);
    accept_it(0);
    assert_sent(0, SELECT_0 REQUEST("4", "$17\r\n"), HELLO_LEN, "\r\n" CONFIRM);
    answer(0, OK OK);
    assert_client_waits();
    TEST_SAYS(other, "GET a\r\n", "$5\r\nhello\r\n");
    return view;
}

static void confirmation_end(struct cluster_view *view, const char *key_count)
{
    SAYS("DBSIZE", key_count);
    test_node_shared(node)->cluster = NULL;
    free(view);
}

static void test_confirmed_keys_are_deleted(void **state)
{
    struct cluster_shared shared = {};
    struct cluster_view *view = confirmation_begin(&shared);
    answer(0, OK);
    wait_for_reply(OK);
    confirmation_end(view, ":0\r\n");
}

static void test_target_without_confirmation(void **state)
{
    struct cluster_shared shared = {};
    struct cluster_view *view = confirmation_begin(&shared);
    answer(0, "-ERR syntax error\r\n");
    wait_for_reply(OK);
    confirmation_end(view, ":0\r\n");
}

static void test_unconfirmed_keys_are_discarded(void **state)
{
    struct cluster_shared shared = {};
    struct cluster_view *view = confirmation_begin(&shared);
    answer(0, "-NOREPLICAS late\r\n");
    assert_sent(0, DISCARD, 0, "");
    assert_client_waits();
    answer(0, OK);
    wait_for_reply("-ERR Target instance replied with error: NOREPLICAS late\r\n");
    confirmation_end(view, ":1\r\n");
}

static void test_target_dies_before_it_confirms(void **state)
{
    struct cluster_shared shared = {};
    struct cluster_view *view = confirmation_begin(&shared);
    test_node_advance(node, 1000);
    wait_for_reply("-IOERR error or timeout reading to target instance\r\n");
    confirmation_end(view, ":1\r\n");
}

static void test_refused_with_synchronous_replication(void **state)
{
    struct cluster_shared shared = {.sync_lease_until_us = UINT64_MAX};
    SAYS("SET a hello", OK);
    struct cluster_view *view = cluster_begin(&shared);
    view->sync.holds = true;
    SAYS("MIGRATE 10.0.0.2 7001 {a}absent 0 1000", "+NOKEY\r\n");
    view->sync.strict = true;
    SAYS("MIGRATE 10.0.0.2 7001 a 0 1000",
         "-ERR MIGRATE needs the option COPY in a shard with sync-replication yes, because moved "
         "keys could be lost. Move slots with CLUSTER MIGRATESLOTS\r\n");
    SAYS("MIGRATE 10.0.0.2 7001 {a}absent 0 1000 COPY", "+NOKEY\r\n");
    confirmation_end(view, ":1\r\n");
}

/* Sends MIGRATE with 2,000 missing keys of one slot, and then the given key. */
static void migrate_many(const char *last, const char *want)
{
    static char request[32768];
    int len = sprintf(request, "MIGRATE 10.0.0.2 7001 \"\" 0 1000 KEYS");
    for (int i = 0; i < 2000; i++)
        len += sprintf(request + len, " {a}%d", i);
    len += sprintf(request + len, " %s\r\n", last);
    test_stream_push(client->stream, request, (size_t)len);
    wait_for_reply(want);
}

/* Other commands with so many arguments are time-sliced, and their last keys are checked later. */
static void test_many_keys(void **state)
{
    struct cluster_shared shared = {};
    migrate_many("b", "+NOKEY\r\n");
    struct cluster_view *view = cluster_begin(&shared);
    migrate_many("a", "+NOKEY\r\n");
    migrate_many("b", "-CROSSSLOT Keys in request don't hash to the same slot\r\n");
    test_node_shared(node)->cluster = NULL;
    free(view);
    SAYS("ACL SETUSER u on nopass +@all ~{a}*\r\nAUTH u x", OK OK);
    migrate_many("{a}x", "+NOKEY\r\n");
    migrate_many("b", "-NOPERM No permissions to access a key\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_waiting_clients_get_ask),
        TEST(test_a_script_has_the_key),
        TEST(test_many_keys),
        TEST(test_commands_past_the_redirect_check),
        TEST(test_confirmed_keys_are_deleted),
        TEST(test_target_without_confirmation),
        TEST(test_unconfirmed_keys_are_discarded),
        TEST(test_target_dies_before_it_confirms),
        TEST(test_refused_with_synchronous_replication),
    };
    return cmocka_run_group_tests_name("migrate_cluster", tests, NULL, NULL);
}
