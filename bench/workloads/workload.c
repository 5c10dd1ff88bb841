#include <math.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "workload_private.h"

#define SESSION_FIELDS 8
#define RECORD_FIELDS 10
#define HOT_FIELDS 8
#define LARGE_ELEMENTS 5000
#define PUSHES_PER_TRIM 100
#define SCRIPT "return redis.call('INCR',KEYS[1])"
#define MGET_KEYS 10
#define MGET_GROUP 100 /* keys per hash tag */

struct definition {
    const char *name;
    /* Each writes one request. fill returns false instead if the connection's fill is complete. */
    bool (*fill)(struct workload *w, struct connection *c);
    void (*run)(struct workload *w, struct connection *c);
    uint32_t keys;
    uint32_t value_bytes; /* the median if sigma is set */
    double sigma;         /* of log-normal value sizes */
    double zipf;          /* exponent of the keys' popularity; 0 is uniform */
    uint32_t write_one_in;
    uint32_t warm_requests; /* that fill a cache of 128 MB; 0 if the workload does not evict */
    enum { NO_CHANNELS, CHANNELS, SHARD_CHANNELS } channels;
};

/* ---- Random numbers ---- */

static double random_unit(struct workload *w)
{
    return ((double)(rng_next(&w->rng) >> 11) + 0.5) / 0x1p53;
}

static uint32_t random_below(struct workload *w, uint32_t bound)
{
    return (uint32_t)((rng_next(&w->rng) >> 32) * bound >> 32);
}

static uint32_t random_key(struct workload *w)
{
    if (w->definition->zipf == 0)
        return random_below(w, w->options.keys);
    for (;;) {
        uint32_t rank = zipf_ranks_try(&w->zipf, rng_next(&w->rng));
        if (rank > 0)
            return rank - 1;
    }
}

/* ---- Parts of requests ---- */

static void put(struct workload *w, const void *bytes, size_t len)
{
    memcpy(w->out, bytes, len);
    w->out += len;
}

#define PUT(w, literal) put(w, literal, sizeof(literal) - 1)

static void put_digits(struct workload *w, uint32_t number, unsigned digits)
{
    for (unsigned i = digits; i-- > 0; number /= 10)
        w->out[i] = (uint8_t)('0' + number % 10);
    w->out += digits;
}

static void put_key(struct workload *w, uint32_t key)
{
    PUT(w, "$14\r\nkey:");
    put_digits(w, key, 10);
    PUT(w, "\r\n");
}

/* A key of the same length, for requests with several keys. */
static void put_grouped_key(struct workload *w, uint32_t key)
{
    if (!w->options.cluster) {
        put_key(w, key);
        return;
    }
    PUT(w, "$14\r\nkey:{");
    put_digits(w, key / MGET_GROUP, 6);
    PUT(w, "}");
    put_digits(w, key % MGET_GROUP, 2);
    PUT(w, "\r\n");
}

static void put_value(struct workload *w, uint32_t key)
{
    w->out = line_write(w->out, '$', value_size(w, key));
    put(w, value_bytes(w, key), value_size(w, key));
    PUT(w, "\r\n");
}

static void put_field(struct workload *w, uint32_t field)
{
    PUT(w, "$6\r\nfield");
    put_digits(w, field, 1);
    PUT(w, "\r\n");
}

static void expect(struct connection *c, enum reply_kind kind, uint32_t key, uint32_t count)
{
    c->expected[c->sent++] = (struct expected){kind, key, count};
}

/* ---- Commands ---- */

static void send_get(struct workload *w, struct connection *c, uint32_t key, enum reply_kind kind)
{
    PUT(w, "*2\r\n$3\r\nGET\r\n");
    put_key(w, key);
    expect(c, kind, key, 0);
}

static void send_set(struct workload *w, struct connection *c, uint32_t key)
{
    PUT(w, "*3\r\n$3\r\nSET\r\n");
    put_key(w, key);
    put_value(w, key);
    expect(c, REPLY_OK, key, 0);
}

static void send_set_ex(struct workload *w, struct connection *c, uint32_t key)
{
    PUT(w, "*5\r\n$3\r\nSET\r\n");
    put_key(w, key);
    put_value(w, key);
    PUT(w, "$2\r\nEX\r\n$4\r\n3600\r\n");
    expect(c, REPLY_OK, key, 0);
}

