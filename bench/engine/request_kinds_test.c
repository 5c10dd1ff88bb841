#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include "request_kinds.h"

static struct request_kinds kinds;

static bool take(int letter, const char *list)
{
    char text[64]; /* the parser modifies it */
    snprintf(text, sizeof(text), "%s", list);
    return request_kinds_take(&kinds, letter, text);
}

static void numbers_are_digits_alone(void **state)
{
    static const char *const wrong[] = {"", "0", "1e6", "500k", "-1", " 5", "4294967297"};
    unsigned number = 7;
    for (size_t i = 0; i < count_of(wrong); i++)
        assert_false(request_number_parse(wrong[i], &number));
    assert_int_equal(number, 7);
    assert_true(request_number_parse("4294967295", &number));
    assert_int_equal(number, UINT32_MAX);
}

static void every_combination_is_a_kind(void **state)
{
    char name[REQUEST_KIND_NAME_SIZE];
    assert_true(take('m', "get,90:10") && take('o', "uniform,zipf") && take('p', "1,16"));
    assert_int_equal(request_kinds_count(&kinds), 8);
    request_kinds_name(&kinds, 7, name);
    assert_string_equal(name, "90:10_zipf");
    struct requests_plan plan = request_kinds_plan(&kinds, 7);
    assert_int_equal(plan.sets_percent, 10);
    assert_int_equal(plan.pipeline, 16);
}

static void wrong_lists_are_refused(void **state)
{
    assert_false(take('m', "get,put"));
    assert_false(take('m', "90:20"));
    assert_false(take('o', "random"));
    assert_false(take('p', "1,65"));
    assert_false(take('p', "16x"));
    assert_false(take('p', ""));
    assert_false(take('?', "get"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_are_digits_alone),
        cmocka_unit_test(every_combination_is_a_kind),
        cmocka_unit_test(wrong_lists_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
