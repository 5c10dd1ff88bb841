#include "slowlog.h"
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "client_names.h"
#include "exec_worker.h"
#include "handler.h"
#include "numbers.h"
#include "redact.h"
#include "session.h"
#include "spin.h"

#define SLOWLOG_ARGS_MAX REDACT_ARGS_MAX
#define SLOWLOG_NAME_BYTES_MAX 1024
#define SLOWLOG_ARG_BYTES_MAX 128
#define SLOWLOG_ARG_ROOM (SLOWLOG_ARG_BYTES_MAX + 40) /* and "... (N more bytes)" */
#define SLOWLOG_TRIM_MAX 16                           /* entries dropped per new one, at most */

struct slow_entry {
    struct slow_entry *older, *newer;
    _Atomic(uint32_t) references;
    uint64_t id, value;
    int64_t time_s;
    char peer[STREAM_NAME_SIZE];
    char *name; /* in the same memory, as are the arguments */
    uint32_t argc;
    struct slice argv[];
};

struct entry_list {
    struct spin lock;
    struct slow_entry *newest, *oldest;
    uint64_t len, next_id;
};

struct slowlog {
    struct entry_list lists[SLOWLOG_KINDS];
};

static uint64_t max_len(const struct config *config, enum slowlog_kind kind)
{
    return (uint64_t)(kind == SLOWLOG_SLOW            ? config->slowlog_max_len
                      : kind == SLOWLOG_LARGE_REQUEST ? config->commandlog_request_max_len
                                                      : config->commandlog_reply_max_len);
}

struct slowlog *slowlog_new(void)
{
    return calloc(1, sizeof(struct slowlog));
}

static void entry_put(struct slow_entry *e)
{
    if (atomic_fetch_sub_explicit(&e->references, 1, memory_order_acq_rel) == 1)
        free(e);
}

/* [lock held] The oldest entry, no longer in the log; NULL: none. */
static struct slow_entry *take_oldest(struct entry_list *log)
{
    struct slow_entry *e = log->oldest;
    if (!e)
        return NULL;
    log->oldest = e->newer;
    if (log->oldest)
        log->oldest->older = NULL;
    else
        log->newest = NULL;
    log->len--;
    return e;
}

void slowlog_free(struct slowlog *logs)
{
    struct slow_entry *e;
    for (unsigned kind = 0; logs && kind < SLOWLOG_KINDS; kind++) {
        while ((e = take_oldest(&logs->lists[kind])))
            entry_put(e);
    }
    free(logs);
}

/* ---- making an entry ---- */

/* An argument as it is shown: cut with the number of bytes left out. */
static size_t arg_write(char *to, struct slice arg)
{
    if (arg.len <= SLOWLOG_ARG_BYTES_MAX) {
        if (arg.len > 0)
            memcpy(to, arg.data, arg.len);
        return arg.len;
    }
    memcpy(to, arg.data, SLOWLOG_ARG_BYTES_MAX);
    int note = snprintf(to + SLOWLOG_ARG_BYTES_MAX, SLOWLOG_ARG_ROOM - SLOWLOG_ARG_BYTES_MAX,
                        "... (%zu more bytes)", arg.len - SLOWLOG_ARG_BYTES_MAX);
    return SLOWLOG_ARG_BYTES_MAX + (size_t)note;
}

static struct slow_entry *entry_new(const struct session *s, const struct slice *argv,
                                    uint32_t argc)
{
    uint32_t shown = argc > SLOWLOG_ARGS_MAX ? SLOWLOG_ARGS_MAX : argc;
    const char *name = client_attr(s, CLIENT_NAME);
    size_t name_len = strnlen(name, SLOWLOG_NAME_BYTES_MAX);
    size_t bytes = name_len + 1;
    for (uint32_t i = 0; i < shown; i++)
        bytes += argv[i].len <= SLOWLOG_ARG_BYTES_MAX ? argv[i].len : SLOWLOG_ARG_ROOM;
    /* The last one may be replaced by a note on how many were left out. */
    struct slow_entry *e =
        malloc(sizeof(*e) + shown * sizeof(struct slice) + bytes + SLOWLOG_ARG_ROOM);
    if (!e)
        return NULL;
    char *at = (char *)(e->argv + shown);
    for (uint32_t i = 0; i < shown; i++) {
        bool note = argc > shown && i == shown - 1;
        size_t len = note ? (size_t)snprintf(at, SLOWLOG_ARG_ROOM, "... (%u more arguments)",
                                             argc - shown + 1)
                          : arg_write(at, argv[i]);
        e->argv[i] = slice_from(at, len);
        at += len;
    }
    e->argc = shown;
    e->name = at;
    memcpy(at, name, name_len);
    at[name_len] = '\0';
    atomic_init(&e->references, 1);
    return e;
}