static void send_incr(struct workload *w, struct connection *c, uint32_t key)
{
    PUT(w, "*2\r\n$4\r\nINCR\r\n");
    put_key(w, key);
    expect(c, REPLY_COUNTER, key, 0);
}

static void send_new_hash(struct workload *w, struct connection *c, uint32_t key, uint32_t fields)
{
    w->out = line_write(w->out, '*', 2 + 2 * fields);
    PUT(w, "$4\r\nHSET\r\n");
    put_key(w, key);
    for (uint32_t field = 0; field < fields; field++) {
        put_field(w, field);
        put_value(w, key + field);
    }
    expect(c, REPLY_INTEGER, key, fields);
}

static void send_hgetall(struct workload *w, struct connection *c, uint32_t key, uint32_t fields)
{
    PUT(w, "*2\r\n$7\r\nHGETALL\r\n");
    put_key(w, key);
    expect(c, REPLY_HASH, key, fields);
}

static void send_expire(struct workload *w, struct connection *c, uint32_t key)
{
    PUT(w, "*3\r\n$6\r\nEXPIRE\r\n");
    put_key(w, key);
    PUT(w, "$4\r\n3600\r\n");
    expect(c, REPLY_INTEGER, key, 1);
}

/* ---- Workloads ---- */

/* The n-th key of those that only this connection creates. */
static uint32_t own_key(const struct workload *w, const struct connection *c, uint32_t n)
{
    return n * w->all_connections + c->id;
}

static bool next_to_fill(const struct workload *w, const struct connection *c, uint32_t *key)
{
    *key = own_key(w, c, c->filled);
    return *key < w->options.keys;
}

static bool is_write(struct workload *w)
{
    return w->definition->write_one_in > 0 && random_below(w, w->definition->write_one_in) == 0;
}

static bool fill_strings(struct workload *w, struct connection *c)
{
    uint32_t key;
    if (!next_to_fill(w, c, &key))
        return false;
    send_set(w, c, key);
    return true;
}

static void run_strings(struct workload *w, struct connection *c)
{
    if (is_write(w))
        send_set(w, c, random_key(w));
    else
        send_get(w, c, random_key(w), REPLY_VALUE);
}

static bool fill_counters(struct workload *w, struct connection *c)
{
    uint32_t key;
    if (!next_to_fill(w, c, &key))
        return false;
    send_incr(w, c, key);
    return true;
}

static void run_counters(struct workload *w, struct connection *c)
{
    send_incr(w, c, random_key(w));
}

static bool fill_mget(struct workload *w, struct connection *c)
{
    uint32_t key;
    if (!next_to_fill(w, c, &key))
        return false;
    PUT(w, "*3\r\n$3\r\nSET\r\n");
    put_grouped_key(w, key);
    put_value(w, key);
    expect(c, REPLY_OK, key, 0);
    return true;
}

static void run_mget(struct workload *w, struct connection *c)
{
    uint32_t range = w->options.cluster ? MGET_GROUP : w->options.keys;
    uint32_t first = random_below(w, w->options.keys / range) * range;
    w->out = line_write(w->out, '*', 1 + MGET_KEYS);
    PUT(w, "$4\r\nMGET\r\n");
    for (unsigned i = 0; i < MGET_KEYS; i++)
        put_grouped_key(w, first + random_below(w, range));
    expect(c, REPLY_VALUES, first, MGET_KEYS);
}

/* Each connection has its own sessions, so every reply is known in advance. */
static uint32_t live_sessions(const struct workload *w)
{
    return w->options.keys / w->all_connections;
}

static bool fill_sessions(struct workload *w, struct connection *c)
{
    if (c->filled / 2 == live_sessions(w))
        return false;
    uint32_t key = own_key(w, c, c->filled / 2);
    if (c->filled % 2 == 0)
        send_new_hash(w, c, key, SESSION_FIELDS);
    else
        send_expire(w, c, key);
    return true;
}

