/* An import link on a node of two lcores. The test is both the source and the control thread.
 * Slots of the hash tags: {a} 15495 is this node's, {b} 3300 is imported, {c} 7365 is neither. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "apply_run.h"
#include "claim.h"
#include "cluster_view.h"
#include "field_expiry.h"
#include "import.h"
#include "import_mail.h"
#include "job.h"
#include "metrics.h"
#include "persistence_worker.h"
#include "slot_drop.h"
#include "test_log.h"

#define SLOT_A 15495
#define SLOT_B 3300
#define SOURCE "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define NAME "1111111111111111111111111111111111111111"
#define SS "CLUSTER SYNCSLOTS "
#define ESTABLISH SS "ESTABLISH SOURCE " SOURCE " NAME " NAME " SLOTSRANGE 3300 3301"
#define MESSAGE(len, word) "*3\r\n$7\r\nCLUSTER\r\n$9\r\nSYNCSLOTS\r\n$" #len "\r\n" word "\r\n"
#define SAYS(text, want) TEST_SAYS(client, text "\r\n", want)
#define SENDS(text) TEST_SAYS(source, text "\r\n", "")

enum { OTHER = 2 };

static struct cluster_shared shared;
static struct cluster_view *view;
static struct test_node *node;
static struct test_client *client, *source;
static struct test_log *stream;
static struct import_event last;
static char events[4096]; /* since the last expect_events() */

static void on_event(struct mail *mail, void *control)
{
    static const char *const kinds[] = {"establish", "ready", "message", "broken", "ended"};
    struct import_event *event = container_from(mail, struct import_event, mail);
    size_t len = strlen(events);
    memcpy(&last, event, sizeof(last));
    snprintf(events + len, sizeof(events) - len, "%s%s%s;", kinds[event->kind],
             event->text[0] ? " " : "", event->text);
    free(event);
}

/* Time advances, because keys are deleted in time slices. */
static void run(void)
{
    for (unsigned i = 0; i < 300; i++) {
        test_node_advance(node, 1);
        for (unsigned lcore = 0; lcore < 2; lcore++)
            (void)test_lcore_run(node, lcore);
    }
    test_node_run(node);
}

static void cron(int64_t after_ms)
{
    test_node_advance(node, after_ms);
    for (unsigned lcore = 0; lcore < 2; lcore++)
        imports_cron(test_worker(node, lcore));
    run();
}

static void order(enum import_order_kind kind, const char *text)
{
    import_order_post(&last.link, kind, text);
    run();
}

static void expect_events(const char *want)
{
    assert_string_equal(events, want);
    events[0] = '\0';
}

static uint64_t stored_keys(void)
{
    return ks_count(test_worker(node, 0)->ks->shared);
}

static int setup(void **state)
{
    char *text;
    view = cluster_view_alloc(OTHER + 1, 0, 0, &text);
    view->version = 1;
    view->ok = view->primary = true;
    view->self_primary = CLUSTER_VIEW_SELF;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = slot == SLOT_A ? CLUSTER_VIEW_SELF : OTHER;
    view->nodes[OTHER].redirect = slice_str("10.0.0.2:6379");
    atomic_store(&shared.view, view);
    atomic_store(&shared.lease_until_us, UINT64_MAX);
    events[0] = '\0';
    node = test_node_new(2);
    test_node_shared(node)->cluster = &shared;
    test_node_shared(node)->cluster_import = on_event;
    stream = test_log_new(node);
    client = test_connect(node, 0);
    source = test_connect(node, 1);
    return 0;
}

static int teardown(void **state)
{
    test_log_free(stream);
    test_node_free(node);
    free(view);
    return 0;
}

static void link_open(void)
{
    SENDS(ESTABLISH);
    order(IMPORT_ACCEPT, NULL);
    assert_string_equal(test_replies(source, NULL), "+OK\r\n");
    expect_events("establish;ready;");
}

static void succeed(void)
{
    order(IMPORT_SUCCEED, NULL);
    view->slots[SLOT_B] = CLUSTER_VIEW_SELF;
    expect_events("ended;");
}

/* The link has broken for this cause, and the final order leaves nothing behind. */
static void expect_failure(const char *cause, uint64_t own_keys)
{
    run();
    assert_int_equal(last.kind, IMPORT_BROKEN);
    assert_false(last.data_intact);
    if (!strstr(last.text, cause))
        fail_msg("the cause is '%s'", last.text);
    assert_true(test_is_closed(source));
    events[0] = '\0';
    order(IMPORT_FAIL, "x");
    expect_events("ended;");
    assert_int_equal(stored_keys(), own_keys);
    assert_false(slot_moves_any(&test_node_shared(node)->persistence->moves));
    source = test_connect(node, 1);
}

