/* The connection of an export: authentication, and the target's messages. */
#include "testing/export_node.h"

static void target_sends(const char *text)
{
    for (; *text; text++)
        test_stream_push(f.link, text, 1);
    step();
}

static void test_messages(void **state)
{
    test_node_config(f.node, "masteruser", "mover");
    test_node_config(f.node, "masterauth", "secret");
    link_open();
    assert_memory_equal(outbuf_whole(&f.link->stream.out),
                        "*3\r\n$4\r\nAUTH\r\n$5\r\nmover\r\n$6\r\nsecret\r\n", 37);
    step();
    assert_int_equal(f.events[EXPORT_CONNECTED], 0);
    target_sends("+OK\r\n-ERR no\r\n*2\r\n$1\r\nA\r\n$2\r\nBC\r\n");
    assert_int_equal(f.events[EXPORT_CONNECTED], 1);
    assert_string_equal(f.texts[EXPORT_REPLY], "-ERR no");
    assert_string_equal(f.texts[EXPORT_MESSAGE], "ABC");
    target_sends("*1\r\n$99999\r\n");
    expect_failure("invalid message");
}

static void test_wrong_password(void **state)
{
    test_node_config(f.node, "masterauth", "secret");
    link_open();
    target_sends("-WRONGPASS invalid\r\n");
    expect_failure("masterauth: WRONGPASS invalid");
}

static void test_missing_auth_command(void **state)
{
    test_node_config(f.node, "masterauth", "secret");
    link_open();
    target_sends("-ERR unknown command 'AUTH', with args beginning with: 'secret'\r\n");
    expect_failure("it has no AUTH command");
}

static void test_endless_line(void **state)
{
    link_open();
    for (unsigned i = 0; i < 200; i++)
        target_sends("+++++++");
    expect_failure("more than 1024 bytes");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_messages),
        TEST(test_wrong_password),
        TEST(test_missing_auth_command),
        TEST(test_endless_line),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
