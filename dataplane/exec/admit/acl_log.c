#include "acl_log.h"
#include <stdatomic.h>
#include <stdlib.h>
#include "check.h"
#include "exec_worker.h"
#include "metrics.h"
#include "reserve.h"
#include "spin.h"

#define MERGE_WINDOW_MS 60000
#define MERGE_SEARCH_MAX 10  /* newest entries searched for a similar one */
#define OBJECT_BYTES_MAX 512 /* longer names are truncated */
#define TRIM_MAX 16          /* most entries dropped per insertion */

enum reason {
    REASON_COMMAND,
    REASON_KEY,
    REASON_CHANNEL,
    REASON_AUTH,
    REASON_CERTIFICATE,
    REASON_DATABASE
};

struct acl_entry {
    struct acl_entry *older, *newer;
    _Atomic(uint32_t) references;
    uint8_t reason, context;
    uint64_t id, count;
    int64_t created_ms, time_ms;
    struct slice object, user; /* point into bytes */
    char *client;              /* in the format of CLIENT LIST */
    uint8_t bytes[];
};

struct acl_log {
    struct spin lock;
    struct acl_entry *newest, *oldest;
    uint64_t len;
    uint64_t next_id; /* ACL LOG RESET keeps it */
};

struct acl_log *acl_log_new(void)
{
    return calloc(1, sizeof(struct acl_log));
}

static void entry_put(struct acl_entry *e)
{
    if (atomic_fetch_sub_explicit(&e->references, 1, memory_order_acq_rel) > 1)
        return;
    free(e->client);
    free(e);
}

static void entries_put(struct acl_entry *newest)
{
    while (newest) {
        struct acl_entry *older = newest->older;
        entry_put(newest);
        newest = older;
    }
}

void acl_log_free(struct acl_log *log)
{
    if (log)
        entries_put(log->newest);
    free(log);
}

/* [lock held] */
static void entry_link(struct acl_log *log, struct acl_entry *e)
{
    e->older = log->newest;
    *(log->newest ? &log->newest->newer : &log->oldest) = e;
    log->newest = e;
    log->len++;
}

/* [lock held] */
static void entry_unlink(struct acl_log *log, struct acl_entry *e)
{
    *(e->newer ? &e->newer->older : &log->newest) = e->older;
    *(e->older ? &e->older->newer : &log->oldest) = e->newer;
    log->len--;
}

/* ---- adding entries ---- */

static struct slice truncated(struct slice text)
{
    return slice_from(text.data, text.len < OBJECT_BYTES_MAX ? text.len : OBJECT_BYTES_MAX);
}

static struct slice put(uint8_t *to, struct slice text)
{
    if (text.len > 0)
        memcpy(to, text.data, text.len);
    return slice_from(to, text.len);
}

static struct acl_entry *entry_new(const struct session *s, struct slice object, struct slice user)
{
    object = truncated(object);
    user = truncated(user);
    struct acl_entry *e = must_calloc(1, sizeof(*e) + object.len + user.len);
    atomic_init(&e->references, 1);
    e->count = 1;
    e->created_ms = e->time_ms = s->worker->now_ms;
    e->object = put(e->bytes, object);
    e->user = put(e->bytes + object.len, user);
    e->client = session_describe(s);
    return e;
}

static bool is_similar(const struct acl_entry *a, const struct acl_entry *b)
{
    int64_t between_ms = a->time_ms - b->time_ms;
    return a->reason == b->reason && a->context == b->context && between_ms <= MERGE_WINDOW_MS &&
           between_ms >= -MERGE_WINDOW_MS && slice_equal(a->object, b->object) &&
           slice_equal(a->user, b->user);
}

/* [lock held] Returns a recent entry that e should be merged with, or NULL. */
static struct acl_entry *find_similar(const struct acl_log *log, const struct acl_entry *e)
{
    struct acl_entry *at = log->newest;
    for (unsigned i = 0; at && i < MERGE_SEARCH_MAX; i++, at = at->older) {
        if (is_similar(at, e))
            return at;
    }
    return NULL;
}

/* Inserts e and takes ownership of it. A similar entry is replaced: e inherits its ID and its
 * creation time, and adds its count. */
static void entry_add(struct worker *w, struct acl_entry *e)
{
    struct acl_log *log = w->exec->acl_log;
    struct acl_entry *dropped[TRIM_MAX + 1];
    uint64_t most = (uint64_t)w->config->acllog_max_len;
    unsigned drops = 0;
    spin_lock(&log->lock);
    struct acl_entry *same = find_similar(log, e);
    e->id = same ? same->id : log->next_id++;
    if (same) {
        e->created_ms = same->created_ms;
        e->count += same->count;
        entry_unlink(log, same);
        dropped[drops++] = same;
    }
    entry_link(log, e);
    while (log->len > most && drops <= TRIM_MAX) {
        dropped[drops] = log->oldest;
        entry_unlink(log, dropped[drops++]);
    }
    spin_unlock(&log->lock);
    while (drops > 0)
        entry_put(dropped[--drops]);
}

