#include "feed_link.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include "cluster_view.h"

#define READ_BYTES ((size_t)64 << 10)
#define INPUT_KEPT_BYTES (8 * READ_BYTES)
#define MESSAGE_WORDS_MAX 10

/* The sum of shared_bytes over the node's links. Any lcore; relaxed. */
static _Atomic(size_t) shared_input_bytes;

/* ---- the connection ---- */

static void on_connected(struct stream *s)
{
    ((struct feed_link *)s->user)->connected = true;
}

static void on_activity(struct stream *s)
{
    /* exports_run() follows in the same loop iteration. */
}

static void on_eof(struct stream *s)
{
    ((struct feed_link *)s->user)->eof = true;
}

static void on_ended(struct stream *s, enum stream_end why)
{
    struct feed_link *l = s->user;
    l->export.stream = NULL;
    if (why == STREAM_END_TIMEOUT)
        export_fail(&l->export, "The connection has timed out");
    else if (why == STREAM_END_REFUSED || why == STREAM_END_UNREACHABLE)
        export_fail(&l->export, "The connection was refused, or there is no route");
    else if (!l->connected)
        export_fail(&l->export, "The connection ended during the handshake. Check site-tls, "
                                "site-tls-name and the certificates");
    else
        export_fail(&l->export, "The other site has closed the connection");
}

const struct stream_user_ops feed_stream_ops = {.connected = on_connected,
                                                .readable = on_activity,
                                                .drained = on_activity,
                                                .eof = on_eof,
                                                .ended = on_ended};

/* ---- the session's stream ---- */

static void sink_kick(struct stream *s)
{
    outbuf_clear(&s->out);
}

static struct slice sink_peek(struct stream *s)
{
    return slice_from(NULL, 0);
}

static void sink_consume(struct stream *s, size_t len)
{
}

static void sink_end(struct stream *s)
{
    struct feed_link *l = container_from(s, struct feed_link, sink);
    l->session = NULL;
    export_fail(&l->export, "The feed's client was closed");
}

static void sink_name_peer(const struct stream *s, char *buf)
{
    strcpy(buf, container_from(s, struct feed_link, sink)->peer);
}

static void sink_name_local(const struct stream *s, char *buf)
{
    strcpy(buf, "?:0");
}

static const struct stream_ops sink_ops = {.kick = sink_kick,
                                           .peek = sink_peek,
                                           .consume = sink_consume,
                                           .close = sink_end,
                                           .abort = sink_end,
                                           .name_peer = sink_name_peer,
                                           .name_local = sink_name_local};

/* ---- lifetime ---- */

void feed_link_init(struct feed_link *l, const struct export_kind *kind, struct worker *w)
{
    export_init(&l->export, kind, w);
    l->sink = (struct stream){.ops = &sink_ops, .kind = STREAM_MEMORY};
    l->heard_us = w->now_us;
    strcpy(l->peer, "?:0");
}

/* Accounts for an input buffer of that size. Returns false if it may not grow so far. Only the
 * buffers of other links count, so that one message of any valid length can always be read. */
static bool input_account(struct feed_link *l, size_t size)
{
    size_t before = l->shared_bytes;
    l->shared_bytes = l->shares_input && size > INPUT_KEPT_BYTES ? size : 0;
    size_t all = atomic_fetch_add_explicit(&shared_input_bytes, l->shared_bytes - before,
                                           memory_order_relaxed);
    return l->shared_bytes <= before ||
           all - before <= (size_t)l->export.worker->config->slot_migration_buffer_limit_bytes;
}

static void input_free(struct feed_link *l)
{
    (void)input_account(l, 0);
    free(l->input);
    l->input = NULL;
    l->input_at = l->input_len = l->input_size = 0;
}

void feed_link_fini(struct feed_link *l)
{
    if (l->session)
        l->sink.user_ops->ended(&l->sink, STREAM_END_ABORTED);
    export_link_close(&l->export);
    export_data_free(&l->export);
    outbuf_clear(&l->sink.out);
    resp_parser_free(&l->parser);
    input_free(l);
}

void feed_out_of_memory(struct feed_link *l)
{
    export_fail(&l->export, "Out of memory");
}

