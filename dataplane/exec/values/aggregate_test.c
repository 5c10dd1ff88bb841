/* What aggregates cost is accounted as they change: after any commands the keyspace's count of a
 * key is what the object says, and nothing is left once the keys are gone. */
#include "check.h"
#include "field_expiry.h"
#include "hash.h"
#include "list.h"
#include "object.h"
#include "one_client.h"
#include "set.h"
#include "zset.h"

static uint64_t used_bytes(void)
{
    return ks_used_bytes(test_worker(node, 0)->ks->shared);
}

static void run(const char *text)
{
    test_send(client, text, strlen(text));
    test_send(client, "\r\n", 2);
    assert_true(test_replies(client, NULL)[0] != '-');
}

/* The bytes that a key adds, by creating it beside what is there. */
static uint64_t cost_of(const char *command)
{
    uint64_t before = used_bytes();
    run(command);
    return used_bytes() - before;
}

static void changes_are_accounted(void **state)
{
    static const char *const commands[] = {
        "hset k a 1 b 2",
        "hset k a 1111111111111111111111111111111111111111111111111111111111111111111111 c 3",
        "hdel k a c",
        "hincrby k b 70000",
        "hdel k b",
        "sadd k 1 2 3",
        "sadd k 70000000000",
        "sadd k x y z",
        "srem k 1 2 3 x",
        "spop k 2",
        "spop k 9",
        "rpush k a b c d e f",
        "lset k 2 1111111111111111111111111111111111111111111111111111111111111111111111",
        "linsert k before d x",
        "ltrim k 1 -2",
        "lrem k 0 x",
        "lmove k k left right",
        "lpop k 9",
        "zadd k 1 a 2 b 0.1 c",
        "zincrby k 0.30000000000000004 a",
        "zrem k b",
        "zadd k 3 1111111111111111111111111111111111111111111111111111111111111111111111 4 d",
        "zadd k 9 a",
        "zadd k 5 e 6 f 7 g",
        "zpopmin k 2",
        "zremrangebyrank k 0 1",
        "zrangestore k k 0 1",
        "zpopmax k 9",
        "geoadd k 1 1 a 2 2 b",
        "geosearchstore k k frommember a byradius 1 m",
        "zrem k a",
    };
    /* A neighbour in the slot keeps its index. */
    run("set {k}neighbour x");
    uint64_t empty = used_bytes();
    for (size_t i = 0; i < count_of(commands); i++) {
        run(commands[i]);
        struct ks *ks = test_worker(node, 0)->ks;
        struct key key = key_of(slice_str("k"));
        ks_lock(ks, key.slot);
        struct entry *e = ks_find(ks, &key, 0);
        uint64_t expected = empty;
        if (e)
            expected += entry_mem_bytes(e) + object_mem_bytes(entry_type(e), entry_object(e));
        ks_unlock(ks, key.slot);
        assert_int_equal(used_bytes(), expected);
    }
    assert_int_equal(used_bytes(), empty);
}

/* ---- embedded objects ---- */

struct shape {
    const char *add, *remove;  /* commands */
    const char *score, *value; /* arguments before and after an added element */
    const char *prefix;        /* of an element's number */
};

/* Checks the invariants of the only aggregate; empty is the used memory without it. Returns true if
 * it is embedded. */
static bool check_stored(const char *name, size_t count, bool has_ttl, uint64_t empty)
{
    struct ks *ks = test_worker(node, 0)->ks;
    struct key key = key_of(slice_str(name));
    struct embedding value;
    ks_lock(ks, key.slot);
    const struct entry *e = ks_find(ks, &key, 0);
    assert_non_null(e);
    enum obj_type type = entry_type(e);
    const void *object = entry_object(e);
    if (type == OBJ_HASH)
        hash_validate(object);
    else if (type == OBJ_SET)
        set_validate(object);
    else
        zset_validate(object);
    ks_validate_slot(ks, key.slot);
    assert_int_equal(object_count(type, object), count);
    assert_int_equal(entry_encoding(e), object_encoding(type, object));
    assert_int_equal(entry_expiry_ms(e) != EXPIRY_NONE, has_ttl);
    assert_int_equal(used_bytes(), empty + entry_mem_bytes(e) + object_mem_bytes(type, object));
    bool embedded = entry_is_embedded(e);
    assert_int_equal(embedded, object_embedding(type, object, &value));
    assert_false(entry_is_oversized(e));
    ks_unlock(ks, key.slot);
    return embedded;
}

/* Grows a value beyond all limits of embedding and shrinks it again. TTLs and names of all lengths
 * shift the block within the entry. */
