#include "tool_terminal.h"
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#define BAR_WIDTH 20
#define LINE_INTERVAL_MS 10000
#define ERROR_LINE_SIZE 4096
#define ERASE_LINE "\r\033[K"

static volatile sig_atomic_t interrupted;
static bool bar_is_shown, muted, has_timestamps;
static struct text *collected_errors;
static uint64_t last_line_ms;

static void bar_erase(void)
{
    if (bar_is_shown)
        fputs(ERASE_LINE, stdout);
    bar_is_shown = false;
    fflush(stdout);
}

bool tool_mute(bool mutes)
{
    bool was_muted = muted;
    muted = mutes;
    return was_muted;
}

void tool_errors_collect(struct text *errors)
{
    collected_errors = errors;
}

void tool_timestamps_enable(void)
{
    has_timestamps = true;
}

static void line_begin(FILE *stream)
{
    char stamp[32];
    struct tm utc;
    bar_erase();
    time_t now = has_timestamps ? time(NULL) : 0;
    if (now != 0 && gmtime_r(&now, &utc) && strftime(stamp, sizeof(stamp), "%FT%TZ ", &utc) > 0)
        fputs(stamp, stream);
}

void tool_print(const char *format, ...)
{
    va_list args;
    if (muted)
        return;
    line_begin(stdout);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    putchar('\n');
    fflush(stdout);
    last_line_ms = tool_now_ms();
}

void tool_error(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (collected_errors) {
        char line[ERROR_LINE_SIZE];
        vsnprintf(line, sizeof(line), format, args);
        text_printf(collected_errors, "%s\n", line);
    } else if (!muted) {
        line_begin(stderr);
        fputs("slotwire: ", stderr);
        vfprintf(stderr, format, args);
        fputc('\n', stderr);
    }
    va_end(args);
}

/* Returns 0 if standard output cannot show a bar. */
static int terminal_columns(void)
{
    struct winsize size;
    const char *term = getenv("TERM");
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || (term && strcmp(term, "dumb") == 0))
        return 0;
    return size.ws_col > 0 ? size.ws_col : 80;
}

void tool_progress(unsigned done, unsigned total, const char *detail, bool milestone)
{
    char line[256], bar[BAR_WIDTH + 1] = "";
    unsigned percent = 100 * done / total;
    int columns = terminal_columns();
    if (columns == 0 || muted) {
        if (milestone || tool_now_ms() - last_line_ms >= LINE_INTERVAL_MS)
            tool_print("%3u%% %u/%u slots  %s", percent, done, total, detail);
        return;
    }
    for (unsigned i = 0; i < BAR_WIDTH; i++)
        bar[i] = i < BAR_WIDTH * done / total ? '#' : '.';
    snprintf(line, sizeof(line), "[%s] %3u%% %u/%u slots  %.160s", bar, percent, done, total,
             detail);
    /* A line that wraps cannot be redrawn. */
    printf(ERASE_LINE "%.*s", columns - 1, line);
    fflush(stdout);
    bar_is_shown = true;
}

static bool confirm(const char *question)
{
    char answer[16];
    fprintf(stderr, "%s [y/N] ", question);
    if (!fgets(answer, sizeof(answer), stdin))
        return false;
    return strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0;
}

enum tool_outcome tool_consent(bool yes, const char *question, const char *action)
{
    if (yes)
        return TOOL_DONE;
    if (isatty(STDIN_FILENO))
        return confirm(question) ? TOOL_DONE : TOOL_STOPPED;
    tool_error("Standard input is not a terminal: pass --yes to %s", action);
    return TOOL_MISUSED;
}

static void on_signal(int number)
{
    interrupted = 1;
}

void tool_catch_signals(void)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    struct sigaction old, action = {.sa_handler = on_signal, .sa_flags = SA_RESETHAND | SA_RESTART};
    /* An ignored signal stays ignored, for nohup. */
    for (size_t i = 0; i < sizeof(numbers) / sizeof(*numbers); i++)
        if (sigaction(numbers[i], NULL, &old) == 0 && old.sa_handler != SIG_IGN)
            sigaction(numbers[i], &action, NULL);
}

bool tool_interrupted(void)
{
    return interrupted;
}

uint64_t tool_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

void tool_sleep_ms(unsigned ms)
{
    (void)poll(NULL, 0, (int)ms);
}
