/* The options of SET, GETEX and MSETEX, and their times. Pure but for the error reply. */
#pragma once
#include "command.h"

enum set_flags {
    SET_NX = 1 << 0,
    SET_XX = 1 << 1,
    SET_GET = 1 << 2,
    SET_KEEPTTL = 1 << 3,
    SET_PERSIST = 1 << 4, /* GETEX */
    SET_EX = 1 << 5,
    SET_PX = 1 << 6,
    SET_EXAT = 1 << 7,
    SET_PXAT = 1 << 8,
    /* The value is, or is not, this one, or one with this digest. */
    SET_IFEQ = 1 << 9,
    SET_IFNE = 1 << 10,
    SET_IFDEQ = 1 << 11,
    SET_IFDNE = 1 << 12,
};
#define SET_TIMES (SET_EX | SET_PX | SET_EXAT | SET_PXAT)
#define SET_MATCHES (SET_IFEQ | SET_IFNE | SET_IFDEQ | SET_IFDNE)

struct set_options {
    unsigned flags;    /* enum set_flags */
    struct slice time;  /* when one of SET_TIMES is set */
    struct slice match; /* when one of SET_MATCHES is set */
};

enum set_syntax {
    SYNTAX_SET,
    SYNTAX_SET_APPLIED, /* Redis accepts and propagates some repeated and combined conditions */
    SYNTAX_GETEX,
    SYNTAX_MSETEX,
};

/* Reads argv[first …]; false: a syntax error. */
bool set_options_parse(struct slice const *argv, uint32_t argc, uint32_t first,
                       enum set_syntax syntax, struct set_options *out);

/* The absolute time in ms of a positive time argument: relative to now_ms for SET_EX and SET_PX.
 * False: an error was replied. */
bool set_time_resolve(struct call *c, struct slice text, unsigned flags, int64_t *expiry_ms);

/* "ERR invalid expire time in 'set' command" */
void reply_bad_expire(struct call *c);
