#include "cycle.h"
#include <stdlib.h>
#include <sys/param.h>
#include "bytes_copy.h"
#include "numbers.h"
#include "template.h"
#include "wyrand.h"

#define COPY_MAX 4096        /* longer constant bytes and values are queued by reference */
#define VALUE_OFFSETS 16384  /* a random value starts at one of these places in the pool */
#define PRINT_REQUESTS 64    /* encoded between two writes */
#define DEVIATIONS_IN_KEYS 6 /* the width of the range for KEY_ORDER_GAUSSIAN */

struct connection {
    uint64_t random;
    uint64_t left; /* requests */
    uint32_t first_key, key_count;
    unsigned step, repeated; /* the next request's step, and how often it has just been sent */
    uint32_t *sequences;     /* for each step, the distance of its next number from first_key */
};

struct cycle {
    struct cycle_plan plan;
    struct template_parts templates[CYCLE_STEPS_MAX];
    struct connection *connections;
    unsigned connection_count, ended_count;
    uint32_t *sequences; /* storage for all connections */
    struct zipf_ranks zipf;
    uint8_t *values;
};

/* ---- Numbers ---- */

/* Returns a number above 0 and below 1. */
static double random_fraction(uint64_t *random)
{
    return ((double)(random_next(random) >> 12) + 0.5) / 0x1p52;
}

/* The Box-Muller transform, repeated until the result is below the count. */
static hot_noinline uint32_t gaussian_below(uint64_t *random, uint32_t count)
{
    for (;;) {
        double radius = sqrt(-2 * log(random_fraction(random)));
        double deviations = radius * cos(2 * M_PI * random_fraction(random));
        double number = count * (0.5 + deviations / DEVIATIONS_IN_KEYS);
        if (number >= 0 && number < count)
            return (uint32_t)number;
    }
}

static hot_noinline uint32_t zipf_below(uint64_t *random, const struct zipf_ranks *zipf)
{
    uint32_t rank;
    while ((rank = zipf_ranks_try(zipf, random_next(random))) == 0)
        continue;
    return rank - 1;
}

static uint32_t range_count(struct mix_range range)
{
    return range.max - range.min + 1;
}

static inline uint32_t key_next(const struct cycle *c, struct connection *n)
{
    enum key_order order = c->plan.steps[n->step].key_order;
    if (order == KEY_ORDER_RANDOM)
        return n->first_key + random_below(&n->random, n->key_count);
    if (order == KEY_ORDER_GAUSSIAN)
        return c->plan.keys.min + gaussian_below(&n->random, range_count(c->plan.keys));
    if (order == KEY_ORDER_ZIPF)
        return c->plan.keys.min + zipf_below(&n->random, &c->zipf);
    uint32_t *sequence = &n->sequences[n->step];
    if (*sequence == n->key_count)
        *sequence = 0;
    return n->first_key + (*sequence)++;
}

/* ---- Encoding ---- */

static hot_inline void copy_append(struct outbuf *out, const void *bytes, size_t len)
{
    if (len == 0)
        return;
    bytes_copy(outbuf_reserve_exact(out, len), bytes, len);
    outbuf_commit(out, len);
}

/* The bytes must live as long as the cycle. */
static hot_inline void constant_append(struct outbuf *out, const uint8_t *bytes, size_t len)
{
    if (likely_true(len <= COPY_MAX))
        copy_append(out, bytes, len);
    else
        outbuf_append_ref(out, bytes, len, NULL, NULL);
}

static hot_inline void head_append(struct outbuf *out, size_t len)
{
    char *at = (char *)outbuf_reserve_exact(out, NUMBER_TEXT_SIZE + 3);
    at[0] = '$';
    size_t digits = format_u64(at + 1, len);
    memcpy(at + 1 + digits, "\r\n", 2);
    outbuf_commit(out, digits + 3);
}

static void value_append(const struct cycle *c, struct connection *n, struct outbuf *out)
{
    struct mix_range sizes = c->plan.value_bytes;
    size_t len = sizes.min + random_below(&n->random, range_count(sizes));
    head_append(out, len);
    if (!c->plan.random_values) {
        constant_append(out, c->values, len);
        return;
    }
    /* The pool alone would give too few distinct values for the members of a large set. */
    uint64_t fresh = random_next(&n->random);
    size_t fresh_len = MIN(len, sizeof(fresh));
    outbuf_append(out, &fresh, fresh_len);
    constant_append(out, c->values + fresh % VALUE_OFFSETS, len - fresh_len);
}

/* Encodes an argument that contains numbers, up to the last of them. Returns the part before it. */
static inline const struct template_part *keys_append(const struct cycle *c, struct connection *n,
                                                      const struct template_part *head,
                                                      struct outbuf *out)
{
    char digits[TEMPLATE_WORD_KEYS_MAX][NUMBER_TEXT_SIZE];
    size_t lengths[TEMPLATE_WORD_KEYS_MAX], len = head->constant_len;
    unsigned count = head->key_count;
    for (unsigned i = 0; i < count; i++) {
        lengths[i] = format_u64(digits[i], key_next(c, n));
        len += lengths[i];
    }
    head_append(out, len);
    for (unsigned i = 0; i < count; i++) {
        constant_append(out, head[i + 1].bytes.data, head[i + 1].bytes.len);
        copy_append(out, digits[i], lengths[i]);
    }
    return head + count;
}

