/* The representation that hashes, sets and sorted sets share (ADR 20).
 *
 * A pointer to one of them is either an allocated struct container, or a block that is embedded in
 * the key's entry (embedded.h). An embedded block that outgrows its room or becomes a table moves
 * out to a container and leaves a forwarding pointer. The object pointer therefore stays valid
 * across all changes.
 *
 * Owner: the lcore that holds the key's slot lock or claim. */
#pragma once
#include <malloc.h>
#include <stdlib.h>
#include "embedded.h"
#include "mem.h"
#include "threshold.h"

enum container_form {
    FORM_LISTPACK = 1,
    FORM_INTSET,
    FORM_LISTPACK_TABLE, /* a listpack that OBJECT ENCODING and RDB present as a hash table */
    FORM_TABLE,          /* a dict or a zset_tree; the only form that is not one block */
};

/* Limits of FORM_LISTPACK_TABLE, which bound its linear search. A pair counts as one item. */
#define LISTPACK_TABLE_ITEMS_MAX THRESHOLD(NODES, 128, 4)
#define LISTPACK_TABLE_BYTES_MAX 4096

struct container {
    void *body;
    uint32_t form;
    uint32_t times_bytes; /* hashes: of the field TTLs after an allocated listpack (pair_times.h) */
};

/* Returns the allocated container of an object, or NULL if the object is embedded. */
static inline struct container *container_allocated(const void *object)
{
    void *resolved = embedded_resolve(object);
    return is_embedded(resolved) ? NULL : resolved;
}

/* Returns the current state of an object, wherever it is. */
static inline struct container container_get(const void *object)
{
    const struct container *c = object;
    bool embedded = is_embedded(object);
    unsigned form = embedded ? embedded_form(object) : 0;
    if (likely_false(embedded && form == EMBEDDED_FORWARDED)) {
        c = embedded_target(object);
        embedded = false;
    }
    /* Field by field: a copy of the struct goes through the stack, where store forwarding fails. */
    struct container state;
    state.body = embedded ? (void *)(uintptr_t)object : c->body;
    state.form = (embedded ? form : c->form) & 7u;
    state.times_bytes = embedded ? 0 : c->times_bytes;
    return state;
}

/* Takes body over. Returns NULL when out of memory. */
static inline void *container_new(void *body, enum container_form form)
{
    struct container *c = malloc(sizeof(*c));
    if (c)
        *c = (struct container){.body = body, .form = form & 7u};
    return c;
}

/* Records the address of the object's block after a change that may have moved it. */
static inline void container_body_set(void *object, void *body)
{
    if (!is_embedded(body))
        container_allocated(object)->body = body;
}

/* Changes the form of an object whose body stays one block. */
static inline void container_form_set(void *object, enum container_form form)
{
    struct container *c = container_allocated(object);
    if (c)
        c->form = form & 7u;
    else
        embedded_set(object, form, embedded_bytes(object));
}

/* Frees the object's block and takes body over. Returns false, with no change, when out of
 * memory. */
static inline bool container_replace(void *object, void *body, enum container_form form)
{
    struct container *c = container_allocated(object);
    if (c) {
        free(c->body);
        *c = (struct container){.body = body, .form = form & 7u};
    } else if ((c = container_new(body, form))) {
        embedded_forward(object, c);
    }
    return c != NULL;
}

/* Moves an embedded block to an allocation of at least its size. Returns the new block, or NULL,
 * with no change, when out of memory. */
static inline void *block_move_out(uint8_t *block, size_t bytes)
{
    uint8_t *body = malloc(bytes);
    if (!body)
        return NULL;
    memcpy(body, block, embedded_bytes(block));
    if (container_replace(block, body, (enum container_form)embedded_form(block)))
        return body;
    free(body);
    return NULL;
}

/* Like realloc(), for a block that may be embedded. */
static inline void *block_resize(uint8_t *block, size_t bytes)
{
    if (!is_embedded(block)) {
        /* realloc() takes several times as long to find that out. */
        bool keeps_class = malloc_usable_size(block) == mem_class_bytes(bytes);
        return keeps_class ? block : realloc(block, bytes);
    }
    if (likely_false(bytes > embedded_room(block) || bytes > EMBEDDED_BYTES_MAX))
        return block_move_out(block, bytes);
    embedded_set(block, embedded_form(block), bytes);
    return block;
}

/* Returns the allocated container, after moving an embedded object out. Returns NULL when out of
 * memory. */
static inline struct container *container_detach(void *object)
{
    if (!container_allocated(object))
        (void)block_move_out(object, embedded_bytes(object));
    return container_allocated(object);
}
