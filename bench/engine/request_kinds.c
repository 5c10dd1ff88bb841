#include "request_kinds.h"
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

static bool wrong(const char *what, const char *value)
{
    fprintf(stderr, "invalid %s: '%s'\n", what, value);
    return false;
}

/* Accepts digits only: strtoul() alone would read "1e6" as 1. */
bool request_number_parse(const char *text, unsigned *number)
{
    char *end;
    unsigned long value = strtoul(text, &end, 10);
    if (*text < '0' || *text > '9' || *end != '\0' || value == 0 || value > UINT_MAX)
        return wrong("number", text);
    *number = (unsigned)value;
    return true;
}

static bool mix_parse(const char *word, struct request_mix *mix)
{
    unsigned reads, sets;
    char end;
    *mix = (struct request_mix){.kind = REQUEST_GET};
    snprintf(mix->name, sizeof(mix->name), "%s", word);
    if (strcmp(word, "set") == 0)
        mix->kind = REQUEST_SET;
    else if (strcmp(word, "set-ex") == 0)
        mix->kind = REQUEST_SET_EX;
    else if (strcmp(word, "ping") == 0)
        mix->kind = REQUEST_PING;
    else if (sscanf(word, "%u:%u%c", &reads, &sets, &end) == 2 && reads <= 100 &&
             reads + sets == 100)
        mix->sets_percent = sets;
    else
        return strcmp(word, "get") == 0;
    return true;
}

bool request_mixes_parse(struct request_kinds *k, char *list)
{
    k->mix_count = 0;
    for (char *word = strtok(list, ","); word != NULL; word = strtok(NULL, ",")) {
        if (k->mix_count == REQUEST_MIXES_MAX || !mix_parse(word, &k->mixes[k->mix_count++]))
            return wrong("mix", word);
    }
    return k->mix_count > 0;
}

bool request_orders_parse(struct request_kinds *k, char *list)
{
    k->order_count = 0;
    for (char *word = strtok(list, ","); word != NULL; word = strtok(NULL, ",")) {
        bool zipf = strcmp(word, "zipf") == 0;
        if (k->order_count == count_of(k->orders) || (!zipf && strcmp(word, "uniform") != 0))
            return wrong("key order", word);
        k->orders[k->order_count++] = zipf ? KEYS_ZIPF : KEYS_UNIFORM;
    }
    return k->order_count > 0;
}

bool request_pipelines_parse(struct request_kinds *k, char *list)
{
    k->pipeline_count = 0;
    for (char *word = strtok(list, ","); word != NULL; word = strtok(NULL, ",")) {
        unsigned value;
        if (!request_number_parse(word, &value))
            return false;
        if (k->pipeline_count == REQUEST_PIPELINES_MAX || value > REQUEST_PIPELINE_MAX)
            return wrong("pipeline", word);
        k->pipelines[k->pipeline_count++] = value;
    }
    return k->pipeline_count > 0;
}

bool request_kinds_take(struct request_kinds *k, int letter, char *list)
{
    switch (letter) {
    case 'm':
        return request_mixes_parse(k, list);
    case 'o':
        return request_orders_parse(k, list);
    case 'p':
        return request_pipelines_parse(k, list);
    default:
        return false;
    }
}

unsigned request_kinds_count(const struct request_kinds *k)
{
    return k->mix_count * k->order_count * k->pipeline_count;
}

struct requests_plan request_kinds_plan(const struct request_kinds *k, unsigned number)
{
    const struct request_mix *mix = &k->mixes[number % k->mix_count];
    return (struct requests_plan){.kind = mix->kind,
                                  .sets_percent = mix->sets_percent,
                                  .order = k->orders[number / k->mix_count % k->order_count],
                                  .pipeline = k->pipelines[number / k->mix_count / k->order_count]};
}

void request_kinds_name(const struct request_kinds *k, unsigned number,
                        char name[REQUEST_KIND_NAME_SIZE])
{
    bool zipf = request_kinds_plan(k, number).order == KEYS_ZIPF;
    snprintf(name, REQUEST_KIND_NAME_SIZE, "%s%s", k->mixes[number % k->mix_count].name,
             zipf ? "_zipf" : "");
}
