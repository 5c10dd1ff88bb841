#include "functions.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

static struct function_set set;

#define APPLY(...)                                             \
    functions_apply(&set, (const struct slice[]){__VA_ARGS__}, \
                    sizeof((const struct slice[]){__VA_ARGS__}) / sizeof(struct slice))
#define W(text) slice_str(text)

/* The libraries' code, joined by |. */
static void are(const char *expected)
{
    char text[256] = "";
    for (struct function_library *l = set.first; l; l = l->next) {
        strncat(text, (const char *)l->code, l->len);
        strcat(text, "|");
    }
    assert_string_equal(text, expected);
}

static void test_functions(void **state)
{
    assert_true(APPLY(W("FUNCTION"), W("LOAD"), W("#!lua name=a\n1")));
    assert_true(APPLY(W("FUNCTION"), W("LOAD"), W("#!lua  name=ab engine\n2")));
    are("#!lua name=a\n1|#!lua  name=ab engine\n2|");
    assert_true(APPLY(W("function"), W("load"), W("replace"), W("#!lua name=a\n3")));
    are("#!lua  name=ab engine\n2|#!lua name=a\n3|");
    assert_true(APPLY(W("FUNCTION"), W("DELETE"), W("none")));
    assert_true(APPLY(W("FUNCTION"), W("DELETE"), W("ab")));
    are("#!lua name=a\n3|");
    assert_false(APPLY(W("FUNCTION"), W("RESTORE"), W("x")));
    assert_false(APPLY(W("FUNCTION")));
    assert_true(APPLY(W("FUNCTION"), W("FLUSH"), W("ASYNC")));
    are("");
    assert_true(APPLY(W("FUNCTION"), W("LOAD"), W("no name at all")));
    assert_true(APPLY(W("FUNCTION"), W("FLUSH")));
    assert_null(set.first);
}

/* As redis-server 7.0.15 dumped one library, without the footer's sums. */
static void test_restore(void **state)
{
    static const char dump[] = "\xf5\x0e#!lua name=a\n3\x0a\0........";
    const struct slice whole = slice_from((const uint8_t *)dump, sizeof(dump) - 1);
    assert_true(APPLY(W("FUNCTION"), W("LOAD"), W("#!lua name=b\n1")));
    assert_true(APPLY(W("FUNCTION"), W("LOAD"), W("#!lua name=a\n1")));
    assert_true(APPLY(W("FUNCTION"), W("RESTORE"), whole, W("REPLACE")));
    are("#!lua name=b\n1|#!lua name=a\n3|");
    assert_true(APPLY(W("FUNCTION"), W("RESTORE"), whole, W("FLUSH")));
    are("#!lua name=a\n3|");
    for (size_t len = 0; len < whole.len; len++)
        assert_int_equal(APPLY(W("FUNCTION"), W("RESTORE"), slice_from(whole.data, len)),
                         len == 10);
    are("#!lua name=a\n3|");
    assert_true(APPLY(W("FUNCTION"), W("FLUSH")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_functions),
                                       cmocka_unit_test(test_restore)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
