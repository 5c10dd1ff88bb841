/* DUMP and RESTORE. What RESTORE builds is its own until it is stored, so it turns out on the way
 * whether it is long: then nothing has been done yet. */
#include <stdlib.h>
#include "aggregate.h"
#include "bigstr.h"
#include "blocking.h"
#include "dump_payload.h"
#include "eviction_policy.h"
#include "families.h"
#include "log.h"
#include "propagate.h"
#include "rdb_format.h"
#include "repl_value.h"
#include "reserve.h"

/* The cost of one step of dump_payload.h, and of bytes to be encoded, in elements (work.h). */
#define STEP_COST (DUMP_STEP_BUDGET / 16)
#define BYTES_PER_ELEMENT 16

/* ---- DUMP ---- */

static void dump_reply(struct reply *r, struct dump_payload *p)
{
    if (p->out.failed) {
        reply_error(r, REPLY_OOM);
        return;
    }
    reply_bulk_begin(r, p->out.len);
    if (!r->muted)
        outbuf_splice(r->out, &p->out);
    reply_bulk_end(r);
}

static bool dump_encode(struct call *c, struct dump_payload *p)
{
    while (!dump_payload_step(p))
        if (!call_pace(c, STEP_COST))
            return false;
    return true;
}

static uint64_t value_bytes(const struct entry *e)
{
    if (entry_type(e) == OBJ_STRING)
        return entry_string_len(e);
    return object_expanded_bytes(entry_type(e), entry_object(e));
}

static void dump_value(struct call *c, const struct entry *e)
{
    struct dump_payload payload;
    struct rdb_value value = rdb_value_of(e);
    if (call_is_long(c, value_bytes(e) / BYTES_PER_ELEMENT))
        return;
    dump_payload_begin(&payload, &value, c->worker->config->rdb_compression);
    if (dump_encode(c, &payload))
        dump_reply(c->reply, &payload);
    dump_payload_fini(&payload);
}

void cmd_dump(struct call *c)
{
    const struct entry *e = ks_find(c->ks, &c->keys[0], 0);
    if (e)
        dump_value(c, e);
    else
        reply_null(c->reply);
}

/* ---- RESTORE ---- */

struct restore {
    struct slice payload;
    unsigned version;  /* of RDB */
    uint8_t *portable; /* owns payload if that was re-encoded for the replicas; otherwise NULL */
    bool replace, absolute;
    int64_t expiry_ms, idle_s, frequency; /* the last two: -1: not given */
};

static const char BUSY[] = "BUSYKEY Target key name already exists.";

/* IDLETIME or FREQ. False: an error was replied. */
static bool parse_number(struct call *c, uint32_t at, int64_t max, const char *error, int64_t *out)
{
    if (!arg_i64(c, c->argv[at], out))
        return false;
    if (*out >= 0 && *out <= max)
        return true;
    reply_error(c->reply, error);
    return false;
}

/* The option at *at, which moves over its argument. False: an error was replied. */
static bool parse_option(struct call *c, struct restore *r, uint32_t *at)
{
    struct slice word = c->argv[*at];
    bool more = *at + 1 < c->argc;
    if (slice_equal_word(word, "replace"))
        return r->replace = true;
    if (slice_equal_word(word, "absttl"))
        return r->absolute = true;
    if (slice_equal_word(word, "idletime") && more && r->frequency == -1)
        return parse_number(c, ++*at, INT64_MAX, "ERR Invalid IDLETIME value, must be >= 0",
                            &r->idle_s);
    if (slice_equal_word(word, "freq") && more && r->idle_s == -1)
        return parse_number(c, ++*at, UINT8_MAX, "ERR Invalid FREQ value, must be >= 0 and <= 255",
                            &r->frequency);
    reply_error(c->reply, REPLY_SYNTAX);
    return false;
}

/* 0: none. False: an error was replied. */
static bool parse_ttl(struct call *c, struct restore *r)
{
    int64_t ttl;
    if (!arg_i64(c, c->argv[2], &ttl))
        return false;
    if (ttl < 0) {
        reply_error(c->reply, "ERR Invalid TTL value, must be >= 0");
        return false;
    }
    if (ttl == 0)
        return true;
    if (__builtin_add_overflow(ttl, r->absolute ? 0 : ks_time_ms(c->ks), &r->expiry_ms)) {
        reply_errorf(c->reply, "ERR invalid expire time in '%s' command", c->command->full_name);
        return false;
    }
    return true;
}

/* False: an error was replied. */
static bool restore_parse(struct call *c, struct restore *r)
{
    *r = (struct restore){
        .payload = c->argv[3], .expiry_ms = EXPIRY_NONE, .idle_s = -1, .frequency = -1};
    for (uint32_t at = 4; at < c->argc; at++)
        if (!parse_option(c, r, &at))
            return false;
    /* Looked at again when it is stored. */
    if (!r->replace && ks_get(c->ks, &c->keys[0], KS_READ_NO_STATS | KS_READ_NO_TOUCH)) {
        reply_error(c->reply, BUSY);
        return false;
    }
    return parse_ttl(c, r);
}

