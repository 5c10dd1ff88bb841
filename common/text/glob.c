#include "check.h"
#include "numbers.h"

/* Redis' glob is a sequence of elements that take one byte each, and stars. Only the last star that
 * was passed can ever need to take more bytes (an earlier one taking more leaves the rest a shorter
 * text), so one place to go back to is enough: the work is at most pattern times text. */

static int8_t fold(uint8_t c, bool ignore_case)
{
    if (ignore_case && c >= 'A' && c <= 'Z')
        c = (uint8_t)(c + ('a' - 'A'));
    return (int8_t)c;
}

/* first-last, either way round; bytes compare as signed chars, as Redis does on x86: [a-\xff] is
 * the range from -1 to 'a'. The ends change places before case is folded. */
static bool range_has(uint8_t first, uint8_t last, uint8_t c, bool ignore_case)
{
    if ((int8_t)first > (int8_t)last) {
        uint8_t other = first;
        first = last;
        last = other;
    }
    int8_t folded = fold(c, ignore_case);
    return folded >= fold(first, ignore_case) && folded <= fold(last, ignore_case);
}

/* The element at pattern, which starts with '[': does it take c; *size is its length. A class that
 * is not closed ends with the pattern. An escaped byte in a class compares with its case. */
static bool class_takes(struct slice pattern, uint8_t c, bool ignore_case, size_t *size)
{
    const uint8_t *p = pattern.data;
    size_t at = 1;
    bool negated = at < pattern.len && p[at] == '^';
    if (negated)
        at++;
    bool found = false;
    while (at < pattern.len && p[at] != ']') {
        size_t left = pattern.len - at;
        if (p[at] == '\\' && left >= 2) {
            found |= p[at + 1] == c;
            at += 2;
        } else if (left >= 3 && p[at + 1] == '-') {
            found |= range_has(p[at], p[at + 2], c, ignore_case);
            at += 3;
        } else {
            found |= fold(p[at], ignore_case) == fold(c, ignore_case);
            at++;
        }
    }
    *size = at < pattern.len ? at + 1 : at;
    return found != negated;
}

/* Does the element at the start of pattern take c; *size is its length. Not a star. */
static bool element_takes(struct slice pattern, uint8_t c, bool ignore_case, size_t *size)
{
    const uint8_t *p = pattern.data;
    if (p[0] == '[')
        return class_takes(pattern, c, ignore_case, size);
    *size = 1;
    if (p[0] == '?')
        return true;
    if (p[0] == '\\' && pattern.len >= 2) {
        *size = 2;
        p++;
    }
    return fold(p[0], ignore_case) == fold(c, ignore_case);
}

enum glob_result glob_step(struct glob *g, size_t *steps)
{
    const struct slice pattern = g->pattern, text = g->text;
    /* Redis compares nothing with an empty text: not even "*" matches it. */
    if (text.len == 0)
        return pattern.len == 0 ? GLOB_YES : GLOB_NO;
    while (g->t < text.len) {
        struct slice rest = slice_from(pattern.data + g->p, pattern.len - g->p);
        size_t size = 1;
        if (rest.len > 0 && rest.data[0] == '*') {
            g->starred = true;
            g->star_p = ++g->p;
            g->star_t = g->t;
            if (g->p == pattern.len)
                return GLOB_YES;
        } else if (rest.len > 0 && element_takes(rest, text.data[g->t], g->ignore_case, &size)) {
            g->p += size;
            g->t++;
        } else if (g->starred) {
            g->p = g->star_p;
            g->t = ++g->star_t;
        } else {
            return GLOB_NO;
        }
        if (likely_false(*steps <= size)) {
            *steps = 0;
            return GLOB_MORE;
        }
        *steps -= size;
    }
    while (g->p < pattern.len && pattern.data[g->p] == '*')
        g->p++;
    return g->p == pattern.len ? GLOB_YES : GLOB_NO;
}

bool glob_match(struct slice pattern, struct slice text, bool ignore_case)
{
    struct glob g = {.pattern = pattern, .text = text, .ignore_case = ignore_case};
    enum glob_result result;
    do {
        size_t steps = SIZE_MAX;
        result = glob_step(&g, &steps);
    } while (result == GLOB_MORE);
    return result == GLOB_YES;
}
