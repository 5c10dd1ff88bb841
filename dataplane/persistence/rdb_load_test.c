/* Files as Redis wrote them, files of all encodings there ever were, and damaged ones. Arguments:
 * two files that redis-server 7.0.15 made of the same data set, with and without compression, then
 * the seeds of the fuzzer of values (types/testing/rdb_value_fuzz.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/resource.h>
#include <cmocka.h>
#include "config.h"
#include "module_keys.h"
#include "qsbr.h"
#include "rdb_crc.h"
#include "test_load.h"

/* Of that data set: DEBUG DIGEST. */
#define REDIS_DIGEST "b5c78585d402fc1c8a339faca229444c09bb6983"
#define FILE_MAX 200000

static char **files;
static int file_count;

struct bytes {
    uint8_t data[FILE_MAX];
    size_t len;
};

static void put(struct bytes *b, const void *data, size_t len)
{
    assert_true(b->len + len <= FILE_MAX);
    memcpy(b->data + b->len, data, len);
    b->len += len;
}

#define PUT(b, literal) put(b, literal, sizeof(literal) - 1)

static struct bytes *file_read(const char *path)
{
    struct bytes *b = calloc(1, sizeof(*b));
    FILE *file = fopen(path, "rb");
    assert_non_null(file);
    b->len = fread(b->data, 1, FILE_MAX, file);
    fclose(file);
    return b;
}

static void put_checksum(struct bytes *b)
{
    uint64_t crc = rdb_crc(0, b->data, b->len);
    put(b, &crc, 8);
}

static struct slice whole(const struct bytes *b)
{
    return slice_from(b->data, b->len);
}

static void digest_entry(void *arg, const struct entry *e)
{
    struct {
        struct digester *digester;
        struct digest all;
    } *d = arg;
    digest_dataset_add(d->digester, &d->all, e, NULL);
}

static void assert_digest(struct ks *ks, const char *want)
{
    char text[DIGEST_TEXT_SIZE];
    struct {
        struct digester *digester;
        struct digest all;
    } d = {.digester = digester_new()};
    digest_database_begin(d.digester, &d.all, 0);
    uint64_t cursor = 0;
    do
        cursor = ks_scan(ks, KS_DATABASE_0, cursor, 1000, digest_entry, &d);
    while (cursor != 0);
    digester_free(d.digester);
    digest_text(&d.all, text);
    assert_string_equal(text, want);
}

/* ---- what is good ---- */

static void test_files_of_redis(void **state)
{
    static const size_t steps[] = {1, 7, 100, FILE_MAX};
    for (unsigned i = 0; i < 8; i++) {
        struct test_load t;
        struct bytes *b = file_read(files[i / 4]);
        size_t len = b->len;
        PUT(b, "what stands behind it");
        test_load_begin(&t, false);
        assert_int_equal(test_load_bytes(&t, whole(b), steps[i % 4]), RDB_LOAD_DONE);
        assert_int_equal(t.used, len);
        assert_int_equal(t.load.info.keys, 20);
        assert_true(t.spanned_keys >= (test_load_splits ? 18 : 0)); /* not the streams */
        assert_int_equal(ks_count(t.keyspace), 20);
        assert_int_equal(ks_expiring_count(t.keyspace), 1);
        assert_digest(t.ks, REDIS_DIGEST);
        const struct function_library *library = t.load.info.functions;
        assert_non_null(library);
        assert_null(library->next);
        assert_memory_equal(library->code, "#!lua name=mylib\n", 17);
        test_load_end(&t);
        free(b);
    }
}

