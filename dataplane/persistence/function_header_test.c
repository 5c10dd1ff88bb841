#include "function_header.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <cmocka.h>

static uint8_t scratch[64];

static void is_read(void **state)
{
    static const char code[] = "#!LUA \t NAME=a_B9\r\nreturn";
    struct function_header h;
    (void)state;
    function_header_parse(slice_str(code), scratch, &h);
    assert_true(slice_equal(h.engine, slice_str("LUA")));
    assert_true(slice_equal(h.name, slice_str("a_B9")));
    assert_string_equal(code + h.body_at, "\nreturn");
    assert_string_equal(h.error, "");
}

static void quotes_are_removed(void **state)
{
    static const char *const lines[] = {"#!lua name=\"lib\"\n", "#!lua name='lib'\n",
                                        "#!\"lua\" \"name=lib\"\n", "#!lua name=l\"\\x69b\"\n"};
    struct function_header h;
    (void)state;
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        function_header_parse(slice_str(lines[i]), scratch, &h);
        assert_string_equal(h.error, "");
        assert_true(slice_equal(h.engine, slice_str("lua")));
        assert_true(slice_equal(h.name, slice_str("lib")));
    }
}

/* The error texts are those of redis-server 7.0.15. */
static void is_refused(void **state)
{
    static const char *const pairs[][2] = {
        {"", "Missing library metadata"},
        {"return 1", "Missing library metadata"},
        {"#!", "Invalid library metadata"},
        {"#!lua name=a", "Invalid library metadata"},
        {"#!lua\n", "Library name was not given"},
        {"#!\n", "Library name was not given"},
        {"#!lua name=\"a\n", "Invalid library metadata"},
        {"#!lua x=1 name=\"a\n", "Invalid library metadata"},
        {"#!lua name=\"c\" \"\"\n", "Invalid metadata value given: "},
        {"#!lua b=c name=a\n", "Invalid metadata value given: b=c"},
        {"#!lua name=a name=b\n", "Invalid metadata value, name argument was given multiple times"},
    };
    struct function_header h;
    (void)state;
    for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
        function_header_parse(slice_str(pairs[i][0]), scratch, &h);
        assert_string_equal(h.error, pairs[i][1]);
    }
    assert_true(slice_equal(h.name, slice_str("a")));
}

static void names(void **state)
{
    (void)state;
    assert_true(function_name_valid(slice_str("azAZ09_")));
    static const char *const wrong[] = {"", "a b", "a-b", "@", "[", "`", "{", "a\x7f", "/", ":"};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        assert_false(function_name_valid(slice_str(wrong[i])));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(is_read), cmocka_unit_test(is_refused),
                                       cmocka_unit_test(quotes_are_removed),
                                       cmocka_unit_test(names)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
