/* Reads under a shared slot lock: they write to no value, give the same replies as reads under the
 * exclusive lock, and never miss a write. Also run under ThreadSanitizer. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "claim.h"
#include "embedded.h"
#include "hot_read.h"
#include "ks_internal.h"
#include "object_type.h"
#include "qsbr.h"
#include "random_command.h"
#include "shared_read.h"
#include "test_node.h"
#include "test_size.h"

enum { LCORES = 3, WARM_READS = 200 };

static struct test_node *node;
static struct test_client *clients[LCORES];

/* The reply is valid until the next call. */
static const char *ask(unsigned lcore, const char *command)
{
    char line[8192];
    test_send(clients[lcore], line, (size_t)snprintf(line, sizeof(line), "%s\r\n", command));
    return test_replies(clients[lcore], NULL);
}

static const char *ask_text(unsigned lcore, const struct text *request)
{
    test_send(clients[lcore], request->data, request->len);
    return test_replies(clients[lcore], NULL);
}

static struct ks *ks_of(unsigned lcore)
{
    return test_worker(node, lcore)->ks;
}

static _Atomic(uint32_t) *lock_of_k(void)
{
    return &ks_of(0)->shared->writes[key_slot(slice_str("k"))].lock;
}

static bool last_read_was_shared(unsigned lcore)
{
    return shared_read_is_likely(&ks_of(lcore)->p->shared_reads, key_slot(slice_str("k")));
}

/* Repeats a read on lcore 1 until it is shared, and compares it with the same read in a
 * transaction, which locks exclusively. */
static void check_read(const char *command)
{
    ask(0, "MULTI");
    ask(0, command);
    char *want = strdup(ask(0, "EXEC") + strlen("*1\r\n"));
    assert_non_null(want);
    for (unsigned i = 0; i == 0 || !last_read_was_shared(1); i++) {
        assert_true(i < WARM_READS);
        assert_string_equal(ask(1, command), want);
    }
    free(want);
}

/* ---- the audit: defragmentation lists the blocks of a value, and no read may change them ---- */

static struct {
    bool recording;
    unsigned count;
    struct slice blocks[8192];
    struct text bytes;
} image;

static void image_add(const void *block, size_t bytes)
{
    assert_true(image.count < count_of(image.blocks));
    image.blocks[image.count++] = slice_from(block, bytes);
}

bool __wrap_mover_wants(struct mover *m, const void *block);
void *__wrap_mover_move(struct mover *m, void *block);

bool __wrap_mover_wants(struct mover *m, const void *block)
{
    if (image.recording && block)
        image_add(block, mover_block_bytes(block));
    return false;
}

void *__wrap_mover_move(struct mover *m, void *block)
{
    (void)__wrap_mover_wants(m, block);
    return block;
}

static void image_take(void)
{
    struct key key = key_of(slice_str("k"));
    const struct entry *e = ks_get(ks_of(0), &key, 0);
    image.count = 0;
    image.bytes.len = 0;
    if (!e)
        return;
    image_add(e, mover_block_bytes(e)); /* the time is constant, and so is its LRU clock */
    if (entry_type(e) != OBJ_STRING && !is_embedded(entry_object(e))) {
        void *object = entry_object(e);
        struct mover_cursor cursor = {0};
        struct mover mover = {.budget = INT32_MAX};
        image_add(object, mover_block_bytes(object));
        image.recording = true;
        while (!object_type(entry_type(e))->move_parts(object, &cursor, &mover))
            mover.budget = INT32_MAX;
        image.recording = false;
    }
    for (unsigned i = 0; i < image.count; i++)
        text_append(&image.bytes, (const char *)image.blocks[i].data, image.blocks[i].len);
}

static bool image_is_current(void)
{
    const char *was = image.bytes.data;
    for (unsigned i = 0; i < image.count; was += image.blocks[i++].len)
        if (memcmp(was, image.blocks[i].data, image.blocks[i].len) != 0)
            return false;
    return true;
}

/* Stores the value under k. Its fields with a TTL have expired, but are not deleted. */
static void value_store(const struct test_value *value)
{
    struct request request = {0};
    struct text text = {0};
    test_value_add(&request, "k", value, 5);
    request_finish(&request, &text);
    assert_string_equal(ask_text(0, &text), ":1\r\n");
    free(text.data);
    test_node_advance(node, 10);
    test_node_run(node);
}

/* Runs the command with random arguments. Returns true if it has succeeded under the shared lock.
 */
