#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"
#include "admin_mail.h"
#include "cluster_view.h"
#include "job.h"
#include "test_node.h"

static struct test_node *node;
static struct test_client *a, *b;

static int setup(void **state)
{
    node = test_node_new(1);
    a = test_connect(node, 0);
    b = test_connect(node, 0);
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

static void queued_commands_run_together(void **state)
{
    TEST_SAYS(a, "MULTI\r\nSET a b\r\nGET a\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    TEST_SAYS(b, "GET a\r\n", "$-1\r\n");
    TEST_SAYS(a, "EXEC\r\n", "*2\r\n+OK\r\n$1\r\nb\r\n");
    TEST_SAYS(a, "MULTI\r\nEXEC\r\n", "+OK\r\n*0\r\n");
    TEST_SAYS(a, "MULTI\r\nPUBLISH a b\r\nPING x\r\nECHO x\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:0\r\n$1\r\nx\r\n$1\r\nx\r\n");
}

/* Short commands, long ones and those with many arguments are stored differently. */
static void queued_commands_keep_arguments_of_any_size(void **state)
{
    char text[8192], expected[128];
    for (int members = 1; members < 1000; members += members < 40 ? 1 : 300) {
        int len = sprintf(text, "MULTI\r\nSET v %0*d\r\nSTRLEN v\r\nDEL v s\r\nSADD s ''",
                          members < 40 ? 4020 + members : 1, 0);
        for (int i = 1; i < members; i++)
            len += sprintf(text + len, " m%d", i);
        len += sprintf(text + len, "\r\nEXEC\r\n");
        sprintf(expected, "*4\r\n+OK\r\n:%d\r\n:%d\r\n:%d\r\n", members < 40 ? 4020 + members : 1,
                members == 1 ? 1 : 2, members);
        test_send(a, text, (size_t)len);
        assert_string_equal(strchr(test_replies(a, NULL), '*'), expected);
    }
}

static void the_same_name_in_another_database_is_another_key(void **state)
{
    TEST_SAYS(a, "MULTI\r\nSET k a\r\nSELECT 1\r\nSET k b\r\nGET k\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
              "*4\r\n+OK\r\n+OK\r\n+OK\r\n$1\r\nb\r\n");
    TEST_SAYS(b, "GET k\r\n", "$1\r\na\r\n");
}

static void errors_inside_do_not_stop_the_rest(void **state)
{
    TEST_SAYS(a, "MULTI\r\nSET a x\r\nINCR a\r\nGET a\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n"
              "-ERR value is not an integer or out of range\r\n$1\r\nx\r\n");
}

static void refused_commands_abort(void **state)
{
    TEST_SAYS(a, "MULTI\r\nNOSUCH\r\nSET a b\r\nEXEC\r\nGET a\r\n",
              "+OK\r\n-ERR unknown command 'NOSUCH', with args beginning with: \r\n+QUEUED\r\n"
              "-EXECABORT Transaction discarded because of previous errors.\r\n$-1\r\n");
    TEST_SAYS(a, "MULTI\r\nGET\r\nEXEC\r\n",
              "+OK\r\n-ERR wrong number of arguments for 'get' command\r\n"
              "-EXECABORT Transaction discarded because of previous errors.\r\n");
    TEST_SAYS(a, "MULTI\r\nCLIENT FOO\r\nEXEC\r\n",
              "+OK\r\n-ERR unknown subcommand 'FOO'. Try CLIENT HELP.\r\n"
              "-EXECABORT Transaction discarded because of previous errors.\r\n");
    TEST_SAYS(a, "MULTI\r\nDISCARD x\r\nEXEC\r\n",
              "+OK\r\n-ERR wrong number of arguments for 'discard' command\r\n"
              "-EXECABORT Transaction discarded because of previous errors.\r\n");
    TEST_SAYS(a, "MULTI\r\nGET a\r\nEXEC x\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: wrong number of "
              "arguments for 'exec' command\r\n-ERR EXEC without MULTI\r\n");
}

static void misplaced_commands_are_refused(void **state)
{
    TEST_SAYS(a, "EXEC x\r\n",
              "-EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' "
              "command\r\n");
    TEST_SAYS(a, "EXEC\r\nDISCARD\r\n",
              "-ERR EXEC without MULTI\r\n-ERR DISCARD without MULTI\r\n");
    TEST_SAYS(
        a, "MULTI\r\nMULTI\r\nWATCH a\r\nPING\r\nEXEC\r\n",
        "+OK\r\n-ERR MULTI calls can not be nested\r\n-ERR WATCH inside MULTI is not allowed\r\n"
        "+QUEUED\r\n*1\r\n+PONG\r\n");
    TEST_SAYS(a, "MULTI\r\nSET a b\r\nDISCARD\r\nEXEC\r\nGET a\r\n",
              "+OK\r\n+QUEUED\r\n+OK\r\n-ERR EXEC without MULTI\r\n$-1\r\n");
}

static void watched_keys_stop_exec(void **state)
{
    TEST_SAYS(a, "WATCH k\r\nMULTI\r\nGET k\r\n", "+OK\r\n+OK\r\n+QUEUED\r\n");
    TEST_SAYS(b, "SET k 1\r\n", "+OK\r\n");
    TEST_SAYS(a, "EXEC\r\nEXEC\r\n", "*-1\r\n-ERR EXEC without MULTI\r\n");
    TEST_SAYS(a, "MULTI\r\nGET k\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n$1\r\n1\r\n");
    TEST_SAYS(a, "WATCH k\r\nSET k 2\r\nUNWATCH\r\nMULTI\r\nGET k\r\nEXEC\r\n",
              "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n2\r\n");
    TEST_SAYS(a, "WATCH k\r\nMULTI\r\nDISCARD\r\nSET k 3\r\nMULTI\r\nGET k\r\nEXEC\r\n",
              "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n3\r\n");
    TEST_SEND(a, "HELLO 3\r\n");
    test_replies(a, NULL);
    TEST_SAYS(a, "WATCH k\r\nSET k 4\r\nMULTI\r\nEXEC\r\n", "+OK\r\n+OK\r\n+OK\r\n_\r\n");
}

static void every_kind_of_change_is_seen(void **state)
{
    static const char *const changes[] = {"DEL k\r\n",      "EXPIRE k 100\r\n",
                                          "APPEND k x\r\n", "RENAME k other\r\n",
                                          "FLUSHALL\r\n",   "SETRANGE k 5 x\r\n"};
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        TEST_SAYS(b, "SET k v\r\n", "+OK\r\n");
        TEST_SAYS(a, "WATCH none k\r\n", "+OK\r\n");
        test_send(b, changes[i], strlen(changes[i]));
        free(test_stream_take(b->stream, NULL));
        TEST_SAYS(a, "MULTI\r\nPING\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n");
    }
    TEST_SAYS(b, "SET k v\r\n", "+OK\r\n");
    TEST_SAYS(a, "WATCH k\r\n", "+OK\r\n");
    TEST_SAYS(b, "GET k\r\nDEL none\r\nSET other v\r\n", "$1\r\nv\r\n:0\r\n+OK\r\n");
    TEST_SAYS(b, "GETEX k PERSIST\r\nPERSIST k\r\n", "$1\r\nv\r\n:0\r\n");
    TEST_SAYS(a, "MULTI\r\nPING\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
}

static void watching_knows_expiry(void **state)
{
    TEST_SAYS(a, "SET k v PX 100\r\nWATCH k\r\nMULTI\r\nPING\r\n",
              "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n");
    test_node_advance(node, 200);
    TEST_SAYS(a, "EXEC\r\n", "*-1\r\n");
    /* Nothing to take away: no change. */
    TEST_SAYS(a, "SET k v\r\nWATCH k\r\nGETEX k PERSIST\r\nPERSIST k\r\nMULTI\r\nPING\r\nEXEC\r\n",
              "+OK\r\n+OK\r\n$1\r\nv\r\n:0\r\n+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
    /* Expired before it was watched: its later deletion changes nothing. */
    TEST_SAYS(a, "SET k v PX 100\r\n", "+OK\r\n");
    test_node_advance(node, 200);
    TEST_SAYS(a, "WATCH k\r\nMULTI\r\nPING\r\nEXEC\r\n",
              "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
}

/* KEYS makes EXEC collect its reply aside. */
static void connection_commands_work_inside_long_ones(void **state)
{
    TEST_SAYS(a, "MULTI\r\nSUBSCRIBE x\r\nKEYS none\r\nEXEC\r\nUNSUBSCRIBE x\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n*0\r\n"
              "*3\r\n$11\r\nunsubscribe\r\n$1\r\nx\r\n:0\r\n");
    TEST_SAYS(a, "CLIENT REPLY OFF\r\nMULTI\r\nCLIENT REPLY ON\r\nKEYS none\r\nEXEC\r\nPING\r\n",
              "+PONG\r\n");
}

/* An array has as many elements as it says. */
static void replies_are_not_switched_off_inside(void **state)
{
#define REFUSED                                                           \
    "+OK\r\n-ERR Command not allowed inside a transaction\r\n+QUEUED\r\n" \
    "-EXECABORT Transaction discarded because of previous errors.\r\n$-1\r\n"
    TEST_SAYS(a, "MULTI\r\nCLIENT REPLY OFF\r\nSET k v\r\nEXEC\r\nGET k\r\n", REFUSED);
    TEST_SAYS(a, "MULTI\r\nCLIENT REPLY SKIP\r\nSET k v\r\nEXEC\r\nGET k\r\n", REFUSED);
    TEST_SAYS(a, "MULTI\r\nCLIENT REPLY ON\r\nSET k v\r\nEXEC\r\nGET k\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n$1\r\nv\r\n");
    /* Nor switched on in the middle of one. */
    TEST_SAYS(a, "CLIENT REPLY OFF\r\nMULTI\r\nCLIENT REPLY ON\r\nSET k w\r\nEXEC\r\nGET k\r\n",
              "$1\r\nw\r\n");
}

static void connection_commands_work_inside(void **state)
{
    TEST_SAYS(a, "MULTI\r\nUNWATCH\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    TEST_SAYS(a, "MULTI\r\nSUBSCRIBE x\r\nEXEC\r\nUNSUBSCRIBE x\r\n",
              "+OK\r\n+QUEUED\r\n*1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n"
              "*3\r\n$11\r\nunsubscribe\r\n$1\r\nx\r\n:0\r\n");
    TEST_SAYS(a, "MULTI\r\nCLIENT ID\r\nRESET\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+RESET\r\n-ERR EXEC without MULTI\r\n");
    TEST_SAYS(a, "MULTI\r\nSHUTDOWN\r\nEXEC\r\n",
              "+OK\r\n-ERR Command not allowed inside a transaction\r\n"
              "-EXECABORT Transaction discarded because of previous errors.\r\n");
    TEST_SAYS(a, "MULTI\r\nQUIT\r\nPING\r\n", "+OK\r\n+OK\r\n");
    assert_true(a->stream->closed);
}

/* As Sentinel does, behind REPLICAOF: the replies are collected aside. */
static void clients_are_killed_inside_long_ones(void **state)
{
    TEST_SAYS(a, "MULTI\r\nKEYS none\r\nCLIENT KILL TYPE normal\r\nCLIENT UNBLOCK 77\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n*0\r\n:1\r\n:0\r\n");
    assert_true(test_is_closed(b));
    TEST_SEND(a, "MULTI\r\nKEYS none\r\nCLIENT LIST\r\nEXEC\r\n");
    assert_non_null(strstr(test_replies(a, NULL), "*2\r\n*0\r\n$"));
    TEST_SAYS(a, "MULTI\r\nKEYS none\r\nCLIENT KILL TYPE normal SKIPME no\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n*0\r\n:1\r\n");
    assert_true(test_is_closed(a));
}

static void clients_are_listed_inside(void **state)
{
    for (int i = 0; i < 200; i++)
        test_connect(node, 0);
    TEST_SEND(a, "MULTI\r\nCLIENT LIST\r\nCLIENT KILL ID 2\r\nEXEC\r\nCLIENT LIST\r\nPING\r\n");
    const char *got = test_replies(a, NULL), *after = strstr(got, "\r\n:1\r\n$");
    assert_non_null(strstr(got, "*2\r\n$"));
    assert_non_null(strstr(got, "\nid=202 "));
    assert_non_null(after);
    assert_non_null(strstr(after, "\nid=202 "));
    assert_null(strstr(after, "\nid=2 "));
    assert_string_equal(got + strlen(got) - 7, "+PONG\r\n");
}

static void queues_are_bounded(void **state)
{
    test_node_config(node, "client-query-buffer-limit", "1mb");
    TEST_SAYS(a, "MULTI\r\n", "+OK\r\n");
    char *big = malloc(200000);
    memset(big, 'x', 200000);
    for (int i = 0; i < 6; i++) {
        TEST_SEND(a, "*2\r\n$4\r\nECHO\r\n$200000\r\n");
        test_send(a, big, 200000);
        TEST_SEND(a, "\r\n");
    }
    free(big);
    assert_true(a->stream->aborted);
}

#define OOM "-OOM command not allowed when used memory > 'maxmemory'.\r\n"

static void short_memory_refuses_queueing(void **state)
{
    TEST_SAYS(b, "SET q q\r\nMULTI\r\nSET k v\r\n", "+OK\r\n+OK\r\n+QUEUED\r\n");
    test_node_config(node, "maxmemory", "1");
    TEST_SAYS(a, "SET x y\r\nGET x\r\nDEL x\r\n", OOM "$-1\r\n:0\r\n");
    TEST_SAYS(a, "MULTI\r\nGET x\r\nDEL x\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$-1\r\n:0\r\n");
    TEST_SAYS(a, "MULTI\r\nSET x y\r\nEXEC\r\n",
              "+OK\r\n" OOM "-EXECABORT Transaction discarded because of previous errors.\r\n");
    TEST_SAYS(a, "MULTI\r\nSET x y\r\nDISCARD\r\n", "+OK\r\n" OOM "+OK\r\n");
    TEST_SAYS(
        b, "EXEC\r\nGET k\r\n",
        "-EXECABORT Transaction discarded because of: OOM command not allowed when used memory > "
        "'maxmemory'.\r\n$-1\r\n");
    test_node_config(node, "maxmemory", "0");
}

static void many_keys_lock_everything(void **state)
{
    TEST_SAYS(a, "MULTI\r\n", "+OK\r\n");
    for (int i = 0; i < 400; i++) {
        char text[64];
        int len = snprintf(text, sizeof(text), "SET key:%d %d\r\n", i, i);
        test_send(a, text, (size_t)len);
    }
    free(test_stream_take(a->stream, NULL));
    TEST_SEND(a, "EXEC\r\nGET key:399\r\n");
    const char *got = test_replies(a, NULL);
    assert_memory_equal(got, "*400\r\n+OK\r\n", 11);
    assert_string_equal(got + 6 + 400 * 5, "$3\r\n399\r\n");
}

/* ---- commands that the control thread answers; the test plays it ---- */

struct fake_control {
    struct admin_server server; /* first */
    struct mailbox box;
    struct admin_request *kept[4];
    unsigned count;
    char asked[64];
};
static struct fake_control control;
static struct cluster_shared cluster;

static enum admin_outcome fake_serve(struct admin_server *server, struct admin_request *request)
{
    struct slice word = request->words[0];
    size_t len = strlen(control.asked);
    assert_true(control.count < count_of(control.kept));
    control.kept[control.count++] = request;
    snprintf(control.asked + len, sizeof(control.asked) - len, "%s%.*s", len > 0 ? " " : "",
             (int)word.len, (const char *)word.data);
    return ADMIN_LATER;
}

/* What one mail asks of it. */
static const char *control_asked(void)
{
    control.asked[0] = '\0';
    mailbox_run(&control.box, &control, 1);
    return control.asked;
}

static void control_answers(unsigned which, const char *text)
{
    struct admin_request *request = control.kept[which];
    assert_non_null(request);
    control.kept[which] = NULL;
    request->text = strdup(text);
    request->text_len = strlen(text);
    admin_request_answer(request);
    test_node_run(node);
}

static void control_begin(void)
{
    control = (struct fake_control){.server.serve = fake_serve};
    assert_true(mailbox_init(&control.box));
    test_node_shared(node)->control = &control.box;
    test_node_shared(node)->cluster = &cluster;
}

static void control_end(void)
{
    test_node_shared(node)->cluster = NULL;
    mailbox_fini(&control.box);
}

/* One after the other, with other commands between them; others go on meanwhile. */
static void exec_waits_for_the_control_thread(void **state)
{
    control_begin();
    TEST_SAYS(a, "MULTI\r\nCLUSTER DELSLOTS 1\r\nPING\r\nCLUSTER ADDSLOTS 1\r\nEXEC\r\nPING x\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n");
    assert_string_equal(control_asked(), "DELSLOTS");
    assert_string_equal(control_asked(), "");
    TEST_SAYS(b, "PING\r\n", "+PONG\r\n");
    control_answers(0, "+OK\r\n");
    assert_string_equal(test_replies(a, NULL), "");
    assert_string_equal(control_asked(), "ADDSLOTS");
    control_answers(1, "-ERR no\r\n");
    assert_string_equal(test_replies(a, NULL), "*3\r\n+OK\r\n+PONG\r\n-ERR no\r\n$1\r\nx\r\n");
    control_end();
}

/* Changes of slots that follow each other reach it as one; answers come in any order. */
static void exec_asks_for_slots_together(void **state)
{
    control_begin();
    TEST_SEND(a, "MULTI\r\nCLUSTER DELSLOTS 1\r\nCLUSTER ADDSLOTS 1\r\nCLUSTER SETSLOT 1 STABLE\r\n"
                 "CLUSTER INFO\r\nEXEC\r\n");
    test_replies(a, NULL);
    assert_string_equal(control_asked(), "DELSLOTS ADDSLOTS SETSLOT");
    control_answers(1, "+2\r\n");
    control_answers(0, "+1\r\n");
    assert_string_equal(control_asked(), "");
    control_answers(2, "+3\r\n");
    assert_string_equal(control_asked(), "INFO");
    control_answers(3, "+4\r\n");
    assert_string_equal(test_replies(a, NULL), "*4\r\n+1\r\n+2\r\n+3\r\n+4\r\n");
    control_end();
}

/* The client has gone: what was begun is done to its end, as by Redis. */
static void client_that_leaves_while_exec_waits(void **state)
{
    control_begin();
    TEST_SEND(a, "MULTI\r\nCLUSTER DELSLOTS 1\r\nPING\r\nCLUSTER ADDSLOTS 1\r\nEXEC\r\n");
    assert_string_equal(control_asked(), "DELSLOTS");
    test_stream_reset(a->stream);
    test_node_run(node);
    control_answers(0, "+OK\r\n");
    assert_string_equal(control_asked(), "ADDSLOTS");
    control_answers(1, "+OK\r\n");
    TEST_SAYS(b, "PING\r\n", "+PONG\r\n");
    control_end();
}

/* The node ends: nobody answers any more; what was answered ahead of its turn is said. */
static void node_that_ends_while_exec_waits(void **state)
{
    control_begin();
    TEST_SEND(
        a, "MULTI\r\nCLUSTER DELSLOTS 1\r\nCLUSTER ADDSLOTS 1\r\nCLUSTER DELSLOTS 2\r\nEXEC\r\n");
    assert_string_equal(control_asked(), "DELSLOTS ADDSLOTS DELSLOTS");
    control_answers(1, "+2\r\n");
    jobs_finish(test_worker(node, 0));
    assert_non_null(strstr(test_replies(a, NULL), "*3\r\n-ERR the node is shutting down\r\n+2\r\n"
                                                  "-ERR the node is shutting down\r\n"));
    admin_request_free(control.kept[0]);
    admin_request_free(control.kept[2]);
    control_end();
}

int main(void)
{
#define WITH_NODE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        WITH_NODE(queued_commands_run_together),
        WITH_NODE(queued_commands_keep_arguments_of_any_size),
        WITH_NODE(the_same_name_in_another_database_is_another_key),
        WITH_NODE(errors_inside_do_not_stop_the_rest),
        WITH_NODE(refused_commands_abort),
        WITH_NODE(misplaced_commands_are_refused),
        WITH_NODE(watched_keys_stop_exec),
        WITH_NODE(every_kind_of_change_is_seen),
        WITH_NODE(watching_knows_expiry),
        WITH_NODE(connection_commands_work_inside),
        WITH_NODE(connection_commands_work_inside_long_ones),
        WITH_NODE(replies_are_not_switched_off_inside),
        WITH_NODE(clients_are_listed_inside),
        WITH_NODE(clients_are_killed_inside_long_ones),
        WITH_NODE(queues_are_bounded),
        WITH_NODE(short_memory_refuses_queueing),
        WITH_NODE(many_keys_lock_everything),
        WITH_NODE(exec_waits_for_the_control_thread),
        WITH_NODE(exec_asks_for_slots_together),
        WITH_NODE(client_that_leaves_while_exec_waits),
        WITH_NODE(node_that_ends_while_exec_waits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
