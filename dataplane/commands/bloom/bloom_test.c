#include "one_client.h"
#include "test_log.h"
#include "text.h"

#define FULL "-ERR non scaling filter is full\r\n"
#define NOT_FOUND "-ERR not found\r\n"
#define BAD_DATA "-ERR received bad data\r\n"
/* RedisBloom's header of an empty filter for two items at 1%. */
#define ZEROS "\\x00\\x00\\x00"
#define U64(low) "\\x" low ZEROS "\\x00" ZEROS
// clang-format off
#define HEADER U64("00") "\\x01" ZEROS "\\x05" ZEROS "\\x02" ZEROS U64("08") U64("40") U64("00") \
    "\\x7b\\x14\\xae\\x47\\xe1\\x7a\\x74\\x3f\\xe9\\x86\\x2f\\xb2\\x35\\x0e\\x26\\x40"           \
    "\\x08" ZEROS U64("02") "\\x00"
// clang-format on

static void test_replies_in_both_protocols(void **state)
{
    SAYS("BF.CARD f", ":0\r\n");
    SAYS("BF.EXISTS f a", ":0\r\n");
    SAYS("BF.INSERT f NOCREATE ITEMS a", NOT_FOUND);
    SAYS("BF.INSERT f CAPACITY 2 ITEMS a b a c", "*4\r\n:1\r\n:1\r\n:0\r\n:1\r\n");
    SAYS("BF.MEXISTS f c d", "*2\r\n:1\r\n:0\r\n");
    SAYS("BF.CARD f", ":3\r\n");
    SAYS("BF.INFO f", "*10\r\n+Capacity\r\n:6\r\n+Size\r\n:176\r\n+Number of filters\r\n:2\r\n"
                      "+Number of items inserted\r\n:3\r\n+Expansion rate\r\n:2\r\n");
    SAYS("BF.INFO f SIZE", "*1\r\n:176\r\n");
    SAYS("BF.RESERVE n 0.5 1 NONSCALING", OK);
    SAYS("BF.DEBUG n", "*2\r\n$6\r\nsize:0\r\n$66\r\n"
                       "bytes:8 bits:64 hashes:3 hashwidth:64 capacity:1 size:0 ratio:0.25\r\n");
    TEST_SEND(client, "HELLO 3\r\n");
    test_replies(client, NULL);
    SAYS("BF.ADD f d", "#t\r\n");
    SAYS("BF.MADD n a a b a", "*3\r\n#t\r\n#f\r\n" FULL);
    SAYS("BF.INFO n EXPANSION", "%1\r\n+Expansion rate\r\n_\r\n");
}

static void test_errors(void **state)
{
    SAYS("BF.RESERVE f x 1", "-ERR bad error rate\r\n");
    SAYS("BF.RESERVE f 1 1", "-ERR error rate must be in the range (0.000000, 1.000000)\r\n");
    SAYS("BF.RESERVE f 0.1 0", "-ERR capacity must be in the range [1, 1073741824]\r\n");
    SAYS("BF.RESERVE f 0.1 1 EXPANSION", "-ERR no expansion\r\n");
    SAYS("BF.RESERVE f 0.1 1 EXPANSION 2 NONSCALING", "-Nonscaling filters cannot expand\r\n");
    SAYS("BF.INSERT f ERROR 2 ITEMS a", "-Bad error rate\r\n");
    SAYS("BF.INSERT f NOCREATE ERROR",
         "-ERR wrong number of arguments for 'bf.insert' command\r\n");
    SAYS("BF.INSERT f WHAT ITEMS a", "-Unknown argument received\r\n");
    SAYS("BF.INFO f", NOT_FOUND);
    SAYS("BF.RESERVE expansion 0.1 1", OK);
    SAYS("BF.RESERVE expansion 0.1 1", "-ERR item exists\r\n");
    SAYS("BF.INFO expansion x", "-Invalid information value\r\n");
    SAYS("SET s 1", OK);
    SAYS("BF.ADD s a", WRONG_TYPE);
    SAYS("BF.EXISTS s a", ":0\r\n");
}

static void test_chunks(void **state)
{
    SAYS("BF.LOADCHUNK f 9 12345678", NOT_FOUND);
    SAYS("BF.LOADCHUNK f 1 \"" HEADER "x\"", BAD_DATA);
    SAYS("BF.LOADCHUNK f 1 \"" HEADER "\"", OK);
    SAYS("BF.LOADCHUNK f 1 \"" HEADER "\"", BAD_DATA);
    SAYS("BF.LOADCHUNK f 9 \"\\x0a\\x44\\x02\\x89\\x00\\x50\\x21\\x30\"", OK);
    SAYS("BF.MEXISTS f a b", "*2\r\n:1\r\n:0\r\n");
    SAYS("BF.LOADCHUNK f 10 ab", "-ERR invalid chunk - Too big for current filter\r\n");
    SAYS("BF.LOADCHUNK f 11 ab", "-ERR invalid offset - no link found\r\n");
    SAYS("BF.SCANDUMP f 6", "*2\r\n:9\r\n$3\r\nP!0\r\n");
    SAYS("BF.SCANDUMP f 9", "*2\r\n:0\r\n$0\r\n\r\n");
    SAYS("BF.SCANDUMP f -1", "*2\r\n:0\r\n$0\r\n\r\n");
}

