/* A text that grows while it is written, for INFO and reports. Owner: one thread. All zero is
 * empty. */
#pragma once
#include <stdbool.h>
#include <stddef.h>

struct text {
    char *data; /* malloc, NUL-terminated once something was written */
    size_t len, size;
};

/* Texts are small: they grow into the reserve if they must (reserve.h). */
void text_printf(struct text *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
void text_append(struct text *t, const char *data, size_t len);
/* "1.53M", as Redis writes sizes for people. */
#define TEXT_SIZE_ROOM 32
const char *text_size(char buf[TEXT_SIZE_ROOM], unsigned long long bytes);
