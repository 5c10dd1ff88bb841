/* A replica's replies to INFO, over a stream in memory. */
#include "replica_query.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include "config.h"
#include "peer_names.h"

static struct slice segment;

static struct slice peek(struct stream *s)
{
    return segment;
}

static void consume(struct stream *s, size_t len)
{
    segment = slice_from(segment.data + len, segment.len - len);
}

static void ignore(struct stream *s)
{
}

struct stream *link_open(struct links *l, const struct link_target *to,
                         const struct stream_user_ops *user_ops, void *user)
{
    static const struct stream_ops ops = {.peek = peek, .consume = consume, .abort = ignore};
    static struct stream stream;
    stream = (struct stream){.ops = &ops, .user_ops = user_ops, .user = user};
    return &stream;
}

bool peer_names_address(const char *host, uint8_t address[16])
{
    return true;
}

bool link_send(struct stream *s, const void *data, size_t len)
{
    return true;
}

void link_deadline(struct stream *s, uint64_t us)
{
}

static void count_call(void *calls)
{
    ++*(unsigned *)calls;
}

/* Replies in segments of every size. An empty `error` means success. */
static void expect(bool auth, const char *replies, const char *error, uint64_t keys)
{
    for (size_t step = 1, len = strlen(replies); step <= len; step++) {
        unsigned calls = 0;
        struct replica_query q = {.done = count_call, .arg = &calls};
        assert_true(replica_query_start(&q, NULL, "10.0.0.1", 6379, REPLICA_QUERY_INFO));
        q.awaits_auth = auth;
        for (size_t at = 0; q.stream && at < len; at += step) {
            segment = slice_from(replies + at, len - at < step ? len - at : step);
            q.stream->user_ops->readable(q.stream);
        }
        assert_int_equal(calls, 1);
        assert_string_equal(q.error, error);
        assert_int_equal(q.keys, keys);
    }
}

static void test_replies(void **state)
{
    expect(true, "-ERR auth\r\n$16\r\n-x\r\ndb0:keys=7\r\n\r\n", "", 7);
    expect(true, "+OK\r\n-NOPERM\r\n", "NOPERM", 0);
    expect(true, "-ERR auth\r\n\n", "unexpected reply", 0);
    expect(false, "-\r\n", "unexpected reply", 0);
}

static void test_a_long_error_is_truncated(void **state)
{
    char reply[1400] = "-", error[REPLICA_QUERY_ERROR_SIZE] = "";
    memset(reply + 1, 'x', sizeof(reply) - 4);
    memcpy(reply + sizeof(reply) - 3, "\r\n", 3);
    memset(error, 'x', sizeof(error) - 1);
    expect(false, reply, error, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replies),
        cmocka_unit_test(test_a_long_error_is_truncated),
    };
    config_publish(config_new());
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    config_unpublish();
    return failed;
}
