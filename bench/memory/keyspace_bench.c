/* Microbenchmark of the keyspace, one thread: bytes per key, and time per put, hit and miss;
 * lookups one after the other, and prefetched in bursts as an lcore does it.
 *
 *   keyspace-bench [KEYS] [VALUE_BYTES]      default 5000000 32; keys are 10 bytes
 *
 * Prints "NAME metric value unit" lines. Memory is the growth of the process's resident size, less
 * the bytes of keys and values. Each time is the least of some short rounds, in which all
 * operations take turns: others on the machine can only add to it.
 *
 * "get-least" is the smallest loop that answers GETs: hash, find, copy. "set-least" the same for
 * SETs of keys that are there, beside readers of other lcores: hash, find, lock, copy, replace, and
 * use the memory again.
 *
 * "miss" is what cache misses cost here then: reads from random lines of as much memory as the data
 * takes. "chained": each tells where the next one is; "overlapping": prefetched in bursts, as the
 * node does it. "miss-twice" is the least that a key costs whose place stands in an index: one line
 * that tells where the other is, for many keys at a time.
 *
 * "page-walks" is a read from one line in each of 16,384 pages of 4 KB, "page-walks-none" from as
 * many lines side by side: where the TLB has huge pages, both take the same. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>
#include "bytes_copy.h"
#include "clock.h"
#include "config.h"
#include "keyspace.h"
#include "ks_memory.h"
#include "prefetch.h"
#include "metrics.h"
#include "qsbr.h"
#include "replace.h"
#include "rng.h"

#define KEY_BYTES 10
#define BURST 16
#define LOOK_BURST 64 /* as many as an lcore looks up in one go */
#define OPS 40000     /* of a kind in a round */
#define ROUNDS 15

struct bench {
    struct keyspace *k;
    struct ks *ks;
    struct rng rng;
    uint64_t keys;
    uint8_t value[4096];
    size_t value_bytes;
};

typedef void bench_op(struct bench *b, const struct key *key);

static size_t resident_bytes(void)
{
    long pages = 0;
    FILE *file = fopen("/proc/self/statm", "r");
    if (!file || fscanf(file, "%*d %ld", &pages) != 1)
        pages = 0;
    if (file)
        fclose(file);
    return (size_t)pages * (size_t)sysconf(_SC_PAGESIZE);
}

static void key_text(char *buf, char kind, uint64_t i)
{
    buf[0] = kind;
    for (unsigned at = KEY_BYTES - 1; at > 0; at--, i /= 10)
        buf[at] = (char)('0' + i % 10);
}

static struct key key_make(char *buf, char kind, uint64_t i)
{
    key_text(buf, kind, i);
    return key_of(slice_from(buf, KEY_BYTES));
}

static void turn(struct bench *b)
{
    ks_reclaim(b->ks, false, 64);
    qsbr_quiescent();
}

static void report(const char *name, const char *metric, double value, const char *unit)
{
    printf("%s %s %.1f %s\n", name, metric, value, unit);
}

/* The thread's own time, so that neighbours on a shared machine disturb less. */
static uint64_t thread_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

static void report_rate(const char *name, uint64_t ns, uint64_t ops)
{
    double each = (double)ns / (double)ops;
    report(name, "time", each, "ns");
    report(name, "cycles", each * (double)clock_tsc_hz() / 1e9, "cycles");
}

static void put(struct bench *b, const struct key *key)
{
    struct entry *e =
        ks_entry_string(b->ks, key, slice_from(b->value, b->value_bytes), EXPIRY_NONE);
    CHECK(e);
    ks_lock(b->ks, key->slot);
    ks_put(b->ks, key, e);
    ks_unlock(b->ks, key->slot);
}

