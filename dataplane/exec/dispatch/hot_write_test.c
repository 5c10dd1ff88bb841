/* Runs of writes to one slot. With one lcore, random commands from the command table must have the
 * same replies and log as without runs. With a thread for each lcore, runs race with single writes
 * and shared reads, and the log must have the order in which the commands were executed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>
#include <pthread.h>
#include "pipeline.h"
#include "clock.h"
#include "dispatch.h"
#include "hot_slot.h"
#include "hot_write.h"
#include "keyhash.h"
#include "park.h"
#include "qsbr.h"
#include "random_command.h"
#include "repl_feed.h"
#include "test_log.h"
#include "test_size.h"

#define BURST 8
#define WORDS_MAX 256
#define KEY "{hot}a"

struct burst_input {
    struct command_hint hints[BURST];
    struct slice words[BURST][WORDS_MAX];
};

/* Splits BURST requests in RESP. */
static void burst_parse(struct burst_input *in, struct test_client *client, char *at)
{
    for (unsigned i = 0; i < BURST; i++) {
        const char *request = at;
        uint32_t argc = (uint32_t)strtoul(at + 1, &at, 10);
        CHECK(argc <= WORDS_MAX);
        for (uint32_t word = 0; word < argc; word++) {
            size_t len = strtoul(at + 3, &at, 10);
            in->words[i][word] = slice_from(at + 2, len);
            at += 2 + len;
        }
        at += 2;
        in->hints[i] = (struct command_hint){.session = client->stream->stream.user,
                                             .argv = in->words[i],
                                             .argc = argc,
                                             .request_bytes = (uint32_t)(at - request)};
        in->hints[i].again = i > 0 && in->hints[i - 1].argc == argc &&
                             slice_equal(in->words[i - 1][0], in->words[i][0]);
    }
}

/* Executes the requests, also those after one that parks the client. Returns the number that were
 * part of a run. */
static uint32_t burst_run(struct test_client *client, char *requests, bool in_runs)
{
    struct burst_input in;
    uint16_t slot = key_slot(slice_str(KEY));
    burst_parse(&in, client, requests);
    struct session *s = in.hints[0].session;
    uint32_t joined = 0;
    for (uint32_t from = 0, i = 0; from < BURST; from = i) {
        command_prefetch(&in.hints[from], BURST - from);
        command_burst_begin(s->worker);
        hot_writes_prefetch(&in.hints[from], BURST - from, slot);
        while (i < BURST && !(s->flags & SESSION_PARKED)) {
            uint32_t done = in_runs ? hot_writes_run(&in.hints[i], BURST - i, slot, UINT64_MAX) : 0;
            joined += done;
            i += done;
            if (done == 0) {
                command_execute(s, in.hints[i].argv, in.hints[i].argc, &in.hints[i]);
                i += !session_is_postponed(s);
            }
        }
        command_burst_end(s->worker);
        session_flush(s);
        do
            test_lcore_run(client->node, client->lcore);
        while (test_is_waiting(client));
    }
    return joined;
}

/* ---- any command ---- */

/* Without commands that block, or whose result depends on addresses or on the order of a table. */
static bool is_repeatable_write(const struct command *cmd)
{
    return (cmd->flags & (CMD_WRITE | CMD_ONE_KEY | CMD_BLOCKING)) == (CMD_WRITE | CMD_ONE_KEY) &&
           strcmp(cmd->name, "spop") != 0;
}

static const struct command *command_draw(struct rng *rng, const struct command *like)
{
    const struct command *const *commands = data_commands();
    unsigned count = 0;
    while (commands[count])
        count++;
    for (;;) {
        const struct command *cmd = commands[rng_below(rng, count)];
        if (is_repeatable_write(cmd) && (!like || like->acl == cmd->acl || !rng_below(rng, 30)))
            return cmd;
    }
}

/* Omits MULTI and EXEC: in a run, they enclose a command and the deletion of its expired key. */
static void commands_add(struct text *transcript, const char *log)
{
    for (size_t len; *log; log += len) {
        len = strcspn(log, "\n") + 1;
        if (strncmp(log, "MULTI\n", len) != 0 && strncmp(log, "EXEC\n", len) != 0)
            text_printf(transcript, "%.*s", (int)len, log);
    }
}

