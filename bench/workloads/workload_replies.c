#include <stdio.h>
#include <string.h>
#include "workload_private.h"

#define FIELD_NAME_BYTES 6
#define KEY_BYTES 14

/* Matches one reply. After the first status other than MATCHED, further matches have no effect. */
struct matcher {
    const uint8_t *at, *end;
    enum { MATCHED, INCOMPLETE, WRONG } status;
};

/* With bytes NULL, any content matches. */
static void match(struct matcher *m, const void *bytes, size_t len)
{
    if (m->status != MATCHED)
        return;
    size_t available = (size_t)(m->end - m->at);
    if (bytes != NULL && memcmp(m->at, bytes, len < available ? len : available) != 0)
        m->status = WRONG;
    else if (available < len)
        m->status = INCOMPLETE;
    else
        m->at += len;
}

static void match_line(struct matcher *m, char type, uint32_t number)
{
    uint8_t line[16];
    match(m, line, (size_t)(line_write(line, type, number) - line));
}

static void match_bulk(struct matcher *m, const uint8_t *bytes, uint32_t len)
{
    match_line(m, '$', len);
    match(m, bytes, len);
    match(m, "\r\n", 2);
}

static void match_digits(struct matcher *m)
{
    while (m->status == MATCHED && m->at < m->end && *m->at >= '0' && *m->at <= '9')
        m->at++;
}

static void match_stream_id(struct matcher *m)
{
    match(m, "$", 1);
    match_digits(m);
    match(m, "\r\n", 2);
    match_digits(m);
    match(m, "-", 1);
    match_digits(m);
    match(m, "\r\n", 2);
}

static void match_counter(struct matcher *m)
{
    match(m, ":", 1);
    if (m->status == MATCHED && m->at < m->end && (*m->at < '1' || *m->at > '9'))
        m->status = WRONG;
    match_digits(m);
    match(m, "\r\n", 2);
}

/* Matches the start of a push: its type and the channel. */
static void match_push(struct matcher *m, const struct workload *w, const char *sharded_type)
{
    const char *type = sharded_type + !w->sharded;
    match_line(m, '*', 3);
    match_bulk(m, (const uint8_t *)type, (uint32_t)strlen(type));
    match_bulk(m, NULL, KEY_BYTES);
}

/* Returns the number of keys that the reply reports as found. */
static uint32_t match_reply(struct matcher *m, const struct workload *w, const struct expected *e)
{
    uint32_t size = value_size(w, e->key);
    switch (e->kind) {
    case REPLY_OK:
        match(m, "+OK\r\n", 5);
        return 0;
    case REPLY_INTEGER:
        match_line(m, ':', e->count);
        return 0;
    case REPLY_COUNTER:
        match_counter(m);
        return 0;
    case REPLY_VALUES:
        match_line(m, '*', e->count);
        for (uint32_t i = 0; i < e->count; i++)
            match_bulk(m, NULL, size);
        return e->count;
    case REPLY_HASH:
        match_line(m, '*', 2 * e->count);
        for (uint32_t i = 0; i < e->count; i++) {
            match_bulk(m, NULL, FIELD_NAME_BYTES);
            match_bulk(m, NULL, size);
        }
        return 1;
    case REPLY_SHA:
        match_bulk(m, (const uint8_t *)SCRIPT_SHA, sizeof(SCRIPT_SHA) - 1);
        return 0;
    case REPLY_SCORE:
        match_bulk(m, &(uint8_t){(uint8_t)('0' + e->count)}, 1);
        return 1;
    case REPLY_MEMBERS:
        match_line(m, '*', e->count);
        for (uint32_t i = 0; i < e->count; i++)
            match_bulk(m, NULL, FIELD_NAME_BYTES);
        return 1;
    case REPLY_STREAM_ID:
        match_stream_id(m);
        return 0;
    case REPLY_SUBSCRIBED:
        match_push(m, w, "ssubscribe");
        match_line(m, ':', 1);
        return 0;
    case REPLY_MESSAGE:
        match_push(m, w, "smessage");
        match_bulk(m, value_bytes(w, e->key), size);
        return 0;
    case REPLY_CACHED:
        if (m->end - m->at >= 2 && m->at[1] == '-') {
            match(m, "$-1\r\n", 5);
            return 0;
        }
        /* fall through */
    case REPLY_VALUE:
    default:
        match_bulk(m, value_bytes(w, e->key), size);
        return 1;
    }
}

static void fail(struct workload *w, const uint8_t *reply, const uint8_t *end)
{
    int len = 0;
    while (len < 100 && reply + len < end && reply[len] != '\r')
        len++;
    if (w->error[0] == '\0')
        snprintf(w->error, sizeof(w->error), "unexpected reply '%.*s'", len, (const char *)reply);
}

static size_t messages_read(struct workload *w, const uint8_t *data, size_t len)
{
    const struct expected message = {.kind = REPLY_MESSAGE, .key = w->options.part};
    struct matcher m = {data, data + len, MATCHED};
    const uint8_t *next = data;
    while (m.status == MATCHED) {
        next = m.at;
        match_reply(&m, w, &message);
    }
    if (m.status == WRONG)
        fail(w, next, m.end);
    return (size_t)(next - data);
}

size_t workload_read(struct workload *w, uint32_t connection, const uint8_t *data, size_t len)
{
    struct connection *c = &w->connections[connection];
    const uint8_t *next = data, *end = data + len;
    if (c->answered == c->sent && workload_subscribes(w, connection))
        return messages_read(w, data, len);
    while (next < end) {
        struct matcher m = {next, end, c->answered < c->sent ? MATCHED : WRONG};
        const struct expected *e = &c->expected[c->answered];
        uint32_t hits = m.status == MATCHED ? match_reply(&m, w, e) : 0;
        if (m.status == WRONG)
            fail(w, next, end);
        if (m.status != MATCHED)
            break;
        if (e->kind == REPLY_CACHED && hits == 0) {
            c->missed[c->misses++] = e->key;
            w->counts.misses++;
        }
        w->counts.hits += hits;
        w->counts.replies++;
        c->answered++;
        next = m.at;
    }
    return (size_t)(next - data);
}

uint32_t workload_outstanding(const struct workload *w, uint32_t connection)
{
    return w->connections[connection].sent - w->connections[connection].answered;
}

const char *workload_error(const struct workload *w)
{
    return w->error[0] != '\0' ? w->error : NULL;
}

struct workload_counts workload_counts(const struct workload *w)
{
    return w->counts;
}
