/* MSET, MSETNX and MSETEX: store several strings atomically. */
#include <stdlib.h>
#include "families.h"
#include "notify.h"
#include "propagate.h"
#include "set_options.h"
#include "string_value.h"

struct mset_request {
    const struct slice *pairs; /* alternating keys and values */
    unsigned flags;            /* SET_NX, SET_XX, SET_KEEPTTL, SET_TIMES */
    int64_t expiry_ms;
    struct entry **e; /* the new entries, in key order */
};

static struct slice mset_value(const struct mset_request *q, uint32_t i)
{
    return q->pairs[2 * i + 1];
}

static void discard_all(struct call *c, struct entry **e, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (e[i])
            ks_entry_discard(c->ks, e[i]);
        call_pace(c, 1);
    }
}

/* Allocates the entries for all pairs before any lock is taken. Returns false after an OOM
 * reply. */
static bool mset_prepare(struct call *c, struct mset_request *q)
{
    for (uint32_t i = 0; i < c->key_count; i++) {
        if (call_is_time_sliced(c) || call_is_nested(c)) /* these have no burst prefetch */
            ks_prefetch_bucket(c->ks, &c->keys[i]);
        q->e[i] = string_entry(c, &c->keys[i], mset_value(q, i), q->expiry_ms);
        if (!q->e[i]) {
            discard_all(c, q->e, i);
            reply_error(c->reply, REPLY_OOM);
            return false;
        }
        call_pace(c, 1);
    }
    return true;
}

/* Returns true if any key exists (exists is true) or if any key is missing (exists is false). */
static bool mset_any(struct call *c, bool exists)
{
    for (uint32_t i = 0; i < c->key_count; i++) {
        if ((ks_find(c->ks, &c->keys[i], KS_READ_NO_STATS) != NULL) == exists)
            return true;
        call_pace(c, 1);
    }
    return false;
}

/* Implements KEEPTTL. Returns false when out of memory; the keyspace is unchanged then. */
static bool mset_keep_expiries(struct call *c, struct mset_request *q)
{
    for (uint32_t i = 0; i < c->key_count; i++) {
        const struct entry *old = ks_find(c->ks, &c->keys[i], KS_READ_NO_STATS);
        if (!string_keep_expiry(c, &c->keys[i], mset_value(q, i), old, &q->e[i]))
            return false;
        call_pace(c, 1);
    }
    return true;
}

/* Propagates one pair as SET, because older replicas do not support MSETEX. */
static void propagate_pair(struct call *c, const struct mset_request *q, uint32_t i)
{
    struct slice name = c->keys[i].name, value = mset_value(q, i);
    if (q->flags & SET_TIMES)
        call_says(c, SAY("SET"), name, value, SAY("PXAT"), SAY_I64(q->expiry_ms));
    else if (q->flags & SET_KEEPTTL)
        call_says(c, SAY("SET"), name, value, SAY("KEEPTTL"));
    else
        call_says(c, SAY("SET"), name, value);
}

enum mset_result { MSET_STORED, MSET_NOT_STORED, MSET_FAILED /* error reply, or deferred */ };

static enum mset_result mset_store_held(struct call *c, struct mset_request *q)
{
    if ((q->flags & SET_NX && mset_any(c, true)) || (q->flags & SET_XX && mset_any(c, false)))
        return MSET_NOT_STORED;
    if (q->flags & SET_KEEPTTL && !mset_keep_expiries(c, q)) {
        reply_error(c->reply, REPLY_OOM);
        return MSET_FAILED;
    }
    for (uint32_t i = 0; i < c->key_count; i++) {
        string_note_use(c, &c->keys[i]);
        call_put_string(c, &c->keys[i], q->e[i]);
        if (q->flags & SET_TIMES)
            call_notify(c, NOTIFY_GENERIC, "expire", &c->keys[i]);
        if (c->command->handler == cmd_msetex)
            propagate_pair(c, q, i);
        call_pace(c, 2);
    }
    return MSET_STORED;
}

static enum mset_result mset_store(struct call *c, struct mset_request *q)
{
    if (!call_enter(c))
        return MSET_FAILED;
    enum mset_result result = mset_store_held(c, q);
    call_leave(c);
    return result;
}

static enum mset_result mset_run(struct call *c, struct mset_request q)
{
    struct entry *inline_entries[CALL_ENTRIES_INLINE];
    enum mset_result result = MSET_FAILED;
    q.e = inline_entries;
    if (c->key_count > CALL_ENTRIES_INLINE && !(q.e = malloc(c->key_count * sizeof(*q.e)))) {
        reply_error(c->reply, REPLY_OOM);
        return MSET_FAILED;
    }
    if (mset_prepare(c, &q)) {
        result = mset_store(c, &q);
        if (result != MSET_STORED)
            discard_all(c, q.e, c->key_count);
    }
    if (q.e != inline_entries)
        free(q.e);
    return result;
}

static enum mset_result mset_pairs(struct call *c, unsigned flags)
{
    struct mset_request q = {.pairs = c->argv + 1, .flags = flags, .expiry_ms = EXPIRY_NONE};
    if (c->argc % 2 != 0)
        return mset_run(c, q);
    command_reply_arity(c);
    return MSET_FAILED;
}

void cmd_mset(struct call *c)
{
    if (mset_pairs(c, 0) == MSET_STORED)
        reply_ok(c->reply);
}

void cmd_msetnx(struct call *c)
{
    enum mset_result result = mset_pairs(c, SET_NX);
    if (result != MSET_FAILED)
        reply_i64(c->reply, result == MSET_STORED);
}

/* Returns false after an error reply. */
static bool msetex_parse(struct call *c, struct mset_request *q)
{
    struct set_options options;
    int64_t count;
    if (!parse_i64(c->argv[1], &count) || count < 1 || count > INT32_MAX) {
        reply_error(c->reply, "ERR invalid numkeys value or out of range");
        return false;
    }
    if (count > (c->argc - 2) / 2 ||
        !set_options_parse(c->argv, c->argc, 2 + 2 * (uint32_t)count, SYNTAX_MSETEX, &options)) {
        reply_error(c->reply, REPLY_SYNTAX);
        return false;
    }
    *q = (struct mset_request){
        .pairs = c->argv + 2, .flags = options.flags, .expiry_ms = EXPIRY_NONE};
    return !(options.flags & SET_TIMES) ||
           set_time_resolve(c, options.time, options.flags, &q->expiry_ms);
}

void cmd_msetex(struct call *c)
{
    struct mset_request q;
    if (!msetex_parse(c, &q))
        return;
    enum mset_result result = mset_run(c, q);
    if (result != MSET_FAILED)
        reply_i64(c->reply, result == MSET_STORED);
}
