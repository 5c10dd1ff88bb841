/* No password reaches MONITOR or the command logs: for each command that carries one,
 * also with any argument missing, added or misspelt, directly, in a transaction and in a script. */
#include "one_client.h"
#include "redact.h"
#include "text.h"

#define PASSWORD "hunter2"

constexpr unsigned WORDS_MAX = 20;

struct words {
    const char *at[WORDS_MAX];
    unsigned count;
};

/* The words from `first` on are changed. Those before it select the command. */
static const struct carrier {
    unsigned first;
    const char *words[WORDS_MAX];
} carriers[] = {
    {1, {"AUTH", PASSWORD}},
    {1, {"AUTH", "user", PASSWORD}},
    {1, {"HELLO", "2", "AUTH", "user", PASSWORD}},
    {1, {"HELLO", "2", "AUTH", "user", PASSWORD, "SETNAME", "name"}},
    {1, {"HELLO", "2", "SETNAME", "name", "AUTH", "user", PASSWORD}},
    {1, {"MIGRATE", "127.0.0.1", "1", "missing", "0", "1", "COPY", "AUTH", PASSWORD}},
    {1, {"MIGRATE", "127.0.0.1", "1", "", "0", "1", "AUTH2", "user", PASSWORD, "KEYS", "missing"}},
    {2, {"COMMAND", "GETKEYS", "MIGRATE", "host", "1", "key", "0", "1", "AUTH2", "user", PASSWORD}},
    {2, {"COMMAND", "GETKEYSANDFLAGS", "AUTH", "user", PASSWORD}},
    {3, {"COMMAND", "GETKEYS", "CONFIG", "SET", "hz", "10", "masterauth", PASSWORD}},
    {2, {"COMMAND", "GETKEYS", "ACL", "SETUSER", "user", ">" PASSWORD}},
    {2, {"ACL", "DRYRUN", "default", "AUTH", "user", PASSWORD}},
    {2, {"ACL", "SETUSER", "user", "on", ">" PASSWORD}},
    {2, {"CONFIG", "SET", "hz", "10", "masterauth", PASSWORD, "maxmemory", "0"}},
    {2, {"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "5", "NODE", "id", "AUTH", "u", PASSWORD}},
};

enum change : uint8_t { UNCHANGED, MISSING, ADDED, MISSPELT, SPLIT_PASSWORD, CHANGES };

static struct words changed(const struct carrier *carrier, enum change change, unsigned where)
{
    struct words w = {};
    for (unsigned i = 0; carrier->words[i]; i++) {
        const char *word = carrier->words[i];
        if (i == where && change == ADDED)
            w.at[w.count++] = "other";
        if (i != where || change != MISSING)
            w.at[w.count++] = i == where && change == MISSPELT ? "other" : word;
        if (change == SPLIT_PASSWORD && strstr(word, PASSWORD))
            w.at[w.count++] = PASSWORD;
    }
    return w;
}

static void check_each(void (*check)(const struct words *w))
{
    for (const struct carrier *c = carriers; c < carriers + count_of(carriers); c++) {
        for (enum change change = 0; change < CHANGES; change++) {
            for (unsigned where = c->first; c->words[where]; where++) {
                struct words w = changed(c, change, where);
                check(&w);
            }
        }
    }
}

static struct text quoted(const struct words *w)
{
    struct text line = {};
    for (unsigned i = 0; i < w->count; i++)
        text_printf(&line, " \"%s\"", w->at[i]);
    return line;
}

// NOLINTBEGIN(*CallAndMessage, *NonNullParamChecker): the first count words of a case are set
static void check_arguments(const struct words *w)
{
    struct slice argv[WORDS_MAX], room[REDACT_ARGS_MAX];
    for (unsigned i = 0; i < w->count; i++)
        argv[i] = slice_str(w->at[i]);
    const struct command *cmd = command_lookup(argv[0]);
    if (cmd->subcommands)
        cmd = command_sub_lookup(cmd, argv[1]);
    const struct slice *shown = redact_secrets(cmd, argv, w->count, room);
    for (unsigned i = 0; i < w->count; i++)
        if (memmem(shown[i].data, shown[i].len, PASSWORD, strlen(PASSWORD)))
            fail_msg("argument %u of%s is shown", i, quoted(w).data);
}

static void no_argument_shows_a_password(void **)
{
    check_each(check_arguments);
}

static struct test_client *watcher;
static unsigned redactions;

static void assert_hidden(struct test_client *c, const char *sent)
{
    const char *shown = test_replies(c, nullptr);
    if (strstr(shown, PASSWORD))
        fail_msg("%s has led to\n%s", sent, shown);
    redactions += strstr(shown, "(redacted)") != nullptr;
}

/* This node has no control thread, which would answer CONFIG SET and ACL SETUSER. */
static void check_outputs(const struct words *w)
{
    static const char *const contexts[][2] = {
        {"", ""}, {"MULTI\r\n", "\r\nEXEC"}, {"COMMAND GETKEYS", ""}};
    if (strcmp(w->at[0], "CONFIG") == 0 || strcmp(w->at[1] ?: "", "SETUSER") == 0)
        return;
    struct text line = quoted(w), sent = {};
    for (size_t i = 0; i < count_of(contexts); i++)
        text_printf(&sent, "%s%s%s\r\n", contexts[i][0], line.data, contexts[i][1]);
    text_printf(&sent, "EVAL \"redis.pcall(");
    for (unsigned i = 0; i < w->count; i++)
        text_printf(&sent, "%s'%s'", i ? ", " : "",
                    strstr(w->at[i], PASSWORD) ? "hunter' .. '2" : w->at[i]);
    text_printf(&sent, ")\" 0\r\n");
    test_send(client, sent.data, sent.len);
    (void)test_replies(client, nullptr);
    assert_hidden(watcher, line.data);
    TEST_SEND(client, "SLOWLOG GET -1\r\nCOMMANDLOG GET -1 large-request\r\nSLOWLOG RESET\r\n"
                      "COMMANDLOG RESET large-request\r\n");
    assert_hidden(client, line.data);
    free(sent.data);
    free(line.data);
}
// NOLINTEND(*CallAndMessage, *NonNullParamChecker)

static void no_output_shows_a_password(void **)
{
    watcher = test_connect(node, 0);
    TEST_SAYS(watcher, "MONITOR\r\n", OK);
    test_node_config(node, "slowlog-log-slower-than", "0");
    test_node_config(node, "commandlog-request-larger-than", "0");
    check_each(check_outputs);
    assert_true(redactions > 100);
}

static void other_arguments_are_shown(void **)
{
    watcher = test_connect(node, 0);
    TEST_SAYS(watcher, "MONITOR\r\n", OK);
    TEST_SEND(client, "MIGRATE 127.0.0.1 1 \"\" 0 1 AUTH p REPLACE KEYS a b\r\n"
                      "HELLO 2 AUTH u p SETNAME n\r\nCOMMAND GETKEYS GET auth\r\n");
    const char *shown = test_replies(watcher, nullptr);
    assert_non_null(
        strstr(shown, "\"1\" \"AUTH\" \"(redacted)\" \"REPLACE\" \"KEYS\" \"a\" \"b\"\r\n"));
    assert_non_null(
        strstr(shown, "\"2\" \"AUTH\" \"(redacted)\" \"(redacted)\" \"SETNAME\" \"n\""));
    assert_non_null(strstr(shown, "\"GET\" \"auth\""));
    TEST_SEND(client, "COMMAND GETKEYS CLUSTER MIGRATESLOTS SLOTSRANGE 0 5 NODE a NOEVICT "
                      "SLOTSRANGE 6 7 NODE b\r\n");
    assert_non_null(strstr(test_replies(watcher, nullptr), "\"7\" \"NODE\" \"b\"\r\n"));
}

/* Client libraries log error replies. */
static void no_error_repeats_a_password(void **)
{
    SAYS("HELLO 2 AUTH user other " PASSWORD, "-ERR Syntax error in HELLO option '(redacted)'\r\n");
    SAYS("HELLO 2 SETNAME AUTH " PASSWORD, "-ERR Syntax error in HELLO option '(redacted)'\r\n");
    for (const struct carrier *c = carriers; c < carriers + count_of(carriers); c++) {
        char text[COMMAND_UNKNOWN_SIZE]; /* as if rename-command had removed the command */
        struct slice argv[WORDS_MAX];
        struct call call = {.argv = argv};
        for (; c->words[call.argc]; call.argc++)
            argv[call.argc] = slice_str(c->words[call.argc]);
        command_unknown_text(&call, text);
        assert_null(strstr(text, PASSWORD));
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(no_argument_shows_a_password),
        TEST(no_output_shows_a_password),
        TEST(other_arguments_are_shown),
        TEST(no_error_repeats_a_password),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
