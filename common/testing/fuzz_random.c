/* Runs a fuzz target on seeded random input, so that its checks are part of every test run.
 * Usage: PROGRAM ROUNDS [FIRST_SEED]. SLOTWIRE_LONG multiplies ROUNDS by 50. */
#include <stdint.h>
#include <stdlib.h>
#include "check.h"
#include "rng.h"
#include "test_size.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int main(int argc, char **argv)
{
    CHECK(argc > 1);
    uint64_t rounds = strtoull(argv[1], NULL, 10) * test_size(1, 50);
    uint64_t first = argc > 2 ? strtoull(argv[2], NULL, 10) : 1;
    for (uint64_t seed = first; seed < first + rounds; seed++) {
        struct rng rng;
        rng_seed(&rng, seed);
        size_t len = 1 + rng_below(&rng, 1000);
        uint8_t *bytes = malloc(len); /* exact size, so that ASan detects overreads */
        CHECK(bytes);
        for (size_t i = 0; i < len; i++)
            bytes[i] = (uint8_t)(rng_below(&rng, 3) ? rng_next(&rng) : rng_below(&rng, 16));
        LLVMFuzzerTestOneInput(bytes, len);
        free(bytes);
    }
    return 0;
}
