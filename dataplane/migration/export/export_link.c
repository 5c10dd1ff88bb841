/* The connection to the target: opening it, AUTH, and the target's messages. */
#include <stdio.h>
#include <string.h>
#include "export_private.h"
#include "request.h"
#include "resp_read.h"

static const char *end_text(const struct export *x, enum stream_end why)
{
    bool opening = x->link == LINK_CONNECTING;
    switch (why) {
    case STREAM_END_REFUSED:
    case STREAM_END_UNREACHABLE:
        return "Cannot connect to the target: the connection was refused, or there is no route";
    case STREAM_END_TIMEOUT:
        return opening ? "Cannot connect to the target: timed out"
                       : "The connection to the target has timed out";
    default:
        return opening ? "The connection to the target ended during the handshake. Check "
                         "tls-replication and the certificates, and cluster-secret-file"
                       : "The target has closed the connection; see its log for the reason";
    }
}

static void link_opened(struct export *x)
{
    x->link = LINK_OPEN;
    export_report(x, EXPORT_CONNECTED);
}

static void on_connected(struct stream *s)
{
    struct export *x = s->user;
    const struct config *config = x->worker->config;
    struct auth_request auth =
        auth_request_configured(slice_str(config->masteruser), config->masterauth);
    if (auth.argc == 0) {
        link_opened(x);
        return;
    }
    request_put(&s->out, auth.argv, auth.argc);
    s->ops->kick(s);
    x->link = LINK_AUTHENTICATING;
}

static void on_readable(struct stream *s)
{
    export_link_read(s->user);
}

static void on_drained(struct stream *s)
{
    /* exports_run() follows in the same loop iteration. */
}

static void on_eof(struct stream *s)
{
    struct export *x = s->user;
    export_link_read(x);
    export_disconnected(x, end_text(x, STREAM_END_CLOSED));
}

static void on_ended(struct stream *s, enum stream_end why)
{
    struct export *x = s->user;
    x->stream = NULL;
    export_disconnected(x, end_text(x, why));
}

static const struct stream_user_ops link_ops = {
    .connected = on_connected,
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

void export_link_open(struct export *x)
{
    struct worker *w = x->worker;
    x->stream = w->connect_replication(w, x->job->address, x->job->port, &link_ops, x);
    if (!x->stream) {
        export_disconnected(x, "Cannot connect to the target: there is no route, no memory, or no "
                               "certificate for tls-replication");
        return;
    }
    x->out = &x->stream->out;
    x->out->may_fail = true; /* it may be larger than the reserve */
    if (!stream_classify(x->stream, TRAFFIC_REPLICATION))
        export_disconnected(x, "Cannot connect to the target: its address is outside the network "
                               "for replication");
}

void export_link_close(struct export *x)
{
    if (x->stream)
        x->stream->ops->abort(x->stream);
    x->stream = NULL;
    x->out = NULL;
    outbuf_clear(&x->control);
}

/* ---- input; each function returns the bytes that it has used, or 0 if it needs more ---- */

static size_t line_take(struct export *x)
{
    struct slice in = slice_from(x->input, x->input_len);
    struct resp_value reply;
    if (resp_value_take(&in, &reply) != READ_DONE)
        return 0;
    struct export_event event = {.kind = EXPORT_REPLY};
    for (size_t i = 0; i <= reply.text.len && i + 1 < sizeof(event.text); i++)
        event.text[i] = x->input[i] < ' ' ? '?' : (char)x->input[i];
    /* A target that has these types replies "+OK json-bloom" to ESTABLISH. */
    if (x->link == LINK_OPEN && strcmp(event.text, "+OK") == 0)
        x->lacks_modules = !x->worker->config->repl_assume_modules;
    if (x->link == LINK_OPEN)
        export_event_post(x->job, &event);
    else if (event.text[0] == '+')
        link_opened(x);
    else if (strstr(event.text, "nknown command")) /* that error quotes the password */
        export_fail(x, "Failed to AUTH to target node: it has no AUTH command");
    else
        export_fail(x, "Failed to AUTH to target node with masteruser and masterauth: %.180s",
                    event.text + 1);
    return x->input_len - in.len;
}

static bool message_post(struct export *x, const struct resp_command *command)
{
    struct export_event event = {.kind = EXPORT_MESSAGE, .argc = command->argc};
    size_t used = 0;
    if (command->argc > EXPORT_WORDS_MAX || x->link != LINK_OPEN)
        return false;
    for (uint32_t i = 0; i < command->argc; i++) {
        struct slice word = command->argv[i];
        if (word.len >= sizeof(event.text) - used)
            return false;
        memcpy(event.text + used, word.data, word.len);
        event.argv[i] = slice_from(event.text + used, word.len);
        used += word.len;
    }
    export_event_post(x->job, &event);
    return true;
}

static size_t message_take(struct export *x)
{
    static const struct resp_limits limits = {.bulk_max_bytes = EXPORT_INPUT_SIZE,
                                              .inline_max_bytes = EXPORT_INPUT_SIZE};
    struct resp_parser parser;
    struct resp_command command;
    struct slice argv[EXPORT_WORDS_MAX];
    resp_parser_init(&parser);
    enum resp_result result = resp_parse(&parser, slice_from(x->input, x->input_len), &limits, argv,
                                         count_of(argv), &command);
    if (result == RESP_INVALID || (result == RESP_COMMAND && !message_post(x, &command)))
        export_fail(x, "The target has sent an invalid message");
    resp_parser_free(&parser);
    return result == RESP_MORE || x->failed ? 0 : command.consumed;
}

static size_t input_take(struct export *x)
{
    if (x->input_len == 0)
        return 0;
    return x->input[0] == '+' || x->input[0] == '-' ? line_take(x) : message_take(x);
}

/* Returns false if nothing has arrived. */
static bool input_fill(struct export *x)
{
    struct slice piece = x->stream->ops->peek(x->stream);
    size_t room = sizeof(x->input) - x->input_len, len = piece.len < room ? piece.len : room;
    if (room == 0)
        export_fail(x, "The target has sent a message of more than %d bytes", EXPORT_INPUT_SIZE);
    if (len == 0)
        return false;
    memcpy(x->input + x->input_len, piece.data, len);
    x->input_len += len;
    x->stream->ops->consume(x->stream, len);
    return true;
}

void export_link_read(struct export *x)
{
    while (!x->failed && x->link != LINK_CONNECTING &&
           atomic_load_explicit(&x->job->events_in_flight, memory_order_relaxed) <
               EXPORT_EVENTS_MAX) {
        size_t used = input_take(x);
        if (used > 0) {
            x->input_len -= used;
            memmove(x->input, x->input + used, x->input_len);
        } else if (x->failed || !input_fill(x)) {
            return;
        }
    }
}
