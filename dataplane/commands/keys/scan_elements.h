/* HSCAN, SSCAN and ZSCAN: what they have in common, also with SCAN. */
#pragma once
#include "aggregate.h"
#include "dict.h"

/* One call of an object's scan function: hash_scan, set_scan. */
typedef uint64_t (*scan_step)(const void *object, uint64_t cursor,
                              void (*each)(void *arg, const struct dict_item *item), void *arg);

/* A cursor as strtoul() reads it, which is what Redis takes: a sign and leading zeros are fine,
 * blanks are not. A negative or empty cursor is invalid. */
bool scan_cursor_parse(struct slice text, uint64_t *cursor);
/* Replies with the error for an option that the command does not take. */
void scan_reject_option(struct call *c, struct slice word);
/* The whole command: key, cursor, options, reply. with_values: elements are pairs. */
void scan_elements(struct call *c, enum obj_type type, scan_step step, bool with_values);
