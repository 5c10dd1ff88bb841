/* State shared by the request generators (workload.c) and the reply checks (workload_replies.c). */
#pragma once
#include "rng.h"
#include "workload.h"
#include "zipf_ranks.h"

#define VALUE_MAX 16384
#define VALUE_VARIANTS 4096
#define SCRIPT_SHA "da8455f0535fd532821b3713a4eccd80fc4b8457"

enum reply_kind {
    REPLY_OK,
    REPLY_INTEGER, /* equal to count */
    REPLY_COUNTER, /* any positive integer */
    REPLY_VALUE,   /* the value of key */
    REPLY_CACHED,  /* the value of key, or nil */
    REPLY_VALUES,  /* an array of count values */
    REPLY_HASH,    /* count fields with their values, in any order */
    REPLY_SHA,     /* the SHA-1 of the script */
    REPLY_SCORE,   /* equal to count, which is one digit */
    REPLY_MEMBERS, /* an array of count members */
    REPLY_STREAM_ID,
    REPLY_SUBSCRIBED,
    REPLY_MESSAGE, /* the value of key, on the channel that is named like the key */
};

struct expected {
    enum reply_kind kind;
    uint32_t key, count;
};

struct connection {
    uint32_t id;     /* unique among all parts */
    uint32_t filled; /* requests of the fill */
    uint32_t step;   /* requests of the run */
    uint32_t sent, answered, misses;
    struct expected expected[WORKLOAD_PIPELINE_MAX];
    uint32_t missed[WORKLOAD_PIPELINE_MAX]; /* keys to store in the next turn */
};

struct workload {
    const struct definition *definition;
    struct workload_options options;
    uint32_t all_connections; /* of all parts */
    bool sharded;             /* the workload uses SSUBSCRIBE and SPUBLISH */
    enum workload_phase phase;
    struct rng rng;
    struct zipf_ranks zipf;
    uint8_t *out; /* write position during workload_write() */
    struct workload_counts counts;
    char error[160];
    uint16_t sizes[VALUE_VARIANTS];
    uint8_t letters[VALUE_VARIANTS + VALUE_MAX];
    struct connection connections[];
};

/* A key always has the same value, so a reply can be verified regardless of the order of writes. */
static inline uint32_t value_variant(uint32_t key)
{
    return key * 2654435761u >> 20;
}

static inline uint32_t value_size(const struct workload *w, uint32_t key)
{
    return w->sizes[value_variant(key)];
}

static inline const uint8_t *value_bytes(const struct workload *w, uint32_t key)
{
    return w->letters + value_variant(key);
}

/* Writes a RESP line such as "$32\r\n" and returns its end. */
static inline uint8_t *line_write(uint8_t *to, char type, uint32_t number)
{
    *to++ = (uint8_t)type;
    for (uint32_t rest = number; rest >= 10; rest /= 10)
        to++;
    uint8_t *digit = to++;
    do
        *digit-- = (uint8_t)('0' + number % 10);
    while ((number /= 10) > 0);
    *to++ = '\r';
    *to++ = '\n';
    return to;
}
