#include "stream_args.h"
#include <errno.h>
#include <stdlib.h>
#include "gate.h"
#include "notify.h"
#include "propagate.h"

/* ---- ids ---- */

#define ID_TEXT_MAX 127

/* As Redis: a strict integer that is not negative, else whatever strtoull() reads to the end. */
static bool number_parse(struct slice text, uint64_t *out)
{
    char room[ID_TEXT_MAX + 1], *end;
    int64_t number;
    if (parse_i64(text, &number)) {
        *out = (uint64_t)number;
        return number >= 0;
    }
    memcpy(room, text.data, text.len);
    room[text.len] = '\0';
    errno = 0;
    *out = strtoull(room, &end, 10);
    return errno != EINVAL && errno != ERANGE && text.len > 0 && *end == '\0';
}

/* whole NULL: "*" is no sequence number. A zero byte ends the text, as in Redis. */
static bool id_parse(struct slice text, uint64_t missing_seq, struct xstream_id *id, bool *whole)
{
    if (text.len > ID_TEXT_MAX)
        return false;
    size_t len = strnlen((const char *)text.data, text.len);
    const uint8_t *dash = memchr(text.data, '-', len);
    size_t ms_len = dash ? (size_t)(dash - text.data) : len;
    id->seq = missing_seq;
    if (whole)
        *whole = true;
    if (!number_parse(slice_from(text.data, ms_len), &id->ms))
        return false;
    if (!dash)
        return true;
    struct slice seq = slice_from(dash + 1, len - ms_len - 1);
    if (whole && slice_equal(seq, slice_str("*"))) {
        *whole = false;
        id->seq = 0;
        return true;
    }
    return number_parse(seq, &id->seq);
}

bool stream_id_parse(struct slice text, uint64_t missing_seq, struct xstream_id *id)
{
    return id_parse(text, missing_seq, id, NULL);
}

static bool id_reply(struct call *c, bool valid)
{
    if (!valid)
        reply_error(c->reply, "ERR Invalid stream ID specified as stream command argument");
    return valid;
}

bool arg_stream_id(struct call *c, struct slice text, struct xstream_id *id)
{
    return id_reply(c, id_parse(text, 0, id, NULL));
}

bool arg_stream_new_id(struct call *c, struct slice text, struct xstream_id *id, bool *whole)
{
    return id_reply(c, id_parse(text, 0, id, whole));
}

bool arg_stream_edge(struct call *c, struct slice text, uint64_t missing_seq, struct xstream_id *id)
{
    bool first = slice_equal_word(text, "-"), last = slice_equal_word(text, "+");
    if (first || last) {
        *id = first ? XSTREAM_ID_ZERO : XSTREAM_ID_MAX;
        return true;
    }
    return id_reply(c, id_parse(text, missing_seq, id, NULL));
}

/* The text behind "(": "-" and "+" stand for no id there. */
static bool is_exclusive(struct slice *text)
{
    if (text->len < 2 || text->data[0] != '(')
        return false;
    *text = slice_from(text->data + 1, text->len - 1);
    return true;
}

bool arg_stream_start(struct call *c, struct slice text, struct xstream_id *id)
{
    if (!is_exclusive(&text))
        return arg_stream_edge(c, text, 0, id);
    if (!arg_stream_id(c, text, id))
        return false;
    if (xstream_id_increment(id))
        return true;
    reply_error(c->reply, "ERR invalid start ID for the interval");
    return false;
}

bool arg_stream_end(struct call *c, struct slice text, struct xstream_id *id)
{
    if (!is_exclusive(&text))
        return arg_stream_edge(c, text, UINT64_MAX, id);
    if (!id_reply(c, id_parse(text, UINT64_MAX, id, NULL)))
        return false;
    if (xstream_id_decrement(id))
        return true;
    reply_error(c->reply, "ERR invalid end ID for the interval");
    return false;
}

/* ---- trimming ---- */

static bool trim_threshold(struct call *c, struct slice text, struct xstream_trim *trim)
{
    int64_t length;
    if (trim->by == XSTREAM_TRIM_ID)
        return arg_stream_id(c, text, &trim->id);
    if (!arg_i64(c, text, &length))
        return false;
    trim->length = (uint64_t)length;
    if (length >= 0)
        return true;
    reply_error(c->reply, "ERR The MAXLEN argument must be >= 0.");
    return false;
}

