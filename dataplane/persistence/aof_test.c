/* The AOF as clients see it: turning it on and off, rewrites, files that cannot be opened, and
 * appendfsync always. The AOF thread is real, so the tests poll until it has done its work. */
#include "aof.h"
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>
#include <cmocka.h>
#include "aof_commit.h"
#include "aof_rewrite.h"
#include "barrier.h"
#include "follower.h"
#include "persistence_worker.h"
#include "repl_log.h"
#include "role.h"
#include "test_size.h"
#include "testing/aof_node.h"

#define POLLS_MAX 100000 /* at least 20 s: a busy disk can take seconds for an fsync */

#define SAYS(text, want) TEST_SAYS(client, text "\r\n", want)
#define OK "+OK\r\n"

static void some_time(void)
{
    usleep(200);
    test_node_advance(node, 1);
    test_node_run(node);
}

static bool info_has(const char *line)
{
    TEST_SEND(client, "INFO persistence\r\n");
    return strstr(test_replies(client, NULL), line) != NULL;
}

static void wait_info(const char *line)
{
    for (int i = 0; i < POLLS_MAX && !info_has(line); i++)
        some_time();
    assert_true(info_has(line));
}

static void wait_ended(void)
{
    while (aof_runs(test_node_shared(node)->persistence->aof))
        some_time();
}

static void turn_on(void)
{
    test_node_config(node, "appendonly", "yes");
    assert_true(info_has("aof_enabled:1\r\n"));
    assert_true(info_has("aof_rewrite_in_progress:1\r\n"));
    wait_info("aof_rewrite_in_progress:0\r\n");
    assert_true(info_has("aof_last_bgrewrite_status:ok\r\n"));
}

#define SELECT(digit) "*2\r\n$6\r\nSELECT\r\n$1\r\n" digit "\r\n"
#define SET_B "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\n2\r\n"

static void test_on_and_off(void **state)
{
    SAYS("SET a 1", OK);
    turn_on();
    assert_string_equal(content(MANIFEST), "file appendonly.aof.1.base.rdb seq 1 type b\n"
                                           "file appendonly.aof.2.incr.aof seq 2 type i\n");
    SAYS("SET b 2", OK);
    test_node_config(node, "appendonly", "no");
    wait_ended();
    SAYS("SET c 3", OK);
    assert_string_equal(commands(DIR "appendonly.aof.2.incr.aof"),
                        SELECT("0") SELECT("0") SET_B); /* one from the file, one from the log */
    turn_on();
    assert_string_equal(content(MANIFEST), "file appendonly.aof.2.base.rdb seq 2 type b\n"
                                           "file appendonly.aof.3.incr.aof seq 3 type i\n");
    assert_int_not_equal(access(DIR "appendonly.aof.1.base.rdb", F_OK), 0);
    assert_int_not_equal(access(DIR "appendonly.aof.2.incr.aof", F_OK), 0);
}

/* Returns true if a file in the manifest contains the value. */
static bool is_stored(const char *value)
{
    char manifest[4096], path[300];
    snprintf(manifest, sizeof(manifest), "%s", content(MANIFEST));
    for (const char *line = manifest; strncmp(line, "file ", 5) == 0;
         line = strchr(line, '\n') + 1) {
        snprintf(path, sizeof(path), DIR "%.*s", (int)strcspn(line + 5, " "), line + 5);
        int fd = open(path, O_RDONLY);
        char text[4096];
        ssize_t len = read(fd, text, sizeof(text));
        close(fd);
        if (len > 0 && memmem(text, (size_t)len, value, strlen(value)))
            return true;
    }
    return false;
}

static void some_rounds(int count)
{
    for (int i = 0; i < count; i++)
        (void)test_lcore_run(node, (unsigned)i % 2);
}

/* Turns the AOF on, off after `first` loop iterations, and on again after `second` more. Writes
 * made before and after must both be stored. */
