/* Runs a pattern on PCRE2's backtracking matcher. A callout before each item of the pattern counts
 * the work and may yield. Compilation and a single item cannot yield, so their worst case is
 * estimated first, and is JSON_TOO_COMPLEX beyond a limit. Owner and errors: regex_work.h. */
#pragma once
#include "regex_work.h"

struct regex_backtrack;

/* Returns NULL without an error if the pattern is invalid or has a back reference. */
struct regex_backtrack *regex_backtrack_new(struct regex_work *r, struct json pattern);
bool regex_backtrack_match(struct regex_backtrack *b, struct json subject);
/* b may be NULL. */
void regex_backtrack_free(struct regex_work *r, struct regex_backtrack *b);
