/* Benchmark requests: fixed-length templates in which only the key's letters vary, packed several
 * to a segment. No I/O; one owning thread. */
#pragma once
#include <stdint.h>
#include <string.h>
#include "check.h"

#define REQUESTS_SEGMENT_BYTES 1448 /* payload at an MTU of 1500 */

enum request_kind {
    REQUEST_GET,
    REQUEST_SET,
    REQUEST_SET_EX, /* with a TTL, as caches use it */
    REQUEST_PING,
    REQUEST_EVALSHA, /* a GET by a script */
    REQUEST_LIMITER, /* a rate limiter: INCR, and EXPIRE on the first call */
    REQUEST_EVALSHA_LOAD,
    REQUEST_LIMITER_LOAD,
};

enum keys_order {
    KEYS_UNIFORM,
    KEYS_ZIPF, /* the n-th most popular key has a weight of n^-0.99 */
    KEYS_ALL,  /* sequential */
};

struct requests_plan {
    enum request_kind kind;
    unsigned sets_percent; /* random share of the requests that are SETs instead */
    enum keys_order order;
    uint32_t first_key, key_step; /* for KEYS_ALL, to divide the keys among lcores */
    unsigned pipeline;            /* requests that a client sends before it waits for replies */
};

/* A request template; the key's letters are filled in when it is sent. */
struct request {
    uint8_t bytes[REQUESTS_SEGMENT_BYTES];
    uint32_t len;
    uint32_t letters_at;  /* 0 if it has no key */
    uint32_t reply_bytes; /* length of the expected reply */
    char reply[4];        /* first bytes of the expected reply */
};

/* State for rejection-inversion sampling (Hoermann and Derflinger, 1996). */
struct zipf {
    double first, last; /* range of the integral from which a value is drawn */
    double close;       /* a rank this close to the drawn point is accepted untested */
};

struct requests {
    struct requests_plan plan;
    uint32_t keys;
    uint32_t value_bytes;
    uint32_t next_key;
    unsigned per_segment; /* maximum requests in a segment */
    uint64_t random;
    struct zipf zipf;
    struct request request, set;
    uint8_t segment[REQUESTS_SEGMENT_BYTES]; /* template: per_segment copies of request */
};

/* Both return false if a request does not fit in a segment. */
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

/* Writes the next count requests; count is at most per_segment. */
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
