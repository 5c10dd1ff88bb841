/* Redirections against views made by hand. Slots of the keys: a 15495, b 3300, {a}1 15495. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "blocking.h"
#include "claim.h"
#include "cluster_view.h"
#include "exec_worker.h"
#include "follow_view.h"
#include "test_node.h"

#define SLOT_A 15495
#define SLOT_B 3300

enum { OTHER = 2, THIRD = 3, NODES = 4 };

struct fixture {
    struct cluster_shared shared;
    struct cluster_view *view;
    struct test_node *node;
    struct test_client *client;
};

static void name_node(struct cluster_view *view, unsigned index, const char *redirect)
{
    view->nodes[index].redirect = slice_from(redirect, strlen(redirect));
}

/* Slot a is ours, slot b another node's, nothing moves. */
static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    char *text;
    f->view = cluster_view_alloc(NODES, 1, 0, &text);
    f->view->version = 1;
    f->view->ok = true;
    f->view->primary = true;
    f->view->self_primary = CLUSTER_VIEW_SELF;
    f->view->slots[SLOT_A] = CLUSTER_VIEW_SELF;
    f->view->slots[SLOT_B] = OTHER;
    name_node(f->view, CLUSTER_VIEW_SELF, "10.0.0.1:6379");
    name_node(f->view, OTHER, "10.0.0.2:6379");
    name_node(f->view, THIRD, "10.0.0.3:6379");
    atomic_store(&f->shared.view, f->view);
    atomic_store(&f->shared.lease_until_us, UINT64_MAX);
    f->node = test_node_new(1);
    test_node_shared(f->node)->cluster = &f->shared;
    f->client = test_connect(f->node, 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    test_node_free(f->node);
    free(f->view);
    free(f);
    return 0;
}

static void moves(struct fixture *f, uint16_t slot, unsigned entry, uint16_t peer)
{
    f->view->slots[slot] = (uint16_t)entry;
    f->view->moves[0] = (struct cluster_view_move){slot, peer};
}

/* Which keys its patterns stand for cannot be known, so other nodes may have them. */
static void test_sort_names_its_keys(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->client, "SORT a BY w*\r\n",
              "-ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may "
              "be in different slots.\r\n");
    TEST_SAYS(f->client, "SORT_RO a GET #\r\n", "*0\r\n"); /* the elements themselves */
    TEST_SAYS(f->client, "SORT_RO a GET # GET w*\r\n",
              "-ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may "
              "be in different slots.\r\n");
    TEST_SAYS(f->client, "SORT a BY nosort STORE {a}1\r\n", ":0\r\n");
    TEST_SAYS(f->client, "SORT a STORE b\r\n",
              "-CROSSSLOT Keys in request don't hash to the same slot\r\n");
}

static void test_own_slots_are_served(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->client, "SET a 1\r\nGET a\r\nMGET a {a}1\r\n",
              "+OK\r\n$1\r\n1\r\n*2\r\n$1\r\n1\r\n$-1\r\n");
    TEST_SAYS(f->client, "PING\r\n", "+PONG\r\n");
}

static void test_others_are_moved(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->client, "GET b\r\nSET b 1\r\n",
              "-MOVED 3300 10.0.0.2:6379\r\n-MOVED 3300 10.0.0.2:6379\r\n");
}

static void test_one_slot_at_a_time(void **state)
{
    struct fixture *f = *state;
    static const char crossing[] = "-CROSSSLOT Keys in request don't hash to the same slot\r\n";
    TEST_SAYS(f->client, "MGET a b\r\n", crossing);
    TEST_SAYS(f->client, "MSET b 1 a 1\r\n", crossing);
}

static void test_slots_of_nobody(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->client, "GET c\r\n", "-CLUSTERDOWN Hash slot not served\r\n");
    /* The first key decides, before the second is looked at. */
    TEST_SAYS(f->client, "MGET c a\r\n", "-CLUSTERDOWN Hash slot not served\r\n");
}

static void test_cluster_down(void **state)
{
    struct fixture *f = *state;
    f->view->ok = false;
    TEST_SAYS(f->client, "GET a\r\nPING\r\n", "-CLUSTERDOWN The cluster is down\r\n+PONG\r\n");
    test_node_config(f->node, "cluster-allow-reads-when-down", "yes");
    TEST_SAYS(f->client, "GET a\r\n", "$-1\r\n");
    TEST_SAYS(f->client, "SET a 1\r\n",
              "-CLUSTERDOWN The cluster is down and only accepts read commands\r\n");
}

