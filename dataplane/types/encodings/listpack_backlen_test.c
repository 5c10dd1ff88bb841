/* Disputed elements in the RDB formats of every type. */
#include "listpack_backlen.h"
#include "test_rdb.h"

static const size_t disputed_lens[] = {16378, 2097146};
static uint8_t filler[2097147];

struct elements {
    struct slice at[16];
    size_t count;
};
#define ELEMENTS(...) \
    ((struct elements){{__VA_ARGS__}, sizeof((struct slice[]){__VA_ARGS__}) / sizeof(struct slice)})

/* Returns a listpack. Element i is in the short form if bit i of `shortened` is set. */
static struct slice pack(struct elements elements, unsigned shortened)
{
    uint8_t *lp = listpack_new();
    for (size_t i = 0; i < elements.count; i++) {
        assert_true(listpack_append(&lp, elements.at[i]));
        if (!(shortened >> i & 1))
            continue;
        uint32_t bytes = (uint32_t)listpack_bytes(lp) - 1;
        uint8_t *backlen = lp + bytes - (elements.at[i].len < 100000 ? 3 : 4);
        assert_int_equal(backlen[0], 0);
        memmove(backlen, backlen + 1, (size_t)(lp + bytes - backlen));
        backlen[0] = 0x7F;
        memcpy(lp, &bytes, sizeof(bytes));
    }
    return slice_from(lp, listpack_bytes(lp));
}

/* Returns true if the bytes have a listpack's header for a string of that length. */
static bool is_in_listpack(struct bytes b, size_t len)
{
    const uint8_t header[] = {0xF0, (uint8_t)len, (uint8_t)(len >> 8), (uint8_t)(len >> 16), 0};
    return memmem(b.data, b.len, header, sizeof(header));
}

/* Decodes and frees the input, and returns the value as the node encodes it. */
static struct bytes recode(struct bytes in, size_t count)
{
    struct decoded d;
    assert_int_equal(decode(&d, slice_from(in.data, in.len), 10000, 1), RDB_DONE);
    validate(&d.value);
    assert_int_equal(object_count(d.value.type, d.value.object), count);
    struct bytes out = encode(&d.value, false, 1000);
    decoded_free(&d);
    free(in.data);
    return out;
}

static void assert_same_bytes(struct bytes a, struct bytes b)
{
    assert_int_equal(a.len, b.len);
    assert_memory_equal(a.data, b.data, a.len);
    free(a.data);
    free(b.data);
}

static struct bytes container(uint8_t type, struct slice lp)
{
    struct bytes b = type == RDB_LIST_QUICKLIST_2
                         ? COMPOSE(type, COUNT(1), COUNT(RDB_CONTAINER_PACKED), lp)
                         : COMPOSE(type, lp);
    free((void *)lp.data);
    return b;
}

static void test_both_forms_load_and_neither_is_written(void **state)
{
    static const struct {
        uint8_t type;
        size_t count;
    } formats[] = {{RDB_LIST_QUICKLIST_2, 4},
                   {RDB_SET_LISTPACK, 4},
                   {RDB_HASH_LISTPACK, 2},
                   {RDB_ZSET_LISTPACK, 2}};
    for (size_t f = 0; f < count_of(formats); f++) {
        for (size_t i = 0; i < 2 * count_of(disputed_lens); i++) {
            struct slice value = slice_from(filler, disputed_lens[i / 2]);
            struct slice lp =
                pack(ELEMENTS(value, LITERAL("1"), LITERAL("b"), LITERAL("2")), i % 2);
            struct bytes out = recode(container(formats[f].type, lp), formats[f].count);
            assert_non_null(memmem(out.data, out.len, value.data, value.len));
            assert_false(is_in_listpack(out, value.len));
            free(recode(out, formats[f].count).data);
        }
    }
}

static void test_neighbouring_sizes_stay_in_listpacks(void **state)
{
    for (size_t len = disputed_lens[0] - 1; len <= disputed_lens[0] + 1; len += 2) {
        struct slice lp = pack(ELEMENTS(slice_from(filler, len), LITERAL("1")), 0);
        struct bytes out = recode(container(RDB_HASH_LISTPACK, lp), 1);
        assert_true(is_in_listpack(out, len));
        free(out.data);
    }
}

