#include "restore_limits.h"
#include <inttypes.h>
#include <stdlib.h>
#include "bigstr.h"
#include "embedded.h"
#include "ks_memory.h"
#include "object.h"

/* Overheads of the keyspace (entry_layout.h), rounded up. */
#define ENTRY_HEAD_BYTES 6
#define ENTRY_LONG_BYTES 3 /* more, for lengths above 127 */
#define ENTRY_POINTER_BYTES 16
#define INDEX_KEY_BYTES 20
#define INDEX_SLOT_BYTES 64
#define S3FIFO_KEY_BYTES 20
#define BULK_LIMIT_LEAST ((uint64_t)1 << 20) /* of proto-max-bulk-len */

void restore_need_add(struct restore_need *need, struct slice key, const struct rdb_value *v,
                      bool has_ttl)
{
    struct embedding embedding;
    size_t inside = ENTRY_POINTER_BYTES;
    if (v->object && object_embedding(v->type, v->object, &embedding))
        inside += embedding.block.len;
    else if (v->object)
        need->bytes += object_mem_bytes(v->type, v->object);
    else if (v->big)
        need->bytes += bigstr_mem_bytes(v->big);
    else
        inside = v->text.len;
    inside += key.len + (has_ttl ? sizeof(int64_t) : 0);
    inside += ENTRY_HEAD_BYTES + (inside > INT8_MAX ? ENTRY_LONG_BYTES : 0);
    need->bytes += ks_mem_usable(inside) + (need->keys++ ? INDEX_KEY_BYTES : INDEX_SLOT_BYTES);
    if (v->big && bigstr_len(v->big) > need->longest_string)
        need->longest_string = bigstr_len(v->big);
}

static bool strings_fit(struct tool_client *c, uint64_t longest)
{
    if (longest <= BULK_LIMIT_LEAST)
        return true;
    const redisReply *values = client_call(c, REDIS_REPLY_ARRAY, "CONFIG GET proto-max-bulk-len");
    if (!values)
        return !c->options->flush || c->options->force ||
               TOOL_FAIL("%s. Pass --force if its proto-max-bulk-len is at least %" PRIu64,
                         c->error, longest);
    return strtoull(reply_text(values, "proto-max-bulk-len"), NULL, 10) >= longest ||
           TOOL_FAIL("%s would receive a string of %" PRIu64
                     " bytes: increase its proto-max-bulk-len",
                     c->name, longest);
}

/* Estimates the part of a primary's memory that is in slots which the restore leaves alone. */
static uint64_t untouched_bytes(const struct survey *s, unsigned index, uint64_t used)
{
    uint64_t all = 0, untouched = 0;
    if (!s->options->has_slots)
        return 0;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint64_t keys = s->list.owners[slot] == index ? s->keys[slot] : 0;
        all += keys;
        untouched += s->options->slots[slot] ? 0 : keys;
    }
    return all ? used / all * untouched : used;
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
        need.bytes += need.keys * S3FIFO_KEY_BYTES;
    uint64_t least = need.bytes + untouched_bytes(s, index, used);
    /* How many keys --replace overwrites is unknown. */
    uint64_t most = s->options->flush ? least : need.bytes + used;
    if (least > limit && !s->options->force)
        return TOOL_FAIL("%s would need an estimated %s, but its %s is %s. Increase that, or pass "
                         "--force to risk an incomplete restore",
                         m->client.name, text_size(needed, least), name,
                         text_size(available, limit));
    if (most > limit)
        tool_print("Warning: %s may need up to %s, but its %s is %s.", m->client.name,
                   text_size(needed, most), name, text_size(available, limit));
    return true;
}

bool restore_limits_check(struct survey *s, unsigned index, const struct restore_need needs[SLOTS])
{
    struct restore_need sum = {0};
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (s->list.owners[slot] != index)
            continue;
        sum.keys += needs[slot].keys;
        sum.bytes += needs[slot].bytes;
        if (needs[slot].longest_string > sum.longest_string)
            sum.longest_string = needs[slot].longest_string;
    }
    return memory_fits(s, index, sum) && strings_fit(&s->members[index].client, sum.longest_string);
}
