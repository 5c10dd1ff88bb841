/* Shared by batch.c, batch_parse.c and batch_hot.c: the state of a batch between parsing and
 * execution. Owner: the lcore. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "command_prefetch.h"
#include "batch.h"
#include "hot_slot.h"
#include "short_command.h"

/* A session whose input is being parsed in this batch. */
struct batch_input {
    struct session *session;
    struct slice data; /* from session_input_begin() */
    size_t parsed;     /* bytes of data already parsed */
    uint8_t index;     /* in batch.inputs */
    bool held;    /* parked, paused or out of time: its remaining commands will be parsed again */
    bool starved; /* parsed to the end, or to an incomplete command */
    bool served;  /* a command was executed */
    /* If not empty: a protocol error follows the parsed commands. It comes directly after the
     * flags, so that one store clears them and its first byte. */
    char error[64];
};

struct batch {
    /* The offset of an item is that of its first byte, and its input indexes `inputs`. */
    struct command_hint items[BATCH_COMMANDS];
    struct slice slices[BATCH_SLICES];
    struct batch_input inputs[BATCH_SESSIONS];
    struct short_head heads[2]; /* [0]: requests with one argument, such as GET; [1]: all others */
    unsigned head;              /* index of the head used last */
    uint32_t item_count, slice_count, input_count;
    uint64_t until_tsc, until_changes; /* this iteration's limits (BATCH_ROUND_*) */
    uint64_t burst_tsc;                /* when parsing of the current burst began */
    uint32_t commands_left;            /* command budget of this iteration and its continuations */
    bool cut; /* ended at BATCH_ROUND_CHANGES; the next iteration continues it */
    const struct session *last_served; /* only compared */
    bool late;      /* until_tsc has passed: the remaining commands wait for the next iteration */
    bool bulk;      /* this pass has parsed a large request, or a part of one */
    uint32_t ahead; /* commands parsed before they are executed; at most ahead_max */
    uint32_t ahead_max; /* BATCH_COMMANDS, or less after a client was parked amid its pipeline */
    /* batch_hot.c. The lcore has a ticket, or is about to take one, for each queue with clients. */
    struct session_queue waiting[HOT_PLACES]; /* for the shift at that place */
    unsigned resumed;  /* the place whose waiting clients fill the burst, or HOT_NO_PLACE */
    bool shift_missed; /* clients have had to wait since `resumed` was set */
    uint32_t put_off;  /* items of this burst that wait for a shift */
};

/* request_bytes and again: as in struct command_hint. */
static inline void batch_item_set(struct command_hint *item, const struct batch_input *in,
                                  size_t start, size_t request_bytes, const struct slice *argv,
                                  uint32_t argc, bool again)
{
    item->input = in->index;
    item->offset = start;
    item->session = in->session;
    item->argv = argv;
    item->argc = argc;
    item->again = again;
    item->request_bytes = (uint32_t)request_bytes;
}

static inline struct batch_input *batch_input_of(struct batch *b, const struct command_hint *item)
{
    return &b->inputs[item->input];
}

static inline bool batch_is_full(const struct batch *b)
{
    return b->item_count == b->ahead || b->slice_count > BATCH_SLICES_FULL;
}

/* Returns true if the iteration, which has executed so many commands, may serve another client. */
static inline bool batch_has_budget(const struct batch *b, uint32_t executed)
{
    return executed < b->commands_left && !b->late && !b->cut;
}

/* ---- batch.c ---- */
/* Returns an input's commands from that offset on, to be parsed again, because their client is
 * parked or waits for a shift, or the burst is late. */
void batch_hold(struct batch_input *in, size_t from);
/* These return the number of commands that they have executed. The first executes the items from
 * `from` to before `to`. The second parses the input of a session that has left its queue, and
 * executes each burst that this fills. The third executes the rest, and ends all inputs. */
uint32_t batch_execute_range(struct lcore *l, uint32_t from, uint32_t to);
uint32_t batch_serve(struct lcore *l, struct session *s);
uint32_t batch_finish(struct lcore *l, struct batch *b);

/* ---- batch_hot.c ---- */
/* For an lcore that has hot slots; both return the number of commands executed. The first executes
 * the prefetched burst. The second serves the waiting clients whose shift is near. */
uint32_t batch_hot_execute(struct lcore *l);
uint32_t batch_hot_resume(struct lcore *l);

/* ---- batch_parse.c ---- */
/* Parses the complete, short requests at the start of the unparsed input, without resp_parse(). The
 * session's parser must be between two commands. */
void batch_parse(struct batch *b, struct batch_input *in);
