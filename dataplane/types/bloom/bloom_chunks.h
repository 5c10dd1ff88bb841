/* The format of BF.SCANDUMP and BF.LOADCHUNK: a header with all parameters, and then the bits of
 * the parts, in order. The header has the iterator 1. A chunk of bits lies within one part, and its
 * iterator is 1 plus the offset of its end.
 *
 * Owner: as in bloom.h. */
#pragma once
#include "bloom.h"

#define BLOOM_HEADER_BYTES(parts) (20 + 53 * (size_t)(parts))

/* Writes BLOOM_HEADER_BYTES(b->count) bytes, and returns them. */
struct slice bloom_header_write(const struct bloom *b, uint8_t *to);
/* Gives a filter from bloom_new() the parts of an untrusted header. */
enum bloom_result bloom_header_read(struct bloom *b, struct slice header);
/* Returns the bits that follow an iterator and sets the offset in them, or returns NULL. */
struct page_tree *bloom_chunk_find(const struct bloom *b, int64_t iterator, uint64_t *offset);

struct command_sink;
/* Writes the BF.LOADCHUNK commands that create the filter. They omit pages of zeros. */
void bloom_chunks_send(const struct bloom *b, struct command_sink *sink);
