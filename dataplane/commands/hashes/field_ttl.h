/* What the commands on fields with a time to live share. */
#pragma once
#include "field_args.h"
#include "hash_call.h"

/* What became of a field, in Redis' numbers. */
enum field_result {
    FIELD_ABSENT = -2,
    FIELD_NO_TTL = -1, /* HPERSIST */
    FIELD_REFUSED = 0, /* by NX, XX, GT or LT */
    FIELD_SET = 1,
    FIELD_DELETED = 2, /* its time is over already */
};
/* One for each field that a command names. */
struct field_results {
    int8_t *at;
    int8_t inline_storage[64];
};
/* False: an error was replied. */
bool field_results_init(struct call *c, struct field_results *r, uint32_t count);
void field_results_free(struct field_results *r);

/* What replicas do with the fields that have come out as result: nothing if there are none. */
struct field_propagation {
    const char *command;
    enum field_result result;
    int64_t when_ms; /* behind the key; EXPIRY_NONE: none stands there */
    bool counted;    /* FIELDS and their number come before them */
};
void fields_propagate(struct call *c, const struct field_args *f, const struct field_results *r,
                      const struct field_propagation *say);

/* A field that gets this time is deleted at once. */
bool field_is_expired(const struct call *c, int64_t when_ms);

/* These two change an open hash, close it, and tell of it. */
/* All fields of o get the time, as far as the conditions allow. False: an error was replied. */
bool fields_expire_at(struct call *c, struct aggregate *a, const struct field_options *o,
                      struct field_results *r);
/* They have none any more. */
bool fields_persist(struct call *c, struct aggregate *a, const struct field_args *f,
                    struct field_results *r);
