/* Writes count their growth before they build it. */
#include "json/json_work.h"
#include "one_client.h"

#define TOO_LARGE "-ERR document exceeds maximum allowed size"
#define NO_ROOM "-ERR running JSON commands need more than 1 GB"
#define MB ((size_t)1 << 20)

static struct json_work others[2];

/* Other operations take the rest of the temporary memory, but never touch it. */
static void temporary_memory_leave(size_t bytes)
{
    for (size_t i = 0; i < 2; i++) {
        json_work_end(&others[i]);
        json_work_init(&others[i]);
        assert_non_null(json_scratch(&others[i], JSON_SCRATCH_MAX - bytes / 2));
    }
}

/* Runs a command whose arguments are Lua expressions. v is a JSON string of 3,000 bytes. */
static void expect(const char *arguments, const char *reply_start)
{
    char request[400];
    int len =
        snprintf(request, sizeof(request),
                 "EVAL \"local v = cjson.encode(('x'):rep(2998)) return redis.pcall(%s)\" 1 k\r\n",
                 arguments);
    test_send(client, request, (size_t)len);
    const char *reply = test_replies(client, NULL);
    if (strncmp(reply, reply_start, strlen(reply_start)) != 0)
        fail_msg("%s: %.100s", arguments, reply);
}

/* Each adds about 9 MB to the document. The size of the last one is not known in advance. */
static const char *const writes[] = {
    "'JSON.ARRAPPEND', 'k', '$[*]', v, 1",
    "'JSON.ARRINSERT', 'k', '$[*]', 0, v",
    "'JSON.STRAPPEND', 'k', '$[*][0]', v",
    "'JSON.SET', 'k', '$[*]', v",
    "'JSON.MSET', 'k', '$[*]..[0]', v",
    "'JSON.MERGE', 'k', '$[*]', v",
    "'JSON.MERGE', 'k', '$[*]', '{' .. v .. ':1}'",
};

static void document_create(void)
{
    expect("'JSON.SET', 'k', '$', '[' .. ('[\\\"\\\"],'):rep(2999) .. '[\\\"\\\"]]'", OK);
    test_node_config(node, "maxmemory", "2mb");
    temporary_memory_leave(3 * MB);
}

/* A write that started to build would run out of temporary memory first. */
static void test_oversized_write_builds_nothing(void **state)
{
    document_create();
    test_node_config(node, "json-max-document-size", "9003000");
    for (size_t i = 0; i + 1 < count_of(writes); i++)
        expect(writes[i], TOO_LARGE);
    test_node_config(node, "json-max-document-size", "9003001");
    test_node_config(node, "maxmemory", "0");
    expect("'JSON.SET', 'k', '$[*]', v", OK);
}

static void test_new_nodes_count_beyond_maxmemory(void **state)
{
    document_create();
    for (size_t i = 0; i < count_of(writes); i++)
        expect(writes[i], NO_ROOM);
    expect("'JSON.ARRINDEX', 'k', '$', '[' .. (v .. ','):rep(2000) .. '1]'", NO_ROOM);
    SAYS("JSON.GET k [0]", "$4\r\n[\"\"]\r\n");
    test_node_config(node, "maxmemory", "13mb"); /* enough only if they have returned their share */
    expect("'JSON.SET', 'k', '$[*]', v", OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_oversized_write_builds_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_new_nodes_count_beyond_maxmemory, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
