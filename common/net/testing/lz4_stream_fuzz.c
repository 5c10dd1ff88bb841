/* Sends generated data through both ends of an LZ4 stream, and then the input itself as blocks. */
#include <stdlib.h>
#include "lz4_stream.h"
#include "test_stream.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct outbuf expected;
static bool compares, ended;

static void on_readable(struct stream *s)
{
    uint8_t want[1000];
    for (struct slice chunk; (chunk = s->ops->peek(s)).len > 0;) {
        size_t len = chunk.len < sizeof(want) ? chunk.len : sizeof(want);
        CHECK(chunk.len <= LZ4_STREAM_BLOCK_BYTES);
        CHECK(!compares ||
              (outbuf_take(&expected, want, len) == len && memcmp(want, chunk.data, len) == 0));
        s->ops->consume(s, len);
    }
}

static void on_ended(struct stream *s, enum stream_end why)
{
    CHECK(!compares && !ended && why == STREAM_END_ABORTED);
    ended = true;
    s->ops->abort(s); /* stream.h allows this */
}

static struct stream *layer_add(struct test_stream *t, enum lz4_direction direction)
{
    static const struct stream_user_ops ops = {.readable = on_readable, .ended = on_ended};
    t->stream.user_ops = &ops;
    return lz4_stream_new(&t->stream, direction);
}

static void deliver(struct test_stream *from, struct test_stream *to, size_t segment_bytes)
{
    uint8_t segment[256];
    for (size_t len; (len = outbuf_take(&from->stream.out, segment, segment_bytes)) > 0;) {
        test_stream_push(to, segment, len);
        if (!from->closed)
            from->stream.user_ops->drained(&from->stream);
    }
}

static void write_both(struct stream *s, const uint8_t *data, size_t len)
{
    outbuf_append(&s->out, data, len);
    outbuf_append(&expected, data, len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct test_stream *a = test_stream_new("10.0.0.1:1"), *b = test_stream_new("10.0.0.2:2");
    struct stream *sender = layer_add(a, LZ4_STREAM_SENDS);
    struct stream *receiver = layer_add(b, LZ4_STREAM_RECEIVES);
    compares = true;
    ended = false;
    write_both(receiver, data, size);
    receiver->ops->kick(receiver);
    CHECK(b->stream.out.len == size);
    deliver(b, a, 256);
    for (size_t i = 0; i < size && i < 64; i++) {
        for (size_t j = 0; j < data[i]; j++)
            write_both(sender, data + i * j % size, (size - i * j % size) % 512);
        sender->ops->kick(sender);
        if (data[i] % 4 == 0)
            deliver(a, b, data[size - 1 - i] + 1u);
    }
    write_both(sender, data, size);
    sender->ops->close(sender);
    deliver(a, b, 256);
    CHECK(expected.len == 0);

    compares = false;
    if (size > 0)
        test_stream_push(b, data, size);
    static uint8_t invalid[2 * LZ4_STREAM_BLOCK_BYTES];
    memset(invalid, 0xff, sizeof(invalid));
    test_stream_push(b, invalid, sizeof(invalid));
    test_stream_push(b, invalid, 1);
    CHECK(ended && b->aborted);
    test_stream_free(a);
    test_stream_free(b);
    return 0;
}