void slowlog_note(const struct call *c, enum slowlog_kind kind, uint64_t value)
{
    const struct worker *w = c->worker;
    const struct session *s = c->session;
    if (!w->exec->slowlog || c->command->flags & CMD_SKIP_SLOWLOG)
        return;
    struct entry_list *log = &w->exec->slowlog->lists[kind];
    struct slice redacted[REDACT_ARGS_MAX];
    struct slow_entry *e =
        entry_new(s, redact_secrets(c->command, c->argv, c->argc, redacted), c->argc);
    struct slow_entry *dropped[SLOWLOG_TRIM_MAX];
    uint64_t max = max_len(w->config, kind);
    unsigned drops = 0;
    if (!e)
        return;
    e->value = value;
    e->time_s = w->now_ms / 1000;
    e->peer[0] = '\0';
    if (s->stream)
        s->stream->ops->name_peer(s->stream, e->peer);
    spin_lock(&log->lock);
    e->id = log->next_id++;
    e->newer = NULL;
    e->older = log->newest;
    if (log->newest)
        log->newest->newer = e;
    else
        log->oldest = e;
    log->newest = e;
    log->len++;
    while (log->len > max && drops < SLOWLOG_TRIM_MAX)
        dropped[drops++] = take_oldest(log);
    spin_unlock(&log->lock);
    while (drops > 0)
        entry_put(dropped[--drops]);
}

/* Returns the length of a RESP header such as "$3" or "*3", with its CRLF. */
static size_t head_bytes(size_t number)
{
    size_t digits = 1;
    for (; number >= 10; number /= 10)
        digits++;
    return digits + 3;
}

size_t slowlog_request_bytes(struct call *c, bool paced)
{
    enum { ARGS_PER_ELEMENT = 16 };
    size_t bytes = head_bytes(c->argc);
    for (uint32_t i = 0; i < c->argc; i++) {
        bytes += head_bytes(c->argv[i].len) + c->argv[i].len + 2;
        if (paced && i % ARGS_PER_ELEMENT == ARGS_PER_ELEMENT - 1)
            call_pace(c, 1);
    }
    return bytes;
}

void slowlog_note_sizes(const struct call *c, size_t request_bytes, size_t reply_bytes)
{
    const struct config *config = c->worker->config;
    if (reply_bytes > INT64_MAX)
        reply_bytes = 0; /* the send queue has shrunk: the client's output was discarded */
    if (request_bytes >= (uint64_t)config->commandlog_request_bytes)
        slowlog_note(c, SLOWLOG_LARGE_REQUEST, request_bytes);
    if (reply_bytes >= (uint64_t)config->commandlog_reply_bytes)
        slowlog_note(c, SLOWLOG_LARGE_REPLY, reply_bytes);
}

/* ---- reading ---- */

static void entry_reply(struct reply *r, const struct slow_entry *e)
{
    reply_array(r, 6);
    reply_i64(r, (int64_t)e->id);
    reply_i64(r, e->time_s);
    reply_i64(r, (int64_t)e->value);
    reply_array(r, e->argc);
    for (uint32_t i = 0; i < e->argc; i++)
        reply_bulk(r, e->argv[i]);
    reply_bulk_str(r, e->peer);
    reply_bulk_str(r, e->name);
}

static void list_trim(struct entry_list *log, uint64_t max)
{
    for (;;) {
        spin_lock(&log->lock);
        struct slow_entry *e = log->len > max ? take_oldest(log) : NULL;
        spin_unlock(&log->lock);
        if (!e)
            return;
        entry_put(e);
    }
}

uint64_t slowlog_len(const struct worker *w, enum slowlog_kind kind)
{
    struct entry_list *log = &w->exec->slowlog->lists[kind];
    list_trim(log, max_len(w->config, kind));
    spin_lock(&log->lock);
    uint64_t len = log->len;
    spin_unlock(&log->lock);
    return len;
}

/* References to the newest entries, at most max; how many. */
static uint64_t log_newest(struct entry_list *log, struct slow_entry **out, uint64_t max)
{
    uint64_t n = 0;
    spin_lock(&log->lock);
    for (struct slow_entry *e = log->newest; e && n < max; e = e->older) {
        atomic_fetch_add_explicit(&e->references, 1, memory_order_relaxed);
        out[n++] = e;
    }
    spin_unlock(&log->lock);
    return n;
}

bool slowlog_reply(const struct worker *w, enum slowlog_kind kind, struct reply *r, uint64_t max)
{
    struct entry_list *log = &w->exec->slowlog->lists[kind];
    uint64_t len = slowlog_len(w, kind);
    max = max < len ? max : len;
    struct slow_entry **entries = malloc((max + 1) * sizeof(struct slow_entry *));
    if (!entries)
        return false;
    uint64_t n = log_newest(log, entries, max);
    reply_array(r, n);
    for (uint64_t i = 0; i < n; i++) {
        entry_reply(r, entries[i]);
        entry_put(entries[i]);
    }
    free(entries);
    return true;
}

void slowlog_clear(const struct worker *w, enum slowlog_kind kind)
{
    struct entry_list *log = &w->exec->slowlog->lists[kind];
    spin_lock(&log->lock);
    struct slow_entry *e = log->newest;
    log->newest = log->oldest = NULL;
    log->len = 0;
    spin_unlock(&log->lock);
    while (e) {
        struct slow_entry *older = e->older;
        entry_put(e);
        e = older;
    }
}
