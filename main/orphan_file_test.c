#include "orphan_file.h"
#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char path[64];

static int setup(void **state)
{
    snprintf(path, sizeof(path), "/tmp/orphan_file_test.%d", (int)getpid());
    return 0;
}

static int teardown(void **state)
{
    unlink(path);
    return 0;
}

/* Produces records with the ports 1 to *arg. */
static bool next(void *arg, struct tcp_orphan *left)
{
    uint16_t *until = arg;
    static uint16_t given;
    given = given < *until ? given + 1 : 0;
    memset(left, 0, sizeof(*left));
    left->remote_port = given;
    return given != 0;
}

static void write_some(uint16_t count)
{
    orphan_file_write(path, next, &count);
}

static void write_text(const char *text)
{
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs(text, file);
    assert_int_equal(fclose(file), 0);
}

static void test_records_are_read_once(void **state)
{
    struct stat st;
    uint32_t count;
    write_some(1000);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0600);
    struct tcp_orphan *left = orphan_file_take(path, 100000, &count);
    assert_int_equal(count, 1000);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(left[i].remote_port, i + 1);
    free(left);
    assert_null(orphan_file_take(path, 100000, &count));
    assert_int_equal(count, 0);
}

static void test_no_more_than_asked_for(void **state)
{
    uint32_t count;
    write_some(10);
    free(orphan_file_take(path, 3, &count));
    assert_int_equal(count, 3);
}

static void test_without_connections_there_is_no_file(void **state)
{
    write_some(0);
    assert_int_not_equal(access(path, F_OK), 0);
}

/* Files truncated by a full disk, and files of another version. */
static void test_damaged_files_yield_their_whole_records(void **state)
{
    static const struct {
        off_t len;
        uint32_t count;
    } cut[] = {{0, 0}, {11, 0}, {12, 0}, {13, 0}, {12 + sizeof(struct tcp_orphan) * 2 + 5, 2}};
    uint32_t count;
    for (size_t i = 0; i < sizeof(cut) / sizeof(cut[0]); i++) {
        write_some(5);
        assert_int_equal(truncate(path, cut[i].len), 0);
        free(orphan_file_take(path, 100, &count));
        assert_int_equal(count, cut[i].count);
        assert_int_not_equal(access(path, F_OK), 0);
    }
    write_text("SWLEFT2 and records of another layout");
    assert_null(orphan_file_take(path, 100, &count));
    assert_int_not_equal(access(path, F_OK), 0);
    write_text("");
    assert_int_equal(truncate(path, 4096), 0); /* the zeros of a power cut */
    assert_null(orphan_file_take(path, 100, &count));
    assert_int_not_equal(access(path, F_OK), 0);
}

static void test_a_foreign_file_is_neither_deleted_nor_overwritten(void **state)
{
    char text[32] = "";
    uint32_t count;
    write_text("something else");
    assert_null(orphan_file_take(path, 100, &count));
    write_some(5);
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    assert_non_null(fgets(text, sizeof(text), file));
    fclose(file);
    assert_string_equal(text, "something else");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_records_are_read_once),
        TEST(test_no_more_than_asked_for),
        TEST(test_without_connections_there_is_no_file),
        TEST(test_damaged_files_yield_their_whole_records),
        TEST(test_a_foreign_file_is_neither_deleted_nor_overwritten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
