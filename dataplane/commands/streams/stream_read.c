/* XREAD and XREADGROUP: what is new in streams, and waiting for it. */
#include <stdlib.h>
#include "blocking.h"
#include "families.h"
#include "propagate.h"
#include "reserve.h"
#include "stream_reclaim.h"

/* ---- arguments ---- */

struct read_args {
    bool of_group, has_group, no_ack, blocks;
    bool no_memory;     /* for a consumer */
    int64_t count;      /* 0: all */
    int64_t timeout_ms; /* of BLOCK; 0: for ever */
    bool claims;        /* CLAIM: what others left pending for idle_ms, too */
    int64_t idle_ms;
    struct slice group, consumer;
    uint32_t group_at;   /* index of the group */
    uint32_t streams_at; /* index of the first key */
    uint32_t stream_count;
};

/* What to read of one stream. */
struct read_from {
    struct xstream_id after;
    bool is_new; /* ">": what no consumer of the group has got yet */
    bool is_last; /* "+": the last entry */
    bool may_claim; /* with CLAIM: there is something to claim */
};

static bool fail(struct call *c, const char *error)
{
    reply_error(c->reply, error);
    return false;
}

static bool parse_streams(struct call *c, struct read_args *r, uint32_t at)
{
    uint32_t words = c->argc - at;
    r->streams_at = at;
    r->stream_count = words / 2;
    if (words % 2 == 0)
        return true;
    const char *name = r->of_group ? "'xreadgroup'" : "'xread'";
    reply_errorf(c->reply,
                 "ERR Unbalanced %s list of streams: for each stream key an ID or '%c' must be "
                 "specified.",
                 name, r->of_group ? '>' : '$');
    return false;
}

static bool parse_claim(struct call *c, struct read_args *r, struct slice text)
{
    if (!r->of_group)
        return fail(c, "ERR The CLAIM option is only supported by XREADGROUP. You called XREAD "
                       "instead.");
    r->claims = true;
    if (!parse_i64(text, &r->idle_ms))
        return fail(c, "ERR min-idle-time is not an integer or out of range");
    return r->idle_ms >= 0 || fail(c, "ERR min-idle-time must be a positive integer");
}

/* One option at *at, which moves to its last word. False: an error was replied. */
static bool parse_read_option(struct call *c, struct read_args *r, uint32_t *at)
{
    struct slice word = c->argv[*at];
    uint32_t more = c->argc - 1 - *at;
    if (slice_equal_word(word, "count") && more > 0) {
        if (!arg_i64(c, c->argv[++*at], &r->count))
            return false;
        r->count = r->count < 0 ? 0 : r->count;
        return true;
    }
    if (slice_equal_word(word, "group") && more > 1) {
        if (!r->of_group)
            return fail(c, "ERR The GROUP option is only supported by XREADGROUP. You called XREAD "
                           "instead.");
        r->has_group = true;
        r->group_at = *at + 1;
        r->group = c->argv[*at + 1];
        r->consumer = c->argv[*at + 2];
        *at += 2;
        return true;
    }
    if (slice_equal_word(word, "noack")) {
        if (!r->of_group)
            return fail(c, "ERR The NOACK option is only supported by XREADGROUP. You called XREAD "
                           "instead.");
        r->no_ack = true;
        return true;
    }
    if (slice_equal_word(word, "claim") && more > 0)
        return parse_claim(c, r, c->argv[++*at]);
    return fail(c, REPLY_SYNTAX);
}

/* False: an error was replied. */
static bool parse_read(struct call *c, struct read_args *r)
{
    for (uint32_t at = 1; at < c->argc && r->streams_at == 0; at++) {
        bool more = at + 1 < c->argc;
        if (more && slice_equal_word(c->argv[at], "block")) {
            if (!call_timeout_ms(c, c->argv[++at], &r->timeout_ms))
                return false;
            r->blocks = true;
        } else if (more && slice_equal_word(c->argv[at], "streams")) {
            if (!parse_streams(c, r, at + 1))
                return false;
        } else if (!parse_read_option(c, r, &at)) {
            return false;
        }
    }
    if (r->streams_at == 0)
        return fail(c, REPLY_SYNTAX);
    if (r->of_group && !r->has_group)
        return fail(c, "ERR Missing GROUP option for XREADGROUP");
    /* A word in the wrong place made others look like the keys. */
    if (c->key_count != r->stream_count || c->keys[0].name.data != c->argv[r->streams_at].data)
        return fail(c, REPLY_SYNTAX);
    return true;
}

