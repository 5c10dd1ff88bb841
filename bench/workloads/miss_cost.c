/* Measures what reading a random cache line costs on this machine, for the sizes of the workloads'
 * data sets. The cost with prefetching is a lower bound for each line that a request touches. */
#include <err.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include "check.h"
#include "clock.h"
#include "rng.h"

#define READS (1u << 18)
#define REPEATS 5
#define AHEAD 16 /* reads between a prefetch and its use */

static size_t offsets[READS + AHEAD];
static volatile uint64_t sink;

/* The memory is zero, but the CPU must load each word to find the next address. */
static uint64_t read_dependent(const uint8_t *memory)
{
    uint64_t word = 0;
    for (size_t i = 0; i < READS; i++)
        word = memory[offsets[i] + word];
    return word;
}

static uint64_t read_prefetched(const uint8_t *memory)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < READS; i++) {
        __builtin_prefetch(memory + offsets[i + AHEAD]);
        sum += memory[offsets[i]];
    }
    return sum;
}

/* Returns the TSC cycles per read of the fastest repetition. */
static double measure(uint64_t (*read)(const uint8_t *memory), const uint8_t *memory, size_t bytes,
                      struct rng *rng)
{
    uint64_t best = UINT64_MAX;
    for (unsigned repeat = 0; repeat < REPEATS; repeat++) {
        for (size_t i = 0; i < count_of(offsets); i++)
            offsets[i] = rng_below(rng, bytes / CACHE_LINE) * CACHE_LINE;
        uint64_t start = clock_tsc();
        sink = read(memory);
        uint64_t cycles = clock_tsc() - start;
        best = cycles < best ? cycles : best;
    }
    return (double)best / READS;
}

int main(void)
{
    static const size_t megabytes[] = {8, 128, 2048};
    struct rng rng;
    rng_seed(&rng, 1);
    printf("\nCycles per random cache line, in transparent huge pages.\n\n"
           "| Data set | One at a time | Prefetched |\n|---|---|---|\n");
    for (size_t i = 0; i < count_of(megabytes); i++) {
        size_t bytes = megabytes[i] << 20;
        uint8_t *memory =
            mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        if (memory == MAP_FAILED)
            err(1, "cannot map %zu MB", megabytes[i]);
        (void)madvise(memory, bytes, MADV_HUGEPAGE);
        memset(memory, 0, bytes);
        double dependent = measure(read_dependent, memory, bytes, &rng);
        double prefetched = measure(read_prefetched, memory, bytes, &rng);
        printf("| %zu MB | %.0f | %.0f |\n", megabytes[i], dependent, prefetched);
        munmap(memory, bytes);
    }
    return 0;
}
