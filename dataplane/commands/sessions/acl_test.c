/* ACL behaviour as clients see it. tests/conformance/users.py compares permissions with Redis. */
#include "one_client.h"
#include "session.h"
#include "users.h"

#define DENIED(command) "-NOPERM User ann has no permissions to run the '" command "' command\r\n"
#define KEYS_DENIED "-NOPERM No permissions to access a key\r\n"
#define CHANNELS_DENIED "-NOPERM No permissions to access a channel\r\n"
#define WRONG "-WRONGPASS invalid username-password pair or user is disabled.\r\n"

/* Returns a new, authenticated client. */
static struct test_client *log_in(const char *name_and_password)
{
    struct test_client *c = test_connect(node, 0);
    char line[128];
    int len = snprintf(line, sizeof(line), "AUTH %s\r\n", name_and_password);
    test_send(c, line, (size_t)len);
    assert_string_equal(test_replies(c, NULL), OK);
    return c;
}

static void test_auth(void **state)
{
    SAYS("ACL SETUSER ann on >a +get ~*", OK);
    SAYS("ACL WHOAMI", "$7\r\ndefault\r\n");
    SAYS("AUTH ann b", WRONG);
    SAYS("AUTH bob a", WRONG);
    SAYS("ACL WHOAMI", "$7\r\ndefault\r\n");
    SAYS("AUTH ann a", OK);
    SAYS("GET k", NIL);
    SAYS("SET k v", DENIED("set"));
    SAYS("ACL WHOAMI", DENIED("acl|whoami"));
    SAYS("AUTH default x", OK);
    SAYS("SET k v", OK);
    SAYS("ACL SETUSER ann off", OK);
    SAYS("AUTH ann a", WRONG);
    SAYS("ACL DELUSER ann nobody", ":1\r\n");
    SAYS("ACL DELUSER default", "-ERR The 'default' user cannot be removed\r\n");
    SAYS("ACL SETUSER \"a b\" on", "-ERR Usernames can't contain spaces or null characters\r\n");
}

/* Another lcore changes the users between the password check and the login. */
static void test_log_in_during_change(void **state)
{
    SAYS("ACL SETUSER ann on >a", OK);
    struct test_client *other = test_connect(node, 0);
    struct session *s = other->stream->stream.user;
    const struct users *users = users_get();
    const struct users_row *row = users_authenticate(users, slice_str("ann"), slice_str("a"));
    assert_non_null(row);
    users_publish(users_draft());
    session_log_in(s, users, row, 0);
    assert_int_equal(s->user, users_row_index(users, row));
    assert_true(slice_equal(session_user_name(s), slice_str("ann")));
}

static void test_default_password(void **state)
{
    SAYS("ACL SETUSER default >secret", OK);
    SAYS("PING", "+PONG\r\n"); /* connected before the password was set */
    struct test_client *other = test_connect(node, 0);
    TEST_SAYS(other, "PING\r\n", "-NOAUTH Authentication required.\r\n");
    TEST_SAYS(other, "AUTH wrong\r\n", WRONG);
    TEST_SAYS(other, "AUTH secret\r\n", OK);
    TEST_SAYS(other, "PING\r\n", "+PONG\r\n");
    TEST_SAYS(other, "RESET\r\n", "+RESET\r\n");
    TEST_SAYS(other, "PING\r\n", "-NOAUTH Authentication required.\r\n");
    SAYS("ACL SETUSER default nopass", OK);
    TEST_SAYS(other, "PING\r\n", "+PONG\r\n");
    test_node_config(node, "requirepass", "other");
    TEST_SAYS(other, "PING\r\n", "-NOAUTH Authentication required.\r\n");
    TEST_SAYS(other, "AUTH other\r\n", OK);
}