static bool trim_limit(struct call *c, struct slice text, struct stream_trim_args *t)
{
    int64_t limit;
    if (!arg_i64(c, text, &limit))
        return false;
    if (limit < 0) {
        reply_error(c->reply, "ERR The LIMIT argument must be >= 0.");
        return false;
    }
    t->trim.limit = (uint64_t)limit;
    return true;
}

bool stream_references_parse(struct slice word, enum stream_references *references)
{
    static const char *const words[] = {"keepref", "delref", "acked"};
    for (unsigned i = 0; i < count_of(words); i++) {
        if (slice_equal_word(word, words[i])) {
            *references = (enum stream_references)i;
            return true;
        }
    }
    return false;
}

enum stream_arg arg_stream_trim(struct call *c, uint32_t *at, struct stream_trim_args *t)
{
    struct slice word = c->argv[*at];
    uint32_t more = c->argc - 1 - *at;
    bool by_id = slice_equal_word(word, "minid");
    if (more > 0 && slice_equal_word(word, "limit")) {
        t->limit_at = ++*at;
        return trim_limit(c, c->argv[*at], t) ? STREAM_ARG_TAKEN : STREAM_ARG_WRONG;
    }
    if (more == 0 || (!by_id && !slice_equal_word(word, "maxlen"))) {
        if (t->references_given || !stream_references_parse(word, &t->references))
            return STREAM_ARG_OTHER;
        t->references_given = true;
        return STREAM_ARG_TAKEN;
    }
    if (t->trim.by != XSTREAM_TRIM_NONE) {
        reply_error(c->reply, "ERR syntax error, MAXLEN and MINID options at the same time are not "
                              "compatible");
        return STREAM_ARG_WRONG;
    }
    struct slice next = c->argv[*at + 1];
    t->trim.approx = more >= 2 && slice_equal(next, slice_str("~"));
    if (t->trim.approx || (more >= 2 && slice_equal(next, slice_str("="))))
        ++*at;
    t->trim.by = by_id ? XSTREAM_TRIM_ID : XSTREAM_TRIM_LENGTH;
    t->threshold_at = ++*at;
    return trim_threshold(c, c->argv[*at], &t->trim) ? STREAM_ARG_TAKEN : STREAM_ARG_WRONG;
}

/* Without LIMIT, a trim of whole nodes ends after a hundred of them. */
static uint64_t limit_by_default(struct call *c)
{
    int64_t entries = c->worker->config->stream_node_max_entries;
    if (entries <= 0)
        return 10000;
    return entries < 10000 ? 100 * (uint64_t)entries : 1000000;
}

bool arg_stream_trim_end(struct call *c, struct stream_trim_args *t, bool required)
{
    const char *error = NULL;
    if (t->trim.limit > 0 && t->trim.by == XSTREAM_TRIM_NONE)
        error = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy";
    else if (required && t->trim.by == XSTREAM_TRIM_NONE)
        error = "ERR syntax error, XTRIM must be called with MAXLEN or MINID";
    else if (t->limit_at && !t->trim.approx && !call_is_applied(c))
        error = "ERR syntax error, LIMIT cannot be used without the special ~ option";
    if (error) {
        reply_error(c->reply, error);
        return false;
    }
    /* A primary names exactly what it has trimmed, and leaves the words for the limit behind. */
    if (call_is_applied(c))
        t->trim.limit = 0;
    else if (!t->limit_at && t->trim.approx)
        t->trim.limit = limit_by_default(c);
    return true;
}

/* ---- replies ---- */

void reply_stream_id(struct reply *r, struct xstream_id id)
{
    char text[XSTREAM_ID_TEXT_SIZE];
    reply_bulk(r, xstream_id_text(text, id));
}

#define REPLY_RUN_COST WORK_LIMIT(16, 1) /* between two yield points */

