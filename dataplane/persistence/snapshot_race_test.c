/* A thread per lcore, each with clients that change values of every type, while one takes
 * snapshots: each is an RDB file of exactly what was there at its cut, every key once. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <pthread.h>
#include "check.h"
#include "metrics.h"
#include "qsbr.h"
#include "rdb_crc.h"
#include "snapshot_private.h"
#include "test_node.h"
#include "test_size.h"
#include "testing/rdb_checksum.h"

#define LCORES 2
#define CLIENTS 3
#define NAMES 40                   /* keys of each type */
#define SNAPSHOTS test_size(3, 12) /* by the first lcore */
#define RECORDS_MAX (16 * NAMES)

/* One key as the file has it: expiry, type, key, value. */
struct record {
    uint64_t key, crc;
};

struct records {
    struct record all[RECORDS_MAX];
    unsigned count;
    struct worker *worker;
};

struct picture {
    struct worker *worker;
    struct snapshot *snapshot;
    struct records cut, file;
    struct chain_reader reader;
    uint8_t *bytes;
    size_t len;
    bool ended, ok;
};

struct racer {
    pthread_t thread;
    struct test_node *node;
    unsigned lcore;
    bool flushes;
    struct test_client *clients[CLIENTS];
    _Atomic(unsigned) *finished;
};

/* ---- what is in the keyspace, and in a file ---- */

static const uint8_t *skip_string(struct rdb_reader *r, struct rdb_string *s, struct slice *value)
{
    CHECK(rdb_read_string(r, s, value) == RDB_DONE);
    return r->in.data;
}

/* Reads a record whose first byte, op, has been read. */
static void record_read(struct records *records, struct rdb_reader *r, uint8_t op)
{
    const uint8_t *begin = r->in.data - 1;
    struct rdb_string s = {0};
    struct slice key;
    uint8_t expiry[8];
    if (op == 252)
        CHECK(rdb_read_raw(r, expiry, 8) == RDB_DONE && rdb_read_byte(r, &op) == RDB_DONE);
    uint64_t crc = rdb_crc(0, begin, (size_t)(skip_string(r, &s, &key) - begin));
    uint64_t hash = key_hash(key);
    CHECK(records->count < RECORDS_MAX);
    records->all[records->count++] = (struct record){hash, crc + rdb_value_checksum(r, op)};
    rdb_string_fini(&s);
}

static void entry_add(void *arg, const struct entry *e)
{
    struct records *r = arg;
    struct outbuf out;
    outbuf_init(&out);
    struct rdb_writer writer = {.out = &out};
    struct rdb_value value = rdb_value_of(e);
    struct rdb_encoder encoder;
    rdb_record_key(r->worker, &writer, e, &value);
    rdb_encoder_init(&encoder, &value);
    while (!rdb_encoder_step(&encoder, &writer, INT64_MAX))
        continue;
    rdb_encoder_fini(&encoder);
    size_t len = out.len;
    uint8_t *bytes = malloc(len);
    CHECK(bytes && outbuf_take(&out, bytes, len) == len);
    struct rdb_reader reader;
    rdb_reader_init(&reader, slice_from(bytes + 1, len - 1));
    reader.budget = 1 << 20;
    record_read(r, &reader, bytes[0]);
    free(bytes);
    outbuf_clear(&out);
}

/* The same records, read back; the file is whole and its checksum right. */
static void file_read(struct records *records, const uint8_t *bytes, size_t len)
{
    struct rdb_reader r;
    struct rdb_string s = {0}, t = {0};
    struct slice key, text;
    uint64_t number, crc = 0;
    uint8_t op;
    CHECK(len > 18 && memcmp(bytes, "REDIS0010", 9) == 0);
    for (unsigned i = 8; i-- > 0;)
        crc = crc << 8 | bytes[len - 8 + i];
    CHECK(crc == rdb_crc(0, bytes, len - 8));
    rdb_reader_init(&r, slice_from(bytes + 9, len - 9 - 8));
    for (;;) {
        r.budget = 1 << 20;
        CHECK(rdb_read_byte(&r, &op) == RDB_DONE);
        if (op == 255)
            break;
        if (op == 250) {
            skip_string(&r, &s, &key);
            skip_string(&r, &t, &text);
            continue;
        }
        if (op == 254 || op == 251) {
            CHECK(rdb_read_length(&r, &number) == RDB_DONE);
            CHECK(op == 254 || rdb_read_length(&r, &number) == RDB_DONE);
            continue;
        }
        record_read(records, &r, op);
    }
    CHECK(r.in.len == 0);
    rdb_string_fini(&s);
    rdb_string_fini(&t);
}

