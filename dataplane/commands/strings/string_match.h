/* Evaluates the conditions of SET ... IFEQ and its variants, DELEX and DELIFEQ.
 *
 * Owner: the calling lcore, which holds the key or has looked it up without a lock. */
#pragma once
#include "set_options.h"

enum string_match {
    STRING_MATCHES,
    STRING_DIFFERS,
    STRING_MATCH_FAILED, /* error reply, or the call was deferred: the handler must return */
};

/* Tests e against the single SET_MATCHES condition in flags, whose argument is wanted. A missing
 * key (e is NULL) is unequal to every value. */
enum string_match string_match(struct call *c, const struct entry *e, unsigned flags,
                               struct slice wanted);

/* The digest is the 64-bit XXH3 of the value, in hexadecimal. */
#define STRING_DIGEST_LEN 16
/* Returns false if the call was deferred. */
bool string_digest(struct call *c, const struct entry *e, char text[STRING_DIGEST_LEN + 1]);
