/* Chooses the size of a query buffer that must grow. The client is charged for all of it.
 *
 * The aims are to move few bytes, to end with little unused space, because a large value keeps the
 * buffer, and to give a slow client little more than it has sent. Sizes are in bytes. Pure. */
#pragma once
#include <stddef.h>
#include "parse.h"

/* A buffer may be this many times as large as its contents, */
#define QUERY_AHEAD_FACTOR 32
/* or this many while the memory for clients is scarce. */
#define QUERY_AHEAD_FACTOR_SCARCE 2
/* The size of a buffer is a power of two up to here. */
#define QUERY_SMALL_MAX (64 * 1024)
/* Up to here, the buffer's size ignores what the client has announced. One full TCP segment is
 * more, so that the buffer does not move for each of the next ones. */
#define QUERY_TRUST_MIN 1024

struct query_growth {
    const struct resp_parser *parser; /* of the command at the start of the buffer */
    size_t size;                      /* now; less than need */
    size_t need;
    size_t limit; /* the client is closed soon after it has sent more */
};

/* Returns the next size, which is at least need. factor is one of the two above. */
size_t query_size_next(const struct query_growth *g, unsigned factor);
