/* An allocator of a test's own, before the real one: the n-th allocation from now on fails, and what
 * is outstanding is counted. For one file of a program, without sanitizers and threads. */
#pragma once
#include <malloc.h>
#include <stdbool.h>
#include <stddef.h>

void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *p, size_t size);
void __libc_free(void *p);

static unsigned countdown; /* 0: nothing fails; n: the n-th allocation from now on */
static bool failed;
static long outstanding;

static bool allocation_fails(void)
{
    if (countdown == 0 || --countdown > 0)
        return false;
    failed = true;
    return true;
}

void *malloc(size_t size)
{
    if (allocation_fails())
        return NULL;
    outstanding++;
    return __libc_malloc(size);
}

void *calloc(size_t count, size_t size)
{
    if (allocation_fails())
        return NULL;
    outstanding++;
    return __libc_calloc(count, size);
}

void *realloc(void *p, size_t size)
{
    if (allocation_fails())
        return NULL;
    outstanding += p == NULL;
    return __libc_realloc(p, size);
}

/* No block has spare bytes, so every resize is an allocation that can fail. */
size_t malloc_usable_size(void *p)
{
    return 0;
}

void free(void *p)
{
    outstanding -= p != NULL;
    __libc_free(p);
}
