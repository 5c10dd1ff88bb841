/* SORT and SORT_RO: see sort.h. */
#include "gate.h"
#include "sort.h"
#include <stdlib.h>
#include "aggregate.h"
#include "check.h"
#include "claim.h"
#include "cluster_view.h"
#include "deferred_messages.h"
#include "families.h"
#include "field_expiry.h"
#include "hash.h"
#include "keyhash.h"
#include "list.h"
#include "propagate_stored.h"
#include "quicklist_cost.h"
#include "set.h"
#include "string_value.h"
#include "zset.h"

/* Bytes that have no place of their own: integers of compact encodings as text, large strings in
 * one piece. */
struct text_block {
    struct text_block *next;
    size_t used, size;
    uint8_t bytes[];
};
#define TEXT_BLOCK_BYTES 16000

/* What a look at another key costs, in elements. */
#define LOOK_COST 4

/* One SORT at work. */
struct sorting {
    struct call *call;
    struct sort sort;
    enum obj_type type;
    const void *source; /* NULL: the key is absent */
    size_t source_count;
    struct sort_item *items;
    struct sort_row *order;
    size_t count;       /* of items */
    size_t integers;    /* of them whose rows got their keys while loading */
    size_t first, last; /* of them that are asked for, last excluded */
    bool not_a_number;
    bool no_memory;
    bool unportable;      /* a weight: number_is_portable() */
    bool has_tie;         /* only for STORE: weights_have_tie() */
    bool read_field_ttls; /* a pattern has named a hash that has fields with a TTL */
    uint64_t log_bytes;   /* about what the stored result would take in the replication log */
    struct text_block *texts;
    uint8_t *name; /* of the key that a pattern gives */
    size_t name_size;
    uint64_t compression_cost; /* of the stored result so far */
    uint32_t cost;             /* since the last yield point */
};

static inline void sorting_pace(struct sorting *w, uint32_t cost)
{
    w->cost += cost;
    if (w->cost >= SORT_PACE_COST) {
        call_pace(w->call, w->cost);
        w->cost = 0;
    }
}

/* Returns room for len bytes after the used part of w->texts, or NULL when out of memory. */
static inline uint8_t *text_room(struct sorting *w, size_t len)
{
    struct text_block *block = w->texts;
    if (likely_true(block && block->size - block->used >= len))
        return block->bytes + block->used;
    size_t size = len > TEXT_BLOCK_BYTES ? len : TEXT_BLOCK_BYTES;
    block = malloc(sizeof(*block) + size);
    if (!block) {
        w->no_memory = true;
        return NULL;
    }
    *block = (struct text_block){.next = w->texts, .size = size};
    w->texts = block;
    return block->bytes;
}

static struct slice text_keep(struct sorting *w, struct slice text)
{
    uint8_t *at = text_room(w, text.len);
    if (!at)
        return slice_from("", 0);
    w->texts->used += text.len;
    return slice_from(memcpy(at, text.data, text.len), text.len);
}

static bool lies_in(struct slice value, const char *text)
{
    return value.data == (const uint8_t *)text;
}

/* ---- other keys ---- */

/* What a pattern gives for an element. */
struct found {
    const struct entry *string; /* a string's entry */
    struct slice value;         /* else this; data NULL: nothing */
    char text[NUMBER_TEXT_SIZE];
};

static bool name_make(struct sorting *w, const struct sort_pattern *p, struct slice element,
                      struct slice *name)
{
    // NOLINTNEXTLINE(*CallAndMessage): items_load() has set every item
    size_t len = sort_pattern_name(p, element, w->name, w->name_size);
    if (len > w->name_size) {
        uint8_t *larger = realloc(w->name, len);
        if (!larger) {
            w->no_memory = true;
            return false;
        }
        w->name = larger;
        w->name_size = len;
        sort_pattern_name(p, element, w->name, len);
    }
    *name = slice_from(len > 0 ? w->name : (const uint8_t *)"", len);
    return true;
}

static struct found look_up(struct sorting *w, const struct sort_pattern *p, struct slice element)
{
    struct found f = {.string = NULL};
    struct slice name;
    if (p->kind == PATTERN_SELF)
        f.value = element;
    if (p->kind < PATTERN_STRING || !name_make(w, p, element, &name))
        return f;
    struct key key = call_key(w->call, name);
    const struct entry *e = call_may_read_key(w->call, &key) ? ks_find(w->call->ks, &key, 0) : NULL;
    if (!e)
        return f;
    if (gate_holds(w->call->worker) && entry_type(e) == OBJ_HASH)
        gate_reads_hash(w->call->worker, &key, entry_object(e));
    if (p->kind == PATTERN_STRING && entry_type(e) == OBJ_STRING)
        f.string = e;
    if (p->kind == PATTERN_HASH && entry_type(e) == OBJ_HASH) {
        w->read_field_ttls |= hash_has_times(entry_object(e));
        hash_get_seen(entry_object(e), hash_now(w->call), p->field, &f.value, f.text);
    }
    if (lies_in(f.value, f.text))
        f.value = text_keep(w, f.value);
    return f;
}

