/* snprintf() for reports with hundreds of fields, such as INFO and CLIENT LIST. It has the same
 * arguments and results, but converts plain strings, integers and fixed-point numbers itself, which
 * is several times faster. The C library handles every other format, and truncation.
 *
 * Any thread. */
#pragma once
#include <stdarg.h>
#include <stddef.h>

int text_format(char *buf, size_t size, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
int text_vformat(char *buf, size_t size, const char *format, va_list args)
    __attribute__((format(printf, 3, 0)));
