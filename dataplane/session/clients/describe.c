#include "session.h"
#include <stdlib.h>
#include "check.h"
#include "client_names.h"
#include "client_stats.h"
#include "compat.h"
#include "fanout.h"
#include "held_replies.h"
#include "log.h"
#include "park.h"
#include "reserve.h"
#include "session_private.h"
#include "rules.h"
#include "subscribe.h"
#include "text_format.h"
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

#define DESCRIBE_BYTES 1024
#define TOTALS_SIZE 104

static void totals_text(const struct session *s, char text[TOTALS_SIZE])
{
    struct client_totals totals = client_stats_get(s);
    text[0] = '\0';
    if (s->worker->config->client_stats_enabled)
        text_format(text, TOTALS_SIZE, " tot-net-in=%llu tot-net-out=%llu tot-cmds=%llu",
                    (unsigned long long)totals.bytes_in, (unsigned long long)totals.bytes_out,
                    (unsigned long long)totals.commands);
}

/* Some client libraries reject a line with a field that they do not know. So capa is shown only for
 * a client that has a capability, and at level 7.0 watch is shown only if it is not 0. */
static char *describe(const struct session *s, bool redacted)
{
    char watch[32] = "";
    uint32_t watched = s->transaction ? s->transaction->watched_table.count : 0;
    if (watched > 0 || compat(COMPAT_ZERO_FIELDS))
        text_format(watch, sizeof(watch), " watch=%u", watched);
    char peer[STREAM_NAME_SIZE] = "?:0", local[STREAM_NAME_SIZE] = "?:0";
    char flags[SESSION_FLAGS_TEXT_SIZE], totals[TOTALS_SIZE];
    totals_text(s, totals);
    if (s->stream) {
        s->stream->ops->name_peer(s->stream, peer);
        s->stream->ops->name_local(s->stream, local);
    }
    session_flags_text(s, flags);
    struct describe_sizes n = describe_sizes_of(s);
    const char *name = client_attr(s, CLIENT_NAME), *lib = client_attr(s, CLIENT_LIB_NAME);
    const char *lib_version = client_attr(s, CLIENT_LIB_VERSION);
    const struct tracking_state *tracking = tracking_of(s);
    struct slice user = session_user_name(s);
    if (redacted) {
        name = "(redacted)";
        user = slice_str(name);
    }
    size_t size = DESCRIBE_BYTES + strlen(name) + strlen(lib) + strlen(lib_version) + user.len;
    char *text = malloc(size);
    if (!text) { /* the client controls the length of the names */
        name = lib = lib_version = "?";
        user.len = user.len < DESCRIBE_BYTES ? user.len : DESCRIBE_BYTES;
        size = DESCRIBE_BYTES + user.len;
        text = must_malloc(size);
    }
    uint32_t age_s = (uint32_t)(s->worker->now_us / 1000000) - s->created_s;
    text_format(
        text, size,
        "id=%llu addr=%s laddr=%s fd=-1 name=%s age=%u idle=%llu flags=%s db=%u sub=%u psub=%u "
        "ssub=%u multi=%d%s qbuf=%zu qbuf-free=%zu argv-mem=%zu multi-mem=%zu rbs=0 rbp=0 obl=%zu "
        "oll=%zu omem=%zu tot-mem=%zu events=%s cmd=%s user=%.*s redir=%lld resp=%u "
        "lib-name=%s lib-ver=%s%s%s",
        (unsigned long long)s->id, peer, local, name, age_s,
        (unsigned long long)((s->worker->now_us - session_active_us(s)) / 1000000), flags,
        (unsigned)s->database, subscriptions_count(s, CHANNEL_NAME),
        subscriptions_count(s, CHANNEL_PATTERN), subscriptions_count(s, CHANNEL_SHARD),
        s->flags & SESSION_MULTI ? (int)s->transaction->count : -1, watch, n.query, n.query_free,
        n.arguments, n.transaction, n.out, n.blocks, n.out_mem, n.total, n.out > 0 ? "rw" : "r",
        s->last_command == SESSION_NO_COMMAND ? "NULL" : rules_command_name(s->last_command),
        (int)user.len, (const char *)user.data, tracking ? (long long)tracking->redirect : -1LL,
        s->reply.protocol, lib, lib_version, totals, s->flags & SESSION_REDIRECTS ? " capa=r" : "");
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
