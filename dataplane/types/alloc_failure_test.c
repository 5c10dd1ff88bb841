/* Every allocation of every change fails once: the object must be valid and hold what it held (or,
 * where the contract says so, a compact form past its limit), and nothing may leak. The test puts
 * its own malloc before the allocator's, so it is not built with sanitizers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "failing_malloc.h"
#include "frozen.h"
#include "hash.h"
#include "keyhash.h"
#include "list.h"
#include "set.h"
#include "xstream.h"
#include "zset.h"

static const struct type_limits limits = {.hash_listpack_entries = 4,
                                          .hash_listpack_value_bytes = 20,
                                          .set_intset_entries = 4,
                                          .set_listpack_entries = 6,
                                          .set_listpack_value_bytes = 24,
                                          .list_listpack_size = -1,
                                          .zset_listpack_entries = 4,
                                          .zset_listpack_value_bytes = 20};
static uint8_t long_value[5000];

/* One change to an object of `before` elements; done says whether it took place, and `added` what
 * it adds. */
struct change {
    enum obj_type type;
    unsigned before;
    bool (*apply)(void *object);
    unsigned added;
};

static void element_add(enum obj_type type, void *object, unsigned n)
{
    char text[16];
    struct slice s = slice_from(text, (size_t)snprintf(text, sizeof(text), "%u", n));
    if (type == OBJ_HASH)
        assert_int_equal(hash_set(object, s, s, &limits), HASH_ADDED);
    else if (type == OBJ_SET)
        assert_int_equal(set_add(object, s, &limits), SET_ADDED);
    else if (type == OBJ_ZSET)
        assert_int_equal(zset_add(object, s, &(struct zset_change){0, n}, &limits), ZSET_ADDED);
    else
        assert_true(quicklist_push(&((struct list *)object)->elements, s, false, -1));
}

static void *object_of(enum obj_type type, unsigned count)
{
    void *object = type == OBJ_HASH   ? (void *)hash_new()
                   : type == OBJ_SET  ? (void *)set_new()
                   : type == OBJ_ZSET ? (void *)zset_new()
                                      : list_new();
    for (unsigned i = 0; i < count; i++)
        element_add(type, object, i);
    return object;
}

static void object_validate(enum obj_type type, void *object)
{
    if (type == OBJ_HASH)
        hash_validate(object);
    else if (type == OBJ_SET)
        set_validate(object);
    else if (type == OBJ_ZSET)
        zset_validate(object);
    else
        quicklist_validate(&((struct list *)object)->elements);
}

static bool hash_add_short(void *object)
{
    return hash_set(object, slice_str("f"), slice_str("v"), &limits) != HASH_NO_MEMORY;
}

static bool hash_add_long(void *object)
{
    return hash_set(object, slice_str("f"), slice_from(long_value, 100), &limits) != HASH_NO_MEMORY;
}

static bool hash_change(void *object)
{
    return hash_set(object, slice_str("1"), slice_str("longer"), &limits) != HASH_NO_MEMORY;
}

static bool hash_give_time(void *object)
{
    return hash_expire(object, slice_str("1"), 1000) == HASH_UPDATED;
}

/* A short element needs no allocation if its bucket has space. */
static bool hash_update_timed(void *object)
{
    const struct dict_item pair = {slice_str("1"), slice_from(long_value, 200), 1000};
    bool done = hash_store(object, &pair, &limits) != HASH_NO_MEMORY;
    assert_int_equal(hash_time(object, pair.key), done ? 1000 : EXPIRY_NONE);
    return done;
}

static bool hash_copies_times(void *object)
{
    struct hash *copy = hash_give_time(object) ? hash_copy(object, NULL) : NULL;
    if (!copy)
        return false;
    assert_int_equal(hash_time(copy, slice_str("1")), 1000);
    hash_free(copy);
    return true;
}

/* The TTL and the field need one allocation each. */
static bool hash_add_timed(void *object)
{
    const struct dict_item pair = {slice_str("f"), slice_str("v"), 1000};
    bool done = hash_store(object, &pair, &limits) != HASH_NO_MEMORY;
    assert_int_equal(hash_has_times(object), done);
    return done;
}

