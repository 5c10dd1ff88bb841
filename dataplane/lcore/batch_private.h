/* What batch.c shares with batch_parse.c: the commands that have arrived, on their way from bytes
 * to being executed. Owner: the lcore. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "command_prefetch.h"
#include "batch.h"
#include "short_command.h"

/* A session whose input is being parsed in this batch. */
struct batch_input {
    struct session *session;
    struct slice data; /* what session_input_begin() gave */
    size_t parsed;     /* bytes of data that are parsed */
    char error[64];    /* not "": the protocol was broken behind the parsed commands */
    bool held;    /* parked, paused or late: parsed commands behind that point were taken back */
    bool starved; /* parsed to the end, or to an unfinished command */
    bool served;  /* a command was executed */
};

struct batch_item {
    struct batch_input *input;
    size_t start; /* where in its input the command begins */
    struct command_hint hint;
};

struct batch {
    struct batch_item items[BATCH_COMMANDS];
    struct slice slices[BATCH_SLICES];
    struct batch_input inputs[BATCH_SESSIONS];
    struct short_head heads[2]; /* of requests with one argument, as GET, and of others */
    unsigned head;              /* the last one's: 0 or 1 */
    uint32_t item_count, slice_count, input_count;
    uint64_t until_tsc, until_changes; /* of the round: what BATCH_ROUND_… say */
    uint32_t commands_left;            /* the same, of this round and those that go on with it */
    bool cut;                          /* the next one does */
    const struct session *other;       /* the last one that had anything but GETs and SETs run */
    bool late; /* a command has ended behind until_tsc: the others wait for the next round */
    bool has_deferred; /* there are such others */
    uint32_t ahead;    /* so many are parsed before they execute; BATCH_COMMANDS at most */
};

/* again: as in struct command_hint. */
static inline void batch_item_set(struct batch_item *item, struct batch_input *in, size_t start,
                                  const struct slice *argv, uint32_t argc, bool again)
{
    item->input = in;
    item->start = start;
    item->hint.session = in->session;
    item->hint.argv = argv;
    item->hint.argc = argc;
    item->hint.again = again;
}

static inline bool batch_is_full(const struct batch *b)
{
    return b->item_count == b->ahead || b->slice_count > BATCH_SLICES_FULL;
}

/* ---- batch_parse.c ---- */
/* Commands as nearly all are, short and whole, that the rest of an input begins with: those need no
 * parser. Only where it is between two commands. */
void batch_parse(struct batch *b, struct batch_input *in);