static void grow_and_shrink(const struct shape *shape, uint64_t empty)
{
    enum { COUNT = 300 };
    char command[512], name[160] = "{k}";
    bool has_ttl = false;
    for (unsigned step = 1; step < 2 * COUNT; step++) {
        bool grows = step <= COUNT;
        unsigned element = grows ? step : step - COUNT, count = grows ? step : 2 * COUNT - step;
        snprintf(command, sizeof(command), "%s %s %s %s%u %s", grows ? shape->add : shape->remove,
                 name, grows ? shape->score : "", shape->prefix, element * 1000,
                 grows ? shape->value : "");
        run(command);
        bool embedded = check_stored(name, count, has_ttl, empty);
        assert_true(embedded || step > 15);
        if (step % 3 == 0) {
            has_ttl = !has_ttl;
            snprintf(command, sizeof(command), has_ttl ? "expire %s 1000" : "persist %s", name);
        } else {
            int old_len = snprintf(command, sizeof(command), "rename %s ", name);
            snprintf(name, sizeof(name), "{k}%0*u", (int)(step % 140), step);
            snprintf(command + old_len, sizeof(name), "%s", name);
        }
        run(command);
        check_stored(name, count, has_ttl, empty);
    }
    snprintf(command, sizeof(command), "del %s", name);
    run(command);
    assert_int_equal(used_bytes(), empty);
}

static void small_values_are_one_allocation(void **state)
{
#define TEN "0123456789"
    static const struct shape shapes[] = {
        {"hset", "hdel", "", "value", "field"},
        {"hset", "hdel", "", "x" TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN, "field"},
        {"sadd", "srem", "", "", ""},
        {"sadd", "srem", "", "", "9000000000"},
        {"sadd", "srem", "", "", "member" TEN},
        {"zadd", "zrem", "1.5", "", "member" TEN},
    };
    run("set {k}neighbour x");
    for (size_t i = 0; i < count_of(shapes); i++)
        grow_and_shrink(&shapes[i], used_bytes());
}

/* Checks the only list like check_stored(), and returns its entry. */
static const struct entry *check_list(size_t count, uint64_t empty)
{
    struct ks *ks = test_worker(node, 0)->ks;
    struct key key = key_of(slice_str("k"));
    ks_lock(ks, key.slot);
    const struct entry *e = ks_find(ks, &key, 0);
    assert_non_null(e);
    const void *object = entry_object(e);
    list_validate(object);
    ks_validate_slot(ks, key.slot);
    assert_int_equal(list_count(object), count);
    assert_int_equal(entry_encoding(e), list_encoding(object));
    assert_int_equal(used_bytes(), empty + entry_mem_bytes(e) + list_mem_bytes(object));
    assert_true(entry_is_embedded(e) || entry_mem_bytes(e) <= 48);
    ks_unlock(ks, key.slot);
    return e;
}

static void a_list_moves_out_of_its_entry_and_back(void **state)
{
    enum { COUNT = 130, EMBEDDED_MOST = 110, EMBEDDED_AGAIN = 27 }; /* of 18 bytes each */
    static const char *const adds[] = {"rpush k element%09u", "lpush k element%09u",
                                       "linsert k after element000000001 element%09u"};
    static const char *const removals[] = {"lpop k", "rpop k 1", "ltrim k 1 -1"};
    char command[128];
    run("set {k}neighbour x");
    uint64_t empty = used_bytes();
    for (unsigned count = 1; count <= COUNT; count++) {
        snprintf(command, sizeof(command), adds[count % 3], count);
        run(command);
        const struct entry *e = check_list(count, empty);
        assert_int_equal(entry_is_embedded(e), count <= EMBEDDED_MOST);
        assert_false(entry_is_oversized(e));
        run(count % 2 ? "expire k 1000" : "persist k");
    }
    for (unsigned count = COUNT - 1; count > 0; count--) {
        run(removals[count % 3]);
        assert_int_equal(entry_is_embedded(check_list(count, empty)), count <= EMBEDDED_AGAIN);
    }
    assert_in_range(used_bytes() - empty, 1, 256);
    run("lpop k");
    assert_int_equal(used_bytes(), empty);
}

static void a_queue_keeps_its_entry(void **state)
{
    run("set {k}neighbour x");
    uint64_t empty = used_bytes();
    run("rpush k a b c");
    assert_in_range(used_bytes() - empty, 1, 32);
    for (unsigned count = 4; count < 150; count++) {
        run("lpush k " TEN "abcdef");
        const struct entry *e = check_list(count, empty);
        uint64_t used = used_bytes();
        run("rpop k");
        assert_ptr_equal(check_list(count - 1, empty), e);
        assert_true(!entry_is_embedded(e) || used_bytes() == used);
        run("lpush k " TEN "abcdef");
    }
}

/* These commands make room, and then find that they have nothing to do. */
static void room_for_a_list_is_accounted_without_a_change(void **state)
{
    char command[3100];
    run("set {k}neighbour x");
    uint64_t empty = used_bytes();
    run("rpush k a b");
    for (int len = 100; len <= 3000; len += 2900) {
        snprintf(command, sizeof(command), "linsert k before none x%0*d", len, 0);
        run(command);
        assert_int_equal(entry_is_embedded(check_list(2, empty)), len == 100);
    }
    run("lset k 0 c");
    assert_true(entry_is_embedded(check_list(2, empty)));
    test_node_config(node, "list-max-listpack-size", "2");
    run("linsert k before none d");
    assert_int_equal(entry_encoding(check_list(2, empty)), ENC_QUICKLIST);
}

