/* OBJECT: how a value is held. */
#include "eviction_policy.h"
#include "families.h"
#include "in_place.h"
#include "metrics.h"
#include "numbers.h"
#include "object.h"

#define SHARED_INTEGERS \
    10000 /* Redis shares one object per small number, and says INT_MAX references */

/* NULL: replied. Counts as a read, but a miss sends no event. */
static const struct entry *object_find(struct call *c)
{
    const struct entry *e =
        ks_get(c->ks, &c->keys[0], KS_READ_NO_TOUCH | KS_READ_NO_STATS | KS_READ_NO_SEAL);
    if (e) {
        metric_inc(keyspace_hits);
    } else {
        metric_inc(keyspace_misses);
        reply_null(c->reply);
    }
    return e;
}

void cmd_object_encoding(struct call *c)
{
    const struct entry *e = object_find(c);
    if (e)
        reply_bulk_str(c->reply, object_encoding_name(entry_type(e), entry_encoding(e)));
}

void cmd_object_refcount(struct call *c)
{
    const struct entry *e = object_find(c);
    if (!e)
        return;
    const struct config *config = c->worker->config;
    bool may_share =
        config->maxmemory_bytes == 0 || !(eviction_uses_idle(config->maxmemory_policy) ||
                                          eviction_is_lfu(config->maxmemory_policy));
    int64_t value;
    bool shared = may_share && entry_type(e) == OBJ_STRING && entry_encoding(e) == ENC_INT &&
                  parse_i64(entry_string(e), &value) && value >= 0 && value < SHARED_INTEGERS;
    reply_i64(c->reply, shared ? INT32_MAX : 1);
}

void cmd_object_idletime(struct call *c)
{
    const struct entry *e = object_find(c);
    if (!e)
        return;
    if (eviction_is_lfu(c->worker->config->maxmemory_policy)) {
        reply_error(c->reply,
                    "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note "
                    "that when switching between policies at runtime LRU and LFU data will take "
                    "some time to adjust.");
        return;
    }
    if (eviction_is_s3fifo(c->worker->config->maxmemory_policy)) {
        reply_error(c->reply, "ERR An S3-FIFO maxmemory policy is selected, idle time not tracked.");
        return;
    }
    reply_i64(c->reply, (int64_t)entry_idle_s(e, c->ks->now_ms));
}

void cmd_object_freq(struct call *c)
{
    const struct entry *e = object_find(c);
    if (!e)
        return;
    if (!eviction_counts_accesses(c->worker->config->maxmemory_policy)) {
        reply_error(c->reply,
                    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. "
                    "Please note that when switching between policies at runtime LRU and LFU data "
                    "will take some time to adjust.");
        return;
    }
    reply_i64(c->reply, entry_frequency(e, c->ks->now_ms));
}

void cmd_object_help(struct call *c)
{
    static const char *const lines[] = {
        "ENCODING <key>",
        "    Return the internal encoding of the value of <key>.",
        "FREQ <key>",
        "    Return the access frequency counter of <key>. Requires an LFU or S3-FIFO policy.",
        "IDLETIME <key>",
        "    Return the seconds since the last access to <key>. Not available with an LFU",
        "    or S3-FIFO policy.",
        "REFCOUNT <key>",
        "    Return the reference count of the value of <key>.",
        NULL};
    command_reply_help(c, lines);
}