/* Checks a part of the error of redis.pcall(arguments). */
static void script_fails(struct fixture *f, const char *arguments, const char *part)
{
    char request[256];
    snprintf(request, sizeof(request),
             "EVAL \"return redis.pcall(%s).err:find('%s') ~= nil\" 0\r\n", arguments, part);
    test_send(f->client, request, strlen(request));
    assert_string_equal(test_replies(f->client, NULL), ":1\r\n");
}

static void test_script_errors_follow_the_cause(void **state)
{
    struct fixture *f = *state;
    const char *remote = "non local key", *down = "a command while the cluster is down";
    script_fails(f, "'GET', 'b'", remote);
    script_fails(f, "'GET', 'c'", "slot not served");
    script_fails(f, "'MGET', 'a', 'b'", "the same slot");
    TEST_SAYS(f->client, "SET a 1\r\n", "+OK\r\n");
    moves(f, SLOT_A, CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING, THIRD);
    script_fails(f, "'MGET', 'a', '{a}1'", "rehashing");
    f->view->ok = false;
    script_fails(f, "'GET', 'a'", down);
    test_node_config(f->node, "cluster-allow-reads-when-down", "yes");
    script_fails(f, "'SET', 'a', 1", "down and readonly");
    f->view->ok = true;
    atomic_store(&f->shared.site_read_only, true);
    script_fails(f, "'GET', 'a'", "^TRYAGAIN The standby");
    name_node(f->view, OTHER, "standby-2.example:6379");
    script_fails(f, "'GET', 'b'", remote);
    test_node_config(f->node, "site-standby-clients", "redirect");
    script_fails(f, "'GET', 'a'", remote);
}

static void test_a_dead_control_plane_is_a_cluster_down(void **state)
{
    struct fixture *f = *state;
    atomic_store(&f->shared.lease_until_us, 0);
    TEST_SAYS(f->client, "GET a\r\n", "-CLUSTERDOWN The cluster is down\r\n");
}

static void test_a_migrating_slot_asks_for_what_is_gone(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->client, "SET a 1\r\n", "+OK\r\n");
    moves(f, SLOT_A, CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING, THIRD);
    TEST_SAYS(f->client, "GET a\r\n", "$1\r\n1\r\n");
    TEST_SAYS(f->client, "GET {a}1\r\n", "-ASK 15495 10.0.0.3:6379\r\n");
    TEST_SAYS(f->client, "MGET a {a}1\r\n",
              "-TRYAGAIN Multiple keys request during rehashing of slot\r\n");
    TEST_SAYS(f->client, "MGET {a}2 {a}1\r\n", "-ASK 15495 10.0.0.3:6379\r\n");
}

