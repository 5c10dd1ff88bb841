/* The operations that instrumented code calls in place of <stdatomic.h> and <string.h>. Outside a
 * scenario's threads they access memory directly. */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

/* One atomic operation in the source. */
struct model_site {
    const char *function;
    const char *text; /* of the address argument */
    void *address;
    unsigned size;
    memory_order order;
};

enum model_rmw { MODEL_EXCHANGE, MODEL_ADD, MODEL_SUB, MODEL_OR, MODEL_AND };

uint64_t model_load(struct model_site site);
void model_store(struct model_site site, uint64_t value);
/* Returns the old value. */
uint64_t model_rmw(struct model_site site, enum model_rmw kind, uint64_t operand);
bool model_cas(struct model_site site, void *expected, uint64_t desired, memory_order failure);
void model_fence(struct model_site site);

void *model_memmove(void *to, const void *from, size_t bytes);
void *model_memset(void *to, int byte, size_t bytes);
int model_memcmp(const void *a, const void *b, size_t bytes);