static int record_compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct record));
}

/* ---- one snapshot ---- */

static void on_cut(void *arg, uint64_t log_end)
{
    struct picture *p = arg;
    uint64_t cursor = 0;
    do {
        cursor = ks_scan(p->worker->ks, KS_DATABASE_0, cursor, 1000, entry_add, &p->cut);
    } while (cursor != 0);
    CHECK(chain_reader_open(&p->reader, snapshot_bytes(p->snapshot), 0));
}

static void on_end(void *arg, bool ok)
{
    struct picture *p = arg;
    p->ended = true;
    p->ok = ok;
}

static void picture_follow(struct picture *p)
{
    struct slice part;
    while (p->reader.block && (part = chain_reader_peek(&p->reader)).len > 0) {
        p->bytes = realloc(p->bytes, p->len + part.len);
        CHECK(p->bytes);
        memcpy(p->bytes + p->len, part.data, part.len);
        p->len += part.len;
        chain_reader_skip(&p->reader, part.len);
    }
}

static void picture_begin(struct picture *p, struct worker *w)
{
    const struct snapshot_options options = {.on_cut = on_cut, .on_end = on_end, .arg = p};
    *p = (struct picture){.worker = w, .cut.worker = w, .file.worker = w};
    p->snapshot = snapshot_start(w, &options);
    CHECK(p->snapshot && !snapshot_start(w, &options));
}

static void picture_check(struct picture *p)
{
    picture_follow(p);
    CHECK(p->ok);
    file_read(&p->file, p->bytes, p->len);
    qsort(p->cut.all, p->cut.count, sizeof(struct record), record_compare);
    qsort(p->file.all, p->file.count, sizeof(struct record), record_compare);
    CHECK(p->cut.count == p->file.count);
    CHECK(memcmp(&p->cut.all, &p->file.all, p->cut.count * sizeof(struct record)) == 0);
    chain_reader_close(&p->reader);
    free(p->bytes);
}

/* ---- writers ---- */

/* %d: a name, %u: any number. */
static const char *const commands[] = {
    "SET s:%d %u\r\n",
    "SET s:%d text-that-is-a-bit-longer-%u EX 100000\r\n",
    "APPEND s:%d more-%u\r\n",
    "SETRANGE s:%d 30000 %u\r\n",
    "SETBIT s:%d 200000 1\r\n",
    "HSET h:%d f%u v g 1\r\n",
    "HSET h:%d f%u "
    "a-value-with-more-than-sixty-four-bytes-so-that-it-becomes-a-table-of-its-own\r\n",
    "HINCRBY h:%d n 1\r\n",
    "HDEL h:%d g\r\n",
    "RPUSH l:%d %u b c\r\n",
    "LPOP l:%d 2\r\n",
    "LMOVE l:%d l:7 LEFT RIGHT\r\n",
    "LSET l:%d 0 %u\r\n",
    "SADD S:%d %u\r\n",
    "SADD S:%d m%u\r\n",
    "SPOP S:%d\r\n",
    "SUNIONSTORE S:%d S:1 S:2 S:3\r\n",
    "ZADD z:%d %u m%u\r\n",
    "ZPOPMIN z:%d\r\n",
    "ZUNIONSTORE z:%d 2 z:1 z:2\r\n",
    "XADD x:%d * f %u\r\n",
    "XTRIM x:%d MAXLEN 5\r\n",
    "XGROUP CREATE x:%d g $ MKSTREAM\r\n",
    "XREADGROUP GROUP g c STREAMS x:%d >\r\n",
    "EXPIRE h:%d 5%u\r\n",
    "PERSIST h:%d\r\n",
    "RENAME h:%d h:1\r\n",
    "COPY z:%d z:2 REPLACE\r\n",
    "GETDEL s:%d\r\n",
    "DEL h:%d\r\n",
    "UNLINK S:%d\r\n",
    "SORT l:%d ALPHA STORE l:3\r\n",
    "MULTI\r\nHSET h:%d t 1\r\nSADD S:1 %u\r\nDEL l:1\r\nEXEC\r\n",
    "SET h:%d string\r\n",
    "DEL h:5 s:5 l:5 z:%d\r\n",
};