static void test_an_importing_slot_serves_who_asks(void **state)
{
    struct fixture *f = *state;
    moves(f, SLOT_B, OTHER | CLUSTER_VIEW_IMPORTING, OTHER);
    TEST_SAYS(f->client, "SET b 1\r\n", "-MOVED 3300 10.0.0.2:6379\r\n");
    TEST_SAYS(f->client, "ASKING\r\nSET b 1\r\n", "+OK\r\n+OK\r\n");
    TEST_SAYS(f->client, "GET b\r\n", "-MOVED 3300 10.0.0.2:6379\r\n"); /* once only */
    TEST_SAYS(f->client, "ASKING\r\nMGET b {b}1\r\n",
              "+OK\r\n-TRYAGAIN Multiple keys request during rehashing of slot\r\n");
    TEST_SAYS(f->client, "ASKING\r\nMGET b b\r\n", "+OK\r\n*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
    TEST_SAYS(f->client, "ASKING\r\nMULTI\r\nGET b\r\nGET b\r\nEXEC\r\nGET b\r\n",
              "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$1\r\n1\r\n$1\r\n1\r\n-MOVED 3300 "
              "10.0.0.2:6379\r\n");
}

/* What a script calls is asked for like the script itself, in its first run and in later ones. */
static void test_scripts_of_who_asks(void **state)
{
    struct fixture *f = *state;
    moves(f, SLOT_B, OTHER | CLUSTER_VIEW_IMPORTING, OTHER);
    for (int i = 0; i < 2; i++)
        TEST_SAYS(f->client, "ASKING\r\nEVAL \"return redis.call('APPEND',KEYS[1],'x')\" 1 b\r\n",
                  i == 0 ? "+OK\r\n:1\r\n" : "+OK\r\n:2\r\n");
    TEST_SAYS(f->client,
              "ASKING\r\nMULTI\r\nEVAL \"return redis.call('GET',KEYS[1])\" 1 b\r\nEXEC\r\n",
              "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$2\r\nxx\r\n");
    TEST_SAYS(f->client, "EVAL \"return 1\" 1 b\r\n", "-MOVED 3300 10.0.0.2:6379\r\n");
}

#define SLOW                                                                              \
    "EVAL \"if ARGV[2] then redis.call('SET', KEYS[1], 5) end for i = 1, ARGV[1] do end " \
    "return redis.call('INCR', KEYS[1])\" 1 a "

/* While a script runs, its slot goes to another node. */
static const char *run_overtaken(struct fixture *f, const char *text)
{
    f->view->slots[SLOT_A] = CLUSTER_VIEW_SELF;
    test_stream_push(f->client->stream, text, strlen(text));
    test_lcore_run(f->node, 0);
    assert_true(test_is_waiting(f->client));
    f->view->slots[SLOT_A] = OTHER;
    test_node_run(f->node);
    return test_replies(f->client, NULL);
}

/* One that has changed nothing is redirected as a whole; one that has runs to its end. In its first
 * run each has the whole keyspace, later its keys. */
static void test_scripts_whose_slot_goes(void **state)
{
    struct fixture *f = *state;
    test_node_job_budget(f->node, 0);
    for (int i = 0; i < 2; i++) {
        assert_string_equal(run_overtaken(f, SLOW "3000000\r\n"), "-MOVED 15495 10.0.0.2:6379\r\n");
        assert_string_equal(run_overtaken(f, SLOW "3000000 1\r\n"), ":6\r\n");
        f->view->slots[SLOT_A] = CLUSTER_VIEW_SELF;
        TEST_SAYS(f->client, "DEL a\r\n", ":1\r\n");
    }
}

static void test_transactions(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->client, "MULTI\r\nSET b 1\r\nEXEC\r\n",
              "+OK\r\n-MOVED 3300 10.0.0.2:6379\r\n-EXECABORT Transaction discarded because of "
              "previous errors.\r\n");
    TEST_SAYS(f->client, "MULTI\r\nSET a 1\r\n", "+OK\r\n+QUEUED\r\n");
    f->view->slots[SLOT_A] = OTHER; /* the slot leaves in between */
    TEST_SAYS(f->client, "EXEC\r\nEXEC\r\n",
              "-MOVED 15495 10.0.0.2:6379\r\n-ERR EXEC without MULTI\r\n");
}

/* Each command is at home here, together they are not. */
static void test_transactions_of_several_slots(void **state)
{
    struct fixture *f = *state;
    f->view->slots[SLOT_B] = CLUSTER_VIEW_SELF;
    TEST_SAYS(f->client, "MULTI\r\nSET a 1\r\nSET b 1\r\nEXEC\r\nEXISTS a\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
              "-CROSSSLOT Keys in request don't hash to the same slot\r\n:0\r\n");
    TEST_SAYS(f->client, "MULTI\r\nSET a 1\r\nGET\r\nSET b 1\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n-ERR wrong number of arguments for 'get' command\r\n+QUEUED\r\n"
              "-EXECABORT Transaction discarded because of previous errors.\r\n");
    TEST_SAYS(f->client, "MULTI\r\nSET a 1\r\nSET {a}1 1\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n");
}

static void test_reads_on_a_replica(void **state)
{
    struct fixture *f = *state;
    f->view->primary = false;
    f->view->self_primary = OTHER;
    f->view->slots[SLOT_A] = THIRD;
    TEST_SAYS(f->client, "GET b\r\n", "-MOVED 3300 10.0.0.2:6379\r\n");
    TEST_SAYS(f->client, "READONLY\r\nGET b\r\n", "+OK\r\n$-1\r\n");
    TEST_SAYS(f->client, "GET a\r\n", "-MOVED 15495 10.0.0.3:6379\r\n");
    TEST_SAYS(f->client, "SET b 1\r\n", "-MOVED 3300 10.0.0.2:6379\r\n");
    TEST_SAYS(f->client, "MULTI\r\nGET b\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n");
    TEST_SAYS(f->client, "READWRITE\r\nGET b\r\n", "+OK\r\n-MOVED 3300 10.0.0.2:6379\r\n");
    TEST_SAYS(f->client, "READONLY\r\nRESET\r\nGET b\r\n",
              "+OK\r\n+RESET\r\n-MOVED 3300 10.0.0.2:6379\r\n");
}

