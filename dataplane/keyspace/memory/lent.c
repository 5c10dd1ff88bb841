#include "lent.h"
#include <malloc.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>

struct lent {
    _Atomic(uint32_t) refs;
    void *memory;
};

struct lent *lent_new(void *memory)
{
    struct lent *l = malloc(sizeof(*l));
    if (!l)
        return NULL;
    atomic_init(&l->refs, 1);
    l->memory = memory;
    return l;
}

struct lent *lent_get(struct lent *l)
{
    atomic_fetch_add_explicit(&l->refs, 1, memory_order_relaxed);
    return l;
}

size_t lent_mem_bytes(const struct lent *l)
{
    return malloc_usable_size(l->memory);
}

void lent_put(struct lent *l)
{
    if (atomic_fetch_sub_explicit(&l->refs, 1, memory_order_acq_rel) != 1)
        return;
    free(l->memory);
    free(l);
}
