/* The =~ operator of filters (ADR 50). A pattern in RedisJSON's syntax runs on an automaton, and
 * any other on PCRE2. Both count their work and may yield. Owner: the thread of the context. */
#pragma once
#include "json_value.h"

#define JSON_REGEX_PATTERN_MAX (128 << 10) /* in bytes */

struct json_regex;
extern const char JSON_TOO_COMPLEX[];

/* Returns true if the pattern matches a part of the subject. Both are strings. An invalid pattern
 * matches nothing, and an exceeded limit sets the context's error. *cache starts as NULL and lasts
 * until json_work_end(); so must the pattern. */
bool json_regex_match(struct json_work *w, struct json_regex **cache, struct json pattern,
                      struct json subject, int64_t *steps_left);
