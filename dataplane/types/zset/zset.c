#include "zset.h"
#include <math.h>
#include <stdlib.h>
#include "check.h"
#include "frozen_hooks.h"
#include "keyhash.h"
#include "reserve.h"
#include "undo_log.h"
#include "zset_compact.h"

/* ---- the table ---- */

static struct zset_table *table_new(void)
{
    struct zset_table *t = malloc(sizeof(*t));
    if (!t)
        return NULL;
    skiplist_init(&t->order);
    t->scores = dict_new(true);
    if (!t->scores) {
        free(t);
        return NULL;
    }
    return t;
}

static bool table_free_some(struct zset_table *t, uint32_t budget)
{
    /* One call may end the first structure and begin the second. */
    uint32_t half = budget - budget / 2;
    if (!skiplist_free_some(&t->order, half) || !dict_free_some(t->scores, half))
        return false;
    free(t);
    return true;
}

static struct slice score_bytes(const double *score)
{
    return slice_from(score, sizeof(*score));
}

static double score_stored(const struct dict_item *item)
{
    double score;
    CHECK_DEBUG(item->value.len == sizeof(score));
    memcpy(&score, item->value.data, sizeof(score));
    return score;
}

/* member: not there yet. False: no memory. */
static bool table_insert(struct zset_table *t, struct slice member, double score)
{
    struct dict_item item;
    CHECK(member.len <= DICT_SLICE_MAX);
    /* The height of a tower comes from the secret hash, so that no client can choose it. */
    struct skiplist_node *n = skiplist_node_new(skiplist_height(key_hash(member)));
    if (!n)
        return false;
    enum dict_result result = dict_put_item(t->scores, member, score_bytes(&score), &item);
    if (result == DICT_NO_MEMORY) {
        free(n);
        return false;
    }
    CHECK(result == DICT_ADDED);
    n->score = score;
    n->member = item.key.data;
    n->member_len = (uint32_t)item.key.len;
    skiplist_insert(&t->order, n);
    return true;
}

static void table_move(struct zset_table *t, struct slice member, double from, double to)
{
    skiplist_move(&t->order, from, member, to);
    CHECK(dict_put(t->scores, member, score_bytes(&to)) == DICT_UPDATED);
}

/* The node was taken out of the list. */
static void table_drop(struct zset_table *t, struct skiplist_node *n)
{
    CHECK(dict_delete(t->scores, skiplist_member(n)));
    free(n);
}

static void frozen_table_remove(struct zset_table *t, double score, struct slice member)
{
    frozen_element_begin(dict_mark(t->scores), member, FROZEN_REMOVE);
    table_drop(t, skiplist_take(&t->order, score, member));
    frozen_unlock(dict_mark(t->scores));
}

/* ---- the set ---- */

static bool is_compact(const struct zset *z)
{
    return container_get(z).form == FORM_LISTPACK;
}

struct zset *zset_new(void)
{
    uint8_t *lp = listpack_new();
    struct zset *z = lp ? container_new(lp, FORM_LISTPACK) : NULL;
    if (!z)
        free(lp);
    return z;
}

bool zset_free_some(struct zset *z, uint32_t budget)
{
    struct container *c = container_allocated(z);
    if (!c)
        return true;
    if (is_compact(z))
        free(c->body);
    else if (!table_free_some(c->body, budget))
        return false;
    free(c);
    return true;
}

void zset_free(struct zset *z)
{
    CHECK(zset_free_some(z, UINT32_MAX));
}

enum obj_encoding zset_encoding(const struct zset *z)
{
    return is_compact(z) ? ENC_LISTPACK : ENC_SKIPLIST;
}

size_t zset_count(const struct zset *z)
{
    if (is_compact(z))
        return listpack_count(zset_body(z)) / 2;
    const struct zset_table *t = zset_body(z);
    return t->order.count;
}

static size_t table_mem_bytes(const struct zset_table *t)
{
    return mem_class_bytes(sizeof(*t)) + dict_mem_bytes(t->scores) + t->order.mem_bytes;
}

size_t zset_mem_bytes(const struct zset *z)
{
    const struct container *c = container_allocated(z);
    if (!c)
        return 0;
    size_t body = is_compact(z) ? listpack_mem_bytes(c->body) : table_mem_bytes(c->body);
    return mem_class_bytes(sizeof(*c)) + body;
}

