/* What the keys of a restore need from a primary: memory, and a limit on the length of strings.
 * A node checks these only as it executes a command, so a rehearsal cannot find them. */
#pragma once
#include "object.h"
#include "rdb_value.h"
#include "tool_inspect.h"

/* Overheads of a key that vary, and count only for the upper bound. restore_limits_test.c compares
 * both bounds with a real keyspace. */
#define RESTORE_INDEX_SPARE_KEY_BYTES 12
#define RESTORE_S3FIFO_KEY_BYTES 20

struct restore_need {
    uint64_t keys, bytes, longest_string;
    /* Of the last file with keys in the slot. It may overwrite those of all earlier files. */
    uint64_t last_keys, last_bytes;
    uint64_t last_object_bytes; /* the part of last_bytes that depends on the encodings */
};

/* The directives by which a node chooses the encoding, and thus the size, of a value. */
struct restore_encodings {
    struct type_limits limits; /* the defaults, unless they are known */
    bool known;                /* the node has answered CONFIG GET */
};

/* Returns false, after printing an error, only if the connection has failed. */
bool restore_encodings_read(struct tool_client *c, struct restore_encodings *encodings);

/* Adds a key to the needs of its slot. Its value was decoded with these limits. */
void restore_need_add(struct restore_need *need, struct slice key, const struct rdb_value *v,
                      bool has_ttl, const struct type_limits *limits);
/* Compares the needs of a primary's slots, decoded with its encodings, with its limits. Its report
 * must be current, and with --slots, the survey measured. Returns false after printing an error. */
bool restore_limits_check(struct survey *s, unsigned index, const struct restore_need needs[SLOTS],
                          bool encodings_known);