static void test_keys(void **state)
{
    SAYS("ACL SETUSER ann on nopass ~a:* %R~r:* %W~w:* +@all -@dangerous", OK);
    struct test_client *ann = log_in("ann x");
    TEST_SAYS(ann, "SET a:1 v\r\n", OK);
    TEST_SAYS(ann, "SET r:1 v\r\n", KEYS_DENIED);
    TEST_SAYS(ann, "GET r:1\r\n", NIL);
    TEST_SAYS(ann, "SET w:1 v\r\n", OK);
    TEST_SAYS(ann, "GET w:1\r\n", KEYS_DENIED);
    TEST_SAYS(ann, "SET w:1 v GET\r\n", KEYS_DENIED); /* GET also needs read permission */
    TEST_SAYS(ann, "BITFIELD r:1 GET u8 0\r\n", "*1\r\n:0\r\n");
    TEST_SAYS(ann, "BITFIELD r:1 SET u8 0 1\r\n", KEYS_DENIED);
    TEST_SAYS(ann, "MGET a:1 r:1 b\r\n", KEYS_DENIED);
    TEST_SAYS(ann, "MGET a:1 r:1\r\n", "*2\r\n$1\r\nv\r\n$-1\r\n");
    TEST_SAYS(ann, "COPY r:1 a:2\r\n", ":0\r\n");
    TEST_SAYS(ann, "COPY a:1 r:1\r\n", KEYS_DENIED);
    TEST_SAYS(ann, "SUNIONSTORE w:1 r:1 a:3\r\n", ":0\r\n");
    TEST_SAYS(ann, "SUNIONSTORE r:1 w:1\r\n", KEYS_DENIED);
    SAYS("ACL SETUSER ann +sort", OK);
    TEST_SAYS(ann, "SORT a:l BY r:*\r\n",
              "-ERR BY option of SORT denied due to insufficient ACL permissions.\r\n");
    SAYS("ACL SETUSER ann %R~*", OK);
    TEST_SAYS(ann, "SORT a:l BY r:*\r\n", "*0\r\n");
}

/* Enough keys that the permission check runs in time slices. */
static void test_many_keys(void **state)
{
    static char text[16 * 2000];
    struct test_client *ann;
    SAYS("ACL SETUSER ann on nopass ~a:* +del +multi +exec", OK);
    ann = log_in("ann x");
    for (int bad = -1; bad <= 1500; bad += 1501) { /* no denied key, then the last key denied */
        size_t len = (size_t)sprintf(text, "DEL");
        for (int i = 0; i <= 1500; i++)
            len += (size_t)sprintf(text + len, " %c:%d", i == bad ? 'b' : 'a', i);
        len += (size_t)sprintf(text + len, "\r\n");
        test_send(ann, text, len);
        assert_string_equal(test_replies(ann, NULL), bad < 0 ? ":0\r\n" : KEYS_DENIED);
        TEST_SAYS(ann, "MULTI\r\n", OK);
        test_send(ann, text, len);
        assert_string_equal(test_replies(ann, NULL), bad < 0 ? "+QUEUED\r\n" : KEYS_DENIED);
        TEST_SAYS(ann, "EXEC\r\n",
                  bad < 0 ? "*1\r\n:0\r\n"
                          : "-EXECABORT Transaction discarded because of previous errors.\r\n");
    }
    /* The same for a single key with many arguments. */
    SAYS("ACL SETUSER ann +rpush", OK);
    TEST_SAYS(ann, "MULTI\r\n", OK);
    TEST_SEND(ann, "RPUSH b:0");
    test_send(ann, text + strlen("DEL"), strlen(text) - strlen("DEL"));
    assert_string_equal(test_replies(ann, NULL), KEYS_DENIED);
    TEST_SAYS(ann, "EXEC\r\n", "-EXECABORT Transaction discarded because of previous errors.\r\n");
    SAYS("ACL SETUSER ann -del", OK);
    test_send(ann, text, strlen(text));
    assert_string_equal(test_replies(ann, NULL), DENIED("del"));
}

/* A command must be permitted by a single selector; selectors are not combined. */
static void test_selectors(void **state)
{
    SAYS("ACL SETUSER ann on nopass ~a +get (~b +set +get)", OK);
    struct test_client *ann = log_in("ann x");
    TEST_SAYS(ann, "GET a\r\n", NIL);
    TEST_SAYS(ann, "SET a v\r\n", KEYS_DENIED);
    TEST_SAYS(ann, "SET b v\r\n", OK);
    TEST_SAYS(ann, "DEL b\r\n", DENIED("del"));
    SAYS("ACL SETUSER ann clearselectors", OK);
    TEST_SAYS(ann, "SET b v\r\n", DENIED("set"));
}

static void test_multi(void **state)
{
    SAYS("ACL SETUSER ann on nopass ~* +multi +exec +get +set", OK);
    struct test_client *ann = log_in("ann x");
    TEST_SAYS(ann, "MULTI\r\nDEL k\r\nEXEC\r\n",
              OK DENIED("del") "-EXECABORT Transaction discarded because of previous errors.\r\n");
    TEST_SAYS(ann, "MULTI\r\nSET k 1\r\nGET k\r\n", OK "+QUEUED\r\n+QUEUED\r\n");
    SAYS("ACL SETUSER ann -set", OK);
    TEST_SAYS(ann, "EXEC\r\n",
              "*2\r\n-NOPERM ACLs rules changed between the moment the transaction was accumulated "
              "and the EXEC call. This command is no longer allowed for the following reason: no "
              "permission to execute the command or subcommand\r\n$-1\r\n");
}

