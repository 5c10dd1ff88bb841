/* What the clients of a benchmark ask: ready requests of one length each, in which only the key's
 * letters differ, several to a segment. Pure; one owner. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include "check.h"

#define REQUESTS_SEGMENT_BYTES 1448 /* of an MTU of 1500, beside the headers */

enum request_kind {
    REQUEST_GET,
    REQUEST_SET,
    REQUEST_SET_EX, /* with a time to live, as caches do it */
    REQUEST_PING,
    REQUEST_EVALSHA, /* a GET by a script */
    REQUEST_LIMITER, /* a rate limiter: INCR, and EXPIRE at the first */
    REQUEST_EVALSHA_LOAD,
    REQUEST_LIMITER_LOAD,
};

enum keys_order {
    KEYS_UNIFORM,
    KEYS_ZIPF, /* the n-th most frequent key in proportion to n^-0.99 */
    KEYS_ALL,  /* one after the other */
};

struct requests_plan {
    enum request_kind kind;
    unsigned sets_percent; /* so many of the requests are SETs instead, at random */
    enum keys_order order;
    uint32_t first_key, key_step; /* of KEYS_ALL: several clients share the keys */
    unsigned pipeline;            /* requests that a client sends before it waits for replies */
};

/* One request as it is sent; its key's letters are filled in later. */
struct request {
    uint8_t bytes[REQUESTS_SEGMENT_BYTES];
    uint32_t len;
    uint32_t letters_at;  /* 0: it has no key */
    uint32_t reply_bytes; /* to one of them */
    char reply[4];        /* what that begins with */
};

/* Of the rejection-inversion by Hoermann and Derflinger, 1996. */
struct zipf {
    double first, last; /* the integral's values between which a number is drawn */
    double close;       /* a guess so near to the point drawn holds without another look */
};

struct requests {
    struct requests_plan plan;
    uint32_t keys;
    uint32_t value_bytes;
    uint32_t next_key;
    unsigned per_segment; /* requests at most */
    uint64_t random;
    struct zipf zipf;
    struct request request, set;
    uint8_t segment[REQUESTS_SEGMENT_BYTES]; /* per_segment of ask: what most segments begin as */
};

/* False: one such request does not fit a segment. */
bool requests_init(struct requests *r, uint32_t keys, uint32_t value_bytes, uint64_t seed);
bool requests_plan(struct requests *r, const struct requests_plan *plan);
uint32_t requests_zipf_key(struct requests *r);

/* Knuth's linear congruential generator; its upper half is good enough, and it is quick. */
static inline uint64_t requests_random(struct requests *r)
{
    r->random = r->random * 6364136223846793005 + 1442695040888963407;
    return r->random >> 32;
}

static inline uint32_t requests_next_key(struct requests *r)
{
    if (r->plan.order == KEYS_UNIFORM)
        return (uint32_t)(requests_random(r) * r->keys >> 32);
    if (r->plan.order == KEYS_ZIPF)
        return requests_zipf_key(r);
    uint32_t key = r->next_key;
    r->next_key = r->keys - key > r->plan.key_step ? key + r->plan.key_step : r->plan.first_key;
    return key;
}

/* Eight letters from a to p, one for each four bits. */
static inline uint64_t requests_letters(uint32_t number)
{
    uint64_t x = number;
    x = (x << 16 | x) & 0x0000ffff0000ffff;
    x = (x << 8 | x) & 0x00ff00ff00ff00ff;
    x = (x << 4 | x) & 0x0f0f0f0f0f0f0f0f;
    return x + 0x6161616161616161;
}

struct requests_written {
    uint32_t bytes, reply_bytes;
};

/* The next count requests, at most per_segment. */
static inline struct requests_written requests_write(struct requests *r, uint8_t *to,
                                                     unsigned count)
{
    struct requests_written w = {0};
    bool mixed = r->plan.sets_percent > 0;
    if (!mixed)
        memcpy(to, r->segment, count * r->request.len);
    for (unsigned i = 0; i < count; i++) {
        const struct request *q = &r->request;
        if (mixed) {
            q = requests_random(r) * 100 >> 32 < r->plan.sets_percent ? &r->set : &r->request;
            memcpy(to + w.bytes, q->bytes, q->len);
        }
        if (likely_true(q->letters_at > 0)) {
            uint64_t letters = requests_letters(requests_next_key(r));
            memcpy(to + w.bytes + q->letters_at, &letters, sizeof(letters));
        }
        w.bytes += q->len;
        w.reply_bytes += q->reply_bytes;
    }
    return w;
}
