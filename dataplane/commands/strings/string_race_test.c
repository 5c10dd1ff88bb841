/* Several lcores change the same strings at once: nothing may be lost, whether the new value was
 * built without the lock or under it. */
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include "bits.h"
#include "clock.h"
#include "exec_worker.h"
#include "families.h"
#include "hll.h"
#include "object.h"
#include "qsbr.h"
#include "string_value.h"
#include "table.h"
#include "test_size.h"

#define LCORES 3
#define ROUNDS ((int)test_size(500, 2000))
#define APPEND_BYTES 7
#define FIELD_BIT "160000" /* in a string of several chunks */
#define BITS_FIRST 200000

static struct keyspace *keyspace;
static struct node node; /* a primary */

struct lcore {
    unsigned id;
    struct worker worker;
    struct exec_worker exec;
    struct ks *ks;
    struct outbuf out;
    struct reply reply;
    bool failed;
};

static void run(struct lcore *l, void (*handler)(struct call *), struct slice *argv, uint32_t argc)
{
    struct key key = key_of(argv[1]);
    struct call call = {
        .worker = &l->worker,
        .ks = l->ks,
        .reply = &l->reply,
        .command = command_lookup(argv[0]),
        .argv = argv,
        .argc = argc,
        .keys = &key,
        .key_count = 1,
    };
    handler(&call);
    l->failed |= l->reply.failed;
    outbuf_clear(&l->out);
}

static void lcore_begin(struct lcore *l)
{
    qsbr_register();
    l->ks = ks_new(keyspace, l->id, l->id + 1);
    l->ks->master = true;
    l->ks->now_ms = 1700000000000;
    l->worker = (struct worker){.id = l->id, .node = &node, .ks = l->ks, .config = config_get()};
    l->worker.exec = &l->exec;
    outbuf_init(&l->out);
    l->reply = (struct reply){.out = &l->out, .protocol = 2};
}

static void lcore_end(struct lcore *l)
{
    ks_free(l->ks);
    qsbr_unregister();
}

/* A number that no other round of no other lcore has. */
static struct slice round_text(const struct lcore *l, int round, char text[16])
{
    int len = snprintf(text, 16, "%d", BITS_FIRST + round * LCORES + (int)l->id);
    return slice_from(text, (size_t)len);
}

static void pair_compare(struct call *c, const struct entry *e, void *arg)
{
    uint8_t first = string_peek(e, 0).data[0];
    if (first % 16 == 0)
        sched_yield();
    c->reply->failed |= string_peek(e, 20000).data[0] != first;
}

static void pair_read_open(struct call *c)
{
    string_read(c, pair_compare, NULL);
}

/* Edits in place never show in a version that a reader has found. The two counters are in
 * different chunks, and always change together. */
static void pair_edit_and_read(struct lcore *l, int round)
{
    struct slice edit[] = {slice_str("bitfield"), slice_str("pair"), slice_str("incrby"),
                           slice_str("u8"),       slice_str("0"),    slice_str("1"),
                           slice_str("incrby"),   slice_str("u8"),   slice_str(FIELD_BIT),
                           slice_str("1")};
    struct key keys[] = {key_of(edit[1]), key_of(slice_str("bits"))};
    const struct entry *found[2];
    run(l, cmd_bitfield, edit, count_of(edit));
    run(l, pair_read_open, edit, 2);
    if (round % 4 > 0)
        return;
    if (round % 8 == 0)
        found[0] = ks_get(l->ks, &keys[0], 0);
    else
        ks_get_many(l->ks, keys, 2, found, 0);
    uint8_t first = string_peek(found[0], 0).data[0];
    run(l, cmd_bitfield, edit, count_of(edit));
    l->failed |= string_peek(found[0], 20000).data[0] != first;
}

