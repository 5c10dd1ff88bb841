#include "debug_tests.h"
#include <stdatomic.h>
#include "hash.h"
#include "numbers.h"
#include "set.h"
#include "string_value.h"
#include "text_reply.h"
#include "handler.h"
#include "zset.h"

/* ---- PROTOCOL ---- */

#define ELEMENTS 3

static void protocol_array(struct reply *r)
{
    reply_array(r, ELEMENTS);
    for (int i = 0; i < ELEMENTS; i++)
        reply_i64(r, i);
}

static void protocol_set(struct reply *r)
{
    reply_set(r, ELEMENTS);
    for (int i = 0; i < ELEMENTS; i++)
        reply_i64(r, i);
}

static void protocol_map(struct reply *r)
{
    reply_map(r, ELEMENTS);
    for (int i = 0; i < ELEMENTS; i++) {
        reply_i64(r, i);
        reply_bool(r, i == 1);
    }
}

static void protocol_attrib(struct reply *r)
{
    if (r->protocol >= 3) {
        reply_raw(r, slice_str("|1\r\n"));
        reply_bulk_str(r, "key-popularity");
        reply_array(r, 2);
        reply_bulk_str(r, "key:123");
        reply_i64(r, 90);
    }
    reply_bulk_str(r, "Some real reply following the attribute");
}

static void protocol_push(struct reply *r)
{
    if (r->protocol < 3) {
        reply_error(r, "ERR RESP2 is not supported by this command");
        return;
    }
    /* A push is not a reply, so the command needs one as well. */
    reply_bulk_str(r, "Some real reply following the push reply");
    reply_push(r, 2);
    reply_bulk_str(r, "server-cpu-usage");
    reply_i64(r, 42);
}

static void protocol_string(struct reply *r)
{
    reply_bulk_str(r, "Hello World");
}

static void protocol_integer(struct reply *r)
{
    reply_i64(r, 12345);
}

static void protocol_double(struct reply *r)
{
    reply_double(r, 3.141);
}

static void protocol_verbatim(struct reply *r)
{
    reply_verbatim(r, slice_str("This is a verbatim\nstring"));
}

static void protocol_bignum(struct reply *r)
{
    static const char digits[] = "1234567999999999999999999999999999999";
    if (r->protocol < 3) {
        reply_bulk_str(r, digits);
        return;
    }
    reply_raw(r, slice_str("("));
    reply_raw(r, slice_str(digits));
    reply_raw(r, slice_str("\r\n"));
}

static void protocol_true(struct reply *r)
{
    reply_bool(r, true);
}

static void protocol_false(struct reply *r)
{
    reply_bool(r, false);
}

void debug_protocol(struct call *c)
{
    static const struct {
        const char *name;
        void (*reply)(struct reply *r);
    } kinds[] = {
        {"string", protocol_string}, {"integer", protocol_integer},   {"double", protocol_double},
        {"null", reply_null},        {"array", protocol_array},       {"set", protocol_set},
        {"map", protocol_map},       {"attrib", protocol_attrib},     {"push", protocol_push},
        {"bignum", protocol_bignum}, {"verbatim", protocol_verbatim}, {"true", protocol_true},
        {"false", protocol_false},
    };
    for (size_t i = 0; i < count_of(kinds); i++) {
        if (slice_equal_word(c->argv[2], kinds[i].name)) {
            kinds[i].reply(c->reply);
            return;
        }
    }
    reply_error(c->reply, "ERR Wrong protocol type name. Please use one of the following: "
                          "string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|"
                          "true|false");
}

/* ---- HTSTATS-KEY ---- */

/* Returns the buckets of an aggregate's hash table, or 0 if it has another encoding. */
static uint64_t buckets_of(const struct entry *e)
{
    enum obj_type type = entry_type(e);
    if (type == OBJ_ZSET && entry_encoding(e) == ENC_SKIPLIST)
        return zset_index_slots(entry_object(e));
    if ((type != OBJ_HASH && type != OBJ_SET) || entry_encoding(e) != ENC_HASHTABLE)
        return 0;
    struct container c = container_get(entry_object(e));
    return c.form == FORM_TABLE ? dict_buckets(c.body) : 1; /* a listpack is a single chain */
}

void debug_htstats_key(struct call *c)
{
    struct key key = call_key(c, c->argv[2]);
    if (!call_enter_other(c, &key))
        return;
    const struct entry *e = ks_find(c->ks, &key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    uint64_t buckets = e ? buckets_of(e) : 0;
    if (!e) {
        reply_error(c->reply, REPLY_NO_KEY);
    } else if (buckets == 0) {
        reply_error(c->reply, "ERR The value stored at the specified key is not represented using "
                              "an hash table");
    } else {
        struct text t = {0};
        text_printf(&t,
                    "Hash table 0 stats (main hash table):\n table size: %llu\n number of "
                    "elements: %zu\n",
                    (unsigned long long)buckets, object_count(entry_type(e), entry_object(e)));
        text_reply(&t, c->reply);
    }
    ks_unlock(c->ks, key.slot);
}

/* ---- what is accepted ---- */

#define PACKED_THRESHOLD_MAX ((UINT64_C(1) << 32) - (1u << 20))

void debug_packed_threshold(struct call *c)
{
    uint64_t bytes;
    if (parse_memory(c->argv[2], &bytes) && bytes <= PACKED_THRESHOLD_MAX)
        reply_ok(c->reply);
    else
        reply_error(c->reply,
                    "ERR argument must be a memory value bigger than 1 and smaller than 4gb");
}

void debug_reply_buffer(struct call *c)
{
    int64_t number;
    bool peak = slice_equal_word(c->argv[2], "peak-reset-time");
    bool word = slice_equal_word(c->argv[3], "never") || slice_equal_word(c->argv[3], "reset");
    if (!peak && !slice_equal_word(c->argv[2], "resizing"))
        reply_errorf(c->reply,
                     "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try DEBUG "
                     "HELP.",
                     c->argv[1].len > 128 ? 128 : (int)c->argv[1].len,
                     (const char *)c->argv[1].data);
    else if ((peak && word) || string_parse_i64(c, c->argv[3], &number))
        reply_ok(c->reply);
}

void debug_pause_cron(struct call *c)
{
    int64_t on = 0;
    parse_i64(c->argv[2], &on);
    atomic_store_explicit(&c->worker->node->cron_paused, on != 0, memory_order_relaxed);
    reply_ok(c->reply);
}
