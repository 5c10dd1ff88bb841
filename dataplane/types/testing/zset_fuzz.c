/* Compares a sorted set's tree with a sorted array. The tree is compiled with the simulator's
 * thresholds, and the linker wraps the allocator and the hash. The first byte selects the node
 * sizes, the range of scores, and how badly hashes collide. Every allocation of an insertion, an
 * update or a copy fails in turn. A scan, a frozen view and defragmentation run between changes. */
#include <math.h>
#include <stdlib.h>
#include "frozen.h"
#include "zset_tree.h"

#define NAMES 256

unsigned tiny_thresholds;
static unsigned countdown; /* n: the n-th allocation from now on fails */
static uint64_t hash_and = UINT64_MAX, hash_or;

void *__real_malloc(size_t size), *__wrap_malloc(size_t size);
void *__real_calloc(size_t count, size_t size), *__wrap_calloc(size_t count, size_t size);
uint64_t __real_key_hash(struct slice key), __wrap_key_hash(struct slice key);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

void *__wrap_malloc(size_t size)
{
    return countdown && --countdown == 0 ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return countdown && --countdown == 0 ? NULL : __real_calloc(count, size);
}

uint64_t __wrap_key_hash(struct slice key)
{
    return (__real_key_hash(key) & hash_and) | hash_or;
}

struct model {
    struct zset *z;
    unsigned count;
    uint8_t order[NAMES];
    double scores[NAMES]; /* NaN: absent */
    struct frozen *view;
    double unread[NAMES]; /* the scores that the view has yet to return */
    uint64_t cursor;
    bool scan_owes[NAMES], scan_met[NAMES];
    struct mover_cursor defrag;
};

/* Names share a long prefix, and their last byte is their number. Name 0 is empty. */
static struct slice name_of(unsigned n)
{
    static const uint8_t lengths[] = {1, 5, 9, 24, 25, 17, 118, 119, 250, 2, 12};
    static uint8_t names[NAMES][250];
    size_t len = lengths[n % count_of(lengths)];
    names[n][len - 1] = (uint8_t)n;
    return slice_from(names[n], n ? len : 0);
}

static unsigned number_of(struct slice name)
{
    unsigned n = name.len ? name.data[name.len - 1] : 0;
    CHECK(slice_equal(name, name_of(n)));
    return n;
}

static bool same(double a, double b)
{
    return isnan(a) ? isnan(b) : a == b && !signbit(a) == !signbit(b);
}

static unsigned rank_of(const struct model *m, double score, unsigned n)
{
    unsigned rank = 0;
    for (; rank < m->count; rank++) {
        double own = m->scores[m->order[rank]];
        if (own > score ||
            (own == score && slice_compare(name_of(m->order[rank]), name_of(n)) >= 0))
            break;
    }
    return rank;
}

static void model_set(struct model *m, unsigned n, double score)
{
    if (!isnan(m->scores[n])) {
        unsigned rank = rank_of(m, m->scores[n], n);
        memmove(m->order + rank, m->order + rank + 1, --m->count - rank);
    }
    m->scores[n] = score;
    m->scan_owes[n] &= !isnan(score);
    if (!isnan(score)) {
        unsigned rank = rank_of(m, score, n);
        memmove(m->order + rank + 1, m->order + rank, m->count++ - rank);
        m->order[rank] = (uint8_t)n;
    }
}

static void compare_all(const struct model *m, const struct zset *z, bool reverse)
{
    struct zset_iter it;
    struct zset_item item;
    zset_validate(z);
    zset_iter_init(&it, z, reverse ? m->count - 1 : 0, reverse);
    for (unsigned i = 0; i < m->count; i++) {
        unsigned n = m->order[reverse ? m->count - 1 - i : i];
        CHECK(zset_iter_next(&it, &item));
        CHECK(number_of(item.member) == n && same(item.score, m->scores[n]));
    }
    CHECK(!zset_iter_next(&it, &item) && zset_count(z) == m->count);
}

static void compare_lookups(const struct model *m, unsigned n, double bound)
{
    struct slice names[] = {name_of(n), name_of(n ^ 1)};
    double scores[2];
    uint64_t rank, equal = 0;
    zset_scores(m->z, names, 2, scores);
    CHECK(same(scores[0], m->scores[n]) && same(scores[1], m->scores[n ^ 1]));
    CHECK(zset_rank(m->z, names[0], &rank) == !isnan(scores[0]));
    if (!isnan(scores[0])) {
        struct zset_item item;
        zset_items_at(m->z, &(uint32_t){(uint32_t)rank}, 1, &item);
        CHECK(m->order[rank] == n && number_of(item.member) == n);
    }
    for (unsigned i = 0; i < NAMES; i++)
        equal += m->scores[i] == bound;
    struct zset_span span =
        zset_score_span(m->z, &(struct zset_score_range){.min = bound, .max = bound});
    CHECK(span.first == rank_of(m, bound, 0) && span.count == equal);
    if (equal < m->count)
        return;
    struct zset_lex_bound name = {ZSET_LEX_INCLUSIVE, names[0]};
    span = zset_lex_span(m->z, &(struct zset_lex_range){name, name}, false);
    CHECK(span.first == rank_of(m, bound, n) && span.count == !isnan(scores[0]));
}