static void switch_thrice(int first, int second)
{
    char value_before[32], value_after[32], text[64];
    snprintf(value_before, sizeof(value_before), "before-%02d-%02d", first, second);
    snprintf(value_after, sizeof(value_after), "after-%02d-%02d", first, second);
    test_send(client, text, (size_t)snprintf(text, sizeof(text), "SET a %s\r\n", value_before));
    assert_string_equal(test_replies(client, NULL), OK);
    test_node_config(node, "appendonly", "yes");
    some_rounds(first);
    test_node_config(node, "appendonly", "no");
    some_rounds(second);
    test_node_config(node, "appendonly", "yes");
    wait_info("aof_rewrite_in_progress:0\r\n");
    assert_true(info_has("aof_last_bgrewrite_status:ok\r\n"));
    assert_true(info_has("aof_rewrites_consecutive_failures:0\r\n"));
    assert_true(is_stored(value_before));
    test_send(client, text, (size_t)snprintf(text, sizeof(text), "SET b %s\r\n", value_after));
    assert_string_equal(test_replies(client, NULL), OK);
    for (int i = 0; i < POLLS_MAX && !is_stored(value_after); i++)
        some_time();
    assert_true(is_stored(value_after));
    test_node_config(node, "appendonly", "no");
    some_time();
    wait_ended();
}

static void test_switched_at_any_moment(void **state)
{
    static const int rounds[] = {0, 1, 2, 3, 5, 8, 13, 21, 34, 400};
    for (size_t i = 0; i < sizeof(rounds) / sizeof(rounds[0]); i++) {
        for (size_t k = i % test_size(3, 1); k < 6; k += test_size(3, 1))
            switch_thrice(rounds[i], rounds[k]);
    }
}

/* In a container, the next process has the same PID. */
static void test_leftovers_of_a_killed_node(void **state)
{
    char name[64];
    snprintf(name, sizeof(name), DIR "temp-%d.rdb", (int)getpid());
    assert_int_equal(mkdir("appendonlydir", 0700), 0);
    touch(name);
    turn_on();
    assert_int_not_equal(access(name, F_OK), 0);
}

/* Only a rewrite clears the marker of a failed sync. */
static void test_rewrite_clears_the_unsynced_marker(void **state)
{
    assert_int_equal(mkdir("appendonlydir", 0700), 0);
    touch(DIR "appendonly.aof.unsynced");
    turn_on();
    assert_int_not_equal(access(DIR "appendonly.aof.unsynced", F_OK), 0);
}

/* tests/lab/persistence/detached_aof.py covers the next start. */
static void test_bgrewriteaof_while_off(void **state)
{
    SAYS("SET a 1", OK);
    SAYS("BGREWRITEAOF\r\nBGREWRITEAOF",
         "+Background append only file rewriting started\r\n"
         "-ERR Background append only file rewriting already in progress\r\n");
    wait_info("aof_rewrite_in_progress:0\r\n");
    assert_true(info_has("aof_rewrites:1\r\n"));
    assert_string_equal(content(MANIFEST), "# detached 0000000000000001\n"
                                           "file appendonly.aof.1.base.rdb seq 1 type b\n");
    /* The AOF is enabled at different stages of such a rewrite. */
    for (int steps = 0; steps < 200; steps += 50) {
        SAYS("BGREWRITEAOF", "+Background append only file rewriting started\r\n");
        for (int i = 0; i < steps; i++)
            some_time();
        test_node_config(node, "appendonly", "yes");
        wait_info("aof_has_dataset:1\r\n");
        wait_info("aof_rewrite_in_progress:0\r\n");
        assert_null(strstr(content(MANIFEST), "detached"));
        test_node_config(node, "appendonly", "no");
        wait_ended();
    }
    assert_true(info_has("aof_rewrites_consecutive_failures:0\r\n"));
}

/* The number of files in the subdirectory of the AOF that was last synced. */
static _Atomic(size_t) subdirectory_files;

int __real_fsync(int fd);
int __wrap_fsync(int fd);
int __wrap_fsync(int fd)
{
    char link[32], path[512] = "";
    glob_t files;
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof(path) - 3) > 0 && strstr(path, DIR) != NULL &&
        glob(strcat(path, "/*"), 0, NULL, &files) == 0) {
        subdirectory_files = files.gl_pathc;
        globfree(&files);
    }
    return __real_fsync(fd);
}

