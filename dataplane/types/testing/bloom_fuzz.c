/* Fuzz target for the header of BF.LOADCHUNK. An accepted header is written back unchanged, and its
 * filter finds the items that it has accepted. */
#include <stdlib.h>
#include "bloom/bloom_chunks.h"
#include "check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void use(struct bloom *b, struct slice header)
{
    uint8_t *again = malloc(header.len);
    CHECK(again && slice_equal(bloom_header_write(b, again), header));
    free(again);
    for (size_t len = 0; len < 12; len++) {
        struct bloom_hash hash = bloom_hash(b, slice_from(header.data, len), NULL);
        enum bloom_result result = bloom_add(b, hash, NULL);
        CHECK(bloom_contains(b, hash) == (result == BLOOM_DONE || result == BLOOM_PRESENT));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bloom *b = bloom_new();
    CHECK(b);
    if (bloom_header_read(b, slice_from(data, size)) == BLOOM_DONE)
        use(b, slice_from(data, size));
    CHECK(bloom_free_some(b, UINT32_MAX));
    return 0;
}
