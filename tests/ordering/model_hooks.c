/* The entry points through which instrumented code reaches the model: ThreadSanitizer's compiler
 * hooks, and the functions that the linker redirects with --wrap. */
#pragma GCC diagnostic ignored "-Wmissing-prototypes"
#include <string.h>
#include "model_private.h"

/* ---- ThreadSanitizer's hooks ---- */

void __tsan_init(void)
{
}

void __tsan_read_range(const void *address, size_t bytes)
{
    shadow_access(address, bytes, ACCESS_READ);
}

void __tsan_write_range(const void *address, size_t bytes)
{
    shadow_access(address, bytes, ACCESS_WRITE);
}

#define PLAIN_HOOKS(bytes)                           \
    void __tsan_read##bytes(const void *address)     \
    {                                                \
        shadow_access(address, bytes, ACCESS_READ);  \
    }                                                \
    void __tsan_write##bytes(const void *address)    \
    {                                                \
        shadow_access(address, bytes, ACCESS_WRITE); \
    }
PLAIN_HOOKS(1)
PLAIN_HOOKS(2)
PLAIN_HOOKS(4)
PLAIN_HOOKS(8)
PLAIN_HOOKS(16)

/* For _Atomic variables that are read or assigned without a function of <stdatomic.h>. */
#define IMPLICIT(bits) ((struct model_site){"implicit", "", address, bits / 8, (memory_order)order})
#define ATOMIC_HOOKS(bits)                                                           \
    uint##bits##_t __tsan_atomic##bits##_load(void *address, int order)              \
    {                                                                                \
        return (uint##bits##_t)model_load(IMPLICIT(bits));                           \
    }                                                                                \
    void __tsan_atomic##bits##_store(void *address, uint##bits##_t value, int order) \
    {                                                                                \
        model_store(IMPLICIT(bits), value);                                          \
    }
ATOMIC_HOOKS(8)
ATOMIC_HOOKS(16)
ATOMIC_HOOKS(32)
ATOMIC_HOOKS(64)

/* ---- <string.h> ---- */

void *model_memmove(void *to, const void *from, size_t bytes)
{
    shadow_access(from, bytes, ACCESS_READ);
    shadow_access(to, bytes, ACCESS_WRITE);
    return memmove(to, from, bytes);
}

void *model_memset(void *to, int byte, size_t bytes)
{
    shadow_access(to, bytes, ACCESS_WRITE);
    return memset(to, byte, bytes);
}

int model_memcmp(const void *a, const void *b, size_t bytes)
{
    shadow_access(a, bytes, ACCESS_READ);
    shadow_access(b, bytes, ACCESS_READ);
    return memcmp(a, b, bytes);
}

/* ---- wrapped functions ---- */

void *__real_malloc(size_t bytes);
void *__real_calloc(size_t count, size_t bytes);
void *__real_aligned_alloc(size_t alignment, size_t bytes);
void *__real_realloc(void *memory, size_t bytes);
void __real_free(void *memory);

void *__wrap_malloc(size_t bytes)
{
    return search_thread == NO_THREAD ? __real_malloc(bytes) : shadow_allocate(bytes);
}

void *__wrap_calloc(size_t count, size_t bytes)
{
    if (search_thread == NO_THREAD)
        return __real_calloc(count, bytes);
    return model_memset(shadow_allocate(count * bytes), 0, count * bytes);
}

void *__wrap_aligned_alloc(size_t alignment, size_t bytes)
{
    return search_thread == NO_THREAD ? __real_aligned_alloc(alignment, bytes)
                                      : shadow_allocate(bytes);
}

void *__wrap_realloc(void *memory, size_t bytes)
{
    if (search_thread == NO_THREAD)
        return __real_realloc(memory, bytes);
    void *moved = shadow_allocate(bytes);
    if (memory)
        model_memmove(moved, memory, bytes < shadow_size(memory) ? bytes : shadow_size(memory));
    shadow_free(memory);
    return moved;
}

void __wrap_free(void *memory)
{
    if (search_thread == NO_THREAD)
        __real_free(memory);
    else
        shadow_free(memory);
}

void __wrap_check_failed(const char *file, int line, const char *expression)
{
    search_fail("%s:%d: check failed: %s", file, line, expression);
}

bool __wrap_slot_lock_wait(void *lock)
{
    model_assume(false);
    return false;
}

void __wrap_slot_reader_wait(void *reader, uint16_t slot)
{
    model_assume(false);
}
