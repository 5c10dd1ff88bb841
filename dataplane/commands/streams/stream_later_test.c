/* What tests/conformance/streams.py cannot compare with Redis: clocks and memory. */
#include <stdio.h>
#include "field_expiry.h"
#include "keyspace.h"
#include "metrics.h"
#include "one_client.h"

#define FIELD(name, len, value) "$" len "\r\n" name "\r\n:" value "\r\n"
#define CONSUMER(pending, idle, inactive)                                  \
    "*1\r\n*8\r\n$4\r\nname\r\n$1\r\nc\r\n" FIELD("pending", "7", pending) \
        FIELD("idle", "4", idle) FIELD("inactive", "8", inactive)
#define ENTRY_1 "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n1-0\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"

static int setup_stream(void **state)
{
    setup(state);
    SAYS("XGROUP CREATE s g 0 MKSTREAM", OK);
    return 0;
}

static void test_consumer_times(void **state)
{
    SAYS("XREADGROUP GROUP g c STREAMS s >", "*-1\r\n");
    test_node_advance(node, 10);
    SAYS("XINFO CONSUMERS s g", CONSUMER("0", "10", "-1"));
    SAYS("XADD s 1-0 a 1", "$3\r\n1-0\r\n");
    SAYS("XREADGROUP GROUP g c STREAMS s >", ENTRY_1);
    test_node_advance(node, 20);
    SAYS("XCLAIM s g c 0 9-9", "*0\r\n");
    test_node_advance(node, 5);
    SAYS("XINFO CONSUMERS s g", CONSUMER("1", "5", "25"));
}

static void test_last_entry(void **state)
{
    SAYS("XREAD STREAMS s +", "*-1\r\n");
    SAYS("XADD s 0-5 a 0", "$3\r\n0-5\r\n");
    SAYS("XADD s 1-0 a 1", "$3\r\n1-0\r\n");
    SAYS("XADD s 2-0 a 2", "$3\r\n2-0\r\n");
    SAYS("XDEL s 2-0", ":1\r\n");
    SAYS("XREAD COUNT 5 STREAMS s +", ENTRY_1);
}

static const char *ask(const char *command)
{
    test_send(client, command, strlen(command));
    return test_replies(client, NULL);
}

static void add_once(unsigned producer)
{
    char command[64];
    snprintf(command, sizeof(command), "XADD s MAXLEN 0 IDMP %u i * a 1\r\n", producer);
    assert_int_equal(ask(command)[0], '$');
}

static long stream_field(const char *name)
{
    const char *at = strstr(ask("XINFO STREAM s\r\n"), name);
    assert_non_null(at);
    return strtol(strchr(at, ':') + 1, NULL, 10);
}

static void wait_ms(int64_t ms)
{
    for (; ms > 0; ms -= 100) {
        test_node_advance(node, 100);
        field_expiry_cycle(test_worker(node, 0), 1000);
    }
}

static void test_idempotent_ids_expire(void **state)
{
    const struct keyspace *k = test_worker(node, 0)->ks->shared;
    SAYS("XCFGSET s IDMP-DURATION 2", OK);
    wait_ms(100);
    const uint64_t empty_bytes = ks_used_bytes(k);
    for (unsigned i = 0; i < 1000; i++)
        add_once(i);
    wait_ms(2000);
    assert_true(ks_used_bytes(k) > empty_bytes + 1000 * 100);
    add_once(7);
    assert_int_equal(stream_field("iids-duplicates"), 1);
    assert_int_equal(stream_field("pids-tracked"), 1000);
    assert_non_null(strstr(ask("INFO keyspace\r\n"), "subexpiry=0"));
    SAYS("OBJECT ENCODING s", "$6\r\nstream\r\n");
    SAYS("WATCH s", OK);
    wait_ms(5000);
    assert_int_equal(stream_field("pids-tracked"), 0);
    assert_int_equal(ks_used_bytes(k), empty_bytes);
    SAYS("MULTI\r\nEXEC", OK "*0\r\n");
    add_once(7);
    assert_int_equal(stream_field("entries-added"), 1001);
}

/* Clearing, copying and trimming this much takes several time slices. */
static void test_large_stream(void **state)
{
    test_node_job_budget(node, 0);
    SAYS("EVAL \"for i=1,20000 do redis.call('XADD','s','IDMP',i,i,'*','a',1) end "
         "local got=redis.call('XREADGROUP','GROUP','g','c','STREAMS','s','>')[1][2] "
         "for i=1,20000,2 do redis.call('XACK','s','g',got[i][1]) end "
         "return redis.call('XNACK','s','g','FAIL','IDS',1,got[2][1])\" 1 s",
         ":1\r\n");
    SAYS("COPY s t", ":1\r\n");
    SAYS("XTRIM s MAXLEN 0 ACKED", ":10000\r\n");
    SAYS("XTRIM s MAXLEN 0 DELREF", ":10000\r\n");
    SAYS("XPENDING s g", "*4\r\n:0\r\n$-1\r\n$-1\r\n*-1\r\n");
    SAYS("XCFGSET s IDMP-MAXSIZE 1", OK);
    assert_int_equal(stream_field("iids-tracked"), 0);
    SAYS("RENAME t s", OK);
    assert_int_equal(stream_field("iids-tracked"), 20000);
    wait_ms(110000);
    assert_int_equal(stream_field("iids-tracked"), 0);
}

