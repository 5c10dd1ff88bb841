/* Changes a list and an array of its elements, under changing compression depths. Each change runs
 * with its first allocation failing, then with its second, and so on. The undo log takes back every
 * run but the last, with a failing allocation too. A frozen view must encode the list as it was,
 * and an uncompressed twin must have the same RDB bytes. Link with --wrap for malloc, calloc and
 * realloc. */
#include <stdlib.h>
#include "list.h"
#include "murmur.h"
#include "rdb_value.h"
#include "rng.h"
#include "undo_log.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define OPERATIONS_MAX 200

static unsigned allocations, failing; /* failing: the number of the one that fails, or 0 */

#define WRAP(name, parameters, arguments)                                            \
    void *__real_##name parameters;                                                  \
    void *__wrap_##name parameters;                                                  \
    void *__wrap_##name parameters                                                   \
    {                                                                                \
        return failing && ++allocations == failing ? NULL : __real_##name arguments; \
    }
WRAP(malloc, (size_t size), (size))
WRAP(calloc, (size_t count, size_t size), (count, size))
WRAP(realloc, (void *p, size_t size), (p, size))

enum kind { REPLACE, DELETE, TRIM, REMOVE, INSERT, INSERT_TOO, PUSH };

struct change {
    unsigned kind; /* all from PUSH on are pushes */
    bool forward;
    size_t index, count;
    uint8_t value;
};

struct model {
    uint8_t of[OPERATIONS_MAX];
    size_t count;
};

static struct type_limits limits;

/* An integer, noise, and text up to the size of a plain node. All are different. */
static struct slice value_of(uint8_t value)
{
    static const size_t lens[] = {0, 1, 30, 70, 130, 600, 1500, 4200};
    static uint8_t text[4200], noise[200];
    if (!text[0]) {
        struct rng rng;
        rng_seed(&rng, 1);
        for (size_t i = 0; i < sizeof(noise); i++)
            noise[i] = (uint8_t)rng_next(&rng);
        for (size_t i = 0; i < sizeof(text); i++)
            text[i] = (uint8_t)('1' + i % 11);
    }
    return value < count_of(lens) ? slice_from(text, lens[value])
                                  : slice_from(noise, sizeof(noise));
}

static void model_delete(struct model *m, size_t index, size_t count)
{
    m->count -= count;
    memmove(m->of + index, m->of + index + count, m->count - index);
}

static void model_change(struct model *m, const struct change *c)
{
    if (c->kind == REPLACE) {
        m->of[c->index] = c->value;
    } else if (c->kind == DELETE) {
        model_delete(m, c->index, 1);
    } else if (c->kind == TRIM) {
        model_delete(m, c->forward ? 0 : m->count - c->count, c->count);
    } else if (c->kind == REMOVE) {
        for (size_t kept = 0, left = c->count; kept < m->count && left > 0;) {
            size_t index = c->forward ? kept : m->count - 1 - kept;
            bool equal = m->of[index] == c->value;
            model_delete(m, index, equal);
            left -= equal;
            kept += !equal;
        }
    } else {
        size_t index = c->kind < PUSH ? c->index + c->forward : c->forward ? 0 : m->count;
        memmove(m->of + index + 1, m->of + index, m->count++ - index);
        m->of[index] = c->value;
    }
}

static bool list_change(struct quicklist *q, const struct change *c)
{
    int fill = limits.list_listpack_size;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct slice value = value_of(c->value);
    struct quicklist_pos at = quicklist_read(q, (int64_t)c->index, buffer);
    if (c->kind >= PUSH)
        return quicklist_push(q, value, c->forward, fill);
    if (c->kind >= INSERT)
        return quicklist_insert(q, at, value, c->forward, fill);
    if (c->kind == REPLACE)
        return quicklist_replace(q, at, value, fill);
    if (c->kind == DELETE) {
        quicklist_delete(q, at);
    } else if (c->kind == TRIM) {
        quicklist_trim(q, c->forward, c->count, NULL);
    } else {
        at = quicklist_read(q, c->forward ? 0 : -1, buffer);
        struct quicklist_search s = {listpack_needle(value), at, c->forward, 0, NULL};
        for (size_t left = c->count; s.at.node && left > 0;) {
            s.skipped += quicklist_skip_unequal(&s.at, &s.needle, s.forward, UINT32_MAX);
            left -= s.at.node ? quicklist_delete_equal(q, &s, (left + 1) / 2) : 0;
        }
    }
    return true;
}