/* In one piece, for as long as the sorting lasts; data NULL: nothing. */
static struct slice found_bytes(struct sorting *w, const struct found *f)
{
    if (!f->string)
        return f->value;
    if (!entry_big(f->string))
        return entry_string(f->string);
    struct slice flat;
    uint8_t *owned;
    if (!string_flat(f->string, &flat, &owned)) {
        w->no_memory = true;
        return slice_from("", 0);
    }
    flat = text_keep(w, flat);
    free(owned);
    return flat;
}

/* ---- loading ---- */

static inline void row_add(struct sorting *w, struct slice value, uint64_t key)
{
    struct sort_item *item = &w->items[w->count];
    w->order[w->count++] = (struct sort_row){key, item};
    *item = (struct sort_item){.value = value};
    sorting_pace(w, 1);
}

static inline void item_add(struct sorting *w, struct slice value, const char *text)
{
    if (text && lies_in(value, text))
        value = text_keep(w, value);
    row_add(w, value, SORT_KEY_UNKNOWN);
}

/* Adds an element that is stored as an integer, so that its text need not be parsed. */
static inline void integer_add(struct sorting *w, int64_t integer)
{
    char *text = (char *)text_room(w, NUMBER_TEXT_SIZE);
    if (!text)
        return;
    size_t len = format_i64(text, integer);
    w->texts->used += len;
    w->integers++;
    row_add(w, slice_from(text, len), sort_number_key((double)integer));
}

/* Without an order of its own DESC is the way back. */
static bool goes_back(const struct sorting *w)
{
    return w->sort.keep_order && w->sort.descending;
}

static void load_list(struct sorting *w, size_t first, size_t end)
{
    char text[NUMBER_TEXT_SIZE];
    struct list_view view;
    const struct quicklist *q = list_elements(w->source, &view);
    bool back = goes_back(w);
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct quicklist_pos at =
        quicklist_read(q, back ? -(int64_t)first - 1 : (int64_t)first, buffer);
    for (size_t left = end - first; left > 0 && !w->no_memory;
         left--, at = back ? quicklist_prev(at) : quicklist_next(at)) {
        int64_t integer;
        if (at.p && listpack_get_i64(at.p, &integer)) {
            integer_add(w, integer);
            continue;
        }
        struct slice value = quicklist_get(at, text);
        if (at.node->compressed_bytes) {
            value = text_keep(w, value);
            call_pace(w->call, 1 + quicklist_expansion_cost(value.len));
        }
        item_add(w, value, text);
    }
}

static void load_set(struct sorting *w)
{
    struct set_iter it;
    struct slice member;
    set_iter_init(&it, w->source);
    while (set_iter_next(&it, &member))
        item_add(w, member, it.text);
}

static void load_zset(struct sorting *w, size_t first, size_t end)
{
    struct zset_iter it;
    struct zset_item item;
    bool back = goes_back(w);
    zset_iter_init(&it, w->source, back ? w->source_count - 1 - first : first, back);
    it.skips_scores = true;
    for (size_t i = first; i < end && zset_iter_next(&it, &item); i++)
        item_add(w, item.member, item.text);
}

/* Which elements are asked for. */
static void limit_resolve(struct sorting *w)
{
    const struct sort *s = &w->sort;
    size_t total = w->source_count;
    w->first = s->first < 0 ? 0 : (uint64_t)s->first > total ? total : (size_t)s->first;
    w->last = total;
    if (s->count >= 0 && (uint64_t)s->count < total - w->first)
        w->last = w->first + (size_t)s->count;
}

/* Of a list or sorted set that keeps its order, only the requested elements are loaded. */
static bool loads_part(const struct sorting *w)
{
    return w->sort.keep_order && w->type != OBJ_SET;
}

static uint64_t items_cost(const struct sorting *w)
{
    struct list_view view;
    bool part = loads_part(w);
    size_t first = part ? w->first : 0, end = part ? w->last : w->source_count;
    if (!w->source || w->type != OBJ_LIST)
        return 2 * (end - first);
    const struct quicklist *q = list_elements(w->source, &view);
    size_t lowest = goes_back(w) ? q->count - end : first;
    /* A list is walked from its end. */
    return 2 * end + quicklist_range_cost(q, lowest, end - first, WORK_ELEMENTS_MAX);
}

