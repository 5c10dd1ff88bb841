#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include "request.h"

static void expect(struct auth_request auth, const char *expected)
{
    struct text text = {0};
    request_append(&text, auth.argv, auth.argc);
    assert_true(slice_equal(slice_from(text.data, text.len), slice_str(expected)));
    assert_true(text.len <= request_size_max(auth.argv, auth.argc));
    free(text.data);

    struct outbuf out;
    outbuf_init(&out);
    request_put(&out, auth.argv, auth.argc);
    assert_int_equal(out.len, strlen(expected));
    outbuf_clear(&out);
}

static void test_auth(void **state)
{
    const struct slice absent = {NULL, 0}, empty = slice_str("");
    const struct slice user = slice_str("me"), password = slice_str("a b");
    expect(auth_request(user, absent), "");
    expect(auth_request(absent, empty), "*2\r\n$4\r\nAUTH\r\n$0\r\n\r\n");
    expect(auth_request(empty, password), "*3\r\n$4\r\nAUTH\r\n$0\r\n\r\n$3\r\na b\r\n");
    expect(auth_request_configured(user, empty), "");
    expect(auth_request_configured(empty, password), "*2\r\n$4\r\nAUTH\r\n$3\r\na b\r\n");
    expect(auth_request_configured(user, password),
           "*3\r\n$4\r\nAUTH\r\n$2\r\nme\r\n$3\r\na b\r\n");
}

static void test_longest_select(void **state)
{
    char text[REQUEST_SELECT_SIZE];
    struct slice select = slice_from(text, request_print_select(text, UINT16_MAX));
    assert_true(slice_equal(select, slice_str("*2\r\n$6\r\nSELECT\r\n$5\r\n65535\r\n")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_auth),
        cmocka_unit_test(test_longest_select),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
