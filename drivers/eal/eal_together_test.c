/* Nodes that start at the same moment on a machine with hugepages for some of them. It changes how
 * many the machine has, so it runs only in the virtual machine of scripts/vm. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "eal.h"

#define PAGES "/sys/kernel/mm/hugepages/hugepages-2048kB/"
#define FREE 90 /* enough for one or two */
#define NODES 6

static unsigned pages_read(const char *name)
{
    unsigned count;
    FILE *file = fopen(name, "r");
    CHECK(file && fscanf(file, "%u", &count) == 1);
    fclose(file);
    return count;
}

static void pages_set(unsigned count)
{
    FILE *file = fopen(PAGES "nr_hugepages", "w");
    CHECK(file);
    fprintf(file, "%u", count);
    CHECK(fclose(file) == 0);
}

/* 'h' with hugepages, 's' with small pages, 'l' refused for a limit, 'f' another failure. */
static char node_start(int hugepages, bool capture)
{
    static struct eal eal;
    const struct eal_options options = {.nic = "tap:sw0",
                                        .lcores = "1",
                                        .hugepages = hugepages,
                                        .packet_buffers = 16384,
                                        .mtu = 1500,
                                        .capture_secondary = capture,
                                        .file_prefix = ""};
    char err[EAL_ERROR_SIZE];
    if (eal_start(&options, &eal, err))
        return eal.hugepages ? 'h' : 's';
    fprintf(stderr, "%s\n", err);
    return strstr(err, "enough pages are free") == NULL ? 'f' : 'l';
}

/* As containers are: with a sysfs and a procfs of its own. */
static void namespace_enter(void)
{
    CHECK(unshare(CLONE_NEWNET | CLONE_NEWNS) == 0);
    CHECK(mount("", "/", NULL, MS_SLAVE | MS_REC, NULL) == 0);
    CHECK(mount("none", "/sys", "sysfs", 0, NULL) == 0);
    CHECK(mount("none", "/proc", "proc", 0, NULL) == 0);
}

/* Stays until it may go. */
static void node_run(int say, int begin, int go)
{
    char byte;
    namespace_enter();
    (void)!read(begin, &byte, 1);
    char how = node_start(HUGEPAGES_AUTO, false);
    (void)!write(say, &how, 1);
    (void)!read(go, &byte, 1);
    _exit(0);
}

static void test_together(void **state)
{
    int say[2], begin[2], go[2];
    unsigned before = pages_read(PAGES "nr_hugepages"), with_hugepages = 0, started = 0;
    pages_set(before - pages_read(PAGES "free_hugepages") + FREE);
    CHECK(pipe(say) == 0 && pipe(begin) == 0 && pipe(go) == 0);
    for (int i = 0; i < NODES; i++) {
        if (fork() == 0) {
            close(begin[1]);
            close(go[1]);
            node_run(say[1], begin[0], go[0]);
        }
    }
    close(begin[1]);
    for (int i = 0; i < NODES; i++) {
        char how;
        assert_int_equal(read(say[0], &how, 1), 1);
        started += how != 'f';
        with_hugepages += how == 'h';
    }
    close(go[1]);
    while (wait(NULL) > 0)
        ;
    pages_set(before);
    assert_int_equal(started, NODES);
    assert_in_range(with_hugepages, 1, NODES - 1);
}

/* A limit on files holds for hugepages, too, and is there where a container's cannot be made. */
static char limited_start(int hugepages)
{
    int code;
    if (fork() == 0) {
        const struct rlimit megabyte = {1 << 20, 1 << 20};
        signal(SIGXFSZ, SIG_IGN);
        CHECK(setrlimit(RLIMIT_FSIZE, &megabyte) == 0);
        _exit(node_start(hugepages, false));
    }
    CHECK(wait(&code) > 0);
    return (char)WEXITSTATUS(code);
}

static void test_free_but_not_given(void **state)
{
    unsigned before = pages_read(PAGES "nr_hugepages");
    pages_set(before - pages_read(PAGES "free_hugepages") + 4 * FREE); /* somebody may take some */
    char without = limited_start(HUGEPAGES_AUTO), refused = limited_start(HUGEPAGES_YES);
    pages_set(before);
    assert_int_equal(without, 's');
    assert_int_equal(refused, 'l');
}

/* Its pages are in files, which stay when it is killed. The next one starts all the same. */
static void test_pages_of_killed_nodes(void **state)
{
    char folder[] = "/tmp/slotwire-pages-XXXXXX";
    unsigned before = pages_read(PAGES "nr_hugepages");
    int code = -1;
    assert_non_null(mkdtemp(folder));
    pages_set(before - pages_read(PAGES "free_hugepages") + FREE);
    if (fork() == 0) {
        namespace_enter();
        CHECK(mount("none", folder, "hugetlbfs", 0, "pagesize=2M") == 0);
        for (int i = 0; i < 3; i++) {
            if (fork() == 0)
                _exit(node_start(HUGEPAGES_YES, true));
            CHECK(wait(&code) > 0);
            if (WEXITSTATUS(code) != 'h')
                break;
        }
        _exit(WEXITSTATUS(code));
    }
    assert_true(wait(&code) > 0);
    pages_set(before);
    rmdir(folder);
    assert_int_equal(WEXITSTATUS(code), 'h');
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_together),
                                       cmocka_unit_test(test_free_but_not_given),
                                       cmocka_unit_test(test_pages_of_killed_nodes)};
    if (getenv("SLOTWIRE_IN_VM") == NULL) {
        puts("skipped: this test changes nr_hugepages, so it runs only under scripts/vm");
        return 77;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
