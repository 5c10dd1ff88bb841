/* Replies that may not be sent yet. exec/gate/gate.h decides what is held and when it is released;
 * this file only stores it.
 *
 * While a client has a struct held_replies, all its output goes to that struct instead of its send
 * queue, so no transport and no way of closing the connection can send it. Output is first *open*,
 * then sealed into a segment, and segments are released in order. A client that closes after its
 * reply is not freed while it has such output.
 *
 * Owner: the lcore of the sessions. Bounds: the gate postpones a client's commands above
 * sync-reply-buffer-limit. Held bytes also count for the client's output and memory limits. */
#pragma once
#include <sys/queue.h>
#include "session.h"

/* A bit of session.output_watch: the client has a struct held_replies. */
#define OUTPUT_WATCH_HELD (UINT32_C(1) << 30)

/* What a command's reply reveals. The gate defines the values; all zero means nothing. */
struct reply_source {
    uint8_t scope;
    uint8_t refusal; /* of the policy that admitted the command */
    bool writes;
    uint16_t slot;                /* a hash slot in the client's database */
    uint32_t hidden, hidden_lost; /* the gate's counters before the command */
};

struct held_segment {
    struct held_segment *next;
    struct outbuf out;
    uint64_t dependency;
    uint64_t since_us;
};

struct held_replies {
    struct chain_node by_id;
    struct session *session;
    LIST_ENTRY(held_replies) waiting_link, written_link;
    struct outbuf open;
    struct held_segment *first, *last;
    size_t sealed_bytes;        /* memory of the segments */
    size_t sealed_len;          /* length of their replies */
    struct reply_source parked; /* of the command whose reply is still to come */
    bool written;               /* is in the table's list of that name */
    bool discards;              /* nothing is ever released; the session is closing */
};

LIST_HEAD(held_list, held_replies);

struct held_table {
    struct chain_table by_id;
    struct held_list waiting;         /* those with segments */
    struct held_list written;         /* those with open output, or whose parked command ended */
    _Atomic(uint64_t) clients, bytes; /* of `waiting`; w: the lcore, r: any, relaxed */
};

struct held_table *held_table_of(const struct worker *w);

static inline bool session_is_gated(const struct session *s)
{
    return s->output_watch & OUTPUT_WATCH_HELD;
}

/* session_is_gated() must be true. */
struct held_replies *held_replies_of(const struct session *s);

/* Returns the queue for output that is no reply to a command, such as a pub/sub message. The
 * session must have a stream. Call session_flush_push() afterwards. */
static inline struct outbuf *session_out(const struct session *s)
{
    return likely_false(session_is_gated(s)) ? &held_replies_of(s)->open : &s->stream->out;
}

static inline size_t held_replies_bytes(const struct held_replies *h)
{
    return h->sealed_bytes + h->open.mem_bytes;
}

static inline size_t session_held_bytes(const struct session *s)
{
    return likely_false(session_is_gated(s)) ? held_replies_bytes(held_replies_of(s)) : 0;
}

/* ---- between commands ---- */
/* Takes the last len bytes back from the send queue, as open output. The session must have a stream
 * and must not be gated. */
struct held_replies *held_replies_begin(struct session *s, size_t len);
/* Seals the open output. It joins the last segment if that has no lesser dependency. */
void held_replies_seal(struct held_replies *h, uint64_t dependency);
/* The same even without output, so that all later output waits. */
void held_replies_barrier(struct held_replies *h, uint64_t dependency);
/* Moves the first segment to the send queue. Call held_replies_flush() after the last one. */
void held_replies_release(struct held_replies *h);
/* Sends what was released. If neither a segment nor a parked command is left, it also sends the
 * open output, which must reveal nothing, and frees h. */
void held_replies_flush(struct held_replies *h);
/* Postpones the client's next command until the next held_replies_flush(). */
void held_replies_throttle(struct held_replies *h);
/* Returns and unlinks an element of the list `written`, or NULL. */
struct held_replies *held_table_take_written(struct held_table *t);

/* Also visits closing sessions. each() may free its argument. */
void held_replies_each(struct worker *w, void (*each)(struct held_replies *h));

/* ---- at any time ---- */
/* Closes the client after the replies that were released. All others are dropped, also future ones.
 * The session need not be gated. */
void session_close_dropping_held(struct session *s);

/* ---- for session/clients, with a gated session ---- */
/* Adds the session to the list `written` if there is something to seal. */
void held_replies_written(struct session *s);
/* Returns true if a closing session still has output to send. Cancels its blocking command. */
bool held_replies_linger(struct session *s);
void held_replies_free(struct session *s);