static void bench_fill(struct bench *b)
{
    char buf[KEY_BYTES];
    size_t before = resident_bytes();
    uint64_t begin = thread_ns();
    for (uint64_t i = 0; i < b->keys; i++) {
        struct key key = key_make(buf, 'k', i);
        put(b, &key);
        if (i % BURST == 0)
            turn(b);
    }
    report_rate("put-new", thread_ns() - begin, b->keys);
    while (ks_reclaim(b->ks, true, 1000)) {
        qsbr_offline();
        usleep(1000);
        qsbr_online();
    }
    double resident = (double)(resident_bytes() - before) / (double)b->keys;
    report("memory", "resident-overhead", resident - KEY_BYTES - (double)b->value_bytes,
           "bytes/key");
    report("memory", "accounted-overhead",
           (double)ks_used_bytes(b->k) / (double)b->keys - KEY_BYTES - (double)b->value_bytes,
           "bytes/key");
}

static void burst_run(struct bench *b, const struct key *keys, bool prefetch, bench_op *op)
{
    for (unsigned i = 0; prefetch && i < BURST; i++) {
        ks_prefetch_bucket(b->ks, &keys[i]);
        if (op == put)
            ks_prefetch_slot(b->ks, &keys[i], true);
    }
    for (unsigned i = 0; prefetch && i < BURST; i++)
        ks_prefetch_entry(b->ks, &keys[i]);
    for (unsigned i = 0; i < BURST; i++)
        op(b, &keys[i]);
    turn(b);
}

static void op_nothing(struct bench *b, const struct key *key)
{
}

static void op_hit(struct bench *b, const struct key *key)
{
    const struct entry *e = ks_get(b->ks, key, 0);
    CHECK(e);
    CHECK(entry_string(e).len == b->value_bytes);
}

static void op_miss(struct bench *b, const struct key *key)
{
    CHECK(!ks_get(b->ks, key, 0));
}

static const struct kind {
    const char *name;
    char keys;
    bool prefetch;
    bench_op *op;
} kinds[] = {
    {"get-hit", 'k', false, op_hit},   {"get-hit-prefetched", 'k', true, op_hit},
    {"get-miss", 'm', false, op_miss}, {"get-miss-prefetched", 'm', true, op_miss},
    {"put-over", 'k', false, put},     {"put-over-prefetched", 'k', true, put},
};

/* Bursts of random keys; ns of the thread. */
static uint64_t run(struct bench *b, const struct kind *kind, bench_op *op)
{
    static char names[BURST][KEY_BYTES];
    struct key keys[BURST];
    uint64_t begin = thread_ns();
    for (uint64_t r = 0; r < OPS / BURST; r++) {
        for (unsigned i = 0; i < BURST; i++)
            keys[i] = key_make(names[i], kind->keys, rng_below(&b->rng, b->keys));
        burst_run(b, keys, kind->prefetch && op != op_nothing, op);
    }
    return thread_ns() - begin;
}

/* What a GET or SET in a pipeline cannot do without, and nothing else: keys are hashed and found,
 * as an lcore does it, and values of at most 64 bytes copied. */
enum least { LEAST_NAMES, LEAST_GET, LEAST_SET, LEAST_COUNT };

static void looks_get(struct bench *b, const struct ks_lookup *looks)
{
    static uint8_t copies[LOOK_BURST][64];
    uint32_t clock = ks_clock_now(b->ks);
    for (unsigned i = 0; i < LOOK_BURST; i++) {
        struct slice value = {0};
        if (looks[i].seen)
            value = ks_prefetched_value(b->ks, &looks[i], clock);
        if (value.len <= sizeof(copies[i]))
            bytes_copy(copies[i], value.data, value.len);
    }
    __asm__ volatile("" : : "r"(copies) : "memory"); /* else it is left out */
}

static void looks_set(struct bench *b, const struct ks_lookup *looks)
{
    struct slice value = slice_from(b->value, b->value_bytes);
    struct ks_replaces replaces;
    CHECK(ks_replaces_begin(b->ks, &replaces));
    for (unsigned i = 0; i < LOOK_BURST; i++) {
        if (!ks_replace(b->ks, &replaces, &looks[i], value))
            put(b, &looks[i].key);
    }
    turn(b);
}