static void test_kept_files_are_synced(void **state)
{
    char error[AOF_ERROR_SIZE];
    SAYS("SET a 1", OK);
    turn_on();
    test_node_config(node, "appendonly", "no");
    wait_ended();
    subdirectory_files = 0;
    SAYS("BGREWRITEAOF", "+Background append only file rewriting started\r\n");
    wait_info("aof_rewrite_in_progress:0\r\n");
    assert_int_equal(subdirectory_files, 3); /* the base, the increment and the manifest */
    assert_true(aof_set_aside(config_get(), "aside", error));
    assert_int_equal(subdirectory_files, 2);
}

static void mail_ignore(struct mail *mail, void *arg)
{
}

static void mail_free(struct mail *mail, void *arg)
{
    free(mail);
}

static void role_change(bool follows)
{
    role_order(test_worker(node, 0), follows, false, mail_free);
    test_node_run(node);
}

/* The transaction fails after its SET, which the log therefore lacks. */
static void test_promotion_after_half_a_transaction(void **state)
{
    static const char stream[] = "*1\r\n$5\r\nMULTI\r\n" SET_B
                                 "*3\r\n$4\r\nSADD\r\n$1\r\nb\r\n$1\r\nc\r\n*1\r\n$4\r\nEXEC\r\n";
    struct mailbox control;
    struct test_stream *tcp = test_stream_new("10.0.0.1:6379");
    turn_on();
    role_change(true);
    assert_true(mailbox_init(&control));
    struct primary_link link = {.control = &control,
                                .offset = repl_log_end(test_node_shared(node)->repl_log),
                                .gone.run = mail_ignore,
                                .released.run = mail_ignore};
    follower_take(&link, test_worker(node, 0), &tcp->stream, slice_str(stream));
    test_node_run(node);
    assert_true(link.lost);
    mail_post(&test_worker(node, 0)->mailbox, &link.end);
    test_node_run(node);
    (void)mailbox_run(&control, NULL, 64);
    mailbox_fini(&control);
    test_stream_free(tcp);
    assert_true(info_has("aof_has_dataset:1\r\n"));
    role_change(false);
    SAYS("GET b", "$1\r\n2\r\n");
    assert_true(info_has("aof_rewrite_in_progress:1\r\n"));
    wait_info("aof_rewrite_in_progress:0\r\n");
    assert_true(info_has("aof_has_dataset:1\r\n") && info_has("aof_rewrites:2\r\n"));
}

static void test_bgrewriteaof(void **state)
{
    turn_on();
    SAYS("BGREWRITEAOF\r\nBGREWRITEAOF",
         "+Background append only file rewriting started\r\n"
         "-ERR Background append only file rewriting already in progress\r\n");
    wait_info("aof_rewrite_in_progress:0\r\n");
    assert_true(info_has("aof_rewrites:2\r\naof_rewrites_consecutive_failures:0\r\n"));
    assert_non_null(strstr(content(MANIFEST), "appendonly.aof.2.base.rdb"));
}

/* A new file starts with SELECT: the node may become a replica, and its primary's stream need not
 * repeat the database. */
static void test_a_new_file_names_the_database(void **state)
{
    SAYS("SELECT 3", OK);
    turn_on();
    SAYS("SET b 2", OK);
    SAYS("BGREWRITEAOF", "+Background append only file rewriting started\r\n");
    wait_info("aof_rewrite_in_progress:0\r\n");
    assert_string_equal(commands(DIR "appendonly.aof.3.incr.aof"), SELECT("3"));
    repl_log_append(test_node_shared(node)->repl_log, slice_str(SET_B), REPL_SAME_DATABASE);
    for (int i = 0; i < POLLS_MAX && !strstr(commands(DIR "appendonly.aof.3.incr.aof"), "SET"); i++)
        some_time();
    assert_string_equal(commands(DIR "appendonly.aof.3.incr.aof"), SELECT("3") SET_B);
}

/* Waits for a reply and asserts that it equals `want`. */
static void await_reply(struct test_client *c, const char *want)
{
    const char *got = test_replies(c, NULL);
    for (int i = 0; i < POLLS_MAX && !*got; i++) {
        some_time();
        got = test_replies(c, NULL);
    }
    assert_string_equal(got, want);
}

