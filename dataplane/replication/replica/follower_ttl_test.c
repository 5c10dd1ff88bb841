/* Relative TTLs, as primaries before Redis 7.0 send them. The AOF adds the absolute expiry time
 * after each; the replication log keeps the primary's bytes unchanged. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>
#include "aof.h"
#include "aof_rewrite.h"
#include "testing/aof_headers.h"
#include "follower.h"
#include "persistence_worker.h"
#include "repl_log.h"
#include "test_node.h"

#define INCREMENT "appendonlydir/appendonly.aof.2.incr.aof"
#define NEXT_INCREMENT "appendonlydir/appendonly.aof.3.incr.aof"
#define POLLS_MAX 100000 /* at least 20 s: a busy disk can take seconds for an fsync */

static struct test_node *node;
static struct test_client *client;
static struct test_stream *tcp;
static struct primary_link to_primary;
static struct mailbox control;
static char directory[] = "/tmp/slotwire-times-XXXXXX", before[4096];

static void on_mail(struct mail *mail, void *arg)
{
}

static void some_time(void)
{
    usleep(200);
    test_node_run(node);
    (void)mailbox_run(&control, NULL, 64);
}

/* Waits for the rewrite: one interrupted by shutdown would be reported as a leak. */
static void rewrite_ends(void)
{
    while (atomic_load(&test_node_shared(node)->persistence->aof->rewriting))
        some_time();
}

static int setup(void **state)
{
    assert_non_null(getcwd(before, sizeof(before)));
    strcpy(directory + sizeof(directory) - 7, "XXXXXX");
    assert_non_null(mkdtemp(directory));
    assert_int_equal(chdir(directory), 0);
    node = test_node_new(1);
    client = test_connect(node, 0);
    assert_true(mailbox_init(&control));
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(test_worker(node, 0)->ks->shared, true);
    test_node_config(node, "appendonly", "yes");
    while (access(INCREMENT, F_OK) != 0 ||
           atomic_load(&test_node_shared(node)->persistence->aof->rewriting)) {
        some_time();
        test_node_advance(node, 1);
    }
    tcp = test_stream_new("10.0.0.1:6379");
    to_primary = (struct primary_link){.control = &control,
                                       .offset = repl_log_end(test_node_shared(node)->repl_log),
                                       .gone.run = on_mail,
                                       .released.run = on_mail};
    follower_take(&to_primary, test_worker(node, 0), &tcp->stream, slice_from(NULL, 0));
    some_time();
    return 0;
}

static int teardown(void **state)
{
    mail_post(&test_worker(node, 0)->mailbox, &to_primary.end);
    some_time();
    rewrite_ends();
    test_stream_free(tcp);
    test_node_free(node);
    mailbox_fini(&control);
    int removed = system("rm -r appendonlydir");
    return removed | chdir(before) | rmdir(directory);
}

/* Encodes a space-separated command as RESP and returns its length. */
static size_t put(char *to, const char *line)
{
    char words[256], *rest = words, *all[16], *word;
    int count = 0;
    strcpy(words, line);
    while ((word = strsep(&rest, " ")))
        all[count++] = word;
    size_t len = (size_t)sprintf(to, "*%d\r\n", count);
    for (int i = 0; i < count; i++)
        len += (size_t)sprintf(to + len, "$%zu\r\n%s\r\n", strlen(all[i]), all[i]);
    return len;
}

static long long expiry_of(const char *key, int database)
{
    char text[96];
    int len = snprintf(text, sizeof(text), "SELECT %d\r\nPEXPIRETIME %s\r\n", database, key);
    test_send(client, text, (size_t)len);
    return atoll(test_replies(client, NULL) + strlen("+OK\r\n:"));
}

/* Asserts the file's content. Each line is a command; "KEY=" (database 0) and "KEY@" (database 1)
 * mean PEXPIREAT with the key's current expiry time. */
static void file_has(const char *name, const char *const *lines)
{
    char want[8192], got[8192] = "", line[256];
    size_t len = 0;
    for (; *lines; lines++) {
        size_t end = strcspn(*lines, "=@");
        snprintf(line, sizeof(line), "%s", *lines);
        if ((*lines)[end] != '\0') {
            char key[16] = "";
            memcpy(key, *lines, end);
            snprintf(line, sizeof(line), "PEXPIREAT %s %lld", key,
                     expiry_of(key, (*lines)[end] == '@'));
        }
        len += put(want + len, line);
    }
    for (int i = 0; i < POLLS_MAX && strlen(got) < len; i++) {
        int fd = open(name, O_RDONLY);
        ssize_t some = read(fd, got, sizeof(got) - 1);
        got[headers_remove(got, some > 0 ? (size_t)some : 0)] = '\0';
        close(fd);
        some_time();
    }
    assert_string_equal(got, want);
}

