/* What DPDK says, as it stands in the node's log. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <rte_log.h>
#include "clock.h"
#include "dpdk_log.h"
#include "log.h"

static char path[] = "/tmp/dpdk_log_test_XXXXXX";

static void say(const char *text)
{
    rte_log(RTE_LOG_ERR, RTE_LOGTYPE_EAL, "%s\n", text);
}

static int count(const char *text)
{
    char line[1024];
    int found = 0;
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    while (fgets(line, sizeof(line), file) != NULL)
        found += strstr(line, text) != NULL;
    fclose(file);
    return found;
}

static void test_repeated_error_is_counted(void **state)
{
    for (int i = 0; i < 600; i++)
        say("port 0 is down");
    assert_int_equal(count("dpdk: port 0 is down"), 1);
    say("something else");
    assert_int_equal(count("dpdk: port 0 is down"), 2);
    assert_int_equal(count("dpdk: port 0 is down (repeated 599 times)"), 1);
    assert_int_equal(count("dpdk: something else"), 1);
    say("port 0 is down");
    assert_int_equal(count("dpdk: port 0 is down"), 3);
    assert_int_equal(count("dpdk: "), 4);
}

static int setup(void **state)
{
    int fd = mkstemp(path);
    if (fd < 0 || !log_open(path, LOG_LEVEL_NOTICE))
        return -1;
    close(fd);
    clock_init();
    dpdk_log_start();
    return 0;
}

static int teardown(void **state)
{
    log_close();
    return unlink(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repeated_error_is_counted),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
