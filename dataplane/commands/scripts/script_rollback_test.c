/* Every command of the table is rolled back, with every test value as each of its keys. Afterwards
 * the values must be as before, and the replication log must be empty. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "random_client.h"
#include "script_memo.h"
#include "test_log.h"
#include "test_seed.h"
#include "test_size.h"

#define VALUES_MAX 64
#define TRIES_MAX 2000 /* for a command to have an effect */

/* The arguments are commands separated by ';'. The first run executes them and then accesses an
 * undeclared key. The restarted run returns 1 if the last command has had an effect, or has caused
 * the restart itself. The comment makes each version a new script, which has not misbehaved yet. */
#define LIBRARY                                                                      \
    "#!lua name=lib\n-- %u\n"                                                        \
    "redis.register_function('f', function(keys, args) "                             \
    "local effect = memo(nil) if #args == 0 or effect then return effect end "       \
    "local words = {} for _, word in ipairs(args) do if word ~= ';' then "           \
    "words[#words + 1] = word elseif #words == 0 then for _ = 1, 20000 do end else " \
    "memo(1) local r = redis.pcall(unpack(words)) words = {} "                       \
    "if not r or r == 0 or type(r) == 'table' and r.err then memo(0) end end end "   \
    "redis.call('EXISTS', 'undeclared') return 'not restarted' end)"

static struct test_node *node;
static struct test_client *client;
static struct test_log *written;
static struct random_source source;
/* One key for each position in a command and each value, and its description. */
static char names[RANDOM_KEYS][VALUES_MAX][16];
static struct text descriptions[RANDOM_KEYS][VALUES_MAX];

static struct slice ask(const char *format, const char *key)
{
    char text[256];
    size_t len;
    test_send(client, text, (size_t)snprintf(text, sizeof(text), format, key));
    const char *reply = test_replies(client, &len);
    return slice_from(reply, len);
}

/* DUMP also shows the order of the elements. A hash table has none, and the division of a list
 * into nodes is not observable. */
static struct text describe(const char *key)
{
    static const char *const questions[] = {
        "OBJECT ENCODING %s\r\n", "DEBUG DIGEST-VALUE %s\r\n", "PEXPIRETIME %s\r\n",
        "HPEXPIRETIME %s FIELDS 4 1 2 5 new\r\n", "DUMP %s\r\n"};
    struct text all = {0};
    size_t count = count_of(questions);
    for (size_t i = 0; i < count; i++) {
        struct slice reply = ask(questions[i], key);
        text_append(&all, (const char *)reply.data, reply.len);
        if (i == 0 && (memmem(reply.data, reply.len, "hashtable", 9) ||
                       memmem(reply.data, reply.len, "quicklist", 9)))
            count--;
    }
    return all;
}

static void setup(unsigned lcores)
{
    static char payload[64];
    node = test_node_new(lcores);
    client = test_connect(node, 0);
    script_memo_install(test_worker(node, 0));
    test_node_config(node, "enable-debug-command", "yes");
    test_node_config(node, "rdbcompression", "no");
    rng_seed(&source.rng, test_seed() + lcores);
    source.now_ms = test_worker(node, 0)->now_ms;
    assert_true(test_value_count <= VALUES_MAX);
    for (unsigned at = 0; at < RANDOM_KEYS; at++) {
        for (unsigned v = 0; v < test_value_count; v++) {
            snprintf(names[at][v], sizeof(names[at][v]), "k%u-%u", at, v);
            test_value_store(client, names[at][v], &test_values[v], 60000);
            if ((at + v) % 2)
                (void)ask("EXPIRE %s 1000\r\n", names[at][v]);
            descriptions[at][v] = describe(names[at][v]);
        }
    }
    struct slice dump = ask("DUMP %s\r\n", names[0][1]);
    const uint8_t *start = (const uint8_t *)memchr(dump.data, '\n', dump.len) + 1;
    size_t len = (size_t)(dump.data + dump.len - 2 - start);
    source.payload = slice_from(memcpy(payload, start, len), len);
    written = test_log_new(node);
}

static void teardown(void)
{
    for (unsigned at = 0; at < RANDOM_KEYS; at++)
        for (unsigned v = 0; v < test_value_count; v++)
            free(descriptions[at][v].data);
    test_log_free(written);
    test_node_free(node);
}

/* Leaves a function whose next call starts under the locks of its keys. */
static void function_load(void)
{
    static unsigned version;
    char library[1024];
    struct request r = {0};
    snprintf(library, sizeof(library), LIBRARY, version++);
    request_add(&r, "FUNCTION");
    request_add(&r, "LOAD");
    request_add(&r, "REPLACE");
    request_add(&r, library);
    request_push(&r, client);
    TEST_SAYS(client, "FCALL f 1 k\r\n", "$3\r\nlib\r\n$-1\r\n");
    (void)test_log_take(written);
}

/* Up to two commands of the same group, and sometimes a loop that makes the script yield. */
static void prelude_add(struct request *r, const struct command *last)
{
    const struct command *const *all = data_commands();
    unsigned count = 0;
    while (all[count])
        count++;
    for (uint64_t left = rng_below(&source.rng, 3); left > 0;) {
        const struct command *cmd = all[rng_below(&source.rng, count)];
        if (cmd->flags & CMD_WRITE && strcmp(cmd->group, last->group) == 0) {
            random_command_add(r, &source, cmd);
            request_add(r, ";");
            left--;
        }
    }
    if (rng_below(&source.rng, 4) == 0)
        request_add(r, ";");
}

/* Rolls the command back with that value as the key at position at. Returns true if it has had an
 * effect. */
