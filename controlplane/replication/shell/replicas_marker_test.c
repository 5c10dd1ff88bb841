/* The marker file that records that replicas have data, on full or failing disks. */
#include "replicas_marker.h"
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>
#include "test_folder.h"

static struct test_folder directory;
static struct replicas_marker marker;
static uint64_t now_us = 1;
static int sync_fault; /* errno of fsync(); 0: success */

/* Overrides the C library's function. */
int fsync(int fd)
{
    errno = sync_fault;
    return sync_fault == 0 && fd >= 0 ? 0 : -1;
}

static int set_up(void **state)
{
    test_folder_make(&directory);
    memset(&marker, 0, sizeof(marker));
    sync_fault = 0;
    return replicas_marker_open(&marker, test_path(&directory, "marker")) ? 0 : -1;
}

static int tear_down(void **state)
{
    replicas_marker_close(&marker);
    test_folder_remove(&directory);
    return 0;
}

static bool is_there(void)
{
    return access(marker.path, F_OK) == 0;
}

/* Runs one attempt to completion. */
static void want(bool wanted)
{
    now_us += MARKER_RETRY_US;
    replicas_marker_want(&marker, wanted, now_us);
    replicas_marker_close(&marker);
}

static void test_comes_and_goes(void **state)
{
    want(true);
    assert_true(is_there() && marker.there);
    want(false);
    assert_false(is_there() || marker.there);
}

/* Only the file's existence matters, not its content. */
static void test_a_full_disk_is_tolerated(void **state)
{
    sync_fault = EDQUOT;
    want(true);
    assert_true(is_there());
    sync_fault = 0;
    want(false);
    assert_false(is_there());
}

static void test_file_left_by_an_error_is_removed(void **state)
{
    sync_fault = EIO;
    want(true);
    assert_true(marker.failed);
    assert_true(is_there());
    sync_fault = 0;
    want(false);
    assert_false(is_there());
    assert_false(marker.failed);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_comes_and_goes),
        TEST(test_a_full_disk_is_tolerated),
        TEST(test_file_left_by_an_error_is_removed),
    };
    return cmocka_run_group_tests_name("replicas_marker", tests, NULL, NULL);
}
