#include "listpack_pairs.h"
#include <stdlib.h>
#include <string.h>
#include "keyhash.h"
#include "listpack.h"

/* Up to here each is compared with each, which is quicker than a table. */
#define COMPARED_MAX 8
/* Pairs whose table needs no memory of its own. */
#define TABLE_PAIRS 128

static const uint8_t *pair_next(const uint8_t *p)
{
    return listpack_next(listpack_next(p));
}

static bool few_are_distinct(const uint8_t *lp)
{
    char texts[COMPARED_MAX][NUMBER_TEXT_SIZE];
    struct slice firsts[COMPARED_MAX];
    unsigned count = 0;
    for (const uint8_t *p = listpack_first(lp); p; p = pair_next(p), count++) {
        firsts[count] = listpack_get(p, texts[count]);
        for (unsigned i = 0; i < count; i++)
            if (slice_equal(firsts[i], firsts[count]))
                return false;
    }
    return true;
}

/* table: of mask + 1 places, twice the pairs at least, all NULL. */
static bool are_distinct(const uint8_t *lp, const uint8_t **table, size_t mask)
{
    char text[NUMBER_TEXT_SIZE], other[NUMBER_TEXT_SIZE];
    for (const uint8_t *p = listpack_first(lp); p; p = pair_next(p)) {
        struct slice first = listpack_get(p, text);
        size_t at = key_hash(first) & mask;
        for (; table[at]; at = (at + 1) & mask)
            if (slice_equal(listpack_get(table[at], other), first))
                return false;
        table[at] = p;
    }
    return true;
}

bool listpack_pairs_validate(struct slice blob)
{
    size_t count, places = 2 * COMPARED_MAX;
    if (!listpack_validate(blob, &count) || count == 0 || count % 2 != 0)
        return false;
    if (count / 2 <= COMPARED_MAX)
        return few_are_distinct(blob.data);
    while (places < count)
        places *= 2;
    if (count / 2 <= TABLE_PAIRS) {
        const uint8_t *table[2 * TABLE_PAIRS];
        memset(table, 0, places * sizeof(table[0]));
        return are_distinct(blob.data, table, places - 1);
    }
    const uint8_t **table = calloc(places, sizeof(*table));
    bool distinct = table && are_distinct(blob.data, table, places - 1);
    free(table);
    return distinct;
}