/* The id of stream i: a, which may be empty, is what its key holds. False: an error was replied. */
static bool parse_from(struct call *c, const struct read_args *r, uint32_t i, struct aggregate *a,
                       struct read_from *from)
{
    struct slice text = c->argv[r->streams_at + r->stream_count + i];
    const struct xstream *s = a->object;
    *from = (struct read_from){.after = XSTREAM_ID_ZERO};
    if (r->of_group && (!s || !xstream_group_find(s, r->group))) {
        reply_no_group(c, c->keys[i].name, r->group, " in XREADGROUP with GROUP option");
        return false;
    }
    from->is_last = slice_equal_word(text, "+");
    if (from->is_last || slice_equal_word(text, "$")) {
        if (r->of_group) {
            reply_errorf(c->reply,
                         "ERR The %c ID is meaningless in the context of XREADGROUP: you want to "
                         "read the history of this consumer by specifying a proper ID, or use the "
                         "> ID to get new messages. The %c ID would just return an empty result "
                         "set.",
                         text.data[0], text.data[0]);
            return false;
        }
        if (c->ready)
            from->after = ((const struct xstream_id *)call_block_state(c))[i];
        else if (s)
            from->after = s->last_id;
        return true;
    }
    from->is_new = slice_equal_word(text, ">");
    if (from->is_new && !r->of_group)
        return fail(c, "ERR The > ID can be specified only when calling XREADGROUP using the GROUP "
                       "<group> <consumer> option.");
    if (!from->is_new && !arg_stream_id(c, text, &from->after))
        return false;
    /* The last id of all means the same. */
    from->is_new |= r->of_group && xstream_id_compare(from->after, XSTREAM_ID_MAX) == 0;
    return true;
}

/* ---- entries ---- */

/* The id behind which to read and whether there is anything; history is always served. */
static bool has_something(struct call *c, const struct read_args *r, const struct xstream *s,
                          struct read_from *from)
{
    struct pace pace = call_pacer(c);
    if (r->of_group && !from->is_new)
        return true;
    if (s->length == 0)
        return false;
    if (from->is_last) {
        from->after = xstream_last_live(s, &pace);
        return xstream_id_decrement(&from->after);
    }
    from->may_claim =
        r->claims && stream_reclaim_any(c, s, xstream_group_find(s, r->group), r->idle_ms);
    if (from->may_claim)
        return true;
    if (from->is_new)
        from->after = xstream_group_find(s, r->group)->last_id;
    return xstream_id_compare(s->last_id, from->after) > 0 &&
           xstream_id_compare(xstream_last_live(s, &pace), from->after) > 0;
}

static struct stream_range range_after(const struct read_args *r, struct xstream_id after)
{
    struct stream_range range = {after, XSTREAM_ID_MAX, (uint64_t)r->count, false};
    xstream_id_increment(&range.start);
    return range;
}

/* For consumer, in place of whom it was for. NULL: no memory. */
static struct xstream_nack *pend(struct call *c, struct xstream *s, struct xstream_group *g,
                                 struct xstream_id id, struct xstream_consumer *consumer)
{
    struct xstream_nack *nack = xstream_nack_find(g, id);
    if (!nack)
        nack = xstream_nack_new(s, g, id, consumer);
    else if (!xstream_nack_assign(s, g, nack, id, consumer))
        return NULL;
    if (!nack)
        return NULL;
    consumer->active_ms = c->ks->now_ms;
    xstream_nack_time_set(g, nack, id, c->ks->now_ms);
    nack->deliveries = 1;
    return nack;
}

/* What others have left, then what is new to the group: it becomes pending for the consumer. Without
 * memory it ends before. How much it was. */
