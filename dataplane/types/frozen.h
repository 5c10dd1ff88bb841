/* A frozen view: an aggregate as it was at one instant, which its owner reads in time slices while
 * writers continue to change the value (ADR 33). rdb_value_frozen() encodes a view as an RDB value.
 *
 * A view follows the object, not its key. It outlives deletion, expiry, eviction, renaming and
 * flushes, and needs no claim or slot lock after frozen_open(). A value can have several views.
 *
 * Owner: one thread at a time, which need not be the one that opened the view.
 *
 * Memory: a view keeps the unread elements that writers have changed, the names of elements that
 * they have added, and the value itself once its key is gone. That is proportional to the size of
 * the value, whatever the number of writes. A failed allocation fails the view, never the writer.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "entry.h"
#include "xstream_node.h"

struct frozen;
struct ks;

/* The value at the time of frozen_open(). */
struct frozen_info {
    enum obj_type type;
    uint64_t items;          /* the number that frozen_next() returns */
    int64_t first_expiry_ms; /* only of a hash, unless is_whole; INT64_MAX if no field has a TTL */
    bool has_released;       /* a stream has pending entries without a consumer */
    bool is_whole;           /* the value was copied, as a listpack or an intset is */
    /* If is_whole is set, this is the copy. For a stream, this is the stream without its nodes.
     * Its groups and producers are complete once frozen_next() has returned anything but
     * FROZEN_AGAIN. Otherwise NULL. */
    void *copy;
};

/* An element of a hash, set or sorted set, in any order; or a node of a list or stream, in order.
 */
struct frozen_item {
    struct slice name; /* the field, the member, or the node's listpack */
    struct slice value;
    union {
        int64_t expiry_ms; /* of a hash field, or EXPIRY_NONE */
        double score;
        struct {
            bool plain;              /* name is one large list element, not a listpack */
            uint32_t expanded_bytes; /* if not 0, name is the LZF form of this many bytes */
        };
        struct xstream_id id; /* of a stream node */
    };
};

/* Opens a view. The caller holds the key's slot lock or a claim, and no command is in the middle of
 * changing the value. Takes constant time, except that a listpack or an intset is copied. Changes
 * of frozen_bytes() are added to *account, which may be NULL. Returns NULL when out of memory. */
struct frozen *frozen_open(enum obj_type type, void *object, _Atomic(int64_t) *account);
/* Closes a view at any time. What is too large to free immediately is freed incrementally by the
 * lcore of ks. If ks is NULL, everything is freed immediately. */
void frozen_close(struct frozen *f, struct ks *ks);

const struct frozen_info *frozen_info(const struct frozen *f);

enum frozen_step {
    FROZEN_ITEM,  /* *item is valid until the next call */
    FROZEN_AGAIN, /* some tens of microseconds of work have not produced an item yet */
    FROZEN_END,   /* no item is left, or the view has failed */
};
enum frozen_step frozen_next(struct frozen *f, struct frozen_item *item);
/* Returns true if frozen_next() has ended early for lack of memory. */
bool frozen_failed(const struct frozen *f);

/* Returns the memory that the view keeps. */
uint64_t frozen_bytes(const struct frozen *f);
/* Estimates the further memory that the view of a value with OBJECT_SHARES_PARTS keeps, because
 * writers have duplicated or dropped its parts. Takes some microseconds. Owner only. */
uint64_t frozen_duplicated_bytes(const struct frozen *f);