static void test_only_effects_are_propagated(void **state)
{
    test_node_config(node, "bf-initial-size", "3");
    test_node_config(node, "bf-expansion-factor", "0");
    test_node_config(node, "bf-error-rate", "1e-20");
    struct test_log *log = test_log_new(node);
    SAYS("BF.ADD f a", ":1\r\n");
    const char *created = test_log_take(log);
    assert_non_null(strstr(created, "MULTI\n"));
    assert_non_null(strstr(created, "\nBF.LOADCHUNK f 1 "));
    assert_non_null(strstr(created, "\nBF.ADD f a\nEXEC\n"));
    SAYS("BF.INFO f SIZE", "*1\r\n:136\r\n");
    SAYS("BF.ADD f a", ":0\r\n");
    SAYS("BF.MADD f b c d e", "*3\r\n:1\r\n:1\r\n" FULL);
    SAYS("BF.ADD f d", FULL);
    assert_string_equal(test_log_take(log), "BF.MADD f b c\n");
    test_log_free(log);
}

static void test_no_filter_outgrows_maxmemory(void **state)
{
    test_node_config(node, "maxmemory", "1mb");
    SAYS("BF.RESERVE f 0.01 1000000", "-ERR Insufficient memory to create filter\r\n");
    SAYS("BF.INSERT f ERROR 1e-100 CAPACITY 1 EXPANSION 32768 ITEMS a b a",
         "*3\r\n:1\r\n-ERR problem inserting into filter\r\n:0\r\n");
    SAYS("BF.INFO f FILTERS", "*1\r\n:1\r\n");
    test_node_config(node, "maxmemory", "0");
    SAYS("BF.ADD f b", ":1\r\n");
}

/* Returns the number of loop iterations for which the request is in progress. */
static unsigned slices(const char *request)
{
    unsigned count = 0;
    test_stream_push(client->stream, request, strlen(request));
    for (unsigned i = 0; i < 4 || test_is_waiting(client); i++) {
        test_lcore_run(node, 0);
        count += test_is_waiting(client);
    }
    test_node_run(node);
    assert_int_not_equal(test_replies(client, NULL)[0], '-');
    return count;
}

static void test_long_commands_are_time_sliced(void **state)
{
    struct text many = {0};
    test_node_job_budget(node, 0);
    assert_int_equal(slices("BF.RESERVE f 0.01 3000000\r\nBF.ADD f a\r\nBF.EXISTS f a\r\n"), 0);
    assert_true(slices("BF.SCANDUMP f 1\r\n") > 10);
    assert_true(slices("MULTI\r\nBF.SCANDUMP f 1\r\nEXEC\r\n") > 10);
    assert_true(slices("DUMP f\r\n") > 10);
    assert_true(slices("BF.INSERT g CAPACITY 9000 ERROR 1e-300 ITEMS a b c d\r\n") > 0);
    assert_true(slices("MULTI\r\nBF.RESERVE h 0.01 3000000\r\n"
                       "BF.MADD h a b c d e f g h i j k l m n o p q r s t\r\nEXEC\r\n") > 0);
    text_printf(&many, "BF.MADD f");
    for (unsigned i = 0; i < 120; i++)
        text_printf(&many, " %u", i);
    text_printf(&many, "\r\n");
    assert_true(slices(many.data) > 10);
    free(many.data);
}

static void test_module_names(void **state)
{
    SAYS("MODULE LIST", "*2\r\n*8\r\n$4\r\nname\r\n$2\r\nbf\r\n$3\r\nver\r\n:80800\r\n"
                        "$4\r\npath\r\n$0\r\n\r\n$4\r\nargs\r\n*0\r\n"
                        "*8\r\n$4\r\nname\r\n$6\r\nReJSON\r\n$3\r\nver\r\n:80800\r\n"
                        "$4\r\npath\r\n$0\r\n\r\n$4\r\nargs\r\n*0\r\n");
    SAYS("MODULE UNLOAD bf", "-ERR Error unloading module: it is built in\r\n");
    TEST_SEND(client, "INFO modules\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "\r\nmodule:name=bf,ver=80800,"));
    TEST_SEND(client, "COMMAND LIST FILTERBY MODULE bf\r\n");
    assert_memory_equal(test_replies(client, NULL), "*11\r\n$10\r\nbf.reserve", 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_replies_in_both_protocols, setup, teardown),
        cmocka_unit_test_setup_teardown(test_errors, setup, teardown),
        cmocka_unit_test_setup_teardown(test_chunks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_effects_are_propagated, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_filter_outgrows_maxmemory, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_commands_are_time_sliced, setup, teardown),
        cmocka_unit_test_setup_teardown(test_module_names, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