/* Returns false when out of memory. */
static bool items_load(struct sorting *w)
{
    bool part = loads_part(w);
    size_t first = part ? w->first : 0, end = part ? w->last : w->source_count;
    w->items = malloc((end - first + 1) * sizeof(*w->items));
    w->order = malloc((end - first + 1) * sizeof(*w->order));
    if (!w->items || !w->order)
        return false;
    if (first == end)
        return true;
    if (w->type == OBJ_LIST)
        load_list(w, first, end);
    else if (w->type == OBJ_SET)
        load_set(w);
    else
        load_zset(w, first, end);
    if (part) {
        w->last -= w->first;
        w->first = 0;
    }
    return !w->no_memory;
}

/* by.data is NULL for a missing weight, which counts as 0. */
static uint64_t weight_key(struct sorting *w, struct slice by)
{
    double score = 0;
    if (by.data && !sort_score(by, &score))
        w->not_a_number = true;
    else if (by.data && w->sort.store)
        w->unportable |= !number_is_portable(by);
    return sort_number_key(score);
}

/* What each item is compared by. */
static void items_weigh(struct sorting *w)
{
    const struct sort *s = &w->sort;
    if (!s->by_pattern && (s->alpha || w->integers == w->count))
        return;
    for (size_t i = 0; i < w->count; i++) {
        // NOLINTNEXTLINE(*ArrayBound): items_load() has loaded w->count items
        struct slice by = w->items[i].value;
        if (s->by_pattern) {
            struct found f = look_up(w, &s->by, by);
            by = w->items[i].by = found_bytes(w, &f);
        }
        // NOLINTNEXTLINE(*UndefinedBinaryOperatorResult): it has also set their keys
        if (!s->alpha && (s->by_pattern || w->order[i].key == SORT_KEY_UNKNOWN))
            w->order[i].key = weight_key(w, by);
        sorting_pace(w, s->by_pattern ? LOOK_COST : 1);
    }
}

/* ---- results ---- */

static void reply_found(struct sorting *w, const struct sort_pattern *p, struct slice element)
{
    struct reply *r = w->call->reply;
    struct found f = look_up(w, p, element);
    if (f.string)
        string_reply(w->call, f.string);
    else if (f.value.data)
        reply_bulk(r, f.value);
    else
        reply_null(r);
}

static void reply_values(struct sorting *w)
{
    for (size_t i = w->first; i < w->last;) {
        struct reply_bulks bulks;
        uint32_t cost = 0;
        reply_bulks_begin(&bulks, w->call->reply);
        for (; i < w->last && cost < SORT_PACE_COST; i++) {
            reply_bulks_add(&bulks, w->order[i].item->value);
            cost += work_cost(w->order[i].item->value.len);
        }
        reply_bulks_end(&bulks);
        if (!call_pace(w->call, cost))
            return;
    }
}

static void reply_items(struct sorting *w)
{
    const struct sort *s = &w->sort;
    uint64_t each = s->get_count > 0 ? s->get_count : 1;
    reply_array(w->call->reply, (w->last - w->first) * each);
    if (s->get_count == 0) {
        reply_values(w);
        return;
    }
    for (size_t i = w->first; i < w->last; i++) {
        struct slice value = w->order[i].item->value;
        for (uint32_t g = 0; g < s->get_count; g++)
            reply_found(w, &s->get[g], value);
        if (!call_pace(w->call, work_cost(value.len) + s->get_count * LOOK_COST))
            return;
    }
}

static void result_push(struct sorting *w, struct list *result, struct slice value)
{
    struct type_limits limits = call_type_limits(w->call);
    quicklist_set_depth(&result->elements, limits.list_compress_depth);
    if (!value.data)
        value = slice_from("", 0);
    w->log_bytes += value.len + sizeof("$1000\r\n\r\n");
    if (limits.list_compress_depth && value.len <= QUICKLIST_BUFFER_BYTES) {
        uint32_t cost = (uint32_t)(value.len / QUICKLIST_BYTES_PER_COST);
        w->compression_cost += cost;
        if (call_is_deferred(w->call) || call_is_long(w->call, w->compression_cost))
            return;
        call_pace(w->call, cost);
    }
    if (!quicklist_push(&result->elements, value, false, limits.list_listpack_size))
        w->no_memory = true;
    call_pace(w->call, work_cost(value.len));
}