/* A table with all members of z, or NULL. */
static struct zset_table *members_to_table(const struct zset *z, const struct pace *pace)
{
    struct zset_table *t = table_new();
    struct zset_iter it;
    struct zset_item item;
    if (!t)
        return NULL;
    zset_iter_init(&it, z, 0, false);
    while (zset_iter_next(&it, &item)) {
        if (!table_insert(t, item.member, item.score)) {
            CHECK(table_free_some(t, UINT32_MAX));
            return NULL;
        }
        pace_step(pace, 2);
    }
    return t;
}

bool zset_convert(struct zset *z)
{
    if (!is_compact(z))
        return true;
    struct zset_table *t = members_to_table(z, NULL);
    if (t && container_replace(z, t, FORM_TABLE))
        return true;
    if (t)
        CHECK(table_free_some(t, UINT32_MAX));
    return false;
}

/* Elements freed between two steps. */
#define PACK_PIECE 128

/* NULL: no memory, or a member is too long. */
static uint8_t *members_to_listpack(const struct zset *z, const struct type_limits *limits,
                                    const struct pace *pace)
{
    uint8_t *lp = listpack_new();
    struct zset_iter it;
    struct zset_item item;
    bool done = lp;
    zset_iter_init(&it, z, 0, false);
    while (done && zset_iter_next(&it, &item)) {
        done = item.member.len <= (uint64_t)limits->zset_listpack_value_bytes &&
               listpack_fits(lp, compact_pair_bytes(item.member)) &&
               compact_append(&lp, item.member, item.score);
        pace_step(pace, 1);
    }
    if (done)
        return lp;
    free(lp);
    return NULL;
}

void zset_pack(struct zset *z, const struct type_limits *limits, const struct pace *pace)
{
    if (is_compact(z) || zset_count(z) > (uint64_t)limits->zset_listpack_entries)
        return;
    uint8_t *lp = members_to_listpack(z, limits, pace);
    if (!lp)
        return;
    while (!table_free_some(zset_body(z), PACK_PIECE))
        pace_step(pace, PACK_PIECE);
    container_body_set(z, lp);
    container_form_set(z, FORM_LISTPACK);
}

struct zset *zset_copy(const struct zset *z, const struct pace *pace)
{
    struct container *copy = container_new(NULL, container_get(z).form);
    if (!copy)
        return NULL;
    copy->body = is_compact(z) ? (void *)listpack_copy(zset_body(z)) : members_to_table(z, pace);
    if (!copy->body) {
        free(copy);
        return NULL;
    }
    return (struct zset *)copy;
}

/* ---- adding ---- */

/* What a change comes to (ZSET_ADDED, ZSET_UPDATED: it is still to be done), and the new score. */
static enum zset_result change_decide(struct zset_change *change, bool found, double old)
{
    unsigned flags = change->flags;
    CHECK_DEBUG(!isnan(change->score));
    if (!found)
        return flags & ZSET_XX ? ZSET_REFUSED : ZSET_ADDED;
    if (flags & ZSET_NX)
        return ZSET_REFUSED;
    double score = flags & ZSET_INCR ? old + change->score : change->score;
    if (isnan(score))
        return ZSET_NAN;
    if (((flags & ZSET_LT) && score >= old) || ((flags & ZSET_GT) && score <= old))
        return ZSET_REFUSED;
    change->score = score;
    return score == old ? ZSET_SAME : ZSET_UPDATED;
}

static enum zset_result table_add(struct zset_table *t, struct slice member,
                                  struct zset_change *change)
{
    struct dict_item item;
    bool found = dict_find(t->scores, member, &item);
    double old = found ? score_stored(&item) : 0;
    enum zset_result result = change_decide(change, found, old);
    if (result == ZSET_ADDED && !table_insert(t, member, change->score))
        return ZSET_NO_MEMORY;
    if (result == ZSET_UPDATED)
        table_move(t, member, old, change->score);
    return result;
}

static enum zset_result frozen_table_add(struct zset_table *t, struct slice member,
                                         struct zset_change *change)
{
    frozen_element_begin(dict_mark(t->scores), member,
                         change->flags & ZSET_XX ? FROZEN_UPDATE : FROZEN_PUT);
    enum zset_result result = table_add(t, member, change);
    frozen_unlock(dict_mark(t->scores));
    return result;
}

static bool pair_fits(const struct zset *z, struct slice member, const struct type_limits *limits)
{
    return zset_count(z) < (uint64_t)limits->zset_listpack_entries &&
           member.len <= (uint64_t)limits->zset_listpack_value_bytes &&
           listpack_fits(zset_body(z), compact_pair_bytes(member));
}

