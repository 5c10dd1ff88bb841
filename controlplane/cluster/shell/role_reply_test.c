/* The cluster shell on top of the replication shell: when a command that changes the role is
 * answered, and how a slow save is logged. The cluster has no lcores, so its views settle
 * immediately and its links fail. */
#include "replica_bench.h"
#include <poll.h>
#include <stdio.h>
#include <unistd.h>
#include "cluster_shell_private.h"
#include "cluster_view.h"
#include "nodes_writer.h"
#include "test_folder.h"

static struct test_folder folder;
static struct cluster_shared shared;
static struct cluster_shell *shell;
static struct mailbox client;
static bool replica_at_reply;

static _Atomic(int) fsync_ms;

/* Overrides libc's fsync(). */
int fsync(int fd)
{
    return poll(NULL, 0, fsync_ms);
}

static struct data_files host_files(void *arg)
{
    return (struct data_files){0};
}

static void host_vouch(void *arg, bool vouched, int position_fd)
{
}

static void host_delete_all(void *arg)
{
    b.emptied++;
}

static bool deleting;

static bool host_is_deleting_all(void *arg)
{
    return deleting;
}

static void on_reply(struct mail *mail, void *receiver)
{
    struct admin_request *request = container_from(mail, struct admin_request, mail);
    assert_memory_equal(request->text, "+OK\r\n", 5);
    replica_at_reply = repl_is_replica(b.shared);
    b.answered++;
    admin_request_free(request);
}

/* Sends a command, and runs the control thread's mail until the command is saved and settled. */
static void command(const char *name, const char *argument, bool in_exec)
{
    const struct slice words[] = {slice_str(name), slice_str(argument)};
    struct admin_request *request = admin_request_new(ADMIN_CLUSTER, words, 2);
    assert_non_null(request);
    request->reply_to = &client;
    request->reply = on_reply;
    request->in_exec = in_exec;
    b.answered = 0;
    assert_int_equal(cluster_shell_serve(shell, request), ADMIN_LATER);
    while (nodes_writer_waiting_us(shell->writer, UINT64_MAX) > 0) {
        (void)poll(NULL, 0, 1);
        run();
    }
}

/* Returns the number of replies after a round of the control thread. */
static unsigned replies(void)
{
    cluster_shell_round(shell, 1);
    (void)mailbox_run(&client, NULL, 64);
    return b.answered;
}

static int set_up(void **state)
{
    static const char nodes[] = ID_A " 10.0.0.1:6379@16379 myself,master - 0 0 0 connected\n" ID_B
                                     " 10.0.0.2:6379@16379 master - 0 0 1 connected 0-16383\n"
                                     "vars currentEpoch 1 lastVoteEpoch 0\n";
    static struct copy_tracker copy;
    const struct cluster_host host = {.shared = &shared,
                                      .copy = &copy,
                                      .key_count = host_keys,
                                      .delete_all = host_delete_all,
                                      .is_deleting_all = host_is_deleting_all,
                                      .files = host_files,
                                      .aof_vouch = host_vouch};
    char err[CLUSTER_SHELL_ERROR_SIZE];
    setup(state);
    test_folder_make(&folder);
    const struct slice path = slice_str(test_path(&folder, "nodes.conf"));
    test_file_write((const char *)path.data, nodes, strlen(nodes));
    struct config *config = config_copy(config_get());
    assert_true(config_set(config, slice_str("cluster-config-file"), &path, 1, true, err));
    config_publish(config);
    assert_true(mailbox_init(&client));
    if ((shell = cluster_shell_new(&host, &b.control, err)) == NULL)
        fail_msg("%s", err);
    cluster_shell_connect(shell, b.shell);
    cluster_shell_start(shell, NULL, 0, 1);
    return 0;
}

static int tear_down(void **state)
{
    cluster_shell_stop(shell);
    run();
    cluster_shell_free(shell);
    mailbox_fini(&client);
    test_folder_remove(&folder);
    return teardown(state);
}

static void replicate(void)
{
    command("replicate", ID_B, false);
    /* Within the step, the reply precedes the order to replication. */
    assert_int_equal(mailbox_run(&client, NULL, 64), 0);
    assert_int_equal(replies(), 1);
    assert_true(replica_at_reply);
    role_changes();
}

static void a_promotion_is_answered_after_its_barrier(void **state)
{
    static const char *const commands[][2] = {{"failover", "takeover"}, {"reset", "soft"}};
    for (unsigned i = 0; i < count_of(commands); i++) {
        set_up(state);
        replicate();
        command(commands[i][0], commands[i][1], false);
        assert_int_equal(replies(), 0);
        deleting = true; /* only a command that has emptied the node waits for that */
        role_changes();
        if (b.emptied > 0)
            assert_int_equal(replies(), 0);
        else
            assert_int_equal(replies(), 1);
        deleting = false;
        assert_int_equal(replies(), 1);
        assert_false(replica_at_reply);
        assert_int_equal(b.emptied, i);
        tear_down(state);
    }
}

/* The barrier waits for the end of EXEC. */
static void a_promotion_in_exec_is_answered_before_its_barrier(void **state)
{
    replicate();
    command("failover", "takeover", true);
    assert_int_equal(replies(), 1);
    role_changes();
}

static void a_slow_save_is_logged(void **state)
{
    FILE *log = fopen(test_path(&folder, "log"), "w");
    int out = dup(STDOUT_FILENO);
    assert_true(log != NULL && out >= 0 && dup2(fileno(log), STDOUT_FILENO) >= 0);
    fsync_ms = 110;
    replicate();
    fsync_ms = 0;
    assert_true(dup2(out, STDOUT_FILENO) >= 0);
    close(out);
    fclose(log);
    char *text = test_file_read(test_path(&folder, "log"));
    assert_non_null(strstr(text, "Saving cluster-config-file took "));
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_promotion_is_answered_after_its_barrier),
        cmocka_unit_test_setup_teardown(a_promotion_in_exec_is_answered_before_its_barrier, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_slow_save_is_logged, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
