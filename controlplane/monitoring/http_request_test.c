#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <string.h>
#include "check.h"
#include "http_request.h"

static void test_targets(void **state)
{
    static const struct {
        const char *input, *path, *query;
        bool is_head;
    } cases[] = {
        {"GET /metrics HTTP/1.1\r\nHost: a\r\nEmpty:\r\n\r\n", "/metrics", "", false},
        {"HEAD /a?b=c?d HTTP/1.0\n\nbody", "/a", "b=c?d", true},
        {"GET HTTP://[::1]:80/a?b HTTP/1.1\r\n\r\n", "/a", "b", false},
        {"GET http://host?b HTTP/1.1\r\n\r\n", "/", "b", false},
    };
    for (size_t i = 0; i < count_of(cases); i++) {
        struct http_request request;
        assert_int_equal(http_request_parse(slice_str(cases[i].input), &request), HTTP_OK);
        assert_true(slice_equal(request.path, slice_str(cases[i].path)));
        assert_true(slice_equal(request.query, slice_str(cases[i].query)));
        assert_int_equal(request.is_head, cases[i].is_head);
    }
}

static void test_other_input(void **state)
{
    static const struct {
        const char *input;
        enum http_status status;
    } cases[] = {
        {"", HTTP_INCOMPLETE},
        {"GET / HTTP/1.1\r\nHost: a\r\n\r", HTTP_INCOMPLETE},
        {"PUT / HTTP/1.1\r\n", HTTP_METHOD_NOT_ALLOWED},
        {"get / HTTP/1.1\r\n", HTTP_METHOD_NOT_ALLOWED},
        {"PING\r\n", HTTP_BAD_REQUEST},
        {"\x16\x03", HTTP_BAD_REQUEST},
        {"PRI * HTTP/2.0\r\n", HTTP_BAD_REQUEST},
        {"GET  HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET metrics HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET /a b HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\nHost : a\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\nA: b\r\n folded\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\nA: b\rc\r\n", HTTP_BAD_REQUEST},
    };
    for (size_t i = 0; i < count_of(cases); i++) {
        struct http_request request;
        assert_int_equal(http_request_parse(slice_str(cases[i].input), &request), cases[i].status);
    }
}

static void test_size_limit(void **state)
{
    static const char start[] = "GET / HTTP/1.1\nA: ";
    static char input[HTTP_HEAD_MAX + 1];
    struct http_request request;
    for (size_t len = HTTP_HEAD_MAX; len <= sizeof(input); len++) {
        memset(input, 'a', len);
        memcpy(input, start, sizeof(start) - 1);
        input[len - 2] = input[len - 1] = '\n';
        assert_int_equal(http_request_parse(slice_from(input, len), &request),
                         len == HTTP_HEAD_MAX ? HTTP_OK : HTTP_HEAD_TOO_LARGE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_targets),
        cmocka_unit_test(test_other_input),
        cmocka_unit_test(test_size_limit),
    };
    return cmocka_run_group_tests_name("http_request", tests, NULL, NULL);
}
