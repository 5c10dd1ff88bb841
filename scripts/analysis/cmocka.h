/* Replaces <cmocka.h> for clang-tidy. cmocka does not declare that a failed assertion leaves the
 * test, so the analyser would follow the paths after it. */
#pragma once
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include_next <cmocka.h>

#undef assert_true
#undef assert_false
#undef assert_non_null
#undef assert_null
#undef assert_int_equal
#undef assert_int_not_equal
#undef assert_in_range
#undef fail
#undef skip

#define fail() __builtin_trap()
#define skip() __builtin_trap()
#define assert_true(condition) ((condition) ? (void)0 : fail())
#define assert_false(condition) assert_true(!(condition))
#define assert_non_null(pointer) assert_true(pointer)
#define assert_null(pointer) assert_false(pointer)
#define assert_int_equal(a, b) assert_true((uintmax_t)(a) == (uintmax_t)(b))
#define assert_int_not_equal(a, b) assert_true((uintmax_t)(a) != (uintmax_t)(b))
#define assert_in_range(value, min, max) \
    assert_true((uintmax_t)(value) - (uintmax_t)(min) <= (uintmax_t)(max) - (uintmax_t)(min))