/* A replica's GETs take the fast path under the same conditions as admission. */
static void test_pipelined_gets_on_a_replica(void **state)
{
    struct fixture *f = *state;
    const struct burst *burst = &test_worker(f->node, 0)->exec->burst;
    f->view->slots[SLOT_B] = CLUSTER_VIEW_SELF;
    TEST_SAYS(f->client, "SET a 1\r\nSET b 2\r\n", "+OK\r\n+OK\r\n");
    f->view->primary = false;
    f->view->self_primary = f->view->slots[SLOT_B] = OTHER;
    f->view->slots[SLOT_A] = THIRD;
    atomic_store(&test_node_shared(f->node)->follows, true);
    TEST_SAYS(f->client, "GET b\r\n", "-MOVED 3300 10.0.0.2:6379\r\n");
    TEST_SAYS(f->client, "READONLY\r\nGET b\r\nGET b\r\n", "+OK\r\n$1\r\n2\r\n$1\r\n2\r\n");
    assert_true(burst->pass.is_current && burst->pass.traits & TRAIT_READS_KEY);
    TEST_SAYS(f->client, "GET b\r\nGET a\r\nSET b 3\r\n",
              "$1\r\n2\r\n-MOVED 15495 10.0.0.3:6379\r\n-MOVED 3300 10.0.0.2:6379\r\n");
}

/* What was written there a second ago may be missing here. */
static void test_old_copies_are_not_read(void **state)
{
    static const struct repl_view replica = {
        .role = REPL_ROLE_REPLICA, .link = REPL_LINK_CONNECTED, .copied = true};
    static const struct repl_view repointed = {.role = REPL_ROLE_REPLICA};
    struct fixture *f = *state;
    struct repl_shared *repl = &test_node_shared(f->node)->repl;
    f->view->primary = false;
    f->view->self_primary = OTHER;
    assert_null(repl_view_publish(repl, &repointed));
    atomic_store(&repl->incoming.fresh_us, test_worker(f->node, 0)->now_us);
    test_node_config(f->node, "replica-max-lag-ms", "1000");
    TEST_SAYS(f->client, "READONLY\r\nGET b\r\n", "+OK\r\n-MOVED 3300 10.0.0.2:6379\r\n");
    (void)repl_view_publish(repl, &replica);
    test_node_advance(f->node, 1000);
    TEST_SAYS(f->client, "READONLY\r\nGET b\r\n", "+OK\r\n$-1\r\n");
    test_node_advance(f->node, 1);
    TEST_SAYS(f->client, "GET b\r\n", "-MOVED 3300 10.0.0.2:6379\r\n");
    TEST_SAYS(f->client, "PING\r\n", "+PONG\r\n");
    test_node_config(f->node, "replica-max-lag-ms", "0");
    TEST_SAYS(f->client, "GET b\r\n", "$-1\r\n");
    (void)repl_view_publish(repl, NULL);
}

/* Which words are keys is not known then. */
static void test_unbalanced_streams(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(
        f->client, "XREADGROUP GROUP g c STREAMS a b 0 0 0\r\n",
        "-ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be "
        "specified.\r\n");
}

static void test_sharded_channels(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->client, "SSUBSCRIBE b\r\nSPUBLISH b 1\r\n",
              "-MOVED 3300 10.0.0.2:6379\r\n-MOVED 3300 10.0.0.2:6379\r\n");
    TEST_SAYS(f->client, "SSUBSCRIBE a b\r\n",
              "-CROSSSLOT Keys in request don't hash to the same slot\r\n");
    f->view->ok = false; /* cluster-allow-pubsubshard-when-down is yes */
    TEST_SAYS(f->client, "SSUBSCRIBE a\r\n", "*3\r\n$10\r\nssubscribe\r\n$1\r\na\r\n:1\r\n");
    f->view->slots[SLOT_A] = OTHER; /* the slot leaves */
    f->view->version++;
    pubsub_follow_view(test_worker(f->node, 0));
    assert_string_equal(test_replies(f->client, NULL),
                        "*3\r\n$12\r\nsunsubscribe\r\n$1\r\na\r\n:0\r\n");
    TEST_SAYS(f->client, "PING\r\n", "+PONG\r\n");
}