static void an_import_is_hidden_until_it_succeeds(void **state)
{
    SAYS("SET {a} 1", "+OK\r\n");
    (void)test_log_take(stream);
    SENDS(SS "CAPA x slotwire");
    SENDS(ESTABLISH);
    assert_true(last.ours);
    assert_string_equal(last.source, SOURCE);
    assert_string_equal(last.name, NAME);
    assert_int_equal(last.slots[SLOT_B / 64], UINT64_C(3) << (SLOT_B % 64));
    order(IMPORT_ACCEPT, NULL);
    assert_string_equal(test_replies(source, NULL), "+OK json-bloom\r\n");
    SENDS(SS "ACK\r\nMULTI\r\nSET {b}1 x\r\nRPUSH {b}2 y\r\nEXEC\r\nPING\r\n" SS "paused");
    expect_events("establish;ready;message ACK;message PAUSED;");
    assert_int_equal(last.log_offset, repl_log_end(test_node_shared(node)->repl_log));
    SAYS("DBSIZE\r\nKEYS *\r\nCLUSTER COUNTKEYSINSLOT 3300\r\nGET {b}1",
         ":1\r\n*1\r\n$3\r\n{a}\r\n:0\r\n-MOVED 3300 10.0.0.2:6379\r\n");
    for (unsigned i = 0; i < 20; i++)
        SAYS("RANDOMKEY", "$3\r\n{a}\r\n");
    SAYS("DEL {a}\r\nRANDOMKEY", ":1\r\n$-1\r\n");
    order(IMPORT_SEND, "REQUEST-FAILOVER");
    assert_string_equal(test_replies(source, NULL), MESSAGE(16, "REQUEST-FAILOVER"));
    succeed();
    assert_true(test_is_closed(source));
    SAYS("DBSIZE\r\nGET {b}1", ":2\r\n$1\r\nx\r\n");
    assert_string_equal(test_log_take(stream), ESTABLISH "\nSET {b}1 x\nRPUSH {b}2 y\nDEL {a}\n" SS
                                                         "FINISH STATE SUCCESS NAME " NAME "\n");
}

static void a_lost_connection_keeps_the_keys_until_the_final_order(void **state)
{
    link_open();
    SENDS("SET {b}1 x PXAT 5");
    test_stream_reset(source->stream);
    run();
    expect_events("broken The connection to the source was lost;");
    assert_true(last.data_intact);
    assert_int_equal(stored_keys(), 1);
    (void)test_log_take(stream);
    order(IMPORT_FAIL, "why");
    expect_events("ended;");
    assert_int_equal(stored_keys(), 0);
    assert_string_equal(test_log_take(stream),
                        "DEL {b}1\n" SS "FINISH STATE FAILED NAME " NAME " MESSAGE why\n");
}

static void bad_requests_are_refused(void **state)
{
    SAYS(SS "ACK", "-ERR CLUSTER SYNCSLOTS should only be used by slot migration clients\r\n");
    SAYS(SS "ESTABLISH SOURCE " SOURCE " NAME " NAME, "-ERR syntax error\r\n");
    SAYS(SS "ESTABLISH SOURCE " SOURCE " NAME x SLOTSRANGE 1 1", "-ERR syntax error\r\n");
    SAYS(ESTABLISH " 7", "-ERR No end slot for final slot range\r\n");
    SAYS(ESTABLISH " 7 16384", "-ERR Invalid or out of range slot\r\n");
    SAYS(ESTABLISH " 8 7", "-ERR A start slot is greater than its end slot\r\n");
    SAYS(ESTABLISH " 0 3300", "-ERR Slot ranges in migrations overlap\r\n");
    SAYS(ESTABLISH " MORE 1", "-ERR syntax error\r\n");
    expect_events("");
    SAYS(ESTABLISH "\r\nSET {b} 1", "");
    assert_false(last.ours);
    order(IMPORT_REFUSE, "ERR no");
    assert_string_equal(test_replies(client, NULL), "-ERR no\r\n-MOVED 3300 10.0.0.2:6379\r\n");
}

