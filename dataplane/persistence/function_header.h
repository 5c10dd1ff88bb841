/* Parser for the first line of a function library, e.g. "#!lua name=lib". */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "slice.h"

struct function_header {
    struct slice engine, name; /* in the code or in the scratch buffer; empty: not given */
    uint32_t body_at;          /* offset of the line feed that ends the line */
    char error[168];           /* without an error code; empty: the line is valid */
};

/* Returns the size of the scratch buffer that function_header_parse() needs for quoted
 * arguments. */
size_t function_header_scratch_bytes(struct slice code);
/* Arguments are quoted as in inline commands (words.h). A name that was found is in the header even
 * if the line is invalid. */
void function_header_parse(struct slice code, uint8_t *scratch, struct function_header *header);

#define FUNCTION_NAME_WRONG                                                                        \
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one " \
    "character long"
/* Returns true for a valid library or function name: one or more letters, digits and
 * underscores. */
bool function_name_valid(struct slice name);
