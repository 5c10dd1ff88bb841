#include "notify_class.h"
#include <stddef.h>
#include <string.h>
#include "check.h"

/* In the order in which they are printed. */
static const struct {
    char letter;
    uint32_t class;
} letters_of[] = {
    {'g', NOTIFY_GENERIC},     {'$', NOTIFY_STRING},       {'l', NOTIFY_LIST},
    {'s', NOTIFY_SET},         {'h', NOTIFY_HASH},         {'z', NOTIFY_ZSET},
    {'x', NOTIFY_EXPIRED},     {'e', NOTIFY_EVICTED},      {'t', NOTIFY_STREAM},
    {'d', NOTIFY_MODULE},      {'a', NOTIFY_ARRAY},        {'n', NOTIFY_NEW},
    {'o', NOTIFY_OVERWRITTEN}, {'c', NOTIFY_TYPE_CHANGED}, {'K', NOTIFY_KEYSPACE},
    {'E', NOTIFY_KEYEVENT},    {'m', NOTIFY_KEY_MISS},
};

_Static_assert(count_of(letters_of) + 1 < NOTIFY_TEXT_SIZE, "all letters fit");

static uint32_t class_of(uint8_t letter)
{
    if (letter == 'A')
        return NOTIFY_ALL;
    for (size_t i = 0; i < count_of(letters_of); i++) {
        if (letters_of[i].letter == letter)
            return letters_of[i].class;
    }
    return 0;
}

const char *notify_classes_parse(struct slice letters, uint32_t *classes)
{
    *classes = 0;
    for (size_t i = 0; i < letters.len; i++) {
        uint32_t class = class_of(letters.data[i]);
        if (!class && memchr("STIV", letters.data[i], 4))
            return "Subkey notifications (the classes S, T, I and V) are not supported.";
        if (!class)
            return "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
        *classes |= class;
    }
    return NULL;
}

/* A stands for what it contains; n is not shown beside it (as Redis 7.0). Redis 8 also hides o
 * and c, but CONFIG REWRITE would then lose them. */
void notify_classes_print(uint32_t classes, char text[NOTIFY_TEXT_SIZE])
{
    uint32_t hidden = 0;
    if ((classes & NOTIFY_ALL) == NOTIFY_ALL) {
        *text++ = 'A';
        hidden = NOTIFY_ALL | NOTIFY_ARRAY | NOTIFY_NEW;
    }
    for (size_t i = 0; i < count_of(letters_of); i++) {
        if (classes & ~hidden & letters_of[i].class)
            *text++ = letters_of[i].letter;
    }
    *text = '\0';
}
