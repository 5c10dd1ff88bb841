#include "session.h"
#include <stdlib.h>
#include "check.h"
#include "client_names.h"
#include "client_stats.h"
#include "fanout.h"
#include "held_replies.h"
#include "hot.h"
#include "log.h"
#include "numbers.h"
#include "park.h"
#include "reserve.h"
#include "session_private.h"
#include "rules.h"
#include "subscribe.h"
#include "tracking.h"
#include "transaction.h"

/* The arguments of the command that is being received, or is suspended. */
static size_t arguments_mem_bytes(const struct session *s)
{
    size_t bytes = resp_parser_mem_bytes(&s->input->parser);
    if (s->flags & SESSION_PARKED && s->park_reason->mem_bytes)
        bytes += s->park_reason->mem_bytes(s);
    return bytes;
}

size_t session_mem_bytes(const struct session *s)
{
    size_t bytes = sizeof(*s) + arguments_mem_bytes(s) + transaction_mem_bytes(s) +
                   subscriptions_mem_bytes(s) + tracking_prefixes_mem_bytes(s);
    if (!(s->flags & SESSION_QUERY_KEPT)) /* otherwise its new owner counts it */
        bytes += session_query_mem_bytes(s);
    if (session_input_ahead(s))
        bytes += session_input_ahead(s)->mem_bytes;
    if (s->stream)
        bytes += s->stream->out.mem_bytes;
    if (s->stream && s->stream->ops->held_bytes)
        bytes += s->stream->ops->held_bytes(s->stream);
    return bytes + session_held_bytes(s) + fanout_shared_bytes(s) + client_attrs_mem_bytes(s);
}

/* One letter per flag, as in Redis, or "N" if there is none. */
void session_flags_text(const struct session *s, char to[SESSION_FLAGS_TEXT_SIZE])
{
    char *at = to;
    if (s->flags & SESSION_REPLICA)
        *at++ = 'S';
    bool dirty =
        s->transaction && atomic_load_explicit(&s->transaction->dirty, memory_order_relaxed);
    if (s->flags & SESSION_MONITOR)
        *at++ = 'O';
    if (s->flags & SESSION_PRIMARY)
        *at++ = 'M';
    if (s->flags & SESSION_PUBSUB)
        *at++ = 'P';
    if (s->flags & SESSION_MULTI)
        *at++ = 'x';
    if (session_is_postponed(s) || session_is_blocked(s))
        *at++ = 'b'; /* other suspended commands do not count as blocked */
    const struct tracking_state *tracking = tracking_of(s);
    if (tracking)
        *at++ = 't';
    if (tracking && tracking->mode & TRACKING_BROKEN)
        *at++ = 'R';
    if (tracking && tracking->mode & TRACKING_BCAST)
        *at++ = 'B';
    if (dirty)
        *at++ = 'd';
    if (s->flags & SESSION_CLOSE_AFTER_REPLY)
        *at++ = 'c';
    if (s->flags & SESSION_UNIX)
        *at++ = 'U';
    if (s->flags & SESSION_READONLY)
        *at++ = 'r';
    if (s->flags & SESSION_NO_EVICT)
        *at++ = 'e';
    if (s->flags & SESSION_NO_TOUCH)
        *at++ = 'T';
    if (at == to)
        *at++ = 'N';
    *at = '\0';
}

struct describe_sizes {
    size_t query, query_free, arguments, transaction;
    size_t out, out_mem, blocks, total;
};

static struct describe_sizes describe_sizes_of(const struct session *s)
{
    const struct outbuf *out = s->stream ? &s->stream->out : NULL;
    const struct outbuf *ahead = session_input_ahead(s);
    return (struct describe_sizes){
        .query = s->input->query_len - s->input->query_pos + (ahead ? ahead->len : 0),
        .query_free = session_query_mem_bytes(s) - s->input->query_len,
        .arguments = arguments_mem_bytes(s),
        .transaction = transaction_mem_bytes(s),
        .out = out ? out->len : 0,
        .out_mem = (out ? out->mem_bytes : 0) + session_held_bytes(s) + fanout_shared_bytes(s),
        .blocks = out ? out->block_count : 0,
        .total = session_mem_bytes(s),
    };
}

#define DESCRIBE_BYTES 1536 /* a line without the names that clients choose */

/* These append to a line that has room, and return its new end. Inlined, they copy a constant label
 * without a call, which makes CLIENT LIST several times faster than a format string does. */
static hot_inline char *put_text(char *at, const char *label, struct slice text)
{
    at = mempcpy(at, label, strlen(label));
    bytes_copy((uint8_t *)at, text.data, text.len);
    return at + text.len;
}