static const char *const sent[] = {
    "SELECT 0",
    "SET a 1",
    "EXPIRE a 100",
    "SETEX b 100 x",
    "SET c 1 PX 100000",
    "EVAL redis.call('setex',KEYS[1],50,'x')redis.call('set',KEYS[2],1) "
    "2 s t",
    "SET f ex",
    "GETEX f PX 7000",
    "SET d 1",
    "MULTI",
    "SELECT 1",
    "PSETEX e 7000 ex",
    "SELECT 0",
    "EXPIRE d 9",
    "EXEC",
    "SET g 1",
    "MULTI",
    "EXPIRE g 9",
    "SELECT 99", /* does not exist on this node */
    "PUBLISH c m",
    "EXEC",
    NULL};

static const char *const kept[] = {
    "SELECT 0",
    "SELECT 0",
    "SET a 1",
    "EXPIRE a 100",
    "a=",
    "SETEX b 100 x",
    "b=",
    "SET c 1 PX 100000",
    "c=",
    "EVAL redis.call('setex',KEYS[1],50,'x')redis.call('set',KEYS[2],1) "
    "2 s t",
    "s=",
    "SET f ex",
    "GETEX f PX 7000",
    "f=",
    "SET d 1",
    "MULTI",
    "SELECT 1",
    "PSETEX e 7000 ex",
    "SELECT 0",
    "EXPIRE d 9",
    "EXEC",
    "SELECT 1",
    "e@",
    "SELECT 0",
    "d=",
    "SET g 1",
    "MULTI",
    "EXPIRE g 9",
    "SELECT 99",
    "PUBLISH c m",
    "EXEC",
    "SELECT 0",
    "g=",
    "SELECT 99",
    NULL};

static void test_times_in_the_file(void **state)
{
    char text[4096];
    size_t len = 0;
    uint64_t start = repl_log_end(test_node_shared(node)->repl_log);
    for (const char *const *line = sent; *line; line++)
        len += put(text + len, *line);
    test_stream_push(tcp, text, len);
    some_time();
    file_has(INCREMENT, kept);
    assert_int_equal(repl_log_end(test_node_shared(node)->repl_log), start + len);
}

/* Each file is loaded independently, so a new file starts by selecting the stream's database. */
static void test_the_database_of_a_new_file(void **state)
{
    static const char *const first[] = {"SELECT 0", "SELECT 3", "SET a 1", NULL};
    static const char *const next[] = {"SELECT 3", "SET b 1", NULL};
    char text[256];
    size_t len = put(text, first[1]);
    len += put(text + len, first[2]);
    test_stream_push(tcp, text, len);
    some_time();
    file_has(INCREMENT, first);
    test_send(client, "BGREWRITEAOF\r\n", 14);
    for (int i = 0; i < POLLS_MAX && access(NEXT_INCREMENT, F_OK) != 0; i++)
        some_time();
    test_stream_push(tcp, text, put(text, next[1]));
    some_time();
    file_has(NEXT_INCREMENT, next);
    for (bool waits; aof_is_rewritten(test_worker(node, 0), &waits);)
        some_time();
}

/* A full resync restarts the log, and the AOF continues only after a new base. No notes may
 * accumulate until then. */
static void test_nothing_is_noted_for_no_file(void **state)
{
    const struct aof *aof = test_node_shared(node)->persistence->aof;
    const struct aof_note *last = aof->note_last;
    struct repl_log *log = test_node_shared(node)->repl_log;
    char text[256];
    size_t len = put(text, "SETEX a 100 1");
    test_stream_push(tcp, text, len);
    some_time();
    assert_ptr_not_equal(aof->note_last, last);
    last = aof->note_last;
    repl_log_restart(log, repl_log_end(log), 0);
    len = put(text, "SETEX b 100 1");
    test_stream_push(tcp, text, len);
    some_time();
    assert_true(expiry_of("b", 0) > 0);
    assert_ptr_equal(aof->note_last, last);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_times_in_the_file, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_database_of_a_new_file, setup, teardown),
        cmocka_unit_test_setup_teardown(test_nothing_is_noted_for_no_file, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
