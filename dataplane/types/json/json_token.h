/* Validates the parser's numbers, literals and special string characters, and writes their
 * canonical text. Pure. */
#pragma once
#include "json_number.h"

struct json_token {
    const char *error; /* NULL if the token is valid */
    uint16_t read;     /* input bytes, including an offending one */
    uint16_t written;  /* at most NUMBER_TEXT_SIZE, which `to` must have space for */
    bool at_end;       /* more input could change the result */
};

/* The input is not empty. */
struct json_token json_token_number(struct slice in, uint8_t *to, enum json_precision precision);
struct json_token json_token_literal(struct slice in, uint8_t *to);
/* For an escape, a control character or non-ASCII characters. */
struct json_token json_token_special(struct slice in, uint8_t *to);

extern const char JSON_EOF_IN_VALUE[], JSON_EOF_IN_STRING[];