static void write_something(struct racer *r, struct rng *rng)
{
    char text[512];
    struct test_client *c = r->clients[rng_below(rng, CLIENTS - 1)];
    int name = (int)rng_below(rng, NAMES);
    unsigned number = (unsigned)rng_below(rng, 100000);
    if (r->flushes && rng_below(rng, 1000) == 0)
        snprintf(text, sizeof(text), "FLUSHALL\r\n");
    else
        // NOLINTNEXTLINE
        snprintf(text, sizeof(text), commands[rng_below(rng, count_of(commands))], name, number,
                 number);
    test_stream_push(c->stream, text, strlen(text));
    free(test_stream_take(c->stream, NULL));
    /* One that waits, time and again: what others push is moved on for it. */
    c = r->clients[CLIENTS - 1];
    if (!test_is_waiting(c))
        test_stream_push(c->stream, "BLMOVE l:9 l:7 LEFT LEFT 0\r\n", 28);
    free(test_stream_take(c->stream, NULL));
}

/* Some that are large enough to be kept in pieces. */
static void write_large(struct racer *r, struct rng *rng)
{
    static _Thread_local char text[70000];
    size_t len = (size_t)sprintf(text, "HSET h:%u", (unsigned)rng_below(rng, 4));
    for (int i = 0; i < 1000; i++)
        len += (size_t)sprintf(text + len, " field-%u a-value-of-%d",
                               (unsigned)rng_below(rng, 10000), i);
    len += (size_t)sprintf(text + len, "\r\n");
    CHECK(len < sizeof(text));
    test_stream_push(r->clients[0]->stream, text, len);
    free(test_stream_take(r->clients[0]->stream, NULL));
}

static void *racer_run(void *arg)
{
    struct racer *r = arg;
    struct rng rng;
    struct picture *p = calloc(1, sizeof(*p));
    rng_seed(&rng, 40 + r->lcore);
    qsbr_register();
    metrics_attach((int)r->lcore);
    unsigned taken = 0;
    bool takes = false;
    while (atomic_load(r->finished) == 0) {
        write_something(r, &rng);
        if (rng_below(&rng, 300) == 0)
            write_large(r, &rng);
        test_lcore_run(r->node, r->lcore);
        if (r->lcore != 0)
            continue;
        if (takes && p->ended) {
            picture_check(p);
            takes = false;
            if (++taken == SNAPSHOTS)
                atomic_store(r->finished, 1);
        } else if (takes) {
            picture_follow(p);
        } else if (rng_below(&rng, 500) == 0) {
            picture_begin(p, test_worker(r->node, 0));
            takes = true;
        }
    }
    free(p);
    for (int i = 0; i < CLIENTS; i++)
        test_stream_reset(r->clients[i]->stream);
    atomic_fetch_add(r->finished, 1);
    while (atomic_load(r->finished) <= LCORES || test_lcore_run(r->node, r->lcore))
        test_lcore_run(r->node, r->lcore);
    qsbr_unregister();
    return NULL;
}

static void run(bool flushes)
{
    struct test_node *node = test_node_new(LCORES);
    struct racer racers[LCORES] = {0};
    _Atomic(unsigned) finished = 0;
    test_node_config(node, "rdbcompression", "no");
    for (unsigned i = 0; i < LCORES; i++) {
        racers[i] =
            (struct racer){.node = node, .lcore = i, .finished = &finished, .flushes = flushes};
        for (int k = 0; k < CLIENTS; k++)
            racers[i].clients[k] = test_connect(node, i);
    }
    qsbr_offline();
    for (unsigned i = 0; i < LCORES; i++)
        assert_int_equal(pthread_create(&racers[i].thread, NULL, racer_run, &racers[i]), 0);
    for (unsigned i = 0; i < LCORES; i++)
        pthread_join(racers[i].thread, NULL);
    qsbr_online();
    test_node_free(node);
}

static void test_a_snapshot_is_the_cut(void **state)
{
    run(false);
}

static void test_all_is_flushed_meanwhile(void **state)
{
    run(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_snapshot_is_the_cut),
        cmocka_unit_test(test_all_is_flushed_meanwhile),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
