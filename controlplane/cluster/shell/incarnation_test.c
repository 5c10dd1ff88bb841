/* Which restarts keep the incarnation. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>
#include "config.h"
#include "dir_restore.h"
#include "incarnation.h"
#include "test_folder.h"

#define AOF_PROOF "aof.incarnation"

static struct test_folder folder;
static struct config config;
static struct incarnation inc;
static uint64_t first; /* the value of the first run */

static const struct incarnation_data always = {.node_id = "node", .aof = true, .aof_always = true};
static const struct incarnation_data everysec = {.node_id = "node", .aof = true};
static const struct incarnation_data rdb = {.node_id = "node", .replid = "history", .offset = 90};
static const struct data_files synced = {true, true, false, 90, 90, 90, 500, 0, 0, 0, 0, 0};
static const struct data_files no_aof = {.log_settled = true, .log_end = 90};

static int setup(void **state)
{
    test_folder_make(&folder);
    assert_int_equal(chdir(folder.path), 0);
    config = (struct config){.dir = folder.path,
                             .appenddirname = ".",
                             .appendfilename = "aof",
                             .db_filename = "dump.rdb",
                             .cluster_config_file = "nodes.conf"};
    test_file_write("aof.manifest", "", 0);
    incarnation_init(&inc, &config);
    incarnation_begin(&inc);
    first = inc.value;
    assert_int_not_equal(first, 0);
    return 0;
}

static int teardown(void **state)
{
    incarnation_exit(&inc);
    assert_int_equal(chdir("/"), 0);
    test_folder_remove(&folder);
    return 0;
}

/* Starts as after a crash. Returns true if the node has its first incarnation. */
static bool restart(const struct incarnation_data *data)
{
    incarnation_exit(&inc);
    incarnation_init(&inc, &config);
    bool resumed = incarnation_resume(&inc, data);
    assert_int_equal(inc.value, resumed ? first : 0);
    return resumed;
}

static void shut_down(const char *replid, const struct data_files *files)
{
    inc.value = first;
    incarnation_exit_prepare(&inc, "node", replid, files);
    incarnation_exit(&inc);
}

static void prove_aof(void)
{
    inc.value = first;
    incarnation_aof_follow(&inc, "node", true, &synced);
    incarnation_aof_follow(&inc, "node", true, &synced);
    assert_true(inc.aof_proven);
}

static void test_rdb_proof_is_used_once(void **state)
{
    shut_down("history", &no_aof);
    assert_true(restart(&rdb));
    assert_false(restart(&rdb));
}

static void test_rdb_must_match(void **state)
{
    struct incarnation_data others[] = {rdb, rdb, rdb, everysec};
    others[0].offset = 89;
    others[1].replid = "another";
    others[2].node_id = "another";
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        shut_down("history", &no_aof);
        assert_false(restart(&others[i]));
        assert_false(restart(&rdb));
    }
}

static void test_incomplete_shutdown_proves_nothing(void **state)
{
    shut_down("history", &(struct data_files){.log_end = 90});
    assert_false(restart(&rdb));
    shut_down(NULL, &(struct data_files){true, true, false, 90, 89, 89, 0, 0, 0, 0, 0, 0});
    assert_false(restart(&everysec));
}

static void test_aof_proof_lasts_only_with_always(void **state)
{
    prove_aof();
    assert_true(restart(&always));
    assert_true(restart(&always));
    assert_true(restart(&everysec));
    assert_false(restart(&everysec));
    shut_down("history", &synced);
    assert_true(restart(&everysec));
    assert_false(restart(&always));
}

static void test_aof_proof_waits_for_earlier_writes(void **state)
{
    for (unsigned i = 0; i < 3; i++)
        incarnation_aof_follow(
            &inc, "node", true,
            &(struct data_files){true, true, false, 90, 90, 89, 0, 0, 0, 0, 0, 0});
    assert_false(inc.aof_proven);
    incarnation_aof_follow(&inc, "node", true,
                           &(struct data_files){true, true, false, 200, 200, 90, 0, 0, 0, 0, 0, 0});
    assert_true(restart(&always));
}

/* The AOF can be lost and restored between two calls. */
static void test_aof_proof_is_written_again(void **state)
{
    struct data_files restored = synced;
    restored.aof_losses = 1;
    prove_aof();
    assert_int_equal(unlink(inc.aof.path) | unlink(inc.position_path), 0);
    for (unsigned i = 0; i < 3; i++)
        incarnation_aof_follow(&inc, "node", true, &restored);
    assert_int_equal(access(inc.position_path, F_OK), 0);
    assert_true(restart(&always));
}

