/* Edits of a string in place, against a flat model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "in_place.h"
#include "metrics.h"
#include "one_lcore.h"
#include "qsbr.h"
#include "rng.h"
#include "test_node.h"
#include "test_size.h"

#define BYTES_MAX (70 * BIGSTR_CHUNK) /* two levels of nodes */

static struct test_node *node;
static struct test_client *client;
static struct ks *ks;

static __attribute__((format(printf, 1, 2))) const char *run(const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(text, sizeof(text) - 2, format, args);
    va_end(args);
    memcpy(text + len, "\r\n", 2);
    test_send(client, text, (size_t)len + 2);
    return test_replies(client, NULL);
}

static int setup(void **state)
{
    node = test_node_new(2);
    client = test_connect(node, 0);
    ks = test_worker(node, 0)->ks;
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

/* Returns the current version of k, without sealing it. */
static struct bigstr *version(void)
{
    struct key key = key_of(slice_str("k"));
    ks_lock(ks, key.slot);
    struct bigstr *b = entry_big(ks_find_open(ks, &key, 0));
    ks_unlock(ks, key.slot);
    return b;
}

static bool is_open(void)
{
    struct key key = key_of(slice_str("k"));
    return ks_is_editable(ks, &key);
}

static void test_edits_keep_the_version(void **state)
{
    run("SETBIT k 800000 1");
    const struct bigstr *b = version();
    assert_string_equal(run("SETBIT k 9 1"), ":0\r\n");
    assert_string_equal(run("SETRANGE k %d abcd", BIGSTR_CHUNK - 2), ":100001\r\n");
    assert_string_equal(run("EXPIRE k 100\r\nAPPEND k xy"), ":1\r\n:100003\r\n");
    assert_string_equal(run("BITFIELD k INCRBY u8 8 1 GET u8 8"), "*2\r\n:65\r\n:65\r\n");
    assert_string_equal(run("MULTI\r\nSETBIT k 9 0\r\nEXEC"), "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
    assert_ptr_equal(version(), b);
    for (int i = 0; i < 2; i++) { /* only the second run prepares a rollback */
        run("EVAL \"redis.call('APPEND', 'k', 'z') redis.call('SETBIT', 'k', ARGV[1], 1)\" 1 k %d",
            i);
        assert_int_equal(bigstr_len(version()), 100004 + i);
        assert_ptr_equal(version(), b);
    }
    assert_string_equal(run("GETBIT k 9\r\nTTL k"), ":0\r\n:100\r\n");
    run("GET k\r\nSETBIT k 9 1");
    assert_ptr_not_equal(version(), b);
}

static void test_reads_leave_it_open(void **state)
{
    static const char *const reads[][2] = {
        {"GETBIT k 8000000", ":1\r\n"},
        {"GETRANGE k 14319 14320", "$2\r\nab\r\n"},
        {"STRLEN k", ":1000001\r\n"},
        {"BITCOUNT k 0 20000", ":6\r\n"},
        {"BITCOUNT k", ":7\r\n"},
        {"BITPOS k 1 20000", ":8000000\r\n"},
        {"BITFIELD_RO k GET u8 #14320", "*1\r\n:98\r\n"},
        {"BITOP NOT other k", ":1000001\r\n"},
        {"EXISTS k\r\nTYPE k", ":1\r\n+string\r\n"},
        {"TTL k\r\nOBJECT ENCODING k", ":-1\r\n$3\r\nraw\r\n"},
        {"EVAL \"redis.call('MEMORY', 'USAGE', 'k')\" 1 k", "$-1\r\n"},
        {"WATCH k\r\nMULTI\r\nEXEC", "+OK\r\n+OK\r\n*0\r\n"},
        {"MULTI\r\nGETBIT k 0\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n"},
        {"EVAL \"return redis.call('GETBIT', 'k', 0)\" 1 k", ":0\r\n"},
        {"CLIENT TRACKING ON\r\nGETBIT k 0", "+OK\r\n:0\r\n"},
    };
    run("SETBIT k 8000000 1");
    const struct bigstr *b = version();
    run("BITFIELD k SET u16 %d %d", 8 * (BIGSTR_CHUNK - 1), 'a' << 8 | 'b'); /* in two chunks */
    for (size_t i = 0; i < count_of(reads); i++) {
        assert_string_equal(run("%s", reads[i][0]), reads[i][1]);
        assert_ptr_equal(version(), b);
        assert_true(is_open());
    }
}

/* A string that is no longer written returns to lock-free reads. */
static void test_a_series_of_reads_seals(void **state)
{
    run("SETBIT k 800000 1");
    for (int i = 0; i < 300; i++) {
        run("SETBIT k %d 1\r\nGETBIT k 0", i);
        assert_true(is_open());
    }
    for (int i = 0; i < 300; i++)
        run("GETBIT k 0");
    assert_false(is_open());
}

static void test_short_work_takes_no_claim(void **state)
{
    test_node_config(node, "hll-sparse-max-bytes", "0");
    run("SETBIT k 100000000 0\r\nSETBIT k 31 1\r\nPFADD h a");
    uint64_t claims = metric_sum(METRIC_long_commands);
    assert_string_equal(run("BITPOS k 1\r\nPFMERGE u h h h h h h h\r\nPFCOUNT u h h h h h h"),
                        ":31\r\n+OK\r\n:1\r\n");
    assert_string_equal(run("MULTI\r\nSETBIT k 0 0\r\nBITFIELD k SET u8 0 0\r\nEXEC"),
                        "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:0\r\n*1\r\n:0\r\n");
    assert_int_equal(metric_sum(METRIC_long_commands), claims);
    assert_string_equal(run("BITPOS k 1 4"), ":-1\r\n");
    assert_int_equal(metric_sum(METRIC_long_commands), claims + 1);
}

/* Writes that do copy a chunk bring the budget for freeing the old one. */
static void test_freeing_keeps_up_with_copies(void **state)
{
    enum { CHUNKS = 189, VERSION_BYTES = 1536 }; /* three full nodes; two nodes and a short chunk */
    struct key key = key_of(slice_str("k"));
    for (int i = 0; i < CHUNKS; i++)
        run("SETRANGE k %d ab", i * BIGSTR_CHUNK);
    for (size_t i = 0; i < 2000; i++) {
        const struct bigstr *old = entry_big(ks_get(ks, &key, 0));
        struct bigstr *b = bigstr_write(old, i % CHUNKS * BIGSTR_CHUNK, slice_str("cd"));
        struct entry *e = ks_entry_big(ks, &key, b, EXPIRY_NONE);
        ks_lock(ks, key.slot);
        ks_put(ks, &key, e);
        ks_unlock(ks, key.slot);
        if (i % 50 == 0) {
            ks_reclaim(ks, true, 1);
            qsbr_quiescent();
        }
    }
    assert_in_range(ks_retired_bytes(ks->shared), 0, 200 * VERSION_BYTES);
}

static void test_hyperloglog(void **state)
{
    test_node_config(node, "hll-sparse-max-bytes", "0");
    run("PFADD k a");
    const struct bigstr *b = version();
    assert_string_equal(run("PFADD k b c\r\nPFADD k d"), ":1\r\n:1\r\n");
    assert_ptr_equal(version(), b);
    assert_string_equal(run("PFADD k d\r\nPFCOUNT k\r\nPFADD k e\r\nPFADD k f\r\nPFCOUNT k"),
                        ":0\r\n:4\r\n:1\r\n:1\r\n:6\r\n");
    b = version();
    run("PFADD more x y\r\nWATCH k");
    assert_string_equal(run("PFMERGE k more\r\nMULTI\r\nEXEC"), "+OK\r\n+OK\r\n*-1\r\n");
    assert_ptr_equal(version(), b);
    assert_string_equal(run("PFCOUNT k"), ":8\r\n");
    run("SETRANGE k 0 NONE");
    assert_non_null(strstr(run("PFADD k g"), "WRONGTYPE"));
}

static void test_an_edit_is_a_change(void **state)
{
    struct test_client *other = test_connect(node, 1);
    run("SETBIT k 800000 1");
    TEST_SAYS(other, "WATCH k\r\n", "+OK\r\n");
    const struct bigstr *b = version();
    run("SETRANGE k 0 ab");
    assert_ptr_equal(version(), b);
    TEST_SAYS(other, "MULTI\r\nEXEC\r\n", "+OK\r\n*-1\r\n");
    uint64_t changes = ks_changes(ks->shared);
    run("SETBIT k 800000 1\r\nBITFIELD k SET u8 0 97");
    assert_int_equal(ks_changes(ks->shared), changes);
    run("SETBIT k 800001 1");
    assert_int_equal(ks_changes(ks->shared), changes + 1);
    test_node_config(node, "proto-max-bulk-len", "1mb");
    assert_non_null(strstr(run("SETRANGE k 1048575 ab"), "maximum allowed size"));
}

static uint8_t model[BYTES_MAX + 256], held_model[sizeof(model)], actual[sizeof(model)];
static size_t model_len;

static void edit_randomly(struct rng *rng, size_t gap_max)
{
    size_t at = rng_below(rng, model_len + gap_max) % BYTES_MAX, len = 1;
    if (rng_below(rng, 4) == 0 && at > BIGSTR_CHUNK) /* at the edge of a chunk */
        at -= at % BIGSTR_CHUNK + rng_below(rng, 3);
    unsigned kind = (unsigned)rng_below(rng, 5), byte = 'a' + (unsigned)rng_below(rng, 26);
    if (kind == 0 && model_len < BYTES_MAX) {
        at = model_len;
        model[at] = (uint8_t)byte;
        run("APPEND k %c", byte);
    } else if (kind == 1) {
        len = 4;
        memset(model + at, (int)byte, len);
        run("SETRANGE k %zu %.4s", at, (const char *)model + at);
    } else if (kind == 2) {
        len = 2;
        model[at] = model[at + 1] = (uint8_t)byte;
        run("BITFIELD k SET u16 %zu %u", 8 * at, byte * 257);
    } else if (kind == 3) {
        model[at] ^= 128;
        assert_int_equal(run("SETBIT k %zu %d", 8 * at, model[at] >> 7)[1], '1' - (model[at] >> 7));
    } else { /* the undeclared key makes it roll back and run again */
        model[at] = (uint8_t)(model[at] + 1);
        run("EVAL \"redis.call('BITFIELD', 'k', 'INCRBY', 'u8', %zu, 1) "
            "return redis.call('GET', 'other%zu')\" 1 k",
            8 * at, at);
    }
    model_len = at + len > model_len ? at + len : model_len;
}

static void expect_bytes(const struct bigstr *b, const uint8_t *bytes, size_t len)
{
    assert_int_equal(bigstr_len(b), len);
    bigstr_copy(b, 0, len, actual);
    assert_true(memcmp(actual, bytes, len) == 0);
}

/* A reference, as a reply or a snapshot holds it, keeps the bytes that it had. */
static void test_random_edits(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    run("SET k x\r\nDEL k");
    uint64_t used = ks_used_bytes(ks->shared);
    for (unsigned round = 0; round < test_size(60, 1000); round++) {
        size_t held_len = model_len;
        if (round % 20 == 0) {
            held_len = model_len = round % 40 ? 62 * BIGSTR_CHUNK : 5000;
            memset(model, 0, sizeof(model));
            run("DEL k\r\nSETBIT k %zu 0", 8 * model_len - 1);
        }
        struct bigstr *held = bigstr_get(version());
        memcpy(held_model, model, held_len);
        for (unsigned i = 0; i < 100; i++)
            edit_randomly(&rng, 4000);
        expect_bytes(version(), model, model_len);
        expect_bytes(held, held_model, held_len);
        bigstr_put(held);
    }
    run("DEL k");
    assert_int_equal(ks_used_bytes(ks->shared), used);
}

static const struct entry *entry(void)
{
    struct key key = key_of(slice_str("k"));
    return ks_get(ks, &key, 0);
}

/* The string grows through every size class of an entry, and then leaves it. */
static void test_inside_the_entry_with_one_lcore(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    node = test_node_new(1);
    client = test_connect(node, 0);
    ks = test_worker(node, 0)->ks;
    ks_declare_alone(ks);
    run("SET k x\r\nDEL k");
    uint64_t used = ks_used_bytes(ks->shared);
    memset(model, 0, sizeof(model));
    model_len = 3;
    run("SETRANGE k 2 x\r\nEXPIRE k 100");
    const struct entry *e = entry();
    run("SETBIT k 0 1\r\nSETBIT k 0 0\r\nBITFIELD k SET u8 16 0");
    assert_ptr_equal(entry(), e);
    while (model_len <= ENTRY_EMBED_MAX) {
        struct slice value = entry_string(entry());
        assert_true(slice_equal(value, slice_from(model, model_len)));
        edit_randomly(&rng, 1 + model_len / 40);
    }
    expect_bytes(version(), model, model_len);
    run("DEL k");
    assert_int_equal(ks_used_bytes(ks->shared), used);
    test_node_free(node);
}

/* The entry's size class may have room where the length needs a second byte. */
static void test_short_strings_grow_with_one_lcore(void **state)
{
    node = test_node_new(1);
    client = test_connect(node, 0);
    ks = test_worker(node, 0)->ks;
    test_node_config(node, "maxmemory-policy", "allkeys-lfu");
    test_node_config(node, "lfu-log-factor", "0");
    test_node_config(node, "lfu-decay-time", "0");
    run("SET k x");
    model[0] = 'x';
    for (model_len = 2; model_len < 200; model_len++) {
        model[model_len - 1] = (uint8_t)('a' + model_len % 26);
        long before = atol(run("OBJECT FREQ k") + 1);
        assert_int_equal(atol(run("APPEND k %c", model[model_len - 1]) + 1), model_len);
        assert_int_equal(atol(run("OBJECT FREQ k") + 1), before + 1); /* in place or not */
        struct key key = key_of(slice_str("k"));
        struct slice value = entry_string(ks_get(ks, &key, KS_READ_NO_TOUCH));
        assert_true(slice_equal(value, slice_from(model, model_len)));
    }
    test_node_free(node);
}

static void test_a_counter_with_one_lcore(void **state)
{
    node = test_node_new(1);
    client = test_connect(node, 0);
    ks = test_worker(node, 0)->ks;
    run("SET k 97 EX 100\r\nWATCH k");
    const struct entry *e = entry();
    assert_string_equal(run("INCR k\r\nGET k\r\nTTL k"), ":98\r\n$2\r\n98\r\n:100\r\n");
    assert_ptr_equal(entry(), e);
    assert_string_equal(run("MULTI\r\nEXEC"), "+OK\r\n*-1\r\n");
    assert_string_equal(run("DECRBY k 99\r\nGET k"), ":-1\r\n$2\r\n-1\r\n");
    assert_string_equal(run("INCRBY k 101\r\nGET k\r\nTTL k"), ":100\r\n$3\r\n100\r\n:100\r\n");
    run("APPEND k 0\r\nINCR k");
    assert_string_equal(run("OBJECT ENCODING k"), "$3\r\nint\r\n");
    test_node_free(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_edits_keep_the_version, setup, teardown),
        cmocka_unit_test_setup_teardown(test_reads_leave_it_open, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_series_of_reads_seals, setup, teardown),
        cmocka_unit_test_setup_teardown(test_short_work_takes_no_claim, setup, teardown),
        cmocka_unit_test_setup_teardown(test_freeing_keeps_up_with_copies, setup, teardown),
        cmocka_unit_test_setup_teardown(test_hyperloglog, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_edit_is_a_change, setup, teardown),
        cmocka_unit_test_setup_teardown(test_random_edits, setup, teardown),
        cmocka_unit_test(test_inside_the_entry_with_one_lcore),
        cmocka_unit_test(test_short_strings_grow_with_one_lcore),
        cmocka_unit_test(test_a_counter_with_one_lcore),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