static void test_sharded_channels_in_a_transaction(void **state)
{
    struct fixture *f = *state;
    f->shared.shard_route = CLUSTER_SHARD_DIRECT; /* to no link, and not by a control thread */
    f->view->slots[SLOT_B] = CLUSTER_VIEW_SELF;
    TEST_SAYS(f->client, "MULTI\r\nSPUBLISH b 1\r\nGET a\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
              "-CROSSSLOT Keys in request don't hash to the same slot\r\n");
    /* The channel does not count as a key that has already been migrated. */
    TEST_SAYS(f->client, "SET a 1\r\n", "+OK\r\n");
    moves(f, SLOT_A, CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING, OTHER);
    TEST_SAYS(f->client, "MULTI\r\nSPUBLISH {a}1 1\r\nGET a\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:0\r\n$1\r\n1\r\n");
    /* The subscribers have left with the slot. */
    TEST_SAYS(f->client, "MULTI\r\nSPUBLISH b 1\r\n", "+OK\r\n+QUEUED\r\n");
    f->view->slots[SLOT_B] = OTHER;
    TEST_SAYS(f->client, "EXEC\r\n", "-MOVED 3300 10.0.0.2:6379\r\n");
    /* A replica needs no READONLY, and the cluster may be down. */
    f->view->primary = f->view->ok = false;
    f->view->self_primary = OTHER;
    TEST_SAYS(f->client, "MULTI\r\nSPUBLISH b 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n");
}

static void follow(struct fixture *f)
{
    f->view->version++;
    blocking_follow_view(test_worker(f->node, 0));
    test_node_run(f->node);
}

static void test_clients_that_wait(void **state)
{
    struct fixture *f = *state;
    struct test_client *other = test_connect(f->node, 0);
    TEST_SAYS(f->client, "BLPOP a {a}1 0\r\n", "");
    TEST_SAYS(other, "BLPOP b 0\r\n", "-MOVED 3300 10.0.0.2:6379\r\n");
    moves(f, SLOT_A, CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING, OTHER);
    follow(f);
    assert_string_equal(test_replies(f->client, NULL), "");
    f->view->slots[SLOT_A] = OTHER; /* it has gone */
    follow(f);
    assert_string_equal(test_replies(f->client, NULL), "-MOVED 15495 10.0.0.2:6379\r\n");
    TEST_SAYS(f->client, "PING\r\n", "+PONG\r\n");
    f->view->slots[SLOT_A] = CLUSTER_VIEW_SELF;
    follow(f);
    TEST_SAYS(f->client, "BLPOP a 0\r\n", "");
    f->view->ok = false;
    follow(f);
    assert_string_equal(test_replies(f->client, NULL), "-CLUSTERDOWN The cluster is down\r\n");
    f->view->ok = true;
    follow(f);
    /* The node becomes a replica: who only reads, and may do so here, waits on. */
    TEST_SAYS(f->client, "BLPOP a 0\r\n", "");
    TEST_SAYS(other, "READONLY\r\nXREAD BLOCK 0 STREAMS a 0\r\n", "+OK\r\n");
    f->view->primary = false;
    f->view->self_primary = OTHER;
    f->view->slots[SLOT_A] = OTHER;
    follow(f);
    atomic_store(&test_node_shared(f->node)->follows, true);
    follow(f);
    assert_string_equal(test_replies(f->client, NULL), "-MOVED 15495 10.0.0.2:6379\r\n");
    assert_string_equal(test_replies(other, NULL), "");
    atomic_store(&test_node_shared(f->node)->follows, false);
    TEST_SAYS(f->client, "PING\r\n", "+PONG\r\n");
}

