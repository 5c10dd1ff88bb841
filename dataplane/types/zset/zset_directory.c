#include "zset_directory.h"
#include <stdlib.h>
#include "check.h"

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "see union zset_row");

#define FIRST_CHUNK_BYTES (sizeof(union zset_row) << ZSET_CHUNK_BITS)

static void ring_join(struct zset_directory *d, uint32_t previous, uint32_t next)
{
    zset_directory_row(d, previous)->next = next;
    zset_directory_row(d, next)->previous = previous & INT32_MAX;
}

static void ring_remove(struct zset_directory *d, uint32_t number)
{
    const union zset_row *row = zset_directory_row(d, number);
    CHECK(number > 0 && row->is_unused);
    ring_join(d, row->previous, row->next);
}

uint32_t zset_directory_add(struct zset_directory *d, struct zset_leaf *leaf)
{
    uint32_t number;
    if (d->used < d->last) {
        number = zset_directory_row(d, 0)->next;
        ring_remove(d, number);
    } else {
        unsigned chunk = zset_directory_chunk(d->last + 1);
        if (chunk >= ZSET_CHUNKS)
            return 0;
        if (!d->chunks[chunk])
            d->chunks[chunk] = malloc(FIRST_CHUNK_BYTES << chunk);
        if (!d->chunks[chunk])
            return 0;
        *zset_directory_row(d, 0) = (union zset_row){.is_unused = true};
        number = ++d->last;
    }
    zset_directory_row(d, number)->leaf = leaf;
    d->used++;
    return number;
}

void zset_directory_remove(struct zset_directory *d, uint32_t number)
{
    *zset_directory_row(d, number) = (union zset_row){.is_unused = true};
    /* Low numbers are reused first, because their leaves need no renumbering if the set shrinks. */
    uint32_t previous = number <= d->used ? 0 : zset_directory_row(d, 0)->previous;
    ring_join(d, number, zset_directory_row(d, previous)->next);
    ring_join(d, previous, number);
    d->used--;
}

void zset_directory_shorten(struct zset_directory *d)
{
    unsigned chunk = zset_directory_chunk(d->last);
    ring_remove(d, d->last--);
    if (zset_directory_chunk(d->last) == chunk)
        return;
    free(d->chunks[chunk]);
    d->chunks[chunk] = NULL;
}

size_t zset_directory_mem_bytes(const struct zset_directory *d)
{
    return (2 * FIRST_CHUNK_BYTES << zset_directory_chunk(d->last)) - FIRST_CHUNK_BYTES;
}

void zset_directory_defrag(struct zset_directory *d, struct mover *m)
{
    for (unsigned i = 0; i < ZSET_CHUNKS && d->chunks[i]; i++)
        d->chunks[i] = mover_move(m, d->chunks[i]);
}

void zset_directory_free(struct zset_directory *d)
{
    for (unsigned i = 0; i < ZSET_CHUNKS && d->chunks[i]; i++)
        free(d->chunks[i]);
}