/* Returns true if different elements of the sorted rows have equal ALPHA weights. Their order then
 * depends on the internal order of a set, and on the sort algorithm, which is not stable in Redis
 * and Valkey. Numeric ties are broken by the elements. */
static bool weights_have_tie(struct sorting *w)
{
    if (!w->sort.alpha || !w->sort.by_pattern)
        return false;
    for (size_t i = 1; i < w->count; i++) {
        const struct sort_item *a = w->order[i - 1].item, *b = w->order[i].item;
        if (slice_equal(a->by, b->by) && !slice_equal(a->value, b->value))
            return true;
        sorting_pace(w, work_cost(a->by.len + a->value.len));
    }
    return false;
}

/* Returns true if a replica cannot repeat the command and needs its result instead. */
static bool result_is_propagated(const struct sorting *w)
{
    const struct call *c = w->call;
    const struct sort *s = &w->sort;
    /* Expired fields were skipped, not deleted. Later servers would reject such a weight. */
    if (w->read_field_ttls || w->unportable)
        return true;
    /* slotwire nodes break ties alike, except by the internal order of a set. */
    if (w->has_tie && (w->type == OBJ_SET || result_fits_replicas(c, w->log_bytes)))
        return true;
    /* A Redis 7.0 replica in a cluster would reject the patterns. */
    return c->worker->node->cluster && (s->get_count > 0 || sort_reads_any_key(c->argv, c->argc));
}

