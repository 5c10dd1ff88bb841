/* Detects invalid accesses to the heap. The compiler checks each load and store against shadow
 * memory in AddressSanitizer's format, which heap.c maintains: a byte for every eight, which is 0
 * if all are valid, 1 to 7 if only the first are, and negative if none is. The sanitizer's own
 * runtime would replace the allocator, whose addresses must repeat. */
#include <sys/mman.h>
#include "kernel.h"

#define GRANULE 8
#define INVALID (-1)

static int8_t *shadow_of(const void *memory)
{
    return (int8_t *)((uintptr_t)memory / GRANULE + SHADOW_OFFSET);
}

/* The simulator links some of the node's libraries, so this precedes their constructors. The heaps
 * later replace a part of this mapping that describes unused addresses. */
__attribute__((constructor(101))) static void shadow_map(void)
{
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED_NOREPLACE;
    int address_bits = 64 - __builtin_clzll((uintptr_t)__builtin_frame_address(0));
    size_t bytes = (1ull << address_bits) / GRANULE;
    void *shadow = mmap(shadow_of(NULL), bytes, PROT_READ | PROT_WRITE, flags, -1, 0);
    if (shadow == MAP_FAILED) {
        perror("Cannot reserve address space for the simulator's shadow memory");
        _Exit(EXIT_FAILURE);
    }
    madvise(shadow, bytes, MADV_DONTDUMP);
    madvise(shadow, bytes, MADV_NOHUGEPAGE);
}

void shadow_allow(const void *memory, size_t bytes)
{
    memset(shadow_of(memory), 0, bytes / GRANULE);
    if (bytes % GRANULE != 0)
        shadow_of(memory)[bytes / GRANULE] = (int8_t)(bytes % GRANULE);
}

void shadow_forbid(const void *memory, size_t bytes)
{
    memset(shadow_of(memory), INVALID, (bytes + GRANULE - 1) / GRANULE);
}

void shadow_reset(const void *memory, size_t bytes)
{
    CHECK(madvise(shadow_of(memory), bytes / GRANULE, MADV_DONTNEED) == 0);
}

static inline void range_check(const char *kind, const void *memory, size_t bytes)
{
    if (bytes == 0)
        return;
    const char *last = (const char *)memory + bytes - 1;
    const int8_t *first = shadow_of(memory), *end = shadow_of(last);
    if ((*end != 0 && *end <= (int)((uintptr_t)last % GRANULE)) || (first < end && *first != 0) ||
        (first + 1 < end && memcmp(first, first + 1, (size_t)(end - first - 1)) != 0))
        heap_access_fail(kind, memory, bytes);
}

void shadow_check_read(const void *memory, size_t bytes)
{
    range_check("invalid read", memory, bytes);
}

void shadow_check_write(const void *memory, size_t bytes)
{
    range_check("invalid write", memory, bytes);
}

/* ---- what the compiler calls ---- */

#define REPORTS(suffix, bytes, ...)                               \
    void __asan_report_load##suffix(void *memory, ##__VA_ARGS__)  \
    {                                                             \
        heap_access_fail("invalid read", memory, bytes);          \
    }                                                             \
    void __asan_report_store##suffix(void *memory, ##__VA_ARGS__) \
    {                                                             \
        heap_access_fail("invalid write", memory, bytes);         \
    }
REPORTS(1, 1)
REPORTS(2, 2)
REPORTS(4, 4)
REPORTS(8, 8)
REPORTS(16, 16)
REPORTS(_n, bytes, long bytes)

/* Stacks have no invalid bytes. */
void __asan_handle_no_return(void)
{
}

void __sanitizer_start_switch_fiber(void **saved, const void *stack, size_t bytes)
{
}

void __sanitizer_finish_switch_fiber(void *saved, const void **stack, size_t *bytes)
{
}

/* ---- libc, which is not instrumented ---- */

void *os_memmove(void *to, const void *from, size_t bytes)
{
    shadow_check_read(from, bytes);
    shadow_check_write(to, bytes);
    return memmove(to, from, bytes);
}

void *os_memcpy(void *to, const void *from, size_t bytes)
{
    uintptr_t distance = (uintptr_t)to - (uintptr_t)from;
    if (distance != 0 && (distance < bytes || -distance < bytes))
        process_crash("memcpy() of overlapping ranges");
    return os_memmove(to, from, bytes);
}

void *os_mempcpy(void *to, const void *from, size_t bytes)
{
    return (char *)os_memcpy(to, from, bytes) + bytes;
}

void *os_memset(void *to, int byte, size_t bytes)
{
    shadow_check_write(to, bytes);
    return memset(to, byte, bytes);
}

int os_memcmp(const void *a, const void *b, size_t bytes)
{
    shadow_check_read(a, bytes);
    shadow_check_read(b, bytes);
    return memcmp(a, b, bytes);
}

void *os_memchr(const void *memory, int byte, size_t bytes)
{
    char *found = memchr(memory, byte, bytes);
    shadow_check_read(memory, found != NULL ? (size_t)(found + 1 - (const char *)memory) : bytes);
    return found;
}

size_t os_strlen(const char *text)
{
    size_t len = strlen(text);
    shadow_check_read(text, len + 1);
    return len;
}
