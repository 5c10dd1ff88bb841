/* The table of operations of an aggregate type. Each type defines one in NAME_type.c and has a row
 * in object_types.def. Code that handles values of any type calls the table, mostly through
 * object.h. Strings have no table, because the keyspace stores them itself.
 *
 * An object is an allocation of at least 8 bytes, or a block that is embedded in its entry. Owner:
 * the holder of the key's slot lock or claim. */
#pragma once
#include "frozen.h"
#include "frozen_hooks.h"
#include "hash.h"
#include "listpack.h"
#include "mover.h"
#include "notify_class.h"
#include "set.h"
#include "zset.h"

struct command_sink;
struct digest_sink;
struct object_iter;
struct rdb_encoder;
struct rdb_loader;
struct rdb_value;
struct rdb_writer;

/* The type byte of an encoded value, and the first RDB version that has it. */
struct rdb_kind {
    uint8_t type;
    unsigned version;
};

enum object_flags {
    OBJECT_KEEPS_EMPTY = 1 << 0,     /* the key survives the removal of its last element */
    OBJECT_WAKES_WHEN_GONE = 1 << 1, /* deleting the key may wake a blocked client */
    /* copy() takes constant time, because copies share reference-counted parts until one of them is
     * changed. Any thread may read and free its copy. Such a type needs no view or undo log. */
    OBJECT_SHARES_PARTS = 1 << 2,
};

#define OBJECT_PROBES 64 /* the size of the sample for private_bytes() */

struct object_type {
    struct object_ops keyspace; /* freeing, size and expiry */

    const char *name; /* for TYPE and SCAN */
    enum notify_class events;
    const char *(*encoding_name)(enum obj_encoding encoding);
    unsigned flags; /* enum object_flags */

    /* These two return NULL when out of memory. */
    void *(*create)(void);
    void *(*copy)(const void *object, const struct pace *pace);
    enum obj_encoding (*encoding)(const void *object);
    size_t (*count)(const void *object); /* of elements */
    /* Removes up to max expired parts, without propagation, and returns their number. May be
     * NULL if no encoding has ENC_TIMES. Hash fields are the exception (field_expiry.h). */
    uint32_t (*expire)(void *object, int64_t now_ms, uint32_t max);

    /* Sets value->form and value->block and returns true if the object is a single block, which
     * an entry can embed. NULL if it never is. */
    bool (*block)(const void *object, struct embedding *value);
    unsigned empty_form; /* the enum container_form of a new object; 0 if create() must make it */
    /* Returns true if a changed object is worth moving to a new entry. NULL: always. */
    bool (*should_refit)(const void *object);

    /* An item is an element, or a node with several. next() returns false after the last one. */
    size_t (*item_count)(const void *object);
    bool (*next)(struct object_iter *it, struct frozen_item *item);
    const struct frozen_ops *view; /* NULL: a frozen view copies the whole object */
    /* Estimates the memory that no copy shares, from a sample of the parts. NULL unless
     * OBJECT_SHARES_PARTS is set. */
    size_t (*private_bytes)(const void *object);

    /* As in struct defrag_ops. They are not called while the object has a frozen view. */
    void *(*relocate)(void *object, struct mover *m);
    bool (*move_parts)(void *object, struct mover_cursor *cursor, struct mover *m);

    struct rdb_kind (*rdb_kind)(const struct rdb_value *v);
    /* Writes the next few bytes, and then queues up to two strings with rdb_encoder_push().
     * Returns false if the value is complete. */
    bool (*rdb_write)(struct rdb_encoder *e, struct rdb_writer *w);
    const struct rdb_loader *rdb_loader;

    /* Passes the content to the sink, in a form that does not depend on the encoding. */
    void (*digest)(const void *object, struct digest_sink *sink);
    size_t digest_bytes_per_cost; /* memory whose digest takes about as long as one element's */

    /* Writes commands that create the value under a missing key. Returns false, with nothing
     * written, if only RESTORE can create it. */
    bool (*commands)(const struct rdb_value *v, struct command_sink *sink);
    /* Writes commands that add what RDB_FOR_ALL omits. It is called only if that dialect changes
     * the type byte, and may otherwise be NULL. */
    void (*omitted_commands)(const void *object, struct command_sink *sink);
};

