/* The request mix: draws weighted commands with their numbers, sizes and TTLs, and encodes them.
 * A request has the same bytes each time it is encoded, so that it can follow a redirection.
 * No I/O. Owner: one lcore. */
#pragma once
#include <stdint.h>
#include "outbuf.h"
#include "zipf_ranks.h"

#define MIX_COMMANDS_MAX 32
#define MIX_KEYS_MAX 1000000000
#define MIX_SHORT_KEYS_MAX 10000000 /* numbers have 7 digits up to this many keys, and 10 above */

struct mix_range {
    unsigned min, max;
};

struct mix_plan {
    struct {
        const char *text; /* "get", "set", "ping", or words with #, __data__ and __ttl__ */
        unsigned weight;
    } commands[MIX_COMMANDS_MAX];
    unsigned command_count, keys;
    double zipf;                         /* 0: uniform */
    struct mix_range value_bytes, ttl_s; /* a TTL of 0: none */
    bool fill;                           /* each command once for each number, in order */
};

struct mix_request {
    uint64_t seed;   /* of everything but the first number */
    uint32_t number; /* below plan.keys */
    uint32_t command;
};

struct mix {
    struct mix_plan plan;
    struct mix_command *commands;
    unsigned command_count, weight_sum;
    uint64_t random;
    uint64_t fill_next, fill_end; /* in requests */
    struct zipf_ranks zipf;
    uint8_t *value;
};

/* Returns NULL, or the cause of the failure. Call mix_fini() in both cases, but only after all
 * queues with encoded requests have been cleared. */
const char *mix_init(struct mix *m, const struct mix_plan *plan, uint64_t seed);
void mix_fini(struct mix *m);
/* Selects the numbers that this mix fills. */
void mix_fill_range(struct mix *m, uint32_t first, uint32_t end);

/* Returns how many of `wanted` requests may be drawn, which is fewer at the end of a fill. */
static inline unsigned mix_available(const struct mix *m, unsigned wanted)
{
    uint64_t left = m->fill_end - m->fill_next;
    return m->plan.fill && left < wanted ? (unsigned)left : wanted;
}

struct mix_request mix_draw(struct mix *m);
void mix_encode(const struct mix *m, struct mix_request r, struct outbuf *out);
/* Draws and encodes `count` requests. */
void mix_append(struct mix *m, unsigned count, struct outbuf *out);

/* Returns the slot of the request's key, or a random slot for a command without arguments. */
uint16_t mix_slot(const struct mix *m, struct mix_request r);
/* The key is taken to be the first argument, until a redirection names the slot of another one. */
void mix_key_learn(struct mix *m, struct mix_request r, uint16_t slot);
