/* The replies that depend on the directive redis-compatibility. compat.def lists them.
 *
 * Any thread may ask, also one without a configuration snapshot. CONFIG SET can change the answer
 * between two calls, so a command that needs one answer in several places must ask only once. */
#pragma once
#include <stdatomic.h>

enum compat_level { COMPAT_LEVEL_7_0, COMPAT_LEVEL_7_4 };

enum compat_difference {
#define COMPAT(name, subject, old, new) COMPAT_##name,
#include "compat.def"
#undef COMPAT
};

/* Written by config_publish(). Relaxed, because no other data depends on it. */
extern _Atomic(int) compat_published_level;

/* Returns true if the node has Redis 7.4's behaviour for this row of the table. */
static inline bool compat(enum compat_difference difference)
{
    (void)difference; /* all rows change at the same level */
    return atomic_load_explicit(&compat_published_level, memory_order_relaxed) == COMPAT_LEVEL_7_4;
}

/* The Redis version that the node reports, as text and as 0x00MMmmpp. */
static inline const char *compat_version(void)
{
    return compat(COMPAT_VERSION) ? "7.4.7" : "7.0.15";
}

static inline int compat_version_number(void)
{
    return compat(COMPAT_VERSION) ? 0x070407 : 0x07000f;
}