static void test_always_replies_after_the_write(void **state)
{
    test_node_config(node, "appendfsync", "always");
    turn_on();
    for (int i = 0; i < 20; i++) {
        char text[64], want[64];
        struct test_client *c = i % 2 ? client : other;
        test_send(c, text, (size_t)snprintf(text, sizeof(text), "SET k %d\r\n", i + 10));
        await_reply(c, OK);
        snprintf(want, sizeof(want), "$1\r\nk\r\n$2\r\n%d\r\n", i + 10);
        assert_non_null(strstr(commands(DIR "appendonly.aof.2.incr.aof"), want));
    }
}

/* The lcore sleeps without a timeout here, so a lost wake-up fails the test. Every other write is
 * large enough for the syncer's thread. */
static void test_a_sync_wakes_the_lcore(void **state)
{
    static uint8_t record[200000];
    struct worker *w = test_worker(node, 1);
    test_node_config(node, "appendfsync", "always");
    turn_on();
    for (int i = 0; i < 40; i++) {
        struct slice bytes = slice_from(record, i % 2 ? 1 : sizeof(record));
        repl_log_append(w->node->repl_log, bytes, REPL_SAME_DATABASE);
        uint64_t end = repl_log_end(w->node->repl_log);
        usleep((useconds_t)i * 20);
        for (bool synced = false; !synced; mailbox_sleep_end(&w->mailbox)) {
            struct pollfd woken = {.fd = w->mailbox.event_fd, .events = POLLIN};
            assert_true(mailbox_sleep_begin(&w->mailbox));
            synced = aof_durable_await(w, end) == end;
            assert_true(synced || poll(&woken, 1, 60000) == 1);
        }
    }
}

static void test_a_gap_delays_replies_until_the_rewrite(void **state)
{
    struct node *shared = test_node_shared(node);
    test_node_config(node, "appendfsync", "always");
    turn_on();
    uint64_t lost = repl_log_take(shared->repl_log);
    test_stream_push(other->stream, SET_B, strlen(SET_B));
    some_rounds(4);
    repl_log_submit_gap(shared->repl_log, lost, 10);
    await_reply(other, OK);
    assert_true(aof_is_whole(shared));
    wait_info("aof_rewrite_in_progress:0\r\n");
}

static void test_an_incomplete_file_commits_nothing_while_it_is_vouched_for(void **state)
{
    struct node *shared = test_node_shared(node);
    turn_on();
    repl_log_restart(shared->repl_log, 1000, 0);
    assert_int_equal(aof_committed(shared, AOF_HOLD_SYNCED), 0); /* a primary never does */
    atomic_store_explicit(&shared->follows, true, memory_order_relaxed);
    aof_vouch(shared, true);
    assert_int_equal(aof_committed(shared, AOF_HOLD_SYNCED), 0);
    aof_vouch(shared, false);
    assert_int_equal(aof_committed(shared, AOF_HOLD_SYNCED), UINT64_MAX);
    atomic_store_explicit(&shared->follows, false, memory_order_relaxed);
    wait_info("aof_has_dataset:1\r\n"); /* the restart has caused a rewrite */
    wait_info("aof_rewrite_in_progress:0\r\n");
}

static void test_waitaof(void **state)
{
    SAYS("SET a 1", OK);
    test_node_config(node, "appendonly", "yes");
    SAYS("WAITAOF 1 0 0", ""); /* waits for the base, which contains the write */
    await_reply(client, "*2\r\n:1\r\n:0\r\n");
    wait_info("aof_rewrite_in_progress:0\r\n");
    /* The periodic sync follows the real clock, so it is off until the client waits. */
    test_node_config(node, "appendfsync", "no");
    SAYS("SET b 2", OK);
    SAYS("WAITAOF 1 0 0", "");
    test_node_config(node, "appendfsync", "everysec");
    await_reply(client, "*2\r\n:1\r\n:0\r\n");
    assert_non_null(strstr(commands(DIR "appendonly.aof.2.incr.aof"), SET_B));
    test_node_config(node, "appendfsync", "no");
    SAYS("SET b 3\r\nWAITAOF 1 0 20", OK);
    await_reply(client, "*2\r\n:0\r\n:0\r\n");
    SAYS("WAITAOF 1 0 0", "");
    test_node_config(node, "appendonly", "no");
    await_reply(client,
                "-ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.\r\n");
}

