/* The files that a start creates or converts before it loads the AOF. */
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include "aof.h"
#include "old_files.h"
#include "testing/aof_node.h"

static void file_write(const char *name, const char *text)
{
    int fd = open(name, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    close(fd);
}

/* Opens the AOF as at startup. Returns the error text, or "". */
static const char *open_files(void)
{
    static char error[AOF_ERROR_SIZE];
    struct aof *a = aof_new();
    error[0] = '\0';
    assert_non_null(a);
    bool good = aof_open(a, test_worker(node, 0)->config, error);
    assert_int_equal(good, error[0] == '\0');
    aof_free(a);
    return error;
}

#define BASE DIR "appendonly.aof.1.base.rdb"

/* Restoring a backup may overwrite dbfilename in place. */
static void test_the_first_base_is_a_copy(void **state)
{
    file_write("dump.rdb", "saved");
    assert_string_equal(open_files(), "");
    file_write("dump.rdb", "backup");
    assert_string_equal(open_files(), "");
    assert_string_equal(content(BASE), "saved");
    /* Older versions created a hard link. */
    assert_int_equal(unlink(BASE) | link("dump.rdb", BASE), 0);
    assert_true(old_files_convert(test_worker(node, 0)->config, (char[AOF_ERROR_SIZE]){}));
    file_write("dump.rdb", "another");
    assert_string_equal(content(BASE), "backup");
    assert_int_equal(unlink("dump.rdb"), 0);
}

static bool is_continued_after_a_start(void)
{
    char error[AOF_ERROR_SIZE];
    struct aof *a = aof_new();
    assert_true(old_files_convert(test_worker(node, 0)->config, error));
    assert_true(aof_open(a, test_worker(node, 0)->config, error));
    bool is_continued = old_files_has_continued(a);
    aof_free(a);
    return is_continued;
}

/* A full resync from Redis replaces the base with one that 0.3.0 has never seen. */
static void test_the_rules_of_0_3_0_end_with_their_base(void **state)
{
    file_write("dump.rdb", "saved");
    assert_false(is_continued_after_a_start());
    file_write(DIR "appendonly.aof.lock", "");
    assert_true(is_continued_after_a_start());
    assert_true(is_continued_after_a_start());
    assert_int_equal(rename(BASE, DIR "appendonly.aof.2.base.rdb"), 0);
    file_write(MANIFEST, "file appendonly.aof.2.base.rdb seq 2 type b\n");
    assert_false(is_continued_after_a_start());
    assert_int_equal(unlink("dump.rdb"), 0);
}

/* An AOF that was turned on and immediately off leaves empty files. A later RDB file takes
 * precedence. */
static void test_files_that_never_had_a_byte(void **state)
{
    assert_string_equal(open_files(), "");
    assert_string_equal(content(MANIFEST), "file appendonly.aof.1.incr.aof seq 1 type i\n");
    file_write("dump.rdb", "saved");
    assert_string_equal(open_files(), "");
    assert_string_equal(content(BASE), "saved");
    assert_string_equal(content(MANIFEST), "file appendonly.aof.1.base.rdb seq 1 type b\n"
                                           "file appendonly.aof.1.incr.aof seq 1 type i\n");
    file_write(MANIFEST, "file appendonly.aof.1.incr.aof seq 1 type i\n");
    file_write(DIR "appendonly.aof.1.incr.aof", "written");
    assert_string_equal(open_files(), "");
    assert_string_equal(content(MANIFEST), "file appendonly.aof.1.incr.aof seq 1 type i\n");
    assert_int_equal(unlink("dump.rdb"), 0);
}

static void test_a_late_first_base_overwrites_no_unlisted_one(void **state)
{
    assert_string_equal(open_files(), "");
    file_write(BASE, "unlisted");
    file_write("dump.rdb", "saved");
    assert_string_equal(open_files(), "");
    assert_string_equal(content(BASE), "saved");
    assert_string_equal(content(DIR "appendonly.aof.unlisted-1"), "unlisted");
    assert_int_equal(unlink("dump.rdb"), 0);
}

/* Turns the AOF on at run time and stops it before the first base is written. */
static void open_files_later(void)
{
    struct aof *a = aof_new();
    assert_non_null(a);
    assert_true(aof_begin(a, test_worker(node, 0)->config));
    while (!atomic_load(&a->opened))
        usleep(100);
    aof_free(a);
}

/* The base must be the latest RDB file, not the one that existed when the AOF was turned on. */
static void test_first_rewrite_never_completed(void **state)
{
    file_write("dump.rdb", "before");
    open_files_later();
    file_write("dump.rdb", "since");
    assert_string_equal(open_files(), "");
    assert_string_equal(content(BASE), "since");
    assert_int_equal(unlink("dump.rdb"), 0);
}

/* On a full disk, the partial copy is removed to free its space. */
static void test_first_base_on_a_full_disk(void **state)
{
    char name[64];
    struct rlimit limit, small;
    snprintf(name, sizeof(name), DIR "temp-%d.rdb", (int)getpid());
    file_write("dump.rdb", "saved");
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    small = (struct rlimit){.rlim_cur = 3, .rlim_max = limit.rlim_max};
    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
    const char *error = open_files();
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    signal(SIGXFSZ, SIG_DFL);
    assert_string_equal(error, "cannot create the initial AOF files: File too large");
    assert_int_not_equal(access(name, F_OK), 0);
    assert_int_equal(unlink("dump.rdb"), 0);
}

/* The node was killed while it wrote a manifest. */
static void test_a_manifest_that_was_half_written(void **state)
{
    assert_string_equal(open_files(), "");
    touch(DIR "temp-appendonly.aof.manifest");
    assert_string_equal(open_files(), "");
    assert_int_not_equal(access(DIR "temp-appendonly.aof.manifest", F_OK), 0);
}

/* The files exist, but the manifest does not yet. */
static void test_interrupted_first_start(void **state)
{
    file_write("dump.rdb", "saved");
    assert_string_equal(open_files(), "");
    assert_int_equal(unlink(MANIFEST), 0);
    assert_string_equal(open_files(), "");
    assert_string_equal(content(BASE), "saved");
    file_write(BASE, "written");
    assert_int_equal(unlink(MANIFEST), 0);
    assert_non_null(strstr(open_files(), "but no manifest"));
    assert_string_equal(content(BASE), "written");
    assert_int_equal(unlink("dump.rdb"), 0);
}

static void test_the_one_file_of_older_versions(void **state)
{
    file_write("dump.rdb", "saved");
    file_write("appendonly.aof", "commands");
    assert_string_equal(open_files(), "");
    assert_string_equal(content(MANIFEST), "file appendonly.aof.1.base.aof seq 1 type b\n"
                                           "file appendonly.aof.1.incr.aof seq 1 type i\n");
    assert_string_equal(content(DIR "appendonly.aof.1.base.aof"), "commands");
    assert_string_equal(content("appendonly.aof.taken"), "commands");
    /* The old file is not loaded again in place of newer data. */
    assert_int_equal(system("rm -r appendonlydir"), 0);
    assert_string_equal(open_files(), "");
    assert_string_equal(content(BASE), "saved");
    assert_int_equal(unlink("dump.rdb") | unlink("appendonly.aof.taken"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_first_base_is_a_copy),
        TEST(test_the_rules_of_0_3_0_end_with_their_base),
        TEST(test_files_that_never_had_a_byte),
        TEST(test_a_late_first_base_overwrites_no_unlisted_one),
        TEST(test_first_rewrite_never_completed),
        TEST(test_first_base_on_a_full_disk),
        TEST(test_a_manifest_that_was_half_written),
        TEST(test_interrupted_first_start),
        TEST(test_the_one_file_of_older_versions),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
