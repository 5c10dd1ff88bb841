/* The flags that scripts and functions can declare, with Redis's names and in Redis's order. */
#pragma once
#include <stdint.h>
#include "slice.h"

struct script_flag {
    const char *name; /* NULL ends the table */
    uint32_t flag;    /* enum script_flags */
};
extern const struct script_flag script_flags[];