static void run_sessions(struct workload *w, struct connection *c)
{
    uint32_t oldest = c->step / 5, field = random_below(w, SESSION_FIELDS);
    uint32_t newest = own_key(w, c, oldest + live_sessions(w));
    uint32_t any = own_key(w, c, oldest + random_below(w, live_sessions(w)));
    switch (c->step % 5) {
    case 0:
        send_new_hash(w, c, newest, SESSION_FIELDS);
        break;
    case 1:
        send_expire(w, c, newest);
        break;
    case 2:
        PUT(w, "*3\r\n$4\r\nHGET\r\n");
        put_key(w, any);
        put_field(w, field);
        expect(c, REPLY_VALUE, any + field, 0);
        break;
    case 3:
        send_hgetall(w, c, any, SESSION_FIELDS);
        break;
    default:
        PUT(w, "*2\r\n$3\r\nDEL\r\n");
        put_key(w, own_key(w, c, oldest));
        expect(c, REPLY_INTEGER, 0, 1);
    }
}

static void run_cache_aside(struct workload *w, struct connection *c)
{
    if (c->misses > 0)
        send_set_ex(w, c, c->missed[--c->misses]);
    else
        send_get(w, c, random_key(w), REPLY_CACHED);
}

static void run_inserts(struct workload *w, struct connection *c)
{
    send_set_ex(w, c, own_key(w, c, c->filled + c->step));
}

/* A cache is filled by its own workload, which leaves it close to its steady state. */
static bool fill_by_running(struct workload *w, struct connection *c)
{
    const struct definition *d = w->definition;
    if (own_key(w, c, c->filled) >= (uint64_t)d->warm_requests * w->options.keys / d->keys)
        return false;
    d->run(w, c);
    return true;
}

static bool fill_records(struct workload *w, struct connection *c)
{
    uint32_t key;
    if (!next_to_fill(w, c, &key))
        return false;
    send_new_hash(w, c, key, RECORD_FIELDS);
    return true;
}

static void run_records(struct workload *w, struct connection *c)
{
    uint32_t key = random_key(w);
    if (!is_write(w)) {
        send_hgetall(w, c, key, RECORD_FIELDS);
        return;
    }
    uint32_t field = random_below(w, RECORD_FIELDS);
    PUT(w, "*4\r\n$4\r\nHSET\r\n");
    put_key(w, key);
    put_field(w, field);
    put_value(w, key + field + c->step);
    expect(c, REPLY_INTEGER, key, 0);
}

/* ---- Workloads that load what lcores share ---- */

static bool fill_script(struct workload *w, struct connection *c)
{
    uint32_t key = own_key(w, c, c->filled - 1);
    if (c->filled == 0) {
        PUT(w, "*3\r\n$6\r\nSCRIPT\r\n$4\r\nLOAD\r\n");
        w->out = line_write(w->out, '$', sizeof(SCRIPT) - 1);
        PUT(w, SCRIPT "\r\n");
        expect(c, REPLY_SHA, 0, 0);
    } else if (key < w->options.keys) {
        send_incr(w, c, key);
    } else {
        return false;
    }
    return true;
}

static void run_script(struct workload *w, struct connection *c)
{
    PUT(w, "*4\r\n$7\r\nEVALSHA\r\n$40\r\n" SCRIPT_SHA "\r\n$1\r\n1\r\n");
    put_key(w, random_key(w));
    expect(c, REPLY_COUNTER, 0, 0);
}

/* The hot key is key 0. The first connection creates it with its first request. */
static bool creates_hot_key(const struct connection *c)
{
    return c->id == 0 && c->filled == 0;
}

static bool fill_nothing(struct workload *w, struct connection *c)
{
    return false;
}

static bool fill_hot_string(struct workload *w, struct connection *c)
{
    if (creates_hot_key(c))
        send_set(w, c, 0);
    return creates_hot_key(c);
}

static bool fill_hot_hash(struct workload *w, struct connection *c)
{
    if (creates_hot_key(c))
        send_new_hash(w, c, 0, HOT_FIELDS);
    return creates_hot_key(c);
}

/* Member n has the score n. */
static bool fill_hot_zset(struct workload *w, struct connection *c)
{
    if (!creates_hot_key(c))
        return false;
    w->out = line_write(w->out, '*', 2 + 2 * HOT_FIELDS);
    PUT(w, "$4\r\nZADD\r\n");
    put_key(w, 0);
    for (uint32_t member = 0; member < HOT_FIELDS; member++) {
        PUT(w, "$1\r\n");
        put_digits(w, member, 1);
        PUT(w, "\r\n");
        put_field(w, member);
    }
    expect(c, REPLY_INTEGER, 0, HOT_FIELDS);
    return true;
}

