/* The type table of Bloom filters. */
#include "bloom_chunks.h"
#include "digest_sink.h"
#include "rdb_bloom.h"

static size_t page_count(const void *object)
{
    const struct bloom *b = object;
    return b->count + b->bits_mem_bytes / PAGE_TREE_PAGE_BYTES;
}

/* A filter keeps no elements. Callers use the count to estimate their work. */
static size_t bloom_count(const struct bloom *b)
{
    return page_count(b) * PAGE_TREE_PAGE_COST;
}

static enum obj_encoding bloom_encoding(const struct bloom *b)
{
    return ENC_RAW;
}

OBJECT_ADAPTERS(bloom, OBJ_BLOOM)

static const char *encoding_name(enum obj_encoding encoding)
{
    return "raw";
}

static size_t private_bytes(const void *object)
{
    const struct bloom *b = object;
    size_t bytes = 0;
    for (const struct bloom_part *p = b->parts; p < b->parts + b->count; p++)
        bytes +=
            page_tree_private_bytes(&p->bits, 1 + OBJECT_PROBES * p->bits.len / b->bits_mem_bytes);
    return bytes;
}

static bool move_parts(void *object, struct mover_cursor *cursor, struct mover *m)
{
    struct bloom *b = object;
    if (cursor->phase == 0 && cursor->at == 0)
        b->parts = mover_move(m, b->parts);
    while (cursor->phase < b->count &&
           page_tree_defrag(&b->parts[cursor->phase].bits, &cursor->at, m)) {
        mover_next_phase(cursor);
        if (!mover_has_budget(m))
            break;
    }
    return cursor->phase >= b->count;
}

/* Omits bits_per_item, which decides nothing, and whose last bit depends on the C library. */
static void part_digest(const struct bloom_part *p, struct digest_sink *sink)
{
    const uint64_t numbers[] = {p->capacity, p->items, p->hashes, p->bit_count, p->log2_bits};
    sink->bytes(sink, slice_from(numbers, sizeof(numbers)));
    sink->bytes(sink, slice_from(&p->error, sizeof(p->error)));
    for (uint64_t at = 0; at < p->bits.len && !sink->stopped; at += PAGE_TREE_PAGE_BYTES) {
        struct slice page = page_tree_peek(&p->bits, at);
        if (!page_tree_is_zero(page)) {
            sink->number(sink, at);
            sink->bytes(sink, page);
        }
        pace_step(sink->pace, 1);
    }
}

static void digest(const void *object, struct digest_sink *sink)
{
    const struct bloom *b = object;
    sink->number(sink, b->options);
    sink->number(sink, b->expansion);
    for (uint32_t i = 0; i < b->count; i++)
        part_digest(&b->parts[i], sink);
}

static bool commands(const struct rdb_value *v, struct command_sink *sink)
{
    bloom_chunks_send(v->object, sink);
    return true;
}

static struct rdb_kind rdb_kind(const struct rdb_value *v)
{
    return (struct rdb_kind){RDB_MODULE_2, RDB_VERSION_WRITTEN};
}

// clang-format off
OBJECT_TYPE(bloom_type,
    .keyspace.free_some = op_free_some,
    .keyspace.mem_bytes = op_mem_bytes,
    .keyspace.parts = page_count,
    .keyspace.due_ms = NULL,
    .name = BLOOM_TYPE_NAME,
    .events = NOTIFY_MODULE,
    .encoding_name = encoding_name,
    .flags = OBJECT_KEEPS_EMPTY | OBJECT_SHARES_PARTS,
    .create = op_create,
    .copy = op_copy,
    .encoding = op_encoding,
    .count = op_count,
    .expire = NULL,
    .block = NULL,
    .empty_form = 0,
    .should_refit = NULL,
    .item_count = page_count,
    .next = NULL, /* its encoders read the pages directly */
    .view = NULL,
    .private_bytes = private_bytes,
    .relocate = object_relocate_plain,
    .move_parts = move_parts,
    .rdb_kind = rdb_kind,
    .rdb_write = rdb_bloom_write,
    .rdb_loader = &rdb_bloom_loader,
    .digest = digest,
    .digest_bytes_per_cost = 512,
    .commands = commands,
    .omitted_commands = NULL);
// clang-format on
