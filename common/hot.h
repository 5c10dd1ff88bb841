/* For functions on the way of every request. */
#pragma once

/* What it calls becomes a part of it, and what that calls, but for functions that are apart. */
#define hot_flatten __attribute__((flatten))
/* What is rare, beside it: so that it needs no registers of the usual case. */
#define hot_noinline __attribute__((noinline))
