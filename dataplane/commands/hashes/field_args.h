/* Argument parsing for the hash field TTL commands. The error texts are those of Redis 8, except
 * for a malformed HEXPIRE, which gets Redis 7.4's. */
#pragma once
#include "command.h"

/* The FIELDS clause: count fields from argv[first] on. If width is 2, a value follows each
 * field. */
struct field_args {
    uint32_t first, count, width;
};
static inline struct slice field_at(const struct call *c, const struct field_args *f, uint32_t i)
{
    return c->argv[f->first + i * f->width];
}

enum field_expire {
    FIELD_EXPIRE_NONE,
    FIELD_EXPIRE_AT,   /* EX, PX, EXAT, PXAT */
    FIELD_EXPIRE_KEEP, /* PERSIST (HGETEX) or KEEPTTL (HSETEX): inverts the command's default */
};
struct field_options {
    struct field_args fields;
    enum field_expire expire;
    int64_t when_ms;
    unsigned conditions;    /* EXPIRE_* of expire_time.h; FNX and FXX map to NX and XX */
    unsigned key_condition; /* HSETEX: EXPIRE_NX or EXPIRE_XX for the key itself, or 0 */
};

/* All functions below return false after an error reply. */
/* For commands whose only argument after the key is the FIELDS clause (HTTL, HPERSIST, HGETDEL). */
bool field_args_only(struct call *c, struct field_args *f);
/* For HEXPIRE and its variants, from argv[3] on. */
bool field_args_expire(struct call *c, struct field_options *o);
/* For HGETEX and HSETEX. */
bool field_args_getex(struct call *c, struct field_options *o);
bool field_args_setex(struct call *c, struct field_options *o);
/* Converts a relative or absolute time, in seconds or milliseconds, to Unix time in ms. */
bool field_time_parse(struct call *c, struct slice text, bool seconds, bool absolute,
                      int64_t *when_ms);
