#include "aof_frame.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>

#define SET "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$14\r\n\r\n#SUM:1:2:3\r\n\r\n"
#define PING "*1\r\n$4\r\nPING\r\n"

struct file {
    char bytes[512];
    size_t len;
};

static void plain_add(struct file *f, struct slice bytes)
{
    memcpy(f->bytes + f->len, bytes.data, bytes.len);
    f->len += bytes.len;
}

static void frame_add(struct file *f, const char *body)
{
    char text[AOF_FRAME_HEADER_SIZE];
    const struct aof_frame frame = {
        .offset = f->len, .len = strlen(body), .crc = aof_frame_crc(0, slice_str(body))};
    plain_add(f, aof_frame_print(frame, 0, text));
    plain_add(f, slice_str(body));
}

static struct file three_frames()
{
    struct file f = {};
    frame_add(&f, SET);
    frame_add(&f, PING);
    frame_add(&f, SET PING);
    return f;
}

static struct aof_reader read_in_steps(const struct file *f, size_t from, size_t step)
{
    struct aof_reader r = {};
    for (size_t at = from; at < f->len; at += step)
        (void)aof_reader_feed(&r,
                              slice_from(f->bytes + at, f->len - at < step ? f->len - at : step));
    return r;
}

/* The check value of CRC-32C, from RFC 3720's polynomial. */
static void the_checksum_is_crc32c(void **state)
{
    assert_int_equal(aof_frame_crc(aof_frame_crc(0, slice_str("1234")), slice_str("56789")),
                     0xe3069283);
}

static void any_split_is_read_alike(void **state)
{
    const struct file f = three_frames();
    for (size_t step = 1; step <= f.len; step++) {
        const struct aof_reader r = read_in_steps(&f, 0, step);
        assert_int_equal(r.state, AOF_READER_BETWEEN);
        assert_int_equal(r.header_bytes, f.len - strlen(SET PING SET PING));
    }
}

/* A changed magic turns the header into an annotation, and leaves the commands intact. */
static void each_changed_bit_is_found(void **state)
{
    const struct file good = three_frames();
    size_t header_at = 0, unnoticed = 0;
    for (size_t at = 0; at < good.len; at++) {
        struct file prefix = good;
        prefix.len = at;
        if (read_in_steps(&prefix, 0, 7).state == AOF_READER_BETWEEN)
            header_at = at;
        for (unsigned bit = 0; bit < 8; bit++) {
            struct file f = good;
            f.bytes[at] = (char)(f.bytes[at] ^ 1 << bit);
            const struct aof_reader r = read_in_steps(&f, 0, 7);
            unnoticed += r.state != AOF_READER_DAMAGED;
            if (at - header_at < strlen(AOF_FRAME_MAGIC))
                continue;
            assert_int_equal(r.state, AOF_READER_DAMAGED);
            assert_int_equal(r.frame.offset, header_at);
        }
    }
    assert_int_equal(unnoticed, 3 * strlen(AOF_FRAME_MAGIC) * 8);
}

static void a_sealed_prefix_can_be_continued(void **state)
{
    const struct file whole = three_frames();
    char text[AOF_FRAME_HEADER_SIZE];
    for (size_t len = 0; len < whole.len; len++) {
        struct file f = whole;
        f.len = len;
        const struct aof_reader r = read_in_steps(&f, 0, 5);
        assert_int_not_equal(r.state, AOF_READER_DAMAGED);
        if (r.state != AOF_READER_BODY)
            continue;
        const struct slice header = aof_reader_seal(&r, text);
        assert_int_equal(header.len, r.body_offset - r.frame.offset);
        memcpy(f.bytes + r.frame.offset, header.data, header.len);
        frame_add(&f, PING);
        assert_int_equal(read_in_steps(&f, 0, 5).state, AOF_READER_BETWEEN);
    }
}

static void frames_after_other_bytes_are_checked(void **state)
{
    struct file f = {};
    plain_add(&f, slice_str("#TS:1\r\n" SET));
    frame_add(&f, PING);
    plain_add(&f, slice_str(SET));
    frame_add(&f, SET);
    assert_int_equal(read_in_steps(&f, 0, 3).state, AOF_READER_BETWEEN);
    f.bytes[f.len - 5] ^= 1;
    assert_int_equal(read_in_steps(&f, 0, 3).state, AOF_READER_DAMAGED);
}

static void without_its_first_line_a_file_is_unchecked(void **state)
{
    struct file f = three_frames();
    f.bytes[f.len - 5] ^= 1;
    const struct aof_reader r = read_in_steps(&f, (size_t)(strchr(f.bytes, '\n') + 1 - f.bytes), 9);
    assert_int_equal(r.state, AOF_READER_UNCHECKED);
    assert_int_equal(r.header_bytes, 0);
}

static void a_missing_frame_is_found(void **state)
{
    const struct file whole = three_frames();
    struct file f = {}, two = {};
    frame_add(&f, SET);
    two = f;
    frame_add(&two, PING);
    plain_add(&f, slice_from(whole.bytes + two.len, whole.len - two.len));
    assert_int_equal(read_in_steps(&f, 0, 64).state, AOF_READER_DAMAGED);
}

int main()
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_checksum_is_crc32c),
        cmocka_unit_test(any_split_is_read_alike),
        cmocka_unit_test(each_changed_bit_is_found),
        cmocka_unit_test(a_sealed_prefix_can_be_continued),
        cmocka_unit_test(frames_after_other_bytes_are_checked),
        cmocka_unit_test(without_its_first_line_a_file_is_unchecked),
        cmocka_unit_test(a_missing_frame_is_found),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
