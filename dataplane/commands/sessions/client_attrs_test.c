/* Client attributes (name, library) and CLIENT NO-TOUCH. Errors are those of Redis 8.8 and Valkey
 * 9.1. */
#include "client_names.h"
#include "one_client.h"
#include "session.h"

/* Asserts that the client's CLIENT INFO contains want. */
static void shows(struct test_client *c, const char *want)
{
    TEST_SEND(c, "CLIENT INFO\r\n");
    const char *got = test_replies(c, NULL);
    if (!strstr(got, want))
        fail_msg("%s is not in %s", want, got);
}

#define SPECIAL " cannot contain spaces, newlines or special characters.\r\n"

static void test_library(void **state)
{
    shows(client, " resp=2 lib-name= lib-ver=\n");
    SAYS("CLIENT SETINFO LIB-NAME redis-py(x_v1)", OK);
    SAYS("CLIENT SETINFO lib-ver 5.0", OK);
    SAYS("CLIENT SETNAME me", OK);
    shows(client, " name=me ");
    shows(client, " lib-name=redis-py(x_v1) lib-ver=5.0\n");
    SAYS("CLIENT SETINFO LIB-NAME \"a b\"", "-ERR LIB-NAME" SPECIAL);
    SAYS("CLIENT SETINFO lib-ver \"a\\nb\"", "-ERR lib-ver" SPECIAL);
    SAYS("CLIENT SETINFO lib-foo 1", "-ERR Unrecognized option 'lib-foo'\r\n");
    SAYS("CLIENT SETINFO lib-ver \"\"", OK);
    SAYS("RESET", "+RESET\r\n");
    shows(client, " name= ");
    shows(client, " lib-name=redis-py(x_v1) lib-ver=\n");
    SAYS("MULTI", OK);
    SAYS("CLIENT SETINFO lib-name x", "+QUEUED\r\n");
    SAYS("EXEC", "*1\r\n+OK\r\n");
    shows(client, " lib-name=x lib-ver=\n");
}

static size_t memory(const struct test_client *c)
{
    return session_mem_bytes(c->stream->stream.user);
}

/* Clients of the same library share one copy of its name and version. */
static void test_library_takes_no_memory(void **state)
{
    struct test_client *others[3];
    for (int i = 0; i < 3; i++) {
        others[i] = test_connect(node, 0);
        size_t before = memory(others[i]);
        TEST_SAYS(others[i], "CLIENT SETINFO LIB-NAME ioredis\r\nCLIENT SETINFO LIB-VER 5\r\n",
                  OK OK);
        assert_int_equal(memory(others[i]), before);
    }
    size_t before = memory(client);
    SAYS("CLIENT SETINFO LIB-NAME ioredis", OK);
    SAYS("CLIENT SETNAME me", OK);
    assert_true(memory(client) > before);
    shows(client, " lib-name=ioredis lib-ver=\n");
    TEST_SAYS(others[0], "QUIT\r\n", OK);
    TEST_SAYS(others[1], "QUIT\r\n", OK);
    shows(others[2], " lib-name=ioredis lib-ver=5\n");
}

/* Names that do not fit in the shared table are stored per client. */
static void test_many_libraries(void **state)
{
    for (int i = 0; i < 3 * CLIENT_NAMES_SHARED; i++) {
        char text[64];
        struct test_client *c = test_connect(node, 0);
        int len = snprintf(text, sizeof(text), "CLIENT SETINFO LIB-NAME l%d\r\n", i);
        test_send(c, text, (size_t)len);
        assert_string_equal(test_replies(c, NULL), OK);
        snprintf(text, sizeof(text), " lib-name=l%d ", i);
        shows(c, text);
        if (i % 3 == 0)
            TEST_SAYS(c, "QUIT\r\n", OK);
    }
}

static void test_no_touch(void **state)
{
    struct test_client *other = test_connect(node, 0);
    SAYS("SET k v", OK);
    SAYS("CLIENT NO-TOUCH ON", OK);
    shows(client, " flags=T ");
    test_node_advance(node, 5000);
    SAYS("GET k", ONE("v"));
    SAYS("APPEND none \"\"", ":0\r\n");
    SAYS("MULTI", OK);
    SAYS("STRLEN k", "+QUEUED\r\n");
    SAYS("EXEC", "*1\r\n:1\r\n");
    SAYS("EVAL \"return redis.call('get', KEYS[1])\" 1 k", ONE("v"));
    TEST_SAYS(other, "OBJECT IDLETIME k\r\n", ":5\r\n");
    SAYS("TOUCH k", ":1\r\n");
    TEST_SAYS(other, "OBJECT IDLETIME k\r\n", ":0\r\n");
    test_node_advance(node, 5000);
    SAYS("GET k", ONE("v"));
    TEST_SAYS(other, "OBJECT IDLETIME k\r\nGET k\r\nOBJECT IDLETIME k\r\n",
              ":5\r\n" ONE("v") ":0\r\n");
    test_node_advance(node, 5000);
    SAYS("MULTI", OK);
    SAYS("GET k", "+QUEUED\r\n");
    SAYS("OBJECT IDLETIME k", "+QUEUED\r\n");
    SAYS("CLIENT NO-TOUCH OFF", "+QUEUED\r\n");
    SAYS("GET k", "+QUEUED\r\n");
    SAYS("OBJECT IDLETIME k", "+QUEUED\r\n");
    SAYS("EXEC", "*5\r\n" ONE("v") ":5\r\n" OK ONE("v") ":0\r\n");
    shows(client, " flags=N ");
    SAYS("CLIENT NO-TOUCH maybe", "-ERR syntax error\r\n");
    /* RESET ends NO-TOUCH, and the setting never affects other clients. */
    SAYS("CLIENT NO-TOUCH ON", OK);
    SAYS("RESET", "+RESET\r\n");
    test_node_advance(node, 5000);
    TEST_SAYS(other, "GET k\r\nOBJECT IDLETIME k\r\n", ONE("v") ":0\r\n");
}

/* Allocations of at least this size fail. */
static size_t too_large = SIZE_MAX;

void *__real_malloc(size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_malloc(size_t size)
{
    return size < too_large ? __real_malloc(size) : NULL;
}

/* When out of memory, the client keeps its previous attributes. */
static void test_no_memory(void **state)
{
    enum { LENGTH = 4000 };
    static const char *const ways[] = {"CLIENT SETNAME", "CLIENT SETINFO LIB-NAME",
                                       "HELLO 2 SETNAME"};
    char text[LENGTH + 64], name[LENGTH + 1];
    memset(name, 'x', LENGTH);
    name[LENGTH] = '\0';
    SAYS("CLIENT SETNAME me", OK);
    for (int i = 0; i < 3; i++) {
        int len = snprintf(text, sizeof(text), "%s %s\r\n", ways[i], name);
        test_stream_push(client->stream, text, (size_t)len);
        too_large = LENGTH;
        (void)test_lcore_run(node, 0);
        too_large = SIZE_MAX;
        assert_string_equal(test_replies(client, NULL),
                            "-OOM command not allowed when used memory > 'maxmemory'.\r\n");
    }
    shows(client, " name=me ");
    shows(client, " lib-name= lib-ver=\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_library, setup, teardown),
        cmocka_unit_test_setup_teardown(test_library_takes_no_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(test_many_libraries, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_touch, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