static void list_compare(const struct quicklist *q, const struct model *m, bool forward)
{
    char text[NUMBER_TEXT_SIZE];
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    quicklist_validate(q);
    CHECK(q->count == m->count);
    struct quicklist_pos at = quicklist_read(q, forward ? 0 : -1, buffer);
    for (size_t i = 0; i < m->count; i++, at = forward ? quicklist_next(at) : quicklist_prev(at))
        CHECK(
            slice_equal(quicklist_get(at, text), value_of(m->of[forward ? i : m->count - 1 - i])));
    CHECK(!at.node);
}

static void change_with_failures(struct quicklist *q, const struct change *c,
                                 const struct model *before, const struct model *after)
{
    bool failed = true;
    for (unsigned n = 1; failed; n++) {
        struct scratch scratch = {0};
        struct undo_log log = {.scratch = &scratch};
        undo_log_watch(&log, q);
        allocations = 0;
        failing = n;
        bool done = list_change(q, c);
        failing = 0;
        failed = allocations >= n;
        undo_log_unwatch(&log);
        CHECK(done || failed);
        list_compare(q, done ? after : before, n % 2);
        allocations = 0;
        failing = n;
        if (failed)
            undo_log_rollback(&log, q, &limits, NULL);
        failing = 0;
        scratch_free(&scratch);
    }
}

static uint64_t rdb_hash(struct rdb_value v)
{
    static uint8_t bytes[OPERATIONS_MAX * 4300];
    struct outbuf out;
    struct outbuf_cursor cursor;
    outbuf_init(&out);
    rdb_value_write(&(struct rdb_writer){.out = &out}, &v);
    outbuf_cursor_reset(&out, &cursor);
    outbuf_copy(&out, &cursor, bytes, out.len);
    uint64_t hash = murmur64(slice_from(bytes, out.len), 0, NULL);
    outbuf_clear(&out);
    return hash;
}

static uint64_t list_hash(struct list *l)
{
    return rdb_hash((struct rdb_value){.type = OBJ_LIST, .object = l});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const int fills[] = {1, 3, 8, -1};
    size_t count = size / 3 < OPERATIONS_MAX ? size / 3 : OPERATIONS_MAX;
    if (count == 0)
        return 0;
    struct list *stressed = list_new(), *compressed = list_new(), *twin = list_new();
    struct model m = {.count = 0};
    struct frozen *view = NULL;
    uint64_t view_hash = 0;
    limits.list_listpack_size = fills[data[0] % count_of(fills)];
    for (size_t i = 0; i < count; i++, data += 3) {
        struct model before = m;
        struct change c = {.kind = PUSH, .forward = data[0] & 1, .value = data[2] % 9};
        if (m.count > 0) {
            c.kind = data[0] / 2 % 20;
            c.index = data[1] % m.count;
            c.count = 1 + (c.kind == REMOVE ? c.index : c.index % 6);
        }
        if (i % 50 == 0) {
            quicklist_set_depth(&stressed->elements, data[1] % 4);
            quicklist_set_depth(&compressed->elements, data[1] % 4);
        }
        if (i == count / 2) {
            view_hash = list_hash(twin);
            view = frozen_open(OBJ_LIST, compressed, NULL);
        }
        model_change(&m, &c);
        change_with_failures(&stressed->elements, &c, &before, &m);
        CHECK(list_change(&compressed->elements, &c) && list_change(&twin->elements, &c));
    }
    CHECK(rdb_hash(rdb_value_frozen(view)) == view_hash);
    frozen_close(view, NULL);
    struct list *copy = list_copy(compressed, NULL);
    list_compare(&copy->elements, &m, true);
    CHECK(list_hash(copy) == list_hash(twin));
    list_free(copy);
    list_free(stressed);
    list_free(compressed);
    list_free(twin);
    return 0;
}