/* Alternates between the names of the node's master entry and the entry's own values. */
static void reply_shared_fields(struct call *c, const struct xstream_entry *e)
{
    const uint8_t *names = e->shared_names, *values = e->items;
    /* The buffer of a muted reply may have been freed with its stream. */
    for (uint64_t left = e->field_count; left > 0 && !c->reply->muted;) {
        char number[NUMBER_TEXT_SIZE];
        struct reply_bulks bulks;
        const uint32_t cost_max = REPLY_RUN_COST;
        uint32_t cost = 0;
        reply_bulks_begin(&bulks, c->reply);
        for (; left > 0 && cost < cost_max; left--) {
            struct slice name = listpack_take(&names, number);
            reply_bulks_add(&bulks, name);
            struct slice value = listpack_take(&values, number);
            reply_bulks_add(&bulks, value);
            cost += work_cost(name.len + value.len);
        }
        reply_bulks_end(&bulks);
        call_pace(c, cost);
    }
}

static void reply_id_and_fields(struct call *c, const struct xstream_entry *e)
{
    reply_stream_id(c->reply, e->id);
    reply_array(c->reply, 2 * e->field_count);
    if (e->shared_names)
        reply_shared_fields(c, e);
    else
        reply_listpack(c, e->items, 2 * e->field_count);
}

void reply_stream_entry(struct call *c, const struct xstream_entry *e)
{
    reply_array(c->reply, 2);
    reply_id_and_fields(c, e);
}

void reply_stream_delivered(struct call *c, const struct xstream_entry *e,
                            const struct stream_delivery *before)
{
    reply_array(c->reply, 4);
    reply_id_and_fields(c, e);
    reply_i64(c->reply, before->idle_ms);
    reply_i64(c->reply, (int64_t)before->count);
}

uint64_t reply_stream_range(struct call *c, const struct xstream *s,
                            const struct stream_range *range)
{
    struct reply_deferred entries;
    struct xstream_iter it;
    struct xstream_entry e;
    struct pace pace = call_pacer(c);
    uint64_t count = 0;
    reply_defer_begin(c->reply, &entries);
    xstream_iter_init(&it, s, range->start, range->end, range->reverse);
    it.pace = &pace;
    while ((range->count == 0 || count < range->count) && xstream_iter_next(&it, &e)) {
        reply_stream_entry(c, &e);
        count++;
        if (!call_pace(c, 1))
            break;
    }
    reply_defer_end(c->reply, &entries, '*', count);
    return count;
}

void stream_change_failed(struct call *c, struct aggregate *a, const char *error)
{
    if (a->fresh)
        object_free(OBJ_STREAM, a->object);
    else
        ks_resized(c->ks, a->key,
                   (int64_t)xstream_mem_bytes(a->object) - (int64_t)a->mem_bytes_before);
    call_says_nothing(c);
    reply_error(c->reply, error);
}

/* ---- groups ---- */

static int text_len(struct slice text)
{
    return text.len < INT32_MAX ? (int)text.len : INT32_MAX;
}

void reply_no_group(struct call *c, struct slice key, struct slice group, const char *rest)
{
    reply_errorf(c->reply, "NOGROUP No such key '%.*s' or consumer group '%.*s'%s", text_len(key),
                 (const char *)key.data, text_len(group), (const char *)group.data, rest);
}

void reply_no_group_for_key(struct call *c, struct slice key, struct slice group)
{
    reply_errorf(c->reply, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                 text_len(group), (const char *)group.data, text_len(key), (const char *)key.data);
}

struct xstream_consumer *stream_consumer_get(struct call *c, struct aggregate *a,
                                             struct xstream_group *g, struct slice name)
{
    struct xstream_consumer *consumer = xstream_consumer_find(g, name);
    if (consumer) {
        /* With synchronous replication, an active consumer must not look idle after a failover.
         * One record per second is enough for that. */
        if (gate_replicates(c->worker) && consumer->seen_ms / 1000 != c->ks->now_ms / 1000)
            stream_says_seen(c, a->key, g, consumer);
        xstream_consumer_touch(a->object, g, consumer);
        consumer->seen_ms = c->ks->now_ms;
        return consumer;
    }
    consumer = xstream_consumer_new(a->object, g, name, c->ks->now_ms);
    if (consumer)
        call_notify(c, NOTIFY_STREAM, "xgroup-createconsumer", a->key);
    return consumer;
}

bool stream_consumer_visit(struct call *c, struct aggregate *a, struct xstream_group *g,
                           struct slice name)
{
    if (call_is_applied(c))
        return false;
    size_t before = g->consumers.count;
    const struct xstream_consumer *consumer = stream_consumer_get(c, a, g, name);
    if (g->consumers.count == before)
        return false;
    stream_says_consumer(c, a->key, g, consumer);
    return true;
}