static void the_link_writes_only_to_its_slots(void **state)
{
    static const struct {
        const char *commands, *cause;
    } cases[] = {
        {"SET {a} 2", "'set' for slot 15495"},
        {"MSET {b}1 1 {c} 2", "'mset' for slot 7365"},
        {"FLUSHALL", "'flushall', which is not allowed"},
        {"CONFIG SET hz 1", "'config|set', which is not allowed"},
        {"EVAL x 1 {b}", "'eval', which is not allowed"},
        {"BLPOP {b}1 0", "'blpop', which is not allowed"},
        {"NOSUCH", "unknown or malformed"},
        {"LPUSH {b} 1", "'lpush' failed"},
        {"SELECT 99\r\nSELECT 0\r\nSELECT 16\r\nSET {b} 1", "database 16"},
    };
    SAYS("SET {a} 1", "+OK\r\n");
    for (size_t i = 0; i < count_of(cases); i++) {
        char text[256];
        link_open();
        int len =
            snprintf(text, sizeof(text), "SET {b} x\r\n%s\r\n" SS "PAUSED\r\n", cases[i].commands);
        test_send(source, text, (size_t)len);
        assert_null(strstr(events, "message"));
        expect_failure(cases[i].cause, 1);
    }
    SAYS("GET {a}", "$1\r\n1\r\n");
}

static void a_long_command_that_fails_is_noticed(void **state)
{
    char text[8192];
    int len = sprintf(text, "SET {b} x\r\nRPUSH {b}");
    for (unsigned i = 0; i < 1000; i++)
        len += sprintf(text + len, " %u", i);
    len += sprintf(text + len, "\r\n" SS "PAUSED\r\n");
    link_open();
    test_send(source, text, (size_t)len);
    assert_null(strstr(events, "message"));
    expect_failure("'rpush' failed", 0);
}

static void changes_after_the_snapshot_begin_in_database_0(void **state)
{
    link_open();
    (void)test_log_take(stream);
    SENDS("SELECT 2\r\nSET {b} 2\r\n" SS "SNAPSHOT-EOF\r\nSET {b} 0");
    assert_string_equal(test_log_take(stream), "SELECT 2\nSET {b} 2\nSELECT 0\nSET {b} 0\n");
}

static void only_the_source_expires_imported_keys(void **state)
{
    struct worker *w = test_worker(node, 0);
    link_open();
    SENDS("RPUSH {b}l 1\r\nPEXPIREAT {b}l 5\r\nHSET {b}h f 1\r\nHPEXPIREAT {b}h 5 FIELDS 1 f");
    SENDS("SET {b}gone 1 PXAT 5");
    for (unsigned i = 0; i < 20; i++) {
        test_node_advance(node, 100);
        assert_int_equal(ks_expire_cycle(w->ks, 1000) + field_expiry_cycle(w, 1000), 0);
    }
    SENDS("RPUSH {b}l 2\r\nPERSIST {b}l\r\nHPERSIST {b}h FIELDS 1 f");
    succeed();
    test_node_advance(node, 100);
    assert_int_equal(ks_expire_cycle(w->ks, 1000), 1);
    SAYS("LLEN {b}l\r\nHGET {b}h f\r\nDBSIZE", ":2\r\n$1\r\n1\r\n:2\r\n");
}

static void stale_keys_are_deleted_first(void **state)
{
    view->slots[SLOT_B] = CLUSTER_VIEW_SELF;
    SAYS("RPUSH {b}1 old\r\nRPUSH {b}2 old\r\nPEXPIRE {b}2 1", ":1\r\n:1\r\n:1\r\n");
    view->slots[SLOT_B] = OTHER;
    test_node_advance(node, 10);
    link_open();
    SENDS("RPUSH {b}1 new\r\nRPUSH {b}2 new");
    succeed();
    SAYS("LLEN {b}1\r\nLLEN {b}2", ":1\r\n:1\r\n");
}

static void fill(struct test_client *c, const char *tag, unsigned keys)
{
    char text[1200];
    for (unsigned i = 0; i < keys && !test_is_closed(c); i++)
        test_send(c, text, (size_t)sprintf(text, "SET %s%u x%01000u EX 1000\r\n", tag, i, i));
    (void)test_replies(c, NULL);
}