static bool audit_read(struct random_source *from, const struct command *command)
{
    struct request request = {0};
    struct text text = {0};
    from->many_options = !from->many_options;
    random_command_add(&request, from, command);
    request_finish(&request, &text);
    atomic_store(lock_of_k(), LOCK_SHARED);
    bool succeeded = ask_text(1, &text)[0] != '-';
    if (!image_is_current())
        fail_msg("This read has written to its value: %s", text.data);
    free(text.data);
    return succeeded && atomic_load(lock_of_k()) == LOCK_SHARED;
}

static void test_no_read_writes_to_its_value(void **state)
{
    const struct command *const *commands = data_commands();
    struct random_source from = {.keys = {"k", "k", "{k}other"}, .now_ms = ks_of(0)->now_ms};
    unsigned *shared = calloc(command_id_count(), sizeof(*shared));
    assert_non_null(shared);
    rng_seed(&from.rng, 1);
    test_node_config(node, "list-compress-depth", "1");
    for (const struct test_value *v = test_values; v < test_values + test_value_count; v++) {
        value_store(v);
        image_take();
        for (const struct command *const *c = commands; *c; c++) {
            size_t runs = strcmp((*c)->group, v->group) == 0 ? test_size(8, 200) : 1;
            while (command_reads_aggregate(*c) && runs-- > 0)
                shared[(*c)->id] += audit_read(&from, *c);
        }
    }
    for (const struct command *const *c = commands; *c; c++) {
        const uint32_t flags = CMD_READONLY | CMD_LOCK_KEYS;
        const char *name = (*c)->full_name;
        bool exempt = strcmp(name, "xread") == 0 || strcmp(name, "sort_ro") == 0;
        if ((shared[(*c)->id] > 0) != (((*c)->flags & flags) == flags && !exempt))
            fail_msg("%s has run %u times under a shared lock", name, shared[(*c)->id]);
    }
    free(shared);
}

static void test_the_audit_sees_a_write(void **state)
{
    value_store(&(struct test_value){"hash", "hash", 700, 30});
    ask(0, "hset k field a");
    image_take();
    assert_true(image.bytes.len > 700 * 30);
    for (unsigned i = 0; i < image.count; i++) {
        uint8_t *name = memmem(image.blocks[i].data, image.blocks[i].len, "field", 5);
        if (name)
            *name = 'y';
    }
    assert_false(image_is_current());
}

/* ---- one thread ---- */

static void test_every_change_is_seen(void **state)
{
    static const char *const changes[] = {
        "hset k a 2",
        "hincrby k a 1",
        "hdel k b",
        "rename other k",
        "del k",
        "flushall",
        "swapdb 0 1",
        "move k 2",
        "pexpire k 0",
        "hpexpire k 0 fields 1 a",
        "eval \"redis.call('hset', 'k', 'a', 3)\" 0",
    };
    for (unsigned i = 0; i < count_of(changes); i++) {
        ask(0, "flushall");
        ask(0, "hset k a 1 b 1");
        ask(0, "hset other c 1");
        check_read("hgetall k");
        char *before = strdup(ask(1, "hgetall k"));
        assert_true(before && ask(2, changes[i])[0] != '-');
        assert_string_not_equal(ask(1, "hgetall k"), before);
        check_read("hgetall k");
        free(before);
    }
}

static void test_keys_and_fields_expire(void **state)
{
    ask(0, "hset k a 1 b 1");
    ask(0, "hpexpire k 10 fields 1 a");
    ask(0, "pexpire k 20");
    check_read("hlen k");
    test_node_advance(node, 11);
    assert_string_equal(ask(1, "hlen k"), ":1\r\n");
    check_read("hlen k");
    test_node_advance(node, 10);
    assert_string_equal(ask(1, "hlen k"), ":0\r\n");
    assert_false(last_read_was_shared(1));
    assert_string_equal(ask(0, "dbsize"), ":0\r\n");
}

static void test_active_expiry_enters_a_shared_slot(void **state)
{
    ask(0, "set {k}timer 1 px 10");
    check_read("hlen k");
    test_node_advance(node, 200);
    test_node_run(node);
    assert_int_equal(atomic_load(lock_of_k()), LOCK_SHARED);
    assert_int_equal(ks_expire_cycle(ks_of(0), 1000), 1);
    assert_string_equal(ask(0, "dbsize"), ":0\r\n");
}