static enum zset_result compact_add(struct zset *z, struct slice member, struct zset_change *change,
                                    const struct type_limits *limits)
{
    uint8_t *lp = zset_body(z);
    const uint8_t *pair = compact_find(lp, member, NULL);
    enum zset_result result = change_decide(change, pair, pair ? compact_score(pair) : 0);
    bool done = true;
    if (result == ZSET_ADDED && !pair_fits(z, member, limits))
        return zset_convert(z) && table_insert(zset_body(z), member, change->score) ? ZSET_ADDED
                                                                               : ZSET_NO_MEMORY;
    if (result == ZSET_ADDED)
        done = compact_insert(&lp, member, change->score);
    else if (result == ZSET_UPDATED)
        done = compact_move(&lp, pair, member, change->score);
    container_body_set(z, lp);
    return done ? result : ZSET_NO_MEMORY;
}

bool zset_negate_zero(struct zset *z, struct slice member)
{
    uint8_t *lp = zset_body(z);
    if (!is_compact(z))
        return true; /* it has kept its sign */
    const uint8_t *pair = compact_find(lp, member, NULL);
    CHECK(pair && compact_score(pair) == 0);
    bool done = listpack_replace(&lp, listpack_next(pair), slice_str("-0"));
    container_body_set(z, lp);
    return done;
}

static void member_undo(void *object, const struct undo_step *step,
                        const struct type_limits *limits)
{
    struct zset_change change = {.score = step->score};
    if (step->number)
        MUST(zset_add(object, step->name, &change, limits) != ZSET_NO_MEMORY);
    else
        (void)zset_remove(object, step->name);
}

/* Before it comes, moves or goes. */
static void member_note(const struct zset *z, struct slice member)
{
    struct undo_log *l = undo_log_of(z);
    struct undo_step step = {.undo = member_undo, .name = member};
    if (!l)
        return;
    step.number = zset_score(z, member, &step.score);
    undo_log_add(l, &step);
}

enum zset_result zset_add(struct zset *z, struct slice member, struct zset_change *change,
                          const struct type_limits *limits)
{
    if (undo_logs_any())
        member_note(z, member);
    if (is_compact(z))
        return compact_add(z, member, change, limits);
    struct zset_table *t = zset_body(z);
    return frozen_any(dict_mark(t->scores)) ? frozen_table_add(t, member, change)
                                            : table_add(t, member, change);
}

/* ---- single members ---- */

bool zset_remove(struct zset *z, struct slice member)
{
    double score;
    if (undo_logs_any())
        member_note(z, member);
    if (is_compact(z)) {
        uint8_t *lp = zset_body(z);
        const uint8_t *pair = compact_find(lp, member, NULL);
        if (pair)
            compact_delete(&lp, pair, 1);
        container_body_set(z, lp);
        return pair;
    }
    struct zset_table *t = zset_body(z);
    if (!zset_score(z, member, &score))
        return false;
    if (frozen_any(dict_mark(t->scores)))
        frozen_table_remove(t, score, member);
    else
        table_drop(t, skiplist_take(&t->order, score, member));
    return true;
}

bool zset_score(const struct zset *z, struct slice member, double *score)
{
    struct dict_item item;
    if (is_compact(z)) {
        const uint8_t *pair = compact_find(zset_body(z), member, NULL);
        if (pair)
            *score = compact_score(pair);
        return pair;
    }
    const struct zset_table *t = zset_body(z);
    if (!dict_find(t->scores, member, &item))
        return false;
    *score = score_stored(&item);
    return true;
}

bool zset_rank(const struct zset *z, struct slice member, uint64_t *rank)
{
    double score;
    if (is_compact(z))
        return compact_find(zset_body(z), member, rank);
    const struct zset_table *t = zset_body(z);
    if (!zset_score(z, member, &score))
        return false;
    *rank = skiplist_rank(&t->order, score, member);
    return true;
}

static void span_note(const struct zset *z, struct zset_span span, const struct pace *pace)
{
    struct zset_iter it;
    struct zset_item item;
    zset_iter_init(&it, z, span.first, false);
    for (; span.count > 0 && zset_iter_next(&it, &item); span.count--) {
        member_note(z, item.member);
        pace_step(pace, 1);
    }
}