static uint64_t burst_run_least(struct bench *b, enum least what)
{
    static char names[LOOK_BURST][KEY_BYTES];
    struct ks_lookup looks[LOOK_BURST];
    uint64_t begin = thread_ns();
    for (unsigned r = 0; r < OPS / LOOK_BURST; r++) {
        for (unsigned i = 0; i < LOOK_BURST; i++) {
            key_text(names[i], 'k', rng_below(&b->rng, b->keys));
            looks[i].key.name = slice_from(names[i], KEY_BYTES);
            looks[i].in = KS_DATABASE_0;
            looks[i].use = what == LEAST_SET ? LOOKUP_WRITE : LOOKUP_READ;
        }
        if (what != LEAST_NAMES)
            ks_prefetch(b->ks, looks, LOOK_BURST, sizeof(looks[0]));
        if (what == LEAST_GET)
            looks_get(b, looks);
        else if (what == LEAST_SET)
            looks_set(b, looks);
        __asm__ volatile("" : : "r"(names) : "memory");
    }
    return thread_ns() - begin;
}

static void bench_bursts(struct bench *b)
{
    uint64_t least[LEAST_COUNT];
    memset(least, 255, sizeof(least));
    for (unsigned round = 0; round < ROUNDS; round++) {
        for (unsigned i = 0; i < LEAST_COUNT; i++) {
            uint64_t ns = burst_run_least(b, i);
            least[i] = ns < least[i] ? ns : least[i];
        }
    }
    uint64_t names = least[LEAST_NAMES];
    report_rate("get-least", least[LEAST_GET] > names ? least[LEAST_GET] - names : 0, OPS);
    report_rate("set-least", least[LEAST_SET] > names ? least[LEAST_SET] - names : 0, OPS);
}

/* Lines of memory, in one random circle. */
struct line {
    alignas(CACHE_LINE) uint32_t next;
};
struct lines {
    struct line *line;
    uint32_t count, at;
};

/* So many, each `step` lines behind the one before; they are numbered by where they lie. */
static struct lines lines_new(struct rng *rng, uint32_t count, uint32_t step)
{
    size_t bytes = (size_t)count * step * CACHE_LINE;
    bytes = (bytes + HUGE_PAGE - 1) & ~(HUGE_PAGE - 1);
    struct lines l = {aligned_alloc(HUGE_PAGE, bytes), count, 0};
    CHECK(l.line);
    (void)madvise(l.line, bytes, MADV_HUGEPAGE);
    for (uint32_t i = 0; i < l.count; i++)
        l.line[i * step].next = i * step;
    for (uint32_t i = l.count - 1; i > 0; i--) { /* Sattolo's shuffle */
        uint32_t other = (uint32_t)rng_below(rng, i) * step, next = l.line[i * step].next;
        l.line[i * step].next = l.line[other].next;
        l.line[other].next = next;
    }
    return l;
}

/* ns of the thread for OPS reads. */
static uint64_t lines_read(struct lines *l, struct rng *rng, bool chained)
{
    uint64_t begin = thread_ns(), sum = 0;
    for (unsigned i = 0; chained && i < OPS; i++)
        l->at = l->line[l->at].next;
    for (unsigned n = 0; !chained && n < OPS / BURST; n++) {
        const struct line *burst[BURST];
        for (unsigned i = 0; i < BURST; i++) {
            burst[i] = &l->line[rng_below(rng, l->count)];
            __builtin_prefetch(burst[i]);
        }
        for (unsigned i = 0; i < BURST; i++)
            sum += burst[i]->next;
    }
    __asm__ volatile("" : : "r"(sum + l->at)); /* else the compiler leaves the reads out */
    return thread_ns() - begin;
}

