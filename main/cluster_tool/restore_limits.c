#include "restore_limits.h"
#include <inttypes.h>
#include <stdlib.h>
#include "bigstr.h"
#include "bucket.h"
#include "config.h"
#include "embedded.h"
#include "ks_memory.h"
#include "restore_layout.h"

#define EMPTY_NODE_BYTES ((uint64_t)1 << 20)
#define BULK_LIMIT_LEAST ((uint64_t)1 << 20) /* of proto-max-bulk-len */
#define ONE_BYTE_LENGTH_MAX 127              /* in an entry (entry_layout.h) */

struct bounds {
    uint64_t least, most;
};

bool restore_encodings_read(struct tool_client *c, struct restore_encodings *encodings)
{
    /* A 0.6.0 node at redis-compatibility 7.0 has other encodings, and config_set() refuses that.
     */
    const redisReply *pairs = client_call(c, REDIS_REPLY_ARRAY,
                                          "CONFIG GET *-max-listpack-* set-max-intset-entries "
                                          "list-compress-depth stream-node-* redis-compatibility");
    if (!pairs && !c->refused)
        return TOOL_FAIL("%s", c->error);
    struct config *config = config_new();
    encodings->known = pairs != NULL;
    for (size_t i = 0; pairs && i + 1 < pairs->elements; i += 2) {
        const redisReply *name = pairs->element[i], *value = pairs->element[i + 1];
        struct slice word = slice_from(value->str, value->len);
        char error[CONFIG_ERROR_SIZE];
        bool are_strings = name->type == REDIS_REPLY_STRING && value->type == REDIS_REPLY_STRING;
        if (!are_strings ||
            !config_set(config, slice_from(name->str, name->len), &word, 1, false, error))
            encodings->known = false;
    }
    encodings->limits = type_limits_of(config);
    config_free(config);
    return true;
}

/* Returns the size of the smallest entry, with its part of a full bucket. */
static size_t key_bytes_least(void)
{
    const struct slice empty = {0};
    return ks_mem_usable(entry_short_size(empty, empty)) + sizeof(struct bucket) / BUCKET_WORDS;
}

static size_t with_length(size_t len)
{
    size_t length_bytes = len > ONE_BYTE_LENGTH_MAX ? 2 : 1;
    return length_bytes + len;
}

static size_t key_bytes(struct slice key, const struct rdb_value *v, bool has_ttl,
                        const struct type_limits *limits)
{
    struct embedding embedding;
    size_t head = sizeof(struct entry) + with_length(key.len);
    if (has_ttl)
        head += sizeof(int64_t);
    bool is_string = !v->object;
    if (is_string && v->big)
        return ks_mem_usable(head + sizeof(void *)) + bigstr_mem_bytes(v->big);
    if (is_string)
        return ks_mem_usable(head + with_length(v->text.len));
    size_t block = EMBEDDED_POINTER_BYTES, outside = 0;
    if (!object_embedding(v->type, v->object, &embedding))
        outside = restore_layout_bytes(v, limits);
    else if (embedding.block.len > block)
        block = embedding.block.len;
    return ks_mem_usable(embedded_offset(head) + block) + outside;
}

/* Returns how much the index grows by the key that follows this many, if its buckets are full. */
static size_t index_growth_bytes(uint64_t keys)
{
    bool needs_bucket = keys % BUCKET_WORDS == 0;
    if (needs_bucket)
        return sizeof(struct bucket);
    return 0;
}

void restore_need_add(struct restore_need *need, struct slice key, const struct rdb_value *v,
                      bool has_ttl, const struct type_limits *limits)
{
    size_t bytes = key_bytes(key, v, has_ttl, limits);
    need->bytes += bytes + index_growth_bytes(need->keys++);
    need->last_bytes += bytes + index_growth_bytes(need->last_keys++);
    if (v->object)
        need->last_object_bytes += bytes - key_bytes_least();
    if (v->big && bigstr_len(v->big) > need->longest_string)
        need->longest_string = bigstr_len(v->big);
}

static bool strings_fit(struct tool_client *c, uint64_t longest)
{
    if (longest <= BULK_LIMIT_LEAST)
        return true;
    const redisReply *values = client_call(c, REDIS_REPLY_ARRAY, "CONFIG GET proto-max-bulk-len");
    if (!values && !c->refused)
        return TOOL_FAIL("%s", c->error);
    if (!values) {
        tool_print(
            "Warning: %s. The restore fails unless its proto-max-bulk-len is at least %" PRIu64 ".",
            c->error, longest);
        return true;
    }
    uint64_t limit = strtoull(reply_text(values, "proto-max-bulk-len"), NULL, 10);
    if (longest > limit)
        return TOOL_FAIL("%s would receive a string of %" PRIu64
                         " bytes: increase its proto-max-bulk-len",
                         c->name, longest);
    return true;
}

