#include "reserve.h"
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include "check.h"

#define ATTEMPTS_WITHOUT_PAUSE 16
#define PAUSE_US 1000

bool reserve_can_map(size_t bytes)
{
    void *probe = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (probe == MAP_FAILED)
        return false;
    munmap(probe, bytes);
    return true;
}

bool reserve_can_allocate(size_t bytes)
{
    void *volatile probe = malloc(bytes); /* volatile, or the compiler elides both calls */
    bool can = probe != NULL;
    free(probe);
    return can;
}

#ifdef SW_SANITIZE

unsigned reserve_enter(void)
{
    return 0;
}

void reserve_leave(unsigned arena)
{
}

#else
#include <jemalloc/jemalloc.h>

/* Arena 0 grows without leaving headroom. */
unsigned reserve_enter(void)
{
    unsigned own = 0, unbounded = 0;
    size_t len = sizeof(own);
    (void)mallctl("thread.arena", &own, &len, &unbounded, sizeof(unbounded));
    return own;
}

void reserve_leave(unsigned arena)
{
    (void)mallctl("thread.arena", NULL, NULL, &arena, sizeof(arena));
}

#endif

void reserve_wait(unsigned attempt, const char *file, int line)
{
    if (attempt < ATTEMPTS_WITHOUT_PAUSE)
        return;
    if (attempt > RESERVE_WAIT_S * (1000000 / PAUSE_US))
        check_failed(file, line, "out of memory, and the reserve is used up");
    usleep(PAUSE_US);
}

/* Not inlined, or GCC reports the retry after a failed realloc() as a use after free. */
static __attribute__((noinline)) void *try_realloc(void *memory, size_t size)
{
    return realloc(memory, size > 0 ? size : 1); /* 0 would free it */
}

static void *last_headroom_realloc(void *memory, size_t size)
{
    unsigned arena = reserve_enter();
    void *moved = try_realloc(memory, size);
    reserve_leave(arena);
    return moved;
}

void *reserve_malloc(size_t size)
{
    void *memory = malloc(size);
    if (memory)
        return memory;
    return last_headroom_realloc(NULL, size);
}

void *reserve_calloc(size_t count, size_t size)
{
    size_t bytes;
    void *memory = calloc(count, size);
    if (memory || ckd_mul(&bytes, count, size))
        return memory;
    memory = last_headroom_realloc(NULL, bytes);
    return memory ? memset(memory, 0, bytes) : NULL;
}

void *reserve_realloc(void *memory, size_t size)
{
    void *moved = try_realloc(memory, size);
    return moved ? moved : last_headroom_realloc(memory, size);
}

void *must_malloc(size_t size)
{
    void *memory;
    MUST(memory = malloc(size));
    return memory;
}

void *must_calloc(size_t count, size_t size)
{
    void *memory;
    MUST(memory = calloc(count, size));
    return memory;
}

void *must_realloc(void *memory, size_t size)
{
    void *moved;
    MUST(moved = try_realloc(memory, size));
    return moved;
}

char *must_strdup(const char *text)
{
    return must_strndup(text, strlen(text));
}

char *must_strndup(const char *text, size_t max)
{
    size_t len = max > 0 ? strnlen(text, max) : 0;
    char *copy = must_malloc(len + 1);
    if (len > 0)
        memcpy(copy, text, len);
    copy[len] = '\0';
    return copy;
}

char *must_printf(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int len = vsnprintf(NULL, 0, format, args);
    va_end(args);
    CHECK(len >= 0);
    char *text = must_malloc((size_t)len + 1);
    va_start(args, format);
    vsnprintf(text, (size_t)len + 1, format, args);
    va_end(args);
    return text;
}