/* Every encoding since Redis 1.2, as keys of one file. */
static void test_all_encodings(void **state)
{
    struct bytes *b = calloc(1, sizeof(*b));
    PUT(b, "REDIS0011");
    for (int i = 2; i < file_count; i++) {
        struct bytes *seed = file_read(files[i]);
        uint8_t name[2] = {1, (uint8_t)i};
        put(b, seed->data + 1, 1);
        put(b, name, 2);
        put(b, seed->data + 2, seed->len - 2);
        free(seed);
    }
    PUT(b, "\xff");
    put_checksum(b);
    for (size_t step = 1; step < FILE_MAX; step = step * 5 + 3) {
        struct test_load t;
        test_load_begin(&t, false);
        assert_int_equal(test_load_bytes(&t, whole(b), step), RDB_LOAD_DONE);
        assert_int_equal(t.used, b->len);
        assert_int_equal(ks_count(t.keyspace), file_count - 2);
        test_load_end(&t);
    }
    free(b);
}

/* A file of the given middle; want: what is wrong with it, NULL: nothing. */
static void check_parts(struct test_load *t, const char *head, const void *parts, size_t len,
                        bool replica, const char *want)
{
    struct bytes *b = calloc(1, sizeof(*b));
    put(b, head, 9);
    put(b, parts, len);
    PUT(b, "\xff");
    if (strcmp(head, "REDIS0005") >= 0)
        put_checksum(b);
    for (size_t step = 1; step < 100; step += 33) {
        if (step > 1)
            test_load_end(t);
        test_load_begin(t, replica);
        enum rdb_load_result result = test_load_bytes(t, whole(b), step);
        if (want)
            assert_non_null(strstr(t->load.error, want));
        assert_int_equal(result, want ? RDB_LOAD_FAILED : RDB_LOAD_DONE);
    }
    free(b);
}

#define PARTS(t, head, parts, replica, want) \
    check_parts(t, head, parts, sizeof(parts) - 1, replica, want)
#define KEY(name) "\x00\x01" name "\x01v"
/* Two ranges are on their way. */
#define SLOTS_MOVE                             \
    "\xf3\x28"                                 \
    "0123456789012345678901234567890123456789" \
    "\x02\x05\x07\x40\x80\x80\x00\x00\x3f\xff"
#define LONG_AGO_MS "\xfc\x10\x00\x00\x00\x00\x00\x00\x00"

static void test_attributes(void **state)
{
    struct test_load t;
    struct key key = key_of(slice_str("a"));
    const char parts[] = "\xfa\x07repl-id\x28"
                         "0123456789012345678901234567890123456789"
                         "\xfa\x0brepl-offset\xc1\x39\x30\xfa\x0erepl-stream-db\xc0\x00"
                         "\xfa\x05other\x00\xfe\x00\xf4\x05\x01\x00\xfb\x02\x01"
                         "\xfd\xff\xff\xff\x7f\xf8\x40\x64" KEY("a") KEY("b");
    check_parts(&t, "REDIS0010", parts, sizeof(parts) - 1, false, NULL);
    assert_string_equal(t.load.info.repl_id, "0123456789012345678901234567890123456789");
    assert_int_equal(t.load.info.repl_offset, 12345);
    assert_int_equal(t.load.info.repl_database, 0);
    const struct entry *e = ks_get(t.ks, &key, KS_READ_NO_TOUCH);
    assert_int_equal(entry_expiry_ms(e), (int64_t)INT32_MAX * 1000);
    assert_int_equal(entry_idle_s(e, TEST_NOW_MS), 100);
    assert_int_equal(ks_expiring_count(t.keyspace), 1); /* what belonged to "a" is not for "b" */
    test_load_end(&t);
}

static void test_position_without_its_database(void **state)
{
    struct test_load t;
    const char *databases[] = {"\xfa\x0erepl-stream-db\x02-1", "\xfa\x0erepl-stream-db\00565536",
                               "\xfa\x05other\x01x", "\xfa\x0erepl-stream-db\x01\x30",
                               "\xfa\x0erepl-stream-db\xc0\x63"};
    for (unsigned i = 0; i < count_of(databases); i++) {
        char parts[100] = "\xfa\x0brepl-offset\xc1\x39\x30";
        strcat(parts, databases[i]);
        check_parts(&t, "REDIS0010", parts, strlen(parts), false, NULL);
        assert_int_equal(t.load.info.repl_offset, i >= 3 ? 12345 : -1);
        test_load_end(&t);
    }
}

