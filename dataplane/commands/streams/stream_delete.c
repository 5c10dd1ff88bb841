/* XDELEX and XACKDEL: entries are deleted together with what consumer groups know of them, or only
 * if no group needs them any more. */
#include "families.h"
#include "notify.h"
#include "propagate.h"
#include "stream_args.h"

enum references {
    REFERENCES_STAY,  /* KEEPREF: as XDEL */
    REFERENCES_GO,    /* DELREF: nowhere pending any more */
    REFERENCES_COUNT, /* ACKED: not while it is pending somewhere, or not read yet */
};

enum forgotten { FORGOTTEN = 1, STILL_NEEDED = 2, NOT_THERE = -1 };

struct forget {
    enum references references;
    uint32_t ids_at, ids_end; /* arguments */
    bool changed, deleted, no_memory;
};

/* IDS numids id … at argv[at]. False: an error was replied. */
static bool parse_ids(struct call *c, struct forget *f, uint32_t at)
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

/* The options from argv[first] on, in any order. */
static bool parse(struct call *c, uint32_t first, struct forget *f)
{
    static const char *const words[] = {"keepref", "delref", "acked"};
    bool given = false;
    *f = (struct forget){.references = REFERENCES_STAY};
    for (uint32_t at = first; at < c->argc; at = at < f->ids_end ? f->ids_end : at + 1) {
        unsigned word = 0;
        while (word < count_of(words) && !slice_equal_word(c->argv[at], words[word]))
            word++;
        if (word < count_of(words) && !given) {
            given = true;
            f->references = (enum references)word;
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

static bool ids_are_valid(struct call *c, const struct forget *f)
{
    struct xstream_id id;
    for (uint32_t i = f->ids_at; i < f->ids_end; i++) {
        if (!arg_stream_id(c, c->argv[i], &id))
            return false;
        call_pace(c, 1);
    }
    return true;
}

#define SAY_ID(id) stream_id_text((char[STREAM_ID_TEXT_SIZE]){0}, id)

static bool acknowledge(struct call *c, struct forget *f, const struct aggregate *a,
                        struct xstream_group *g, struct xstream_id id)
{
    if (!xstream_nack_delete(a->object, g, id))
        return false;
    call_says(c, SAY("XACK"), a->key->name, slice_from(g->name, g->name_len), SAY_ID(id));
    return f->changed = true;
}

static bool is_needed(struct call *c, const struct xstream *s, struct xstream_id id)
{
    for (struct ordered_pos at = ordered_map_first(&s->groups); at.leaf; at = ordered_next(at)) {
        const struct xstream_group *g = ordered_row(at)->value;
        call_pace(c, 1);
        if (xstream_id_compare(id, g->last_id) > 0 || xstream_nack_find(g, id))
            return true;
    }
    return false;
}

static enum forgotten delete_one(struct call *c, struct forget *f, const struct aggregate *a,
                                 struct xstream_id id)
{
    struct xstream *s = a->object;
    struct pace pace = call_pacer(c);
    if (f->references == REFERENCES_COUNT && is_needed(c, s, id))
        return STILL_NEEDED;
    struct ordered_pos at = ordered_map_first(&s->groups);
    for (; f->references == REFERENCES_GO && at.leaf; at = ordered_next(at)) {
        acknowledge(c, f, a, ordered_row(at)->value, id);
        call_pace(c, 1);
    }
    enum xstream_result result = xstream_delete(s, id, &pace);
    f->no_memory |= result == XSTREAM_NO_MEMORY;
    if (result != XSTREAM_OK)
        return NOT_THERE;
    call_says(c, SAY("XDEL"), a->key->name, SAY_ID(id));
    f->changed = f->deleted = true;
    return FORGOTTEN;
}

/* Of group, NULL: of none. */
static void forget_all(struct call *c, struct forget *f, struct aggregate *a,
                       struct xstream_group *group)
{
    struct reply_deferred replies;
    reply_defer_begin(c->reply, &replies);
    for (uint32_t i = f->ids_at; i < f->ids_end && !f->no_memory; i++) {
        struct xstream_id id = XSTREAM_ID_ZERO;
        stream_id_parse(c->argv[i], 0, &id);
        enum forgotten result = NOT_THERE;
        if (!group)
            result = delete_one(c, f, a, id);
        else if (acknowledge(c, f, a, group, id)) /* whether the entry is still there or not */
            result = delete_one(c, f, a, id) == STILL_NEEDED ? STILL_NEEDED : FORGOTTEN;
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

static void reply_none(struct call *c, const struct forget *f)
{
    reply_array(c->reply, f->ids_end - f->ids_at);
    for (uint32_t i = f->ids_at; i < f->ids_end && call_pace(c, 1); i++)
        reply_i64(c->reply, NOT_THERE);
}

static uint64_t cost(const struct forget *f, const struct xstream *s)
{
    uint64_t ids = f->ids_end - f->ids_at;
    return stream_lookups_cost(s, ids) + ids * s->groups.count;
}

static void forget(struct call *c, uint32_t first, bool of_group)
{
    struct forget f;
    struct aggregate a;
    struct xstream_group *g = NULL;
    if (!aggregate_find(c, &c->keys[0], OBJ_STREAM, &a) || !parse(c, first, &f))
        return;
    if (a.object && of_group)
        g = xstream_group_find(a.object, c->argv[2]);
    if (!a.object || (of_group && !g))
        reply_none(c, &f);
    else if (ids_are_valid(c, &f) && !call_is_long(c, cost(&f, a.object)))
        forget_all(c, &f, &a, g);
}

void cmd_xdelex(struct call *c)
{
    forget(c, 2, false);
}

void cmd_xackdel(struct call *c)
{
    forget(c, 3, true);
}
