/* Inlining attributes for functions on the request hot path. */
#pragma once

/* Inlines all callees recursively, except those marked hot_noinline. */
#define hot_flatten __attribute__((flatten))
/* Keeps a slow path out of line, so that it adds no register pressure to the fast path. */
#define hot_noinline __attribute__((noinline))
/* Inlines a small function into all its callers, with LTO also in other files. In a program of this
 * size, GCC's limit on code growth would keep many of these calls. */
#define hot_inline inline __attribute__((always_inline))