/* DELREF looks up every pending ID in its range, also those of deleted entries. */
static void test_delref_over_deleted_entries_yields(void **state)
{
    SAYS("EVAL \"for i=1,2000 do redis.call('XADD','s',i,'a',1) end "
         "redis.call('XREADGROUP','GROUP','g','c','STREAMS','s','>') "
         "for i=2,2000 do if i~=1000 then redis.call('XDEL','s',i) end end "
         "redis.call('COPY','s','t')\" 2 s t",
         NIL);
    uint64_t before = metric_sum(METRIC_long_commands);
    SAYS("XTRIM s MAXLEN 0 DELREF", ":2\r\n");
    assert_int_equal(metric_sum(METRIC_long_commands), before + 1);
    SAYS("XTRIM t MAXLEN 1 DELREF", ":1\r\n");
    assert_int_equal(metric_sum(METRIC_long_commands), before + 1);
    SAYS("XADD t MAXLEN 0 DELREF 3000 a 1", "$6\r\n3000-0\r\n");
    assert_int_equal(metric_sum(METRIC_long_commands), before + 2);
}

static void test_initial_limits_are_saved(void **state)
{
    test_node_config(node, "stream-idmp-maxsize", "7");
    SAYS("XCFGSET s IDMP-MAXSIZE 100", OK);
    SAYS("EVAL \"return redis.call('RESTORE','s',0,redis.call('DUMP','s'),'REPLACE')\" 1 s", OK);
    add_once(1);
    assert_int_equal(stream_field("idmp-maxsize"), 100);
    assert_int_equal(stream_field("pids-tracked"), 1);
}

static void test_new_stream_that_is_trimmed_is_accounted(void **state)
{
    const struct keyspace *k = test_worker(node, 0)->ks->shared;
    const uint64_t before = ks_used_bytes(k);
    assert_int_equal(ask("XADD t MAXLEN 0 IDMP p i * a 1\r\n")[0], '$');
    SAYS("XADD u MAXLEN 0 1-0 a 1", "$3\r\n1-0\r\n");
    SAYS("XLEN t\r\nXLEN u\r\nDEL t u", ":0\r\n:0\r\n:2\r\n");
    wait_ms(100);
    assert_int_equal(ks_used_bytes(k), before);
}

/* The undo log of a large stream covers neither idempotent IDs nor groups. A script that restarts
 * for an undeclared key must still take effect exactly once. */
static void test_restarted_script(void **state)
{
    SAYS("EVAL \"for i=1,2000 do redis.call('XADD','s',i,'a',i) end\" 1 s", NIL);
    SAYS("XREADGROUP GROUP g c COUNT 1 STREAMS s >", ENTRY_1);
    SAYS("EVAL \"redis.call('XADD','s','IDMP','p','i','*','a',1) redis.call('GET','other')\" 1 s",
         NIL);
    assert_int_equal(stream_field("length"), 2001);
    assert_int_equal(stream_field("iids-duplicates"), 0);
    SAYS("EVAL \"local n=redis.call('XPENDING','s','g')[1] "
         "redis.call('XTRIM','s','MAXLEN',9,'DELREF') redis.call('GET','more') return n\" 1 s",
         ":1\r\n");
}

static void test_xnack_wakes_a_claiming_reader(void **state)
{
    struct test_client *reader = test_connect(node, 0);
    SAYS("XADD s 1-0 a 1", "$3\r\n1-0\r\n");
    SAYS("XREADGROUP GROUP g c STREAMS s >", ENTRY_1);
    TEST_SAYS(reader, "XREADGROUP GROUP g d BLOCK 0 CLAIM 5000 STREAMS s >\r\n", "");
    SAYS("XNACK s g SILENT IDS 1 1-0", ":1\r\n");
    assert_non_null(strstr(test_replies(reader, NULL), "1-0"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_consumer_times, setup_stream, teardown),
        cmocka_unit_test_setup_teardown(test_last_entry, setup_stream, teardown),
        cmocka_unit_test_setup_teardown(test_idempotent_ids_expire, setup_stream, teardown),
        cmocka_unit_test_setup_teardown(test_large_stream, setup_stream, teardown),
        cmocka_unit_test_setup_teardown(test_delref_over_deleted_entries_yields, setup_stream,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_initial_limits_are_saved, setup_stream, teardown),
        cmocka_unit_test_setup_teardown(test_new_stream_that_is_trimmed_is_accounted, setup_stream,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_restarted_script, setup_stream, teardown),
        cmocka_unit_test_setup_teardown(test_xnack_wakes_a_claiming_reader, setup_stream, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
