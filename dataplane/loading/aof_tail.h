/* Decides whether a crash can have left the bytes that follow the last applied command of an AOF.
 *
 * A crash leaves a prefix of what the node was writing: commands in strict RESP, annotations such
 * as "#TS:1700000000", and the empty lines of a replication stream. The loader itself executes
 * every complete command outside a transaction, so only the syntax is checked here. The caller
 * omits trailing zeros.
 *
 * An argument can contain any bytes, so a damaged length that points beyond the end of the file
 * looks like a crash. The truncated bytes are therefore kept (aof_kept.h). Pure. */
#pragma once
#include <stdint.h>
#include "slice.h"

enum aof_tail_state {
    AOF_TAIL_BETWEEN_COMMANDS,
    AOF_TAIL_ANNOTATION,
    AOF_TAIL_COUNT,
    AOF_TAIL_DOLLAR,
    AOF_TAIL_LENGTH,
    AOF_TAIL_ARGUMENT,
    AOF_TAIL_LINE_FEED,
};

/* Starts zeroed. */
struct aof_tail {
    uint64_t valid_bytes; /* the length of the valid prefix so far */
    /* Private to aof_tail.c. */
    enum aof_tail_state state, after_line;
    uint64_t arguments_left;
    uint64_t number; /* the count or length being read, then the missing bytes of the argument */
    bool has_digit, in_name, name_begun;
};

/* Checks the next bytes. Returns false at the first byte that cannot continue the prefix; the tail
 * must not be fed again. */
bool aof_tail_feed(struct aof_tail *t, struct slice bytes);
/* Returns the number of bytes that the last argument lacks, or 0 if the tail ends outside one. */
uint64_t aof_tail_argument_left(const struct aof_tail *t);
