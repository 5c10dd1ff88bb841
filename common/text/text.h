/* A text that grows while it is written, for INFO and reports. Owner: one thread. All zero is
 * empty. */
#pragma once
#include <stddef.h>

struct text {
    char *data; /* malloc, NUL-terminated once something was written */
    size_t len, size;
    bool failed; /* an allocation failed, so the text is incomplete */
};

/* Texts are small: they grow into the reserve if they must (reserve.h). */
void text_printf(struct text *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
void text_append(struct text *t, const char *data, size_t len);
/* For texts that may be large: sets t->failed instead of using the reserve. */
void text_try_printf(struct text *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Makes room for len more bytes and a NUL, for the caller to write. With may_fail, it sets
 * t->failed and returns false instead of using the reserve. */
bool text_grow(struct text *t, size_t len, bool may_fail);
/* Returns a NUL-terminated copy from malloc(). */
char *text_copy(const void *data, size_t len);
/* "1.53M", as Redis writes sizes for people. */
#define TEXT_SIZE_ROOM 32
const char *text_size(char buf[TEXT_SIZE_ROOM], unsigned long long bytes);