static void test_eviction_sees_shared_reads(void **state)
{
    ask(0, "hset k a 1");
    test_node_advance(node, 5000);
    assert_string_equal(ask(0, "object idletime k"), ":5\r\n");
    check_read("hlen {k}other");
    ask(1, "hget k a");
    assert_true(last_read_was_shared(1));
    assert_string_equal(ask(0, "object idletime k"), ":0\r\n");

    test_node_config(node, "maxmemory-policy", "allkeys-lfu");
    test_node_config(node, "lfu-log-factor", "0");
    ask(0, "del k");
    ask(0, "hset k a 1");
    check_read("hlen {k}other");
    long frequency = strtol(ask(0, "object freq k") + 1, NULL, 10);
    uint64_t hits = metric_sum(METRIC_keyspace_hits);
    ask(1, "hget k a");
    assert_true(last_read_was_shared(1));
    assert_int_equal(metric_sum(METRIC_keyspace_hits), hits + 1);
    assert_int_equal(strtol(ask(0, "object freq k") + 1, NULL, 10), frequency + 1);
}

static void test_only_a_conflicting_claim_stops_a_shared_read(void **state)
{
    struct key key = key_of(slice_str("k"));
    struct claim *claim = claim_new(1);
    claim_add_key(claim, &key, true);
    assert_true(ks_claim(ks_of(0), claim, NULL, NULL));
    check_read("hlen {k}other");
    assert_string_equal(ask(1, "hlen k"), "");
    ks_claim_release(ks_of(0), claim);
    claim_free(claim);
    test_node_run(node);
    assert_string_equal(test_replies(clients[1], NULL), ":0\r\n");
}

static void note_seen(const struct entry *e, void *seen)
{
    *(bool *)seen = true;
}

static bool peek_sees(const struct key *key)
{
    bool seen = false;
    ks_peek(ks_of(1), key, note_seen, &seen);
    return seen;
}

static void test_a_peek_avoids_writers_and_keeps_the_mode(void **state)
{
    struct key key = key_of(slice_str("k"));
    ask(0, "hset k a 1");
    assert_true(peek_sees(&key));
    assert_int_equal(*lock_of_k(), LOCK_FREE);
    check_read("hlen k");
    assert_true(peek_sees(&key));
    assert_int_equal(*lock_of_k(), LOCK_SHARED);
    for (unsigned holder = 0; holder < 2; holder++) {
        ks_lock(ks_of(holder), key.slot);
        assert_false(peek_sees(&key));
        ks_unlock(ks_of(holder), key.slot);
    }
    struct claim *claim = claim_new(1);
    claim_add_key(claim, &key, true);
    assert_true(ks_claim(ks_of(0), claim, NULL, NULL));
    assert_false(peek_sees(&key));
    ks_claim_release(ks_of(0), claim);
    claim_free(claim);
    ask(0, "flushall async");
    assert_false(peek_sees(&key));
}

static void test_blocked_and_tracking_clients(void **state)
{
    uint32_t cursor = 0;
    ask(2, "blpop k 0");
    check_read("llen k");
    assert_false(ks_claim_awaits_push(ks_of(0), &cursor));
    ask(0, "rpush k a");
    assert_string_equal(test_replies(clients[2], NULL), "*2\r\n$1\r\nk\r\n$1\r\na\r\n");
    ask(2, "hello 3");
    ask(2, "client tracking on");
    check_read("llen k");
    ask(2, "llen k");
    check_read("llen k");
    ask(0, "rpush k a");
    assert_non_null(strstr(test_replies(clients[2], NULL), "invalidate"));
}

/* Returns how many of 1,000 reads were shared. */
static unsigned shared_reads_with_writes(unsigned reads_per_write)
{
    unsigned shared = 0;
    for (unsigned i = 0; i < 1000; i++) {
        if (i % reads_per_write == 0)
            ask(0, "hincrby k a 1");
        ask(1, "hget k a");
        shared += last_read_was_shared(1);
    }
    return shared;
}

static void test_only_rare_writes_keep_a_slot_shared(void **state)
{
    assert_in_range(shared_reads_with_writes(100), 850, 1000);
    assert_in_range(shared_reads_with_writes(2), 1, 60);
}

/* ---- a thread per lcore ---- */

static atomic_uint acknowledged; /* the last value that the writer has a reply for */
static atomic_uint shared_reads, finished;

