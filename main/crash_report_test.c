#include "crash_report.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "log.h"
#include "test_folder.h"
#include "version.h"

static struct test_folder directory;

static int set_up(void **state)
{
    test_folder_make(&directory);
    return 0;
}

static int tear_down(void **state)
{
    test_folder_remove(&directory);
    return 0;
}

static void set(struct config *config, const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    CHECK(config_set(config, slice_str(name), &word, 1, true, err));
}

static __attribute__((noinline)) void crash_here(int how)
{
    volatile char *page = mmap(NULL, 4096, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (how == SIGSEGV)
        *page = 1;
    CHECK(how != SIGABRT);
    kill(getpid(), how == 0 ? SIGSEGV : how);
    while (true)
        pause();
}

static void (*handler_before)(int signal) = SIG_DFL;

static void abort_as_sanitizers_do(int signal)
{
    abort();
}

/* Crashes a child process and returns its log. `how` is the signal that the child causes, or 0 for
 * a SIGSEGV sent with kill(). */
static char *report_of(int how, int ends_by)
{
    pid_t child = fork();
    if (child == 0) {
        const struct rlimit none = {0};
        struct config *config = config_new();
        setrlimit(RLIMIT_CORE, &none);
        /* cmocka and AddressSanitizer install their own handlers. */
        signal(SIGSEGV, handler_before);
        alarm(60); /* a hung child dies from SIGALRM */
        signal(SIGABRT, SIG_DFL);
        (void)!freopen("/dev/null", "w", stderr);
        CHECK(log_open(test_path(&directory, "log"), LOG_LEVEL_NOTICE));
        set(config, "requirepass", "hush-hush");
        set(config, "timeout", "7");
        config->version = 1;
        crash_report_begin();
        crash_report_configuration(config);
        crash_here(how);
    }
    int status;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status));
    assert_int_equal(WTERMSIG(status), ends_by);
    return test_file_read(test_path(&directory, "log"));
}

static void expect_parts(const char *report)
{
    static const char *const parts[] = {"BUG REPORT START",
                                        "slotwire " SLOTWIRE_VERSION " crashed by signal",
                                        "stack trace",
                                        "crash_here",
                                        "configuration",
                                        "timeout 7\n",
                                        "requirepass (not shown)\n",
                                        "BUG REPORT END"};
    for (size_t i = 0; i < count_of(parts); i++) {
        if (strstr(report, parts[i]) == NULL)
            fail_msg("%s is missing in:\n%s", parts[i], report);
    }
    assert_null(strstr(report, "hush"));
    assert_null(strstr(strstr(report, "BUG REPORT START") + 1, "BUG REPORT START"));
}

static void test_a_bad_address(void **state)
{
    char *report = report_of(SIGSEGV, SIGSEGV);
    expect_parts(report);
    assert_non_null(strstr(report, "at address 0x"));
    free(report);
}

static void test_a_signal_that_was_sent(void **state)
{
    char *report = report_of(0, SIGSEGV);
    expect_parts(report);
    free(report);
}

/* AddressSanitizer's handler runs after ours and aborts. That must not block as a second crash. */
static void test_a_handler_that_was_there_aborts(void **state)
{
    handler_before = abort_as_sanitizers_do;
    char *report = report_of(SIGSEGV, SIGABRT);
    handler_before = SIG_DFL;
    expect_parts(report);
    free(report);
}

static void test_a_failed_check(void **state)
{
    char *report = report_of(SIGABRT, SIGABRT);
    expect_parts(report);
    assert_non_null(strstr(report, "check failed: how != SIGABRT"));
    free(report);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_bad_address, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_signal_that_was_sent, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_handler_that_was_there_aborts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_failed_check, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("crash_report", tests, NULL, NULL);
}
