/* Helpers shared by the hash field TTL commands. */
#pragma once
#include "field_args.h"
#include "hash_call.h"

/* Like field_at(), for a loop over all fields that accesses them in h, which may be NULL. */
static inline struct slice field_next(const struct call *c, const struct hash *h,
                                      const struct field_args *f, uint32_t i)
{
    table_prefetch(h, c->argv + f->first, i, f->count, f->width);
    return field_at(c, f, i);
}

/* The result for one field. The values are Redis's reply codes. */
enum field_result {
    FIELD_ABSENT = -2,
    FIELD_NO_TTL = -1, /* HPERSIST: the field has no TTL */
    FIELD_REFUSED = 0, /* NX, XX, GT or LT was not met */
    FIELD_SET = 1,
    FIELD_DELETED = 2, /* the expiry time is in the past */
};
/* One enum field_result for each field that the command names. */
struct field_results {
    int8_t *at;
    int8_t inline_storage[64];
};
/* Returns false after an OOM reply. */
bool field_results_init(struct call *c, struct field_results *r, uint32_t count);
void field_results_free(struct field_results *r);

/* The command that is propagated for the fields with the given result. Nothing is propagated if no
 * field has that result. */
struct field_propagation {
    const char *command;
    enum field_result result;
    int64_t when_ms; /* argument after the key; EXPIRY_NONE omits it */
    bool counted;    /* "FIELDS <count>" precedes the fields */
};
void fields_propagate(struct call *c, const struct field_args *f, const struct field_results *r,
                      const struct field_propagation *propagation);

/* Returns true if setting this expiry time deletes the field immediately. */
bool field_is_expired(const struct call *c, int64_t when_ms);

/* The next two functions modify an open hash, close it, emit the keyspace events and propagate the
 * change. They return false after an error reply. */
/* Sets the expiry time of each field of o that meets the conditions. */
bool fields_expire_at(struct call *c, struct aggregate *a, const struct field_options *o,
                      struct field_results *r);
/* Removes the TTLs of the fields. */
bool fields_persist(struct call *c, struct aggregate *a, const struct field_args *f,
                    struct field_results *r);
