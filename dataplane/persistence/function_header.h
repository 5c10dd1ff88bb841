/* "#!lua name=lib": the first line of a library of functions. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "slice.h"

struct function_header {
    struct slice engine, name; /* in the code or in the scratch buffer; empty: not given */
    uint32_t body_at;          /* of the line feed that ends it */
    char error[168];           /* without a code; empty: the line is valid */
};

/* The size of the scratch buffer for quoted arguments that function_header_parse() needs. */
size_t function_header_scratch_bytes(struct slice code);
/* Arguments are quoted as in inline commands (words.h). A name that was found is in the header even
 * if the line is invalid. */
void function_header_parse(struct slice code, uint8_t *scratch, struct function_header *header);

#define FUNCTION_NAME_WRONG                                                                        \
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one " \
    "character long"
/* As names of libraries and functions are: letters, digits and "_". */
bool function_name_valid(struct slice name);