bool feed_node_leads(const struct worker *w)
{
    struct node *node = w->node;
    const struct cluster_view *view = cluster_view_get(node->cluster);
    const struct repl_view *repl = repl_view_get(&node->repl);
    return view && view->primary && repl && repl->role == REPL_ROLE_PRIMARY &&
           !atomic_load_explicit(&node->follows, memory_order_relaxed) &&
           load_state_get(&node->load) == LOAD_NONE;
}

/* ---- messages ---- */

static void input_reserve(struct feed_link *l, size_t more)
{
    if (l->input_at > 0) {
        l->input_len -= l->input_at;
        memmove(l->input, l->input + l->input_at, l->input_len);
        l->input_at = 0;
    }
    size_t needed = l->input_len + more;
    if (needed <= l->input_size && l->input_size <= INPUT_KEPT_BYTES + 2 * needed)
        return;
    if (!input_account(l, 2 * needed)) {
        export_fail(&l->export,
                    "The digests of other feeds already use slot-migration-buffer-limit");
        return;
    }
    uint8_t *input = realloc(l->input, 2 * needed);
    if (!input) {
        feed_out_of_memory(l);
        return;
    }
    l->input = input;
    l->input_size = 2 * needed;
}

/* Returns false if nothing has arrived. */
static bool input_fill(struct feed_link *l)
{
    struct export *x = &l->export;
    struct slice piece = x->failed ? slice_from(NULL, 0) : x->stream->ops->peek(x->stream);
    piece.len = piece.len < READ_BYTES ? piece.len : READ_BYTES;
    if (piece.len == 0 && l->eof)
        export_fail(x, "The other site has closed the connection");
    else if (l->input_len - l->input_at > l->message_max_bytes)
        export_fail(x, "The other site has sent a message that is too long");
    else if (piece.len > 0)
        input_reserve(l, piece.len);
    else if (l->shared_bytes > 0 && l->input_at == l->input_len)
        input_free(l);
    if (piece.len == 0 || x->failed)
        return false;
    memcpy(l->input + l->input_len, piece.data, piece.len);
    l->input_len += piece.len;
    l->received_bytes += piece.len;
    l->heard_us = x->worker->now_us;
    x->stream->ops->consume(x->stream, piece.len);
    return true;
}

bool feed_link_read(struct feed_link *l, struct resp_command *command)
{
    static const struct resp_limits limits = {
        .bulk_max_bytes = INT64_MAX, .inline_max_bytes = RESP_INLINE_MAX, .authenticated = true};
    if (resp_parser_lends(&l->parser))
        resp_parser_trim(&l->parser);
    while (!l->export.failed) {
        enum resp_result result = RESP_MORE;
        if (l->input_at < l->input_len)
            result = resp_parse(&l->parser,
                                slice_from(l->input + l->input_at, l->input_len - l->input_at),
                                &limits, l->argv, FEED_ARGS_INLINE, command);
        if (result == RESP_INVALID) {
            export_fail(&l->export, "Protocol error in the feed: %s", command->error);
        } else if (result == RESP_MORE) {
            export_pace(&l->export);
            if (!input_fill(l))
                break;
        } else {
            l->input_at += command->consumed;
            if (result == RESP_COMMAND)
                return true;
        }
    }
    return false;
}

bool feed_message_is(const struct resp_command *command, const char *verb, uint32_t arguments)
{
    return command->argc == 2 + arguments && slice_equal(command->argv[0], slice_str("SITE")) &&
           slice_equal(command->argv[1], slice_str(verb));
}

void feed_message_put(struct outbuf *out, const struct hash_slot_set *slots, unsigned more,
                      const char *format, ...)
{
    struct slice words[MESSAGE_WORDS_MAX] = {slice_str("SITE")};
    struct text ranges = {0};
    char line[256];
    unsigned count = 1;
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    for (const char *at = line; *at; at += *at == ' ') {
        words[count] = slice_from(at, strcspn(at, " "));
        at += words[count++].len;
        if (slots && count == 2) {
            site_ranges_print(&ranges, slots->words);
            words[count++] = slice_from(ranges.data, ranges.len);
        }
    }
    request_put_head(out, '*', count + more);
    for (unsigned i = 0; i < count; i++)
        request_put_word(out, words[i]);
    free(ranges.data);
}
