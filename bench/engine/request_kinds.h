/* The request kinds that a benchmark's options select: every combination of mix, key distribution
 * and pipeline depth. The mix varies fastest, then the distribution. */
#pragma once
#include "requests.h"

#define REQUEST_MIXES_MAX 8
#define REQUEST_PIPELINES_MAX 8
#define REQUEST_PIPELINE_MAX 64

struct request_mix {
    char name[16];
    enum request_kind kind;
    unsigned sets_percent; /* percentage of SETs; the rest are of `kind` */
};

struct request_kinds {
    struct request_mix mixes[REQUEST_MIXES_MAX];
    unsigned mix_count;
    enum keys_order orders[2];
    unsigned order_count;
    unsigned pipelines[REQUEST_PIPELINES_MAX];
    unsigned pipeline_count;
};

/* Parse lists such as "get,set,90:10", "uniform,zipf" and "1,16", modifying the list. They return
 * false if it is empty or, with a message on stderr, invalid. */
bool request_mixes_parse(struct request_kinds *k, char *list);
bool request_orders_parse(struct request_kinds *k, char *list);
bool request_pipelines_parse(struct request_kinds *k, char *list);

/* Calls the parser for option letter 'm', 'o' or 'p'. Returns false silently for other letters. */
bool request_kinds_take(struct request_kinds *k, int letter, char *list);
/* Parses a positive integer. Returns false, with a message on stderr, if it is invalid. */
bool request_number_parse(const char *text, unsigned *number);

unsigned request_kinds_count(const struct request_kinds *k);
struct requests_plan request_kinds_plan(const struct request_kinds *k, unsigned number);
/* A kind's name, such as "90:10_zipf". */
#define REQUEST_KIND_NAME_SIZE 32
void request_kinds_name(const struct request_kinds *k, unsigned number,
                        char name[REQUEST_KIND_NAME_SIZE]);