static void an_import_must_fit_into_maxmemory(void **state)
{
    test_node_config(node, "maxmemory", "1mb");
    fill(client, "{a}", 700);
    link_open();
    fill(source, "{b}", 700);
    expect_failure("out of memory", 700);

    /* Eviction makes room, but only at the expense of the node's own keys. */
    test_node_config(node, "maxmemory-policy", "volatile-random");
    link_open();
    fill(source, "{b}", 3000);
    expect_failure("out of memory", 0);
    fill(client, "{a}", 1000);
    link_open();
    fill(source, "{b}", 300);
    succeed();
    SAYS("CLUSTER COUNTKEYSINSLOT 3300", ":300\r\n");
}

static void large_send(const char *command, size_t len)
{
    char *text = malloc(len + 64);
    size_t at = (size_t)sprintf(text, "*3\r\n$%zu\r\n%s\r\n$4\r\n{b}1\r\n$%zu\r\n", strlen(command),
                                command, len);
    memset(text + at, 'x', len);
    text[at + len] = '\r';
    text[at + len + 1] = '\n';
    test_send(source, text, at + len + 2);
    free(text);
    run();
}

static void one_large_key_does_not_evict_most_keys(void **state)
{
    test_node_config(node, "maxmemory", "1mb");
    test_node_config(node, "maxmemory-policy", "volatile-lru");
    fill(client, "{a}", 700);
    link_open();
    large_send("SET", 1500000);
    expect_failure("eviction", 700);

    static const char *const commands[] = {"APPEND", "RPUSH"};
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    for (size_t i = 0; i < count_of(commands); i++) {
        fill(client, "{a}", 700);
        link_open();
        for (unsigned part = 0; part < 50 && !test_is_closed(source); part++)
            large_send(commands[i], 32768);
        uint64_t own = ks_slot_count(test_worker(node, 0)->ks->shared, SLOT_A);
        assert_in_range(own, 175, 699);
        SENDS("GET {b}1");
        expect_failure("not allowed", own);
    }

    /* A value that is overwritten counts once. */
    fill(client, "{a}", 1000);
    link_open();
    for (unsigned i = 0; i < 50; i++)
        large_send("SET", 32768);
    succeed();
    SAYS("STRLEN {b}1", ":32768\r\n");
}

static uint32_t keys_in(uint16_t slot)
{
    return ks_slot_count(test_worker(node, 0)->ks->shared, slot);
}

static void a_full_cache_takes_more_than_half_its_size(void **state)
{
    test_node_config(node, "maxmemory", "1mb");
    test_node_config(node, "maxmemory-policy", "volatile-lru");
    fill(client, "{a}", 1000);
    link_open();
    fill(source, "{b}", 550);
    succeed();
    assert_int_equal(keys_in(SLOT_B), 550);
}

static void a_volatile_policy_makes_all_the_room_it_can(void **state)
{
    static const char *const policies[] = {"volatile-lru", "volatile-lfu", "volatile-random",
                                           "volatile-ttl", "volatile-s3fifo"};
    test_node_config(node, "maxmemory", "1mb");
    for (size_t i = 0; i < count_of(policies); i++) {
        test_node_config(node, "maxmemory-policy", policies[i]);
        fill(client, "{a}", 1000);
        link_open();
        fill(source, "{b}", 900);
        assert_int_equal(keys_in(SLOT_B), 900);
        assert_in_range(keys_in(SLOT_A), 50, 124);
        if (i + 1 == count_of(policies))
            break;
        SENDS("GET {b}1"); /* ends the import, so that the next policy can start another */
        expect_failure("not allowed", keys_in(SLOT_A));
    }
    succeed();
    assert_int_equal(keys_in(SLOT_B), 900);
}

static void an_allkeys_policy_evicts_what_does_not_fit(void **state)
{
    test_node_config(node, "maxmemory", "1mb");
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    fill(client, "{a}", 1000);
    link_open();
    SENDS("SADD {b}set 1\r\nSADD {b}union 2\r\nRPUSH {b}list 1");
    (void)test_log_take(stream);
    /* The list outgrows the share, and none of its later elements may bring it back. */
    for (unsigned part = 0; part < 50; part++)
        large_send("RPUSH", 32768);
    assert_non_null(strstr(test_log_take(stream), "DEL {b}1\n"));
    SENDS("RPUSH {b}1 x\r\nSORT {b}1 STORE {b}union\r\nSADD {b}union 3\r\nRPUSH {b}list 2");
    assert_int_equal(keys_in(SLOT_B), 2);
    fill(source, "{b}x", 2000);
    assert_in_range(keys_in(SLOT_A), 150, 300);
    assert_in_range(keys_in(SLOT_B), 650, 800);
    assert_true(ks_used_bytes(test_worker(node, 0)->ks->shared) < (1 << 20) + 4096);
    succeed();
    SAYS("EXISTS {b}1 {b}union", ":0\r\n");
}

