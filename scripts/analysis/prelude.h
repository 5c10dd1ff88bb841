/* clang-tidy includes this before every file. */
#pragma once
#include "../../common/check.h"

/* The analyser would report each use of the result as an access before the member's start. */
#undef container_from
#define container_from(ptr, type, member) \
    ((type *)((__UINTPTR_TYPE__)(ptr) - offsetof(type, member)))
