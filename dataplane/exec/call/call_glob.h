/* Comparing names with a client's pattern, in a command that looks at many names. */
#pragma once
#include "numbers.h"
#include "handler.h"

/* Patterns up to here are compared with a table's names in one go. */
#define CALL_GLOB_SHORT_BYTES 16
/* Bytes looked at per piece, and that cost as much as one element (work.h). */
#define CALL_GLOB_STEPS 4096
#define CALL_GLOB_STEPS_PER_ELEMENT 64

/* As glob_match(), without regard to case; others may run meanwhile once call_is_long(). */
static inline bool call_glob(struct call *c, struct slice pattern, struct slice text)
{
    struct glob g = {.pattern = pattern, .text = text, .ignore_case = true};
    enum glob_result result;
    do {
        size_t steps = CALL_GLOB_STEPS;
        result = glob_step(&g, &steps);
        call_pace(c, 1 + (uint32_t)(CALL_GLOB_STEPS - steps) / CALL_GLOB_STEPS_PER_ELEMENT);
    } while (result == GLOB_MORE);
    return result == GLOB_YES;
}