/* Returns the replies and the log. */
static struct text random_commands_run(bool in_runs, uint32_t *joined)
{
    struct text transcript = {0};
    struct test_node *node = test_node_new(2);
    struct test_client *client = test_connect(node, 0);
    struct test_log *log = test_log_new(node);
    struct random_source source = {.keys = {KEY, KEY, KEY}, .payload = slice_str("none")};
    rng_seed(&source.rng, 1);
    for (unsigned round = 0; round < test_size(500, 30000); round++) {
        struct text text = {0};
        struct request r = {0};
        const struct command *like = command_draw(&source.rng, NULL);
        const struct test_value *value = test_value_for(&source.rng, like);
        test_value_add(&r, KEY, value, 3);
        request_finish(&r, &text);
        test_send(client, text.data, text.len);
        if (rng_below(&source.rng, 4) == 0)
            TEST_SEND(client, "PEXPIRE " KEY " 1\r\n");
        test_node_advance(node, (int64_t)rng_below(&source.rng, 5));
        (void)test_log_take(log);
        text.len = 0;
        source.now_ms = test_worker(node, 0)->now_ms;
        for (unsigned i = 0; i < BURST; i++) {
            random_command_add(&r, &source, command_draw(&source.rng, like));
            request_finish(&r, &text);
        }
        *joined += burst_run(client, text.data, in_runs);
        test_node_run(node);
        text_printf(&transcript, "%u: %s", round, test_replies(client, NULL));
        commands_add(&transcript, test_log_take(log));
        free(text.data);
    }
    test_log_free(log);
    test_node_free(node);
    return transcript;
}

static void runs_make_no_difference(void **state)
{
    uint32_t joined = 0;
    struct text alone = random_commands_run(false, &joined);
    struct text runs = random_commands_run(true, &joined);
    assert_true(joined > 500);
    size_t at = 0;
    while (runs.data[at] != '\0' && runs.data[at] == alone.data[at])
        at++;
    size_t from = at > 200 ? at - 200 : 0;
    if (runs.data[at] != alone.data[at])
        fail_msg("in runs: %.400s\nalone: %.400s", runs.data + from, alone.data + from);
    free(runs.data);
    free(alone.data);
}

/* ---- what a run carries from one command to the next ---- */

#define ON_KEY(name, key) "*2\r\n" name "\r\n$6\r\n" key "\r\n"
#define INCR(key) ON_KEY("$4\r\nINCR", key)
#define GETDEL(key) ON_KEY("$6\r\nGETDEL", key)
#define XADD "*5\r\n$4\r\nXADD\r\n$6\r\n" KEY "\r\n$3\r\n1-*\r\n$1\r\nf\r\n$1\r\nv\r\n"

static void a_lookup_is_reused_only_for_the_same_live_key(void **state)
{
    struct test_node *node = test_node_new(2);
    struct test_client *client = test_connect(node, 0);
    char requests[] =
        INCR(KEY) INCR(KEY) INCR(KEY) GETDEL(KEY) INCR(KEY) INCR(KEY) INCR("{hot}b") INCR(KEY);
    TEST_SAYS(client, "SET " KEY " 7\r\n", "+OK\r\n");
    assert_int_equal(burst_run(client, requests, true), BURST);
    assert_string_equal(test_replies(client, NULL),
                        ":8\r\n:9\r\n:10\r\n$2\r\n10\r\n:1\r\n:2\r\n:1\r\n:3\r\n");
    test_node_free(node);
}

static void a_run_of_xadds_stays_placed_in_the_log(void **state)
{
    struct test_node *node = test_node_new(2);
    struct test_client *client = test_connect(node, 0);
    struct test_log *log = test_log_new(node);
    const struct repl_feed *feed = test_worker(node, 0)->repl;
    char requests[] = XADD XADD XADD XADD XADD XADD XADD XADD;
    TEST_SEND(client, "XADD " KEY " 1-0 f v\r\n");
    (void)test_log_take(log);
    uint64_t placed_before = feed->placed_units;
    assert_int_equal(burst_run(client, requests, true), BURST);
    assert_int_equal(feed->placed_units - placed_before, 2); /* the first command, and the rest */
    test_node_run(node);
    struct text expected = {0};
    for (unsigned i = 1; i <= BURST; i++)
        text_printf(&expected, "XADD " KEY " 1-%u f v\n", i);
    assert_string_equal(test_log_take(log), expected.data);
    free(expected.data);
    test_log_free(log);
    test_node_free(node);
}