/* Valkey 7.2 runs commands as Redis 7.2 does, and valkey-json needs version 8. */
static void test_rules_of_valkey(void **state)
{
    struct test_load t;
    PARTS(&t, "REDIS0011", "\xfa\x0avalkey-ver\0057.2.5", false, NULL);
    assert_int_equal(ks_json_rules(t.keyspace), JSON_RULES_REDIS);
    test_load_end(&t);
    PARTS(&t, "REDIS0011", "\xfa\x0avalkey-ver\0058.0.0", false, NULL);
    assert_int_equal(ks_json_rules(t.keyspace), JSON_RULES_VALKEY_ASSUMED);
    test_load_end(&t);
}

static void test_old_versions(void **state)
{
    struct test_load t;
    PARTS(&t, "REDIS0001", KEY("a"), false, NULL); /* no checksum */
    assert_int_equal(ks_count(t.keyspace), 1);
    test_load_end(&t);
    PARTS(&t, "REDIS0011", KEY("a") "\xff\0\0\0\0\0\0\0\0", false, NULL); /* none wanted */
    assert_int_equal(ks_count(t.keyspace), 1);
    test_load_end(&t);
}

static void test_expired(void **state)
{
    struct test_load t;
    PARTS(&t, "REDIS0010", LONG_AGO_MS KEY("a") KEY("b"), false, NULL);
    assert_int_equal(ks_count(t.keyspace), 1);
    assert_int_equal(t.load.info.expired, 1);
    test_load_end(&t);
    PARTS(&t, "REDIS0010", LONG_AGO_MS KEY("a") KEY("b"), true, NULL);
    assert_int_equal(ks_count(t.keyspace), 2);
    assert_int_equal(t.load.info.expired, 0);
    test_load_end(&t);
    PARTS(&t, "REDIS0010", "\xfa\x0brepl-offset\xc0\x05" LONG_AGO_MS KEY("a"), false, NULL);
    assert_int_equal(ks_count(t.keyspace), 1);
    test_load_end(&t);
}

/* A list, set, hash, sorted set, a list of listpacks, a hash as an empty listpack. */
static void test_empty_values(void **state)
{
    struct test_load t;
    PARTS(&t, "REDIS0010",
          "\x01\x01"
          "a"
          "\x00"
          "\x02\x01"
          "b"
          "\x00"
          "\x04\x01"
          "c"
          "\x00"
          "\x05\x01"
          "d"
          "\x00"
          "\x12\x01"
          "e"
          "\x00"
          "\x10\x01"
          "f"
          "\x07\x07\0\0\0\0\0\xff" KEY("g"),
          false, NULL);
    assert_int_equal(t.load.info.empty, 6);
    assert_int_equal(ks_count(t.keyspace), 1);
    test_load_end(&t);
}

/* ---- what is not ---- */

#define CASE(head, parts, want)              \
    {                                        \
        head, parts, sizeof(parts) - 1, want \
    }