static uint64_t reply_new(struct call *c, const struct read_args *r, const struct read_from *from,
                          const struct aggregate *a, struct xstream_consumer *consumer)
{
    static const struct stream_delivery never;
    struct xstream *s = a->object;
    const struct key *key = a->key;
    struct xstream_group *g = xstream_group_find(s, r->group);
    struct stream_range range = range_after(r, g->last_id);
    struct reply_deferred entries;
    struct xstream_iter it;
    struct xstream_entry e;
    struct pace pace = call_pacer(c);
    uint64_t claimed = 0, count;
    reply_defer_begin(c->reply, &entries);
    if (from->may_claim)
        claimed =
            stream_reclaim(c, a, g, consumer, &(struct stream_reclaim){r->idle_ms, range.count});
    count = claimed;
    xstream_iter_init(&it, s, range.start, range.end, false);
    it.pace = &pace;
    while ((range.count == 0 || count < range.count) && xstream_iter_next(&it, &e)) {
        const struct xstream_nack *nack = NULL;
        if (!r->no_ack && count == 0) /* a reply without entries would say that there are none */
            MUST(nack = pend(c, s, g, e.id, consumer));
        else if (!r->no_ack && !(nack = pend(c, s, g, e.id, consumer)))
            break;
        xstream_group_advance(s, g, e.id);
        if (nack)
            stream_says_pending(c, key, g, e.id, nack);
        if (r->claims)
            reply_stream_delivered(c, &e, &never);
        else
            reply_stream_entry(c, &e);
        count++;
        call_pace(c, 4);
    }
    if (count > claimed) /* how much the group has read does not follow from what is pending */
        stream_says_last_id(c, key, g);
    reply_defer_end(c->reply, &entries, '*', count);
    return count;
}

/* What is pending for the consumer: those of whose entry only the id is left, too. */
static void reply_history(struct call *c, const struct read_args *r, const struct aggregate *a,
                          struct xstream_consumer *consumer, struct xstream_id after)
{
    const struct xstream *s = a->object;
    struct xstream_group *g = xstream_group_find(s, r->group);
    struct stream_range range = range_after(r, after);
    struct pace pace = call_pacer(c);
    struct xstream_finder finder = {.stream = s, .pace = &pace};
    struct xstream_entry e;
    struct reply_deferred entries;
    uint64_t count = 0;
    reply_defer_begin(c->reply, &entries);
    struct ordered_pos at = ordered_map_seek(&consumer->pending, xstream_key(range.start));
    for (; at.leaf && (range.count == 0 || count < range.count); at = ordered_next(at), count++) {
        struct xstream_nack *nack = ordered_row(at)->value;
        struct xstream_id id = xstream_key_id(ordered_row(at)->key);
        if (xstream_find(&finder, id, &e)) {
            reply_stream_entry(c, &e);
            xstream_nack_touch(s, g, id, nack);
            xstream_nack_time_set(g, nack, id, c->ks->now_ms);
            xstream_nack_count(nack);
            stream_says_pending(c, a->key, g, id, nack);
        } else {
            reply_array(c->reply, 2);
            reply_stream_id(c->reply, id);
            reply_null_array(c->reply);
        }
        call_pace(c, 4);
    }
    reply_defer_end(c->reply, &entries, '*', count);
}

/* One stream's part of the reply. False: memory is short, nothing was replied. */
static bool reply_part(struct call *c, struct read_args *r, uint32_t i,
                       const struct read_from *from, struct aggregate *a)
{
    struct xstream *s = a->object;
    struct xstream_consumer *consumer = NULL;
    bool known = true;
    if (r->of_group) {
        struct xstream_group *g = xstream_group_find(s, r->group);
        size_t consumers_before = g->consumers.count;
        consumer = stream_consumer_get(c, a, g, r->consumer);
        known = g->consumers.count == consumers_before;
        /* Others come with what is pending for them. */
        if (consumer && !known && (r->no_ack || !from->is_new))
            stream_says_consumer(c, a->key, g, consumer);
        r->no_memory |= !consumer;
        if (!consumer)
            return false;
    }
    if (c->reply->protocol < 3)
        reply_array(c->reply, 2);
    reply_bulk(c->reply, c->keys[i].name);
    struct stream_range range = range_after(r, from->after);
    bool changed = !known;
    if (!r->of_group)
        reply_stream_range(c, s, &range);
    else if (from->is_new)
        changed |= reply_new(c, r, from, a, consumer) > 0;
    else
        reply_history(c, r, a, consumer, from->after);
    if (!known && from->is_new && !r->no_ack && consumer->pending.count == 0)
        stream_says_consumer(c, a->key, xstream_group_find(s, r->group), consumer);
    aggregate_close(c, a, changed);
    return true;
}