static void test_scripts(void **state)
{
    SAYS("ACL SETUSER ann on nopass ~a +eval +get", OK);
    struct test_client *ann = log_in("ann x");
    TEST_SAYS(ann, "EVAL \"return redis.call('get', KEYS[1])\" 1 a\r\n", NIL);
    TEST_SAYS(ann, "EVAL \"return redis.call('get', KEYS[1])\" 1 b\r\n", KEYS_DENIED);
    TEST_SAYS(ann, "EVAL \"return redis.pcall('get', 'b').err\" 0\r\n",
              "$57\r\nERR ACL failure in script: No permissions to access a key\r\n");
    TEST_SAYS(ann, "EVAL \"return redis.pcall('set', KEYS[1], 1).err\" 1 a\r\n",
              "$79\r\nERR ACL failure in script: User ann has no permissions to run the 'set' "
              "command\r\n");
    SAYS("EXISTS a", ":0\r\n");
}

static void test_channels(void **state)
{
    SAYS("ACL SETUSER ann on nopass &n:* +subscribe +psubscribe +publish", OK);
    struct test_client *ann = log_in("ann x");
    TEST_SAYS(ann, "PUBLISH n:1 m\r\n", ":0\r\n");
    TEST_SAYS(ann, "PUBLISH o m\r\n", CHANNELS_DENIED);
    TEST_SAYS(ann, "PSUBSCRIBE n:1*\r\n", CHANNELS_DENIED);
    TEST_SAYS(ann, "SUBSCRIBE n:1 o\r\n", CHANNELS_DENIED);
    TEST_SAYS(ann, "SUBSCRIBE n:1\r\n", "*3\r\n$9\r\nsubscribe\r\n$3\r\nn:1\r\n:1\r\n");
    struct test_client *eve = log_in("ann x");
    TEST_SAYS(eve, "PSUBSCRIBE n:*\r\n", "*3\r\n$10\r\npsubscribe\r\n$3\r\nn:*\r\n:1\r\n");
    SAYS("ACL SETUSER ann &other", OK);
    assert_false(test_is_closed(ann));
    SAYS("ACL SETUSER ann resetchannels &n:1", OK);
    assert_false(test_is_closed(ann));
    assert_true(test_is_closed(eve));
}

static void test_gone_while_connected(void **state)
{
    SAYS("ACL SETUSER ann on nopass ~* +@all", OK);
    SAYS("ACL SETUSER bob on nopass ~* +@all", OK);
    struct test_client *ann = log_in("ann x"), *waits = log_in("ann x"), *bob = log_in("bob x");
    TEST_SAYS(waits, "BLPOP l 0\r\n", "");
    TEST_SAYS(bob, "BLPOP l 0\r\n", "");
    SAYS("CLIENT KILL USER ann", ":2\r\n");
    assert_true(test_is_closed(ann));
    assert_true(test_is_closed(waits));
    assert_false(test_is_closed(bob));
    SAYS("ACL SETUSER bob resetkeys ~other", OK);
    assert_string_equal(test_replies(bob, NULL), KEYS_DENIED);
    SAYS("RPUSH l 1", ":1\r\n");
    ann = log_in("ann x");
    waits = log_in("ann x");
    TEST_SAYS(ann, "ACL DELUSER ann\r\n", ":1\r\n"); /* the reply comes first */
    assert_true(test_is_closed(ann));
    assert_true(test_is_closed(waits));
    SAYS("CLIENT KILL USER ann", "-ERR No such user 'ann'\r\n");
}

static void test_errors_hide_passwords(void **state)
{
    SAYS("ACL SETUSER ann <hush-hush",
         "-ERR Error in ACL SETUSER modifier '(redacted)': The password you are trying to remove "
         "from the user does not exist\r\n");
    SAYS("ACL SETUSER ann on +get what",
         "-ERR Error in ACL SETUSER modifier 'what': Syntax error\r\n");
    SAYS("ACL SETUSER ann on (+get ~a",
         "-ERR Unmatched parenthesis in acl selector starting at '(+get'.\r\n");
    SAYS("ACL GETUSER ann", NIL); /* the failed commands created no user */
}

