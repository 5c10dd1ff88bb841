/* The requests of --template. Each connection sends the templates in order and then starts again,
 * so a cycle can hold a transaction. Unlike a request of the mix, a request depends on its
 * connection's history, and cannot be encoded again after a redirection.
 *
 * A connection's requests depend only on the plan, the seed and its index: not on the lcores, the
 * pipeline depth or the timing. No I/O except cycle_print(). Owner: one lcore. */
#pragma once
#include <stdio.h>
#include "mix.h"

#define CYCLE_STEPS_MAX 64
#define CYCLE_KEY_MAX 4000000000u

enum key_order {
    KEY_ORDER_RANDOM,
    KEY_ORDER_SEQUENTIAL, /* each connection counts for each step, and wraps around */
    KEY_ORDER_GAUSSIAN,   /* around the middle, with a sixth of the range as standard deviation */
    KEY_ORDER_ZIPF,       /* with exponent 1; the lowest number is the most frequent */
};

struct cycle_step {
    const char *text; /* see template.h */
    unsigned repeat;  /* at least 1 */
    enum key_order key_order;
};

struct cycle_plan {
    struct cycle_step steps[CYCLE_STEPS_MAX];
    unsigned step_count;
    unsigned requests; /* of each connection; 0: unlimited */
    struct mix_range keys, value_bytes;
    bool key_slices;    /* each connection has its own share of the random and sequential numbers */
    bool stagger;       /* the connections start at evenly spaced points of the cycle */
    bool random_values; /* otherwise all bytes are equal */
};

/* The connections of one cycle object, among those of all lcores. */
struct cycle_share {
    unsigned first, count, total;
};

struct cycle;

/* Returns NULL, or the cause of the failure. Call cycle_free() in both cases, but only after all
 * queues with encoded requests have been cleared. */
const char *cycle_new(struct cycle **result, const struct cycle_plan *plan,
                      struct cycle_share share, unsigned seed);
void cycle_free(struct cycle *c);

/* Returns how many of `wanted` requests the connection may still send. Connections are numbered
 * from 0 within the share. */
unsigned cycle_available(const struct cycle *c, unsigned connection, unsigned wanted);
/* Returns true if all connections have sent all their requests. */
bool cycle_ended(const struct cycle *c);
/* Encodes the connection's next `count` requests, which must be available. */
void cycle_append(struct cycle *c, unsigned connection, unsigned count, struct outbuf *out);
/* Writes all requests of one connection after those of the other. The plan must limit them.
 * Returns false with errno set if a write fails. */
bool cycle_print(struct cycle *c, FILE *to);