/* After the AOF is turned on again, INFO reports a pending rewrite and not the old failure. */
static void test_turning_off_clears_a_failure(void **state)
{
    char name[64];
    bool waits;
    snprintf(name, sizeof(name), DIR "temp-%d.rdb", (int)getpid());
    turn_on();
    assert_int_equal(mkdir(name, 0700), 0); /* makes the creation of the file fail */
    SAYS("BGREWRITEAOF", "+Background append only file rewriting started\r\n");
    wait_info("aof_last_bgrewrite_status:err\r\n");
    test_node_config(node, "appendonly", "no");
    some_time();
    wait_ended();
    assert_int_equal(rmdir(name), 0);
    test_node_config(node, "appendonly", "yes");
    assert_true(aof_is_rewritten(test_worker(node, 0), &waits));
    turn_on();
}

/* aof_fails() must report a write error, so that the node does not shut down while acknowledged
 * writes are only in memory. */
static void test_a_write_that_fails(void **state)
{
    struct rlimit limit, small;
    struct node *shared = test_node_shared(node);
    turn_on();
    assert_false(aof_fails(shared));
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    small = (struct rlimit){.rlim_cur = 30, .rlim_max = limit.rlim_max};
    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
    SAYS("SET a 1", OK);
    for (int i = 0; i < POLLS_MAX && !aof_fails(shared); i++)
        some_time();
    bool whole = aof_is_whole(shared), fails = aof_fails(shared);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    signal(SIGXFSZ, SIG_DFL);
    assert_true(whole && fails);
    for (int i = 0; i < POLLS_MAX && aof_fails(shared); i++)
        some_time();
    assert_false(aof_fails(shared));
}

/* Nothing is written to a directory with an invalid manifest. Writes resume when the AOF is turned
 * off. */
static void test_damaged_manifest(void **state)
{
    assert_int_equal(mkdir("appendonlydir", 0700), 0);
    int fd = open(MANIFEST, O_WRONLY | O_CREAT, 0600);
    assert_int_equal(write(fd, "file\n", 5), 5);
    close(fd);
    test_node_config(node, "appendonly", "yes");
    wait_info("aof_last_write_status:err\r\n");
    some_time();
    SAYS("SET a 1", "-MISCONF Errors writing to the AOF file. Please check the Redis logs for "
                    "details.\r\n");
    SAYS("GET a", "$-1\r\n");
    assert_string_equal(content(MANIFEST), "file\n");
    test_node_config(node, "appendonly", "no");
    some_time();
    SAYS("SET a 1", OK);
    assert_int_equal(unlink(MANIFEST), 0);
    wait_ended();
    turn_on();
    SAYS("SET a 2", OK);
}

/* ---- a backlog ---- */

#define INCREMENT DIR "appendonly.aof.2.incr.aof"
#define BLOCK_BYTES 65536

/* The disk accepts `space` more bytes, and at most `write_max` in one call. */
static _Atomic(size_t) space = SIZE_MAX, write_max = SIZE_MAX, writes;

ssize_t __real_writev(int fd, const struct iovec *vectors, int count);
ssize_t __wrap_writev(int fd, const struct iovec *vectors, int count);
ssize_t __wrap_writev(int fd, const struct iovec *vectors, int count)
{
    struct iovec shorter[IOV_MAX] = {0};
    size_t left = space < write_max ? space : write_max;
    if (left == 0) {
        errno = ENOSPC;
        return -1;
    }
    for (int i = 0; i < count; i++) {
        shorter[i] = vectors[i];
        shorter[i].iov_len = left < vectors[i].iov_len ? left : vectors[i].iov_len;
        left -= shorter[i].iov_len;
        space -= shorter[i].iov_len;
    }
    writes++;
    return __real_writev(fd, shorter, count);
}

static _Atomic(bool) paused;

static void pause_run(struct mail *mail, void *aof)
{
    for (paused = true; paused;)
        usleep(100);
}

/* Turns the AOF on, and pauses its thread until `paused` is cleared. */
static struct aof *turn_on_paused(void)
{
    static struct mail mail = {.run = pause_run};
    struct aof *a = test_node_shared(node)->persistence->aof;
    turn_on();
    mail_post(&a->orders, &mail);
    while (!paused)
        usleep(100);
    return a;
}

