#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include "byte_chain.h"
#include "check.h"

#define BLOCK 16

/* What the stream holds at an offset. */
static uint8_t byte_at(uint64_t offset)
{
    return (uint8_t)(offset * 7 + offset / 251);
}

static void append(struct byte_chain *c, size_t len)
{
    uint8_t bytes[4 * BLOCK];
    uint64_t end = byte_chain_end(c);
    CHECK(len <= sizeof(bytes));
    for (size_t i = 0; i < len; i++)
        bytes[i] = byte_at(end + i);
    CHECK(byte_chain_append(c, bytes, len));
}

/* Reads all there is; how much. */
static size_t read_all(struct chain_reader *r)
{
    size_t read = 0;
    for (struct slice part; (part = chain_reader_peek(r)).len > 0; read += part.len) {
        for (size_t i = 0; i < part.len; i++)
            CHECK(part.data[i] == byte_at(r->offset + i));
        chain_reader_skip(r, part.len);
    }
    return read;
}

/* What the slowest keeps alive. */
static void test_held_bytes_follow_the_slowest(void **state)
{
    struct byte_chain *c = byte_chain_new(0, BLOCK);
    struct chain_reader r;
    assert_int_equal(byte_chain_held(c), BLOCK);
    assert_true(chain_reader_open(&r, c, 0));
    for (int i = 1; i <= 10; i++)
        append(c, BLOCK);
    byte_chain_trim(c, byte_chain_end(c));
    assert_int_equal(byte_chain_held(c), 10 * BLOCK);
    assert_int_equal(read_all(&r), 10 * BLOCK);
    assert_int_equal(byte_chain_held(c), BLOCK);
    byte_chain_free(c);
    chain_reader_close(&r);
}

static void test_readers_follow_from_any_offset(void **state)
{
    struct byte_chain *c = byte_chain_new(1000, BLOCK);
    struct chain_reader early, r;
    assert_true(chain_reader_open(&early, c, 1000));
    assert_false(chain_reader_open(&r, c, 1001));
    assert_false(chain_reader_open(&r, c, 999));
    for (size_t len = 0; len <= 4 * BLOCK; len++) {
        append(c, len);
        assert_int_equal(read_all(&early), len);
        assert_int_equal(chain_reader_lag(&early, c), 0);
    }
    uint64_t end = byte_chain_end(c);
    for (uint64_t offset = 1000; offset <= end; offset++) {
        assert_true(chain_reader_open(&r, c, offset));
        assert_int_equal(read_all(&r), end - offset);
        chain_reader_close(&r);
    }
    chain_reader_close(&early);
    byte_chain_free(c);
}

static void test_trimmed_bytes_live_while_they_are_read(void **state)
{
    struct byte_chain *c = byte_chain_new(0, BLOCK);
    struct chain_reader slow, r;
    append(c, 3 * BLOCK);
    assert_true(chain_reader_open(&slow, c, 5));
    byte_chain_trim(c, 2 * BLOCK + 1);
    assert_int_equal(byte_chain_start(c), 2 * BLOCK);
    assert_false(chain_reader_open(&r, c, 2 * BLOCK - 1));
    assert_true(chain_reader_open(&r, c, 2 * BLOCK));
    chain_reader_close(&r);
    append(c, BLOCK);
    byte_chain_trim(c, byte_chain_end(c));
    assert_int_equal(read_all(&slow), 4 * BLOCK - 5);
    append(c, 1);
    assert_int_equal(read_all(&slow), 1);
    chain_reader_close(&slow);
    byte_chain_free(c);
}

static void test_only_unused_blocks_are_recycled(void **state)
{
    struct byte_chain *c = byte_chain_new(0, BLOCK);
    struct chain_reader r;
    struct outbuf out;
    struct outbuf_cursor cursor;
    uint8_t queued[BLOCK];
    outbuf_init(&out);
    assert_true(chain_reader_open(&r, c, 0));
    append(c, 2 * BLOCK);
    assert_int_equal(chain_reader_queue(&r, &out, BLOCK), BLOCK);
    assert_int_equal(chain_reader_peek(&r).len, BLOCK);
    /* The queue uses the first block, and the reader the second. */
    for (int i = 0; i < 3; i++) {
        byte_chain_recycle(c, byte_chain_end(c));
        append(c, BLOCK);
    }
    assert_int_equal(read_all(&r), 4 * BLOCK);
    outbuf_cursor_reset(&out, &cursor);
    outbuf_copy(&out, &cursor, queued, BLOCK);
    for (size_t i = 0; i < BLOCK; i++)
        assert_int_equal(queued[i], byte_at(i));
    outbuf_clear(&out);
    for (int i = 0; i < 3; i++) {
        append(c, BLOCK);
        assert_int_equal(read_all(&r), BLOCK);
        byte_chain_recycle(c, byte_chain_end(c));
        assert_int_equal(byte_chain_held(c), BLOCK);
    }
    chain_reader_close(&r);
    byte_chain_free(c);
}

