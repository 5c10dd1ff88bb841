/* Compiled patterns must agree with glob_match() on every text. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>
#include "numbers.h"
#include "pattern_shape.h"
#include "rng.h"

static void test_which_have_one(void **state)
{
    static const struct {
        const char *glob;
        bool has_shape;
    } rows[] = {
        {"app:*", true},
        {"app:**", true},
        {"*", true},
        {"", true},
        {"k", true},
        {"*:cart", true},
        {"user:*:name", true},
        {"*{tag}*", true},
        {"user:*:cart:*", true},
        {"user:?:*", true},
        {"a\\*b*", true},
        {"{a-very-long-tag}:*", true},
        {"*:a-very-long-ending", true},
        {"{a-very-long-tag}:?*", false},
        {"*a-long-part*", false},
        {"[ab]*", false},
        {"a*b*c*d", false},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct pattern_shape shape;
        if (pattern_shape_of(slice_str(rows[i].glob), &shape) != rows[i].has_shape)
            fail_msg("%s", rows[i].glob);
    }
}

enum { LENGTH = 48 };

/* Generates text from a small alphabet, so that near matches are frequent. */
static size_t text_make(struct rng *rng, const char *letters, size_t count, uint8_t *text)
{
    size_t len = (size_t)rng_below(rng, 4) == 0 ? (size_t)rng_below(rng, LENGTH + 1)
                                                : (size_t)rng_below(rng, 12);
    for (size_t i = 0; i < len; i++)
        text[i] = (uint8_t)(rng_below(rng, 6) == 0 ? letters[rng_below(rng, count)] : 'a');
    return len;
}

/* Generates a text from glob by expanding its wildcards, then may change or drop one byte. */
static size_t text_like(struct rng *rng, struct slice glob, uint8_t *text)
{
    size_t len = 0;
    for (size_t i = 0; i < glob.len; i++) {
        uint64_t stars = glob.data[i] == '*' ? rng_below(rng, 12) : 0;
        for (; stars > 0 && len < LENGTH; stars--)
            text[len++] = (uint8_t) "ab"[rng_below(rng, 2)];
        if (glob.data[i] != '*' && len < LENGTH)
            text[len++] = glob.data[i] == '?' ? 'b' : glob.data[i];
    }
    if (len > 0 && rng_below(rng, 2) == 0)
        text[rng_below(rng, len)] = 'b';
    return len - (len > 0 && rng_below(rng, 4) == 0);
}

static void test_as_globs(void **state)
{
    enum { GLOBS = 20000, TEXTS = 20 };
    unsigned shapes = 0, fits = 0, misses = 0;
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < GLOBS; i++) {
        uint8_t pattern[LENGTH], text[LENGTH];
        struct slice glob = slice_from(pattern, text_make(&rng, "*?*b\\", 5, pattern));
        struct pattern_shape shape;
        if (!pattern_shape_of(glob, &shape))
            continue;
        shapes++;
        for (unsigned t = 0; t < TEXTS; t++) {
            size_t len = t % 4 ? text_like(&rng, glob, text) : text_make(&rng, "b*?", 3, text);
            struct slice given = slice_from(text, len);
            bool want = glob_match(glob, given, false);
            if (pattern_shape_matches(&shape, given, text_ends_of(given)) != want)
                fail_msg("%.*s %.*s", (int)glob.len, pattern, (int)len, text);
            *(want ? &fits : &misses) += 1;
        }
    }
    assert_true(shapes > GLOBS / 2 && fits > shapes && misses > shapes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_which_have_one),
        cmocka_unit_test(test_as_globs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
