/* The =~ operator of filters, on PCRE2. A callout before each item of the pattern counts the work
 * and may yield. Owner: the thread of the context. */
#pragma once
#include "json_value.h"

/* In bytes. Compiling, and scanning for one repeated item, cannot yield. */
#define JSON_REGEX_PATTERN_MAX 1024
#define JSON_REGEX_SUBJECT_MAX (1 << 20)

struct json_regex;
extern const char JSON_TOO_COMPLEX[];

/* Returns true if the pattern matches a part of the subject. Both are strings. An invalid pattern
 * matches nothing, and an exceeded limit sets the context's error. *cache starts as NULL and lasts
 * until json_work_end(); so must the pattern. */
bool json_regex_match(struct json_work *w, struct json_regex **cache, struct json pattern,
                      struct json subject, int64_t *steps_left);