/* Of all streams, for call_is_long(); every argument is looked at. False: an error was replied. */
static bool look_at_all(struct call *c, const struct read_args *r, uint64_t *cost)
{
    *cost = 0;
    for (uint32_t i = 0; i < r->stream_count; i++) {
        struct aggregate a;
        struct read_from from;
        if (!aggregate_find(c, &c->keys[i], OBJ_STREAM, &a) || !parse_from(c, r, i, &a, &from))
            return false;
        call_pace(c, 1);
        const struct xstream *s = a.object;
        if (!s)
            continue;
        struct stream_range range = range_after(r, from.after);
        struct xstream_group *g = r->of_group ? xstream_group_find(s, r->group) : NULL;
        uint64_t more;
        if (g && !from.is_new) {
            const struct xstream_consumer *consumer = xstream_consumer_find(g, r->consumer);
            uint64_t most = consumer ? consumer->pending.count : 0;
            more = stream_lookups_cost(s, range.count && range.count < most ? range.count : most);
        } else {
            if (g)
                range = range_after(r, g->last_id);
            /* A key that is named twice would claim beyond the first COUNT entries. */
            uint64_t max = r->stream_count == 1 ? range.count : 0;
            more = stream_range_cost(s, &range) +
                   (r->claims ? stream_reclaim_cost(c, s, g, r->idle_ms, max) : 0);
        }
        *cost = more > UINT64_MAX - *cost ? UINT64_MAX : *cost + more;
    }
    return true;
}

/* Everything that can be served at once; how many streams. */
static uint64_t serve_all(struct call *c, struct read_args *r)
{
    uint64_t served = 0;
    for (uint32_t i = 0; i < r->stream_count; i++) {
        struct aggregate a;
        struct read_from from;
        if (!aggregate_find(c, &c->keys[i], OBJ_STREAM, &a) || !parse_from(c, r, i, &a, &from))
            break; /* cannot be: it was looked at before */
        call_pace(c, 1);
        if (!a.object)
            continue;
        if (has_something(c, r, a.object, &from))
            served += reply_part(c, r, i, &from, &a);
        else if (r->of_group &&
                 stream_consumer_visit(c, &a, xstream_group_find(a.object, r->group), r->consumer))
            aggregate_close(c, &a, true);
    }
    return served;
}

/* ---- waiting ---- */

/* What is delivered at most to somebody who has waited and named no count. */
#define COUNT_AFTER_WAIT 1000
/* What is pending gets old by itself: who waits with CLAIM looks again and again. */
#define CLAIM_AGAIN_MS 100

static bool group_is_drained(const void *stream, struct slice group)
{
    const struct xstream *s = stream;
    const struct xstream_group *g = xstream_group_find(s, group);
    return g && xstream_id_compare(s->last_id, g->last_id) <= 0;
}

/* The ids behind which the client waits, for every stream; "$" is what it was when it came. */
static void wait_for_all(struct call *c, const struct read_args *r)
{
    struct xstream_id *after = calloc(r->stream_count, sizeof(*after));
    if (!after) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    for (uint32_t i = 0; i < r->stream_count; i++) {
        struct aggregate a;
        struct read_from from = {.after = XSTREAM_ID_ZERO};
        if (aggregate_find(c, &c->keys[i], OBJ_STREAM, &a))
            parse_from(c, r, i, &a, &from); /* was looked at before: cannot fail */
        after[i] = from.after;
        call_pace(c, 1);
    }
    bool only_new = r->of_group && !r->claims;
    call_block(c, &(struct block_on){.type = OBJ_STREAM,
                                     .keys = c->keys,
                                     .key_count = r->stream_count,
                                     .timeout_ms = r->timeout_ms,
                                     .also_gone = r->of_group,
                                     .again_ms = r->claims ? CLAIM_AGAIN_MS : 0,
                                     .state = after,
                                     .state_free = free,
                                     .is_drained = only_new ? group_is_drained : NULL,
                                     .group_at = r->group_at});
}

static void wait_on(struct call *c, const struct read_args *r)
{
    call_block(c, &(struct block_on){.type = OBJ_STREAM,
                                     .keys = c->keys,
                                     .key_count = r->stream_count,
                                     .timeout_ms = r->timeout_ms,
                                     .also_gone = r->of_group});
}

