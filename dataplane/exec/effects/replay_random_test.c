/* Clients on several lcores send random commands, transactions and scripts for a few keys, which
 * expire within milliseconds. The clock advances and claims arrive in the middle of commands. After
 * each round, a node that applies the log under another clock must have the same data. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "racing_lcore.h"
#include "random_client.h"
#include "test_log.h"
#include "test_seed.h"
#include "test_size.h"

#define LCORES 3
#define CLIENTS 5
#define ROUND_REQUESTS 24 /* few, because a later write can overwrite a difference */
#define HOUR_MS 3600000

/* The patterns of SORT turn the elements 1 to 4 into these names. */
static const char *const keys[] = {"k1", "k2", "k3", "k4"};

/* The arguments are commands separated by ';'. An empty command makes the script yield. The comment
 * makes it a new script, which may use keys that it has not declared. */
#define SCRIPT                                                                       \
    "local words = {} for _, word in ipairs(ARGV) do if word ~= ';' then "           \
    "words[#words + 1] = word elseif #words == 0 then for _ = 1, 20000 do end else " \
    "redis.pcall(unpack(words)) words = {} end end -- %u"

struct round {
    struct text log, data;
    int64_t end_ms;
};

static struct test_node *node;
static struct test_client *clients[CLIENTS];
static struct random_source source;
static const struct command *const *commands;
static unsigned command_total;

static uint64_t below(uint64_t limit)
{
    return rng_below(&source.rng, limit);
}

static void node_start(unsigned lcores)
{
    node = test_node_new(lcores);
    test_node_config(node, "enable-debug-command", "yes");
    for (unsigned i = 0; i < CLIENTS; i++)
        clients[i] = test_connect(node, i % lcores);
}

static void push(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
}

/* Returns everything that a copy must preserve. Reading also deletes the expired keys. */
static struct text describe(void)
{
    struct text questions = {0}, answers = {0};
    for (unsigned database = 2; database-- > 0;) {
        text_printf(&questions, "SELECT %u\r\n", database);
        for (size_t i = 0; i < count_of(keys); i++)
            text_printf(&questions,
                        "ECHO %1$s\r\nTYPE %1$s\r\nDEBUG DIGEST-VALUE %1$s\r\nPEXPIRETIME %1$s\r\n"
                        "HPEXPIRETIME %1$s FIELDS 4 1 2 3 4\r\nXPENDING %1$s g\r\n",
                        keys[i]);
        text_printf(&questions, "DBSIZE\r\n");
    }
    test_send(clients[0], questions.data, questions.len);
    text_printf(&answers, "%s", test_replies(clients[0], NULL));
    free(questions.data);
    return answers;
}

/* Mostly a command that suits the round's values. */
static void command_add(struct request *r, const struct command *like)
{
    const struct command *cmd = NULL;
    bool any = below(8) == 0, writes = below(4) > 0;
    while (!cmd || (writes && !(cmd->flags & CMD_WRITE)) ||
           !(any || strcmp(cmd->group, like->group) == 0 || strcmp(cmd->group, "generic") == 0))
        cmd = commands[below(command_total)];
    source.now_ms = racing.wall_ms;
    random_command_add(r, &source, cmd);
}

static void keys_draw(void)
{
    for (unsigned i = 0; i < RANDOM_KEYS; i++)
        source.keys[i] = keys[below(count_of(keys))];
}

/* The first call shows that the script stays within its keys, so the second starts under locks. */
static void script_push(struct test_client *c, const struct command *like)
{
    static unsigned version;
    char script[512];
    struct request r = {0};
    snprintf(script, sizeof(script), SCRIPT, version++);
    for (int call = 0; call < 2; call++) {
        request_add(&r, "EVAL");
        request_add(&r, script);
        request_add(&r, "3");
        for (unsigned i = 0; i < RANDOM_KEYS; i++)
            request_add(&r, source.keys[i]);
        for (uint64_t left = call * (1 + below(5)); left > 0; left--) {
            if (below(6) == 0)
                keys_draw();
            if (below(6) > 0)
                command_add(&r, like);
            request_add(&r, ";");
        }
        request_push(&r, c);
    }
}

static void request_draw(struct test_client *c, const struct command *like)
{
    struct request r = {0};
    char text[64];
    uint64_t kind = below(10);
    keys_draw();
    if (kind < 2) {
        snprintf(text, sizeof(text), "PEXPIRE %s %u\r\n", source.keys[0], 1 + (unsigned)below(4));
        push(c, text);
    } else if (kind < 4) {
        script_push(c, like);
    } else if (kind < 5) {
        push(c, "MULTI\r\n");
        for (uint64_t left = 1 + below(4); left > 0; left--) {
            command_add(&r, like);
            request_push(&r, c);
        }
        push(c, "EXEC\r\n");
    } else {
        command_add(&r, like);
        request_push(&r, c);
    }
}