static void test_slots_and_their_keys(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->client, "CLUSTER KEYSLOT a\r\nCLUSTER KEYSLOT x{a}y\r\n", ":15495\r\n:15495\r\n");
    TEST_SAYS(f->client, "CLUSTER COUNTKEYSINSLOT 15495\r\n", ":0\r\n");
    TEST_SAYS(f->client, "MSET a 1 {a}2 2\r\n", "+OK\r\n");
    TEST_SAYS(f->client, "CLUSTER COUNTKEYSINSLOT 15495\r\n", ":2\r\n");
    TEST_SAYS(f->client, "CLUSTER GETKEYSINSLOT 15495 0\r\n", "*0\r\n");
    TEST_SEND(f->client, "CLUSTER GETKEYSINSLOT 15495 10\r\n");
    const char *reply = test_replies(f->client, NULL);
    assert_non_null(strstr(reply, "*2\r\n"));
    assert_non_null(strstr(reply, "$1\r\na\r\n"));
    assert_non_null(strstr(reply, "$4\r\n{a}2\r\n"));
    TEST_SAYS(f->client, "CLUSTER COUNTKEYSINSLOT 16384\r\n", "-ERR Invalid slot\r\n");
    TEST_SAYS(f->client, "CLUSTER GETKEYSINSLOT 1 -1\r\n",
              "-ERR Invalid slot or number of keys\r\n");
}

/* "RPUSH b k0 … k(count - 1)", or EXISTS, without the b; each key has the tag {b}, but for the odd
 * one, which is "a". */
static void send_many(struct test_client *client, bool push, int count, int odd)
{
    size_t size = 64 + (size_t)count * 32;
    char *text = malloc(size), key[24];
    assert_non_null(text);
    size_t len = (size_t)snprintf(
        text, size, push ? "*%d\r\n$5\r\nRPUSH\r\n$1\r\nb\r\n" : "*%d\r\n$6\r\nEXISTS\r\n",
        count + 1 + push);
    for (int i = 0; i < count; i++) {
        int n = i == odd ? snprintf(key, sizeof(key), "a") : snprintf(key, sizeof(key), "{b}%d", i);
        len += (size_t)snprintf(text + len, size - len, "$%d\r\n%s\r\n", n, key);
    }
    test_send(client, text, len);
    free(text);
}

#define MANY 3000 /* keys: more than are looked at in one go */

static void test_asking_lives_until_a_long_command_runs(void **state)
{
    struct fixture *f = *state;
    moves(f, SLOT_B, OTHER | CLUSTER_VIEW_IMPORTING, OTHER);
    TEST_SAYS(f->client, "ASKING\r\n", "+OK\r\n");
    send_many(f->client, true, 1100, -1);
    assert_string_equal(test_replies(f->client, NULL), ":1100\r\n");
    TEST_SAYS(f->client, "LLEN b\r\n", "-MOVED 3300 10.0.0.2:6379\r\n"); /* once only */
    TEST_SAYS(f->client, "ASKING\r\nMULTI\r\n", "+OK\r\n+OK\r\n");
    send_many(f->client, true, 1100, -1);
    TEST_SAYS(f->client, "EXEC\r\nLLEN b\r\n",
              "+QUEUED\r\n*1\r\n:2200\r\n-MOVED 3300 10.0.0.2:6379\r\n");
}

/* As for a short transaction, the error about the slots takes precedence over EXECABORT. */
static void test_a_long_failed_transaction_checks_its_slots(void **state)
{
    struct fixture *f = *state;
    f->view->slots[SLOT_B] = CLUSTER_VIEW_SELF;
    for (int crosses = 0; crosses < 2; crosses++) {
        TEST_SAYS(f->client, "MULTI\r\n", "+OK\r\n");
        send_many(f->client, true, 1100, -1);
        assert_string_equal(test_replies(f->client, NULL), "+QUEUED\r\n");
        if (crosses)
            TEST_SAYS(f->client, "SET a 1\r\n", "+QUEUED\r\n");
        TEST_SAYS(f->client, "GET\r\n", "-ERR wrong number of arguments for 'get' command\r\n");
        TEST_SAYS(f->client, "EXEC\r\n",
                  crosses ? "-CROSSSLOT Keys in request don't hash to the same slot\r\n"
                          : "-EXECABORT Transaction discarded because of previous errors.\r\n");
        TEST_SAYS(f->client, "EXISTS b\r\nEXEC\r\n", ":0\r\n-ERR EXEC without MULTI\r\n");
    }
}

static void hold_granted(void *arg)
{
    *(bool *)arg = true;
}

