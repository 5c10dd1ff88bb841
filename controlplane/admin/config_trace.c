#include "config_trace.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "reserve.h"

struct origin {
    char *file; /* NULL: not set by a file */
    int line;
    char *value; /* of directives that somebody may mean to give twice; NULL: not set */
};

struct config_trace {
    struct origin *origins; /* by index of the directive */
    struct origin *users;   /* lines of user, of which there may be many, in order */
    unsigned user_count;
    char **notes;
    int note_count;
    int notes_dropped;
};

struct config_trace *config_trace_new(void)
{
    struct config_trace *trace = must_calloc(1, sizeof(*trace));
    trace->origins = must_calloc((size_t)config_option_count(), sizeof(*trace->origins));
    trace->notes = must_calloc(CONFIG_NOTES_MAX, sizeof(*trace->notes));
    return trace;
}

void config_trace_free(struct config_trace *trace)
{
    if (!trace)
        return;
    for (int i = 0; i < config_option_count(); i++) {
        free(trace->origins[i].file);
        free(trace->origins[i].value);
    }
    for (int i = 0; i < trace->note_count; i++)
        free(trace->notes[i]);
    for (unsigned i = 0; i < trace->user_count; i++)
        free(trace->users[i].file);
    free(trace->users);
    free(trace->origins);
    free(trace->notes);
    free(trace);
}

static void user_set(struct config_trace *trace, const char *file, int line)
{
    trace->users = must_realloc(trace->users, (trace->user_count + 1) * sizeof(*trace->users));
    trace->users[trace->user_count++] =
        (struct origin){file ? must_strdup(file) : NULL, line, NULL};
}

static bool has_word(const char *text, const char *word, size_t len)
{
    while (*text) {
        size_t one = strcspn(text, " ");
        if (one == len && memcmp(text, word, len) == 0)
            return true;
        text += one + strspn(text + one, " ");
    }
    return false;
}

/* Something of before has gone, and not because the directive was emptied. */
static bool value_drops(const char *before, const char *now)
{
    while (*before && *now) {
        size_t len = strcspn(before, " ");
        if (len > 0 && !has_word(now, before, len))
            return true;
        before += len + strspn(before + len, " ");
    }
    return false;
}

/* An included file, or the command line, overrides on purpose. */
static bool same_file(const char *a, const char *b)
{
    return a && b ? strcmp(a, b) == 0 : a == b;
}

static void note_twice(struct config_trace *trace, int index, const struct origin *before,
                       const struct origin *now)
{
    char text[CONFIG_PLACE_SIZE * 2], at[32] = "", place[CONFIG_PLACE_SIZE] = "command line";
    const char *name = config_option_name(index);
    if (!before->value || !same_file(before->file, now->file) ||
        !value_drops(before->value, now->value))
        return;
    if (now->file) {
        snprintf(place, sizeof(place), "%.400s, line %d", now->file, now->line);
        snprintf(at, sizeof(at), " in line %d", before->line);
    }
    snprintf(text, sizeof(text), "WARNING: %s: %s %.150s overrides %s %.150s%s; %s", place, name,
             now->value, name, before->value, at, config_option_more(index));
    config_trace_note(trace, text);
}

void config_trace_set(struct config_trace *trace, const struct config *config, struct slice name,
                      const char *file, int line)
{
    if (trace && slice_equal_word(name, "user"))
        user_set(trace, file, line);
    int index = config_option_find(name);
    if (!trace || index < 0)
        return;
    struct origin before = trace->origins[index];
    struct origin *now = &trace->origins[index];
    *now = (struct origin){file ? must_strdup(file) : NULL, line, NULL};
    if (config_option_more(index)) {
        now->value = config_option_print(config, index);
        note_twice(trace, index, &before, now);
    }
    free(before.file);
    free(before.value);
}

void config_trace_note(struct config_trace *trace, const char *text)
{
    if (!trace)
        return;
    if (trace->note_count == CONFIG_NOTES_MAX)
        trace->notes_dropped++;
    else
        trace->notes[trace->note_count++] = must_strdup(text);
}

void config_trace_notes(const struct config_trace *trace, void (*tell)(const char *note))
{
    char more[64];
    for (int i = 0; i < trace->note_count; i++)
        tell(trace->notes[i]);
    if (trace->notes_dropped == 0)
        return;
    snprintf(more, sizeof(more), "... and %d more configuration notes", trace->notes_dropped);
    tell(more);
}

static size_t word_length(const char *at)
{
    size_t len = 0;
    while ((at[len] >= 'a' && at[len] <= 'z') || (at[len] >= '0' && at[len] <= '9') ||
           at[len] == '-')
        len++;
    return len;
}

/* Of the directive that text speaks of first; NULL: of none. "user:3:" is the third line of user.
 */
static const struct origin *origin_of(const struct config_trace *trace, const char *text)
{
    unsigned user;
    if (sscanf(text, "user:%u:", &user) == 1 && user - 1 < trace->user_count)
        return &trace->users[user - 1];
    for (size_t len; *text; text += len ? len : 1) {
        len = word_length(text);
        int index = config_option_find(slice_from(text, len));
        if (index >= 0 && trace->origins[index].file)
            return &trace->origins[index];
    }
    return NULL;
}

const char *config_trace_place(const struct config_trace *trace, const char *text,
                               char place[CONFIG_PLACE_SIZE])
{
    const struct origin *origin = origin_of(trace, text);
    place[0] = '\0';
    if (origin && origin->file)
        snprintf(place, CONFIG_PLACE_SIZE, "%.400s, line %d: ", origin->file, origin->line);
    return place;
}
