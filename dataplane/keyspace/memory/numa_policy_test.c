#include "numa_policy.h"
#include <errno.h>
#include <linux/filter.h>
#include <linux/mempolicy.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <cmocka.h>
#include "ks_internal.h"
#include "ks_memory.h"

static void expect(struct numa_facts facts, enum numa_mode mode, uint64_t nodes)
{
    struct numa_policy policy = numa_policy_choose(&facts);
    assert_int_equal(policy.mode, mode);
    assert_int_equal(policy.nodes, nodes);
}

static void test_choice(void **state)
{
    expect((struct numa_facts){0x1, 0x1, false, 0}, NUMA_ONE_NODE, 0);
    expect((struct numa_facts){0x2, 0x3, false, 0}, NUMA_PREFERRED, 0x2);
    expect((struct numa_facts){0x5, 0xf, false, 0}, NUMA_INTERLEAVED, 0x5);
    expect((struct numa_facts){0x5, 0xf, true, 0}, NUMA_INHERITED, 0);
    /* The cpuset excludes some or all of the lcores' nodes. */
    expect((struct numa_facts){0x3, 0x2, false, 0}, NUMA_ONE_NODE, 0);
    expect((struct numa_facts){0x3, 0x6, false, 0}, NUMA_PREFERRED, 0x2);
    expect((struct numa_facts){0x1, 0x6, false, 0}, NUMA_INTERLEAVED, 0x6);
}

/* Returns the lowest allowed node as a set, or skips the test if the kernel has no policies. */
static uint64_t some_node(void)
{
    uint64_t allowed[16] = {0};
    if (syscall(SYS_get_mempolicy, NULL, allowed, 1024UL, NULL, (long)MPOL_F_MEMS_ALLOWED) != 0)
        skip();
    return allowed[0] & -allowed[0];
}

static int mode_at(const void *address)
{
    int mode = -1;
    assert_int_equal(syscall(SYS_get_mempolicy, &mode, NULL, 0UL, address, (long)MPOL_F_ADDR), 0);
    return mode;
}

static void test_the_keyspace_follows_the_policy(void **state)
{
    static const struct object_ops *const no_types[OBJ_TYPES];
    char text[NUMA_POLICY_TEXT_SIZE];
    numa_policy_set((struct numa_policy){.mode = NUMA_INTERLEAVED, .nodes = some_node()});
    assert_non_null(strstr(numa_policy_describe(text), "interleaved over NUMA nodes "));
    assert_false(numa_policy_follows_first_touch());
    struct keyspace *k = keyspace_new(no_types, 1);
    assert_non_null(k);
    assert_int_equal(mode_at(k->reads), MPOL_INTERLEAVE);
    assert_int_equal(mode_at(k->writes), MPOL_INTERLEAVE);
    keyspace_free(k);
#ifndef SW_SANITIZE
    numa_policy_set((struct numa_policy){.mode = NUMA_PREFERRED, .nodes = some_node()});
    ks_mem_attach(0);
    void *value = ks_mem_alloc(4 * HUGE_PAGE);
    assert_int_equal(mode_at(value), MPOL_PREFERRED);
    ks_mem_free(value, 4 * HUGE_PAGE);
#endif
}

/* Memory policies and seccomp filters belong to a thread. Returns the result of run. */
static void *in_thread(void *(*run)(void *arg), void *arg)
{
    pthread_t thread;
    void *result;
    assert_int_equal(pthread_create(&thread, NULL, run, arg), 0);
    assert_int_equal(pthread_join(thread, &result), 0);
    return result;
}

static void *probe_under_numactl(void *arg)
{
    struct numa_policy *policy = arg;
    if (syscall(SYS_set_mempolicy, (long)MPOL_BIND, &policy->nodes, 65UL) != 0)
        return NULL;
    struct numa_facts facts = numa_policy_probe();
    *policy = numa_policy_choose(&facts);
    return policy;
}

static void test_an_inherited_policy_is_kept(void **state)
{
    struct numa_policy policy = {.nodes = some_node()};
    assert_non_null(in_thread(probe_under_numactl, &policy));
    assert_int_equal(policy.mode, NUMA_INHERITED);
}

static void *set_in_a_container(void *arg)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_mbind, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_get_mempolicy, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog filter = {.len = count_of(code), .filter = code};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0 ||
        prctl(PR_SET_SECCOMP, (long)SECCOMP_MODE_FILTER, &filter) != 0)
        return NULL;
    struct numa_facts facts = numa_policy_probe();
    *(struct numa_policy *)arg = numa_policy_choose(&facts);
    numa_policy_set((struct numa_policy){.mode = NUMA_PREFERRED, .nodes = 1});
    return arg;
}

static void test_a_refusal_is_reported(void **state)
{
    char text[NUMA_POLICY_TEXT_SIZE];
    struct numa_policy probed = {0};
    if (in_thread(set_in_a_container, &probed) == NULL)
        skip();
    assert_int_equal(probed.mode, NUMA_REFUSED);
    assert_non_null(strstr(numa_policy_describe(text), "can be set: Operation not permitted"));
    assert_true(numa_policy_follows_first_touch());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_choice),
        cmocka_unit_test(test_the_keyspace_follows_the_policy),
        cmocka_unit_test(test_an_inherited_policy_is_kept),
        cmocka_unit_test(test_a_refusal_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