/* Between two ticks, the AOF itself stays on, but replies do not wait for it. */
static void test_a_brief_switch_off_hides_the_dataset_until_a_sync(void **state)
{
    struct node *shared = test_node_shared(node);
    test_node_config(node, "appendfsync", "always");
    turn_on_paused();
    test_node_config(node, "appendonly", "no");
    test_stream_push(other->stream, SET_B, strlen(SET_B));
    for (int i = 0; i < 4; i++)
        (void)test_lcore_run(node, 1); /* the first lcore would turn the AOF off */
    assert_string_equal(test_replies(other, NULL), OK);
    test_node_config(node, "appendonly", "yes");
    bool hidden_at_once = info_has("aof_has_dataset:0\r\n");
    some_rounds(4);
    bool hidden_later = info_has("aof_has_dataset:0\r\n");
    paused = false;
    assert_true(hidden_at_once && hidden_later);
    wait_info("aof_has_dataset:1\r\n");
    assert_int_equal(aof_stored(shared), repl_log_end(shared->repl_log));
    assert_non_null(strstr(commands(INCREMENT), SET_B));
    assert_true(info_has("aof_rewrites:1\r\n"));
}

/* The thread stops retrying when the AOF is being turned off, but still appends what it can. */
static void test_no_command_precedes_a_failed_select(void **state)
{
    struct node *shared = test_node_shared(node);
    struct aof *a = shared->persistence->aof;
    SAYS("SELECT 3", OK);
    turn_on();
    SAYS("SET a 1", OK);
    while (atomic_load(&a->written) < repl_log_end(shared->repl_log))
        some_time();
    space = 0;
    SAYS("BGREWRITEAOF", "+Background append only file rewriting started\r\n");
    wait_info("aof_last_write_status:err\r\n");
    atomic_store(&a->unwanted, true);
    while (atomic_load(&a->cut_at) != UINT64_MAX)
        usleep(100);
    space = SIZE_MAX;
    wait_info("aof_rewrite_in_progress:0\r\n");
    wait_info("aof_last_write_status:ok\r\n");
    repl_log_append(shared->repl_log, slice_str(SET_B), REPL_SAME_DATABASE);
    test_node_config(node, "appendonly", "no");
    wait_ended();
    assert_string_equal(commands(DIR "appendonly.aof.3.incr.aof"), SELECT("3") SET_B);
}

static uint8_t backlog[20 * BLOCK_BYTES];
enum { NOTE_AT = 2 * BLOCK_BYTES + 7, NOTE_BYTES = 9 };

/* The file is to get `backlog`, of which a few bytes come from a note instead of the log. */
static void backlog_add(void)
{
    struct aof *a = turn_on_paused();
    struct repl_log *log = test_node_shared(node)->repl_log;
    const size_t after = NOTE_AT + NOTE_BYTES;
    for (size_t i = 0; i < sizeof(backlog); i++)
        backlog[i] = (uint8_t)(i % 251);
    aof_note(a, log, NOTE_AT, slice_from(backlog + NOTE_AT, NOTE_BYTES));
    repl_log_append(log, slice_from(backlog, NOTE_AT), REPL_SAME_DATABASE);
    repl_log_append(log, slice_from(backlog + after, sizeof(backlog) - after), REPL_SAME_DATABASE);
}

/* Turns the AOF off, and asserts that the file has exactly so many bytes of `backlog`. */
static void backlog_expect(size_t len)
{
    static uint8_t stored[sizeof(backlog) + BLOCK_BYTES];
    test_node_config(node, "appendonly", "no");
    wait_ended();
    space = write_max = SIZE_MAX;
    int fd = open(INCREMENT, O_RDONLY);
    size_t size = (size_t)read(fd, stored, sizeof(stored));
    close(fd);
    assert_true(aof_reader_feed(&(struct aof_reader){}, slice_from(stored, size)));
    assert_int_equal(headers_remove(stored, size), strlen(SELECT("0")) + len);
    assert_int_equal(memcmp(stored + strlen(SELECT("0")), backlog, len), 0);
}

