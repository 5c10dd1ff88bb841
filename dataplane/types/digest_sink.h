/* Receives the content of an aggregate from its type (object_type.h). DEBUG DIGEST and the replica
 * scrub each implement it, because each must keep the results of its own algorithm.
 *
 * Owner: the thread that computes the digest. Any function may yield. */
#pragma once
#include "object_type.h"

struct digest_sink {
    /* The order of these calls matters. */
    void (*bytes)(struct digest_sink *s, struct slice bytes);
    void (*number)(struct digest_sink *s, uint64_t number);
    void (*id)(struct digest_sink *s, struct xstream_id id);
    void (*scored)(struct digest_sink *s, const struct frozen_item *member);
    /* The order of these does not. */
    void (*member)(struct digest_sink *s, const struct frozen_item *member);
    void (*field)(struct digest_sink *s, const struct frozen_item *field);

    const struct pace *pace; /* for work that passes nothing to the sink */
    bool stopped;            /* the result is no longer needed */
    bool with_state;         /* also wants what DEBUG DIGEST ignores, such as consumer groups */
    int64_t horizon_ms;      /* with_state: as in struct scrub_hasher */
};

/* Calls add, which is one of the sink's functions, for each item of the object. */
static inline void digest_items(struct digest_sink *s, enum obj_type type, const void *object,
                                void (*add)(struct digest_sink *s, const struct frozen_item *item))
{
    struct object_iter it;
    struct frozen_item item;
    object_iter_init(&it, type, object, NULL);
    while (!s->stopped && object_iter_next(&it, &item) == FROZEN_ITEM)
        add(s, &item);
}
