#include "tcp_fuzz_user.h"
#include "check.h"

#define OUT_MAX 200000u
#define ANSWER 40000u

struct stream *user_stream;
uint8_t user_behaviour;
static uint32_t user_calls;

void user_leave(struct stream *s, bool abort)
{
    CHECK(s == user_stream);
    user_stream = NULL;
    if (abort)
        s->ops->abort(s);
    else
        s->ops->close(s);
}

static void user_read(struct stream *s, size_t most)
{
    struct slice chunk;
    while (most && (chunk = s->ops->peek(s)).len) {
        size_t len = chunk.len < most ? chunk.len : most;
        user_calls += chunk.data[0] + chunk.data[len - 1];
        s->ops->consume(s, len);
        most -= len;
    }
}

static void user_readable(struct stream *s)
{
    CHECK(s == user_stream);
    CHECK(s->ops->peek(s).len > 0);
    if (user_behaviour & 4)
        user_leave(s, true);
    else if (!(user_behaviour & 1))
        user_read(s, SIZE_MAX);
}

static void user_connected(struct stream *s)
{
    CHECK(s == user_stream);
}

static void user_drained(struct stream *s)
{
    CHECK(s == user_stream);
    if (user_behaviour & 8)
        user_leave(s, false);
}

static void user_eof(struct stream *s)
{
    CHECK(s == user_stream);
    if (user_behaviour & 2)
        user_leave(s, false);
}

static void user_ended(struct stream *s, enum stream_end why)
{
    CHECK(s == user_stream);
    CHECK(why <= STREAM_END_ABORTED);
    user_stream = NULL;
}

const struct stream_user_ops user_ops = {
    .connected = user_connected,
    .readable = user_readable,
    .drained = user_drained,
    .eof = user_eof,
    .ended = user_ended,
};

bool user_accept(void *arg, struct stream *s)
{
    if (user_stream)
        return false;
    s->user_ops = &user_ops;
    user_stream = s;
    return true;
}

void user_step(struct fuzz_input *in)
{
    static const uint8_t bytes[4096];
    uint32_t what = take(in, 1), amount = take(in, 2);
    if (what % 8 == 7)
        user_behaviour = (uint8_t)amount;
    if (!user_stream)
        return;
    if (what % 8 < 4 && user_stream->out.len < OUT_MAX) {
        for (uint32_t left = amount; left;) {
            uint32_t chunk = left < sizeof(bytes) ? left : sizeof(bytes);
            outbuf_append(&user_stream->out, bytes, chunk);
            left -= chunk;
        }
        user_stream->ops->kick(user_stream);
    } else if (what % 8 == 4) {
        user_read(user_stream, amount);
    } else if (what % 8 >= 5 && what % 8 < 7) {
        user_leave(user_stream, what % 8 == 5);
    }
}

static void queue(uint32_t len)
{
    static const uint8_t bytes[ANSWER];
    if (!user_stream || user_stream->out.len >= OUT_MAX)
        return;
    outbuf_append(&user_stream->out, bytes, len);
    user_stream->ops->kick(user_stream);
}

void user_answer(void)
{
    queue(ANSWER);
}

void user_answers(uint32_t how)
{
    if (how % 8 == 7)
        queue(1 + how);
    for (uint32_t i = how % 8; i < 6; i++)
        queue(ANSWER);
}
