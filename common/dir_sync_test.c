#include "dir_sync.h"
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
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
    fault = EIO;
    assert_false(dir_sync_of("name"));
    assert_int_equal(errno, EIO);
    assert_false(dir_sync_of("/no/such/dir"));
    assert_int_equal(errno, ENOENT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unsupported_sync_is_success),
    };
    return cmocka_run_group_tests_name("dir_sync", tests, NULL, NULL);
}
