/* XINFO: what a stream, its groups and its consumers are like. */
#include "families.h"
#include "stream_args.h"
#include "xstream_idmp.h"

static void pair_i64(struct call *c, const char *name, uint64_t value)
{
    reply_bulk_str(c->reply, name);
    reply_i64(c->reply, (int64_t)value);
}

static void pair_id(struct call *c, const char *name, struct xstream_id id)
{
    reply_bulk_str(c->reply, name);
    reply_stream_id(c->reply, id);
}

static void pair_name(struct call *c, const uint8_t *name, size_t len)
{
    reply_bulk_str(c->reply, "name");
    reply_bulk(c->reply, slice_from(name, len));
}

static void pair_progress(struct call *c, const struct xstream *s, const struct xstream_group *g)
{
    int64_t lag;
    reply_bulk_str(c->reply, "entries-read");
    if (g->entries_read == XSTREAM_READ_UNKNOWN)
        reply_null(c->reply);
    else
        reply_i64(c->reply, g->entries_read);
    reply_bulk_str(c->reply, "lag");
    if (xstream_group_lag(s, g, &lag))
        reply_i64(c->reply, lag);
    else
        reply_null(c->reply);
}

/* ---- XINFO STREAM ---- */

/* The first live entry from one end, or null. */
static void pair_edge(struct call *c, const char *name, const struct xstream *s, bool reverse)
{
    struct xstream_iter it;
    struct xstream_entry e;
    struct pace pace = call_pacer(c);
    reply_bulk_str(c->reply, name);
    xstream_iter_init(&it, s, XSTREAM_ID_ZERO, XSTREAM_ID_MAX, reverse);
    it.pace = &pace;
    if (xstream_iter_next(&it, &e))
        reply_stream_entry(c, &e);
    else
        reply_null(c->reply);
}

/* [id, consumer, delivered at, deliveries], or without the consumer when they are one's own. */
static void pair_pending(struct call *c, const struct ordered_map *pending, uint64_t count,
                         bool own)
{
    uint64_t most = count == 0 || count > pending->count ? pending->count : count;
    struct ordered_pos at = ordered_map_first(pending);
    reply_bulk_str(c->reply, "pending");
    reply_array(c->reply, most);
    for (uint64_t i = 0; i < most; i++, at = ordered_next(at)) {
        const struct xstream_nack *nack = ordered_row(at)->value;
        reply_array(c->reply, own ? 3 : 4);
        reply_stream_id(c->reply, xstream_key_id(ordered_row(at)->key));
        if (!own)
            reply_bulk(c->reply, stream_owner_name(nack));
        reply_i64(c->reply, nack->delivered_ms);
        reply_i64(c->reply, (int64_t)nack->deliveries);
        call_pace(c, 4);
    }
}

static void reply_full_group(struct call *c, const struct xstream *s, const struct xstream_group *g,
                             uint64_t count)
{
    reply_map(c->reply, g->released > 0 ? 8 : 7);
    pair_name(c, g->name, g->name_len);
    pair_id(c, "last-delivered-id", g->last_id);
    pair_progress(c, s, g);
    pair_i64(c, "pel-count", g->pending.count);
    if (g->released > 0)
        pair_i64(c, "nacked-count", g->released);
    pair_pending(c, &g->pending, count, false);
    reply_bulk_str(c->reply, "consumers");
    reply_array(c->reply, g->consumers.count);
    for (struct ordered_pos at = ordered_map_first(&g->consumers); at.leaf; at = ordered_next(at)) {
        const struct xstream_consumer *consumer = ordered_row(at)->value;
        reply_map(c->reply, 5);
        pair_name(c, consumer->name, consumer->name_len);
        pair_i64(c, "seen-time", (uint64_t)consumer->seen_ms);
        pair_i64(c, "active-time", (uint64_t)consumer->active_ms);
        pair_i64(c, "pel-count", consumer->pending.count);
        pair_pending(c, &consumer->pending, count, true);
        call_pace(c, 4);
    }
}

static void reply_full(struct call *c, const struct xstream *s, uint64_t count)
{
    struct stream_range all = {XSTREAM_ID_ZERO, XSTREAM_ID_MAX, count, false};
    reply_bulk_str(c->reply, "entries");
    reply_stream_range(c, s, &all);
    reply_bulk_str(c->reply, "groups");
    reply_array(c->reply, s->groups.count);
    for (struct ordered_pos at = ordered_map_first(&s->groups); at.leaf; at = ordered_next(at)) {
        reply_full_group(c, s, ordered_row(at)->value, count);
        call_pace(c, 4);
    }
}

static void reply_stream_info(struct call *c, const struct xstream *s, bool full)
{
    /* Client libraries for Redis 7 reject unknown fields, so only a stream that uses a feature of
     * Redis 8 reports it. The same applies to nacked-count. */
    bool idmp = xstream_uses_idmp(s);
    reply_map(c->reply, (full ? 9u : 10u) + (idmp ? 6u : 0u));
    pair_i64(c, "length", s->length);
    pair_i64(c, "radix-tree-keys", s->nodes.count);
    pair_i64(c, "radix-tree-nodes", s->nodes.count + 1);
    pair_id(c, "last-generated-id", s->last_id);
    pair_id(c, "max-deleted-entry-id", s->max_deleted_id);
    pair_i64(c, "entries-added", s->entries_added);
    pair_id(c, "recorded-first-entry-id", s->first_id);
    if (!idmp)
        return;
    pair_i64(c, "idmp-duration", s->idmp->duration_s);
    pair_i64(c, "idmp-maxsize", s->idmp->maxsize);
    pair_i64(c, "pids-tracked", s->idmp->producers.count);
    pair_i64(c, "iids-tracked", s->idmp->by_time.count);
    pair_i64(c, "iids-added", s->idmp->added);
    pair_i64(c, "iids-duplicates", s->idmp->duplicates);
}