static void test_foreign_proof_stays(void **state)
{
    prove_aof();
    test_file_write("other", "other", 5);
    assert_int_equal(rename("other", inc.aof.path), 0);
    assert_true(incarnation_proofs_remove(&inc));
    assert_int_equal(access(inc.aof.path, F_OK), 0);
}

static void test_renumbered_proof_is_removed(void **state)
{
    prove_aof();
    inc.aof.written.st_ino++;
    assert_true(incarnation_proofs_remove(&inc));
    assert_int_equal(access(inc.aof.path, F_OK), -1);
}

/* Otherwise the proof would outlast its truth, and a start in the new name would believe it. */
static void test_proof_follows_a_renamed_directory(void **state)
{
    assert_int_equal(mkdir("old", 0700), 0);
    test_file_write("old/aof.manifest", "", 0);
    config.appenddirname = "old";
    assert_false(restart(&always));
    prove_aof();
    assert_int_equal(rename("old", "new") | mkdir("old", 0700), 0);
    assert_int_equal(access("new/aof" INCARNATION_FILE_SUFFIX, F_OK), 0);
    assert_true(incarnation_proofs_remove(&inc));
    assert_int_equal(access("new/aof" INCARNATION_FILE_SUFFIX, F_OK), -1);
    prove_aof();
    config.appenddirname = "new";
    assert_true(restart(&always));
    assert_true(incarnation_proofs_remove(&inc));
    assert_int_equal(unlink("new/aof.manifest") | rmdir("new") | rmdir("old"), 0);
}

static struct data_files synced_in(const char *directory)
{
    struct data_files files = synced;
    int fd = open(directory, O_RDONLY | O_DIRECTORY);
    files.aof_directory = dir_identity(fd);
    assert_int_equal(close(fd), 0);
    return files;
}

static void follow_twice(const struct data_files *files)
{
    incarnation_aof_follow(&inc, "node", true, files);
    incarnation_aof_follow(&inc, "node", true, files);
}

static void test_proof_returns_with_the_aof(void **state)
{
    config.appenddirname = "home";
    for (int shuts_down = 0; shuts_down <= 1; shuts_down++) {
        assert_int_equal(mkdir("home", 0700), 0);
        assert_false(restart(&always));
        prove_aof();
        assert_int_equal(rename("home", "renamed") | mkdir("home", 0700), 0);
        test_file_write("home/aof.manifest", "", 0);
        struct data_files reopened = synced_in("home");
        if (shuts_down)
            shut_down("history", &reopened);
        else
            follow_twice(&reopened);
        assert_int_equal(rmdir("renamed"), 0);
        assert_true(restart(&always));
        assert_true(incarnation_proofs_remove(&inc));
        assert_int_equal(unlink("home/aof.manifest") | rmdir("home"), 0);
    }
}

/* dir is renamed and a copy takes its place. The AOF then opens its directory twice. */
static void test_proof_avoids_a_copy_of_dir(void **state)
{
    char dir[PATH_MAX];
    snprintf(dir, sizeof(dir), "%s/dir", folder.path);
    config.dir = dir;
    config.appenddirname = "home";
    assert_int_equal(mkdir("dir", 0700), 0);
    assert_int_equal(mkdir("dir/home", 0700) | chdir("dir"), 0);
    assert_false(restart(&always));
    prove_aof();
    assert_int_equal(rename(dir, "../old"), 0);
    assert_int_equal(mkdir(dir, 0700), 0);
    assert_int_equal(mkdir("../dir/home", 0700), 0);
    struct data_files reopened = synced_in("home");
    follow_twice(&reopened);
    assert_int_equal(access("home/" AOF_PROOF, F_OK), 0);

    assert_int_equal(rename("home", "renamed"), 0);
    assert_int_equal(mkdir("home", 0700), 0);
    reopened = synced_in("home");
    follow_twice(&reopened);
    assert_int_equal(unlink("home/" AOF_PROOF) | unlink("nodes.conf" POSITION_FILE_SUFFIX), 0);
    assert_int_equal(rmdir("home") | rmdir("renamed") | rmdir("../dir/home"), 0);
    assert_int_equal(rmdir(dir) | rmdir("../old"), 0);
}

static void test_aof_in_another_place_is_not_proven(void **state)
{
    prove_aof();
    assert_int_equal(mkdir("elsewhere", 0700), 0);
    struct data_files moved = synced_in("elsewhere");
    follow_twice(&moved);
    assert_false(inc.aof_proven);
    shut_down(NULL, &moved);
    assert_false(restart(&always));
    assert_int_equal(rmdir("elsewhere"), 0);
}

