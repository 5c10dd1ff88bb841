#include "rdb_bloom.h"
#include "bloom.h"

#define VERSION_WITH_OPTIONS 2
#define VERSION_WITH_EXPANSION 4

/* ---- writing ---- */

static struct slice bits_peek(const void *bits, size_t offset)
{
    return page_tree_peek(bits, offset);
}

bool rdb_bloom_write(struct rdb_encoder *e, struct rdb_writer *w)
{
    const struct bloom *b = e->value.object;
    if (e->started) {
        rdb_module_write_unsigned(w, b->parts[e->items.index++].items);
    } else {
        e->items.index = 0;
        rdb_module_write_id(w, BLOOM_TYPE_NAME, VERSION_WITH_EXPANSION);
        rdb_module_write_unsigned(w, b->items);
        rdb_module_write_unsigned(w, b->count);
        rdb_module_write_unsigned(w, b->options);
        rdb_module_write_unsigned(w, b->expansion);
    }
    if (e->items.index == b->count) {
        rdb_module_write_field(w, RDB_FIELD_END);
        return false;
    }
    const struct bloom_part *p = &b->parts[e->items.index];
    rdb_module_write_unsigned(w, p->capacity);
    rdb_module_write_double(w, p->error);
    rdb_module_write_unsigned(w, p->hashes);
    rdb_module_write_double(w, p->bits_per_item);
    rdb_module_write_unsigned(w, p->bit_count);
    rdb_module_write_unsigned(w, p->log2_bits);
    rdb_module_write_field(w, RDB_FIELD_STRING);
    rdb_encoder_push_source(e, bits_peek, &p->bits, p->bits.len);
    return true;
}

/* ---- reading ---- */

/* The steps from STEP_CAPACITY on repeat for each part. */
enum step {
    STEP_TOTAL,
    STEP_COUNT,
    STEP_OPTIONS,
    STEP_EXPANSION,
    STEP_CAPACITY,
    STEP_ERROR,
    STEP_HASHES,
    STEP_BITS_PER_ITEM,
    STEP_BIT_COUNT,
    STEP_LOG2_BITS,
    STEP_BITS_FIELD,
    STEP_BITS_BEGIN,
    STEP_BITS,
    STEP_ITEMS,
};

struct progress {
    uint64_t total, count, options, expansion;
    struct bloom_part part;
    uint64_t offset; /* in its bits */
};

static enum rdb_result bits_begin(struct rdb_decoder *d, struct rdb_reader *r, struct progress *s)
{
    /* The bits are not a string value, so proto-max-bulk-len does not limit them. */
    uint64_t string_max = r->string_max;
    r->string_max = BLOOM_BYTES_MAX;
    enum rdb_result result = rdb_read_string_begin(r, &d->first);
    r->string_max = string_max;
    if (result != RDB_DONE)
        return result;
    if (d->first.len != s->part.bit_count / 8)
        return RDB_INVALID;
    s->offset = 0;
    enum bloom_result added = bloom_append(d->object, &s->part);
    return added == BLOOM_DONE ? RDB_DONE : added == BLOOM_NO_MEMORY ? RDB_NO_MEMORY : RDB_INVALID;
}

static enum rdb_result bits_read(struct rdb_decoder *d, struct rdb_reader *r, struct progress *s)
{
    struct bloom *b = d->object;
    struct page_tree *bits = &b->parts[b->count - 1].bits;
    bool whole = bits->len <= PAGE_TREE_PAGE_BYTES; /* it may be encoded as an integer */
    struct slice bytes;
    do {
        enum rdb_result result = whole ? rdb_read_string(r, &d->first, &bytes)
                                       : rdb_read_string_part(r, &d->first, &bytes);
        if (result != RDB_DONE)
            return result;
        if (!page_tree_write(bits, s->offset, bytes, NULL))
            return RDB_NO_MEMORY;
        s->offset += bytes.len;
    } while (!whole && bytes.len > 0);
    return RDB_DONE;
}

static enum rdb_result step_read(struct rdb_decoder *d, struct rdb_reader *r, struct progress *s)
{
    unsigned version = d->module.version;
    switch (d->module.step) {
    case STEP_TOTAL:
        return rdb_module_read_unsigned(r, &s->total);
    case STEP_COUNT:
        return rdb_module_read_unsigned(r, &s->count);
    case STEP_OPTIONS:
        return version < VERSION_WITH_OPTIONS ? RDB_DONE : rdb_module_read_unsigned(r, &s->options);
    case STEP_EXPANSION:
        s->expansion = 2;
        return version < VERSION_WITH_EXPANSION ? RDB_DONE
                                                : rdb_module_read_unsigned(r, &s->expansion);
    case STEP_CAPACITY:
        return rdb_module_read_unsigned(r, &s->part.capacity);
    case STEP_ERROR:
        return rdb_module_read_double(r, &s->part.error);
    case STEP_HASHES:
        return rdb_module_read_unsigned(r, &s->part.hashes);
    case STEP_BITS_PER_ITEM:
        return rdb_module_read_double(r, &s->part.bits_per_item);
    case STEP_BIT_COUNT:
        return rdb_module_read_unsigned(r, &s->part.bit_count);
    case STEP_LOG2_BITS:
        return rdb_module_read_unsigned(r, &s->part.log2_bits);
    case STEP_BITS_FIELD:
        return rdb_module_read_field(r, RDB_FIELD_STRING);
    case STEP_BITS_BEGIN:
        return bits_begin(d, r, s);
    case STEP_BITS:
        return bits_read(d, r, s);
    default:
        return rdb_module_read_unsigned(r, &s->part.items);
    }
}

static enum rdb_result read_filter(struct rdb_decoder *d, struct rdb_reader *r)
{
    if (!d->object) {
        d->object = bloom_new();
        d->module.state = calloc(1, sizeof(struct progress));
    }
    struct bloom *b = d->object;
    struct progress *s = d->module.state;
    if (!b || !s)
        return RDB_NO_MEMORY;
    do {
        for (; d->module.step <= STEP_ITEMS; d->module.step++) {
            enum rdb_result result = r->budget > 0 ? step_read(d, r, s) : RDB_PAUSE;
            if (result != RDB_DONE)
                return result;
        }
        if (s->part.items > BLOOM_ITEMS_MAX)
            return RDB_INVALID;
        b->parts[b->count - 1].items = s->part.items;
        b->items += s->part.items;
        r->budget -= RDB_ELEMENT_COST;
        d->module.step = STEP_CAPACITY;
    } while (b->count < s->count);
    bool valid = b->count == s->count && b->items == s->total;
    return valid && bloom_configure(b, s->options, s->expansion) ? RDB_DONE : RDB_INVALID;
}

static const struct rdb_row rows[] = {{RDB_MODULE_2, "a Bloom filter", "m", read_filter, 0}, {0}};

const struct rdb_loader rdb_bloom_loader = {.rows = rows,
                                            .module = BLOOM_TYPE_NAME,
                                            .version_min = 1,
                                            .version_max = VERSION_WITH_EXPANSION,
                                            .state_free = free};