static void test_a_backlog_needs_few_writes(void **state)
{
    test_node_config(node, "appendfsync", "no");
    backlog_add();
    writes = 0;
    paused = false;
    backlog_expect(sizeof(backlog));
    assert_in_range(writes, 3, 4);
}

static void test_turning_off_keeps_the_notes_of_a_backlog(void **state)
{
    backlog_add();
    test_node_config(node, "appendonly", "no");
    while (aof_is_on(test_node_shared(node)->persistence->aof))
        some_time();
    paused = false;
    backlog_expect(sizeof(backlog));
}

static void test_short_writes_continue_after_a_full_disk(void **state)
{
    backlog_add();
    write_max = BLOCK_BYTES * 3 / 2;
    space = 7 * BLOCK_BYTES + 200;
    paused = false;
    wait_info("aof_last_write_status:err\r\n");
    write_max = BLOCK_BYTES / 3;
    space = SIZE_MAX;
    wait_info("aof_last_write_status:ok\r\n");
    backlog_expect(sizeof(backlog));
}

static void test_a_full_disk_keeps_the_whole_blocks_of_a_write(void **state)
{
    backlog_add();
    space = 7 * BLOCK_BYTES + 200;
    paused = false;
    wait_info("aof_last_write_status:err\r\n");
    backlog_expect(7 * BLOCK_BYTES + NOTE_BYTES);
}

static void test_the_backlog_limit_needs_no_tick(void **state)
{
    struct worker *w = test_worker(node, 1);
    repl_log_restart(w->node->repl_log, 2 * AOF_BEHIND_BYTES, 0);
    struct aof *a = turn_on_paused();
    a->written -= AOF_BEHIND_BYTES + 1;
    aof_backlog_follow(w);
    uint8_t above = w->write_limits;
    a->written++;
    aof_backlog_follow(w);
    paused = false;
    assert_int_equal(above, WRITES_BEHIND);
    assert_int_equal(w->write_limits, 0);
}

static void cut_note(void *cut, uint64_t log_end)
{
    *(uint64_t *)cut = log_end;
}

/* Messages pass a write barrier, and one merge places only a part of a large one. */
static void test_a_barrier_splits_no_message(void **state)
{
    struct repl_log *log = test_node_shared(node)->repl_log;
    uint64_t cut = UINT64_MAX;
    turn_on();
    uint64_t awaited = repl_log_take(log);
    write_barrier(test_worker(node, 0), cut_note, &cut);
    some_rounds(8);
    assert_int_equal(cut, UINT64_MAX);
    repl_log_append(log, slice_from(backlog, sizeof(backlog)), REPL_SAME_DATABASE);
    repl_log_submit_gap(log, awaited, 0);
    for (int i = 0; i < POLLS_MAX && cut == UINT64_MAX; i++)
        some_rounds(1);
    assert_int_equal(cut % sizeof(backlog), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_on_and_off),
        TEST(test_a_barrier_splits_no_message),
        TEST(test_switched_at_any_moment),
        TEST(test_leftovers_of_a_killed_node),
        TEST(test_rewrite_clears_the_unsynced_marker),
        TEST(test_bgrewriteaof_while_off),
        TEST(test_kept_files_are_synced),
        TEST(test_promotion_after_half_a_transaction),
        TEST(test_bgrewriteaof),
        TEST(test_a_new_file_names_the_database),
        TEST(test_waitaof),
        TEST(test_always_replies_after_the_write),
        TEST(test_a_sync_wakes_the_lcore),
        TEST(test_a_gap_delays_replies_until_the_rewrite),
        TEST(test_an_incomplete_file_commits_nothing_while_it_is_vouched_for),
        TEST(test_turning_off_clears_a_failure),
        TEST(test_a_write_that_fails),
        TEST(test_a_brief_switch_off_hides_the_dataset_until_a_sync),
        TEST(test_no_command_precedes_a_failed_select),
        TEST(test_a_backlog_needs_few_writes),
        TEST(test_turning_off_keeps_the_notes_of_a_backlog),
        TEST(test_short_writes_continue_after_a_full_disk),
        TEST(test_a_full_disk_keeps_the_whole_blocks_of_a_write),
        TEST(test_the_backlog_limit_needs_no_tick),
        TEST(test_damaged_manifest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