/* ---- a race ---- */

#define LCORES 4
#define BURSTS 1500
#define PUSH "*3\r\n$5\r\nRPUSH\r\n$6\r\n" KEY "\r\n$1\r\n%u\r\n"
#define LENGTH "*2\r\n$4\r\nLLEN\r\n$6\r\n" KEY "\r\n"

struct racer {
    pthread_t thread;
    struct test_client *client;
    uint32_t joined;
};

static uint8_t pushed_by[LCORES * BURSTS * BURST + 1]; /* by the list's length after the push */

/* Lcores 0 and 1 take shifts. Lcore 2 writes without them, and lcore 3 mostly reads. */
static void racer_burst(struct racer *r, size_t *length)
{
    unsigned lcore = r->client->lcore, first_push = lcore == 3 ? BURST - 1 : 0;
    struct ks *ks = test_worker(r->client->node, lcore)->ks;
    char text[BURST * sizeof(PUSH)], *at = text;
    for (unsigned i = 0; i < BURST; i++)
        at += i < first_push ? sprintf(at, LENGTH) : sprintf(at, PUSH, lcore);
    bool in_shift = lcore < 2;
    while (in_shift && !(ks_shift_is_near(ks, 0, clock_tsc()) && ks_shift_try(ks, 0, clock_tsc())))
        test_lcore_run(r->client->node, lcore);
    r->joined += burst_run(r->client, text, in_shift);
    if (in_shift)
        ks_shift_end(ks, 0, clock_tsc());
    size_t bytes;
    char *replies = at = test_stream_take(r->client->stream, &bytes);
    for (unsigned i = 0; i < BURST; i++, at += 2) {
        size_t now = strtoul(at + 1, &at, 10);
        CHECK(now >= *length + (i >= first_push) && now < sizeof(pushed_by));
        *length = now;
        if (i >= first_push)
            pushed_by[now] = (uint8_t)('0' + lcore);
    }
    free(replies);
}

static void *racer_main(void *arg)
{
    struct racer *r = arg;
    size_t length = 0;
    qsbr_register();
    for (unsigned i = 0; i < BURSTS; i++)
        racer_burst(r, &length);
    qsbr_unregister();
    return NULL;
}

static void the_log_has_the_order_of_racing_runs(void **state)
{
    struct racer racers[LCORES] = {0};
    struct test_node *node = test_node_new(LCORES);
    for (unsigned i = 0; i < LCORES; i++) {
        racers[i].client = test_connect(node, i);
        for (unsigned collision = 0; collision < 2; collision++)
            ks_hot_note(test_worker(node, i)->ks, key_slot(slice_str(KEY)), 1);
    }
    struct test_log *log = test_log_new(node);
    for (unsigned i = 0; i < LCORES; i++)
        assert_int_equal(pthread_create(&racers[i].thread, NULL, racer_main, &racers[i]), 0);
    for (unsigned i = 0; i < LCORES; i++)
        pthread_join(racers[i].thread, NULL);
    test_node_run(node);
    assert_true(racers[0].joined > 0 && racers[1].joined > 0);
    const char *line = strchr(test_log_take(log), '\n') + 1; /* after SELECT */
    size_t length = 0;
    for (; *line; line = strchr(line, '\n') + 1)
        assert_int_equal(line[strlen("RPUSH " KEY " ")], pushed_by[++length]);
    assert_int_equal(length, (3 * BURST + 1) * BURSTS);
    test_log_free(log);
    test_node_free(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(runs_make_no_difference),
        cmocka_unit_test(a_lookup_is_reused_only_for_the_same_live_key),
        cmocka_unit_test(a_run_of_xadds_stays_placed_in_the_log),
        cmocka_unit_test(the_log_has_the_order_of_racing_runs),
    };
    return cmocka_run_group_tests_name("hot_write", tests, NULL, NULL);
}