static void test_refused(void **state)
{
    static const struct {
        const char *head, *parts;
        size_t len;
        const char *want;
    } cases[] = {
        CASE("RADIS0010", "", "not an RDB file"),
        CASE("REDIS0x10", "", "not an RDB file"),
        CASE("REDIS0000", "", "not an RDB file"),
        CASE("REDIS0080", "", "not an RDB file"),
        CASE("VALKEY011", "", "not an RDB file"),
        CASE("VALKEY08x", "", "not an RDB file"),
        CASE("REDIS0014",
             "\x1c\x01"
             "a"
             "\x01",
             "an array of Redis 8.8"),
        CASE("VALKEY081",
             "\x17\x01"
             "a"
             "\x01",
             "a path hash of Valkey"),
        CASE("REDIS0099",
             "\x63\x01"
             "a"
             "\x01",
             "not an RDB file"),
        CASE("REDIS0079",
             "\x63\x01"
             "a"
             "\x01",
             "unknown value type 99"),
        CASE("REDIS0013", "\xf3\x01", "module metadata for a key"),
        CASE("VALKEY080", SLOTS_MOVE, "during a slot import"),
        CASE("VALKEY080",
             "\xf3\x01"
             "m\x80\x00\x00\x40\x01",
             "invalid RDB data"),
        CASE("REDIS0015", "\xf2\x01", "a hash template of Redis 8.10"),
        CASE("REDIS0015", "\x1e\x01k\x01", "not HIMPORT), which this node cannot load"),
        CASE("REDIS0015", "\x20\x01k\x01", "a hash template of Redis 8.10"),
        CASE("VALKEY081", "\x1e\x01k\x01", "unknown value type 30"),
        CASE("VCS\1\1\0\1\4\x22", "\x4d\x18....", "set rdbcompression yes"),
        CASE("VALKEY099", "\xf2\x01", "unknown RDB opcode"),
        CASE("REDIS0010", KEY("a") KEY("b") KEY("a"), "duplicate key"),
        CASE("REDIS0010", "\xfe\x10" KEY("a"), "in a database that this node does not have"),
        CASE("REDIS0010", "\xf7\x01\x01\x01\x00", "invalid RDB data"),
        CASE("REDIS0010", "\xf7\x01\x02\x01\x06\x00", "invalid RDB data"),
        CASE("REDIS0010", "\xf6\x01", "older than Redis 7.0.0"),
        CASE("REDIS0010",
             "\x07\x01"
             "a"
             "\x01",
             "a module value"),
        CASE("REDIS0010",
             "\x63\x01"
             "a"
             "\x01",
             "unknown value type 99"),
        CASE("REDIS0010",
             "\x07\x01"
             "a"
             "\x81\x45\xe2\x52\x38\xdf\x91\x2c\x09",
             "a module value (ReJSON-RL) of version 9"),
        CASE("REDIS0010", "\xfe\xc0", "invalid RDB data"),
    };
    for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct test_load t;
        check_parts(&t, cases[i].head, cases[i].parts, cases[i].len, false, cases[i].want);
        test_load_end(&t);
    }
}

/* One field of each type: two integers, a float, a double, a string and an encoded string. */
#define MODULE_AUX                                                     \
    "\xf7\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x02\x01\x01\x00\x02\x40" \
    "\x80\x03wxyz\x04stuvwxyz\x05\x28stuvwxyzstuvwxyzstuvwxyzstuvwxyz" \
    "stuvwxyz\x05\xc0\x00\x00"

static void test_module_metadata_is_skipped(void **state)
{
    struct test_load t;
    PARTS(&t, "REDIS0010", MODULE_AUX KEY("a") MODULE_AUX KEY("b") MODULE_AUX, false, NULL);
    assert_int_equal(ks_count(t.keyspace), 2);
    test_load_end(&t);
}

/* The stream behind a full synchronisation brings the rest, a file has none. */
static void test_slots_that_move(void **state)
{
    struct test_load t;
    PARTS(&t, "VALKEY080", SLOTS_MOVE SLOTS_MOVE KEY("a"), true, NULL);
    assert_int_equal(ks_count(t.keyspace), 1);
    test_load_end(&t);
}

/* Announced sizes of 2^60 and strings of 4 GB, with less address space than that: what would be
 * allocated for them could not be had, and the error would be another. */
static void test_allocates_what_came(void **state)
{
    struct rlimit before, tight = {(rlim_t)3 << 30, (rlim_t)3 << 30};
    struct test_load t;
    assert_int_equal(getrlimit(RLIMIT_AS, &before), 0);
    tight.rlim_max = before.rlim_max;
#ifdef SW_SANITIZE
    tight = before; /* the sanitizers need much more address space themselves */
#endif
    assert_int_equal(setrlimit(RLIMIT_AS, &tight), 0);
    const char hint[] = "\xfb\x81\x10\0\0\0\0\0\0\0\x81\x10\0\0\0\0\0\0\0" KEY("a");
    check_parts(&t, "REDIS0010", hint, sizeof(hint) - 1, false, NULL);
    test_load_end(&t);
    const char name[] = "\x00\x80\xff\xff\xff\xff"
                        "abc";
    check_parts(&t, "REDIS0010", name, sizeof(name) - 1, false, "unexpected end of file");
    test_load_end(&t);
    const char value[] = "\x00\x01"
                         "a"
                         "\x80\xff\xff\xff\xff"
                         "abc";
    check_parts(&t, "REDIS0010", value, sizeof(value) - 1, false, "unexpected end of file");
    test_load_end(&t);
    const char count[] = "\x02\x01"
                         "a"
                         "\x81\x10\0\0\0\0\0\0\0\x01"
                         "x";
    check_parts(&t, "REDIS0010", count, sizeof(count) - 1, false, "invalid value encoding");
    test_load_end(&t);
    assert_int_equal(setrlimit(RLIMIT_AS, &before), 0);
}

