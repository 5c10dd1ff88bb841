#include "history.h"
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "check.h"

#define LINE_SIZE 400
#define LOG_LINES_SHOWN 40
#define TRAFFIC_LINES_SHOWN 40

enum kind { STEP, LOG, TRAFFIC };

struct line {
    uint64_t time_ns;
    enum kind kind;
    char *text;
};

struct outcome *outcome;
enum verbosity verbosity;
const char *export_directory;

static struct text lines; /* struct line */
static size_t episode_start;
static char subject[64];

static const struct {
    const char *name, *pattern;
} situations[] = {
#include "situations.def"
};
static_assert(count_of(situations) <= SITUATIONS_MAX, "raise SITUATIONS_MAX");

const char *situation_name(unsigned index)
{
    return index < count_of(situations) ? situations[index].name : NULL;
}

void situation_note(const char *text)
{
    for (size_t i = 0; i < count_of(situations); i++)
        outcome->reached[i] += strstr(text, situations[i].pattern) != NULL;
}

static void line_print(const struct line *line)
{
    printf("%10.6f %s%s\n", (double)line->time_ns / SECONDS, line->kind == STEP ? "== " : "   ",
           line->text);
}

static void record(enum kind kind, const char *format, va_list args)
{
    char text[LINE_SIZE];
    vsnprintf(text, sizeof(text), format, args);
    struct line line = {now_ns, kind, strdup(text)};
    text_append(&lines, (char *)&line, sizeof(line));
    if (kind != TRAFFIC)
        situation_note(text);
    if (verbosity == EVERYTHING)
        line_print(&line);
}

#define RECORDER(name, kind)           \
    void name(const char *format, ...) \
    {                                  \
        va_list args;                  \
        va_start(args, format);        \
        record(kind, format, args);    \
        va_end(args);                  \
    }
RECORDER(note, STEP)
RECORDER(note_traffic, TRAFFIC)
RECORDER(note_log, LOG)

void failure_subject(const char *key)
{
    snprintf(subject, sizeof(subject), "%s", key);
}

void history_episode_begin(void)
{
    episode_start = lines.len / sizeof(struct line);
}

static void history_print(void)
{
    struct line *all = (struct line *)lines.data;
    size_t count = lines.len / sizeof(*all), left[] = {count, LOG_LINES_SHOWN, TRAFFIC_LINES_SHOWN};
    const char *later_log = "";
    for (size_t i = count; i-- > 0;) {
        bool related = all[i].kind != TRAFFIC ? i >= episode_start
                                              : subject[0] != '\0' && strstr(all[i].text, subject);
        if (all[i].kind == LOG) {
            related &= strcmp(all[i].text, later_log) != 0;
            later_log = all[i].text;
        }
        if (related && left[all[i].kind] > 0)
            left[all[i].kind]--;
        else
            all[i].text = NULL;
    }
    for (size_t i = 0; i < count; i++)
        if (all[i].text != NULL)
            line_print(&all[i]);
}

void fail(const char *kind, const char *format, ...)
{
    char path[4096];
    va_list args;
    snprintf(outcome->failure, sizeof(outcome->failure), "%s", kind);
    va_start(args, format);
    vsnprintf(outcome->details, sizeof(outcome->details), format, args);
    va_end(args);
    outcome->simulated_ns = now_ns;
    outcome->trace_hash = trace_hash;
    if (verbosity == FAILURE_ONLY)
        history_print();
    if (verbosity != SILENT) {
        printf("%10.6f FAILED: %s: ", (double)now_ns / SECONDS, kind);
        va_start(args, format);
        vprintf(format, args);
        va_end(args);
        puts("");
    }
    if (export_directory != NULL && mkdir(export_directory, 0755) != 0 && errno != EEXIST)
        perror(export_directory);
    for (unsigned i = 0; export_directory != NULL && i < HOSTS_MAX; i++) {
        snprintf(path, sizeof(path), "%s/%s", export_directory, hosts[i].ip);
        disk_export(hosts[i].disk, path);
    }
    fflush(stdout);
    _exit(EXIT_FAILURE);
}
