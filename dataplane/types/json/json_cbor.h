/* Converts version 4 of ReJSON-RL to JSON text, incrementally. That format is CBOR (RFC 8949) with
 * definite lengths, the little-endian typed arrays of RFC 8746, and tag 65536 for bfloat16 arrays.
 * RedisJSON picks the narrowest type that is exact for an array, so elements are not rounded.
 * The parser validates the text, including its UTF-8 and that names are strings. Pure. */
#pragma once
#include "json_work.h"

#define JSON_CBOR_STEP_MAX 256 /* bytes of text from one step */

/* All zero at the start. */
struct json_cbor {
    bool invalid, complete;
    unsigned depth;
    uint64_t bytes_left;                     /* of the current string or typed array */
    const struct json_cbor_element *element; /* of a typed array */
    uint8_t atom[9], atom_len;               /* an incomplete head or element */
    struct {
        uint64_t items_left;
        bool is_map;
    } open[JSON_DEPTH_MAX];
};

/* Consumes at least one byte of the input, unless it sets `invalid`. Returns the text's end. */
uint8_t *json_cbor_step(struct json_cbor *c, struct slice *in, uint8_t *to);