static bool roll_back(const struct command *cmd, unsigned at, unsigned value, bool alone)
{
    struct request r = {0};
    unsigned values[RANDOM_KEYS];
    function_load();
    request_add(&r, "FCALL");
    request_add(&r, "f");
    request_add(&r, "3");
    for (unsigned i = 0; i < RANDOM_KEYS; i++) {
        values[i] = i == at ? value : (unsigned)(test_value_for(&source.rng, cmd) - test_values);
        request_add(&r, source.keys[i] = names[i][values[i]]);
    }
    if (!alone)
        prelude_add(&r, cmd);
    random_command_add(&r, &source, cmd);
    request_add(&r, ";");
    char *sent = strndup(r.words.data, r.words.len);
    request_push(&r, client);
    test_node_run(node);
    const char *reply = test_replies(client, NULL);
    if (reply[0] != ':')
        fail_msg("%s\n%s", sent, reply);
    bool effect = reply[1] == '1';
    for (unsigned i = 0; i < RANDOM_KEYS; i++) {
        struct text now = describe(source.keys[i]), *before = &descriptions[i][values[i]];
        if (now.len != before->len || memcmp(now.data, before->data, now.len) != 0)
            fail_msg("%s has changed:\n%s\nbefore:\n%.200s\nafter:\n%.200s", source.keys[i], sent,
                     before->data, now.data);
        free(now.data);
    }
    assert_string_equal(test_log_take(written), "");
    free(sent);
    return effect;
}

static unsigned suitable_value(const struct command *cmd)
{
    return (unsigned)(test_value_for(&source.rng, cmd) - test_values);
}

static void write_roll_back(const struct command *cmd)
{
    bool one_key = cmd->flags & CMD_ONE_KEY, effect = false;
    for (unsigned at = 0; at < (one_key ? 1 : 2); at++)
        for (unsigned v = 0; v < test_value_count; v++)
            effect |= roll_back(cmd, at, v, true);
    for (unsigned i = 0; i < test_size(12, 300); i++)
        (void)roll_back(cmd, 0, suitable_value(cmd), i % 2);
    for (unsigned i = 0; i < TRIES_MAX && !effect; i++)
        effect = roll_back(cmd, 0, suitable_value(cmd), true);
    if (!effect)
        fail_msg("%s never had an effect: add its syntax to random_command.c", cmd->full_name);
}

static void every_command_is_rolled_back(void **state)
{
    setup(*(unsigned *)*state);
    for (const struct command *const *cmd = data_commands(); *cmd; cmd++) {
        if ((*cmd)->flags & CMD_WRITE)
            write_roll_back(*cmd);
        else
            for (unsigned i = 0; i < test_size(3, 30); i++)
                (void)roll_back(*cmd, 0, suitable_value(*cmd), true);
    }
    teardown();
}

/* The rerun must see the old destination, whatever its type. */
static void a_replaced_destination_is_restored(void **state)
{
    setup(2);
    for (unsigned v = 0; v < test_value_count; v++) {
        function_load();
        TEST_SAYS(client, "SADD source 1 2\r\n", v ? ":0\r\n" : ":2\r\n");
        char text[128];
        test_send(client, text,
                  (size_t)snprintf(text, sizeof(text),
                                   "FCALL f 2 %1$s source SINTERSTORE %1$s source ;\r\n",
                                   names[0][v]));
        assert_string_equal(test_replies(client, NULL), ":1\r\n");
        struct text now = describe(names[0][v]);
        assert_int_equal(now.len, descriptions[0][v].len);
        assert_memory_equal(now.data, descriptions[0][v].data, now.len);
        free(now.data);
    }
    teardown();
}

/* SORT converts a compact sorted set to a skiplist, although it only reads that key. */
static void a_sorted_source_keeps_its_encoding(void **state)
{
    static const char *const sorts[] = {"FCALL f 2 %1$s to SORT_RO %1$s ALPHA ;\r\n",
                                        "FCALL f 2 %1$s to SORT %1$s ALPHA ;\r\n",
                                        "FCALL f 2 %1$s to SORT %1$s ALPHA STORE to ;\r\n",
                                        "FCALL f 2 %1$s to ; SORT_RO %1$s ALPHA ;\r\n"};
    setup(2);
    for (unsigned i = 0; i < count_of(sorts); i++) {
        TEST_SAYS(client, "DEL source\r\nZADD source 1 a\r\n", i ? ":1\r\n:1\r\n" : ":0\r\n:1\r\n");
        function_load();
        (void)ask(sorts[i], "source");
        test_node_run(node);
        (void)test_replies(client, NULL);
        TEST_SAYS(client, "OBJECT ENCODING source\r\n", "$8\r\nlistpack\r\n");
    }
    /* A run that completes does convert it, whether it is the script's first run or a later one. */
    for (unsigned i = 0; i < 3; i++) {
        TEST_SAYS(client, "DEL source\r\nZADD source 1 a\r\n", ":1\r\n:1\r\n");
        TEST_SAYS(client,
                  "EVAL \"return {redis.call('OBJECT', 'ENCODING', KEYS[1]), "
                  "redis.call('SORT_RO', KEYS[1], 'ALPHA'), "
                  "redis.call('OBJECT', 'ENCODING', KEYS[1])}\" 1 source\r\n",
                  "*3\r\n$8\r\nlistpack\r\n*1\r\n$1\r\na\r\n$8\r\nskiplist\r\n");
    }
    teardown();
}

int main(void)
{
    static unsigned one = 1, two = 2; /* a single lcore also edits strings in place */
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_replaced_destination_is_restored),
        cmocka_unit_test(a_sorted_source_keeps_its_encoding),
        cmocka_unit_test_prestate(every_command_is_rolled_back, &one),
        cmocka_unit_test_prestate(every_command_is_rolled_back, &two),
    };
    return cmocka_run_group_tests_name("script_rollback", tests, NULL, NULL);
}
