#include "xstream.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdlib.h>
#include "check.h"
#include "test_values.h"

static const struct type_limits limits = {.stream_node_bytes = 600, .stream_node_entries = 9};

static struct xstream_id id_of(uint64_t ms, uint64_t seq)
{
    return (struct xstream_id){ms, seq};
}

/* ---- a model: all entries ever added, in order ---- */

#define ENTRIES 600
#define PAIRS_MAX 3

struct model_entry {
    struct xstream_id id;
    size_t pairs;
    struct slice words[2 * PAIRS_MAX];
    bool live;
};
struct model {
    struct model_entry entries[ENTRIES];
    size_t count, live;
};

static struct slice value_new(struct rng *rng, size_t max)
{
    static struct test_value value;
    test_value_random(&value, rng, max);
    uint8_t *copy = malloc(value.len + 1);
    assert_non_null(copy);
    memcpy(copy, value.bytes, value.len);
    return slice_from(copy, value.len);
}

static void model_clear(struct model *m)
{
    for (size_t i = 0; i < m->count; i++) {
        for (size_t w = 0; w < 2 * m->entries[i].pairs; w++)
            free((void *)(uintptr_t)m->entries[i].words[w].data);
    }
    m->count = m->live = 0;
}

static void add(struct model *m, struct xstream *s, struct rng *rng)
{
    struct model_entry *e = &m->entries[m->count];
    static uint8_t names[] = "abcdef";
    e->id = s->last_id;
    e->id.ms += rng_below(rng, 3);
    e->id.seq = e->id.ms > s->last_id.ms ? rng_below(rng, 5) : e->id.seq + 1 + rng_below(rng, 2);
    if (e->id.ms == 0 && e->id.seq == 0)
        e->id.seq = 1;
    e->pairs = rng_below(rng, 3) ? 2 : 1 + rng_below(rng, PAIRS_MAX);
    for (size_t w = 0; w < 2 * e->pairs; w++) {
        e->words[w] = value_new(rng, rng_below(rng, 40) ? 20 : 900);
        if (w % 2 == 0 && rng_below(rng, 4) && e->words[w].len > 0) { /* fields that come again */
            memcpy((void *)(uintptr_t)e->words[w].data, names + w, 1);
            e->words[w].len = 1;
        }
    }
    struct xstream_pairs pairs = {e->words, e->pairs};
    assert_int_equal(xstream_append(s, e->id, pairs, &limits, NULL), XSTREAM_OK);
    assert_int_equal(xstream_append(s, e->id, pairs, &limits, NULL), XSTREAM_SMALL_ID);
    e->live = true;
    m->count++;
    m->live++;
}

static void delete_one(struct model *m, struct xstream *s, struct rng *rng)
{
    struct model_entry *e = &m->entries[rng_below(rng, m->count)];
    enum xstream_result want = e->live ? XSTREAM_OK : XSTREAM_ABSENT;
    assert_int_equal(xstream_contains(s, e->id, NULL), e->live);
    assert_int_equal(xstream_delete(s, e->id, NULL), want);
    assert_false(xstream_contains(s, e->id, NULL));
    m->live -= e->live;
    e->live = false;
}

/* Exactly; whole nodes only: at most as much. */
static void trim(struct model *m, struct xstream *s, struct rng *rng)
{
    struct xstream_trim t = {.by = rng_below(rng, 2) ? XSTREAM_TRIM_LENGTH : XSTREAM_TRIM_ID,
                             .approx = rng_below(rng, 2),
                             .length = m->live - rng_below(rng, m->live / 4 + 1),
                             .limit = rng_below(rng, 3) ? 0 : 12};
    t.id = m->entries[rng_below(rng, m->count)].id;
    if (t.by == XSTREAM_TRIM_ID && rng_below(rng, 3))
        t.id = m->entries[m->count / 4].id;
    size_t due = 0;
    if (t.by == XSTREAM_TRIM_LENGTH)
        due = m->live - t.length;
    for (size_t i = 0; t.by == XSTREAM_TRIM_ID && i < m->count; i++)
        due += m->entries[i].live && xstream_id_compare(m->entries[i].id, t.id) < 0;
    uint64_t gone = xstream_trim(s, &t, NULL);
    if (!t.approx && t.limit == 0)
        assert_int_equal(gone, due);
    assert_true(gone <= due && (t.limit == 0 || t.approx == false || gone <= t.limit));
    for (size_t i = 0; gone > 0; i++) {
        gone -= m->entries[i].live;
        m->live -= m->entries[i].live;
        m->entries[i].live = false;
    }
}