/* Blocked clients time out, and one that waits without a limit is disconnected. */
static void clients_finish(void)
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        racing_run(node);
        if (test_is_waiting(clients[i])) {
            test_stream_reset(clients[i]->stream);
            clients[i] = test_connect(node, clients[i]->lcore);
        }
    }
    racing_run(node);
    for (unsigned i = 0; i < CLIENTS; i++)
        (void)test_replies(clients[i], NULL);
}

static void round_run(void)
{
    const struct command *like = commands[below(command_total)];
    for (size_t i = 0; i < count_of(keys); i++)
        test_value_store(clients[0], keys[i], test_value_for(&source.rng, like),
                         1 + (unsigned)below(20));
    racing.ticks_one_in = 2 << below(6);
    racing.claims_one_in = 2 << below(4);
    test_node_job_budget(node, 0);
    for (unsigned i = 0; i < ROUND_REQUESTS; i++) {
        request_draw(clients[below(CLIENTS)], like);
        racing.wall_ms += below(3) == 0;
        for (uint64_t steps = below(8); steps > 0; steps--)
            (void)racing_step(node, (unsigned)below(LCORES));
    }
    clients_finish();
    racing.ticks_one_in = racing.claims_one_in = 0;
    (void)racing_step(node, 0);
}

static void primary_run(struct round *rounds, unsigned count)
{
    static const char payload[] = "\0\xc0\x07\x0a\0\0\0\0\0\0\0\0\0"; /* 7, without a checksum */
    node_start(LCORES);
    struct test_log *written = test_log_new(node);
    uint64_t seed = test_seed();
    rng_seed(&source.rng, seed);
    racing_begin(node, seed);
    source.payload = slice_from(payload, sizeof(payload) - 1);
    commands = data_commands();
    for (command_total = 0; commands[command_total];)
        command_total++;
    for (struct round *r = rounds; r < rounds + count; r++) {
        round_run();
        r->end_ms = racing.wall_ms;
        free(describe().data);
        r->data = describe();
        struct slice log = test_log_bytes(written);
        text_append(&r->log, (const char *)log.data, log.len);
    }
    test_log_free(written);
    test_node_free(node);
}

static void clock_set(int64_t now_ms)
{
    test_node_clock_set(node, now_ms - test_worker(node, 0)->now_ms);
}

/* Returns the round's last commands, which follow those that store its values. */
static const char *log_end(const struct round *r)
{
    const char *text = test_log_text(slice_from(r->log.data, r->log.len));
    size_t len = strlen(text);
    return len > 3000 ? text + len - 3000 : text;
}

static void replica_run(const struct round *rounds, unsigned count)
{
    node_start(1);
    struct ks *ks = test_worker(node, 0)->ks;
    struct test_client *primary = clients[1];
    ((struct session *)primary->stream->stream.user)->flags |= SESSION_PRIMARY;
    ks_follow(ks->shared, true);
    for (unsigned i = 0; i < count; i++) {
        const struct round *r = &rounds[i];
        clock_set(r->end_ms + (i % 2 ? HOUR_MS : -HOUR_MS));
        ks->applying = true;
        test_send(primary, r->log.data, r->log.len);
        ks->applying = false;
        const char *error = strstr(test_replies(primary, NULL), "\n-ERR");
        if (error)
            fail_msg("round %u: %.100s\n%s", i, error, log_end(r));
        clock_set(r->end_ms);
        struct text data = describe();
        if (strcmp(data.data, r->data.data) != 0) {
            printf("log:\n%s\nprimary:\n%s\nreplica:\n%s", log_end(r), r->data.data, data.data);
            fail_msg("the replica differs after round %u", i);
        }
        free(data.data);
    }
    ((struct session *)primary->stream->stream.user)->flags &= ~(uint32_t)SESSION_PRIMARY;
    test_node_free(node);
}

static void the_replica_equals_the_primary(void **state)
{
    unsigned count = test_size(400, 5000);
    struct round *rounds = calloc(count, sizeof(*rounds));
    primary_run(rounds, count);
    replica_run(rounds, count);
    for (unsigned i = 0; i < count; i++) {
        free(rounds[i].log.data);
        free(rounds[i].data.data);
    }
    free(rounds);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_replica_equals_the_primary)};
    return cmocka_run_group_tests_name("replay_random", tests, NULL, NULL);
}