/* Another's exclusive claim on a key, as MIGRATE's. */
struct hold {
    struct ks *ks;
    struct claim *claim;
    bool granted;
};

static void hold_begin(struct hold *h, struct fixture *f, const char *name, bool reads)
{
    struct key key = key_of(slice_from(name, strlen(name)));
    *h = (struct hold){.ks = test_worker(f->node, 0)->ks, .claim = claim_new(1)};
    claim_add_key(h->claim, &key, true);
    claim_show(h->claim);
    ks_claim_let_read(h->ks, h->claim, reads);
    assert_true(ks_claim(h->ks, h->claim, hold_granted, &h->granted));
}

static void hold_end(struct hold *h, struct fixture *f)
{
    ks_claim_release(h->ks, h->claim);
    claim_free(h->claim);
    test_node_run(f->node);
}

static void test_asking_lives_until_a_busy_key_is_free(void **state)
{
    struct fixture *f = *state;
    struct hold h;
    moves(f, SLOT_B, OTHER | CLUSTER_VIEW_IMPORTING, OTHER);
    hold_begin(&h, f, "b", false);
    TEST_SAYS(f->client, "ASKING\r\nSET b 1\r\nGET b\r\n", "+OK\r\n");
    assert_true(test_is_waiting(f->client));
    hold_end(&h, f);
    assert_string_equal(test_replies(f->client, NULL), "+OK\r\n-MOVED 3300 10.0.0.2:6379\r\n");
}

/* What is just being moved is neither here nor there: commands wait, and are sent after it. */
static void test_a_key_on_its_way_is_waited_for(void **state)
{
    struct fixture *f = *state;
    struct ks *ks = test_worker(f->node, 0)->ks;
    struct key key = key_of(slice_str("a"));
    struct hold h;
    struct test_client *exec = test_connect(f->node, 0), *tracks = test_connect(f->node, 0);
    TEST_SEND(tracks, "HELLO 3\r\nCLIENT TRACKING on\r\n");
    (void)test_replies(tracks, NULL);
    TEST_SAYS(f->client, "SET a 1\r\nSET {a}1 1\r\n", "+OK\r\n+OK\r\n");
    moves(f, SLOT_A, CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING, THIRD);
    hold_begin(&h, f, "a", false);
    ks_claim_enter(ks, h.claim, 1700000000000);
    while (!ks_claim_open(ks, h.claim, 64))
        ;
    ks_claim_leave(ks);
    TEST_SAYS(f->client, "GET {a}1\r\nGET {a}2\r\n", "$1\r\n1\r\n-ASK 15495 10.0.0.3:6379\r\n");
    TEST_SAYS(f->client, "GET a\r\n", "");
    TEST_SAYS(exec, "MULTI\r\nGET a\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n");
    TEST_SAYS(tracks, "GET a\r\n", ""); /* and has not begun: it would hear that the key goes */
    ks_claim_enter(ks, h.claim, 1700000000000);
    assert_true(ks_delete(ks, &key));
    while (!ks_claim_close(ks, h.claim, 64))
        ;
    ks_claim_leave(ks);
    hold_end(&h, f);
    assert_string_equal(test_replies(f->client, NULL), "-ASK 15495 10.0.0.3:6379\r\n");
    assert_string_equal(test_replies(exec, NULL), "-ASK 15495 10.0.0.3:6379\r\n");
    assert_string_equal(test_replies(tracks, NULL), "-ASK 15495 10.0.0.3:6379\r\n");
}

/* Others' commands between the pieces of a check of many keys. */
static void assert_in_pieces(struct fixture *f, int odd, const char *want)
{
    struct test_client *other = test_connect(f->node, 0);
    test_node_job_budget(f->node, 0);
    send_many(f->client, false, MANY, odd);
    test_node_job_budget(f->node, 1000);
    assert_string_equal(test_replies(f->client, NULL), want);
    TEST_SAYS(other, "PING\r\n", "+PONG\r\n");
}