/* Defines a table from designated initializers, without a comma after the last one. It does not
 * compile unless it sets every member once. Each member of the struct takes one word. */
#define OBJECT_TYPE(variable, ...)                                                  \
    _Pragma("GCC diagnostic error \"-Woverride-init\"") static_assert(              \
        ARGUMENT_COUNT(__VA_ARGS__) == sizeof(struct object_type) / sizeof(void *), \
        "a value type must set every member of struct object_type");                \
    const struct object_type variable = {                                           \
        __VA_ARGS__,                                                                \
    }
#define ARGUMENT_COUNT(...)                                                                      \
    ARGUMENT_33(__VA_ARGS__, 32, 31, 30, 29, 28, 27, 26, 25, 24, 23, 22, 21, 20, 19, 18, 17, 16, \
                15, 14, 13, 12, 11, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0)
#define ARGUMENT_33(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u, v, w, x, y, z, \
                    A, B, C, D, E, F, count, ...)                                                 \
    count

/* Defines op_create() and five more operations from the functions of that prefix, whose
 * parameters have the type's own pointer type. */
#define OBJECT_ADAPTERS(prefix, number)                                            \
    static void *op_create(void)                                                   \
    {                                                                              \
        return prefix##_new();                                                     \
    }                                                                              \
    static bool op_free_some(void *object, uint32_t budget)                        \
    {                                                                              \
        return frozen_adopt(number, object) || prefix##_free_some(object, budget); \
    }                                                                              \
    static void *op_copy(const void *object, const struct pace *pace)              \
    {                                                                              \
        return prefix##_copy(object, pace);                                        \
    }                                                                              \
    static size_t op_mem_bytes(const void *object)                                 \
    {                                                                              \
        return prefix##_mem_bytes(object);                                         \
    }                                                                              \
    static size_t op_count(const void *object)                                     \
    {                                                                              \
        return prefix##_count(object);                                             \
    }                                                                              \
    static enum obj_encoding op_encoding(const void *object)                       \
    {                                                                              \
        return prefix##_encoding(object);                                          \
    }

#define OBJECT_TYPE_ROW(number, type) extern const struct object_type type;
#include "object_types.def"
#undef OBJECT_TYPE_ROW

/* Returns the table of an aggregate type. */
static inline const struct object_type *object_type(enum obj_type type)
{
    CHECK(object_ops[type]);
    return (const struct object_type *)object_ops[type];
}

/* Operations that several types share. The first suits any object without pointers to itself. */
void *object_relocate_plain(void *object, struct mover *m);
bool container_block(const void *object, struct embedding *value);
bool container_move_parts(void *object, struct mover_cursor *cursor, struct mover *m);

/* Reads the items of a frozen view, or of an object that does not change meanwhile. */
struct object_iter {
    const void *object;
    struct frozen *view;
    bool (*next)(struct object_iter *it, struct frozen_item *item);
    bool started;    /* otherwise next() initialises the position */
    bool descending; /* for a sorted set */
    union {
        struct {
            struct hash_iter fields;
            struct hash_item field;
        };
        struct {
            struct zset_iter scores;
            struct zset_item scored;
        };
        struct set_iter members;
        struct ordered_pos row;
        const struct quicklist_node *node;
        size_t index;
    };
};

/* view is NULL to read the object. */
static inline void object_iter_init(struct object_iter *it, enum obj_type type, const void *object,
                                    struct frozen *view)
{
    it->object = object;
    it->view = view;
    it->next = object_type(type)->next;
    it->started = it->descending = false;
}

/* As frozen_next(). Only a view returns FROZEN_AGAIN. */
static inline enum frozen_step object_iter_next(struct object_iter *it, struct frozen_item *item)
{
    if (it->view)
        return frozen_next(it->view, item);
    bool found = it->next(it, item);
    it->started = true;
    return found ? FROZEN_ITEM : FROZEN_END;
}