static void assert_written_without_listpack(enum obj_type type, void *object)
{
    struct bytes b = encode(&(struct rdb_value){.type = type, .object = object}, false, 1000);
    assert_false(is_in_listpack(b, disputed_lens[0]));
    free(recode(b, object_count(type, object)).data);
    object_free(type, object);
}

static void test_raised_limits(void **state)
{
    constexpr int nodes_of_64_kb = -5;
    const struct slice value = slice_from(filler, disputed_lens[0]), small = LITERAL("a");
    struct list *l = list_new();
    struct quicklist *q = &l->elements;
    for (int i = 0; i < 6; i++)
        assert_true(quicklist_push(q, small, false, nodes_of_64_kb));
    assert_true(quicklist_insert(q, quicklist_seek(q, 1), value, true, nodes_of_64_kb));
    assert_true(quicklist_replace(q, quicklist_seek(q, 4), value, nodes_of_64_kb));
    assert_true(quicklist_push(q, value, true, nodes_of_64_kb));
    assert_int_equal(
        quicklist_push_some(q, (struct slice[]){small, value}, 2, false, nodes_of_64_kb), 1);
    assert_written_without_listpack(OBJ_LIST, l);

    struct type_limits raised = limits;
    raised.hash_listpack_value_bytes = sizeof(filler);
    struct hash *h = hash_new();
    assert_int_equal(hash_set_value(h, small, value, &raised), HASH_ADDED);
    assert_true(hash_is_compact(h));
    assert_written_without_listpack(OBJ_HASH, h);
}

/* Returns a stream with the entry 0-1, in which elements 3, 9 and 10 are the large ones. */
static struct bytes stream(unsigned shortened)
{
    static const uint8_t node_id[RDB_STREAM_ID_BYTES] = {[15] = 1};
    const struct slice zero = LITERAL("0"), one = LITERAL("1"), two = LITERAL("2");
    const struct slice large = slice_from(filler, disputed_lens[0]);
    struct slice lp = pack(ELEMENTS(one, zero, two, large, LITERAL("f"), zero, two, zero, zero,
                                    slice_from(filler, disputed_lens[1]), large, LITERAL("5")),
                           shortened);
    struct bytes b = COMPOSE(RDB_STREAM_LISTPACKS_2, COUNT(1), slice_from(node_id, sizeof(node_id)),
                             lp, COUNT(1), COUNT(0), COUNT(1), COUNT(0), COUNT(1), COUNT(0),
                             COUNT(0), COUNT(1), COUNT(0));
    free((void *)lp.data);
    return b;
}

static void test_streams_get_the_long_form(void **state)
{
    for (unsigned forms = 0; forms < 8; forms++)
        assert_same_bytes(recode(stream((forms & 1) << 3 | (forms >> 1) << 9), 1), stream(0));
}

static void test_damaged_short_form(void **state)
{
    const struct elements pair = ELEMENTS(LITERAL("f"), slice_from(filler, disputed_lens[0]));
    for (unsigned bit = 0; bit < 16; bit++) {
        struct slice lp = pack(pair, 1 << 1);
        ((uint8_t *)lp.data)[lp.len - 2 - bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_invalid(container(RDB_HASH_LISTPACK, lp));
    }
    struct slice lp = pack(pair, 1 << 1);
    const uint8_t *element = listpack_next(listpack_first(lp.data));
    size_t size = (size_t)(lp.data + lp.len - 1 - element);
    assert_int_equal(listpack_short_entry_check(element, size), size);
    assert_int_equal(listpack_short_entry_check(element, size - 1), 0);
    free((void *)lp.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_both_forms_load_and_neither_is_written),
        cmocka_unit_test(test_neighbouring_sizes_stay_in_listpacks),
        cmocka_unit_test(test_raised_limits),
        cmocka_unit_test(test_streams_get_the_long_form),
        cmocka_unit_test(test_damaged_short_form),
    };
    memset(filler, 'x', sizeof(filler));
    return cmocka_run_group_tests_name("listpack_backlen", tests, nullptr, nullptr);
}
