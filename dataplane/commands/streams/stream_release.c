/* XNACK: a consumer releases pending entries, so that any consumer can claim them immediately. */
#include "blocking.h"
#include "families.h"
#include "propagate.h"
#include "stream_args.h"

/* The effect on an entry's delivery count. */
enum release_mode { RELEASE_SILENT, RELEASE_FAIL, RELEASE_FATAL, RELEASE_MODES };

struct release_request {
    enum release_mode mode;
    int64_t deliveries; /* RETRYCOUNT, or -1 */
    bool force;
    uint32_t ids_at, ids_end; /* indexes into argv */
};

static bool fail(struct call *c, const char *error)
{
    reply_error(c->reply, error);
    return false;
}

/* Parses the option at *at, and moves *at to its last word. Returns false after an error reply. */
static bool parse_option(struct call *c, struct release_request *r, uint32_t *at)
{
    struct slice word = c->argv[*at];
    bool more = *at + 1 < c->argc;
    if (slice_equal_word(word, "force")) {
        r->force = true;
        return true;
    }
    if (more && slice_equal_word(word, "retrycount"))
        return arg_i64(c, c->argv[++*at], &r->deliveries) &&
               (r->deliveries >= 0 || fail(c, "ERR Invalid RETRYCOUNT value, must be >= 0"));
    if (more && slice_equal_word(word, "ids")) {
        int64_t count;
        if (!arg_range(c, c->argv[++*at], 1, INT64_MAX, "ERR numids must be a positive integer",
                       &count))
            return false;
        r->ids_at = *at + 1;
        if (count > c->argc - r->ids_at)
            return fail(c, "ERR number of IDs doesn't match numids");
        *at += (uint32_t)count;
        r->ids_end = *at + 1;
        return true;
    }
    reply_errorf(c->reply, "ERR Unrecognized XNACK option '%.*s'",
                 word.len < INT32_MAX ? (int)word.len : INT32_MAX, (const char *)word.data);
    return false;
}

/* Returns false after an error reply. */
static bool parse(struct call *c, struct release_request *r)
{
    static const char *const modes[RELEASE_MODES] = {"silent", "fail", "fatal"};
    struct xstream_id id;
    *r = (struct release_request){.deliveries = -1};
    while (r->mode < RELEASE_MODES && !slice_equal_word(c->argv[3], modes[r->mode]))
        r->mode++;
    if (r->mode == RELEASE_MODES)
        return fail(c, "ERR mode must be SILENT, FAIL, or FATAL");
    for (uint32_t at = 4; at < c->argc; at++) {
        if (!parse_option(c, r, &at))
            return false;
    }
    if (r->ids_at == 0)
        return fail(c, "ERR syntax error, expected IDS keyword");
    for (uint32_t i = r->ids_at; i < r->ids_end; i++) {
        if (!arg_stream_id(c, c->argv[i], &id))
            return false;
        call_pace(c, 1);
    }
    return true;
}

static uint64_t deliveries_after(const struct release_request *r, uint64_t before)
{
    if (r->deliveries >= 0)
        return (uint64_t)r->deliveries;
    if (r->mode == RELEASE_FATAL || before > INT64_MAX)
        return INT64_MAX;
    return r->mode == RELEASE_SILENT && before > 0 ? before - 1 : before;
}

static enum xstream_result release_one(struct call *c, const struct release_request *r,
                                       const struct aggregate *a, struct xstream_group *g,
                                       struct xstream_id id)
{
    struct pace pace = call_pacer(c);
    struct xstream_nack *nack = xstream_nack_find(g, id);
    if (!nack) {
        if (!r->force || !xstream_contains(a->object, id, &pace))
            return XSTREAM_ABSENT;
        nack = xstream_nack_new(a->object, g, id, NULL);
        if (!nack)
            return XSTREAM_NO_MEMORY;
        nack->deliveries = 0;
    }
    xstream_nack_release(a->object, g, nack, id);
    nack->deliveries = deliveries_after(r, nack->deliveries);
    /* The count is explicit because FAIL replaces all three modes. */
    call_says(c, SAY("XNACK"), a->key->name, slice_from(g->name, g->name_len), SAY("FAIL"),
              SAY("IDS"), SAY("1"), SAY_ID(id), SAY("RETRYCOUNT"),
              SAY_I64((int64_t)nack->deliveries), SAY("FORCE"));
    return XSTREAM_OK;
}

void cmd_xnack(struct call *c)
{
    struct release_request r;
    struct aggregate a;
    if (!aggregate_find(c, &c->keys[0], OBJ_STREAM, &a))
        return;
    struct xstream_group *g = a.object ? xstream_group_find(a.object, c->argv[2]) : NULL;
    if (!g) {
        reply_no_group(c, c->keys[0].name, c->argv[2], "");
        return;
    }
    if (!parse(c, &r) || call_is_long(c, stream_lookups_cost(a.object, r.ids_end - r.ids_at)))
        return;
    enum xstream_result result = XSTREAM_OK;
    int64_t count = 0;
    for (uint32_t i = r.ids_at; i < r.ids_end && result != XSTREAM_NO_MEMORY; i++) {
        struct xstream_id id = XSTREAM_ID_ZERO;
        stream_id_parse(c->argv[i], 0, &id);
        result = release_one(c, &r, &a, g, id);
        count += result == XSTREAM_OK;
        call_pace(c, 4);
    }
    aggregate_close(c, &a, count > 0);
    if (count > 0)
        call_key_ready(c, &c->keys[0], OBJ_STREAM); /* for XREADGROUP with CLAIM */
    if (result == XSTREAM_NO_MEMORY)
        reply_error(c->reply, REPLY_OOM);
    else
        reply_i64(c->reply, count);
}
