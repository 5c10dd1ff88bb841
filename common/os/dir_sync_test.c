#include "dir_sync.h"
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <sys/stat.h>
#include <unistd.h>

static int fault; /* the errno of fsync(); 0: success */

/* Overrides libc's fsync(). */
int fsync(int fd)
{
    errno = fault;
    return fault == 0 && fd >= 0 ? 0 : -1;
}

static void test_unsupported_sync_is_success(void **state)
{
    fault = 0;
    assert_true(dir_sync_of("/tmp/name"));
    fault = EINVAL;
    assert_true(dir_sync_of("/name"));
    fault = EBADF;
    assert_true(dir_sync_of("name"));
    fault = EOPNOTSUPP;
    assert_true(dir_sync_of("name"));
    fault = ENOSYS;
    assert_true(dir_sync_of("name"));
    fault = EIO;
    assert_false(dir_sync_of("name"));
    assert_int_equal(errno, EIO);
    assert_false(dir_sync_of("/no/such/dir"));
    assert_int_equal(errno, ENOENT);
}

static void test_an_unreadable_directory_is_no_failure(void **state)
{
    enum { NOBODY = 65534 };
    char path[32] = "/tmp/dir_sync-XXXXXX";
    uid_t user = geteuid();
    assert_non_null(mkdtemp(path));
    assert_int_equal(chmod(path, 0333), 0);
    bool switched = user == 0 && seteuid(NOBODY) == 0; /* root may read any directory */
    fault = 0;
    bool synced = dir_sync_of(strcat(path, "/"));
    assert_true(!switched || seteuid(user) == 0);
    assert_int_equal(rmdir(path), 0);
    assert_true(synced);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unsupported_sync_is_success),
        cmocka_unit_test(test_an_unreadable_directory_is_no_failure),
    };
    return cmocka_run_group_tests_name("dir_sync", tests, NULL, NULL);
}