/* The same for OPS keys of two lines each. */
static uint64_t pairs_read(const struct lines *l, struct rng *rng)
{
    uint64_t begin = thread_ns(), sum = 0;
    for (unsigned n = 0; n < OPS / LOOK_BURST; n++) {
        const struct line *burst[LOOK_BURST];
        for (unsigned i = 0; i < LOOK_BURST; i++) {
            burst[i] = &l->line[rng_below(rng, l->count)];
            __builtin_prefetch(burst[i]);
        }
        for (unsigned i = 0; i < LOOK_BURST; i++) {
            burst[i] = &l->line[burst[i]->next];
            __builtin_prefetch(burst[i]);
        }
        for (unsigned i = 0; i < LOOK_BURST; i++)
            sum += burst[i]->next;
    }
    __asm__ volatile("" : : "r"(sum));
    return thread_ns() - begin;
}

static void bench_pages(struct rng *rng)
{
    enum { PAGES = 16384, PAGE_LINES = 4096 / CACHE_LINE };
    for (unsigned each = 0; each < 2; each++) {
        /* One line more than a page: else all would want the same places of a cache. */
        struct lines lines = lines_new(rng, PAGES, each ? PAGE_LINES + 1 : 1);
        uint64_t least = UINT64_MAX;
        for (unsigned round = 0; round < ROUNDS; round++) {
            uint64_t ns = lines_read(&lines, rng, true);
            least = ns < least ? ns : least;
        }
        report_rate(each ? "page-walks" : "page-walks-none", least, OPS);
        free(lines.line);
    }
}

/* The time of choosing and hashing keys is taken off. */
static void bench_kinds(struct bench *b)
{
    uint64_t least[count_of(kinds)], idle = UINT64_MAX, miss[3];
    struct lines lines = lines_new(&b->rng, (uint32_t)(ks_used_bytes(b->k) / CACHE_LINE), 1);
    memset(least, 255, sizeof(least));
    memset(miss, 255, sizeof(miss));
    for (unsigned round = 0; round < ROUNDS; round++) {
        uint64_t ns = run(b, &kinds[0], op_nothing);
        idle = ns < idle ? ns : idle;
        for (unsigned i = 0; i < count_of(kinds); i++) {
            ns = run(b, &kinds[i], kinds[i].op);
            least[i] = ns < least[i] ? ns : least[i];
        }
        for (unsigned i = 0; i < count_of(miss); i++) {
            ns = i < 2 ? lines_read(&lines, &b->rng, i == 1) : pairs_read(&lines, &b->rng);
            miss[i] = ns < miss[i] ? ns : miss[i];
        }
    }
    for (unsigned i = 0; i < count_of(kinds); i++)
        report_rate(kinds[i].name, least[i] > idle ? least[i] - idle : 0, OPS);
    report_rate("miss-chained", miss[1], OPS);
    report_rate("miss-overlapping", miss[0], OPS);
    report_rate("miss-twice", miss[2], OPS);
    free(lines.line);
}

int main(int argc, char **argv)
{
    static const struct object_ops *const no_objects[OBJ_TYPES];
    static struct bench b = {.keys = 5000000, .value_bytes = 32};
    if (argc > 1)
        b.keys = strtoull(argv[1], NULL, 10);
    if (argc > 2)
        b.value_bytes = strtoull(argv[2], NULL, 10);
    if (b.keys == 0 || b.keys > 999999999 || b.value_bytes > sizeof(b.value)) {
        fprintf(stderr, "usage: %s [KEYS 1-999999999] [VALUE_BYTES 0-4096]\n", argv[0]);
        return 2;
    }
    memset(b.value, 'v', sizeof(b.value));
    clock_init();
    metrics_attach(0);
    qsbr_register();
    config_publish(config_new());
    key_hash_seed_set(1);
    rng_seed(&b.rng, 1);
    b.k = keyspace_new(no_objects, 1);
    ks_mem_attach(0);
    CHECK(b.k);
    b.ks = ks_new(b.k, 0, 1);
    CHECK(b.ks);
    b.ks->now_ms = clock_wall_refresh_ms();
    bench_fill(&b);
    bench_kinds(&b);
    bench_bursts(&b);
    bench_pages(&b.rng);
    ks_free(b.ks);
    keyspace_free(b.k);
    qsbr_unregister();
    return 0;
}
