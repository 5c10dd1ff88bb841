#include "text.h"
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "reserve.h"
#include "text_format.h"

bool text_grow(struct text *t, size_t len, bool may_fail)
{
    if (may_fail && t->failed)
        return false;
    if (t->size - t->len > len)
        return true;
    size_t size = t->size ? 2 * t->size : 1024;
    while (size - t->len <= len)
        size *= 2;
    char *data = may_fail ? realloc(t->data, size) : must_realloc(t->data, size);
    if (!data) {
        t->failed = true;
        return false;
    }
    t->data = data;
    t->size = size;
    return true;
}

void text_append(struct text *t, const char *data, size_t len)
{
    text_grow(t, len, false);
    if (len > 0)
        memcpy(t->data + t->len, data, len);
    t->len += len;
    t->data[t->len] = '\0';
}

static void text_vprintf(struct text *t, bool may_fail, const char *format, va_list args)
{
    for (size_t want = 128; text_grow(t, want, may_fail);) {
        va_list copy;
        va_copy(copy, args);
        int len = text_vformat(t->data + t->len, t->size - t->len, format, copy);
        va_end(copy);
        CHECK(len >= 0);
        want = (size_t)len;
        if (want < t->size - t->len) {
            t->len += want;
            return;
        }
    }
}

void text_printf(struct text *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    text_vprintf(t, false, format, args);
    va_end(args);
}

void text_try_printf(struct text *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    text_vprintf(t, true, format, args);
    va_end(args);
}

char *text_copy(const void *data, size_t len)
{
    char *copy = must_calloc(1, len + 1);
    return len > 0 ? memcpy(copy, data, len) : copy;
}

const char *text_size(char buf[TEXT_SIZE_ROOM], unsigned long long bytes)
{
    static const char units[] = "KMGTP";
    double value = (double)bytes;
    if (bytes < 1024) {
        text_format(buf, TEXT_SIZE_ROOM, "%lluB", bytes);
        return buf;
    }
    unsigned unit = 0;
    for (value /= 1024; value >= 1024 && unit + 2 < sizeof(units); unit++)
        value /= 1024;
    text_format(buf, TEXT_SIZE_ROOM, "%.2f%c", value, units[unit]);
    return buf;
}