static void run_hot_get(struct workload *w, struct connection *c)
{
    send_get(w, c, 0, REPLY_VALUE);
}

static void run_hot_hget(struct workload *w, struct connection *c)
{
    uint32_t field = random_below(w, HOT_FIELDS);
    PUT(w, "*3\r\n$4\r\nHGET\r\n");
    put_key(w, 0);
    put_field(w, field);
    expect(c, REPLY_VALUE, field, 0);
}

static void run_hot_zscore(struct workload *w, struct connection *c)
{
    uint32_t member = random_below(w, HOT_FIELDS);
    PUT(w, "*3\r\n$6\r\nZSCORE\r\n");
    put_key(w, 0);
    put_field(w, member);
    expect(c, REPLY_SCORE, 0, member);
}

static void run_hot_zrange(struct workload *w, struct connection *c)
{
    PUT(w, "*4\r\n$6\r\nZRANGE\r\n");
    put_key(w, 0);
    PUT(w, "$1\r\n0\r\n$2\r\n-1\r\n");
    expect(c, REPLY_MEMBERS, 0, HOT_FIELDS);
}

/* The elements of a large hot key are named like keys, and all connections fill it. */
static void send_large_hset(struct workload *w, struct connection *c, uint32_t field)
{
    PUT(w, "*4\r\n$4\r\nHSET\r\n");
    put_key(w, 0);
    put_key(w, field);
    put_value(w, field);
    expect(c, REPLY_INTEGER, 0, w->phase == WORKLOAD_FILL);
}

static bool fill_large_hash(struct workload *w, struct connection *c)
{
    uint32_t field;
    if (!next_to_fill(w, c, &field))
        return false;
    send_large_hset(w, c, field);
    return true;
}

static void run_large_hash(struct workload *w, struct connection *c)
{
    uint32_t field = random_key(w);
    if (is_write(w)) {
        send_large_hset(w, c, field);
        return;
    }
    PUT(w, "*3\r\n$4\r\nHGET\r\n");
    put_key(w, 0);
    put_key(w, field);
    expect(c, REPLY_VALUE, field, 0);
}

/* An even member keeps its last digit as its score, so that reads of it can be verified. An odd one
 * moves to a random place. */
static void send_large_zadd(struct workload *w, struct connection *c, uint32_t member)
{
    PUT(w, "*4\r\n$4\r\nZADD\r\n");
    put_key(w, 0);
    PUT(w, "$1\r\n");
    put_digits(w, member % 2 ? random_below(w, 10) : member, 1);
    PUT(w, "\r\n");
    put_key(w, member);
    expect(c, REPLY_INTEGER, 0, w->phase == WORKLOAD_FILL);
}

static bool fill_large_zset(struct workload *w, struct connection *c)
{
    uint32_t member;
    if (!next_to_fill(w, c, &member))
        return false;
    send_large_zadd(w, c, member);
    return true;
}

static void run_large_zset(struct workload *w, struct connection *c)
{
    uint32_t member = 2 * random_below(w, w->options.keys / 2);
    if (is_write(w)) {
        send_large_zadd(w, c, member + 1);
        return;
    }
    PUT(w, "*3\r\n$6\r\nZSCORE\r\n");
    put_key(w, 0);
    put_key(w, member);
    expect(c, REPLY_SCORE, 0, member % 10);
}

static void run_hot_incr(struct workload *w, struct connection *c)
{
    send_incr(w, c, 0);
}

static void run_hot_set(struct workload *w, struct connection *c)
{
    send_set(w, c, 0);
}

static void run_hot_lpush(struct workload *w, struct connection *c)
{
    if (random_below(w, PUSHES_PER_TRIM) == 0) {
        PUT(w, "*4\r\n$5\r\nLTRIM\r\n");
        put_key(w, 0);
        PUT(w, "$1\r\n0\r\n$3\r\n999\r\n");
        expect(c, REPLY_OK, 0, 0);
        return;
    }
    PUT(w, "*3\r\n$5\r\nLPUSH\r\n");
    put_key(w, 0);
    put_value(w, c->step);
    expect(c, REPLY_COUNTER, 0, 0);
}

