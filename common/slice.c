#include "slice.h"

/* The two cases of a letter differ in one bit. */
static bool ascii_equal(uint8_t a, uint8_t b)
{
    const uint8_t lower = 'a' - 'A';
    return a == b || ((a ^ b) == lower && (a | lower) >= 'a' && (a | lower) <= 'z');
}

bool slice_equal_word(struct slice a, const char *word)
{
    for (size_t i = 0; i < a.len; i++) {
        /* The word's end stops the walk: a NUL in a cannot match past it. */
        if (word[i] == '\0' || !ascii_equal(a.data[i], (uint8_t)word[i]))
            return false;
    }
    return word[a.len] == '\0';
}