static void copies_of_a_small_list_are_embedded(void **state)
{
    run("set {k}neighbour x");
    run("rpush {k}source 3 1 2");
    uint64_t empty = used_bytes();
    run("copy {k}source k");
    assert_true(entry_is_embedded(check_list(3, empty)));
    run("sort k store k");
    assert_true(entry_is_embedded(check_list(3, empty)));
    run("lmove k k left right");
    TEST_SAYS(client, "lrange k 0 -1\r\n", "*3\r\n$1\r\n2\r\n$1\r\n3\r\n$1\r\n1\r\n");
}

static void field_ttls_stay_in_the_entry(void **state)
{
    run("set {k}neighbour x");
    uint64_t empty = used_bytes();
    run("hset k a 1 b 2");
    run("hexpire k 1000 fields 1 a");
    assert_true(check_stored("k", 2, false, empty));
    run("hpersist k fields 1 a");
    assert_true(check_stored("k", 2, false, empty));
    run("hsetex k ex 1000 fields 1 c 3");
    assert_true(check_stored("k", 3, false, empty));
    run("expire k 1000");
    assert_true(check_stored("k", 3, true, empty));
    TEST_SAYS(client, "httl k fields 2 a c\r\n", "*2\r\n:-1\r\n:1000\r\n");
}

/* Active expiry, and the write that finds expired fields, give the entry's room back. */
static void expired_fields_shrink_the_entry(void **state)
{
    struct worker *w = test_worker(node, 0);
    run("set {k}neighbour x");
    uint64_t empty = used_bytes();
    run("hsetex k ex 1000 fields 1 kept 1");
    uint64_t alone = used_bytes();
    for (unsigned by_write = 0; by_write < 2; by_write++) {
        run("hsetex k px 10 fields 2 a " TEN TEN TEN TEN "a b " TEN TEN TEN TEN "b");
        assert_true(check_stored("k", 3, false, empty));
        assert_true(used_bytes() > alone);
        test_node_advance(node, 20);
        if (by_write)
            run("hdel k absent");
        for (unsigned i = 0; !by_write && i < 100; i++)
            field_expiry_cycle(w, 1000);
        assert_true(check_stored("k", 1, false, empty));
        assert_int_equal(used_bytes(), alone);
    }
}

/* The same contents cost the same, however they came to be. */
static void results_cost_what_they_hold(void **state)
{
    run("sadd {t}a 1 2 3");
    run("sadd {t}b 2 3 4");
    run("rpush {t}l 1 2 3");
    run("del {t}l");
    uint64_t direct = cost_of("sadd {t}c 2 3");
    run("del {t}c");
    assert_int_equal(cost_of("sinterstore {t}c {t}a {t}b"), direct);
    run("del {t}c");
    run("set {t}c x");
    run("del {t}c");
    assert_int_equal(cost_of("sdiffstore {t}c {t}a {t}none"), cost_of("sunionstore {t}d {t}a"));
}

/* Keyspace hits and misses tell how often data is found that somebody wants to read. */
static void only_reads_count_as_hits_and_misses(void **state)
{
    static const struct {
        const char *command;
        unsigned hits, misses;
    } cases[] = {
        {"rpush l 1", 0, 0},
        {"lpop l", 0, 0},
        {"lpop l", 0, 0},
        {"llen l", 0, 1},
        {"sadd s a", 0, 0},
        {"smove s t a", 0, 0},
        {"sismember t a", 1, 0},
        {"sinterstore u s t", 1, 1},
        {"sunionstore u t", 1, 0},
        {"hset h f v", 0, 0},
        {"hget h f", 1, 0},
        {"zadd z 1 a", 0, 0},
        {"zunionstore y 1 z", 1, 0},
        {"xadd x 1-0 f v", 0, 0},
        {"xgroup create x g 0", 0, 0},
        {"xack x g 1-0", 1, 0},
        {"xack none g 1-0", 0, 1},
        {"xclaim x g c 0 1-0", 1, 0},
        {"xautoclaim x g c 0 0", 1, 0},
        {"xdel x 1-1", 0, 0},
        {"object encoding x", 1, 0},
        {"object freq none", 0, 1},
    };
    for (size_t i = 0; i < count_of(cases); i++) {
        uint64_t hits = metric_sum(METRIC_keyspace_hits);
        uint64_t misses = metric_sum(METRIC_keyspace_misses);
        run(cases[i].command);
        assert_int_equal(metric_sum(METRIC_keyspace_hits) - hits, cases[i].hits);
        assert_int_equal(metric_sum(METRIC_keyspace_misses) - misses, cases[i].misses);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(changes_are_accounted),
        TEST(small_values_are_one_allocation),
        TEST(a_list_moves_out_of_its_entry_and_back),
        TEST(a_queue_keeps_its_entry),
        TEST(room_for_a_list_is_accounted_without_a_change),
        TEST(copies_of_a_small_list_are_embedded),
        TEST(field_ttls_stay_in_the_entry),
        TEST(expired_fields_shrink_the_entry),
        TEST(results_cost_what_they_hold),
        TEST(only_reads_count_as_hits_and_misses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
