#include "payload.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#define MARK "0123456789abcdefghijklmnopqrstuvwxyzABCD"

struct got {
    uint8_t data[512];
    size_t len;
    size_t left; /* behind the payload */
};

/* In pieces of their own memory, so that sanitizers see what is read beyond. */
static enum payload_result take_all(const char *text, size_t step, struct got *got)
{
    struct payload p = {0};
    size_t len = strlen(text), at = 0;
    enum payload_result result = PAYLOAD_MORE;
    got->len = 0;
    while (at < len && result == PAYLOAD_MORE) {
        size_t size = len - at < step ? len - at : step;
        uint8_t *piece = malloc(size);
        memcpy(piece, text + at, size);
        struct slice in = slice_from(piece, size), out[2];
        while (in.len > 0 && result == PAYLOAD_MORE) {
            result = payload_take(&p, &in, out);
            for (int i = 0; i < 2; i++) {
                assert_true(got->len + out[i].len <= sizeof(got->data));
                memcpy(got->data + got->len, out[i].data, out[i].len);
                got->len += out[i].len;
            }
        }
        at += size - in.len;
        free(piece);
    }
    got->left = len - at;
    return result;
}

static void expect(const char *text, const char *data, size_t left)
{
    struct got got;
    for (size_t step = 1; step <= strlen(text); step++) {
        assert_int_equal(take_all(text, step, &got), PAYLOAD_DONE);
        assert_int_equal(got.len, strlen(data));
        assert_memory_equal(got.data, data, got.len);
        assert_int_equal(got.left, left);
    }
}

static void test_with_its_length(void **state)
{
    expect("$5\r\nREDIS*1\r\n", "REDIS", 4);
    expect("\n\r\n\n$1\r\nx", "x", 0);
}

static void test_up_to_the_mark(void **state)
{
    expect("\n$EOF:" MARK "\r\nREDIS0010 and so on" MARK, "REDIS0010 and so on", 0);
    expect("$EOF:" MARK "\r\n" MARK, "", 0);
    expect("$EOF:" MARK "\r\n0123456789abcdefghij" MARK, "0123456789abcdefghij", 0);
}

/* It could not begin: what is kept of its reason has no end of line. */
static void test_refused(void **state)
{
    static const char refusal[] = "\n-ERR BGSAVE failed, replication can't continue\r\n";
    static const char wordy[] =
        "-ERR of more than sixty-four characters, as none is that Redis says";
    struct payload p = {0};
    struct slice in = slice_str(refusal), out[2];
    struct got got;
    for (size_t step = 1; step <= strlen(refusal); step++)
        assert_int_equal(take_all(refusal, step, &got), PAYLOAD_REFUSED);
    assert_int_equal(take_all(wordy, sizeof(wordy), &got), PAYLOAD_REFUSED);
    assert_int_equal(take_all(wordy, 7, &got), PAYLOAD_REFUSED);
    assert_int_equal(payload_take(&p, &in, out), PAYLOAD_MORE);
    assert_int_equal(payload_take(&p, &in, out), PAYLOAD_REFUSED);
    assert_true(slice_equal(slice_from(p.head, p.reader.len),
                            slice_str("-ERR BGSAVE failed, replication can't continue")));
}

static void test_no_payload(void **state)
{
    static const char *const bad[] = {
        "$-1\r\n",
        "$0\r\n",
        "$99999999999999999999\r\n",
        "$EOF:abc\r\n",
        "+OK\r\n",
        "$ 5\r\n",
        "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"};
    struct got got;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        for (size_t step = 1; step <= strlen(bad[i]); step++)
            assert_int_equal(take_all(bad[i], step, &got), PAYLOAD_BAD);
    }
    assert_int_equal(take_all("$5\r\nREDI", 3, &got), PAYLOAD_MORE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_with_its_length), cmocka_unit_test(test_up_to_the_mark),
        cmocka_unit_test(test_refused), cmocka_unit_test(test_no_payload)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
