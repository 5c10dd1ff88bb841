/* Included before every instrumented source file (-include). Redirects <stdatomic.h> to the model,
 * and also the libc functions that the scenarios use on shared memory. ThreadSanitizer's
 * instrumentation does not cover libc, and the model cannot undo a write that it has not seen. */
#pragma once
#include <stdlib.h>
#include <string.h>
#include "model_operations.h"

#define memcpy(to, from, bytes) model_memmove(to, from, bytes)
#define memmove(to, from, bytes) model_memmove(to, from, bytes)
#define memset(to, byte, bytes) model_memset(to, byte, bytes)
#define memcmp(a, b, bytes) model_memcmp(a, b, bytes)
#define qsort(base, count, size, compare) \
    qsort(model_memmove(base, base, (count) * (size)), count, size, compare)

/* The type of *p without _Atomic and const. */
#define MODEL_TYPE(p) typeof((void)0, *(p))
#define MODEL_UNION(p)       \
    union {                  \
        uint64_t bits;       \
        MODEL_TYPE(p) value; \
    }
#define MODEL_BITS(p, v)              \
    ({                                \
        MODEL_UNION(p) model_u = {0}; \
        model_u.value = (v);          \
        model_u.bits;                 \
    })
#define MODEL_VALUE(p, b)               \
    ({                                  \
        MODEL_UNION(p) model_u = {(b)}; \
        model_u.value;                  \
    })
#define MODEL_SITE(p, order) \
    ((struct model_site){__func__, #p, (void *)(uintptr_t)(p), sizeof(*(p)), order})
#define MODEL_RMW(p, kind, v, order) \
    MODEL_VALUE(p, model_rmw(MODEL_SITE(p, order), kind, MODEL_BITS(p, v)))

#undef atomic_init
#undef atomic_load_explicit
#undef atomic_store_explicit
#undef atomic_exchange_explicit
#undef atomic_compare_exchange_strong_explicit
#undef atomic_compare_exchange_weak_explicit
#undef atomic_fetch_add_explicit
#undef atomic_fetch_sub_explicit
#undef atomic_fetch_or_explicit
#undef atomic_fetch_and_explicit
#undef atomic_flag_test_and_set_explicit
#undef atomic_flag_clear_explicit
#undef atomic_thread_fence

#define atomic_init(p, v) ((void)(*(MODEL_TYPE(p) *)(uintptr_t)(p) = (v)))
#define atomic_load_explicit(p, order) MODEL_VALUE(p, model_load(MODEL_SITE(p, order)))
#define atomic_store_explicit(p, v, order) model_store(MODEL_SITE(p, order), MODEL_BITS(p, v))
#define atomic_exchange_explicit(p, v, order) MODEL_RMW(p, MODEL_EXCHANGE, v, order)
#define atomic_compare_exchange_strong_explicit(p, expected, v, order, failure) \
    model_cas(MODEL_SITE(p, order), expected, MODEL_BITS(p, v), failure)
#define atomic_compare_exchange_weak_explicit atomic_compare_exchange_strong_explicit
#define atomic_fetch_add_explicit(p, v, order) MODEL_RMW(p, MODEL_ADD, v, order)
#define atomic_fetch_sub_explicit(p, v, order) MODEL_RMW(p, MODEL_SUB, v, order)
#define atomic_fetch_or_explicit(p, v, order) MODEL_RMW(p, MODEL_OR, v, order)
#define atomic_fetch_and_explicit(p, v, order) MODEL_RMW(p, MODEL_AND, v, order)
#define atomic_flag_test_and_set_explicit(p, order) \
    (model_rmw(MODEL_SITE(p, order), MODEL_EXCHANGE, 1) != 0)
#define atomic_flag_clear_explicit(p, order) model_store(MODEL_SITE(p, order), 0)
#define atomic_thread_fence(order) model_fence((struct model_site){__func__, "", NULL, 0, order})

/* gcc defines the other operations without an order in terms of the macros above. */
#undef atomic_fetch_add
#undef atomic_fetch_sub
#undef atomic_fetch_or
#undef atomic_fetch_and
#undef atomic_flag_test_and_set
#undef atomic_flag_clear

#define atomic_fetch_add(p, v) atomic_fetch_add_explicit(p, v, memory_order_seq_cst)
#define atomic_fetch_sub(p, v) atomic_fetch_sub_explicit(p, v, memory_order_seq_cst)
#define atomic_fetch_or(p, v) atomic_fetch_or_explicit(p, v, memory_order_seq_cst)
#define atomic_fetch_and(p, v) atomic_fetch_and_explicit(p, v, memory_order_seq_cst)
#define atomic_flag_test_and_set(p) atomic_flag_test_and_set_explicit(p, memory_order_seq_cst)
#define atomic_flag_clear(p) atomic_flag_clear_explicit(p, memory_order_seq_cst)
