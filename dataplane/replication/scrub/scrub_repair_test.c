/* Repairs when the n-th allocation fails, for every n: the log gets the whole repair or nothing,
 * and never a gap, which would force a full resync on every replica. Also the digests that
 * decide what needs a repair. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include "script_log.h"
#include "scrub_read.h"
#include "scrub_repair.h"
#include "test_log.h"

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *memory, size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *memory, size_t size);

static thread_local unsigned countdown; /* the allocation that takes it to 0 fails */

static bool fails(void)
{
    return countdown > 0 && --countdown == 0;
}

void *__wrap_malloc(size_t size)
{
    return fails() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return fails() ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *memory, size_t size)
{
    return fails() ? NULL : __real_realloc(memory, size);
}

struct repair {
    struct scrub_task task; /* first */
    const char *key;        /* NULL for the function libraries, "" for the scripts */
    unsigned failing;       /* the number of the allocation that fails */
    bool failed, logged;
};

static void repair_run(struct scrub_task *t)
{
    struct repair *r = (struct repair *)t;
    struct scrub_view view = scrub_view_of(t->worker->ks, (struct scrub_scope){0, SLOTS - 1, 0, 1});
    struct slice name = slice_str(r->key ? r->key : "");
    const struct key key = key_in(view.in, name);
    scrub_claim_request(t, scrub_keys_claim(&view, &name, 1));
    scrub_claim_open(t);
    countdown = r->failing;
    if (name.len > 0)
        r->logged = scrub_repair_key(t, 0, &key);
    else
        r->logged = r->key ? scrub_repair_scripts(t) : scrub_repair_functions(t);
    r->failed = countdown == 0;
    countdown = 0;
    scrub_claim_end(t);
}

static bool is_wanted(struct scrub_task *t)
{
    return true;
}

static void repair_free(struct scrub_task *t)
{
}

static void fail_each(struct test_node *node, struct test_log *log, const char *key,
                      const char *command)
{
    struct worker *w = test_worker(node, 0);
    uint64_t epoch = repl_log_epoch(w->node->repl_log);
    struct repair r = {.failed = true};
    for (unsigned n = 1; r.failed; n++) {
        r = (struct repair){
            .task = {.worker = w, .run = repair_run, .is_wanted = is_wanted, .free = repair_free},
            .key = key,
            .failing = n};
        free(w->repl->spare); /* so that the record must be allocated */
        w->repl->spare = NULL;
        assert_true(scrub_task_start(&r.task));
        while (scrub_tasks_run(w, 1000))
            continue;
        test_node_run(node);
        assert_int_equal(repl_log_epoch(w->node->repl_log), epoch);
        assert_true(r.failed || (r.logged && n > 1));
        if (r.logged)
            assert_non_null(strstr(test_log_take(log), command));
        else
            assert_string_equal(test_log_take(log), "");
    }
}

static void a_repair_without_memory_leaves_no_gap(void **state)
{
    struct test_node *node = test_node_new(1);
    struct test_log *log = test_log_new(node);
    struct test_client *c = test_connect(node, 0);
    TEST_SAYS(c, "SET s v\r\nHSET h a 1 b 2\r\nHPEXPIREAT h 4102444800000 FIELDS 2 a b\r\n",
              "+OK\r\n:2\r\n*2\r\n:1\r\n:1\r\n");
    (void)test_log_take(log);
    fail_each(node, log, "s", "RESTORE s 0 ");
    fail_each(node, log, "h", "RESTORE h 0 ");
    fail_each(node, log, "absent", "UNLINK absent\n");
    fail_each(node, log, NULL, "FUNCTION RESTORE ");

    static struct scrub_report before, after;
    assert_true(scrub_read_scripts(test_node_shared(node), 1, &before));
    assert_null(script_log_apply(test_node_shared(node), slice_str("return 1")));
    assert_true(scrub_read_scripts(test_node_shared(node), 1, &after));
    assert_int_not_equal(before.states[1].digest, after.states[1].digest);
    fail_each(node, log, "", "MULTI\nSCRIPT FLUSH\nSCRIPT LOAD return 1\nEXEC\n");
    test_log_free(log);
    test_node_free(node);
}

static bool never_stop(void *arg, uint32_t cost)
{
    return true;
}

static int digest_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

/* Each family has two numbers. The lengths of the strings select each of XXH3's algorithms. */
// clang-format off
#define FAMILIES(X) \
    X("SET k %x%x") X("SET k 1%x%x") \
    X("SET k %x00%x") X("SET k %04x%04x") \
    X("SET k %06x%06x") X("SET k %032x%032x") \
    X("SET k %080x%080x") X("SET k %0200x%0200x") \
    X("SET k %x PXAT 41024448000%02u") X("RPUSH k %x %x") \
    X("RPUSH k 10%x 10%x") X("RPUSH k %x%x") \
    X("SADD k %u 1%02u") X("SADD k a%x b%x") \
    X("SADD k a000%x b000%x") X("HSET k %x %x") \
    X("HSET k a %x b %x") X("ZADD k %u %x") \
    X("ZADD k %u a %u b") X("HSET k f %x\r\nHPEXPIREAT k 41024448000%02u FIELDS 1 f") \
    X("XADD k 1%u-%u f v") X("XADD k 1-1 %x %x") \
    X("JSON.SET k $ [%u,%u]")
// clang-format on

static void similar_keys_have_different_digests(void **state)
{
    enum { MEMBERS = 256, DATABASES = 16 };
    static uint64_t digests[32 * MEMBERS * DATABASES];
    struct test_node *node = test_node_new(1);
    struct test_client *c = test_connect(node, 0);
    struct ks *ks = test_worker(node, 0)->ks;
    const struct key key = key_of(slice_str("k"));
    size_t count = 0;
    for (unsigned n = 0; n < MEMBERS; n++) {
        char commands[32][512];
        unsigned families = 0;
#define PRINT(form) snprintf(commands[families++], 512, "DEL k\r\n" form "\r\n", n / 16, n % 16);
        FAMILIES(PRINT)
        for (unsigned i = 0; i < families; i++) {
            test_send(c, commands[i], strlen(commands[i]));
            assert_null(strstr(test_replies(c, NULL), "ERR"));
            ks_lock(ks, key.slot);
            for (unsigned database = 0; database < DATABASES; database++) {
                const struct scrub_hasher h = {.seed = scrub_seed_derive(46, database),
                                               .pace = never_stop};
                digests[count++] = scrub_key_digest(&h, ks_find(ks, &key, 0));
            }
            ks_unlock(ks, key.slot);
        }
    }
    qsort(digests, count, sizeof(*digests), digest_order);
    for (size_t i = 1; i < count; i++)
        assert_int_not_equal(digests[i - 1], digests[i]);
    test_node_free(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_repair_without_memory_leaves_no_gap),
                                       cmocka_unit_test(similar_keys_have_different_digests)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
