/* The front end of apply batches (apply_batch.h) for a link that receives writes: it routes
 * commands into the next batch while the last one runs. The link keeps the commands' bytes, and
 * decides when a batch starts.
 *
 * Owner: the link's lcore. Memory: two batches. */
#pragma once
#include "apply_batch.h"

struct apply_pipe {
    struct apply_batch *last, *next;
    bool runs;     /* the last batch has started, and apply_pipe_finish() has not reported it */
    bool prepares; /* the next batch waits for its claim or its readers */
};

struct apply_result {
    uint32_t failures;
    const struct command *failed; /* one of them */
    bool no_memory;
    int64_t grown_bytes;
};

/* Returns false when out of memory. apply_pipe_fini() is due in either case. */
bool apply_pipe_init(struct apply_pipe *p, struct worker *w, bool isolated);
void apply_pipe_fini(struct apply_pipe *p);

enum apply_route {
    APPLY_ROUTED,
    APPLY_ALONE, /* the command cannot join any batch */
    APPLY_FULL,  /* it does not fit into this one, which is unchanged */
};
/* Adds the command at item.at to the partitions of its keys in the next batch. */
enum apply_route apply_pipe_route(struct apply_pipe *p, const struct command *command,
                                  const struct slice *argv, uint32_t argc, struct apply_item item);

/* As apply_batch_prepare() and apply_batch_cancel(), for the next batch. No batch may run. */
enum apply_readiness apply_pipe_prepare(struct apply_pipe *p);
void apply_pipe_cancel(struct apply_pipe *p);
/* Starts the prepared batch, which becomes the last one. The next one is then empty. */
void apply_pipe_start(struct apply_pipe *p, struct slice bytes);
/* Returns true, with its result, once the running batch has finished. */
bool apply_pipe_finish(struct apply_pipe *p, struct apply_result *result);
