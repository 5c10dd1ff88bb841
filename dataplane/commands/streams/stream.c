/* Commands on the entries of streams; XREAD stands in stream_read.c, groups in stream_group.c and
 * stream_pending.c, XINFO in stream_info.c. */
#include <stdlib.h>
#include "blocking.h"
#include "dump_payload.h"
#include "families.h"
#include "notify.h"
#include "propagate.h"
#include "stream_idmp.h"
#include "stream_trim.h"

static bool stream_find(struct call *c, struct aggregate *a)
{
    return aggregate_find(c, &c->keys[0], OBJ_STREAM, a);
}

/* ---- XADD ---- */

struct add_args {
    struct stream_trim_args trim;
    struct stream_idmp idmp;
    struct xstream_id id;
    uint32_t pairs_at; /* index of the first field */
    bool id_given, seq_given, no_stream;
};

/* False: an error was replied. */
static bool parse_add(struct call *c, struct add_args *a)
{
    uint32_t at = 2;
    *a = (struct add_args){.seq_given = true};
    for (; at < c->argc; at++) {
        struct slice word = c->argv[at];
        if (slice_equal_word(word, "*"))
            break;
        /* No option starts with a digit, so an ID is not compared with them. */
        bool may_be_option = word.len > 0 && word.data[0] > '9';
        enum stream_arg taken =
            may_be_option ? arg_stream_trim(c, &at, &a->trim) : STREAM_ARG_OTHER;
        if (may_be_option && taken == STREAM_ARG_OTHER)
            taken = arg_stream_idmp(c, &at, &a->idmp);
        if (taken == STREAM_ARG_WRONG)
            return false;
        if (taken == STREAM_ARG_TAKEN)
            continue;
        if (!slice_equal_word(word, "nomkstream")) {
            if (!arg_stream_new_id(c, word, &a->id, &a->seq_given))
                return false;
            a->id_given = true;
            break;
        }
        a->no_stream = true;
    }
    if (a->idmp.pid.len > 0 && a->id_given && !call_is_applied(c)) {
        reply_error(c->reply,
                    "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
        return false;
    }
    if (!arg_stream_trim_end(c, &a->trim, false))
        return false;
    a->pairs_at = at + 1;
    if (c->argc < a->pairs_at + 2 || (c->argc - a->pairs_at) % 2 == 1) {
        command_reply_arity(c);
        return false;
    }
    if (a->id_given && a->seq_given && xstream_id_is_zero(a->id)) {
        reply_error(c->reply, "ERR The ID specified in XADD must be greater than 0-0");
        return false;
    }
    return true;
}

static const char SMALL_ID[] =
    "ERR The ID specified in XADD is equal or smaller than the target stream top item";

/* What the new entry is to be called; false: no such id is left. */
static bool next_id(struct call *c, const struct xstream *s, struct add_args *a)
{
    uint64_t now = (uint64_t)c->ks->now_ms;
    if (a->id_given && (a->seq_given || a->id.ms != s->last_id.ms))
        return true;
    if (!a->id_given && now > s->last_id.ms) {
        a->id = (struct xstream_id){now, 0};
        return true;
    }
    a->id = s->last_id;
    return a->id_given ? ++a->id.seq != 0 : xstream_id_increment(&a->id);
}

static struct xstream_pairs add_pairs(const struct call *c, const struct add_args *a)
{
    return (struct xstream_pairs){c->argv + a->pairs_at, (c->argc - a->pairs_at) / 2};
}

/* NULL, or the error to reply. */
static const char *append(struct call *c, struct xstream *s, struct add_args *a)
{
    struct type_limits limits = call_type_limits(c);
    struct pace pace = call_pacer(c);
    if (xstream_id_compare(s->last_id, XSTREAM_ID_MAX) == 0)
        return "ERR The stream has exhausted the last possible ID, unable to add more items";
    if (!next_id(c, s, a))
        return SMALL_ID;
    if (a->idmp.pid.len > 0 && !stream_idmp_prepare(c, s, &a->idmp, a->id))
        return REPLY_OOM;
    enum xstream_result result = xstream_append(s, a->id, add_pairs(c, a), &limits, &pace);
    if (result != XSTREAM_OK)
        stream_idmp_cancel(s, &a->idmp);
    switch (result) {
    case XSTREAM_OK:
        return NULL;
    case XSTREAM_SMALL_ID:
        return SMALL_ID;
    case XSTREAM_TOO_LARGE:
        return "ERR Elements are too large to be stored";
    default:
        return REPLY_OOM;
    }
}

/* Propagates the new entry, and trims the stream. Returns true if entries were deleted. */
static bool add_finish(struct call *c, const struct aggregate *a, const struct add_args *args)
{
    struct pace pace = call_pacer(c);
    if (args->idmp.pid.len > 0 || args->trim.references_given) { /* options that Redis 7 lacks */
        bool changed = true;
        stream_says_added(c, args->id, args->pairs_at);
        if (args->idmp.pid.len > 0)
            stream_idmp_commit(c, a, &args->idmp);
        return stream_trim_propagated(c, a, &args->trim, &changed) > 0;
    }
    bool trimmed = args->trim.trim.by != XSTREAM_TRIM_NONE &&
                   xstream_trim(a->object, &args->trim.trim, &pace) > 0;
    bool id_known = args->id_given && args->seq_given;
    if (!id_known || args->trim.trim.approx)
        stream_says_trimmed(c, a->object, &args->trim, id_known ? 0 : args->pairs_at - 1, args->id);
    return trimmed;
}

/* Like add_finish(), and closes a. Returns false after an error reply. A new stream is stored
 * first, because that can fail, and then nothing may have been propagated. */
static bool add_close(struct call *c, struct aggregate *a, const struct add_args *args,
                      bool *trimmed)
{
    if (!a->fresh) {
        *trimmed = add_finish(c, a, args);
        return aggregate_close(c, a, true);
    }
    if (!aggregate_close(c, a, true))
        return false;
    size_t stored_bytes = xstream_mem_bytes(a->object);
    *trimmed = add_finish(c, a, args);
    int64_t delta = (int64_t)xstream_mem_bytes(a->object) - (int64_t)stored_bytes;
    if (delta != 0)
        ks_resized(c->ks, a->key, delta);
    return true;
}

void cmd_xadd(struct call *c)
{
    struct aggregate a;
    struct add_args args;
    if (!parse_add(c, &args))
        return;
    if (!(args.no_stream ? stream_find(c, &a) : aggregate_open(c, &c->keys[0], OBJ_STREAM, &a)))
        return;
    if (!a.object) {
        reply_null(c->reply);
        return;
    }
    if (call_is_long(c, stream_trim_call_cost(a.object, &args.trim, 1)) ||
        call_is_long(c, stream_add_cost(a.object)))
        return;
    if (args.idmp.automatic)
        stream_idmp_hash(c, &args.idmp, add_pairs(c, &args));
    if (args.idmp.pid.len > 0 &&
        stream_idmp_reply_duplicate(c, &a, &args.idmp, args.id_given ? &args.id : NULL))
        return;
    const char *error = append(c, a.object, &args);
    if (error) {
        stream_change_failed(c, &a, error);
        return;
    }
    bool trimmed;
    if (!add_close(c, &a, &args, &trimmed))
        return;
    reply_stream_id(c->reply, args.id);
    call_notify(c, NOTIFY_STREAM, "xadd", &c->keys[0]);
    if (trimmed)
        call_notify(c, NOTIFY_STREAM, "xtrim", &c->keys[0]);
    call_key_ready(c, &c->keys[0], OBJ_STREAM);
}

/* ---- XTRIM, XDEL, XLEN ---- */

void cmd_xtrim(struct call *c)
{
    struct aggregate a;
    struct stream_trim_args t = {};
    for (uint32_t at = 2; at < c->argc; at++) {
        enum stream_arg taken = arg_stream_trim(c, &at, &t);
        if (taken == STREAM_ARG_OTHER)
            reply_error(c->reply, REPLY_SYNTAX);
        if (taken != STREAM_ARG_TAKEN)
            return;
    }
    if (!arg_stream_trim_end(c, &t, true) || !stream_find(c, &a))
        return;
    if (!a.object) {
        reply_i64(c->reply, 0);
        return;
    }
    if (call_is_long(c, stream_trim_call_cost(a.object, &t, 0)))
        return;
    struct pace pace = call_pacer(c);
    bool changed = false;
    uint64_t deleted = t.references_given ? stream_trim_propagated(c, &a, &t, &changed)
                                          : xstream_trim(a.object, &t.trim, &pace);
    if (deleted > 0 && t.trim.approx && !t.references_given)
        stream_says_trimmed(c, a.object, &t, 0, XSTREAM_ID_ZERO);
    aggregate_close(c, &a, changed || deleted > 0);
    if (deleted > 0)
        call_notify(c, NOTIFY_STREAM, "xtrim", &c->keys[0]);
    reply_i64(c->reply, (int64_t)deleted);
}

/* All ids are looked at before anything happens. */
static bool ids_valid(struct call *c, uint32_t from)
{
    struct xstream_id id;
    for (uint32_t i = from; i < c->argc; i++) {
        if (!arg_stream_id(c, c->argv[i], &id))
            return false;
        call_pace(c, 1);
    }
    return true;
}

void cmd_xdel(struct call *c)
{
    struct aggregate a;
    struct pace pace = call_pacer(c);
    int64_t deleted = 0;
    enum xstream_result result = XSTREAM_OK;
    if (!stream_find(c, &a))
        return;
    if (!a.object) {
        reply_i64(c->reply, 0);
        return;
    }
    if (!ids_valid(c, 2) || call_is_long(c, stream_lookups_cost(a.object, c->argc - 2)))
        return;
    for (uint32_t i = 2; i < c->argc && result != XSTREAM_NO_MEMORY; i++) {
        struct xstream_id id = XSTREAM_ID_ZERO;
        stream_id_parse(c->argv[i], 0, &id);
        result = xstream_delete(a.object, id, &pace);
        deleted += result == XSTREAM_OK;
    }
    aggregate_close(c, &a, deleted > 0 || stream_idmp_count_duplicate(c, a.object));
    if (deleted > 0)
        call_notify(c, NOTIFY_STREAM, "xdel", &c->keys[0]);
    if (result == XSTREAM_NO_MEMORY)
        reply_error(c->reply, REPLY_OOM);
    else
        reply_i64(c->reply, deleted);
}

void cmd_xlen(struct call *c)
{
    struct aggregate a;
    if (stream_find(c, &a))
        reply_i64(c->reply, a.object ? (int64_t)stream_of(&a)->length : 0);
}

/* ---- XRANGE, XREVRANGE ---- */

/* False: an error was replied. */
static bool parse_range(struct call *c, struct stream_range *range, int64_t *count)
{
    struct slice start = c->argv[range->reverse ? 3 : 2], end = c->argv[range->reverse ? 2 : 3];
    if (!arg_stream_start(c, start, &range->start) || !arg_stream_end(c, end, &range->end))
        return false;
    for (uint32_t at = 4; at < c->argc; at += 2) {
        if (at + 1 == c->argc || !slice_equal_word(c->argv[at], "count")) {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
        if (!arg_i64(c, c->argv[at + 1], count))
            return false;
        *count = *count < 0 ? 0 : *count;
    }
    return true;
}

static void range(struct call *c, bool reverse)
{
    struct aggregate a;
    struct stream_range r = {.reverse = reverse};
    int64_t count = -1;
    if (!parse_range(c, &r, &count) || !stream_find(c, &a))
        return;
    if (!a.object) {
        reply_array(c->reply, 0);
    } else if (count == 0) {
        reply_null_array(c->reply);
    } else {
        r.count = count < 0 ? 0 : (uint64_t)count;
        if (!call_is_long(c, stream_range_cost(a.object, &r)))
            reply_stream_range(c, a.object, &r);
    }
}

void cmd_xrange(struct call *c)
{
    range(c, false);
}

void cmd_xrevrange(struct call *c)
{
    range(c, true);
}

/* ---- XSETID ---- */

struct setid_args {
    struct xstream_id id, max_deleted_id;
    int64_t entries_added; /* -1: not given */
};

/* False: an error was replied. */
static bool parse_setid(struct call *c, struct setid_args *a)
{
    *a = (struct setid_args){.entries_added = -1};
    if (!arg_stream_id(c, c->argv[2], &a->id))
        return false;
    for (uint32_t at = 3; at < c->argc; at += 2) {
        bool more = at + 1 < c->argc;
        if (more && slice_equal_word(c->argv[at], "entriesadded")) {
            if (!arg_i64(c, c->argv[at + 1], &a->entries_added))
                return false;
            if (a->entries_added < 0) {
                reply_error(c->reply, "ERR entries_added must be positive");
                return false;
            }
        } else if (more && slice_equal_word(c->argv[at], "maxdeletedid")) {
            if (!arg_stream_id(c, c->argv[at + 1], &a->max_deleted_id))
                return false;
            /* Redis and Valkey write such a pair to an AOF or a migration if the stream has it. */
            if (xstream_id_compare(a->id, a->max_deleted_id) < 0 && !call_is_applied(c)) {
                reply_error(c->reply, "ERR The ID specified in XSETID is smaller than the provided "
                                      "max_deleted_entry_id");
                return false;
            }
        } else {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
    }
    return true;
}

/* NULL, or the error to reply. */
static const char *setid_conflict(struct call *c, const struct xstream *s,
                                  const struct setid_args *a)
{
    struct pace pace = call_pacer(c);
    /* Redis 7.0 and slotwire 0.6.0 accept such an ID, so their AOFs and replicas may have it. */
    if (!call_is_applied(c) && xstream_id_compare(a->id, s->max_deleted_id) < 0)
        return "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id";
    if (s->length == 0)
        return NULL;
    if (xstream_id_compare(a->id, xstream_last_live(s, &pace)) < 0)
        return "ERR The ID specified in XSETID is smaller than the target stream top item";
    if (a->entries_added != -1 && s->length > (uint64_t)a->entries_added)
        return "ERR The entries_added specified in XSETID is smaller than the target stream length";
    return NULL;
}

/* Returns the stream's DUMP payload, which the caller frees. Its data is NULL without memory. */
static struct slice stream_payload(struct call *c, const struct entry *e)
{
    struct dump_payload p;
    struct rdb_value value = rdb_value_of(e);
    value.dialect = RDB_FOR_ALL;
    dump_payload_begin(&p, &value, c->worker->config->rdb_compression);
    while (!dump_payload_step(&p))
        call_pace(c, work_cost(DUMP_STEP_BUDGET));
    size_t len = p.out.len;
    uint8_t *bytes = p.out.failed ? NULL : malloc(len);
    for (size_t at = 0; bytes && at < len; call_pace(c, work_cost(DUMP_STEP_BUDGET)))
        at += outbuf_take(&p.out, bytes + at,
                          len - at < DUMP_STEP_BUDGET ? len - at : DUMP_STEP_BUDGET);
    dump_payload_fini(&p);
    return slice_from(bytes, len);
}

/* Closes the changed stream and propagates it as a RESTORE. Without memory for that, the command is
 * propagated as it came. */
static void stream_close_as_restore(struct call *c, struct aggregate *a)
{
    int64_t expiry_ms = entry_expiry_ms(a->entry); /* for RESTORE, 0 means no TTL */
    expiry_ms = expiry_ms == EXPIRY_NONE ? 0 : expiry_ms + !expiry_ms;
    struct slice payload = stream_payload(c, a->entry);
    aggregate_close(c, a, true);
    if (payload.data)
        call_says(c, SAY("RESTORE"), c->argv[1], SAY_I64(expiry_ms), payload, SAY("REPLACE"),
                  SAY("ABSTTL"));
    else
        repl_command(c->worker, c->argv, c->argc);
    free((void *)payload.data);
}

/* Also lowers the count of each group that has read more. Not every server does, so that is
 * propagated. Returns true if there was such a group. */
static bool entries_added_set(struct call *c, struct xstream *s, int64_t count)
{
    bool lowered = false;
    s->entries_added = (uint64_t)count;
    for (struct ordered_pos at = ordered_map_first(&s->groups); at.leaf; at = ordered_next(at)) {
        const struct xstream_group *g = ordered_row(at)->value;
        if (g->entries_read > count) { /* the lookup lets frozen views save the group */
            xstream_group_find(s, slice_from(g->name, g->name_len))->entries_read = count;
            stream_says_last_id(c, &c->keys[0], g);
            lowered = true;
        }
        call_pace(c, 1);
    }
    return lowered;
}

/* XADD may reuse the IDs of deleted entries that are still pending, which CLAIM has written off. */
static void deleted_ids_release(struct call *c, struct xstream *s)
{
    for (struct ordered_pos at = ordered_map_first(&s->groups); at.leaf; at = ordered_next(at)) {
        struct xstream_group *g = ordered_row(at)->value;
        ordered_map_ranks_forget(&g->pending);
        call_pace(c, 1);
    }
}

void cmd_xsetid(struct call *c)
{
    struct aggregate a;
    struct setid_args args;
    if (!parse_setid(c, &args) || !stream_find(c, &a))
        return;
    struct xstream *s = a.object;
    if (!s) {
        reply_error(c->reply, REPLY_NO_KEY);
        return;
    }
    if (call_is_long(c, stream_lookups_cost(s, 1) + s->groups.count))
        return;
    const char *error = setid_conflict(c, s, &args);
    if (error) {
        reply_error(c->reply, error);
        return;
    }
    /* Valkey and Redis 7.2 reject this command, also as replicas and as migration targets. */
    bool restores = repl_is_on(c->worker) && (xstream_id_compare(args.id, s->max_deleted_id) < 0 ||
                                              xstream_id_compare(args.id, args.max_deleted_id) < 0);
    if (restores && call_is_long(c, work_cost(object_mem_bytes(OBJ_STREAM, s))))
        return;
    if (xstream_id_compare(args.id, s->last_id) < 0)
        deleted_ids_release(c, s);
    s->last_id = args.id;
    bool lowered = args.entries_added != -1 && entries_added_set(c, s, args.entries_added);
    if (!xstream_id_is_zero(args.max_deleted_id))
        s->max_deleted_id = args.max_deleted_id;
    if (restores)
        stream_close_as_restore(c, &a);
    else
        aggregate_close(c, &a, true);
    if (lowered && !restores && repl_is_on(c->worker))
        repl_command(c->worker, c->argv, c->argc);
    call_notify(c, NOTIFY_STREAM, "xsetid", &c->keys[0]);
    reply_ok(c->reply);
}
