/* Built with JSON_TINY, so that longer subjects are trees, and with a malloc() that fails on
 * request. */
#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "json_regex.h"
#include "json_select.h"
#include "rng.h"
#include "test_seed.h"
#include "test_size.h"
#include "testing/json_check.h"
#include "text.h"

enum result { NO, YES, REFUSED, NO_MEMORY };

static struct rng rng;
static unsigned fails_in; /* allocations until one fails; 0: none does */
static bool is_matching;
static size_t steps, pause_cost_max; /* of the last match */

void *__real_malloc(size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_malloc(size_t size)
{
    return is_matching && fails_in > 0 && --fails_in == 0 ? NULL : __real_malloc(size);
}

static void pause_record(struct json_work *w, size_t cost)
{
    pause_cost_max = cost > pause_cost_max ? cost : pause_cost_max;
}

static struct json string_of(struct json_work *w, const char *content)
{
    struct json_parsed parsed;
    json_t *string = json_string(content);
    char *text = json_dumps(string, JSON_ENCODE_ANY);
    assert_true(json_parse(w, slice_str(text), any_json, &parsed));
    json_decref(string);
    free(text);
    return parsed.value;
}

static enum result match(const char *pattern, const char *subject)
{
    struct json_work w;
    struct json_regex *cache = NULL;
    json_work_init(&w);
    struct json p = string_of(&w, pattern), s = string_of(&w, subject);
    int64_t limit = JSON_STEPS_BASE + JSON_STEPS_PER_BYTE * (int64_t)strlen(subject), left = limit;
    w.pause = pause_record;
    w.cost = pause_cost_max = 0;
    is_matching = true;
    bool matches = json_regex_match(&w, &cache, p, s, &left);
    is_matching = false;
    steps = (size_t)(limit - left);
    if (!w.error && strlen(subject) < 100) /* a search leaves nothing behind */
        assert_int_equal(json_regex_match(&w, &cache, p, s, &(int64_t){INT64_MAX}), matches);
    work_finish(&w);
    return w.error == JSON_NO_MEMORY ? NO_MEMORY : w.error ? REFUSED : matches ? YES : NO;
}

/* The result is valid for two calls. */
static const char *repeated(const char *prefix, unsigned count, const char *part,
                            const char *suffix)
{
    static struct text texts[2];
    static unsigned calls;
    struct text *t = &texts[calls++ % 2];
    t->len = 0;
    text_printf(t, "%s", prefix);
    while (count-- > 0)
        text_append(t, part, strlen(part));
    text_printf(t, "%s", suffix);
    return t->data;
}

static const struct {
    const char *pattern, *hit, *miss;
} cases[] = {
    {"^\\w+$", "e\u0301\u203f\u4e2d_1", "\u00b2"},
    {"\\d\\s", "\u0663\u2003", "1\u180e"},
    {"\\b\u00e9", " \u00e9", "a\u00e9"},
    {"(?-u)a\\b", "a\u00e9", "ab"},
    {"\\<a\\b{end}", "b a", "ba"},
    {"\\b{start-half}-\\b{end-half}", "-", "-a"},
    {"(?i)k", "\u212a", "\u00aa"},
    {"(?i)S", "\u017f", "\u00bf"},
    {"\\bX", "a a X", "a a aX"},
    {"(\u00e9b?){1,40}$", "\u10e9\u00e9", "\u00e9\u10e9"},
    {"a$", "a", "a\n"},
    {"(?m)^a$", "b\na\n", "a\r\n"},
    {"(?mR)^a.?$", "b\ra\r\n", "abc\r"},
    {"(?s:.).", "\na", "a\n"},
    {"(?i)k\u017f\u03c3", "\u212aS\u03c2", "kso"},
    {"(?i)[^\u0430-\u044f]", "a", "\u0416"},
    {"((?i)a|b)c", "Bc", "BC"},
    {"(?i)\\p{Lu}", "\u00e9", "1"},
    {"[[:alpha:]]", "a", "\u00e9"},
    {"[a-z&&[^aeiou]--x~~1]", "1", "ax&"},
    {"^[]a-]+$", "]-", "b"},
    {"\\p{Uppercase Letter}\\p{gc!=N}\\p{IsGreek}", "A-\u03b1", "A1\u03b1"},
    {"\\p{Han}", "\u4e2d", "\u3001"},
    {"\\x41\\u00e9\\U{1F600}\\v", "A\u00e9\U0001f600\v", "A\u00e9\U0001f600\n"},
    {"(?x) (?P<n> a ) [ b ]{ 2 } # c", "abb", "a b"},
    {"^a++a{2}{2}$", "aaaaa", "aaaa"},
    /* Only PCRE2 accepts these. */
    {"(?<!a)b(?=c)", "bc", "abc"},
    {"^\\X{2}$", "e\u0301\U0001f1e9\U0001f1ea", "e\u0301"},
    {"^(<(?1)*>)\\Z", "<<><>>", "<<>"},
    {"\\Q.\\E{x", ".{x", "a{x"},
    {"(?i)[\\h\u0430-\u044f]", "\u0416", "a"},
    /* Neither engine accepts these. */
    {"a|(", NULL, "a("},
    {"a|[b", NULL, "a"},
    {"a|\\", NULL, "a"},
    {"a|\\p{x", NULL, "a"},
    {"a{2,1}", NULL, "aa"},
    {"(a)\\1", NULL, "aa"},
    {"(?-u).", NULL, "a"},
};

static void test_syntax_with_failed_allocations(void **state)
{
    for (size_t i = 0; i < count_of(cases); i++) {
        if (match(cases[i].pattern, cases[i].miss) != NO)
            fail_msg("%s on %s", cases[i].pattern, cases[i].miss);
        for (unsigned nth = 1; cases[i].hit && fails_in == 0; nth++) {
            fails_in = nth;
            enum result result = match(cases[i].pattern, cases[i].hit);
            if (result != (fails_in == 0 ? NO_MEMORY : YES))
                fail_msg("%s on %s, allocation %u", cases[i].pattern, cases[i].hit, nth);
        }
        fails_in = 0;
    }
}

#define PICK(array) (array)[rng_below(&rng, count_of(array))]

static void pattern_add(struct text *t, unsigned depth)
{
    static const char *const atoms[] = {"a", "b", ".", "[^a]", "\\w", "\u00e9", "(?i:\u00c9)"};
    static const char *const others[] = {"^", "$", "\\b", "\\B", "|"};
    static const char *const repeats[] = {"",   "",    "",      "?",     "*",
                                          "+?", "{2}", "{0,2}", "{2,4}", "{3,}"};
    for (size_t count = 1 + rng_below(&rng, 4); count > 0; count--) {
        size_t kind = rng_below(&rng, 5);
        if (kind == 0) {
            text_printf(t, "%s", PICK(others));
            continue;
        }
        if (kind == 1 && depth > 0) {
            text_printf(t, "(");
            pattern_add(t, depth - 1);
            text_printf(t, ")");
        } else {
            text_printf(t, "%s", PICK(atoms));
        }
        text_printf(t, "%s", PICK(repeats));
    }
}

/* The prefix selects PCRE2. */
static void test_engines_agree(void **state)
{
    static const char prefix[] = "(*NO_START_OPT)(*NO_AUTO_POSSESS)";
    static const char *const characters[] = {"a", "a", "b", " ", "\u00e9"};
    for (unsigned i = 0; i < test_size(3000, 300000); i++) {
        struct text pattern = {0};
        char subject[32] = "";
        text_printf(&pattern, "%s", prefix);
        pattern_add(&pattern, 2);
        for (size_t len = rng_below(&rng, 12); len > 0; len--)
            strcat(subject, PICK(characters));
        enum result want = match(pattern.data, subject);
        if (want != REFUSED && match(pattern.data + strlen(prefix), subject) != want)
            fail_msg("%s on \"%s\"", pattern.data, subject);
        free(pattern.data);
    }
}

static void test_linear_time(void **state)
{
    static const char *const patterns[] = {".+refund", "(\\w+\\s?)*\\d", "(a|.a|..)+\\d",
                                           ".{5000,9000}\\d"};
    for (size_t i = 0; i < count_of(patterns); i++) {
        assert_int_equal(match(patterns[i], repeated("", 10000, "a\u4e2d", "refund1")), YES);
        assert_in_range(steps, 1000, 20000);
        assert_in_range(pause_cost_max, 1, 100000);
    }
    assert_int_equal(match("b$", repeated("", 1 << 17, "aaaaaaaa", "b")), YES);
    assert_int_equal(
        match(repeated("(?i)", 125, "[ -\U0010ffff]", ""), repeated("", 125, "\u00e9", "")), YES);
    assert_in_range(steps, 1, 2000);
    assert_int_equal(match(repeated("^[\\pL", 400, "\\pN", "]*$"), repeated("", 50000, "a", "")),
                     YES);
    assert_in_range(steps, 1, 50000);
}

static void test_impossible_matches_are_cheap(void **state)
{
    static const char *const patterns[] = {"(.|\\n){0,500}X", "(\\w+ ?){1,300}X",
                                           "(?i)^(\\w+ ?){1,300}X"};
    for (size_t i = 0; i < count_of(patterns); i++) {
        assert_int_equal(match(patterns[i], repeated("", 5000, "abc ", "")), NO);
        assert_in_range(steps, 1, 5000);
        assert_int_equal(match(patterns[i], "abc X"), YES);
    }
    assert_int_equal(
        match(repeated("", 160, "\\bABC|", "^x"), repeated("", 5000, "ab\u00e9 ", "ABC")), YES);
    assert_in_range(steps, 1, 5000);
}

static void test_refusal_precedes_the_work(void **state)
{
    const char *flag = "\U0001f1e9\U0001f1ea";
    assert_int_equal(match("^\\X+$", repeated("", 500, flag, "")), YES);
    assert_int_equal(match("^\\X+$", repeated("", 10000, flag, "")), REFUSED);
    assert_in_range(pause_cost_max, 1, 100000);
    assert_int_equal(match(repeated("^(?=a)[", 330, "\\pN", "\\pL]*$"), "aaa"), YES);
    assert_int_equal(
        match(repeated("^(?=a)[", 330, "\\pN", "\\pL]*$"), repeated("", 50000, "a", "")), REFUSED);
    assert_in_range(pause_cost_max, 1, 200000);
    static const char *const ranges[] = {"[ -\U0010ffff]", "[ -\\x{10ffff}]", "[ -\\E\\o{4177777}]",
                                         "[ -\\N{U+10ffff}]", "[ -\\Q\U0010ffff\\E]"};
    for (size_t i = 0; i < count_of(ranges); i++)
        assert_int_equal(match(repeated("(?=a)(?si)", 50, ranges[i], ""), "a"), REFUSED);
    assert_int_equal(match("(?=a)(?i)[ -\U0010ffff]", "a"), YES);
    assert_int_equal(match("(((){9999}){9999}){9999}", "a"), REFUSED);
    assert_int_equal(match(repeated("", 50000, "(", ""), "a"), REFUSED);
    assert_int_equal(match(repeated("", 50000, "[", ""), "a"), REFUSED);
    assert_int_equal(match(repeated("a", 50000, "*", ""), "a"), REFUSED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_syntax_with_failed_allocations),
        cmocka_unit_test(test_engines_agree),
        cmocka_unit_test(test_linear_time),
        cmocka_unit_test(test_impossible_matches_are_cheap),
        cmocka_unit_test(test_refusal_precedes_the_work),
    };
    rng_seed(&rng, test_seed());
    return cmocka_run_group_tests(tests, NULL, NULL);
}
