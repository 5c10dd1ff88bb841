/* The classes of keyspace events, as notify-keyspace-events names them by letters. */
#pragma once
#include <stdint.h>
#include "slice.h"

enum notify_class {
    NOTIFY_KEYSPACE = 1 << 0,      /* K: published to __keyspace@0__:<key> */
    NOTIFY_KEYEVENT = 1 << 1,      /* E: published to __keyevent@0__:<event> */
    NOTIFY_GENERIC = 1 << 2,       /* g */
    NOTIFY_STRING = 1 << 3,        /* $ */
    NOTIFY_LIST = 1 << 4,          /* l */
    NOTIFY_SET = 1 << 5,           /* s */
    NOTIFY_HASH = 1 << 6,          /* h */
    NOTIFY_ZSET = 1 << 7,          /* z */
    NOTIFY_STREAM = 1 << 8,        /* t */
    NOTIFY_MODULE = 1 << 9,        /* d: JSON documents */
    NOTIFY_EXPIRED = 1 << 10,      /* x */
    NOTIFY_EVICTED = 1 << 11,      /* e */
    NOTIFY_KEY_MISS = 1 << 12,     /* m: not in A */
    NOTIFY_NEW = 1 << 13,          /* n: not in A */
    NOTIFY_OVERWRITTEN = 1 << 14,  /* o: not in A */
    NOTIFY_TYPE_CHANGED = 1 << 15, /* c: not in A */
    NOTIFY_ARRAY = 1 << 16,        /* a: accepted, there are no arrays */
    /* A */
    NOTIFY_ALL = NOTIFY_GENERIC | NOTIFY_STRING | NOTIFY_LIST | NOTIFY_SET | NOTIFY_HASH |
                 NOTIFY_ZSET | NOTIFY_STREAM | NOTIFY_MODULE | NOTIFY_EXPIRED | NOTIFY_EVICTED,
};

/* Returns NULL, or the reason why a letter is rejected. */
const char *notify_classes_parse(struct slice letters, uint32_t *classes);
/* In Redis' order. */
#define NOTIFY_TEXT_SIZE 24
void notify_classes_print(uint32_t classes, char text[NOTIFY_TEXT_SIZE]);