static void run_hot_zadd(struct workload *w, struct connection *c)
{
    PUT(w, "*4\r\n$4\r\nZADD\r\n");
    put_key(w, 0);
    PUT(w, "$3\r\n");
    put_digits(w, 100 + random_below(w, 900), 3);
    PUT(w, "\r\n");
    put_field(w, random_below(w, HOT_FIELDS));
    expect(c, REPLY_INTEGER, 0, 0);
}

static void run_hot_xadd(struct workload *w, struct connection *c)
{
    PUT(w, "*8\r\n$4\r\nXADD\r\n");
    put_key(w, 0);
    PUT(w, "$6\r\nMAXLEN\r\n$1\r\n~\r\n$4\r\n1000\r\n$1\r\n*\r\n");
    put_field(w, 0);
    put_value(w, c->step);
    expect(c, REPLY_STREAM_ID, 0, 0);
}

/* Each part has one channel, to which its first connection subscribes. */
static bool fill_subscriber(struct workload *w, struct connection *c)
{
    if (c != w->connections || c->filled > 0)
        return false;
    if (w->sharded)
        PUT(w, "*2\r\n$10\r\nSSUBSCRIBE\r\n");
    else
        PUT(w, "*2\r\n$9\r\nSUBSCRIBE\r\n");
    put_key(w, w->options.part);
    expect(c, REPLY_SUBSCRIBED, 0, 0);
    return true;
}

static void run_publisher(struct workload *w, struct connection *c)
{
    uint32_t channel = random_below(w, w->options.parts);
    if (w->sharded)
        PUT(w, "*3\r\n$8\r\nSPUBLISH\r\n");
    else
        PUT(w, "*3\r\n$7\r\nPUBLISH\r\n");
    put_key(w, channel);
    put_value(w, channel);
    expect(c, REPLY_INTEGER, 0, 1);
}

static const struct definition sharing_definitions[] = {
    {"script", fill_script, run_script, .keys = 100000},
    {"hot-get", fill_hot_string, run_hot_get, .keys = 100000, .value_bytes = 32},
    {"hot-hget", fill_hot_hash, run_hot_hget, .keys = 100000, .value_bytes = 24},
    {"hot-zscore", fill_hot_zset, run_hot_zscore, .keys = 100000},
    {"hot-zrange", fill_hot_zset, run_hot_zrange, .keys = 100000},
    {"hot-incr", fill_nothing, run_hot_incr, .keys = 100000},
    {"hot-set", fill_hot_string, run_hot_set, .keys = 100000, .value_bytes = 32},
    {"hot-lpush", fill_nothing, run_hot_lpush, .keys = 100000, .value_bytes = 24},
    {"hot-zadd", fill_hot_zset, run_hot_zadd, .keys = 100000},
    {"hot-xadd", fill_nothing, run_hot_xadd, .keys = 100000, .value_bytes = 24},
    {"big-hash", fill_large_hash, run_large_hash, .keys = LARGE_ELEMENTS, .value_bytes = 24},
    {"big-hash-mixed", fill_large_hash, run_large_hash, .keys = LARGE_ELEMENTS, .value_bytes = 24,
     .write_one_in = 100},
    {"big-zset", fill_large_zset, run_large_zset, .keys = LARGE_ELEMENTS},
    {"big-zset-mixed", fill_large_zset, run_large_zset, .keys = LARGE_ELEMENTS,
     .write_one_in = 100},
    {"publish", fill_subscriber, run_publisher, .keys = 100000, .value_bytes = 32,
     .channels = CHANNELS},
    {"spublish", fill_subscriber, run_publisher, .keys = 100000, .value_bytes = 32,
     .channels = SHARD_CHANNELS},
};