static bool hash_fill_timed(void *object)
{
    const struct slice pairs[] = {slice_str("a"), slice_str("1"), slice_str("b"), slice_str("2")};
    bool done = hash_fill(object, pairs, 2, 1000, &limits);
    assert_int_equal(hash_time(object, slice_str("b")), done ? 1000 : EXPIRY_NONE);
    return done;
}

static bool set_add_number(void *object)
{
    return set_add(object, slice_str("70000"), &limits) != SET_NO_MEMORY;
}

static bool set_add_text(void *object)
{
    return set_add(object, slice_str("text"), &limits) != SET_NO_MEMORY;
}

static bool zset_put(void *object, const char *member, double score)
{
    return zset_add(object, slice_str(member), &(struct zset_change){0, score}, &limits) !=
           ZSET_NO_MEMORY;
}

static bool zset_put_last(void *object)
{
    return zset_put(object, "new", 100);
}

static bool zset_put_first(void *object)
{
    return zset_put(object, "new", 0.1);
}

static bool zset_put_long(void *object)
{
    return zset_put(object, "longer than a listpack takes", 1);
}

/* Every digit of it is needed. */
static bool zset_change_in_place(void *object)
{
    return zset_put(object, "1", 1.0 / 3 + 1);
}

static bool zset_change_forward(void *object)
{
    return zset_put(object, "1", 1.0 / 3 + 100);
}

static bool zset_change_backward(void *object)
{
    return zset_put(object, "2", -1.0 / 3);
}

static struct quicklist *elements_of(void *object)
{
    return &((struct list *)object)->elements;
}

static bool list_push_short(void *object)
{
    return quicklist_push(elements_of(object), slice_str("x"), true, -1);
}

static bool list_push_long(void *object)
{
    return quicklist_push(elements_of(object), slice_from(long_value, 5000), true, -1);
}

static bool list_insert_long(void *object)
{
    struct quicklist *q = elements_of(object);
    return quicklist_insert(q, quicklist_seek(q, 2), slice_from(long_value, 5000), true, -1);
}

static bool list_insert_middle(void *object)
{
    struct quicklist *q = elements_of(object);
    return quicklist_insert(q, quicklist_seek(q, 1), slice_from(long_value, 4000), false, -1);
}

static bool list_replace_long(void *object)
{
    struct quicklist *q = elements_of(object);
    return quicklist_replace(q, quicklist_seek(q, 1), slice_from(long_value, 5000), -1);
}

static bool copy_of(enum obj_type type, void *object)
{
    void *copy = object_copy(type, object, NULL);
    if (copy)
        object_free(type, copy);
    return copy;
}

static bool hash_copies(void *object)
{
    return copy_of(OBJ_HASH, object);
}

static bool set_copies(void *object)
{
    return copy_of(OBJ_SET, object);
}

static bool zset_copies(void *object)
{
    return copy_of(OBJ_ZSET, object);
}

static bool list_copies(void *object)
{
    return copy_of(OBJ_LIST, object);
}

