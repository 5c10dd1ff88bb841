/* The parts of psync.h. They run on the layer's fiber, and any of them may yield. Those that return
 * false have recorded the cause with psync_fail(). */
#pragma once
#include "feed_link.h"
#include "psync.h"
#include "rdb_commands.h"
#include "request.h"
#include "resp_read.h"
#include "site_slots.h"
#include "worker.h"

#define PSYNC_SLICE_BYTES ((size_t)16 << 10)
#define PSYNC_GROUPS_MAX 64 /* with that many different positions, all slots are copied */

#define WORD slice_str
#define PUT(out, ...) \
    request_put(out, (struct slice[]){__VA_ARGS__}, count_of(((struct slice[]){__VA_ARGS__})))

/* Slots that become live when the stream reaches their position. */
struct psync_group {
    struct hash_slot_set slots;
    struct site_offset position;
};

struct psync_clock {
    struct stream *stream; /* NULL once it has ended */
    struct resp_reader reader;
    char line[256];
    bool awaits_auth, has_offset;
    uint64_t offset, age_s; /* from the reply that is being read */
    uint64_t due_us, sample_offset;
    int64_t asked_ms, sample_ms; /* sample_ms is 0 unless the stream has yet to reach a sample */
};

struct psync {
    struct stream stream;
    struct stream *below; /* NULL once it has ended */
    struct worker *worker;
    const struct feed_job *job;
    struct fiber *fiber;
    bool connected, eof, finished;
    char error[FEED_TEXT_SIZE];
    uint64_t ack_us; /* when the next acknowledgement is due; 0 before the command stream */

    struct text buffer;
    struct slice in; /* the unread end of buffer */
    struct resp_parser parser;
    struct outbuf ready; /* for the receiver */
    size_t unit_bytes;   /* that the receiver has read since the last mark */

    struct hash_slot_set slots, live; /* during a copy, `live` has the slots that it fills */
    struct psync_group groups[PSYNC_GROUPS_MAX]; /* the earliest is the last */
    unsigned group_count;
    struct site_offset position; /* after the last command that was read */
    uint64_t marked;             /* the offset in the last mark */
    struct psync_clock clock;
    int64_t time_ms;    /* for marks */
    uint64_t copy_rate; /* bytes per second; 0: no limit */
    bool in_transaction;
    bool hidden; /* some live slots, until the next mark */
    unsigned pauses;
    struct rdb_commands copy;
};

extern const struct resp_limits psync_limits;

/* ---- psync_link.c ---- */

/* Keeps the first cause, and returns false. */
bool psync_fail(struct psync *p, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Returns at the next peek() that finds `ready` empty. */
bool psync_yield(struct psync *p);
/* The same between two commands, when more work is due: the receiver does not wait. */
bool psync_pause(struct psync *p);
/* Waits for more input and appends it to `in`, which may move. */
bool psync_read(struct psync *p);
struct slice psync_take(struct psync *p, size_t len);
/* Sends a command to the source, unless the connection has ended. */
void psync_send(struct psync *p, const struct slice *argv, size_t argc);
/* Queues SITE VERB RANGES [ARGUMENT] for the receiver. argument may be NULL. */
void psync_order(struct psync *p, const char *verb, const struct hash_slot_set *slots,
                 const struct slice *argument);
/* Ends a unit. Without `positioned`, no slot may be live. */
void psync_mark(struct psync *p, bool positioned);

/* ---- psync_clock.c; these do not yield ---- */

void psync_clock_open(struct psync *p);
bool psync_clock_poll(struct psync *p);
/* Sets time_ms and returns true if the stream has passed the sampled offset. */
bool psync_clock_advance(struct psync *p);

/* ---- the phases ---- */

/* Performs the handshake, and a copy if one is needed. The command stream follows. */
bool psync_start(struct psync *p);
/* Replaces the keys of the slots in `live` with those in the payload of a full resync. */
bool psync_copy(struct psync *p);
/* Forwards the command stream until something fails. */
void psync_follow(struct psync *p);
/* Keeps the slots' time current while that stream waits for input. */
bool psync_follow_idle(struct psync *p);
