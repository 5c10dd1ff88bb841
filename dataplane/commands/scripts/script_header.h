/* Parses a script's shebang line, such as "#!lua flags=no-writes,allow-stale". */
#pragma once
#include <stdint.h>
#include "slice.h"

struct script_header {
    uint32_t flags;   /* enum script_flags */
    uint32_t body_at; /* offset of the newline that ends the shebang; 0 without a shebang */
};

/* Returns false if the line is invalid, and writes the reason, without an error code, to error. */
bool script_header_parse(struct slice text, struct script_header *header, char *error,
                         size_t error_size);