/* Appends of 1 to 50 blocks fill, overflow and drain the spares. */
static void test_long_appends_with_recycled_blocks(void **state)
{
    enum { LARGE_BLOCK = 3000 };
    static uint8_t bytes[50 * LARGE_BLOCK];
    static const unsigned blocks[] = {3, 4, 50, 50, 1, 20, 1, 1, 12};
    struct byte_chain *c = byte_chain_new(0, LARGE_BLOCK);
    struct chain_reader r;
    assert_true(chain_reader_open(&r, c, 0));
    for (size_t i = 0; i < count_of(blocks); i++) {
        size_t len = blocks[i] * LARGE_BLOCK - 7;
        for (size_t at = 0; at < len; at++)
            bytes[at] = byte_at(r.offset + at);
        assert_true(byte_chain_append(c, bytes, len));
        assert_int_equal(read_all(&r), len);
        byte_chain_recycle(c, byte_chain_end(c));
        assert_int_equal(byte_chain_held(c), LARGE_BLOCK);
    }
    chain_reader_close(&r);
    byte_chain_free(c);
}

static void test_a_copy_goes_its_own_way(void **state)
{
    struct byte_chain *c = byte_chain_new(0, BLOCK);
    struct chain_reader r, copy;
    append(c, 3 * BLOCK);
    assert_true(chain_reader_open(&r, c, 5));
    chain_reader_copy(&copy, &r);
    assert_int_equal(read_all(&r), 3 * BLOCK - 5);
    chain_reader_close(&r);
    byte_chain_free(c);
    assert_int_equal(read_all(&copy), 3 * BLOCK - 5);
    chain_reader_close(&copy);
}

static void test_queued_bytes_outlive_chain_and_reader(void **state)
{
    struct byte_chain *c = byte_chain_new(0, BLOCK);
    struct chain_reader r;
    struct outbuf out;
    outbuf_init(&out);
    append(c, 3 * BLOCK);
    assert_true(chain_reader_open(&r, c, 1));
    assert_int_equal(chain_reader_queue(&r, &out, 20), 20);
    assert_int_equal(chain_reader_queue(&r, &out, SIZE_MAX), 3 * BLOCK - 21);
    assert_int_equal(chain_reader_queue(&r, &out, SIZE_MAX), 0);
    chain_reader_close(&r);
    byte_chain_free(c);
    for (uint64_t offset = 1; out.len > 0; offset++) {
        uint8_t byte;
        assert_int_equal(outbuf_take(&out, &byte, 1), 1);
        assert_int_equal(byte, byte_at(offset));
    }
    outbuf_clear(&out);
}

static void test_queued_bytes_keep_only_their_block(void **state)
{
    struct chain_reader r;
    struct outbuf out;
    struct byte_chain *c = byte_chain_new(0, BLOCK);
    outbuf_init(&out);
    append(c, 4 * BLOCK);
    assert_true(chain_reader_open(&r, c, 0));
    assert_int_equal(chain_reader_queue(&r, &out, BLOCK), BLOCK);
    chain_reader_close(&r);
    byte_chain_trim(c, byte_chain_end(c));
    assert_in_range(byte_chain_held(c), BLOCK, 2 * BLOCK);
    outbuf_clear(&out);
    byte_chain_free(c);
}

/* ---- a writer that trims, and readers that come and go ---- */

#define RACE_BYTES 2000000

struct race {
    struct byte_chain *chain;
    _Atomic(bool) ended;
};

static void *race_reader(void *arg)
{
    struct race *race = arg;
    uint64_t read = 0;
    for (bool last = false; !last;) {
        struct chain_reader r;
        last = atomic_load(&race->ended);
        if (!chain_reader_open(&r, race->chain, byte_chain_start(race->chain)))
            continue;
        read += read_all(&r);
        read += read_all(&r);
        chain_reader_close(&r);
    }
    CHECK(read > 0);
    return NULL;
}

static void test_readers_beside_a_writer(void **state)
{
    struct race race = {.chain = byte_chain_new(0, BLOCK)};
    pthread_t readers[2];
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&readers[i], NULL, race_reader, &race), 0);
    for (size_t len = 0; byte_chain_end(race.chain) < RACE_BYTES; len = (len + 5) % (3 * BLOCK)) {
        append(race.chain, len);
        uint64_t end = byte_chain_end(race.chain);
        (len % 4 ? byte_chain_recycle : byte_chain_trim)(race.chain,
                                                         end > 10 * BLOCK ? end - 10 * BLOCK : 0);
    }
    atomic_store(&race.ended, true);
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_join(readers[i], NULL), 0);
    byte_chain_free(race.chain);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_held_bytes_follow_the_slowest),
        cmocka_unit_test(test_queued_bytes_keep_only_their_block),
        cmocka_unit_test(test_readers_follow_from_any_offset),
        cmocka_unit_test(test_trimmed_bytes_live_while_they_are_read),
        cmocka_unit_test(test_only_unused_blocks_are_recycled),
        cmocka_unit_test(test_long_appends_with_recycled_blocks),
        cmocka_unit_test(test_a_copy_goes_its_own_way),
        cmocka_unit_test(test_queued_bytes_outlive_chain_and_reader),
        cmocka_unit_test(test_readers_beside_a_writer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