void zset_remove_span(struct zset *z, struct zset_span span, const struct pace *pace)
{
    CHECK(span.first + span.count <= zset_count(z));
    if (span.count == 0)
        return;
    if (undo_logs_any())
        span_note(z, span, pace);
    if (is_compact(z)) {
        uint8_t *lp = zset_body(z);
        compact_delete(&lp, listpack_seek(lp, (int64_t)span.first * 2), span.count);
        container_body_set(z, lp);
        return;
    }
    struct zset_table *t = zset_body(z);
    for (uint64_t i = 0; i < span.count; i++) {
        if (frozen_any(dict_mark(t->scores))) {
            const struct skiplist_node *n = skiplist_at(&t->order, span.first);
            frozen_table_remove(t, n->score, skiplist_member(n));
        } else {
            table_drop(t, skiplist_take_at(&t->order, span.first));
        }
        pace_step(pace, 2);
    }
}

/* ---- walking ---- */

void zset_iter_init(struct zset_iter *it, const struct zset *z, uint64_t rank, bool reverse)
{
    *it = (struct zset_iter){.zset = z, .reverse = reverse};
    const struct zset_table *t = zset_body(z);
    if (rank >= zset_count(z))
        return;
    if (is_compact(z))
        it->at = listpack_seek(zset_body(z), (int64_t)rank * 2);
    else
        it->at = rank == 0 ? t->order.head[0].next : skiplist_at(&t->order, rank);
}

static void pair_read(const uint8_t *pair, struct zset_item *item)
{
    item->member = compact_member(pair, item->text);
    item->score = compact_score(pair);
}

bool zset_iter_next(struct zset_iter *it, struct zset_item *item)
{
    if (!it->at)
        return false;
    if (is_compact(it->zset)) {
        const uint8_t *lp = zset_body(it->zset), *pair = it->at;
        item->member = compact_member(pair, item->text);
        item->score = it->skips_scores ? 0 : compact_score(pair);
        const uint8_t *score = it->reverse ? listpack_prev(lp, pair) : NULL;
        if (it->reverse)
            it->at = score ? listpack_prev(lp, score) : NULL;
        else
            it->at = compact_next(pair);
        return true;
    }
    const struct skiplist_node *n = it->at;
    item->member = skiplist_member(n);
    item->score = n->score;
    it->at = it->reverse ? n->back : n->links[0].next;
    return true;
}

void zset_random(const struct zset *z, struct rng *rng, struct zset_item *item)
{
    if (is_compact(z)) {
        uint64_t rank = rng_below(rng, zset_count(z));
        pair_read(listpack_seek(zset_body(z), (int64_t)rank * 2), item);
        return;
    }
    const struct zset_table *t = zset_body(z);
    struct dict_item drawn = dict_random(t->scores, rng);
    item->member = drawn.key;
    item->score = score_stored(&drawn);
}

struct scan_text {
    void (*each)(void *arg, const struct dict_item *item);
    void *arg;
};

static void scan_element(void *arg, const struct dict_item *item)
{
    const struct scan_text *s = arg;
    char text[DOUBLE_TEXT_SIZE];
    size_t len = format_double(text, score_stored(item));
    s->each(s->arg, &(struct dict_item){item->key, slice_from(text, len)});
}

uint64_t zset_scan(const struct zset *z, uint64_t cursor,
                   void (*each)(void *arg, const struct dict_item *item), void *arg)
{
    if (!is_compact(z)) {
        const struct zset_table *t = zset_body(z);
        return dict_scan(t->scores, cursor, scan_element, &(struct scan_text){each, arg});
    }
    char member[NUMBER_TEXT_SIZE], score[NUMBER_TEXT_SIZE];
    for (const uint8_t *p = listpack_first(zset_body(z)); p; p = compact_next(p))
        each(arg,
             &(struct dict_item){compact_member(p, member), listpack_get(listpack_next(p), score)});
    return 0;
}

void zset_validate(const struct zset *z)
{
    if (is_compact(z)) {
        compact_validate(zset_body(z));
        return;
    }
    CHECK(container_get(z).form == FORM_TABLE);
    const struct zset_table *t = zset_body(z);
    dict_validate(t->scores);
    skiplist_validate(&t->order);
    CHECK(dict_count(t->scores) == t->order.count);
    for (const struct skiplist_node *n = t->order.head[0].next; n; n = n->links[0].next) {
        struct dict_item item;
        CHECK(dict_find(t->scores, skiplist_member(n), &item));
        CHECK(item.key.data == n->member);
        CHECK(score_stored(&item) == n->score);
    }
}