void acl_log_refused(const struct call *c, enum permit why, uint32_t at, enum acl_context context)
{
    static const uint8_t reasons[] = {
        [PERMIT_NO_DATABASE] = REASON_DATABASE,
        [PERMIT_NO_COMMAND] = REASON_COMMAND,
        [PERMIT_NO_KEY] = REASON_KEY,
        [PERMIT_NO_CHANNEL] = REASON_CHANNEL,
    };
    struct slice object = why == PERMIT_NO_COMMAND ? slice_str(c->command->full_name) : c->argv[at];
    struct acl_entry *e = entry_new(c->session, object, session_user_name(c->session));
    e->reason = reasons[why];
    e->context = (uint8_t)context;
    metric_add(acl_access_denied_cmd, why == PERMIT_NO_COMMAND);
    metric_add(acl_access_denied_db, why == PERMIT_NO_DATABASE);
    metric_add(acl_access_denied_key, why == PERMIT_NO_KEY);
    metric_add(acl_access_denied_channel, why == PERMIT_NO_CHANNEL);
    entry_add(c->worker, e);
}

void acl_log_wrong_password(const struct call *c, struct slice user)
{
    struct acl_entry *e = entry_new(c->session, c->argv[0], user);
    metric_inc(acl_access_denied_auth);
    e->reason = REASON_AUTH;
    e->context = c->session->flags & SESSION_MULTI ? ACL_IN_MULTI : ACL_IN_NOTHING;
    entry_add(c->worker, e);
}

void acl_log_unknown_certificate(const struct session *s, struct slice name)
{
    struct acl_entry *e = entry_new(s, slice_str(""), name);
    metric_inc(acl_access_denied_tls_cert);
    e->reason = REASON_CERTIFICATE;
    e->context = ACL_IN_NOTHING;
    entry_add(s->worker, e);
}

/* ---- ACL LOG ---- */

static void entry_reply(struct reply *r, const struct acl_entry *e, int64_t now_ms)
{
    static const char *const reasons[] = {"command", "key",      "channel",
                                          "auth",    "tls-cert", "database"};
    static const char *const contexts[] = {"toplevel", "multi", "lua"};
    reply_map(r, 10);
    reply_bulk_str(r, "count");
    reply_i64(r, (int64_t)e->count);
    reply_bulk_str(r, "reason");
    reply_bulk_str(r, reasons[e->reason]);
    reply_bulk_str(r, "context");
    reply_bulk_str(r, contexts[e->context]);
    reply_bulk_str(r, "object");
    reply_bulk(r, e->object);
    reply_bulk_str(r, "username");
    reply_bulk(r, e->user);
    reply_bulk_str(r, "age-seconds");
    reply_double(r, (double)(now_ms - e->time_ms) / 1000);
    reply_bulk_str(r, "client-info");
    reply_bulk_str(r, e->client);
    reply_bulk_str(r, "entry-id");
    reply_i64(r, (int64_t)e->id);
    reply_bulk_str(r, "timestamp-created");
    reply_i64(r, e->created_ms);
    reply_bulk_str(r, "timestamp-last-updated");
    reply_i64(r, e->time_ms);
}

void acl_log_reply(struct call *c, uint64_t most)
{
    struct acl_log *log = c->worker->exec->acl_log;
    spin_lock(&log->lock);
    uint64_t capacity = most < log->len ? most : log->len, count = 0;
    spin_unlock(&log->lock);
    struct acl_entry **entries = must_malloc((capacity + 1) * sizeof(struct acl_entry *));
    spin_lock(&log->lock);
    for (struct acl_entry *e = log->newest; e && count < capacity; e = e->older) {
        atomic_fetch_add_explicit(&e->references, 1, memory_order_relaxed);
        entries[count++] = e;
    }
    spin_unlock(&log->lock);
    reply_array(c->reply, count);
    for (uint64_t i = 0; i < count; i++) {
        entry_reply(c->reply, entries[i], c->worker->now_ms);
        entry_put(entries[i]);
    }
    free(entries);
}

void acl_log_reset(struct worker *w)
{
    struct acl_log *log = w->exec->acl_log;
    spin_lock(&log->lock);
    struct acl_entry *newest = log->newest;
    log->newest = log->oldest = NULL;
    log->len = 0;
    spin_unlock(&log->lock);
    entries_put(newest);
}