static void test_many_keys_are_checked_in_pieces(void **state)
{
    struct fixture *f = *state;
    static const char crossing[] = "-CROSSSLOT Keys in request don't hash to the same slot\r\n";
    static const char moved[] = "-MOVED 3300 10.0.0.2:6379\r\n";
    static const char again[] = "-TRYAGAIN Multiple keys request during rehashing of slot\r\n";
    assert_in_pieces(f, -1, moved);
    assert_in_pieces(f, 1, crossing);
    assert_in_pieces(f, MANY - 1, moved); /* what is far behind comes after that */
    f->view->slots[SLOT_B] = CLUSTER_VIEW_SELF;
    assert_in_pieces(f, -1, ":0\r\n");
    assert_in_pieces(f, MANY - 1, crossing);
    assert_in_pieces(f, 0, crossing);
    moves(f, SLOT_B, CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING, THIRD);
    assert_in_pieces(f, -1, "-ASK 3300 10.0.0.3:6379\r\n");
    f->view->slots[SLOT_B] = CLUSTER_VIEW_SELF;
    TEST_SAYS(f->client, "SET {b}2999 1\r\n", "+OK\r\n");
    moves(f, SLOT_B, CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING, THIRD);
    assert_in_pieces(f, -1, again); /* the last one is here */
    moves(f, SLOT_B, OTHER | CLUSTER_VIEW_IMPORTING, OTHER);
    TEST_SAYS(f->client, "ASKING\r\n", "+OK\r\n");
    assert_in_pieces(f, -1, again);
}

/* In MULTI the command is queued by its first keys, EXEC looks at all. */
static void test_many_keys_in_a_transaction(void **state)
{
    struct fixture *f = *state;
    static const char crossing[] =
        "+QUEUED\r\n-CROSSSLOT Keys in request don't hash to the same slot\r\n";
    f->view->slots[SLOT_B] = CLUSTER_VIEW_SELF;
    TEST_SAYS(f->client, "MULTI\r\n", "+OK\r\n");
    send_many(f->client, false, MANY, -1);
    TEST_SAYS(f->client, "EXEC\r\nMULTI\r\n", "+QUEUED\r\n*1\r\n:0\r\n+OK\r\n");
    send_many(f->client, false, MANY, MANY - 1);
    TEST_SAYS(f->client, "EXEC\r\n", crossing);
    TEST_SAYS(f->client, "MULTI\r\n", "+OK\r\n");
    send_many(f->client, false, MANY, 1);
    TEST_SAYS(f->client, "EXEC\r\n",
              "-CROSSSLOT Keys in request don't hash to the same slot\r\n"
              "-EXECABORT Transaction discarded because of previous errors.\r\n");
}

static void test_without_a_cluster(void **state)
{
    struct fixture *f = *state;
    test_node_shared(f->node)->cluster = NULL;
    TEST_SAYS(f->client, "GET b\r\n", "$-1\r\n");
    TEST_SAYS(f->client, "MSET a 1 b 2\r\n", "+OK\r\n");
    TEST_SAYS(f->client, "CLUSTER INFO\r\nASKING\r\nREADONLY\r\n",
              "-ERR This instance has cluster support disabled\r\n"
              "-ERR This instance has cluster support disabled\r\n"
              "-ERR This instance has cluster support disabled\r\n");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_own_slots_are_served),
        TEST(test_clients_that_wait),
        TEST(test_sort_names_its_keys),
        TEST(test_others_are_moved),
        TEST(test_one_slot_at_a_time),
        TEST(test_slots_of_nobody),
        TEST(test_cluster_down),
        TEST(test_a_dead_control_plane_is_a_cluster_down),
        TEST(test_a_migrating_slot_asks_for_what_is_gone),
        TEST(test_an_importing_slot_serves_who_asks),
        TEST(test_scripts_of_who_asks),
        TEST(test_scripts_whose_slot_goes),
        TEST(test_script_errors_follow_the_cause),
        TEST(test_transactions),
        TEST(test_transactions_of_several_slots),
        TEST(test_reads_on_a_replica),
        TEST(test_pipelined_gets_on_a_replica),
        TEST(test_old_copies_are_not_read),
        TEST(test_unbalanced_streams),
        TEST(test_sharded_channels),
        TEST(test_sharded_channels_in_a_transaction),
        TEST(test_slots_and_their_keys),
        TEST(test_asking_lives_until_a_long_command_runs),
        TEST(test_a_long_failed_transaction_checks_its_slots),
        TEST(test_asking_lives_until_a_busy_key_is_free),
        TEST(test_a_key_on_its_way_is_waited_for),
        TEST(test_many_keys_are_checked_in_pieces),
        TEST(test_many_keys_in_a_transaction),
        TEST(test_without_a_cluster),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
