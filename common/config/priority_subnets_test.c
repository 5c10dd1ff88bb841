#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>
#include "check.h"
#include "priority_subnets.h"

static void test_membership(void **state)
{
    static const struct {
        const char *list, *peer;
        bool included;
    } cases[] = {
        {"", "10.0.0.1:1", false},
        {"10.0.0.1", "10.0.0.1:1", true},
        {"10.0.0.1", "10.0.0.11:1", false},
        {"::1, 10.0.0.0/23", "10.0.1.255:65535", true},
        {"::1,10.0.0.0/23", "10.0.2.0:1", false},
        {"10.0.0.1 fd00::/8", "[fd77::1]:1", true},
        {"fe80::/10", "[fe80::1%eth0]:1", true},
        {"::/0", "10.0.0.1:1", false},
        {"0.0.0.0/0", "[::1]:1", false},
        {"0.0.0.0/0 ::/0", NULL, false},
        {"0.0.0.0/0 ::/0 unix", "?:0", false},
        {"::1 unix", NULL, true},
    };
    for (size_t i = 0; i < count_of(cases); i++) {
        assert_true(priority_subnets_validate(cases[i].list, (char[CONFIG_ERROR_SIZE]){0}));
        assert_int_equal(priority_subnets_include(cases[i].list, cases[i].peer), cases[i].included);
    }
}

static void test_invalid_lists(void **state)
{
    static const char *const lists[] = {"10.0.0.1/33", "::/129", "::1 host", "10.0.0.1/", " ,"};
    char err[CONFIG_ERROR_SIZE], many[4 * PRIORITY_SUBNETS_MAX + 8] = "";
    for (size_t i = 0; i < count_of(lists); i++)
        assert_false(priority_subnets_validate(lists[i], err));
    for (int i = 0; i <= PRIORITY_SUBNETS_MAX; i++)
        assert_int_equal(priority_subnets_validate(strcat(many, "::1 "), err),
                         i < PRIORITY_SUBNETS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_membership),
                                       cmocka_unit_test(test_invalid_lists)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
