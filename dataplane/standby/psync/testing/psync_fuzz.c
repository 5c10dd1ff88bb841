/* The input is everything that a source sends, on both connections. However it is segmented, the
 * layer's output must be whole commands, of which the last and only the last is SITE ERROR. */
#include <stdlib.h>
#include "parse.h"
#include "psync.h"
#include "test_node.h"
#include "text.h"

static struct test_stream *source, *poller;

static struct stream *source_connect(struct worker *w, const uint8_t *address, uint16_t port,
                                     const struct stream_user_ops *ops, void *user)
{
    struct test_stream *t = *(source ? &poller : &source) = test_stream_new("10.0.0.1:6379");
    t->stream.user_ops = ops;
    t->stream.user = user;
    return &t->stream;
}

static void ignore(struct stream *s)
{
}

static void drain(struct stream *s, struct text *output)
{
    for (struct slice bytes; (bytes = s->ops->peek(s)).len > 0; s->ops->consume(s, bytes.len))
        text_append(output, (const char *)bytes.data, bytes.len);
}

static void output_check(struct slice rest)
{
    const struct resp_limits limits = {
        .bulk_max_bytes = UINT32_MAX, .inline_max_bytes = RESP_INLINE_MAX, .authenticated = true};
    struct resp_parser parser = {0};
    struct resp_command c;
    struct slice words[8];
    do {
        CHECK(resp_parse(&parser, rest, &limits, words, 8, &c) == RESP_COMMAND);
        rest = slice_from(rest.data + c.consumed, rest.len - c.consumed);
        CHECK((slice_equal_word(c.argv[0], "site") && slice_equal_word(c.argv[1], "error")) ==
              (rest.len == 0));
    } while (rest.len > 0);
    resp_parser_free(&parser);
}

static void run(struct worker *w, struct slice input, size_t step, bool aborts)
{
    static const struct stream_user_ops ops = {.connected = ignore, .readable = ignore};
    static const char request[] =
        "SITE FROM 0-99 aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 14 0 0\r\n"
        "SITE FROM 100-9999 aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 0 0 0\r\n"
        "SITE START 0-9999 0 0 1\r\n";
    struct text output = {0};
    struct stream *s = psync_open(&(struct feed_job){0}, w, &ops, NULL);
    source->stream.user_ops->connected(&source->stream);
    outbuf_append(&s->out, request, strlen(request));
    drain(s, &output);
    for (size_t at = 0; at < input.len; at += step) {
        test_stream_push(source, input.data + at, input.len - at < step ? input.len - at : step);
        drain(s, &output);
    }
    if (poller && !aborts) {
        poller->stream.user_ops->connected(&poller->stream);
        drain(s, &output);
        test_stream_push(poller, input.data, input.len);
        drain(s, &output);
    }
    if (!aborts) {
        test_stream_eof(source);
        drain(s, &output);
        output_check(slice_from(output.data, output.len));
    }
    s->ops->abort(s);
    test_stream_free(source);
    if (poller)
        test_stream_free(poller);
    source = poller = NULL;
    free(output.data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct test_node *node;
    if (!node)
        node = test_node_new(1);
    struct worker *w = test_worker(node, 0);
    w->connect_site = source_connect;
    run(w, slice_from(data, size), size, false);
    run(w, slice_from(data, size), 1 + size % 7, false);
    run(w, slice_from(data, size / 2), size, true);
    return 0;
}
