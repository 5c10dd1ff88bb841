/* Applies a backlog of the stream in parallel batches (apply_batch.h), instead of command by
 * command (follower_apply.c). While one batch runs, the link's lcore logs the previous one and
 * frames the next. The offset advances only by whole batches.
 *
 * Owner: the link's lcore. Memory: two batches, of apply_bytes_max() each. */
#pragma once
#include "apply_pipe.h"
#include "follower_private.h"

/* Commands that have no effect beyond framing. They count in the statistics nevertheless. */
enum follower_skipped {
    SKIPPED_MULTI,
    SKIPPED_EXEC,
    SKIPPED_SELECT,
    SKIPPED_PUBLISH,
    SKIPPED_KINDS
};

/* The part of the stream that a batch covers. It never ends inside a transaction. */
struct follower_span {
    size_t len;
    uint16_t database; /* that the stream is in at its end */
    bool acknowledges; /* it has REPLCONF GETACK */
    uint32_t skipped[SKIPPED_KINDS];
};

struct follower_batch {
    struct apply_pipe *pipe; /* its commands are framed into pipe->next */
    struct follower_span span;
    size_t seen;     /* bytes of input at the last follower_frame() */
    bool closed;     /* it is full, or the next command must run alone */
    bool notes_ttls; /* the AOF was on, so it has no relative TTL (follower_ttl.c) */
    /* From its start until it is logged, the batch has the buffer in which its bytes arrived. The
     * next batch then gets that buffer for its input. */
    uint8_t *buffer;
    size_t buffer_size, buffer_skip;
};

/* ---- follower_frame.c ---- */
/* Empties the batch. The stream is in that database at its start. */
void follower_frame_begin(const struct follower *f, struct follower_batch *b, uint16_t database);
/* Extends the batch by the complete commands and transactions in input, which starts with the
 * batch's bytes. */
void follower_frame(const struct follower *f, struct follower_batch *b, struct slice input);
/* Adds the batch's skipped commands to the lcore's statistics. */
void follower_frame_count(struct worker *w, const struct follower_batch *b);

/* ---- follower_batch.c ---- */
enum follower_turn {
    FOLLOWER_TURN_SERIAL,  /* no batch is in progress: apply commands one by one */
    FOLLOWER_TURN_BETWEEN, /* the same, but a batch has just ended, so another may follow soon */
    FOLLOWER_TURN_WORKED,  /* call again in the next loop iteration */
    FOLLOWER_TURN_WAITS,   /* for input or for the batch's end, which both wake the lcore */
};
/* Starts a batch if there is a backlog, or continues with the current ones. Unless a batch is in
 * progress, the link's session must be between two commands. */
enum follower_turn follower_batch_turn(struct follower *f);
/* Returns true from the preparation of a batch until it has finished. */
bool follower_batch_is_active(const struct follower *f);
/* Appends a finished batch to the replication log, if that is still due. */
void follower_batch_log(struct follower *f);
/* For a link that ends: starts no further batch. Returns false until the running one has
 * finished. */
bool follower_batch_end(struct follower *f);
void follower_batch_free(struct follower *f);
