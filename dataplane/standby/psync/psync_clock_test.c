/* The replies on the connection that polls a source's offset. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <cmocka.h>
#include "psync_private.h"
#include "test_stream.h"

#define NOW_MS 50000
#define OFFSET "master_repl_offset:77\r\n\r\n"

static struct test_stream *source;

static struct stream *source_connect(struct worker *w, const uint8_t *address, uint16_t port,
                                     const struct stream_user_ops *ops, void *user)
{
    source = test_stream_new("10.0.0.1:6379");
    source->stream.user_ops = ops;
    source->stream.user = user;
    return &source->stream;
}

/* Answers the first poll in segments of every size. An empty `error` means success. */
static void expect(const char *password, const char *replies, const char *error, int64_t sample_ms)
{
    static struct config config = {.site_user = ""};
    static struct worker w = {.config = &config, .connect_site = source_connect, .now_ms = NOW_MS};
    static struct feed_job job;
    static struct psync p;
    config.site_password = slice_str(password);
    for (size_t step = 1, len = strlen(replies); step <= len; step++) {
        p = (struct psync){.worker = &w, .job = &job};
        psync_clock_open(&p);
        source->stream.user_ops->connected(&source->stream);
        bool ok = psync_clock_poll(&p);
        for (size_t at = 0; ok && at < len; at += step) {
            test_stream_push(source, replies + at, len - at < step ? len - at : step);
            ok = psync_clock_poll(&p);
        }
        assert_int_equal(ok, !error[0]);
        assert_non_null(strstr(p.error, error));
        assert_int_equal(p.clock.due_us != UINT64_MAX, ok);
        assert_int_equal(p.clock.sample_ms, sample_ms);
        assert_int_equal(p.clock.sample_offset, sample_ms ? 77 : 0);
        test_stream_free(source);
    }
}

static void test_samples(void **state)
{
    expect("", "$23\r\n" OFFSET, "", NOW_MS);
    expect("secret", "+OK\r\n$23\r\n" OFFSET, "", NOW_MS);
    expect("", "$53\r\nmaster_last_io_seconds_ago:2\r\n" OFFSET, "", NOW_MS - 2000);
    expect("", "$54\r\nmaster_last_io_seconds_ago:-1\r\n" OFFSET, "", 0);
    expect("", "$0\r\n\r\n", "", 0);
}

static void test_errors(void **state)
{
    expect("secret", "+OK\r\n-BUSY script\r\n", "INFO on a second connection: -BUSY script", 0);
    expect("secret", "-WRONGPASS\r\n-NOAUTH\r\n", "AUTH on a second connection: -WRONGPASS", 0);
    expect("", "-NOAUTH\r\n", "INFO on a second connection: -NOAUTH", 0);
}

static void test_other_types(void **state)
{
    expect("", "+OK\r\n", "+OK", 0);
    expect("", "$-1\r\n", "$-1", 0);
    expect("", "HTTP/1.1 400\r\n", "HTTP", 0);
}

static void test_an_empty_line_does_not_end_the_reply(void **state)
{
    expect("", "$55\r\n" OFFSET "master_last_io_seconds_ago:2\r\n\r\n", "", NOW_MS - 2000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_samples),
        cmocka_unit_test(test_errors),
        cmocka_unit_test(test_other_types),
        cmocka_unit_test(test_an_empty_line_does_not_end_the_reply),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