static inline void request_append(const struct cycle *c, struct connection *n, struct outbuf *out)
{
    for (const struct template_part *p = c->templates[n->step].parts;; p++) {
        constant_append(out, p->bytes.data, p->bytes.len);
        if (p->gap == TEMPLATE_END)
            return;
        if (p->gap == TEMPLATE_VALUE)
            value_append(c, n, out);
        else
            p = keys_append(c, n, p, out);
    }
}

void cycle_append(struct cycle *c, unsigned connection, unsigned count, struct outbuf *out)
{
    struct connection *n = &c->connections[connection];
    for (; count > 0; count--) {
        request_append(c, n, out);
        c->ended_count += --n->left == 0;
        if (++n->repeated < c->plan.steps[n->step].repeat)
            continue;
        n->repeated = 0;
        if (++n->step == c->plan.step_count)
            n->step = 0;
    }
}

unsigned cycle_available(const struct cycle *c, unsigned connection, unsigned wanted)
{
    return (unsigned)MIN(c->connections[connection].left, wanted);
}

bool cycle_ended(const struct cycle *c)
{
    return c->ended_count == c->connection_count;
}

bool cycle_print(struct cycle *c, FILE *to)
{
    struct outbuf out;
    uint8_t chunk[OUTBUF_EXACT_MAX];
    outbuf_init(&out);
    for (unsigned i = 0; i < c->connection_count; i++) {
        for (unsigned count; !ferror(to) && (count = cycle_available(c, i, PRINT_REQUESTS)) > 0;) {
            cycle_append(c, i, count, &out);
            for (size_t len; (len = outbuf_take(&out, chunk, sizeof(chunk))) > 0;)
                fwrite(chunk, 1, len, to);
        }
    }
    outbuf_clear(&out);
    return fflush(to) == 0 && !ferror(to);
}

/* ---- Set-up ---- */

/* Returns where the index-th of `parts` equal shares of `total` begins. */
static uint32_t share_begin(uint64_t total, unsigned index, unsigned parts)
{
    return (uint32_t)(total * index / parts);
}

/* The index counts the connections of all lcores. */
static void connection_place(const struct cycle_plan *plan, struct connection *n, unsigned index,
                             unsigned total)
{
    uint32_t keys = range_count(plan->keys);
    n->first_key = plan->keys.min;
    n->key_count = keys;
    if (plan->key_slices) {
        uint32_t begin = share_begin(keys, index, total), end = share_begin(keys, index + 1, total);
        n->first_key += begin;
        n->key_count = MAX(end - begin, 1); /* there may be more connections than numbers */
    }
    if (!plan->stagger)
        return;
    uint64_t length = 0;
    for (unsigned i = 0; i < plan->step_count; i++)
        length += plan->steps[i].repeat;
    n->repeated = share_begin(length, index, total);
    while (n->repeated >= plan->steps[n->step].repeat)
        n->repeated -= plan->steps[n->step++].repeat;
}

static bool values_init(struct cycle *c, uint64_t random)
{
    size_t size = (size_t)c->plan.value_bytes.max + VALUE_OFFSETS;
    c->values = malloc(size);
    if (c->values == NULL)
        return false;
    memset(c->values, 'v', size);
    for (size_t at = 0; c->plan.random_values && at + sizeof(random) <= size; at += sizeof(random))
        memcpy(c->values + at, &(uint64_t){random_next(&random)}, sizeof(random));
    return true;
}

const char *cycle_new(struct cycle **result, const struct cycle_plan *plan,
                      struct cycle_share share, unsigned seed)
{
    struct cycle *c = *result = calloc(1, sizeof(*c));
    if (c == NULL)
        return "out of memory";
    c->plan = *plan;
    c->connection_count = share.count;
    c->connections = calloc(share.count, sizeof(*c->connections));
    c->sequences = calloc((size_t)share.count * plan->step_count, sizeof(*c->sequences));
    if (c->connections == NULL || c->sequences == NULL || !values_init(c, seed))
        return "out of memory";
    zipf_ranks_init(&c->zipf, range_count(plan->keys), 1);
    for (unsigned i = 0; i < share.count; i++) {
        struct connection *n = &c->connections[i];
        uint64_t own_seed = (uint64_t)seed << 32 | (share.first + i);
        n->random = random_next(&own_seed);
        n->left = plan->requests > 0 ? plan->requests : UINT64_MAX;
        n->sequences = c->sequences + (size_t)i * plan->step_count;
        connection_place(plan, n, share.first + i, share.total);
    }
    const char *failure = NULL;
    for (unsigned i = 0; i < plan->step_count && failure == NULL; i++)
        failure = template_compile(&c->templates[i], plan->steps[i].text);
    return failure;
}

void cycle_free(struct cycle *c)
{
    if (c == NULL)
        return;
    for (unsigned i = 0; i < c->plan.step_count; i++)
        template_free(&c->templates[i]);
    free(c->connections);
    free(c->sequences);
    free(c->values);
    free(c);
}
