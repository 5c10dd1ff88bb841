/* The inputs of resources.c: CPU claims and cgroup limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include "cgroup_limits.h"
#include "cpu_claims.h"

static char root[] = "/tmp/slotwire-resources-XXXXXX";

static void put(const char *path, const char *text)
{
    char command[512];
    snprintf(command, sizeof(command), "cd %s && mkdir -p $(dirname %s) && printf -- '%s' > %s",
             root, path, text, path);
    assert_int_equal(system(command), 0);
}

static int claims_open(void)
{
    char path[64];
    snprintf(path, sizeof(path), "%s/claims", root);
    int fd = open(path, O_RDONLY | O_CREAT, 0600);
    assert_true(fd >= 0);
    return fd;
}

static void test_nodes_choose_free_cpus(void **state)
{
    const int cpus[] = {4, 5, 0, 1};
    int first = claims_open(), second = claims_open(), third = claims_open(), chosen[2];
    assert_true(cpu_claims_take(first, 5));
    assert_int_equal(cpu_claims_choose(second, cpus, 4, chosen, 2), 0);
    assert_memory_equal(chosen, ((int[]){4, 0}), sizeof(chosen));
    assert_int_equal(cpu_claims_choose(third, cpus, 4, chosen, 2), 1);
    assert_memory_equal(chosen, ((int[]){1, 4}), sizeof(chosen));
    close(first);
    first = claims_open();
    assert_int_equal(cpu_claims_choose(first, cpus, 4, chosen, 1), 0);
    assert_int_equal(chosen[0], 5);
    assert_int_equal(cpu_claims_choose(-1, cpus, 4, chosen, 2), 0);
    assert_memory_equal(chosen, cpus, sizeof(chosen));
    close(first);
    close(second);
    close(third);
}

static void test_host_file_supports_claims(void **state)
{
    int cpu = 100000 + getpid(); /* beyond those of real nodes and of concurrent tests */
    int first = cpu_claims_open(), second = cpu_claims_open();
    assert_true(cpu_claims_is_free(second, cpu));
    assert_true(cpu_claims_take(first, cpu));
    assert_false(cpu_claims_is_free(second, cpu));
    assert_false(cpu_claims_take(second, cpu));
    close(first);
    assert_true(cpu_claims_take(second, cpu));
    close(second);
}

static void expect_limits(uint64_t memory_bytes, uint64_t milli_cpus)
{
    struct cgroup_limits limits = cgroup_limits_read(root);
    assert_int_equal(limits.memory_bytes, memory_bytes);
    assert_int_equal(limits.milli_cpus, milli_cpus);
}

static void test_cgroup_v2(void **state)
{
    expect_limits(UINT64_MAX, UINT64_MAX);
    put("proc/self/cgroup", "malformed\\n0::/a/b\\n");
    put("sys/fs/cgroup/a/b/memory.max", "max\\n");
    put("sys/fs/cgroup/a/b/cpu.max", "max 100000\\n");
    expect_limits(UINT64_MAX, UINT64_MAX);
    put("sys/fs/cgroup/a/memory.max", "2000\\n");
    put("sys/fs/cgroup/a/b/cpu.max", "150000 100000\\n");
    expect_limits(2000, 1500);
    put("sys/fs/cgroup/a/b/memory.max", "3000\\n");
    put("sys/fs/cgroup/cpu.max", "25000 50000\\n");
    expect_limits(2000, 500);
    put("sys/fs/cgroup/a/memory.high", "2500\\n");
    expect_limits(2000, 500);
    assert_false(cgroup_limits_read(root).memory_throttles);
    put("sys/fs/cgroup/a/b/memory.high", "1000\\n");
    expect_limits(1000, 500);
    assert_true(cgroup_limits_read(root).memory_throttles);
    put("proc/self/cgroup", "0::/\\n"); /* a container with a cgroup namespace */
    expect_limits(UINT64_MAX, 500);
}

static void test_cgroup_v1(void **state)
{
    put("proc/self/cgroup", "4:memory:/docker/x\\n1:cpu,cpuacct:/docker/x\\n");
    put("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\\n");
    put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\\n");
    put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\\n");
    expect_limits(UINT64_MAX, UINT64_MAX);
    put("sys/fs/cgroup/memory/memory.limit_in_bytes", "4096\\n");
    put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "200000\\n");
    expect_limits(4096, 2000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nodes_choose_free_cpus),
        cmocka_unit_test(test_host_file_supports_claims),
        cmocka_unit_test(test_cgroup_v2),
        cmocka_unit_test(test_cgroup_v1),
    };
    char command[64];
    if (mkdtemp(root) == NULL)
        return EXIT_FAILURE;
    int failed = cmocka_run_group_tests_name("resources", tests, NULL, NULL);
    snprintf(command, sizeof(command), "rm -r %s", root);
    return system(command) != 0 || failed != 0;
}