/* With gives_up, the first failure ends the attempts. A view's own allocations do not fail. */
static void put(struct model *m, unsigned n, double score, bool gives_up)
{
    double old = m->scores[n];
    enum zset_result result = ZSET_NO_MEMORY;
    for (unsigned failing = gives_up ? 2 : 1; result == ZSET_NO_MEMORY; failing++) {
        countdown = m->view ? 0 : failing;
        result = zset_add(m->z, name_of(n), &(struct zset_change){0, score}, NULL);
        CHECK(result != ZSET_NO_MEMORY || countdown == 0);
        countdown = 0;
        if (result == ZSET_NO_MEMORY && gives_up)
            return;
    }
    CHECK(result == (isnan(old) ? ZSET_ADDED : old == score ? ZSET_SAME : ZSET_UPDATED));
    if (result != ZSET_SAME)
        model_set(m, n, score);
}

static void view_step(struct model *m)
{
    struct frozen_item item;
    enum frozen_step step = frozen_next(m->view, &item);
    if (step == FROZEN_ITEM) {
        CHECK(same(m->unread[number_of(item.name)], item.score));
        m->unread[number_of(item.name)] = NAN;
    } else if (step == FROZEN_END) {
        for (unsigned n = 0; n < NAMES; n++)
            CHECK(isnan(m->unread[n]));
        frozen_close(m->view, NULL);
        m->view = NULL;
    }
}

static void scan_meet(void *arg, const struct dict_item *item)
{
    struct model *m = arg;
    unsigned n = number_of(item->key);
    CHECK(!isnan(m->scores[n]) && !m->scan_met[n]);
    m->scan_met[n] = true;
}

static void background_step(struct model *m)
{
    m->cursor = zset_scan(m->z, m->cursor, scan_meet, m);
    for (unsigned n = 0; m->cursor == 0 && n < NAMES; n++) {
        CHECK(m->scan_met[n] || !m->scan_owes[n]);
        m->scan_met[n] = false;
        m->scan_owes[n] = !isnan(m->scores[n]);
    }
    if (m->view) {
        view_step(m);
        return;
    }
    struct zset_tree *t = zset_body(m->z);
    if (zset_tree_defrag(&t, &m->defrag, &(struct mover){.forced = true}))
        m->defrag = (struct mover_cursor){0};
    container_body_set(m->z, t);
}

static void remove_span(struct model *m, unsigned first, unsigned count)
{
    count = count < m->count - first ? count : m->count - first;
    zset_remove_span(m->z, (struct zset_span){first, count}, NULL);
    while (count-- > 0)
        model_set(m, m->order[first], NAN);
}

static void change(struct model *m, unsigned what, unsigned n, double score)
{
    countdown = m->view ? 0 : what / 64;
    if (what % 64 < 52) {
        put(m, n, score, what >= 192);
    } else if (what % 64 < 61) {
        CHECK(zset_remove(m->z, name_of(n)) == !isnan(m->scores[n]));
        model_set(m, n, NAN);
    } else if (what % 64 < 63) {
        remove_span(m, what % 2 ? 0 : n % (m->count + 1), what == 62 ? n : n % 8);
    } else if (!m->view) {
        countdown = 0;
        m->view = frozen_open(OBJ_ZSET, m->z, NULL);
        memcpy(m->unread, m->scores, sizeof(m->unread));
    }
    countdown = 0;
}

static double score_of(unsigned kind, unsigned byte, size_t time)
{
    static const double few[] = {0.0, -0.0, INFINITY, -INFINITY, 5e-324, -5e-324, 1, -1};
    const double scores[] = {1, few[byte % 8], byte / 4.0, (byte % 2 ? 1 : -1) * (double)time};
    return scores[kind];
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    tiny_thresholds = data[0] >> 6 == 3 ? 0 : ~0u;
    hash_and = data[0] & 4 ? ~UINT64_C(0x00fffffe) : UINT64_MAX;
    hash_or = (data[0] & 12) == 8 ? 0xfff00000 : 0;
    struct model m = {.z = zset_new()};
    CHECK(m.z && zset_convert(m.z));
    for (unsigned n = 0; n < NAMES; n++)
        m.scores[n] = NAN;
    for (size_t i = 1; i + 2 < size; i += 3) {
        double score = score_of(data[0] % 4, data[i + 2], i);
        change(&m, data[i], data[i + 1], score);
        background_step(&m);
        compare_lookups(&m, data[i + 1], score);
        compare_all(&m, m.z, i % 2);
    }
    struct zset *copy = NULL;
    for (unsigned failing = 1; !copy; failing++) {
        countdown = failing;
        copy = zset_copy(m.z, NULL);
    }
    countdown = 0;
    compare_all(&m, copy, false);
    while (!zset_free_some(copy, 1))
        continue;
    for (size_t i = 0; m.count > 0 || m.view; i++) {
        remove_span(&m, data[i % size] % (m.count + (m.count == 0)), 2);
        background_step(&m);
        compare_all(&m, m.z, i % 2);
    }
    zset_free(m.z);
    return 0;
}