/* Returns how much of a primary's memory stays in use. Nodes do not report the size of a slot, and
 * how many keys --replace overwrites is unknown. */
static struct bounds kept_bytes(const struct survey *s, unsigned index, uint64_t used)
{
    uint64_t all = 0, untouched = 0;
    bool flushes_all = !s->options->has_slots && s->options->flush;
    if (flushes_all)
        return (struct bounds){0, EMPTY_NODE_BYTES};
    if (!s->options->has_slots)
        return (struct bounds){0, used};
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (s->list.owners[slot] != index)
            continue;
        all += s->keys[slot];
        if (!s->options->slots[slot])
            untouched += s->keys[slot];
    }
    bool keeps_all = s->has_keys && untouched == all;
    if (keeps_all)
        return (struct bounds){used, used};
    return (struct bounds){untouched * key_bytes_least(), used};
}

/* Returns the name of the INFO field that limits the member's memory. */
static const char *limit_name(const struct member *m)
{
    if (member_number(m, "maxmemory") > 0)
        return "maxmemory";
    return "total_system_memory";
}

/* Returns the memory that counts towards that limit. */
static uint64_t counted_bytes(const struct member *m)
{
    uint64_t used = member_number(m, "used_memory");
    uint64_t buffers = member_number(m, "mem_not_counted_for_evict");
    if (buffers > used)
        return 0;
    return used - buffers;
}

/* Returns true if the primary may have keys that the restore does not flush. */
static bool keeps_keys(const struct survey *s, unsigned index)
{
    const struct tool_options *o = s->options;
    const struct text *report = &s->members[index].report;
    if (o->flush && !o->has_slots)
        return false;
    if (!o->flush || !s->has_keys)
        return memmem(report->data, report->len, ":keys=", strlen(":keys=")) != NULL;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (s->list.owners[slot] == index && !o->slots[slot] && s->keys[slot] > 0)
            return true;
    return false;
}

static bool memory_fits(const struct survey *s, unsigned index, struct restore_need need)
{
    const struct member *m = &s->members[index];
    const char *name = limit_name(m);
    uint64_t limit = member_number(m, name);
    char needed[TEXT_SIZE_ROOM], available[TEXT_SIZE_ROOM];
    if (need.keys == 0 || limit == 0)
        return true;
    bool uses_s3fifo = strstr(member_field(m, "maxmemory_policy"), "s3") != NULL;
    if (uses_s3fifo)
        need.bytes += need.keys * RESTORE_S3FIFO_KEY_BYTES;
    struct bounds kept = kept_bytes(s, index, counted_bytes(m));
    uint64_t least = kept.least + need.last_bytes;
    uint64_t most = kept.most + need.bytes + need.keys * RESTORE_INDEX_SPARE_KEY_BYTES;
    bool evicts =
        member_number(m, "maxmemory") > 0 && !member_shows(m, "maxmemory_policy", "noeviction");
    /* The upper bound decides, because no repetition brings back a key that the files lack. */
    bool may_evict = s->options->allow_eviction || s->options->force;
    if (most > limit && evicts && !may_evict && keeps_keys(s, index))
        return TOOL_FAIL("%s may need up to %s, but its maxmemory is %s. It would then evict keys, "
                         "including any that the files lack. Increase that, or pass "
                         "--allow-eviction",
                         m->client.name, text_size(needed, most), text_size(available, limit));
    if (least > limit && !s->options->force)
        return TOOL_FAIL("%s would need at least %s, but its %s is %s. Increase that, or pass "
                         "--force to risk an incomplete restore",
                         m->client.name, text_size(needed, least), name,
                         text_size(available, limit));
    if (most > limit)
        tool_print("Warning: %s may need up to %s, but its %s is %s.%s", m->client.name,
                   text_size(needed, most), name, text_size(available, limit),
                   evicts ? " It would then evict keys, including any that the files lack." : "");
    return true;
}

bool restore_limits_check(struct survey *s, unsigned index, const struct restore_need needs[SLOTS],
                          bool encodings_known)
{
    struct restore_need sum = {0};
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (s->list.owners[slot] != index)
            continue;
        sum.keys += needs[slot].keys;
        sum.bytes += needs[slot].bytes;
        sum.last_bytes += needs[slot].last_bytes;
        sum.last_object_bytes += needs[slot].last_object_bytes;
        if (needs[slot].longest_string > sum.longest_string)
            sum.longest_string = needs[slot].longest_string;
    }
    if (!encodings_known && sum.last_object_bytes > 0) {
        sum.last_bytes -= sum.last_object_bytes;
        tool_print("Warning: CONFIG GET does not return the encoding settings of %s, so the tool "
                   "cannot check that the data fits into its memory.",
                   s->members[index].client.name);
    }
    return memory_fits(s, index, sum) && strings_fit(&s->members[index].client, sum.longest_string);
}