/* How much a full report shows, in elements. */
static uint64_t full_cost(const struct xstream *s, uint64_t count)
{
    struct stream_range all = {XSTREAM_ID_ZERO, XSTREAM_ID_MAX, count, false};
    uint64_t cost = stream_range_cost(s, &all);
    for (struct ordered_pos at = ordered_map_first(&s->groups);
         at.leaf && cost <= WORK_ELEMENTS_MAX; at = ordered_next(at)) {
        const struct xstream_group *g = ordered_row(at)->value;
        uint64_t pending = 2 * (uint64_t)g->pending.count;
        uint64_t shown = count * (1 + (uint64_t)g->consumers.count);
        cost += 4 * (1 + (uint64_t)g->consumers.count +
                     (count > 0 && count < UINT32_MAX && shown < pending ? shown : pending));
    }
    return cost;
}

/* FULL [COUNT n]. False: an error was replied. */
static bool parse_full(struct call *c, bool *full, int64_t *count)
{
    *full = c->argc > 3;
    if (!*full)
        return true;
    bool counted = c->argc == 6 && slice_equal_word(c->argv[4], "count");
    if ((c->argc != 4 && !counted) || !slice_equal_word(c->argv[3], "full")) {
        command_reply_unknown_sub(c);
        return false;
    }
    if (counted && !arg_i64(c, c->argv[5], count))
        return false;
    if (*count < 0)
        *count = 10;
    return true;
}

/* The stream of the command's key. False: an error was replied. */
static bool stream_get(struct call *c, struct aggregate *a)
{
    if (!aggregate_find(c, &c->keys[0], OBJ_STREAM, a))
        return false;
    if (!a->object)
        reply_error(c->reply, REPLY_NO_KEY);
    return a->object;
}

void cmd_xinfo_stream(struct call *c)
{
    struct aggregate a;
    bool full;
    int64_t count = 10;
    if (!stream_get(c, &a) || !parse_full(c, &full, &count))
        return;
    const struct xstream *s = a.object;
    uint64_t cost = full ? full_cost(s, (uint64_t)count) : stream_lookups_cost(s, 2);
    if (call_is_long(c, cost))
        return;
    reply_stream_info(c, s, full);
    if (full) {
        reply_full(c, s, (uint64_t)count);
        return;
    }
    pair_i64(c, "groups", s->groups.count);
    pair_edge(c, "first-entry", s, false);
    pair_edge(c, "last-entry", s, true);
}

/* ---- XINFO GROUPS, CONSUMERS ---- */

void cmd_xinfo_groups(struct call *c)
{
    struct aggregate a;
    if (!stream_get(c, &a))
        return;
    const struct xstream *s = a.object;
    if (call_is_long(c, 4 * (uint64_t)s->groups.count))
        return;
    reply_array(c->reply, s->groups.count);
    for (struct ordered_pos at = ordered_map_first(&s->groups); at.leaf; at = ordered_next(at)) {
        const struct xstream_group *g = ordered_row(at)->value;
        reply_map(c->reply, 6);
        pair_name(c, g->name, g->name_len);
        pair_i64(c, "consumers", g->consumers.count);
        pair_i64(c, "pending", g->pending.count);
        pair_id(c, "last-delivered-id", g->last_id);
        pair_progress(c, s, g);
        call_pace(c, 4);
    }
}

static uint64_t elapsed_ms(const struct call *c, int64_t since_ms)
{
    return since_ms < c->ks->now_ms ? (uint64_t)c->ks->now_ms - (uint64_t)since_ms : 0;
}

void cmd_xinfo_consumers(struct call *c)
{
    struct aggregate a;
    if (!stream_get(c, &a))
        return;
    const struct xstream_group *g = xstream_group_find(a.object, c->argv[3]);
    if (!g) {
        reply_no_group_for_key(c, c->keys[0].name, c->argv[3]);
        return;
    }
    if (call_is_long(c, 4 * (uint64_t)g->consumers.count))
        return;
    reply_array(c->reply, g->consumers.count);
    for (struct ordered_pos at = ordered_map_first(&g->consumers); at.leaf; at = ordered_next(at)) {
        const struct xstream_consumer *consumer = ordered_row(at)->value;
        reply_map(c->reply, 4);
        pair_name(c, consumer->name, consumer->name_len);
        pair_i64(c, "pending", consumer->pending.count);
        pair_i64(c, "idle", elapsed_ms(c, consumer->seen_ms));
        pair_i64(c, "inactive",
                 consumer->active_ms == -1 ? (uint64_t)-1 : elapsed_ms(c, consumer->active_ms));
        call_pace(c, 4);
    }
}

void cmd_xinfo_help(struct call *c)
{
    static const char *const lines[] = {
        "CONSUMERS <key> <group>",
        "    List the consumers of the group.",
        "GROUPS <key>",
        "    List the consumer groups of the stream.",
        "STREAM <key> [FULL [COUNT <count>]",
        "    Return details of the stream. FULL adds its groups, its consumers, and the first",
        "    <count> entries and pending entries (default: 10, 0: all).",
        NULL};
    command_reply_help(c, lines);
}