static void a_flush_breaks_the_import(void **state)
{
    static const char *const flushes[] = {"FLUSHALL\r\n", "FLUSHDB\r\n",
                                          "CLUSTER FLUSHSLOT 3301\r\n"};
    for (size_t i = 0; i < count_of(flushes); i++) {
        link_open();
        SAYS("CLUSTER FLUSHSLOT 3302", "+OK\r\n");
        SENDS("SET {b}1 x\r\n" SS "SNAPSHOT-EOF");
        expect_events("message SNAPSHOT-EOF;");
        test_send(client, flushes[i], strlen(flushes[i]));
        assert_string_equal(test_replies(client, NULL), "+OK\r\n");
        SENDS("SET {b}2 x\r\n" SS "PAUSED");
        expect_failure("flushed", 0);
    }
}

static void the_link_acknowledges_and_times_out(void **state)
{
    link_open();
    cron(2000);
    assert_string_equal(test_replies(source, NULL), "");
    SENDS(SS "ACK\r\n" SS "ACK");
    expect_events("message ACK;");
    cron(1000);
    assert_string_equal(test_replies(source, NULL), MESSAGE(3, "ACK"));
    cron(58000);
    expect_events("");
    cron(2000);
    expect_failure("repl-timeout", 0);
}

static void role_set(bool follows)
{
    atomic_store(&test_node_shared(node)->follows, follows);
    ks_follow(test_worker(node, 0)->ks->shared, follows);
}

/* Leaves a replica with the hidden key of an import that has no link. */
static void demote(void)
{
    link_open();
    SENDS("SET {b}1 x");
    (void)test_log_take(stream);
    role_set(true);
    SENDS("SET {b}2 x");
    expect_events("broken The target has become a replica;");
    order(IMPORT_FAIL, "demoted");
    cron(100);
    expect_events("ended;");
    assert_string_equal(test_log_take(stream), "");
    assert_int_equal(stored_keys(), 1);
    SAYS("DBSIZE", ":0\r\n");
}

static void a_promoted_node_deletes_an_unfinished_import(void **state)
{
    demote();
    role_set(false);
    cron(100);
    expect_events("");
    assert_int_equal(stored_keys(), 0);
    assert_non_null(
        strstr(test_log_take(stream), "DEL {b}1\n" SS "FINISH STATE FAILED NAME " NAME));
}

static void a_promoted_node_keeps_a_committed_import(void **state)
{
    demote();
    bus_slot_set(view->incoming, SLOT_B, true);
    role_set(false);
    cron(100);
    SAYS("DBSIZE", ":1\r\n");
    assert_string_equal(test_log_take(stream), SS "FINISH STATE SUCCESS NAME " NAME "\n");
}

/* A replica without the handover record may be promoted next, so it must not receive FINISH. */
static void a_promoted_node_leaves_an_undecided_import_open(void **state)
{
    demote();
    bus_slot_set(view->incoming, SLOT_B, true);
    bus_slot_set(view->undecided, SLOT_B, true);
    role_set(false);
    cron(100);
    assert_string_equal(test_log_take(stream), "");
    assert_int_equal(stored_keys(), 1);
    SAYS("DBSIZE", ":0\r\n");
    bus_slot_set(view->incoming, SLOT_B, false);
    bus_slot_set(view->undecided, SLOT_B, false);
    cron(100);
    assert_non_null(
        strstr(test_log_take(stream), "DEL {b}1\n" SS "FINISH STATE FAILED NAME " NAME));
}

/* Time stands still in the last rounds of mail, so no deletion can finish. */
/* ---- batches ---- */

#define BUSY_WRITES 6000

/* Queues enough writes for batches, in the two slots of the import, and then `last_command`. */
static void busy_push(const char *last_command)
{
    char tag[16], *text = malloc(BUSY_WRITES * 40 + strlen(last_command)), *at = text;
    unsigned number = 0;
    do
        snprintf(tag, sizeof(tag), "%u", number++);
    while (key_slot(slice_str(tag)) != SLOT_B + 1);
    for (unsigned i = 0; i < BUSY_WRITES; i++)
        at += sprintf(at, "RPUSH {%s}%u %u\r\n", i % 2 ? tag : "b", i / 2 % 1500, i);
    strcpy(at, last_command);
    test_stream_push(source->stream, text, strlen(text));
    free(text);
}

