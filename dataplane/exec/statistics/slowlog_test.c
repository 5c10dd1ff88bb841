/* What SLOWLOG shows is in server_test.c; here: lcores that add while others read and reset. */
#include "slowlog.h"
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "exec_worker.h"
#include "families.h"
#include "session.h"

#define RACE_NOTES 3000
#define RACE_LEN 40

static struct slowlog *slowlog;
static struct config config = {.slowlog_max_len = RACE_LEN};
static _Atomic(int) running;

struct lcore {
    struct exec_worker exec;
    struct worker worker;
    struct session session;
};

static void lcore_init(struct lcore *l)
{
    *l = (struct lcore){.worker = {.config = &config, .exec = &l->exec},
                        .exec = {.slowlog = slowlog}};
}

static void note_slow(struct lcore *l, const struct slice *argv, uint32_t argc, uint64_t us)
{
    static const struct command get = {.full_name = "get"};
    const struct call call = {
        .worker = &l->worker, .session = &l->session, .command = &get, .argv = argv, .argc = argc};
    slowlog_note(&call, SLOWLOG_SLOW, us);
}

static void *race_notes(void *arg)
{
    struct lcore *l = arg;
    struct slice argv[2] = {slice_str("get"), slice_str("some-key")};
    for (uint64_t i = 0; i < RACE_NOTES; i++)
        note_slow(l, argv, 2, i);
    atomic_fetch_sub(&running, 1);
    return NULL;
}

static void ask(struct lcore *l, void (*handler)(struct call *), struct slice *argv, uint32_t argc,
                struct outbuf *out)
{
    struct reply reply = {.out = out, .protocol = 2};
    struct call call = {.worker = &l->worker, .reply = &reply, .argv = argv, .argc = argc};
    outbuf_init(out);
    handler(&call);
}

/* Replies into nothing but a queue; the length of what came. */
static size_t run(struct lcore *l, void (*handler)(struct call *), struct slice *argv,
                  uint32_t argc)
{
    struct outbuf out;
    ask(l, handler, argv, argc, &out);
    size_t len = out.len;
    outbuf_clear(&out);
    return len;
}

static void test_race(void **state)
{
    static struct lcore lcores[3];
    pthread_t threads[2];
    struct slice argv[3] = {slice_str("slowlog"), slice_str("get"), slice_str("-1")};
    unsigned rounds = 0;
    slowlog = slowlog_new();
    for (int i = 0; i < 3; i++)
        lcore_init(&lcores[i]);
    atomic_store(&running, 2);
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, race_notes, &lcores[i]), 0);
    while (atomic_load(&running) > 0) {
        assert_true(run(&lcores[2], cmd_slowlog_get, argv, 3) < RACE_LEN * 100);
        if (++rounds % 64 == 0)
            run(&lcores[2], cmd_slowlog_reset, argv, 2);
    }
    for (int i = 0; i < 2; i++)
        pthread_join(threads[i], NULL);
    slowlog_free(slowlog);
}

/* A lower limit takes effect in pieces: each new entry drops some of the old ones. */
static void test_trims_after_the_limit_was_lowered(void **state)
{
    static struct lcore l;
    struct slice argv[3] = {slice_str("slowlog"), slice_str("get"), slice_str("-1")};
    slowlog = slowlog_new();
    lcore_init(&l);
    for (int i = 0; i < RACE_LEN; i++)
        note_slow(&l, argv, 2, 1);
    size_t before = run(&l, cmd_slowlog_get, argv, 3);
    config.slowlog_max_len = 2;
    for (int i = 0; i < 3; i++)
        note_slow(&l, argv, 2, 1);
    assert_true(run(&l, cmd_slowlog_get, argv, 3) < before / 10);
    config.slowlog_max_len = RACE_LEN;
    slowlog_free(slowlog);
}

/* With its note each is longer than it was: all of them have room. */
static void test_many_arguments_are_cut_a_little(void **state)
{
    enum { ARGS = 32, LEN = 129 };
    static const char note[] = "a... (1 more bytes)\r\n";
    static struct lcore l;
    static char text[LEN], reply[RACE_LEN * ARGS * 2 * LEN];
    struct slice words[3] = {slice_str("slowlog"), slice_str("get"), slice_str("-1")}, argv[ARGS];
    struct outbuf out;
    unsigned notes = 0;
    memset(text, 'a', sizeof(text));
    for (int i = 0; i < ARGS; i++)
        argv[i] = slice_from(text, LEN);
    slowlog = slowlog_new();
    lcore_init(&l);
    for (int i = 0; i < RACE_LEN; i++)
        note_slow(&l, argv, ARGS, 1);
    ask(&l, cmd_slowlog_get, words, 3, &out);
    size_t len = outbuf_take(&out, (uint8_t *)reply, sizeof(reply));
    for (const char *at = reply; (at = memmem(at, (size_t)(reply + len - at), note, strlen(note)));
         at++)
        notes++;
    assert_int_equal(notes, RACE_LEN * ARGS);
    slowlog_free(slowlog);
}

static void test_lowered_max_len_applies_without_a_new_entry(void **state)
{
    struct lcore l;
    struct outbuf out;
    struct slice argv[2] = {slice_str("slowlog"), slice_str("len")};
    char reply[16] = "";
    slowlog = slowlog_new();
    lcore_init(&l);
    outbuf_init(&out);
    for (uint64_t i = 0; i < RACE_LEN; i++)
        note_slow(&l, argv, 2, i);
    config.slowlog_max_len = 3;
    ask(&l, cmd_slowlog_len, argv, 2, &out);
    config.slowlog_max_len = RACE_LEN;
    outbuf_take(&out, (uint8_t *)reply, sizeof(reply) - 1);
    assert_string_equal(reply, ":3\r\n");
    outbuf_clear(&out);
    slowlog_free(slowlog);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lowered_max_len_applies_without_a_new_entry),

        cmocka_unit_test(test_race),
        cmocka_unit_test(test_trims_after_the_limit_was_lowered),
        cmocka_unit_test(test_many_arguments_are_cut_a_little),
    };
    return cmocka_run_group_tests_name("slowlog", tests, NULL, NULL);
}