static void test_truncated(void **state)
{
    for (int file = 0; file < 2; file++) {
        struct bytes *b = file_read(files[file]);
        for (size_t len = 0; len < b->len; len++) {
            struct test_load t;
            test_load_begin(&t, false);
            assert_int_equal(test_load_bytes(&t, slice_from(b->data, len), len % 2 ? 50 : FILE_MAX),
                             RDB_LOAD_FAILED);
            assert_non_null(strstr(t.load.error, "unexpected end of file"));
            test_load_end(&t);
        }
        free(b);
    }
}

/* Into a keyspace, and only looked at: that is quicker. */
static void test_every_bit(void **state)
{
    struct rdb_load_options options = {.limits = test_limits};
    for (int file = 0; file < 2; file++) {
        struct bytes *b = file_read(files[file]);
        for (size_t bit = 0; bit < 8 * b->len; bit++) {
            struct test_load t;
            struct slice in = whole(b);
            b->data[bit / 8] ^= (uint8_t)(1 << bit % 8);
            rdb_load_init(&t.load, &options);
            assert_int_equal(rdb_load_step(&t.load, &in, true), RDB_LOAD_FAILED);
            rdb_load_fini(&t.load);
            if (bit % 9 == 0) {
                test_load_begin(&t, false);
                assert_int_equal(test_load_bytes(&t, whole(b), bit % 2 ? FILE_MAX : 64),
                                 RDB_LOAD_FAILED);
                test_load_end(&t);
            }
            b->data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        }
        free(b);
    }
}

/* Without a keyspace: the same verdicts. */
static void test_only_looked_at(void **state)
{
    struct bytes *b = file_read(files[0]);
    struct rdb_load_options options = {.limits = test_limits};
    for (int damage = 0; damage < 2; damage++) {
        struct rdb_load load;
        struct slice in = whole(b);
        b->data[b->len / 2] ^= (uint8_t)damage;
        rdb_load_init(&load, &options);
        assert_int_equal(rdb_load_step(&load, &in, true), damage ? RDB_LOAD_FAILED : RDB_LOAD_DONE);
        assert_true(damage || load.info.keys == 20);
        rdb_load_fini(&load);
    }
    free(b);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_files_of_redis),
        cmocka_unit_test(test_all_encodings),
        cmocka_unit_test(test_attributes),
        cmocka_unit_test(test_rules_of_valkey),
        cmocka_unit_test(test_old_versions),
        cmocka_unit_test(test_position_without_its_database),
        cmocka_unit_test(test_expired),
        cmocka_unit_test(test_empty_values),
        cmocka_unit_test(test_refused),
        cmocka_unit_test(test_slots_that_move),
        cmocka_unit_test(test_module_metadata_is_skipped),
        cmocka_unit_test(test_allocates_what_came),
        cmocka_unit_test(test_truncated),
        cmocka_unit_test(test_every_bit),
        cmocka_unit_test(test_only_looked_at),
    };
    files = argv + 1;
    file_count = argc - 1;
    qsbr_register();
    config_publish(config_new());
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    test_load_splits = true;
    failed += cmocka_run_group_tests_name("with spans", tests, NULL, NULL);
    qsbr_unregister();
    config_unpublish();
    return failed;
}
