/* Included before every instrumented source file (-include). Redirects what ThreadSanitizer's
 * instrumentation does not cover to hooks.c: <string.h>, prefetches, spin loops and the TSC. */
#pragma once
#include <stddef.h>
#include <string.h>
#include "cpu.h"

void *hook_memmove(void *to, const void *from, size_t bytes);
void *hook_memset(void *to, int byte, size_t bytes);
int hook_memcmp(const void *a, const void *b, size_t bytes);
void hook_prefetch(const volatile void *address, int write);
void hook_relax(void);
uint64_t hook_counter(void);

#define memcpy hook_memmove
#define memmove hook_memmove
#define memset hook_memset
#define memcmp hook_memcmp

#define HOOK_PREFETCH(address, write, ...) hook_prefetch(address, write)
#define __builtin_prefetch(...) HOOK_PREFETCH(__VA_ARGS__, 0, 0)
#define cpu_prefetch_to_write(address) hook_prefetch(address, 1)
#define cpu_prefetch_l2(address) hook_prefetch(address, 0)
#define cpu_relax hook_relax
#define cpu_counter hook_counter
