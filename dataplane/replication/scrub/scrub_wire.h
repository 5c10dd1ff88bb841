/* The two messages of a scrub (docs/internals/scrub.md), and their encoding.
 *
 * A mark is the argument of a PING in the replication log, which other servers and the AOF loader
 * ignore. A report is the last argument of "REPLCONF ACK 0 SCRUB report", which other primaries
 * take for an acknowledgement of nothing. Numbers are little-endian.
 *
 * Pure; any thread. The decoders trust nothing, and the decoded names point into their input. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "slice.h"

#define SCRUB_REPLICAS_MAX 128
#define SCRUB_NAMES_MAX 256
/* A key with a longer name is compared only as a part of a slot's digest. */
#define SCRUB_NAME_MAX_BYTES 8192
#define SCRUB_NAMES_MAX_BYTES (48 * 1024)
/* Below WORK_BYTES_MAX, so that a report is a short command. */
#define SCRUB_MESSAGE_MAX_BYTES (52 * 1024)

enum scrub_question {
    SCRUB_ASK_HELLO,     /* every replica answers, with its token */
    SCRUB_ASK_SLOTS,     /* the digest and the number of the scope's keys */
    SCRUB_ASK_COUNT,     /* their number only */
    SCRUB_ASK_LIST,      /* their names, from the cursor on */
    SCRUB_ASK_KEYS,      /* the state of each named key */
    SCRUB_ASK_FUNCTIONS, /* one state, with the digest of the function libraries */
    SCRUB_QUESTIONS,
};

/* The keys of a database with first <= (hash slot & mask) < first + count. Nodes can divide a
 * database into different numbers of slots, so the scope does not depend on the receiver's. */
struct scrub_scope {
    uint16_t database, mask, first, count;
};

/* A position in a node's own walk of a scope. All zero is the start. */
struct scrub_cursor {
    uint32_t part;
    uint64_t hash;
};

struct scrub_mark {
    enum scrub_question question;
    uint64_t sequence; /* repeated in the report */
    uint64_t seed;     /* of the digests */
    struct scrub_scope scope;
    struct scrub_cursor cursor;
    uint32_t token_count, name_count;
    uint64_t tokens[SCRUB_REPLICAS_MAX]; /* of the replicas that must answer */
    struct slice names[SCRUB_NAMES_MAX];
};

enum scrub_outcome {
    SCRUB_ANSWERED,
    SCRUB_TOO_LARGE, /* the scope must be compared in smaller parts */
    SCRUB_WRITABLE,  /* replica-read-only is off, so the data may rightly differ */
    SCRUB_NO_MEMORY,
    SCRUB_OUTCOMES,
};

struct scrub_key_state {
    bool exists;
    uint8_t type; /* enum obj_type */
    int64_t expiry_ms;
    uint64_t digest; /* of the value */
};

/* A node's answer to a mark. The primary describes its own data in the same way. */
struct scrub_report {
    uint64_t sequence;
    uint64_t token; /* identifies the replica's current link */
    enum scrub_outcome outcome;
    uint32_t rest_us; /* the pause that the replica wants before the next mark */
    uint64_t digest, keys;
    bool more; /* a list continues at the cursor */
    struct scrub_cursor cursor;
    uint32_t state_count, name_count;
    struct scrub_key_state states[SCRUB_NAMES_MAX];
    struct slice names[SCRUB_NAMES_MAX];
};

/* These write at most SCRUB_MESSAGE_MAX_BYTES, and return the length. The names must be within the
 * limits above, and a report has either states or names. */
size_t scrub_mark_encode(const struct scrub_mark *mark, uint8_t *to);
size_t scrub_report_encode(const struct scrub_report *report, uint8_t *to);
/* These return false for anything but a valid message of this version. */
bool scrub_mark_decode(struct slice bytes, struct scrub_mark *mark);
bool scrub_report_decode(struct slice bytes, struct scrub_report *report);