static const struct change changes[] = {
    {OBJ_HASH, 2, hash_add_short, 1},      {OBJ_HASH, 4, hash_add_short, 1},
    {OBJ_HASH, 3, hash_add_long, 1},       {OBJ_HASH, 9, hash_add_long, 1},
    {OBJ_HASH, 16, hash_add_short, 1},     {OBJ_HASH, 3, hash_change, 0},
    {OBJ_HASH, 9, hash_change, 0},         {OBJ_HASH, 3, hash_copies, 0},
    {OBJ_HASH, 9, hash_copies, 0},         {OBJ_HASH, 3, hash_give_time, 0},
    {OBJ_HASH, 3, hash_copies_times, 0},   {OBJ_HASH, 9, hash_copies_times, 0},
    {OBJ_SET, 2, set_add_number, 1},       {OBJ_SET, 4, set_add_number, 1},
    {OBJ_SET, 3, set_add_text, 1},         {OBJ_SET, 16, set_add_text, 1},
    {OBJ_SET, 3, set_copies, 0},           {OBJ_SET, 9, set_copies, 0},
    {OBJ_ZSET, 3, zset_put_last, 1},       {OBJ_ZSET, 3, zset_put_first, 1},
    {OBJ_ZSET, 4, zset_put_first, 1},      {OBJ_ZSET, 32, zset_put_first, 1},
    {OBJ_ZSET, 3, zset_put_long, 1},       {OBJ_ZSET, 3, zset_change_in_place, 0},
    {OBJ_ZSET, 3, zset_change_forward, 0}, {OBJ_ZSET, 3, zset_change_backward, 0},
    {OBJ_ZSET, 3, zset_copies, 0},         {OBJ_ZSET, 9, zset_copies, 0},
    {OBJ_LIST, 3, list_push_short, 1},     {OBJ_LIST, 3, list_push_long, 1},
    {OBJ_LIST, 6, list_insert_long, 1},    {OBJ_LIST, 200, list_insert_middle, 1},
    {OBJ_LIST, 6, list_replace_long, 0},   {OBJ_LIST, 6, list_copies, 0},
    {OBJ_HASH, 129, hash_add_short, 1},    {OBJ_HASH, 256, hash_add_short, 1},
    {OBJ_HASH, 130, hash_update_timed, 0}, {OBJ_HASH, 130, hash_copies_times, 0},
    {OBJ_SET, 128, set_add_text, 1},       {OBJ_SET, 256, set_add_text, 1},
    {OBJ_SET, 130, set_copies, 0},         {OBJ_HASH, 3, hash_update_timed, 0},
    {OBJ_HASH, 3, hash_add_timed, 1},      {OBJ_HASH, 0, hash_fill_timed, 2},
};

/* Moves an object into a buffer with less than 8 spare bytes, if an entry could embed it. A list
 * is moved out by its command instead (exec/failed_allocation_test.c). */
static void *embedded_if_possible(enum obj_type type, void *object)
{
    static _Alignas(8) uint8_t entry[EMBEDDED_ROOM_MAX];
    struct embedding value;
    if (type == OBJ_LIST || !object_embedding(type, object, &value))
        return object;
    uint8_t *block = embedded_init(entry, 0, (embedded_offset(0) + value.block.len + 7) / 8 * 8);
    embedded_set(block, value.form, value.block.len);
    memcpy(block, value.block.data, value.block.len);
    object_free(type, object);
    return block;
}

/* Fails the n-th allocation of the change; false: it has no n-th. */
static bool change_fails(const struct change *change, bool embedded, unsigned n)
{
    long baseline = outstanding;
    void *object = object_of(change->type, change->before);
    if (embedded)
        object = embedded_if_possible(change->type, object);
    countdown = n;
    failed = false;
    bool done = change->apply(object);
    countdown = 0;
    bool injected = failed;
    assert_true(done || injected);
    object_validate(change->type, object);
    assert_int_equal(object_count(change->type, object),
                     change->before + (done ? change->added : 0));
    /* It works when there is memory again. */
    if (!done)
        assert_true(change->apply(object));
    object_validate(change->type, object);
    assert_int_equal(object_count(change->type, object), change->before + change->added);
    object_free(change->type, object);
    assert_int_equal(outstanding, baseline);
    return injected;
}

static void test_no_change_is_lost_or_half_done(void **state)
{
    for (size_t i = 0; i < count_of(changes); i++) {
        unsigned n = 1;
        while (change_fails(&changes[i], false, n))
            n++;
        assert_true(n > 1);
    }
}

static void test_embedded_objects_survive_a_failed_move(void **state)
{
    unsigned failures = 0;
    for (size_t i = 0; i < count_of(changes); i++)
        for (unsigned n = 1; change_fails(&changes[i], true, n); n++)
            failures++;
    assert_true(failures > count_of(changes));
}

static void test_new_objects(void **state)
{
    for (unsigned n = 1; n <= 2; n++) {
        long baseline = outstanding;
        countdown = n;
        assert_null(hash_new());
        countdown = n;
        assert_null(set_new());
        countdown = n;
        assert_null(zset_new());
        countdown = 1;
        assert_null(list_new());
        assert_int_equal(outstanding, baseline);
    }
}