static void assert_entry(const struct model_entry *want, const struct xstream_entry *e)
{
    struct xstream_fields it;
    struct xstream_field f;
    assert_int_equal(xstream_id_compare(e->id, want->id), 0);
    assert_int_equal(e->field_count, want->pairs);
    xstream_fields_init(&it, e);
    for (size_t p = 0; p < want->pairs; p++) {
        assert_true(xstream_fields_next(&it, &f));
        assert_true(slice_equal(f.name, want->words[2 * p]));
        assert_true(slice_equal(f.value, want->words[2 * p + 1]));
    }
    assert_false(xstream_fields_next(&it, &f));
}

static void assert_range(const struct model *m, const struct xstream *s, struct xstream_id start,
                         struct xstream_id end)
{
    struct xstream_iter forward, back;
    struct xstream_entry e;
    xstream_iter_init(&forward, s, start, end, false);
    xstream_iter_init(&back, s, start, end, true);
    for (size_t i = 0; i < m->count; i++) {
        const struct model_entry *want = &m->entries[i];
        if (!want->live || xstream_id_compare(want->id, start) < 0 ||
            xstream_id_compare(want->id, end) > 0)
            continue;
        assert_true(xstream_iter_next(&forward, &e));
        assert_entry(want, &e);
    }
    assert_false(xstream_iter_next(&forward, &e));
    for (size_t i = m->count; i-- > 0;) {
        const struct model_entry *want = &m->entries[i];
        if (!want->live || xstream_id_compare(want->id, start) < 0 ||
            xstream_id_compare(want->id, end) > 0)
            continue;
        assert_true(xstream_iter_next(&back, &e));
        assert_entry(want, &e);
    }
    assert_false(xstream_iter_next(&back, &e));
}

static void assert_model(const struct model *m, const struct xstream *s, struct rng *rng)
{
    struct xstream_id first = XSTREAM_ID_ZERO, last = XSTREAM_ID_ZERO;
    xstream_validate(s);
    assert_int_equal(s->length, m->live);
    assert_int_equal(s->entries_added, m->count);
    for (size_t i = m->count; i-- > 0;) {
        if (m->entries[i].live)
            first = m->entries[i].id;
        if (m->entries[i].live && xstream_id_is_zero(last))
            last = m->entries[i].id;
    }
    assert_int_equal(xstream_id_compare(s->first_id, first), 0);
    assert_int_equal(xstream_id_compare(xstream_last_live(s, NULL), last), 0);
    assert_range(m, s, XSTREAM_ID_ZERO, XSTREAM_ID_MAX);
    struct xstream_id a = id_of(rng_below(rng, s->last_id.ms + 2), rng_below(rng, 4));
    struct xstream_id b = id_of(rng_below(rng, s->last_id.ms + 2), rng_below(rng, 4));
    assert_range(m, s, a, b);
}

