#include "bloom_chunks.h"
#include "command_sink.h"

/* The header has no padding and is little-endian, like all supported CPUs. */
static void put(uint8_t **at, const void *field, size_t len)
{
    memcpy(*at, field, len);
    *at += len;
}

static void take(const uint8_t **at, void *field, size_t len)
{
    memcpy(field, *at, len);
    *at += len;
}

struct slice bloom_header_write(const struct bloom *b, uint8_t *to)
{
    uint8_t *at = to;
    put(&at, &b->items, 8);
    put(&at, &b->count, 4);
    put(&at, &b->options, 4);
    put(&at, &b->expansion, 4);
    for (const struct bloom_part *p = b->parts; p < b->parts + b->count; p++) {
        put(&at, &p->bits.len, 8);
        put(&at, &p->bit_count, 8);
        put(&at, &p->items, 8);
        put(&at, &p->error, 8);
        put(&at, &p->bits_per_item, 8);
        put(&at, &p->hashes, 4);
        put(&at, &p->capacity, 8);
        put(&at, &p->log2_bits, 1);
    }
    return slice_from(to, (size_t)(at - to));
}

static enum bloom_result part_read(struct bloom *b, const uint8_t **at)
{
    struct bloom_part p = {0};
    take(at, &p.bits.len, 8);
    take(at, &p.bit_count, 8);
    take(at, &p.items, 8);
    take(at, &p.error, 8);
    take(at, &p.bits_per_item, 8);
    take(at, &p.hashes, 4);
    take(at, &p.capacity, 8);
    take(at, &p.log2_bits, 1);
    if (p.bits.len != p.bit_count / 8 || p.items > BLOOM_ITEMS_MAX)
        return BLOOM_INVALID;
    b->items += p.items;
    return bloom_append(b, &p);
}

enum bloom_result bloom_header_read(struct bloom *b, struct slice header)
{
    const uint8_t *at = header.data;
    uint64_t items;
    uint32_t count, options, expansion;
    if (header.len < BLOOM_HEADER_BYTES(1))
        return BLOOM_INVALID;
    take(&at, &items, 8);
    take(&at, &count, 4);
    take(&at, &options, 4);
    take(&at, &expansion, 4);
    if (header.len != BLOOM_HEADER_BYTES(count) || !bloom_configure(b, options, expansion))
        return BLOOM_INVALID;
    enum bloom_result result = BLOOM_DONE;
    while (result == BLOOM_DONE && b->count < count)
        result = part_read(b, &at);
    return result == BLOOM_DONE && b->items != items ? BLOOM_INVALID : result;
}

struct page_tree *bloom_chunk_find(const struct bloom *b, int64_t iterator, uint64_t *offset)
{
    *offset = (uint64_t)iterator - 1; /* beyond all parts if the iterator is not positive */
    for (struct bloom_part *p = b->parts; p < b->parts + b->count; p++) {
        if (*offset < p->bits.len)
            return &p->bits;
        *offset -= p->bits.len;
    }
    return NULL;
}

void bloom_chunks_send(const struct bloom *b, struct command_sink *sink)
{
    const struct slice name = slice_str("BF.LOADCHUNK");
    int64_t iterator = 1;
    uint8_t *header = malloc(BLOOM_HEADER_BYTES(b->count));
    if (!header) {
        sink->stopped = sink->no_memory = true;
        return;
    }
    SINK_COMMAND(sink, name, sink->key, SINK_NUMBER(iterator), bloom_header_write(b, header));
    free(header);
    for (const struct bloom_part *p = b->parts; p < b->parts + b->count; p++) {
        for (uint64_t at = 0; at < p->bits.len && !sink->stopped; at += PAGE_TREE_PAGE_BYTES) {
            struct slice page = page_tree_peek(&p->bits, at);
            iterator += (int64_t)page.len;
            if (!page_tree_is_zero(page))
                SINK_COMMAND(sink, name, sink->key, SINK_NUMBER(iterator), page);
            sink->pause(sink);
        }
    }
}
