#include "restore_limits.h"
#include <inttypes.h>
#include <stdlib.h>
#include "bigstr.h"
#include "bucket.h"
#include "compat.h"
#include "config.h"
#include "embedded.h"
#include "ks_memory.h"
#include "restore_layout.h"

#define NODE_BYTES ((uint64_t)1 << 20)
#define BULK_LIMIT_LEAST ((uint64_t)1 << 20) /* of proto-max-bulk-len */

struct bounds {
    uint64_t least, most;
};

bool restore_encodings_read(struct tool_client *c, struct restore_encodings *encodings)
{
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
        encodings->known &=
            name->type == REDIS_REPLY_STRING && value->type == REDIS_REPLY_STRING &&
            config_set(config, slice_from(name->str, name->len), &word, 1, false, error);
    }
    encodings->limits = type_limits_of(config);
    /* type_limits_of() applies the compatibility level of this process, not that of the node. */
    if (config->redis_compatibility == COMPAT_LEVEL_7_4)
        encodings->limits.set_listpack_entries = config->set_max_listpack_entries;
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
    return len + (len > INT8_MAX ? 2 : 1);
}

static size_t key_bytes(struct slice key, const struct rdb_value *v, bool has_ttl,
                        const struct type_limits *limits)
{
    struct embedding embedding;
    size_t head = sizeof(struct entry) + with_length(key.len) + (has_ttl ? sizeof(int64_t) : 0);
    size_t block = EMBEDDED_POINTER_BYTES, outside = 0;
    if (!v->object)
        return v->big ? ks_mem_usable(head + sizeof(void *)) + bigstr_mem_bytes(v->big)
                      : ks_mem_usable(head + with_length(v->text.len));
    if (!object_embedding(v->type, v->object, &embedding))
        outside = restore_layout_bytes(v, limits);
    else if (embedding.block.len > block)
        block = embedding.block.len;
    return ks_mem_usable(embedded_offset(head) + block) + outside;
}

void restore_need_add(struct restore_need *need, struct slice key, const struct rdb_value *v,
                      bool has_ttl, const struct type_limits *limits)
{
    size_t bytes = key_bytes(key, v, has_ttl, limits);
    need->bytes += bytes + (need->keys++ % BUCKET_WORDS ? 0 : sizeof(struct bucket));
    need->last_bytes += bytes + (need->last_keys++ % BUCKET_WORDS ? 0 : sizeof(struct bucket));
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
    return strtoull(reply_text(values, "proto-max-bulk-len"), NULL, 10) >= longest ||
           TOOL_FAIL("%s would receive a string of %" PRIu64
                     " bytes: increase its proto-max-bulk-len",
                     c->name, longest);
}

/* Returns how much of a primary's memory stays in use. Nodes do not report the size of a slot, and
 * how many keys --replace overwrites is unknown. */
static struct bounds kept_bytes(const struct survey *s, unsigned index, uint64_t used)
{
    uint64_t all = 0, untouched = 0;
    if (!s->options->has_slots)
        return (struct bounds){0, s->options->flush ? NODE_BYTES : used};
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint64_t keys = s->list.owners[slot] == index ? s->keys[slot] : 0;
        all += keys;
        untouched += s->options->slots[slot] ? 0 : keys;
    }
    return (struct bounds){s->has_keys && untouched == all ? used : untouched * key_bytes_least(),
                           used};
}

static bool memory_fits(const struct survey *s, unsigned index, struct restore_need need)
{
    const struct member *m = &s->members[index];
    const char *name = member_number(m, "maxmemory") ? "maxmemory" : "total_system_memory";
    uint64_t limit = member_number(m, name), used = member_number(m, "used_memory");
    uint64_t buffers = member_number(m, "mem_not_counted_for_evict");
    char needed[TEXT_SIZE_ROOM], available[TEXT_SIZE_ROOM];
    if (need.keys == 0 || limit == 0)
        return true;
    used -= buffers < used ? buffers : used;
    if (strstr(member_field(m, "maxmemory_policy"), "s3"))
        need.bytes += need.keys * RESTORE_S3FIFO_KEY_BYTES;
    struct bounds kept = kept_bytes(s, index, used);
    uint64_t least = kept.least + need.last_bytes;
    uint64_t most = kept.most + need.bytes + need.keys * RESTORE_INDEX_SPARE_KEY_BYTES;
    if (least > limit && !s->options->force)
        return TOOL_FAIL("%s would need at least %s, but its %s is %s. Increase that, or pass "
                         "--force to risk an incomplete restore",
                         m->client.name, text_size(needed, least), name,
                         text_size(available, limit));
    if (most > limit)
        tool_print("Warning: %s may need up to %s, but its %s is %s.", m->client.name,
                   text_size(needed, most), name, text_size(available, limit));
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
