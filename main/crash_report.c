#include "crash_report.h"
#include <execinfo.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include "check.h"
#include "check_failure.h"
#include "log.h"
#include "stack_symbols.h"
#include "version.h"

#define FRAMES_MAX 64
#define LINE_SIZE 1024
#define VALUE_SHOWN 200 /* bytes of a directive's value */
#define CONFIGURATION_SIZE 32768

static const int signals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT};
static struct sigaction before[count_of(signals)];

/* Double buffer: the signal handler reads one while the other is being written. */
static char configurations[2][CONFIGURATION_SIZE];
static _Atomic(int) configuration_shown;
static uint64_t configuration_version;

/* ---- preparation ---- */

static bool is_secret(int index)
{
    return (config_option_flags(index) & SECRET) != 0;
}

void crash_report_configuration(const struct config *config)
{
    if (config->version == configuration_version)
        return;
    configuration_version = config->version;
    int next = 1 - atomic_load_explicit(&configuration_shown, memory_order_relaxed);
    size_t len = 0;
    for (int i = 0; i < config_option_count(); i++) {
        if ((config_option_flags(i) & ALIAS) || config_option_is_default(config, i))
            continue;
        char *value = config_option_print_file(config, i);
        int added =
            snprintf(configurations[next] + len, CONFIGURATION_SIZE - len, "%s %.*s\n",
                     config_option_name(i), VALUE_SHOWN, is_secret(i) ? "(not shown)" : value);
        free(value);
        if (added < 0 || (size_t)added >= CONFIGURATION_SIZE - len)
            break;
        len += (size_t)added;
    }
    configurations[next][len] = '\0';
    atomic_store_explicit(&configuration_shown, next, memory_order_release);
}

/* ---- the signal handler ---- */

static void __attribute__((format(printf, 1, 2))) report(const char *format, ...)
{
    char line[LINE_SIZE];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    if (len > 0)
        log_raw(line, (size_t)len < sizeof(line) ? (size_t)len : sizeof(line) - 1);
}

static void report_cause(int signal, const siginfo_t *info)
{
    char thread[16] = "";
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    prctl(PR_GET_NAME, thread);
    report(
        "\n=== SLOTWIRE BUG REPORT START: cut and paste from here ===\n"
        "slotwire %s crashed by signal %d (SIG%s), pid %d, thread %s, at %lld seconds since 1970\n",
        SLOTWIRE_VERSION, signal, sigabbrev_np(signal), (int)getpid(), thread,
        (long long)now.tv_sec);
    report("built from commit %s%s\n", version_commit.hash, version_commit.dirty ? "-dirty" : "");
    if (info->si_code <= 0 && info->si_pid != getpid())
        report("sent by process %d of user %d\n", (int)info->si_pid, (int)info->si_uid);
    else if (info->si_code > 0)
        report("at address %p, code %d\n", info->si_addr, info->si_code);
    if (check_failure()[0] != '\0')
        report("%s\n", check_failure());
}

/* Restores all handlers, because the previous handler of this signal may raise another one. */
static void handlers_restore(void)
{
    for (size_t i = 0; i < count_of(signals); i++)
        sigaction(signals[i], &before[i], NULL);
}

static void on_crash(int signal, siginfo_t *info, void *context)
{
    static _Atomic(int) crashes;
    void *frames[FRAMES_MAX];
    /* If another thread is already reporting, wait until it terminates the process. */
    while (atomic_fetch_add(&crashes, 1) > 0)
        pause();
    report_cause(signal, info);
    report("\n------ stack trace ------\n");
    stack_symbols_write(frames, backtrace(frames, FRAMES_MAX), log_raw);
    report("\n------ non-default configuration ------\n");
    const char *text = configurations[atomic_load(&configuration_shown)];
    log_raw(text, strlen(text));
    report("=== SLOTWIRE BUG REPORT END ===\n");
    /* After this handler returns, a fault recurs by itself, and a signal that was sent is sent
     * again. The core dump then shows the original location. */
    handlers_restore();
    /* The kernel would ignore the signal for PID 1. abort() deals with that itself, by a fault. */
    if (info->si_code <= 0 && getpid() == 1 && info->si_pid != 1)
        _exit(128 + signal);
    if (info->si_code <= 0)
        syscall(SYS_tgkill, getpid(), syscall(SYS_gettid), signal);
}

void crash_report_begin(void)
{
    void *frame;
    (void)backtrace(&frame, 1); /* its first call loads a library */
    stack_symbols_begin();
    struct sigaction ours = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO};
    /* With these signals blocked, a fault inside the handler kills the process. */
    sigemptyset(&ours.sa_mask);
    for (size_t i = 0; i < count_of(signals); i++)
        sigaddset(&ours.sa_mask, signals[i]);
    for (size_t i = 0; i < count_of(signals); i++)
        sigaction(signals[i], &ours, &before[i]);
}