static void test_failed_removal_of_a_stale_proof_is_repeated(void **state)
{
    config.appenddirname = "home";
    assert_int_equal(mkdir("home", 0700), 0);
    assert_false(restart(&always));
    prove_aof();
    assert_int_equal(rename("home", "renamed"), 0);
    assert_int_equal(mkdir("home", 0700), 0);
    /* A directory cannot be unlinked, and counts as the node's proof if that is unknown. */
    assert_int_equal(unlink("renamed/" AOF_PROOF), 0);
    assert_int_equal(mkdir("renamed/" AOF_PROOF, 0700), 0);
    inc.aof.written.st_ino = 0;
    struct data_files reopened = synced_in("home");
    follow_twice(&reopened);
    assert_false(inc.aof_proven);
    assert_int_equal(rmdir("renamed/" AOF_PROOF), 0);
    follow_twice(&reopened);
    assert_int_equal(unlink("home/" AOF_PROOF), 0);
    assert_int_equal(rmdir("home") | rmdir("renamed"), 0);
}

static void test_aof_proof_ends(void **state)
{
    prove_aof();
    incarnation_aof_follow(&inc, "node", true, &no_aof);
    assert_false(restart(&always));
    prove_aof();
    assert_true(incarnation_end(&inc));
    assert_false(restart(&always));
    prove_aof();
    assert_false(restart(&rdb));
    assert_false(restart(&always));
}

static void test_replaced_aof(void **state)
{
    prove_aof();
    test_file_write("dump.rdb.restore", "", 0);
    incarnation_init(&inc, &config);
    assert_int_equal(unlink("dump.rdb.restore"), 0);
    assert_false(restart(&always));
    prove_aof();
    assert_int_equal(unlink("aof.manifest"), 0);
    assert_false(restart(&always));
}

static void test_older_aof_is_rejected(void **state)
{
    struct incarnation_data loaded = always;
    prove_aof();
    /* The first start truncates an incomplete command. */
    loaded.aof_loaded_position = synced.aof_position;
    loaded.aof_position = synced.aof_position - 10;
    assert_true(restart(&loaded));
    assert_int_equal(inc.loaded_position, synced.aof_position);
    loaded.aof_loaded_position = loaded.aof_position;
    assert_true(restart(&loaded));
    loaded.aof_loaded_position--;
    assert_false(restart(&loaded));
    assert_false(restart(&always));
}

/* As after chown, or cp -a over the file. The other members then get precedence. */
static void test_touched_proof_is_valid(void **state)
{
    const struct timespec times[2] = {{.tv_sec = 1000}, {.tv_sec = 1000}};
    prove_aof();
    assert_true(restart(&always));
    assert_false(inc.touched);
    assert_int_equal(utimensat(AT_FDCWD, AOF_PROOF, times, 0), 0);
    assert_true(restart(&always));
    assert_true(inc.touched);
}

static void test_copies_are_rejected(void **state)
{
    struct statx file;
    bool touched = false;
    /* As by cp, long after the original was written. */
    static const char text[] = "7 1000 node aof\n";
    uint64_t created_s;
    assert_int_equal(incarnation_text_parse(slice_str(text), "node aof", &created_s), 7);
    test_file_write(AOF_PROOF, text, strlen(text));
    assert_int_equal(statx(AT_FDCWD, AOF_PROOF, 0, STATX_BTIME, &file), 0);
    uint64_t read = incarnation_file_read(AOF_PROOF, "node aof", &touched);
    assert_true(file.stx_mask & STATX_BTIME ? read == 0 : touched);
    for (size_t len = 0; len < strlen(text); len++)
        assert_int_equal(incarnation_text_parse(slice_from(text, len), "node aof", &created_s), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_rdb_proof_is_used_once),
        TEST(test_rdb_must_match),
        TEST(test_incomplete_shutdown_proves_nothing),
        TEST(test_aof_proof_lasts_only_with_always),
        TEST(test_aof_proof_waits_for_earlier_writes),
        TEST(test_aof_proof_is_written_again),
        TEST(test_foreign_proof_stays),
        TEST(test_renumbered_proof_is_removed),
        TEST(test_proof_follows_a_renamed_directory),
        TEST(test_proof_returns_with_the_aof),
        TEST(test_proof_avoids_a_copy_of_dir),
        TEST(test_aof_in_another_place_is_not_proven),
        TEST(test_failed_removal_of_a_stale_proof_is_repeated),
        TEST(test_aof_proof_ends),
        TEST(test_replaced_aof),
        TEST(test_older_aof_is_rejected),
        TEST(test_touched_proof_is_valid),
        TEST(test_copies_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
