#include "zset.h"
#include <math.h>
#include <stdlib.h>
#include "check.h"
#include "frozen_hooks.h"
#include "reserve.h"
#include "undo_log.h"
#include "zset_adder.h"
#include "zset_compact.h"
#include "zset_tree.h"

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
    else if (!zset_tree_free_some(c->body, budget))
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
    return zset_tree_count(zset_body(z));
}

size_t zset_index_slots(const struct zset *z)
{
    const struct zset_tree *t = zset_body(z);
    return t->index.mem_bytes / sizeof(struct zset_slot);
}

size_t zset_mem_bytes(const struct zset *z)
{
    const struct container *c = container_allocated(z);
    if (!c)
        return 0;
    size_t body = is_compact(z) ? listpack_mem_bytes(c->body) : zset_tree_mem_bytes(c->body);
    return mem_class_bytes(sizeof(*c)) + body;
}

static bool table_insert(struct zset_tree *t, struct slice member, double score)
{
    return zset_tree_insert(t, member, member_hash(member), score);
}

/* A table with all members of z, or NULL. */
static struct zset_tree *members_to_table(const struct zset *z, const struct pace *pace)
{
    struct zset_tree *t = zset_tree_new();
    struct zset_iter it;
    struct zset_item item;
    if (!t)
        return NULL;
    zset_index_expect(&t->index, zset_count(z));
    zset_iter_init(&it, z, 0, false);
    while (zset_iter_next(&it, &item)) {
        if (!zset_tree_append(t, item.member, item.score)) {
            CHECK(zset_tree_free_some(t, UINT32_MAX));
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
    struct zset_tree *t = members_to_table(z, NULL);
    if (t && container_replace(z, t, FORM_TABLE))
        return true;
    if (t)
        CHECK(zset_tree_free_some(t, UINT32_MAX));
    return false;
}

bool zset_expect(struct zset *z, uint64_t count)
{
    if (!zset_convert(z))
        return false;
    zset_index_expect(&((struct zset_tree *)zset_body(z))->index, count);
    return true;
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
    while (!zset_tree_free_some(zset_body(z), PACK_PIECE))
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

static enum zset_result table_add(struct zset_tree *t, struct slice member,
                                  struct zset_change *change)
{
    uint32_t hash = member_hash(member);
    if (zset_tree_count(t) > TREE_CACHED_MAX && !(change->flags & ZSET_INCR))
        zset_tree_prefetch(t, hash, change->score);
    struct zset_place p = zset_tree_find(t, member, hash);
    enum zset_result result = change_decide(change, p.leaf, p.leaf ? place_score(p) : 0);
    if ((result == ZSET_ADDED && !zset_tree_insert(t, member, hash, change->score)) ||
        (result == ZSET_UPDATED && !zset_tree_update(t, p, hash, change->score)))
        return ZSET_NO_MEMORY;
    return result;
}

static enum zset_result frozen_table_add(struct zset_tree *t, struct slice member,
                                         struct zset_change *change)
{
    uint32_t hash = member_hash(member);
    struct zset_place old = zset_tree_find(t, member, hash);
    uint64_t old_rank = old.leaf ? zset_place_rank(old) : 0;
    double old_score = old.leaf ? place_score(old) : 0;
    frozen_lock(&t->mark);
    enum zset_result result = table_add(t, member, change);
    if (result == ZSET_UPDATED)
        frozen_zset_remove(t, old_rank, member, old_score);
    if (result == ZSET_UPDATED || result == ZSET_ADDED)
        frozen_zset_insert(t, zset_place_rank(zset_tree_find(t, member, hash)), member);
    frozen_unlock(&t->mark);
    return result;
}

static bool pair_fits(const struct zset *z, struct slice member, const struct type_limits *limits)
{
    return zset_count(z) < (uint64_t)limits->zset_listpack_entries &&
           member.len <= (uint64_t)limits->zset_listpack_value_bytes &&
           listpack_fits(zset_body(z), compact_pair_bytes(member));
}

bool zset_append(struct zset *z, struct slice member, double score,
                 const struct type_limits *limits)
{
    if (!is_compact(z))
        return zset_tree_append(zset_body(z), member, score);
    if (!pair_fits(z, member, limits))
        return zset_convert(z) && zset_tree_append(zset_body(z), member, score);
    uint8_t *lp = zset_body(z);
    bool done = compact_append(&lp, member, score);
    container_body_set(z, lp);
    return done;
}

/* pair is the member's, or NULL. */
static enum zset_result compact_add(struct zset *z, const uint8_t *pair, struct slice member,
                                    struct zset_change *change, const struct type_limits *limits)
{
    uint8_t *lp = zset_body(z);
    enum zset_result result = change_decide(change, pair, pair ? compact_score(pair) : 0);
    bool done = true;
    if (result == ZSET_ADDED && !pair_fits(z, member, limits))
        return zset_convert(z) && table_insert(zset_body(z), member, change->score)
                   ? ZSET_ADDED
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
        return compact_add(z, compact_find(zset_body(z), member, NULL), member, change, limits);
    struct zset_tree *t = zset_body(z);
    return frozen_any(&t->mark) ? frozen_table_add(t, member, change)
                                : table_add(t, member, change);
}

/* ---- adding several members ---- */

/* Bounds the listpack, and with it the time of a merge, which has no yield point. */
#define MERGED_BYTES_MAX 16384

void zset_adder_init(struct zset_adder *a, struct zset *z, const struct type_limits *limits,
                     size_t expected)
{
    a->zset = z;
    a->limits = limits;
    a->expected = expected;
    a->count = a->bytes = 0;
    listpack_finder_init(&a->finder, expected);
}

static bool adder_has_room(const struct zset_adder *a, struct slice member)
{
    const uint8_t *lp = zset_body(a->zset);
    return a->count < COMPACT_MERGE_MAX &&
           listpack_count_up_to(lp) / 2 + a->count < (uint64_t)a->limits->zset_listpack_entries &&
           member.len <= (uint64_t)a->limits->zset_listpack_value_bytes &&
           listpack_bytes(lp) + a->bytes + member.len <= MERGED_BYTES_MAX;
}

/* Also adds the member to the filter. */
static bool adder_has(struct zset_adder *a, struct slice member)
{
    if (name_filter_add(&a->names, member))
        return false;
    for (size_t i = 0; i < a->count; i++)
        if (slice_equal(a->waiting[i].member, member))
            return true;
    return false;
}

static void adder_keep(struct zset_adder *a, struct slice member, double score)
{
    if (a->count == 0) {
        name_filter_clear(&a->names);
        name_filter_add(&a->names, member);
    }
    struct compact_pair *at = a->waiting, *end = at + a->count;
    for (size_t left = a->count + 1; left > 1; left -= left / 2) {
        const struct compact_pair *p = &at[left / 2 - 1];
        bool precedes = p->score < score;
        if (likely_false(p->score == score))
            precedes = slice_compare(p->member, member) < 0;
        at += left / 2 * precedes;
    }
    memmove(at + 1, at, (size_t)(end - at) * sizeof(*at));
    *at = (struct compact_pair){score, member};
    a->count++;
    a->bytes += compact_pair_bytes(member);
}

bool zset_adder_flush(struct zset_adder *a)
{
    if (a->count == 0)
        return true;
    uint8_t *lp = zset_body(a->zset);
    bool done = compact_merge(&lp, a->waiting, a->count);
    container_body_set(a->zset, lp);
    /* The finder may have built its filter while some of these members were waiting. */
    listpack_finder_init(&a->finder, a->expected);
    a->count = a->bytes = 0;
    return done;
}

enum zset_result zset_adder_add(struct zset_adder *a, struct slice member,
                                struct zset_change *change)
{
    struct zset *z = a->zset;
    if (!is_compact(z))
        return zset_add(z, member, change, a->limits);
    /* A conversion, or a change of a waiting member, needs all earlier members in the set. */
    bool joins_others = a->count > 0 && adder_has_room(a, member) && !adder_has(a, member);
    if (!joins_others && !zset_adder_flush(a))
        return ZSET_NO_MEMORY;
    if (undo_logs_any())
        member_note(z, member);
    const uint8_t *pair = listpack_finder_find(&a->finder, zset_body(z), member, 1);
    bool is_last = --a->expected == 0, is_added = !pair && !(change->flags & ZSET_XX);
    if (is_added && (joins_others || (!is_last && adder_has_room(a, member)))) {
        adder_keep(a, member, change->score);
        return ZSET_ADDED;
    }
    enum zset_result result = compact_add(z, pair, member, change, a->limits);
    if (result == ZSET_ADDED || result == ZSET_UPDATED)
        listpack_finder_rewind(&a->finder);
    return result;
}

/* ---- single members ---- */

static void frozen_table_remove(struct zset_tree *t, struct zset_place p)
{
    frozen_lock(&t->mark);
    frozen_zset_remove(t, zset_place_rank(p), place_member(p), place_score(p));
    zset_tree_remove(t, p, place_hash(p));
    frozen_unlock(&t->mark);
}

bool zset_remove_at(struct zset *z, struct listpack_finder *at, struct slice member)
{
    if (undo_logs_any())
        member_note(z, member);
    if (is_compact(z)) {
        uint8_t *lp = zset_body(z);
        const uint8_t *pair = listpack_finder_find(at, lp, member, 1);
        if (pair)
            compact_delete(&lp, pair, 1);
        container_body_set(z, lp);
        return pair;
    }
    struct zset_tree *t = zset_body(z);
    uint32_t hash = member_hash(member);
    struct zset_place p = zset_tree_find(t, member, hash);
    if (!p.leaf)
        return false;
    if (frozen_any(&t->mark))
        frozen_table_remove(t, p);
    else
        zset_tree_remove(t, p, hash);
    return true;
}

bool zset_remove(struct zset *z, struct slice member)
{
    struct listpack_finder at;
    listpack_finder_init(&at, 1);
    return zset_remove_at(z, &at, member);
}

bool zset_score(const struct zset *z, struct slice member, double *score)
{
    if (is_compact(z)) {
        const uint8_t *pair = compact_find(zset_body(z), member, NULL);
        if (pair)
            *score = compact_score(pair);
        return pair;
    }
    struct zset_place p = zset_tree_find(zset_body(z), member, member_hash(member));
    if (p.leaf)
        *score = place_score(p);
    return p.leaf;
}

void zset_scores(const struct zset *z, const struct slice *members, unsigned count, double *scores)
{
    CHECK(count <= ZSET_BATCH);
    if (!is_compact(z)) {
        zset_tree_scores(zset_body(z), members, count, scores);
        return;
    }
    struct listpack_finder finder;
    listpack_finder_init(&finder, count);
    for (unsigned i = 0; i < count; i++) {
        const uint8_t *pair = listpack_finder_find(&finder, zset_body(z), members[i], 1);
        scores[i] = pair ? compact_score(pair) : NAN;
    }
}

bool zset_rank(const struct zset *z, struct slice member, uint64_t *rank)
{
    if (is_compact(z))
        return compact_find(zset_body(z), member, rank);
    struct zset_place p = zset_tree_find(zset_body(z), member, member_hash(member));
    if (p.leaf)
        *rank = zset_place_rank(p);
    return p.leaf;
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
    struct zset_tree *t = zset_body(z);
    while (span.count > 0) {
        struct zset_place p = zset_tree_at(t, span.first);
        uint32_t removed = 1;
        if (frozen_any(&t->mark))
            frozen_table_remove(t, p);
        else
            removed = zset_tree_remove_run(t, p, span.count);
        span.count -= removed;
        pace_step(pace, 2 * removed);
    }
}

/* ---- walking ---- */

static void iter_set(struct zset_iter *it, struct zset_place p)
{
    it->leaf = p.leaf;
    it->index = p.at;
    it->offset = p.offset;
}

void zset_iter_init(struct zset_iter *it, const struct zset *z, uint64_t rank, bool reverse)
{
    *it = (struct zset_iter){.zset = z, .reverse = reverse};
    if (rank >= zset_count(z))
        return;
    if (is_compact(z))
        it->at = listpack_seek(zset_body(z), (int64_t)rank * 2);
    else
        iter_set(it, zset_tree_at(zset_body(z), rank));
}

static void pair_read(const uint8_t *pair, struct zset_item *item)
{
    item->member = compact_member(pair, item->text);
    item->score = compact_score(pair);
}

static bool pair_next(struct zset_iter *it, struct zset_item *item)
{
    const uint8_t *pair = it->at, *p = pair;
    if (!pair)
        return false;
    item->member = listpack_take(&p, item->text);
    item->score = 0;
    if (it->skips_scores)
        p = listpack_skip(p);
    else
        item->score = compact_score_take(&p);
    if (it->reverse) {
        const uint8_t *lp = zset_body(it->zset), *score = listpack_prev(lp, pair);
        it->at = score ? listpack_prev(lp, score) : NULL;
    } else {
        it->at = listpack_is_end(p) ? NULL : p;
    }
    return true;
}

bool zset_iter_next(struct zset_iter *it, struct zset_item *item)
{
    struct zset_place p = {it->leaf, it->index, it->offset};
    if (!p.leaf)
        return pair_next(it, item);
    item->member = place_member(p);
    item->score = place_score(p);
    if (p.at == (it->reverse ? 0 : p.leaf->node.count - 1u)) {
        struct zset_leaf *next = zset_leaf_next(p.leaf, it->reverse);
        iter_set(it,
                 next && it->reverse ? leaf_place(next, next->node.count - 1u) : leaf_first(next));
    } else if (it->reverse) {
        it->offset -= leaf_record_bytes(p.leaf, --it->index);
    } else {
        it->offset += leaf_record_bytes(p.leaf, it->index++);
    }
    return true;
}

void zset_items_at(const struct zset *z, const uint32_t *ranks, unsigned count,
                   struct zset_item *items)
{
    CHECK(count <= ZSET_BATCH);
    if (!is_compact(z)) {
        zset_tree_items_at(zset_body(z), ranks, count, items);
        return;
    }
    for (unsigned i = 0; i < count; i++)
        pair_read(listpack_seek(zset_body(z), (int64_t)ranks[i] * 2), &items[i]);
}

void zset_random(const struct zset *z, struct rng *rng, struct zset_item *item)
{
    uint32_t rank = (uint32_t)rng_below(rng, zset_count(z));
    zset_items_at(z, &rank, 1, item);
}

struct scan_text {
    void (*each)(void *arg, const struct dict_item *item);
    void *arg;
};

static void scan_element(void *arg, struct zset_place p)
{
    const struct scan_text *s = arg;
    char text[DOUBLE_TEXT_SIZE];
    size_t len = format_double(text, place_score(p));
    s->each(s->arg, &(struct dict_item){.key = place_member(p), .value = slice_from(text, len)});
}

uint64_t zset_scan(const struct zset *z, uint64_t cursor,
                   void (*each)(void *arg, const struct dict_item *item), void *arg)
{
    if (!is_compact(z))
        return zset_tree_scan(zset_body(z), (uint32_t)cursor, scan_element,
                              &(struct scan_text){each, arg});
    char member[NUMBER_TEXT_SIZE], score[NUMBER_TEXT_SIZE];
    const uint8_t *p = (const uint8_t *)zset_body(z) + LISTPACK_HEADER_BYTES;
    while (!listpack_is_end(p)) {
        struct dict_item item = {.key = listpack_take(&p, member)};
        item.value = listpack_take(&p, score);
        each(arg, &item);
    }
    return 0;
}

void zset_validate(const struct zset *z)
{
    if (is_compact(z)) {
        compact_validate(zset_body(z));
        return;
    }
    CHECK(container_get(z).form == FORM_TABLE);
    zset_tree_validate(zset_body(z));
}
