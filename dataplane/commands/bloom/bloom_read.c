/* The BF.* commands that only read. */
#include <inttypes.h>
#include <stdio.h>
#include "bloom_call.h"
#include "families.h"

#define CHUNK_BYTES_MAX (16u << 20)
#define HASHED_BYTES_PER_ELEMENT 256
/* BF.INFO reports the size that the filter has in RedisBloom, which adds these to the bits. */
#define INFO_FILTER_BYTES 32
#define INFO_PART_BYTES 64

bool bloom_find_existing(struct call *c, struct aggregate *a)
{
    if (!aggregate_find(c, c->keys, OBJ_BLOOM, a))
        return false;
    if (!a->object)
        reply_error(c->reply, "ERR not found");
    return a->object;
}

uint32_t bloom_lookup_cost(const struct bloom *b)
{
    return b ? b->count + (uint32_t)b->parts[b->count - 1].hashes / 8 : 1;
}

bool bloom_items_are_long(struct call *c, uint32_t first, uint32_t cost)
{
    uint64_t total = 0;
    for (uint32_t i = first; i < c->argc && total <= WORK_ELEMENTS_MAX; i++)
        total += cost + c->argv[i].len / HASHED_BYTES_PER_ELEMENT;
    return call_is_long(c, total);
}

/* As in RedisBloom, a key of another type is not an error here. */
static void exists(struct call *c, bool many)
{
    const struct entry *e = ks_find(c->ks, c->keys, 0);
    const struct bloom *b = e && entry_type(e) == OBJ_BLOOM ? entry_object(e) : NULL;
    const struct pace pace = call_pacer(c);
    uint32_t cost = bloom_lookup_cost(b);
    if (bloom_items_are_long(c, 2, cost))
        return;
    if (many)
        reply_array(c->reply, c->argc - 2);
    for (uint32_t i = 2; i < c->argc; i++) {
        reply_bool(c->reply, b && bloom_contains(b, bloom_hash(b, c->argv[i], &pace)));
        call_pace(c, cost);
    }
}

void cmd_bf_exists(struct call *c)
{
    exists(c, false);
}

void cmd_bf_mexists(struct call *c)
{
    exists(c, true);
}

void cmd_bf_card(struct call *c)
{
    struct aggregate a;
    if (aggregate_find(c, c->keys, OBJ_BLOOM, &a))
        reply_i64(c->reply, a.object ? (int64_t)((const struct bloom *)a.object)->items : 0);
}

static void info_reply(struct call *c, const struct bloom *b)
{
    uint64_t capacity = 0, bytes = INFO_FILTER_BYTES;
    for (uint32_t i = 0; i < b->count; i++) {
        capacity += b->parts[i].capacity;
        bytes += INFO_PART_BYTES + b->parts[i].bits.len;
    }
    const struct {
        const char *option, *name;
        uint64_t value;
        bool is_null;
    } rows[] = {{"capacity", "Capacity", capacity, false},
                {"size", "Size", bytes, false},
                {"filters", "Number of filters", b->count, false},
                {"items", "Number of items inserted", b->items, false},
                {"expansion", "Expansion rate", b->expansion, b->options & BLOOM_NONSCALING}};
    bool all = c->argc == 2, named = all || c->reply->protocol == 3;
    size_t first = 0, count = all ? count_of(rows) : 1;
    while (!all && !slice_equal_word(c->argv[2], rows[first].option)) {
        if (++first == count_of(rows)) {
            reply_error(c->reply, "Invalid information value");
            return;
        }
    }
    if (named)
        reply_map(c->reply, count);
    else
        reply_array(c->reply, count);
    for (size_t i = first; i < first + count; i++) {
        if (named)
            reply_status(c->reply, rows[i].name);
        if (rows[i].is_null)
            reply_null(c->reply);
        else
            reply_i64(c->reply, (int64_t)rows[i].value);
    }
}

void cmd_bf_info(struct call *c)
{
    struct aggregate a;
    if (c->argc > 3)
        command_reply_arity(c);
    else if (bloom_find_existing(c, &a))
        info_reply(c, a.object);
}

void cmd_bf_debug(struct call *c)
{
    enum { LINE_COST = 8 };
    struct aggregate a;
    char line[256];
    if (!bloom_find_existing(c, &a))
        return;
    const struct bloom *b = a.object;
    if (call_is_long(c, (uint64_t)b->count * LINE_COST))
        return;
    reply_array(c->reply, 1 + b->count);
    snprintf(line, sizeof(line), "size:%" PRIu64, b->items);
    reply_bulk_str(c->reply, line);
    for (const struct bloom_part *p = b->parts; p < b->parts + b->count; p++) {
        snprintf(line, sizeof(line),
                 "bytes:%" PRIu64 " bits:%" PRIu64 " hashes:%" PRIu64 " hashwidth:%d"
                 " capacity:%" PRIu64 " size:%" PRIu64 " ratio:%g",
                 p->bits.len, p->bit_count, p->hashes, b->options & BLOOM_HASH_64 ? 64 : 32,
                 p->capacity, p->items, p->error);
        reply_bulk_str(c->reply, line);
        call_pace(c, LINE_COST);
    }
}

static void header_reply(struct call *c, const struct bloom *b)
{
    uint8_t *header = malloc(BLOOM_HEADER_BYTES(b->count));
    if (!header) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    reply_array(c->reply, 2);
    reply_i64(c->reply, 1);
    reply_bulk(c->reply, bloom_header_write(b, header));
    free(header);
}

static void chunk_reply(struct call *c, const struct bloom *b, int64_t iterator)
{
    uint64_t offset;
    const struct page_tree *bits = bloom_chunk_find(b, iterator, &offset);
    size_t left = bits ? bits->len - offset : 0;
    left = left < CHUNK_BYTES_MAX ? left : CHUNK_BYTES_MAX;
    if (call_is_long(c, work_cost(left)))
        return;
    reply_array(c->reply, 2);
    reply_i64(c->reply, bits ? iterator + (int64_t)left : 0);
    reply_bulk_begin(c->reply, left);
    while (left > 0) {
        struct slice page = page_tree_peek(bits, offset);
        page.len = page.len < left ? page.len : left;
        reply_raw(c->reply, page);
        offset += page.len;
        left -= page.len;
        call_pace(c, PAGE_TREE_PAGE_COST);
    }
    reply_bulk_end(c->reply);
}

void cmd_bf_scandump(struct call *c)
{
    struct aggregate a;
    int64_t iterator;
    if (!bloom_find_existing(c, &a))
        return;
    if (!parse_i64(c->argv[2], &iterator))
        reply_error(c->reply, "Second argument must be numeric");
    else if (iterator == 0)
        header_reply(c, a.object);
    else
        chunk_reply(c, a.object, iterator);
}