static hot_inline char *put_number(char *at, const char *label, uint64_t value)
{
    at = mempcpy(at, label, strlen(label));
    if (value >= 10)
        return at + format_u64(at, value);
    *at = (char)('0' + value);
    return at + 1;
}

static char *put_addresses(char *at, const struct stream *stream)
{
    if (!stream)
        return stpcpy(at, " addr=?:0 laddr=?:0");
    at = stpcpy(at, " addr=");
    stream->ops->name_peer(stream, at);
    at = stpcpy(at + strlen(at), " laddr=");
    stream->ops->name_local(stream, at);
    return at + strlen(at);
}

static char *put_state(char *at, const struct session *s)
{
    uint64_t now_us = s->worker->now_us;
    at = put_number(at, " age=", (uint32_t)(now_us / 1000000) - s->created_s);
    at = put_number(at, " idle=", (now_us - session_active_us(s)) / 1000000);
    at = stpcpy(at, " flags=");
    session_flags_text(s, at);
    at = put_number(at + strlen(at), " db=", s->database);
    at = put_number(at, " sub=", subscriptions_count(s, CHANNEL_NAME));
    at = put_number(at, " psub=", subscriptions_count(s, CHANNEL_PATTERN));
    at = put_number(at, " ssub=", subscriptions_count(s, CHANNEL_SHARD));
    if (s->flags & SESSION_MULTI)
        at = put_number(at, " multi=", s->transaction->count);
    else
        at = stpcpy(at, " multi=-1");
    uint32_t watched = s->transaction ? s->transaction->watched_table.count : 0;
    return put_number(at, " watch=", watched);
}

static char *put_buffers(char *at, const struct session *s)
{
    struct describe_sizes n = describe_sizes_of(s);
    at = put_number(at, " qbuf=", n.query);
    at = put_number(at, " qbuf-free=", n.query_free);
    at = put_number(at, " argv-mem=", n.arguments);
    at = put_number(at, " multi-mem=", n.transaction);
    at = put_number(at, " rbs=0 rbp=0 obl=", n.out);
    at = put_number(at, " oll=", n.blocks);
    at = put_number(at, " omem=", n.out_mem);
    at = put_number(at, " tot-mem=", n.total);
    return n.out > 0 ? stpcpy(at, " events=rw") : stpcpy(at, " events=r");
}

/* capa is shown only for a client that has a capability, for the same reason as watch. */
static char *put_extras(char *at, const struct session *s)
{
    if (s->worker->config->client_stats_enabled) {
        struct client_totals totals = client_stats_get(s);
        at = put_number(at, " tot-net-in=", totals.bytes_in);
        at = put_number(at, " tot-net-out=", totals.bytes_out);
        at = put_number(at, " tot-cmds=", totals.commands);
    }
    return s->flags & SESSION_REDIRECTS ? stpcpy(at, " capa=r") : at;
}

static char *describe(const struct session *s, bool redacted)
{
    struct slice name = slice_str(client_attr(s, CLIENT_NAME));
    struct slice lib = slice_str(client_attr(s, CLIENT_LIB_NAME));
    struct slice lib_version = slice_str(client_attr(s, CLIENT_LIB_VERSION));
    struct slice user = session_user_name(s);
    if (redacted)
        name = user = slice_str("(redacted)");
    char *text = malloc(DESCRIBE_BYTES + name.len + lib.len + lib_version.len + user.len);
    if (!text) { /* the client controls the length of the names */
        name = lib = lib_version = slice_str("?");
        user.len = user.len < DESCRIBE_BYTES ? user.len : DESCRIBE_BYTES;
        text = must_malloc(DESCRIBE_BYTES + user.len);
    }
    char *at = put_addresses(put_number(text, "id=", s->id), s->stream);
    at = put_text(at, " fd=-1 name=", name);
    at = put_buffers(put_state(at, s), s);
    bool has_command = s->last_command != SESSION_NO_COMMAND;
    at = put_text(at,
                  " cmd=", slice_str(has_command ? rules_command_name(s->last_command) : "NULL"));
    at = put_text(at, " user=", user);
    const struct tracking_state *tracking = tracking_of(s);
    at = stpcpy(at, " redir=");
    at += format_i64(at, tracking ? (int64_t)tracking->redirect : -1);
    at = put_number(at, " resp=", s->reply.protocol);
    at = put_text(at, " lib-name=", lib);
    at = put_text(at, " lib-ver=", lib_version);
    *put_extras(at, s) = '\0';
    return text;
}

char *session_describe(const struct session *s)
{
    return describe(s, false);
}

char *session_describe_for_log(const struct session *s)
{
    return describe(s, log_hides_user_data());
}