/* Returns the replies to text, which must consist of that many lines. The caller frees them. */
static char *ask_racing(unsigned lcore, const char *text, unsigned lines)
{
    char *all = calloc(1, 1024);
    CHECK(all);
    test_stream_push(clients[lcore]->stream, text, strlen(text));
    for (size_t len = 0, more; lines > 0; len += more) {
        test_lcore_run(node, lcore);
        char *piece = test_stream_take(clients[lcore]->stream, &more);
        CHECK(len + more < 1024);
        memcpy(all + len, piece, more);
        for (size_t i = 0; i < more; i++)
            lines -= piece[i] == '\n';
        free(piece);
    }
    return all;
}

/* The two fields are always equal. Their length varies, so the hash also moves. */
static void write_all(void)
{
    char text[256];
    for (unsigned n = 1; n <= test_size(400, 4000) || atomic_load(&shared_reads) < 100; n++) {
        int digits = 1 + (int)(n % 50);
        if (n % 4 == 0)
            snprintf(text, sizeof(text), "MULTI\r\nDEL k\r\nHSET k a %0*u b %0*u\r\nEXEC\r\n",
                     digits, n, digits, n);
        else
            snprintf(text, sizeof(text), "HSET k a %0*u b %0*u\r\n", digits, n, digits, n);
        free(ask_racing(0, text, n % 4 == 0 ? 6 : 1));
        free(ask_racing(0, n % 2 ? "HSET large a 1\r\n" : "HDEL large a\r\n", 1));
        atomic_store(&acknowledged, n);
        test_lcore_run(node, 0);
    }
}

static void read_while_written(unsigned lcore)
{
    for (unsigned long last = 0, reads_done = 0; atomic_load(&finished) == 0; reads_done++) {
        unsigned least = atomic_load(&acknowledged);
        char *reply = ask_racing(lcore, "HMGET k a b\r\n", 5), *pair = reply + strlen("*2\r\n");
        size_t half = strlen(pair) / 2;
        unsigned long value = strtoul(strchr(pair, '\n') + 1, NULL, 10);
        CHECK(memcmp(pair, pair + half, half) == 0 && value >= least && value >= last);
        last = value;
        free(reply);
        atomic_fetch_add(&shared_reads, last_read_was_shared(lcore));
        /* A burst that prefetches its members. */
        reply = ask_racing(
            lcore, "HEXISTS large b\r\nHEXISTS large c\r\nHEXISTS large d\r\nHEXISTS large a\r\n",
            4);
        CHECK(strncmp(reply, ":1\r\n:0\r\n:0\r\n:", 13) == 0);
        free(reply);
        if (reads_done % 16 == 0)
            test_lcore_run(node, lcore); /* yields the CPU */
    }
}

static void *lcore_main(void *arg)
{
    unsigned lcore = ((struct test_client *)arg)->lcore;
    qsbr_register();
    metrics_attach((int)lcore);
    if (lcore == 0)
        write_all();
    else
        read_while_written(lcore);
    atomic_fetch_add(&finished, 1);
    qsbr_unregister();
    return NULL;
}

static void test_readers_against_a_writer(void **state)
{
    pthread_t threads[LCORES];
    ask(0, "hset k a 0 b 0");
    ask(0, "hset large b 1");
    for (unsigned i = 0; i < 100; i++) {
        char command[6100];
        snprintf(command, sizeof(command), "hset large %u %06000u", i, i);
        assert_string_equal(ask(0, command), ":1\r\n");
    }
    qsbr_offline();
    for (unsigned i = 0; i < LCORES; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, lcore_main, clients[i]), 0);
    for (unsigned i = 0; i < LCORES; i++)
        pthread_join(threads[i], NULL);
    qsbr_online();
}

static int setup(void **state)
{
    node = test_node_new(LCORES);
    for (unsigned i = 0; i < LCORES; i++)
        clients[i] = test_connect(node, i);
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_no_read_writes_to_its_value),
        TEST(test_the_audit_sees_a_write),
        TEST(test_every_change_is_seen),
        TEST(test_keys_and_fields_expire),
        TEST(test_active_expiry_enters_a_shared_slot),
        TEST(test_eviction_sees_shared_reads),
        TEST(test_only_a_conflicting_claim_stops_a_shared_read),
        TEST(test_a_peek_avoids_writers_and_keeps_the_mode),
        TEST(test_blocked_and_tracking_clients),
        TEST(test_only_rare_writes_keep_a_slot_shared),
        TEST(test_readers_against_a_writer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
