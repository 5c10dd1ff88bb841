/* The two messages of a scrub (docs/internals/scrub.md), and their encoding.
 *
 * A mark is the argument of a PING in the replication log, which other servers and the AOF loader
 * ignore. A report is the last argument of "REPLCONF ACK 0 SCRUB report", which other primaries
 * take for an acknowledgement of nothing. Numbers are little-endian.
 *
 * Both have version 2, except that a primary of 0.6.0 sends SCRUB_ASK_HELLO in version 1, and
 * expects the report in it. That mark lacks horizon_ms and list_bytes_max.
 *
 * Pure; any thread. The decoders trust nothing, and the decoded names point into their input. */
#pragma once
#include <stdint.h>
#include "slice.h"

#define SCRUB_VERSION 2
#define SCRUB_REPLICAS_MAX 128
#define SCRUB_NAMES_MAX 256
/* The most that any message needs besides the bytes of its names. */
#define SCRUB_OVERHEAD_BYTES 8192

enum scrub_question {
    SCRUB_ASK_HELLO,     /* every replica answers, with its token */
    SCRUB_ASK_SLOTS,     /* the digest and the number of the scope's keys */
    SCRUB_ASK_COUNT,     /* their number only */
    SCRUB_ASK_LIST,      /* their names, from the cursor on */
    SCRUB_ASK_KEYS,      /* the state of each named key */
    SCRUB_ASK_FUNCTIONS, /* a state for the function libraries, and one for the scripts */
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
    bool is_version_1;
    enum scrub_question question;
    uint64_t sequence; /* repeated in the report */
    uint64_t seed;     /* of the digests */
    struct scrub_scope scope;
    struct scrub_cursor cursor;
    int64_t horizon_ms;      /* see struct scrub_hasher */
    uint32_t list_bytes_max; /* of the names in the report */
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
    bool is_version_1; /* as its mark */
    uint64_t sequence;
    uint64_t token; /* identifies the replica's current link */
    enum scrub_outcome outcome;
    uint32_t rest_us; /* the pause that the replica wants before the next mark */
    /* For SCRUB_ASK_HELLO: the replica's wall clock in ms, and its highest version. */
    uint64_t digest, keys;
    bool more; /* a list continues at the cursor */
    struct scrub_cursor cursor;
    uint32_t state_count, name_count;
    struct scrub_key_state states[SCRUB_NAMES_MAX];
    struct slice names[SCRUB_NAMES_MAX];
};

size_t scrub_names_bytes(const struct slice *names, uint32_t count);
/* These write at most SCRUB_OVERHEAD_BYTES more than the names have, and return the length. A
 * report has either states or names. */
size_t scrub_mark_encode(const struct scrub_mark *mark, uint8_t *to);
size_t scrub_report_encode(const struct scrub_report *report, uint8_t *to);
/* These return false for anything but a valid message of this version. */
bool scrub_mark_decode(struct slice bytes, struct scrub_mark *mark);
bool scrub_report_decode(struct slice bytes, struct scrub_report *report);