/* After one more step; *cost is the sum. False: the call is long. */
static bool restore_goes_on(struct call *c, uint64_t *cost)
{
    *cost += STEP_COST;
    if (call_is_long(c, *cost))
        return false;
    call_pace(c, STEP_COST);
    return true;
}

/* False: an error was replied, or the call is put off. */
static bool restore_verify(struct call *c, struct restore *r, uint64_t *cost)
{
    struct dump_check check = {0};
    for (;;) {
        switch (dump_check_step(&check, r->payload)) {
        case DUMP_VALID:
            r->version = check.version;
            return true;
        case DUMP_WRONG_FOOTER:
            reply_error(c->reply, DUMP_FOOTER_ERROR);
            return false;
        default:
            if (!restore_goes_on(c, cost))
                return false;
        }
    }
}

/* The reply to an applied command is discarded, so only the log can give the cause. */
static void unsupported_log(const struct call *c, const struct rdb_decoder *d)
{
    enum { LOG_INTERVAL_US = 1000000 };
    static _Thread_local uint64_t due_us;
    if (c->worker->now_us < due_us)
        return;
    due_us = c->worker->now_us + LOG_INTERVAL_US;
    log_warning(
        "Cannot apply a RESTORE from another node or from the AOF: this node does not support %s",
        rdb_decoder_what(d));
}

static void reply_invalid(struct call *c, enum rdb_result result, const struct rdb_decoder *d)
{
    if (result == RDB_UNSUPPORTED && call_is_applied(c))
        unsupported_log(c, d);
    if (result == RDB_NO_MEMORY)
        reply_error(c->reply, REPLY_OOM);
    else if (result == RDB_UNSUPPORTED)
        reply_errorf(c->reply, "ERR Bad data format: this node does not support %s",
                     rdb_decoder_what(d));
    else
        reply_error(c->reply, "ERR Bad data format");
}

/* False: an error was replied, or the call is put off. */
static bool restore_decode(struct call *c, struct rdb_decoder *d, struct rdb_reader *in,
                           uint64_t *cost)
{
    enum rdb_result result;
    /* maxmemory must not stop a script or transaction half-way. */
    uint64_t max = call_is_applied(c) || call_is_nested(c) ? 0 : c->worker->config->maxmemory_bytes;
    do {
        in->budget = DUMP_STEP_BUDGET;
        result = rdb_decoder_step(d, in);
        if (max > 0 && in->expanded > max) /* it could never be stored */
            result = RDB_NO_MEMORY;
        if (result == RDB_PAUSE && !restore_goes_on(c, cost))
            return false;
    } while (result == RDB_PAUSE);
    if (result == RDB_DONE && in->in.len > 0)
        result = RDB_INVALID;
    if (result != RDB_DONE)
        reply_invalid(c, result, d);
    return result == RDB_DONE;
}

/* The value is not stored after all. */
static void value_drop(struct call *c, const struct rdb_value *v)
{
    if (v->object)
        call_object_free(c, v->type, v->object);
    if (!v->big)
        return;
    for (uint32_t budget = WORK_SLICE; !bigstr_put_some(v->big, &budget); budget = WORK_SLICE)
        call_pace(c, WORK_SLICE);
}

/* The entry, not stored yet; it has taken the value over. NULL: no memory. */
static struct entry *restore_entry(struct call *c, const struct restore *r, struct rdb_value *v)
{
    const struct key *key = &c->keys[0];
    if (v->object)
        return object_entry_new(c->ks, key, v->type, &v->object, r->expiry_ms);
    if (v->big)
        return ks_entry_big(c->ks, key, v->big, r->expiry_ms);
    return ks_entry_string(c->ks, key, v->text, r->expiry_ms);
}

#define FREQUENCY_OF_NEW_KEY 5 /* LFU_INIT_VAL in Redis */

/* As Redis: the policy says which of the two counts. */
static void restore_past(struct call *c, const struct restore *r, struct entry *e)
{
    bool lfu = eviction_is_lfu(c->worker->config->maxmemory_policy);
    uint8_t frequency = r->frequency >= 0 ? (uint8_t)r->frequency : FREQUENCY_OF_NEW_KEY;
    if (lfu) /* also without FREQ: it must not inherit the counter of a key that it replaces */
        entry_frequency_set(e, c->ks->now_ms, frequency);
    if (!lfu && r->idle_s >= 0)
        entry_idle_set(e, c->ks->now_ms, (uint64_t)r->idle_s);
}

/* ---- propagation ---- */

/* Replaces r->payload with a copy of the complete p. Returns false as make_portable() does. */
static bool payload_replace(struct call *c, struct restore *r, struct dump_payload *p)
{
    struct outbuf_cursor cursor;
    if (p->out.failed || !(r->portable = malloc(p->out.len))) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    outbuf_cursor_reset(&p->out, &cursor);
    for (size_t at = 0, len; at < p->out.len; at += len) {
        len = p->out.len - at < DUMP_STEP_BUDGET ? p->out.len - at : DUMP_STEP_BUDGET;
        outbuf_copy(&p->out, &cursor, r->portable + at, len);
        call_pace(c, work_cost(len));
    }
    r->payload = slice_from(r->portable, p->out.len);
    return true;
}

