/* A string above ENTRY_EMBED_MAX bytes: reference-counted chunks behind an immutable table, changed
 * by copying only the chunks (and the path to them) that change, so that APPEND, SETRANGE and
 * SETBIT on 512 MB do not copy 512 MB. A version that a reader holds never changes.
 *
 * References are atomic: a send queue may hold one past the entry's life; the last put frees. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "lent.h"
#include "slice.h"

struct bigstr;
/* With its header, a chunk fills jemalloc's largest slab size class. From 16 KB on, jemalloc adds a
 * page to every block. */
#define BIGSTR_CHUNK (14336 - 16)

/* All return NULL when memory is short; the old version is untouched and still owned by the caller.
 */
struct bigstr *bigstr_new(struct slice value);
struct bigstr *bigstr_get(struct bigstr *b); /* one more reference */
void bigstr_put(struct bigstr *b);
/* The same in pieces, where the last put would free much: called again until it returns true.
 * budget is in elements of an aggregate, and is reduced by the work done; a part costs several.
 * Nobody else may put the same reference meanwhile. */
bool bigstr_put_some(struct bigstr *b, uint32_t *budget);
size_t bigstr_len(const struct bigstr *b);
size_t bigstr_mem_bytes(const struct bigstr *b);
/* How many of b's bytes are those of from, the version that it was written from; else 0. */
size_t bigstr_shared_bytes(const struct bigstr *b, const struct bigstr *from);
/* About how many of b's bytes no other version has. */
size_t bigstr_own_bytes(const struct bigstr *b);
/* Returns true if this version has several references. */
bool bigstr_is_shared(const struct bigstr *b);
/* A new version with data written at offset, zero-filled in between (zeros that were never written
 * take no memory). */
struct bigstr *bigstr_write(const struct bigstr *b, size_t offset, struct slice data);
/* The same for a few bytes (BIGSTR_PATCH_MAX at most) that are all there, at a fraction of the
 * cost: the next versions remember some changed bytes, before a chunk is copied for all of them. */
#define BIGSTR_PATCH_MAX 16
struct bigstr *bigstr_patch(const struct bigstr *b, size_t offset, struct slice data);
/* The same in place, in a version that its maker has shown to nobody yet: what it shares with
 * others is copied first. False: out of memory, b is good for bigstr_put() only. */
bool bigstr_write_own(struct bigstr *b, size_t offset, struct slice data);
/* The same without a copy of what fills chunks that were not there: it stays where it is, in memory
 * from lent, and nobody else may write there any more. */
bool bigstr_write_lent(struct bigstr *b, size_t offset, struct slice data, struct lent *lent);
/* Counts the rest of lent's memory as b's, because the lent chunks keep all of it allocated. Call
 * it once, after bigstr_write_lent() has appended len bytes from lent at offset. */
void bigstr_count_lent(struct bigstr *b, size_t offset, size_t len, const struct lent *lent);
/* Contiguous bytes from offset on (at most to the end of their chunk); empty at the end. */
struct slice bigstr_peek(const struct bigstr *b, size_t offset);
/* Prefetches one level of the way to the first bytes. Each level reads the previous one, so call it
 * for several strings with level 0, then 1 and so on, to overlap their cache misses. */
#define BIGSTR_PREFETCH_LEVELS 3
void bigstr_prefetch(const struct bigstr *b, unsigned level);
void bigstr_copy(const struct bigstr *b, size_t offset, size_t len, uint8_t *dst);

/* Opens a version that has not been published yet. Does nothing if the version has patches. */
void bigstr_open(struct bigstr *b);
/* Ends its changes in place (in_place.h). The caller holds the slot lock. */
void bigstr_seal(struct bigstr *b);
