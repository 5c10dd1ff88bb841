/* The reference-counted nodes of large JSON values (ADR 49).
 *
 * Any thread that holds a reference may read a node and everything below it. A writer descends from
 * its root and copies each shared node, so it changes only nodes that no other root reaches.
 *
 * Memory ordering. Only the holder of a reference adds one, so that increment is relaxed. Dropping
 * one is an acquire-release operation, and the test for sharing is an acquire load. The reads of a
 * former holder therefore precede any change or free.
 *
 * Functions that return false or NULL are out of memory. They have then changed no content, and
 * they do not set the context's error. */
#pragma once
#include <stdatomic.h>
#include "json_work.h"
#include "threshold.h"

/* Tests define JSON_TINY, so that small documents become deep trees. */
#ifdef JSON_TINY
#define JSON_SIZE(usual, tiny) (tiny)
#define JSON_SIZE_MAX(usual, tiny) (tiny)
#else
#define JSON_SIZE(usual, tiny) THRESHOLD(NODES, usual, tiny)
#define JSON_SIZE_MAX(usual, tiny) (usual)
#endif

enum json_node_kind {
    /* These hold bytes. */
    NODE_RUN,    /* whole items, each with its comma or colon (json_text.h) */
    NODE_TEXT,   /* a part of a string that splits no escape, or a whole flat document */
    NODE_BUCKET, /* entries of a name index */
    /* These hold slots. */
    NODE_BRANCH, /* of a B-tree: only branches, or only runs, texts and values */
    NODE_TRIE,   /* of a name index */
    /* These are values. Slot 0 is the root branch. Slot 1 of an object is its name index. */
    NODE_STRING,
    NODE_ARRAY,
    NODE_OBJECT,
};

/* A reference, with the totals of the subtree. A value counts as one item with a terminator. */
struct json_slot {
    struct json_node *node;
    size_t count; /* items; in a string, decoded bytes */
    size_t text_bytes, mem_bytes;
};

struct json_node {
    union {
        struct {
            _Atomic(uint32_t) references;
            uint32_t count; /* of a run or text, as in its slot */
        };
        struct json_node *next_garbage;
    };
    uint32_t size; /* of the content, in bytes */
    enum json_node_kind kind;
    struct json_slot slots[];
};

static inline uint8_t *json_node_bytes(struct json_node *n)
{
    return (uint8_t *)(n + 1);
}

static inline struct slice json_node_text(const struct json_node *n)
{
    return slice_from(n + 1, n->size);
}

static inline size_t json_node_slots(const struct json_node *n)
{
    return n->kind >= NODE_BRANCH ? n->size / sizeof(struct json_slot) : 0;
}

static inline struct json_node *json_node_hold(struct json_node *n)
{
    atomic_fetch_add_explicit(&n->references, 1, memory_order_relaxed);
    return n;
}

/* The bytes of the nodes that this thread has allocated, less those that it has freed. Its change
 * between two yields belongs to one operation. */
extern thread_local int64_t json_node_balance_bytes;

/* Frees a node without dropping its children. n may be NULL. */
void json_node_free(struct json_node *n);
/* Returns a node with one reference and uninitialised content. */
struct json_node *json_node_new(enum json_node_kind kind, size_t size);
/* Returns a new node with a part of n's content, and with n's count. */
struct json_node *json_node_part(const struct json_node *n, size_t offset, size_t size);
/* Computes the totals of a node from its own slots. */
struct json_slot json_slot_of(struct json_node *n);

/* Replaces *n with a copy if it is shared. */
bool json_node_own(struct json_work *w, struct json_node **n);
/* The same, and replaces `removed` bytes at the offset with a gap of `added` bytes, which it
 * returns. References in removed slots pass to the caller. */
void *json_node_splice(struct json_work *w, struct json_node **n, size_t offset, size_t removed,
                       size_t added);

/* Drops a reference in constant time: an unreferenced subtree joins the list. n may be NULL. */
void json_node_drop(struct json_node **garbage, struct json_node *n);
/* Frees about budget nodes. Returns true if the list is empty. */
bool json_garbage_free(struct json_node **garbage, uint32_t budget);

static inline bool json_node_is_shared(const struct json_node *n)
{
    return atomic_load_explicit(&n->references, memory_order_acquire) > 1;
}