static void store_items(struct sorting *w)
{
    struct call *c = w->call;
    const struct sort *s = &w->sort;
    struct list *result = list_new();
    for (size_t i = w->first; result && i < w->last && !w->no_memory; i++) {
        struct slice value = w->order[i].item->value;
        if (s->get_count == 0)
            result_push(w, result, value);
        for (uint32_t g = 0; g < s->get_count && !w->no_memory; g++) {
            struct found f = look_up(w, &s->get[g], value);
            result_push(w, result, found_bytes(w, &f));
            call_pace(c, LOOK_COST);
        }
    }
    if (!result || w->no_memory) {
        if (result)
            call_object_free(c, OBJ_LIST, result);
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    if (call_is_deferred(c)) {
        call_object_free(c, OBJ_LIST, result);
        return;
    }
    int64_t count = (int64_t)list_count(result);
    const struct key *destination = &c->keys[c->key_count - 1];
    list_encoding_select(result, call_type_limits(c).list_listpack_size);
    if (!aggregate_store_event(c, destination, OBJ_LIST, result, "sortstore"))
        return;
    reply_i64(c->reply, count);
    if (result_is_propagated(w))
        propagate_stored(c, destination);
}

/* ---- slot migration ---- */

static bool slot_is_moving(const struct call *c)
{
    struct cluster_shared *cluster = c->worker->node->cluster;
    const struct cluster_view *view = cluster ? cluster_view_get(cluster) : NULL;
    if (!view || call_is_applied(c))
        return false;
    unsigned entry = cluster_view_entry(view, key_slot(c->argv[1]));
    return entry & (CLUSTER_VIEW_MIGRATING | CLUSTER_VIEW_IMPORTING);
}

static bool name_is_missing(struct sorting *w, const struct sort_pattern *p, struct slice element)
{
    struct slice name;
    if (p->kind < PATTERN_STRING || !name_make(w, p, element, &name))
        return false;
    struct key key = call_key(w->call, name);
    call_pace(w->call, LOOK_COST);
    return call_may_read_key(w->call, &key) &&
           !ks_find(w->call->ks, &key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
}

/* Returns true if a key that the patterns name may be on the other node of a slot migration. */
static bool names_may_have_moved(struct sorting *w)
{
    const struct sort *s = &w->sort;
    if (!slot_is_moving(w->call))
        return false;
    bool missing = false;
    for (size_t i = 0; i < w->count && !missing; i++) {
        // NOLINTNEXTLINE(*ArrayBound): items_load() has loaded w->count items
        missing = s->by_pattern && name_is_missing(w, &s->by, w->items[i].value);
        for (uint32_t g = 0; g < s->get_count && !missing; g++)
            missing = name_is_missing(w, &s->get[g], w->items[i].value);
    }
    return missing && !call_is_deferred(w->call);
}

/* ---- the command ---- */

/* Redis turns the sorted set that it sorts into a skiplist for good: an encoding that can be seen.
 * Not while others are in the middle of reading it. Returns false if the calling script must first
 * restart with the whole keyspace, because its rollback would not restore the encoding. */
static bool zset_unpack(struct call *c, struct zset *z)
{
    const struct key *key = &c->keys[0];
    if (zset_encoding(z) == ENC_SKIPLIST || zset_count(z) > WORK_ELEMENTS_MAX)
        return true;
    const struct deferred_messages *undoable = c->worker->exec->deferred;
    if (undoable && !undoable->has_changed(undoable->arg, key)) {
        call_restart(c);
        return false;
    }
    bool held = ks_holds(c->ks, key->slot);
    if (!held)
        ks_lock(c->ks, key->slot);
    int64_t before = (int64_t)zset_mem_bytes(z);
    if (ks_claim_allows(c->ks, key, true) && zset_convert(z))
        ks_converted(c->ks, key, zset_encoding(z), (int64_t)zset_mem_bytes(z) - before);
    if (!held)
        ks_unlock(c->ks, key->slot);
    return true;
}

/* Returns false after an error reply, or if the call is deferred. */
static bool source_find(struct sorting *w, unsigned flags)
{
    struct call *c = w->call;
    const struct entry *e = ks_find(c->ks, &c->keys[0], flags);
    if (!e)
        return true;
    w->type = entry_type(e);
    if (w->type != OBJ_LIST && w->type != OBJ_SET && w->type != OBJ_ZSET) {
        reply_error(c->reply, REPLY_WRONG_TYPE);
        return false;
    }
    if (w->type == OBJ_ZSET && !zset_unpack(c, entry_object(e)))
        return false;
    w->source = entry_object(e);
    w->source_count = object_count(w->type, w->source);
    return true;
}

static void sort_run(struct sorting *w)
{
    struct call *c = w->call;
    if (!items_load(w)) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    if (names_may_have_moved(w)) {
        reply_error(c->reply, "TRYAGAIN Multiple keys request during rehashing of slot");
        return;
    }
    if (!w->sort.keep_order) {
        items_weigh(w);
        w->no_memory |= !w->not_a_number && !sort_order(c, &w->sort, w->order, w->count);
        w->has_tie = w->sort.store && !w->no_memory && weights_have_tie(w);
    }
    if (w->no_memory)
        reply_error(c->reply, REPLY_OOM);
    else if (w->not_a_number)
        reply_error(c->reply, "ERR One or more scores can't be converted into double");
    else if (w->sort.store)
        store_items(w);
    else
        reply_items(w);
}

/* ---- the first of two runs ---- */

static bool name_found(struct sorting *w, const struct sort_pattern *p, struct slice element)
{
    struct slice name;
    if (p->kind < PATTERN_STRING)
        return true;
    if (!name_make(w, p, element, &name))
        return false;
    struct key key = call_key(w->call, name);
    return call_find_key(w->call, &key);
}

/* False: there are too many, or no memory. */
static bool names_find(struct sorting *w)
{
    const struct sort *s = &w->sort;
    bool fits = w->last - w->first <= KS_LOCK_MANY_MAX && items_load(w);
    call_find_begin(w->call);
    for (size_t i = 0; i < w->count && fits; i++) {
        struct slice element = w->items[i].value;
        fits = !s->by_pattern || name_found(w, &s->by, element);
        for (uint32_t g = 0; g < s->get_count && fits; g++)
            fits = name_found(w, &s->get[g], element);
    }
    return fits;
}

static void sorting_free(struct sorting *w)
{
    while (w->texts) {
        struct text_block *block = w->texts;
        w->texts = block->next;
        free(block);
        call_pace(w->call, 1);
    }
    free(w->items);
    free(w->order);
    free(w->name);
    free(w->sort.get);
}

static void sort_command(struct call *c, bool read_only)
{
    struct sorting w = {.call = c};
    bool first = call_must_find(c) && sort_reads_any_key(c->argv, c->argc);
    if (sort_parse(c, read_only, &w.sort) && source_find(&w, first ? KS_READ_NO_STATS : 0)) {
        /* The elements of a set have no order that could be kept in a list, or that a script
         * could rely on. */
        if (w.sort.keep_order && w.type == OBJ_SET && (w.sort.store || call_is_of_script(c))) {
            w.sort.keep_order = w.sort.by_pattern = false;
            w.sort.alpha = true;
        }
        limit_resolve(&w);
        bool is_long = call_is_long(c, items_cost(&w));
        if (!is_long && !first)
            sort_run(&w);
        else if (!is_long && !names_find(&w))
            call_is_long(c, UINT64_MAX);
    }
    sorting_free(&w);
}

void cmd_sort(struct call *c)
{
    sort_command(c, false);
}

void cmd_sort_ro(struct call *c)
{
    sort_command(c, true);
}