static void *lcore_main(void *arg)
{
    struct lcore *l = arg;
    struct slice incr[] = {slice_str("incr"), slice_str("counter")};
    struct slice append[] = {slice_str("append"), slice_str("text"), slice_from("abcdefg", 7)};
    struct slice set_nx[] = {slice_str("set"), slice_str("token"), slice_str("x"), slice_str("nx")};
    struct slice field[] = {slice_str("bitfield"), slice_str("field"),   slice_str("incrby"),
                            slice_str("u32"),      slice_str(FIELD_BIT), slice_str("1")};
    struct slice set_bit[] = {slice_str("setbit"), slice_str("bits"), {0}, slice_str("1")};
    struct slice pf_add[] = {slice_str("pfadd"), slice_str("hll"), {0}};
    struct slice pf_count[] = {slice_str("pfcount"), slice_str("hll")};
    char text[16];
    lcore_begin(l);
    for (int i = 0; i < ROUNDS; i++) {
        set_bit[2] = pf_add[2] = round_text(l, i, text);
        run(l, cmd_bitfield, field, 6);
        pair_edit_and_read(l, i);
        run(l, cmd_setbit, set_bit, 4);
        run(l, cmd_pfadd, pf_add, 3);
        run(l, cmd_pfcount, pf_count, 2);
        run(l, cmd_incr, incr, 2);
        run(l, cmd_append, append, 3);
        run(l, cmd_set, set_nx, 4);
        ks_reclaim(l->ks, false, 100);
        qsbr_quiescent();
    }
    lcore_end(l);
    return NULL;
}

static void expect_text(struct lcore *l, const char *name, size_t len)
{
    struct key key = key_of(slice_str(name));
    const struct entry *e = ks_get(l->ks, &key, 0);
    assert_non_null(e);
    assert_int_equal(entry_string_len(e), len);
}

/* Every lcore's bits, counts and elements are there. */
static void expect_bits(struct lcore *l)
{
    struct key field = key_of(slice_str("field")), bits = key_of(slice_str("bits"));
    const struct entry *e = ks_get(l->ks, &field, 0);
    assert_non_null(e);
    uint8_t bytes[BITS_FIELD_BYTES] = {0};
    for (size_t i = 0; i < 4; i++)
        bytes[i] = string_peek(e, 20000 + i).data[0];
    assert_int_equal(bits_field_get(bytes, 0, 32), LCORES * ROUNDS);
    e = ks_get(l->ks, &bits, 0);
    assert_non_null(e);
    uint64_t count = 0;
    struct slice piece;
    for (size_t at = 0; (piece = string_peek(e, at)).len > 0; at += piece.len)
        count += bits_count(piece);
    assert_int_equal(count, LCORES * ROUNDS);
}

static void expect_elements(struct lcore *l)
{
    static struct hll h, want;
    struct key key = key_of(slice_str("hll"));
    const struct entry *e = ks_get(l->ks, &key, 0);
    assert_non_null(e);
    hll_begin(&h, entry_string_len(e));
    string_copy(e, h.bytes);
    hll_init(&want);
    for (int i = 0; i < LCORES * ROUNDS; i++) {
        struct lcore as = {.id = (unsigned)(i % LCORES)};
        char text[16];
        hll_raise(&want, hll_element(round_text(&as, i / LCORES, text)), 3000);
    }
    assert_int_equal(h.len, want.len);
    assert_memory_equal(h.bytes + HLL_HEADER_BYTES, want.bytes + HLL_HEADER_BYTES,
                        h.len - HLL_HEADER_BYTES);
}

static void test_nothing_is_lost(void **state)
{
    static struct lcore lcores[LCORES + 1];
    pthread_t threads[LCORES];
    clock_init();
    commands_init();
    config_publish(config_new());
    keyspace = keyspace_new(object_ops, 1);
    for (unsigned i = 0; i < LCORES; i++) {
        lcores[i].id = i;
        assert_int_equal(pthread_create(&threads[i], NULL, lcore_main, &lcores[i]), 0);
    }
    for (unsigned i = 0; i < LCORES; i++) {
        pthread_join(threads[i], NULL);
        assert_false(lcores[i].failed);
    }
    lcores[LCORES].id = LCORES;
    lcore_begin(&lcores[LCORES]);
    struct key counter = key_of(slice_str("counter"));
    const struct entry *e = ks_get(lcores[LCORES].ks, &counter, 0);
    assert_non_null(e);
    char text[16];
    int len = snprintf(text, sizeof(text), "%d", LCORES * ROUNDS);
    assert_true(slice_equal(entry_string(e), slice_from(text, (size_t)len)));
    expect_text(&lcores[LCORES], "text", (size_t)LCORES * ROUNDS * APPEND_BYTES);
    expect_text(&lcores[LCORES], "token", 1);
    expect_bits(&lcores[LCORES]);
    expect_elements(&lcores[LCORES]);
    lcore_end(&lcores[LCORES]);
    keyspace_free(keyspace);
    config_unpublish();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nothing_is_lost),
    };
    return cmocka_run_group_tests_name("string_race", tests, NULL, NULL);
}
