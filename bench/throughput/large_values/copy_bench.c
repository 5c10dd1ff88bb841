/* Measures the copy that storing a value needs: memcpy() from a buffer in the CPU cache to a random
 * value of a working set, in transparent huge pages like the keyspace. Prints Gbit/s.
 *
 * Usage: copy-bench VALUE_BYTES VALUES SECONDS */
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include "clock.h"
#include "rng.h"

#define HUGE_PAGE_BYTES ((size_t)2 << 20)
#define SOURCE_BYTES ((size_t)64 << 10) /* one large TCP segment */
#define BYTES_PER_CLOCK_READ ((size_t)1 << 20)

static void value_store(uint8_t *to, const uint8_t *source, size_t len)
{
    for (size_t at = 0; at < len; at += SOURCE_BYTES)
        memcpy(to + at, source, len - at < SOURCE_BYTES ? len - at : SOURCE_BYTES);
    __asm__ volatile("" : : "r"(to) : "memory"); /* the compiler must keep the unread copy */
}

int main(int argc, char **argv)
{
    static uint8_t source[SOURCE_BYTES];
    size_t len = argc == 4 ? strtoul(argv[1], NULL, 10) : 0;
    size_t values = argc == 4 ? strtoul(argv[2], NULL, 10) : 0, bytes;
    double seconds = argc == 4 ? atof(argv[3]) : 0;
    if (len == 0 || values == 0 || !(seconds > 0 && seconds < 1e6) ||
        ckd_mul(&bytes, len, values)) {
        fputs("usage: copy-bench VALUE_BYTES VALUES SECONDS\n", stderr);
        return 2;
    }
    void *set;
    if (posix_memalign(&set, HUGE_PAGE_BYTES, bytes) != 0) {
        fprintf(stderr, "copy-bench: cannot allocate %zu bytes\n", bytes);
        return 1;
    }
    (void)madvise(set, bytes, MADV_HUGEPAGE);
    memset(set, 1, bytes);
    memset(source, 'v', sizeof(source));
    struct rng rng;
    rng_seed(&rng, 1);
    clock_init();
    uint64_t start_us = clock_now_us(), took_us, copied = 0;
    do {
        for (uint64_t until = copied + BYTES_PER_CLOCK_READ; copied < until; copied += len)
            value_store((uint8_t *)set + rng_below(&rng, values) * len, source, len);
        took_us = clock_now_us() - start_us;
    } while ((double)took_us < seconds * 1e6);
    printf("%.2f\n", (double)copied * 8 / (double)took_us / 1e3);
    free(set);
    return 0;
}
