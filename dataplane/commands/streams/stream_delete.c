/* XDELEX and XACKDEL: delete stream entries, optionally together with their references in consumer
 * groups, or only if no group still needs them. */
#include "families.h"
#include "notify.h"
#include "propagate.h"
#include "stream_args.h"

enum delete_result { DELETED = 1, STILL_NEEDED = 2, NOT_FOUND = -1 };

struct delete_request {
    enum stream_references references;
    uint32_t ids_at, ids_end; /* indexes into argv */
    bool changed, deleted, no_memory;
};

/* Parses "IDS numids id ..." at argv[at]. Returns false after an error reply. */
static bool parse_ids(struct call *c, struct delete_request *f, uint32_t at)
{
    int64_t count;
    if (!parse_i64(c->argv[at + 1], &count) || count < 1) {
        reply_error(c->reply, "ERR Number of IDs must be a positive integer");
        return false;
    }
    if (count > c->argc - at - 2) {
        reply_error(c->reply, "ERR The `numids` parameter must match the number of arguments");
        return false;
    }
    f->ids_at = at + 2;
    f->ids_end = f->ids_at + (uint32_t)count;
    return true;
}

/* Parses the options from argv[first] on, in any order. Returns false after an error reply. */
static bool parse(struct call *c, uint32_t first, struct delete_request *f)
{
    bool given = false;
    *f = (struct delete_request){.references = STREAM_REFS_KEEP};
    for (uint32_t at = first; at < c->argc; at = at < f->ids_end ? f->ids_end : at + 1) {
        if (!given && stream_references_parse(c->argv[at], &f->references)) {
            given = true;
        } else if (slice_equal_word(c->argv[at], "ids") && at + 2 < c->argc && f->ids_at == 0) {
            if (!parse_ids(c, f, at))
                return false;
        } else {
            f->ids_at = 0;
            break;
        }
    }
    if (f->ids_at == 0)
        reply_error(c->reply, REPLY_SYNTAX);
    return f->ids_at != 0;
}

static bool ids_are_valid(struct call *c, const struct delete_request *f)
{
    struct xstream_id id;
    for (uint32_t i = f->ids_at; i < f->ids_end; i++) {
        if (!arg_stream_id(c, c->argv[i], &id))
            return false;
        call_pace(c, 1);
    }
    return true;
}

static bool acknowledge(struct call *c, struct delete_request *f, const struct aggregate *a,
                        struct xstream_group *g, struct xstream_id id)
{
    bool was_pending = stream_acknowledge(c, a, g, id);
    f->changed |= was_pending;
    return was_pending;
}

static enum delete_result delete_one(struct call *c, struct delete_request *f,
                                     const struct aggregate *a, struct xstream_id id)
{
    struct xstream *s = a->object;
    struct pace pace = call_pacer(c);
    if (f->references == STREAM_REFS_ACKED && stream_entry_is_needed(s, id, &pace))
        return xstream_contains(s, id, &pace) ? STILL_NEEDED : NOT_FOUND;
    struct ordered_pos at = ordered_map_first(&s->groups);
    for (; f->references == STREAM_REFS_DELETE && at.leaf; at = ordered_next(at)) {
        acknowledge(c, f, a, ordered_row(at)->value, id);
        call_pace(c, 1);
    }
    enum xstream_result result = xstream_delete(s, id, &pace);
    f->no_memory |= result == XSTREAM_NO_MEMORY;
    if (result != XSTREAM_OK)
        return NOT_FOUND;
    call_says(c, SAY("XDEL"), a->key->name, SAY_ID(id));
    f->changed = f->deleted = true;
    return DELETED;
}

/* Deletes the given IDs and replies. With a group (XACKDEL), each ID is first acknowledged in
 * it. */
static void delete_all(struct call *c, struct delete_request *f, struct aggregate *a,
                       struct xstream_group *group)
{
    struct reply_deferred replies;
    reply_defer_begin(c->reply, &replies);
    for (uint32_t i = f->ids_at; i < f->ids_end && !f->no_memory; i++) {
        struct xstream_id id = XSTREAM_ID_ZERO;
        stream_id_parse(c->argv[i], 0, &id);
        enum delete_result result = NOT_FOUND;
        if (!group)
            result = delete_one(c, f, a, id);
        else if (acknowledge(c, f, a, group, id)) /* even if the entry is already deleted */
            result = delete_one(c, f, a, id) == STILL_NEEDED ? STILL_NEEDED : DELETED;
        reply_i64(c->reply, result);
        call_pace(c, 4);
    }
    if (f->no_memory) {
        reply_defer_cancel(c->reply, &replies);
        reply_error(c->reply, REPLY_OOM);
    } else {
        reply_defer_end(c->reply, &replies, '*', f->ids_end - f->ids_at);
    }
    aggregate_close(c, a, f->changed);
    if (f->deleted)
        call_notify(c, NOTIFY_STREAM, "xdel", &c->keys[0]);
}

static void reply_none(struct call *c, const struct delete_request *f)
{
    reply_array(c->reply, f->ids_end - f->ids_at);
    for (uint32_t i = f->ids_at; i < f->ids_end && call_pace(c, 1); i++)
        reply_i64(c->reply, NOT_FOUND);
}

static uint64_t cost(const struct delete_request *f, const struct xstream *s)
{
    uint64_t ids = f->ids_end - f->ids_at;
    return stream_lookups_cost(s, ids) + ids * s->groups.count;
}

static void delete_entries(struct call *c, uint32_t first, bool with_group)
{
    struct delete_request f;
    struct aggregate a;
    struct xstream_group *g = NULL;
    if (!aggregate_find(c, &c->keys[0], OBJ_STREAM, &a) || !parse(c, first, &f))
        return;
    if (a.object && with_group)
        g = xstream_group_find(a.object, c->argv[2]);
    if (!a.object || (with_group && !g))
        reply_none(c, &f);
    else if (ids_are_valid(c, &f) && !call_is_long(c, cost(&f, a.object)))
        delete_all(c, &f, &a, g);
}

void cmd_xdelex(struct call *c)
{
    delete_entries(c, 2, false);
}

void cmd_xackdel(struct call *c)
{
    delete_entries(c, 3, true);
}
