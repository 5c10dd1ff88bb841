#include "lag_probe.h"
#include <stdlib.h>
#include <string.h>
#include "clock.h"
#include "config.h"
#include "keyhash.h"
#include "log.h"
#include "numbers.h"
#include "request.h"

static constexpr uint64_t SECOND_US = 1000000;
static constexpr uint64_t PERIOD_US = SECOND_US / 2; /* with replica-max-lag-ms: each poll */
static constexpr unsigned RETRY_MAX_S = 10;

void lag_probe_close(struct lag_probe *p)
{
    struct stream *stream = p->stream;
    *p = (struct lag_probe){.sampled = p->sampled, .arg = p->arg};
    if (stream != nullptr)
        stream->ops->abort(stream);
}

/* Logs each lasting cause once. A single failure is normal when the primary exits, or kills its
 * clients. */
static void fail(struct lag_probe *p, const char *why)
{
    unsigned before = p->failures;
    uint64_t hash = before > 0 ? key_hash(slice_str(why)) : 0;
    if (before > 0 && hash != p->logged_hash)
        log_line(config_get()->replica_max_lag_ms > 0 ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE,
                 "Cannot query the primary's offset for replica_lag_ms and replica-max-lag-ms: %s",
                 LOG_BYTES(slice_str(why)));
    lag_probe_close(p);
    p->logged_hash = hash;
    p->failures = before < RETRY_MAX_S ? before + 1 : before;
    p->due_us = clock_now_us() + before * SECOND_US;
}

/* ---- requests ---- */

static void ask(struct lag_probe *p, struct auth_request auth)
{
    const struct config *c = config_get();
    const struct slice position[] = {slice_str("REPLCONF"), slice_str("POSITION"), slice_str("1")};
    const struct slice info[] = {slice_str("INFO"), slice_str("replication")};
    struct text request = {};
    request_append(&request, auth.argv, auth.argc);
    if (p->uses_info)
        request_append(&request, info, count_of(info));
    else
        request_append(&request, position, count_of(position));
    p->awaits_auth = auth.argc > 0;
    p->awaits_reply = true;
    p->reply = (struct lag_reply){};
    p->asked_us = clock_now_us();
    p->due_us = p->asked_us + (c->replica_max_lag_ms > 0 ? 0 : PERIOD_US);
    link_deadline(p->stream, (uint64_t)c->repl_timeout_s * SECOND_US);
    (void)link_send(p->stream, request.data, request.len); /* a failure ends in the timeout */
    free(request.data);
}

/* ---- replies ---- */

/* Returns the value if the line has this field, or else nullptr. */
static const char *value_of(const char *line, const char *name)
{
    size_t len = strlen(name);
    return strncmp(line, name, len) == 0 && line[len] == ':' ? line + len + 1 : nullptr;
}

static void field_take(struct lag_reply *r, const char *line)
{
    const char *value;
    if ((value = value_of(line, "role")))
        r->is_replica = strcmp(value, "master") != 0;
    else if ((value = value_of(line, "master_replid")) && strlen(value) == REPL_ID_SIZE)
        strcpy(r->sample.replid, value);
    else if ((value = value_of(line, "master_repl_offset")))
        r->has_offset = parse_u64(slice_str(value), &r->sample.offset);
    else if ((value = value_of(line, "replica_lag_ms")))
        r->has_lag = parse_i64(slice_str(value), &r->lag_ms);
}

/* Returns false if the age of the primary's own data is unknown. */
static bool sample_date(struct lag_reply *r, uint64_t asked_us)
{
    r->sample.at_us = asked_us;
    if (!r->is_replica)
        return true;
    if (r->lag_ms < 0 || (uint64_t)r->lag_ms + 1 >= asked_us / 1000)
        return false;
    r->sample.at_us -= ((uint64_t)r->lag_ms + 1) * 1000; /* the field is rounded down */
    return true;
}

static void reply_end(struct lag_probe *p)
{
    struct lag_reply *r = &p->reply;
    link_deadline(p->stream, 0);
    p->awaits_reply = false;
    if (!r->has_offset || r->sample.replid[0] == '\0') {
        fail(p, "the reply lacks master_replid or master_repl_offset");
    } else if (r->is_replica && !r->has_lag) {
        fail(p, "it is a replica that does not report the age of its data. Replicate from its "
                "primary instead");
    } else {
        p->failures = 0;
        if (sample_date(r, p->asked_us))
            p->sampled(p->arg, &r->sample);
    }
}

static void line_take(struct lag_probe *p, enum resp_read result)
{
    bool is_string = p->reader.value.is_string;
    bool is_error = !is_string && p->line[0] == '-';
    if (is_error && !p->uses_info && strstr(p->line, "Unrecognized REPLCONF option") != nullptr) {
        p->uses_info = true;
        ask(p, (struct auth_request){});
    } else if (is_error) {
        fail(p, p->line + 1);
    } else if (result == READ_INVALID || !p->awaits_reply || is_string == p->awaits_auth) {
        fail(p, "unexpected reply");
    } else if (p->awaits_auth) {
        p->awaits_auth = false;
    } else if (result == READ_PART) {
        field_take(&p->reply, p->line);
    } else {
        reply_end(p);
    }
}

/* ---- the connection ---- */

static void on_connected(struct stream *stream)
{
    struct lag_probe *p = stream->user;
    const struct config *c = config_get();
    p->is_connected = true;
    ask(p, auth_request_configured(slice_str(c->masteruser), c->masterauth));
}

static void on_readable(struct stream *stream)
{
    struct lag_probe *p = stream->user;
    enum resp_read result;
    while (p->stream == stream && (result = resp_stream_take(&p->reader, p->line, sizeof(p->line),
                                                             &p->stream)) != READ_MORE)
        line_take(p, result);
}

static void on_drained(struct stream *stream)
{
}

static void on_eof(struct stream *stream)
{
    fail(stream->user, "connection closed");
}

static void on_ended(struct stream *stream, enum stream_end why)
{
    struct lag_probe *p = stream->user;
    p->stream = nullptr;
    fail(p, why == STREAM_END_TIMEOUT ? "timeout" : "connection failed");
}

static const struct stream_user_ops user_ops = {
    .connected = on_connected,
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

void lag_probe_poll(struct lag_probe *p, struct links *links, const struct link_target *primary,
                    uint64_t now_us)
{
    if (now_us < p->due_us)
        return;
    if (p->is_connected && !p->awaits_reply)
        ask(p, (struct auth_request){});
    else if (p->stream == nullptr && !(p->stream = link_open(links, primary, &user_ops, p)))
        fail(p, "out of memory, or too many control connections");
}