static void test_log(void **state)
{
    SAYS("ACL SETUSER ann on >hush +get ~a", OK);
    SAYS("AUTH ann wrong", WRONG);
    SAYS("AUTH ann wrong", WRONG);
    struct test_client *ann = log_in("ann hush");
    TEST_SAYS(ann, "GET b\r\n", KEYS_DENIED);
    TEST_SAYS(ann, "SET b 1\r\n", DENIED("set"));
    TEST_SEND(client, "ACL LOG\r\n");
    const char *log = test_replies(client, NULL);
    static const char first[] =
        "*3\r\n*20\r\n$5\r\ncount\r\n:1\r\n$6\r\nreason\r\n$7\r\ncommand\r\n";
    assert_int_equal(strncmp(log, first, sizeof(first) - 1), 0);
    assert_non_null(strstr(log, "$6\r\nobject\r\n$1\r\nb\r\n"));
    assert_non_null(strstr(log, "$5\r\ncount\r\n:2\r\n$6\r\nreason\r\n$4\r\nauth\r\n"));
    assert_non_null(strstr(log, "user=ann"));
    assert_null(strstr(log, "wrong"));
    SAYS("ACL LOG 0", "*0\r\n");
    SAYS("ACL LOG RESET", OK);
    SAYS("ACL LOG", "*0\r\n");
}

static void test_listing(void **state)
{
    SAYS("ACL USERS", "*1\r\n$7\r\ndefault\r\n");
    SAYS("ACL LIST", "*1\r\n$51\r\nuser default on nopass sanitize-payload ~* &* +@all\r\n");
}

static void test_dryrun(void **state)
{
    SAYS("ACL SETUSER ann +get ~a", OK);
    SAYS("ACL DRYRUN ann get a", OK);
    SAYS("ACL DRYRUN ann get b", "$49\r\nUser ann has no permissions to access the 'b' key\r\n");
    SAYS("ACL DRYRUN ann set a", "-ERR wrong number of arguments for 'set' command\r\n");
    SAYS("ACL DRYRUN ann set a 1",
         "$52\r\nUser ann has no permissions to run the 'set' command\r\n");
    SAYS("ACL DRYRUN bob get a", "-ERR User 'bob' not found\r\n");
    SAYS("ACL DRYRUN ann what a", "-ERR Command 'what' not found\r\n");
}

/* Returns the command rules of ann, as ACL LIST prints them. */
static const char *commands_of_ann(void)
{
    const char *text = users_find(users_get(), slice_str("ann"))->rules->text;
    return strstr(text, "@all") - 1;
}

static void test_commands_that_only_redis_has(void **state)
{
    SAYS("ACL SETUSER ann on nopass ~* +@all -MODULE -script|debug", OK);
    assert_string_equal(commands_of_ann(), "+@all -module -script|debug");
    struct test_client *ann = log_in("ann x");
    TEST_SAYS(ann, "SCRIPT FLUSH\r\nCLUSTER\r\n",
              OK "-ERR wrong number of arguments for 'cluster' command\r\n");
    TEST_SAYS(ann, "MODULE LIST\r\n", DENIED("module|list"));
    SAYS("ACL SETUSER ann +@all -module|load -module|loadex -module|unload", OK);
    assert_string_equal(commands_of_ann(), "+@all -module|load -module|loadex -module|unload");
    SAYS("ACL SETUSER ann -@all +module|list +module|help +script|debug", OK);
    assert_string_equal(commands_of_ann(), "-@all +module|list +module|help +script|debug");
    TEST_SAYS(ann, "SCRIPT FLUSH\r\n", DENIED("script|flush"));
    SAYS("ACL SETUSER ann -@all +script -script|debug", OK);
    assert_string_equal(commands_of_ann(), "-@all +script -script|debug");
    static const char *const typos[] = {"-modules", "+module|lod", "-module|lod", "-script|debg"};
    for (size_t i = 0; i < count_of(typos); i++) {
        char line[64];
        test_send(client, line, (size_t)snprintf(line, 64, "ACL SETUSER ann %s\r\n", typos[i]));
        assert_non_null(strstr(test_replies(client, NULL), "Unknown command or category name"));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_auth, setup, teardown),
        cmocka_unit_test_setup_teardown(test_log_in_during_change, setup, teardown),
        cmocka_unit_test_setup_teardown(test_default_password, setup, teardown),
        cmocka_unit_test_setup_teardown(test_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(test_many_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(test_selectors, setup, teardown),
        cmocka_unit_test_setup_teardown(test_multi, setup, teardown),
        cmocka_unit_test_setup_teardown(test_scripts, setup, teardown),
        cmocka_unit_test_setup_teardown(test_channels, setup, teardown),
        cmocka_unit_test_setup_teardown(test_gone_while_connected, setup, teardown),
        cmocka_unit_test_setup_teardown(test_errors_hide_passwords, setup, teardown),
        cmocka_unit_test_setup_teardown(test_log, setup, teardown),
        cmocka_unit_test_setup_teardown(test_listing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_dryrun, setup, teardown),
        cmocka_unit_test_setup_teardown(test_commands_that_only_redis_has, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