bool stream_acknowledge(struct call *c, const struct aggregate *a, struct xstream_group *g,
                        struct xstream_id id)
{
    if (!xstream_nack_delete(a->object, g, id))
        return false;
    call_says(c, SAY("XACK"), a->key->name, slice_from(g->name, g->name_len), SAY_ID(id));
    return true;
}

bool stream_entry_is_needed(const struct xstream *s, struct xstream_id id, const struct pace *pace)
{
    for (struct ordered_pos at = ordered_map_first(&s->groups); at.leaf; at = ordered_next(at)) {
        const struct xstream_group *g = ordered_row(at)->value;
        pace_step(pace, 1);
        if (xstream_id_compare(id, g->last_id) > 0 || xstream_nack_find(g, id))
            return true;
    }
    return false;
}

struct slice stream_owner_name(const struct xstream_nack *nack)
{
    const struct xstream_consumer *consumer = nack->consumer;
    return consumer ? slice_from(consumer->name, consumer->name_len) : slice_str("");
}

/* ---- cost ---- */

/* So many elements of a listpack, walked over or replied, cost as much as one of work.h; a look at
 * a node, or the end of one, costs some. */
#define ELEMENTS_PER_COST 2
#define NODE_COST 4

/* Of the node's entries, up to so many live ones. */
static uint64_t node_cost(const uint8_t *lp, struct xstream_counts counts, uint64_t entries)
{
    uint64_t elements = listpack_count_up_to(lp);
    if (entries < counts.live && counts.deleted <= counts.live)
        elements = elements * entries / counts.live;
    return NODE_COST + elements / ELEMENTS_PER_COST;
}

/* Node by node, up to what is long anyway. */
uint64_t stream_range_cost(const struct xstream *s, const struct stream_range *range)
{
    uint64_t left = range->count > 0 ? range->count : UINT64_MAX, cost = 0;
    struct ordered_pos at =
        ordered_map_seek_back(&s->nodes, xstream_key(range->reverse ? range->end : range->start));
    if (s->coarse)
        return UINT64_MAX;
    if (!at.leaf && !range->reverse)
        at = ordered_map_first(&s->nodes);
    while (at.leaf && left > 0 && cost <= WORK_ELEMENTS_MAX) {
        const uint8_t *lp = ordered_row(at)->value;
        struct xstream_id id = xstream_key_id(ordered_row(at)->key);
        struct xstream_counts counts = xstream_node_counts(lp);
        if (!range->reverse && xstream_id_compare(id, range->end) > 0)
            break;
        cost += node_cost(lp, counts, left);
        left -= counts.live < left ? counts.live : left;
        if (range->reverse && xstream_id_compare(id, range->start) <= 0)
            break;
        at = range->reverse ? ordered_prev(at) : ordered_next(at);
    }
    return cost;
}

uint64_t stream_lookups_cost(const struct xstream *s, uint64_t count)
{
    return s->coarse || count > UINT32_MAX ? UINT64_MAX : count * STREAM_LOOKUP_COST;
}

uint64_t stream_trim_cost(const struct xstream *s, const struct xstream_trim *trim)
{
    uint64_t left = s->length > trim->length ? s->length - trim->length : 0, cost = 0;
    if (trim->by == XSTREAM_TRIM_NONE)
        return 0;
    if (s->coarse)
        return UINT64_MAX;
    for (struct ordered_pos at = ordered_map_first(&s->nodes); at.leaf && cost <= WORK_ELEMENTS_MAX;
         at = ordered_next(at), cost += NODE_COST) {
        const struct ordered_row *row = ordered_row(at);
        uint64_t live = xstream_node_counts(row->value).live;
        if (trim->by == XSTREAM_TRIM_ID
                ? xstream_id_compare(xstream_key_id(row->key), trim->id) >= 0
                : left == 0)
            break;
        left -= live < left ? live : left;
    }
    return cost;
}

uint64_t stream_add_cost(const struct xstream *s)
{
    if (!s->coarse)
        return 0;
    struct ordered_pos at = ordered_map_last(&s->nodes);
    return at.leaf ? xstream_node_counts(ordered_row(at)->value).fields : 0;
}