static void entries_against_a_model(void **state)
{
    struct rng rng;
    struct model *m = calloc(1, sizeof(*m));
    rng_seed(&rng, 80);
    for (unsigned round = 0; round < 20; round++) {
        struct xstream *s = xstream_new();
        while (m->count < ENTRIES / (1 + round % 4)) {
            uint64_t pick = rng_below(&rng, 100);
            if (m->count == 0 || pick < 60)
                add(m, s, &rng);
            else if (pick < 95)
                delete_one(m, s, &rng);
            else
                trim(m, s, &rng);
            if (m->count % 16 == 0)
                assert_model(m, s, &rng);
        }
        assert_model(m, s, &rng);
        struct xstream *copy = xstream_copy(s, NULL);
        assert_int_equal(copy->mem_bytes <= s->mem_bytes, true);
        xstream_free(s);
        assert_model(m, copy, &rng);
        while (!xstream_free_some(copy, 3))
            continue;
        model_clear(m);
    }
    free(m);
}

/* ---- groups ---- */

#define CONSUMERS 4
#define PENDING 300

static struct slice name_n(unsigned n)
{
    static const char *const names[CONSUMERS] = {"zoe", "", "adam", "zo"};
    return slice_str(names[n]);
}

/* owner[i]: 1 + the consumer that entry i is pending for; 0: it is not. */
static void assert_pending(const struct xstream *s, const struct xstream_group *g,
                           const unsigned owner[PENDING])
{
    size_t count = 0, of[CONSUMERS] = {0};
    xstream_validate(s);
    for (unsigned i = 0; i < PENDING; i++) {
        const struct xstream_nack *nack = xstream_nack_find(g, id_of(i, 1));
        assert_int_equal(nack != NULL, owner[i] > 0);
        if (!nack)
            continue;
        assert_ptr_equal(nack->consumer, xstream_consumer_find(g, name_n(owner[i] - 1)));
        of[owner[i] - 1]++;
        count++;
    }
    assert_int_equal(g->pending.count, count);
    for (unsigned n = 0; n < CONSUMERS; n++) {
        const struct xstream_consumer *consumer = xstream_consumer_find(g, name_n(n));
        assert_int_equal(consumer ? consumer->pending.count : 0, of[n]);
    }
}

static void pending_change(struct xstream *s, struct xstream_group *g, unsigned owner[PENDING],
                           struct rng *rng)
{
    unsigned i = (unsigned)rng_below(rng, PENDING), n = (unsigned)rng_below(rng, CONSUMERS);
    struct xstream_id id = id_of(i, 1);
    struct xstream_consumer *consumer = xstream_consumer_find(g, name_n(n));
    uint64_t pick = rng_below(rng, 200);
    if (pick == 0 && consumer) {
        xstream_consumer_delete(s, g, consumer, NULL);
        for (unsigned k = 0; k < PENDING; k++)
            owner[k] = owner[k] == n + 1 ? 0 : owner[k];
        return;
    }
    if (pick < 60) {
        assert_int_equal(xstream_nack_delete(s, g, id), owner[i] > 0);
        owner[i] = 0;
        return;
    }
    if (!consumer)
        consumer = xstream_consumer_new(s, g, name_n(n), 7);
    if (owner[i])
        assert_true(xstream_nack_assign(s, g, xstream_nack_find(g, id), id, consumer));
    else
        assert_non_null(xstream_nack_new(s, g, id, consumer));
    owner[i] = n + 1;
}

static void pending_against_a_model(void **state)
{
    struct rng rng;
    rng_seed(&rng, 81);
    struct xstream *s = xstream_new();
    size_t empty = s->mem_bytes;
    struct xstream_group *g = xstream_group_new(s, slice_str("group"), id_of(1, 2), 5);
    assert_ptr_equal(xstream_group_find(s, slice_str("group")), g);
    assert_null(xstream_group_find(s, slice_str("other")));
    unsigned owner[PENDING] = {0};
    for (unsigned i = 0; i < 6000; i++) {
        pending_change(s, g, owner, &rng);
        if (i % 50 == 0)
            assert_pending(s, g, owner);
    }
    struct xstream *copy = xstream_copy(s, NULL);
    assert_pending(copy, xstream_group_find(copy, slice_str("group")), owner);
    while (!xstream_free_some(copy, 7))
        continue;
    xstream_group_delete(s, g, NULL);
    assert_int_equal(s->mem_bytes, empty);
    xstream_free(s);
}