static const struct definition definitions[] = {
    {"get", fill_strings, run_strings, .keys = 100000, .value_bytes = 32},
    {"set", fill_strings, run_strings, .keys = 100000, .value_bytes = 32, .write_one_in = 1},
    {"incr", fill_counters, run_counters, .keys = 100000},
    {"sessions", fill_sessions, run_sessions, .keys = 100000, .value_bytes = 24},
    {"mget", fill_mget, run_mget, .keys = 100000, .value_bytes = 32},
    {"cache-aside", fill_by_running, run_cache_aside, .keys = 5000000, .value_bytes = 200,
     .sigma = 1, .zipf = 0.9, .warm_requests = 1400000},
    {"inserts", fill_by_running, run_inserts, .keys = 650000, .value_bytes = 200,
     .warm_requests = 650000},
    {"memtier", fill_strings, run_strings, .keys = 3000000, .value_bytes = 512, .write_one_in = 11},
    {"ycsb-a", fill_records, run_records, .keys = 100000, .value_bytes = 100, .zipf = 0.99,
     .write_one_in = 2},
    {"ycsb-b", fill_records, run_records, .keys = 100000, .value_bytes = 100, .zipf = 0.99,
     .write_one_in = 20},
};

const char *workload_name(unsigned index)
{
    return index < sizeof(definitions) / sizeof(*definitions) ? definitions[index].name : NULL;
}

static void values_init(struct workload *w)
{
    const struct definition *d = w->definition;
    for (size_t i = 0; i < sizeof(w->letters); i++)
        w->letters[i] = (uint8_t)('a' + random_below(w, 26));
    for (size_t i = 0; i < VALUE_VARIANTS; i++) {
        double radius = sqrt(-2 * log(random_unit(w))); /* Box-Muller transform */
        double normal = radius * cos(2 * M_PI * random_unit(w));
        w->sizes[i] = (uint16_t)fmin(d->value_bytes * exp(d->sigma * normal), VALUE_MAX);
    }
}

static const struct definition *definition_find(const char *name)
{
    for (size_t i = 0; i < count_of(definitions); i++)
        if (strcmp(definitions[i].name, name) == 0)
            return &definitions[i];
    for (size_t i = 0; i < count_of(sharing_definitions); i++)
        if (strcmp(sharing_definitions[i].name, name) == 0)
            return &sharing_definitions[i];
    return NULL;
}

struct workload *workload_new(const struct workload_options *options)
{
    const struct definition *d = definition_find(options->name);
    if (d == NULL || (d->channels != NO_CHANNELS && (!options->parts || options->connections < 2)))
        return NULL;
    uint32_t all_connections = options->connections * (options->parts > 0 ? options->parts : 1);
    uint32_t keys = options->keys > 0 ? options->keys : d->keys;
    if (options->pipeline == 0 || options->pipeline > WORKLOAD_PIPELINE_MAX ||
        options->connections == 0 || keys < all_connections || keys < MGET_GROUP)
        return NULL;
    struct workload *w = calloc(1, sizeof(*w) + options->connections * sizeof(*w->connections));
    if (w == NULL)
        return NULL;
    w->definition = d;
    w->options = *options;
    w->options.keys = keys;
    w->all_connections = all_connections;
    w->sharded = d->channels == SHARD_CHANNELS;
    rng_seed(&w->rng, options->seed);
    zipf_ranks_init(&w->zipf, keys, d->zipf);
    values_init(w);
    if (options->part > 0) /* all parts have the same values, but different requests */
        rng_seed(&w->rng, rng_next(&w->rng) + options->part);
    for (uint32_t i = 0; i < options->connections; i++)
        w->connections[i].id = options->part * options->connections + i;
    return w;
}

void workload_free(struct workload *w)
{
    free(w);
}

bool workload_evicts(const struct workload *w)
{
    return w->definition->warm_requests > 0;
}

bool workload_subscribes(const struct workload *w, uint32_t connection)
{
    return w->definition->channels != NO_CHANNELS && connection == 0;
}

void workload_set_phase(struct workload *w, enum workload_phase phase)
{
    w->phase = phase;
}

size_t workload_write(struct workload *w, uint32_t connection, uint8_t *to)
{
    struct connection *c = &w->connections[connection];
    c->sent = c->answered = 0;
    w->out = to;
    if (w->phase == WORKLOAD_FILL) {
        while (c->sent < w->options.pipeline && w->definition->fill(w, c))
            c->filled++;
    } else {
        for (; c->sent < w->options.pipeline; c->step++)
            w->definition->run(w, c);
    }
    return (size_t)(w->out - to);
}