/* Redis and Valkey replicas reject payloads of a later version or of the other vendor, and continue
 * without the key. Such a payload is therefore propagated in the version that all of them read.
 * Returns false after an error reply, or if the call is deferred. */
static bool make_portable(struct call *c, struct restore *r, const struct rdb_value *v,
                          uint64_t *cost)
{
    if (!repl_is_on(c->worker) || (r->version <= RDB_VERSION_WRITTEN && !rdb_value_is_lossy(v)))
        return true;
    struct dump_payload p;
    struct rdb_value value = *v;
    bool continues = true;
    value.dialect = RDB_FOR_ALL;
    dump_payload_begin(&p, &value, c->worker->config->rdb_compression);
    while (continues && !dump_payload_step(&p))
        continues = restore_goes_on(c, cost);
    bool done = continues && payload_replace(c, r, &p);
    dump_payload_fini(&p);
    return done;
}

/* With the time when it expires, not how long it lives. */
static void say_restored(struct call *c, const struct restore *r)
{
    bool relative = !r->absolute && r->expiry_ms != EXPIRY_NONE;
    if (!repl_is_on(c->worker) || (!relative && !r->portable))
        return;
    struct slice *argv = must_malloc((c->argc + 1) * sizeof(*argv));
    char text[NUMBER_TEXT_SIZE];
    memcpy(argv, c->argv, c->argc * sizeof(*argv));
    if (relative)
        argv[2] = call_number(text, r->expiry_ms);
    argv[3] = r->payload;
    argv[c->argc] = SAY("ABSTTL");
    repl_command(c->worker, argv, c->argc + relative);
    free(argv);
}

/* ---- storing ---- */

enum stored { STORED, STORED_BUSY, STORED_BLOCKED };

/* e NULL: its time has passed already, what is there goes. */
static enum stored restore_put(struct call *c, const struct restore *r, struct entry *e)
{
    const struct key *key = &c->keys[0];
    if (!call_enter(c))
        return STORED_BLOCKED;
    bool old = ks_find(c->ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    bool busy = old && !r->replace;
    if (!busy && e) {
        enum obj_type old_type = call_notify_old_type(c, key);
        ks_put(c->ks, key, e);
        restore_past(c, r, e);
        if (old)
            call_replaced(c, key, entry_type(e));
        call_notify(c, NOTIFY_GENERIC, "restore", key);
        call_notify_overwritten(c, key, old_type, entry_type(e));
    } else if (!busy && ks_delete(c->ks, key)) {
        call_says(c, SAY_DEL(c->worker->config->lazyfree_lazy_server_del), key->name);
        call_notify_del(c, key);
    }
    /* What the portable payload omits is read from the stored value, which needs the lock. */
    struct rdb_value stored = !busy && e && r->portable ? rdb_value_of(e) : (struct rdb_value){0};
    bool lossy = rdb_value_is_lossy(&stored);
    if (lossy) {
        say_restored(c, r);
        repl_value_omitted(c->worker, key->name, &stored, call_pacer(c));
    }
    call_leave(c);
    if (!busy && e && !lossy)
        say_restored(c, r);
    return busy ? STORED_BUSY : STORED;
}

/* The value is complete. */
static void restore_store(struct call *c, const struct restore *r, struct rdb_value *v)
{
    bool expired = ks_is_own(c->ks) && r->expiry_ms != EXPIRY_NONE && r->expiry_ms <= c->ks->now_ms;
    struct entry *e = expired ? NULL : restore_entry(c, r, v);
    if (!e && !expired) {
        value_drop(c, v);
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    enum stored stored = restore_put(c, r, e);
    if (e && stored != STORED) {
        ks_entry_discard(c->ks, e); /* with its string, but without its object */
        v->big = NULL;
    }
    if (!e || stored != STORED)
        value_drop(c, v);
    if (stored == STORED)
        reply_ok(c->reply);
    else if (stored == STORED_BUSY)
        reply_error(c->reply, BUSY);
}

void cmd_restore(struct call *c)
{
    struct restore r;
    struct rdb_reader in;
    struct rdb_decoder decoder;
    struct rdb_value value;
    struct type_limits limits = call_type_limits(c);
    uint64_t cost = 0;
    uint8_t type;
    if (!restore_parse(c, &r) || !restore_verify(c, &r, &cost))
        return;
    rdb_reader_init(&in, slice_from(r.payload.data, r.payload.len - DUMP_FOOTER_BYTES));
    in.string_max = call_string_max(c);
    if (rdb_read_byte(&in, &type) != RDB_DONE) {
        reply_error(c->reply, "ERR Bad data format");
        return;
    }
    rdb_decoder_init(&decoder, rdb_type_of(r.version, type), &limits);
    bool decoded = restore_decode(c, &decoder, &in, &cost);
    rdb_decoder_take(&decoder, &value);
    if (decoded && make_portable(c, &r, &value, &cost))
        restore_store(c, &r, &value);
    else
        value_drop(c, &value);
    rdb_decoder_fini(&decoder);
    free(r.portable);
}