/* ---- frozen views ---- */

#define VIEW_ELEMENTS 12

static void *viewed_new(enum obj_type type)
{
    if (type != OBJ_STREAM) {
        void *object = type == OBJ_HASH   ? (void *)hash_new()
                       : type == OBJ_SET  ? (void *)set_new()
                       : type == OBJ_ZSET ? (void *)zset_new()
                                          : list_new();
        for (unsigned i = 0; i < VIEW_ELEMENTS; i++)
            element_add(type, object, i);
        struct slice big = slice_from(long_value, sizeof(long_value)); /* for a table */
        if (type == OBJ_HASH)
            assert_int_equal(hash_set(object, big, big, &limits), HASH_ADDED);
        if (type == OBJ_SET)
            assert_int_equal(set_add(object, big, &limits), SET_ADDED);
        return object;
    }
    struct xstream *s = xstream_new();
    struct slice words[] = {slice_str("f"), slice_str("v")};
    struct xstream_group *g = xstream_group_new(s, words[0], XSTREAM_ID_ZERO, 0);
    struct xstream_consumer *consumer = xstream_consumer_new(s, g, words[1], 0);
    for (uint64_t i = 1; i <= VIEW_ELEMENTS; i++) {
        struct xstream_id id = {i, 0};
        assert_int_equal(xstream_append(s, id, (struct xstream_pairs){words, 1}, &limits, NULL),
                         XSTREAM_OK);
        assert_non_null(xstream_nack_new(s, g, id, consumer));
    }
    return s;
}

/* Removes one element, which needs no memory unless the value has a view. */
static void viewed_change(enum obj_type type, void *object)
{
    struct slice one = slice_str("1");
    if (type == OBJ_HASH) {
        assert_true(hash_delete(object, one));
    } else if (type == OBJ_SET) {
        assert_true(set_remove(object, one));
    } else if (type == OBJ_ZSET) {
        assert_true(zset_remove(object, one));
    } else if (type == OBJ_LIST) {
        struct quicklist *q = &((struct list *)object)->elements;
        quicklist_delete(q, quicklist_seek(q, 1));
    } else {
        struct xstream_trim trim = {.by = XSTREAM_TRIM_LENGTH};
        assert_true(xstream_nack_delete(object, xstream_group_find(object, slice_str("f")),
                                        (struct xstream_id){1, 0}));
        assert_int_equal(xstream_trim(object, &trim, NULL), VIEW_ELEMENTS);
    }
}

/* Returns true if the view has failed. */
static bool view_fails(enum obj_type type, unsigned nth_allocation)
{
    struct frozen_item item;
    enum frozen_step step = FROZEN_END;
    uint64_t items = 0;
    void *object = viewed_new(type);
    countdown = nth_allocation;
    failed = false;
    struct frozen *view = frozen_open(type, object, NULL);
    viewed_change(type, object);
    object_free(type, object);
    while (view && (step = frozen_next(view, &item)) != FROZEN_END)
        items += step == FROZEN_ITEM;
    countdown = 0;
    bool fails = !view || frozen_failed(view);
    assert_true(fails ? failed : items == frozen_info(view)->items);
    if (view)
        frozen_close(view, NULL);
    return fails;
}

static void test_a_view_fails_instead_of_the_writer(void **state)
{
    static const enum obj_type types[] = {OBJ_HASH, OBJ_SET, OBJ_ZSET, OBJ_LIST, OBJ_STREAM};
    for (size_t i = 0; i < count_of(types); i++) {
        long baseline = outstanding;
        unsigned n = 0, failures = 0;
        do {
            failures += view_fails(types[i], ++n);
            assert_int_equal(outstanding, baseline);
        } while (failed);
        assert_true(failures > 3);
    }
}

int main(void)
{
    key_hash_seed_set(47);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_change_is_lost_or_half_done),
        cmocka_unit_test(test_embedded_objects_survive_a_failed_move),
        cmocka_unit_test(test_new_objects),
        cmocka_unit_test(test_a_view_fails_instead_of_the_writer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
