/* A byte array of fixed length, stored as a radix tree of pages. A page is allocated when it is
 * first written, so creating an array takes constant time. So does copying one: the copies share
 * their nodes, and a writer duplicates the shared nodes on the path to its page.
 *
 * Owner: one thread for each copy.
 *
 * Memory ordering. A node is immutable while it, or a node above it, has several references. A
 * reference is dropped with release ordering, and a count of one is read with acquire ordering. All
 * reads through other copies therefore precede the last owner's writes and its free(). */
#pragma once
#include "mover.h"
#include "pace.h"
#include "slice.h"

/* With its reference count, a page takes 4 KB. Digests depend on this size. */
#define PAGE_TREE_PAGE_BYTES 4088
/* The cost of copying a page, for struct pace. */
#define PAGE_TREE_PAGE_COST 4

struct page_tree {
    struct page_node *root; /* NULL, like any absent node: all bytes are zero */
    uint64_t len;
    unsigned height; /* 0: the root is a page */
};

struct page_tree page_tree_of_zeros(uint64_t len);
struct page_tree page_tree_share(const struct page_tree *t);
/* Frees nodes while *budget lasts, and reduces it. Returns true when the tree is gone. */
bool page_tree_free_some(struct page_tree *t, uint32_t *budget);
/* Returns the memory that the tree takes once all of its pages are written. */
size_t page_tree_mem_bytes(const struct page_tree *t);
/* Estimates the bytes in allocated pages that no copy shares, from at most this many evenly spaced
 * pages. probes is at least 1. */
size_t page_tree_private_bytes(const struct page_tree *t, uint64_t probes);

/* Returns the bytes from offset, which is below len, to the end of their page. */
struct slice page_tree_peek(const struct page_tree *t, uint64_t offset);
/* Returns true if all bytes are zero. They must not be longer than a page. */
bool page_tree_is_zero(struct slice bytes);
/* Returns the address of a byte for writing, or NULL when out of memory. It stays valid until the
 * tree is shared, defragmented or freed. */
uint8_t *page_tree_own(struct page_tree *t, uint64_t offset);
/* Overwrites a range. Returns false, with no byte changed, when out of memory. */
bool page_tree_write(struct page_tree *t, uint64_t offset, struct slice bytes,
                     const struct pace *pace);

/* As in object_defrag.h; *page is the cursor. Shared nodes stay in place. */
bool page_tree_defrag(struct page_tree *t, uint64_t *page, struct mover *m);