static void a_busy_link_is_applied_in_batches(void **state)
{
    uint64_t before = metric_sum(METRIC_apply_batch_commands);
    link_open();
    (void)test_log_take(stream);
    busy_push(SS "PAUSED\r\n");
    run();
    expect_events("message PAUSED;");
    assert_in_range(metric_sum(METRIC_apply_batch_commands) - before, 1500, BUSY_WRITES - 4096);
    assert_int_equal(last.log_offset, repl_log_end(test_node_shared(node)->repl_log));
    unsigned logged = 0;
    for (const char *at = test_log_take(stream); *at; at++)
        logged += *at == '\n';
    assert_int_equal(logged, BUSY_WRITES);
    succeed();
    SAYS("DBSIZE\r\nLRANGE {b}900 0 -1", ":3000\r\n*2\r\n$4\r\n1800\r\n$4\r\n4800\r\n");
}

static void a_failure_in_a_batch_breaks_the_import(void **state)
{
    link_open();
    busy_push("SADD {b}0 x\r\n" SS "PAUSED\r\n");
    run();
    expect_events("broken The command 'sadd' failed on the target;");
    expect_failure("'sadd' failed", 0);
}

/* The claim stops the batch at its last write. */
static void cleanup_waits_for_a_running_batch(void **state)
{
    struct ks *ks = test_worker(node, 0)->ks;
    const struct key key = key_of(slice_str("{b}held"));
    struct claim *claim = claim_new(1);
    link_open();
    claim_add_key(claim, &key, false);
    assert_true(ks_claim(ks, claim, NULL, NULL));
    busy_push("SET {b}held x\r\n");
    for (unsigned i = 0; i < 4000; i++)
        (void)test_lcore_run(node, i % 2);
    assert_int_not_equal(apply_pending(test_worker(node, 0)), 0);
    test_stream_reset(source->stream);
    run();
    assert_false(last.data_intact);
    order(IMPORT_FAIL, "x");
    expect_events("broken The connection to the source was lost;");
    ks_claim_release(ks, claim);
    claim_free(claim);
    run();
    expect_events("ended;");
    assert_int_equal(stored_keys(), 0);
}

static void shutdown_leaves_no_mail_behind(void **state)
{
    struct worker *w = test_worker(node, 1);
    SENDS(ESTABLISH);
    order(IMPORT_ACCEPT, NULL);
    (void)test_replies(source, NULL);
    for (unsigned i = 0; i < 1000; i++) {
        char set[32];
        test_send(source, set, (size_t)snprintf(set, sizeof(set), "SET {b}%u x\r\n", i));
    }
    test_stream_reset(source->stream);
    run();
    import_order_post(&last.link, IMPORT_FAIL, "why");
    for (unsigned i = 0; i < 3; i++)
        (void)test_lcore_run(node, 1);
    assert_in_range(stored_keys(), 1, 999);
    jobs_finish(w);
    (void)mailbox_run(&w->mailbox, w, 100);
    assert_int_equal(mailbox_run(&w->mailbox, w, 100), 0);
    slot_drops_free(w);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(an_import_is_hidden_until_it_succeeds),
        TEST(a_lost_connection_keeps_the_keys_until_the_final_order),
        TEST(bad_requests_are_refused),
        TEST(the_link_writes_only_to_its_slots),
        TEST(a_long_command_that_fails_is_noticed),
        TEST(changes_after_the_snapshot_begin_in_database_0),
        TEST(only_the_source_expires_imported_keys),
        TEST(stale_keys_are_deleted_first),
        TEST(an_import_must_fit_into_maxmemory),
        TEST(one_large_key_does_not_evict_most_keys),
        TEST(a_full_cache_takes_more_than_half_its_size),
        TEST(a_volatile_policy_makes_all_the_room_it_can),
        TEST(an_allkeys_policy_evicts_what_does_not_fit),
        TEST(a_flush_breaks_the_import),
        TEST(the_link_acknowledges_and_times_out),
        TEST(a_promoted_node_deletes_an_unfinished_import),
        TEST(a_promoted_node_keeps_a_committed_import),
        TEST(a_promoted_node_leaves_an_undecided_import_open),
        TEST(a_busy_link_is_applied_in_batches),
        TEST(a_failure_in_a_batch_breaks_the_import),
        TEST(cleanup_waits_for_a_running_batch),
        TEST(shutdown_leaves_no_mail_behind),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
