#include "scripted.h"
#include <stdio.h>
#include <string.h>
#include "check.h"

/* ARGV holds each command as its argument count followed by the arguments. After each command the
 * script may loop (%u) long enough to yield. */
#define BODY                                                              \
    "local r, at = {}, 1 while ARGV[at] do local n = tonumber(ARGV[at]) " \
    "r[table.getn(r) + 1] = redis.pcall(unpack(ARGV, at + 1, at + n)) "   \
    "at = at + n + 1 for i = 1, %u do end end return r"
#define LOOPS(number) ((number) % 4 ? 0u : 20000u)
#define TEXT_SIZE 512

static void library_load_send(struct lane *l, unsigned number)
{
    char line[TEXT_SIZE];
    snprintf(line, sizeof(line),
             "FUNCTION LOAD REPLACE \"#!lua name=lib\\n-- %u\\n"
             "redis.register_function('f', function(KEYS, ARGV) " BODY " end)\"\r\n",
             number, LOOPS(number));
    lane_say_line(l, line);
}

static void take_library(struct lane *l)
{
    CHECK(strcmp(lane_reply(l), "$lib\n") == 0);
}

void scripted_load(struct lane *l)
{
    library_load_send(l, 0);
    lane_ask(l);
    take_library(l);
}

void scripted_send(struct lane *l, const struct operation *o)
{
    struct command_words commands[OPERATION_COMMANDS_MAX];
    const char *words[3 + OPERATION_COMMANDS_MAX * (COMMAND_KEYS_MAX + 1 + COMMAND_WORDS_MAX)];
    char text[TEXT_SIZE], key_count[8], counts[OPERATION_COMMANDS_MAX][8];
    unsigned n = 3;
    if (o->loads)
        library_load_send(l, o->script);
    snprintf(text, sizeof(text), "-- %u\n" BODY, o->script, LOOPS(o->script));
    words[0] = o->function ? "FCALL" : "EVAL";
    words[1] = o->function ? "f" : text;
    words[2] = key_count;
    for (unsigned i = 0; i < o->command_count; i++) {
        lane_words(l, &o->commands[i], &commands[i]);
        for (unsigned k = 0; k < o->commands[i].key_count && !(o->hides_keys && n > 3); k++)
            words[n++] = commands[i].names[k];
    }
    snprintf(key_count, sizeof(key_count), "%u", n - 3);
    for (unsigned i = 0; i < o->command_count; i++) {
        snprintf(counts[i], sizeof(counts[i]), "%u", commands[i].count);
        words[n++] = counts[i];
        memcpy(&words[n], commands[i].words, commands[i].count * sizeof(*words));
        n += commands[i].count;
    }
    lane_say_words(l, words, n);
}

void scripted_take(struct lane *l, const struct operation *o)
{
    if (o->loads)
        take_library(l);
}