/* ---- odd cases ---- */

static void append_ok(struct xstream *s, struct xstream_id id, const char *field)
{
    struct slice words[] = {slice_str(field), slice_str("v")};
    struct xstream_pairs pairs = {words, 1};
    assert_int_equal(xstream_append(s, id, pairs, &limits, NULL), XSTREAM_OK);
    xstream_validate(s);
}

/* A node without live entries stays (XTRIM MINID up to a deleted entry) and must not be in the way
 * of ids that come again (XSETID allows them). */
static void ids_come_again_after_a_node_without_live_entries(void **state)
{
    struct xstream *s = xstream_new();
    for (uint64_t ms = 3; ms <= 5; ms++)
        append_ok(s, id_of(ms, 0), "f");
    assert_int_equal(xstream_delete(s, id_of(5, 0), NULL), XSTREAM_OK);
    struct xstream_trim t = {.by = XSTREAM_TRIM_ID, .id = id_of(5, 0)};
    assert_int_equal(xstream_trim(s, &t, NULL), 2);
    assert_int_equal(s->length, 0);
    assert_int_equal(s->nodes.count, 1);
    s->last_id = id_of(1, 0);
    append_ok(s, id_of(2, 0), "f");
    assert_int_equal(s->nodes.count, 1);
    assert_true(xstream_contains(s, id_of(2, 0), NULL));
    append_ok(s, id_of(3, 0), "f");
    append_ok(s, id_of(4, 0), "g");
    assert_int_equal(s->length, 3);
    xstream_free(s);
}

static void ids_wrap_round_in_a_node(void **state)
{
    struct xstream *s = xstream_new();
    append_ok(s, id_of(1, UINT64_MAX), "f");
    append_ok(s, id_of(2, 0), "f");
    append_ok(s, id_of(UINT64_MAX, 1), "f");
    append_ok(s, XSTREAM_ID_MAX, "f");
    assert_int_equal(s->nodes.count, 1);
    assert_true(xstream_contains(s, XSTREAM_ID_MAX, NULL));
    assert_true(xstream_contains(s, id_of(2, 0), NULL));
    assert_int_equal(xstream_delete(s, id_of(1, UINT64_MAX), NULL), XSTREAM_OK);
    assert_int_equal(xstream_id_compare(s->first_id, id_of(2, 0)), 0);
    struct xstream_id id = XSTREAM_ID_MAX;
    assert_false(xstream_id_increment(&id));
    assert_false(xstream_id_decrement(&id));
    id = id_of(3, 0);
    assert_true(xstream_id_decrement(&id));
    assert_int_equal(xstream_id_compare(id, id_of(2, UINT64_MAX)), 0);
    xstream_free(s);
}

static void nodes_end_at_their_limits(void **state)
{
    struct type_limits by_count = {.stream_node_entries = 3};
    struct type_limits by_bytes = {.stream_node_bytes = 100};
    struct slice words[] = {slice_str("f"), slice_str("12345678901234567890")};
    struct xstream_pairs pairs = {words, 1};
    struct xstream *s = xstream_new(), *t = xstream_new();
    for (uint64_t i = 1; i <= 10; i++) {
        assert_int_equal(xstream_append(s, id_of(i, 0), pairs, &by_count, NULL), XSTREAM_OK);
        assert_int_equal(xstream_append(t, id_of(i, 0), pairs, &by_bytes, NULL), XSTREAM_OK);
    }
    assert_int_equal(s->nodes.count, 4);
    assert_int_equal(t->nodes.count, 4);
    xstream_free(s);
    xstream_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_against_a_model),
        cmocka_unit_test(pending_against_a_model),
        cmocka_unit_test(ids_come_again_after_a_node_without_live_entries),
        cmocka_unit_test(ids_wrap_round_in_a_node),
        cmocka_unit_test(nodes_end_at_their_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