/* Called again since c->ready has changed. Redis 7.0 serves only that key. */
static void read_ready(struct call *c, struct read_args *r)
{
    uint32_t i = (uint32_t)(c->ready - c->keys);
    struct read_from from = {.after = ((const struct xstream_id *)call_block_state(c))[i],
                             .is_new = r->of_group};
    struct aggregate a;
    struct xstream_group *g = NULL;
    if (!aggregate_find(c, c->ready, OBJ_STREAM, &a))
        return;
    if (r->of_group && !(g = a.object ? xstream_group_find(a.object, r->group) : NULL)) {
        reply_no_group(c, c->ready->name, r->group, " in XREADGROUP with GROUP option");
        return;
    }
    if (g)
        from.after = g->last_id;
    if (g && r->claims) {
        if (call_is_long(c, stream_reclaim_cost(c, a.object, g, r->idle_ms, (uint64_t)r->count)))
            return;
        from.may_claim = stream_reclaim_any(c, a.object, g, r->idle_ms);
    }
    if (!from.may_claim && xstream_id_compare(stream_of(&a)->last_id, from.after) <= 0) {
        wait_on(c, r);
        return;
    }
    r->count = r->count ? r->count : COUNT_AFTER_WAIT;
    struct stream_range range = range_after(r, from.after);
    if (call_is_long(c, stream_range_cost(a.object, &range)))
        return;
    struct reply_deferred streams;
    reply_defer_begin(c->reply, &streams);
    if (reply_part(c, r, i, &from, &a)) {
        reply_defer_end(c->reply, &streams, c->reply->protocol < 3 ? '*' : '%', 1);
    } else {
        reply_defer_cancel(c->reply, &streams);
        reply_error(c->reply, REPLY_OOM);
    }
}

static bool is_stream(struct call *c, const struct key *key)
{
    const struct entry *e = ks_find(c->ks, key, 0);
    return e && entry_type(e) == OBJ_STREAM;
}

static bool any_stream_is_promised(struct call *c)
{
    for (uint32_t i = 0; i < c->key_count; i++) {
        if (call_key_is_promised(c, &c->keys[i]))
            return true;
        call_pace(c, 1);
    }
    return false;
}

static void read_streams(struct call *c, bool of_group)
{
    struct read_args r = {.of_group = of_group};
    struct reply_deferred streams;
    uint64_t cost;
    if (!parse_read(c, &r))
        return;
    if (c->ready && !of_group && !is_stream(c, c->ready)) {
        wait_on(c, &r);
        return;
    }
    if (c->ready && of_group && any_stream_is_promised(c)) {
        read_ready(c, &r);
        return;
    }
    if (!look_at_all(c, &r, &cost) || call_is_long(c, cost))
        return;
    reply_defer_begin(c->reply, &streams);
    uint64_t served = serve_all(c, &r);
    if (served > 0) {
        reply_defer_end(c->reply, &streams, c->reply->protocol < 3 ? '*' : '%', served);
        return;
    }
    reply_defer_cancel(c->reply, &streams);
    if (r.no_memory)
        reply_error(c->reply, REPLY_OOM);
    else if (c->ready)
        wait_on(c, &r);
    else if (r.blocks && call_may_block(c))
        wait_for_all(c, &r);
    else
        reply_null_array(c->reply);
}

void cmd_xread(struct call *c)
{
    read_streams(c, false);
}

void cmd_xreadgroup(struct call *c)
{
    read_streams(c, true);
    call_says_nothing(c); /* but what was said of entries and groups */
}

/* The words before STREAMS are options, of which four have arguments that may be STREAMS too. All
 * keys are written: the specification says otherwise, but groups change. */
int command_keys_xreadgroup(const struct slice *argv, uint32_t argc, uint32_t *out, uint32_t max)
{
    uint32_t at = 1;
    while (at < argc && !slice_equal_word(argv[at], "streams")) {
        if (slice_equal_word(argv[at], "group"))
            at += 3;
        else if (slice_equal_word(argv[at], "block") || slice_equal_word(argv[at], "count") ||
                 slice_equal_word(argv[at], "claim"))
            at += 2;
        else if (slice_equal_word(argv[at], "noack"))
            at++;
        else
            return 0;
    }
    uint32_t first = at + 1;
    if (first >= argc || (argc - first) % 2 != 0)
        return 0;
    uint32_t count = (argc - first) / 2;
    for (uint32_t i = 0; i < count && i < max; i++)
        out[i] = first + i;
    return (int)count;
}
