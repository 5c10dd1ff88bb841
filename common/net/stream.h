/* The byte stream under a session or a control-plane link: our TCP, a kernel socket, either of them
 * pumped by an lcore, or memory in tests. The transport embeds struct stream; the user sees only
 * this.
 *
 * Owner: the thread that the stream lives on, an lcore or, for links, the control thread; all calls
 * both ways happen there. Received bytes stay where they arrived until consumed, so that a command
 * is parsed and executed in place. */
#pragma once
#include "outbuf.h"
#include "slice.h"

struct stream;

enum stream_kind {
    STREAM_TCP, /* our own stack */
    STREAM_UNIX,
    STREAM_MEMORY,
    STREAM_LINK,
    STREAM_LOOPBACK, /* the kernel's TCP, accepted from a loopback address */
    STREAM_KERNEL,   /* any other connection of the kernel's TCP */
};

enum stream_end {
    STREAM_END_CLOSED,      /* both sides closed in order */
    STREAM_END_RESET,       /* the peer reset it */
    STREAM_END_DIED,        /* the same, because the peer's process is dead */
    STREAM_END_TIMEOUT,     /* retransmissions, keepalive or connect gave up */
    STREAM_END_REFUSED,     /* connect: no listener, or unreachable */
    STREAM_END_ABORTED,     /* we aborted it, or ran out of memory for it */
    STREAM_END_UNREACHABLE, /* links: no route, or nobody has the address */
};

/* Each traffic class has its own DSCP and 802.1p priority, and can be confined to one network. A
 * stream starts as TRAFFIC_CLIENTS. */
enum traffic_class { TRAFFIC_CLIENTS, TRAFFIC_BUS, TRAFFIC_REPLICATION, TRAFFIC_CLASSES };

/* In the order of the values of site-congestion-control. */
enum congestion_control { CONGESTION_CUBIC, CONGESTION_NEWRENO, CONGESTION_BBR };

/* What the transport does for the user. */
struct stream_ops {
    /* Bytes were added to stream->out: send them at the end of this loop. Cheap, may be repeated.
     */
    void (*kick)(struct stream *s);
    /* The first contiguous piece of received, unconsumed bytes (empty slice: none). Valid until
     * consumed. */
    struct slice (*peek)(struct stream *s);
    /* Releases len bytes of the first piece (len <= its length) and opens the receive window. */
    void (*consume)(struct stream *s, size_t len);
    /* Sends what is queued, then ends in order; further received bytes are dropped. The user gets
     * no call after this and must not touch the stream again. */
    void (*close)(struct stream *s);
    /* Ends at once (RST); queued bytes are dropped. The user gets no call after this. */
    void (*abort)(struct stream *s);
    /* "10.0.0.1:4711", "[::1]:80" or "/path:0"; NUL-terminated into buf[STREAM_NAME_SIZE]. */
    void (*name_peer)(const struct stream *s, char *buf);
    void (*name_local)(const struct stream *s, char *buf);
    /* How many bytes of stream->out have not been sent yet; the others are not acknowledged. NULL:
     * all of them. */
    size_t (*unsent)(const struct stream *s);
    /* A counter that advances by each byte of stream->out that is sent for the first time. It
     * starts at any value and wraps around. NULL: the transport has none. */
    uint32_t (*send_position)(const struct stream *s);
    /* Memory of its own beside out: for what has come and is not consumed, or not there in full
     * yet, or is on its way. NULL: none that its owner has to bound. */
    size_t (*held_bytes)(const struct stream *s);
    /* Reads up to max (> 0) bytes from the kernel into the user's memory, which saves a copy, and
     * returns their number. Returns 0 while peek has bytes. The end of file and errors are reported
     * later, as usual. NULL: the transport has no such source. */
    size_t (*read_into)(struct stream *s, uint8_t *to, size_t max);
    /* Reports whether the user reads slowly on purpose. The stream's unread input must then leave
     * memory for other streams. NULL: streams share no memory for input. */
    void (*throttle)(struct stream *s, bool throttled);
    /* Marks all further packets as that class. Returns false, and changes nothing, if the class is
     * confined to a network other than the stream's. NULL: the transport has no classes. */
    bool (*classify)(struct stream *s, enum traffic_class traffic);
    /* Selects the congestion control for what this end of an open connection sends. If the kernel
     * refuses it, a warning is logged once. NULL: the transport has none. */
    void (*set_congestion)(struct stream *s, enum congestion_control algorithm);
};
#define STREAM_NAME_SIZE 128

/* What the user does for the transport. A user may close or abort the stream inside any of these.
 */
struct stream_user_ops {
    /* connect succeeded (not called for accepted streams). */
    void (*connected)(struct stream *s);
    /* New bytes can be peeked. Called at most once per loop until consumed to the end. */
    void (*readable)(struct stream *s);
    /* The peer acknowledged bytes: stream->out has shrunk. */
    void (*drained)(struct stream *s);
    /* The peer will send no more; bytes before the end can still be peeked. */
    void (*eof)(struct stream *s);
    /* The stream is gone; last call. */
    void (*ended)(struct stream *s, enum stream_end why);
};

struct stream {
    const struct stream_ops *ops;
    const struct stream_user_ops *user_ops; /* set by the user on accept or connect */
    void *user;
    struct outbuf out;
    uint8_t kind;   /* enum stream_kind */
    bool tls;       /* over that */
    bool throttled; /* for the transport's throttle() */
    uint32_t own;   /* the transport's, where padding would be */
};

static inline bool stream_classify(struct stream *s, enum traffic_class traffic)
{
    return s->ops->classify == NULL || s->ops->classify(s, traffic);
}

static inline void stream_set_congestion(struct stream *s, enum congestion_control algorithm)
{
    if (s->ops->set_congestion)
        s->ops->set_congestion(s, algorithm);
}

static inline void stream_throttle(struct stream *s, bool throttled)
{
    if (s->ops->throttle)
        s->ops->throttle(s, throttled);
}

static inline size_t stream_unsent_bytes(const struct stream *s)
{
    return s->ops->unsent ? s->ops->unsent(s) : s->out.len;
}
