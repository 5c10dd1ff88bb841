/* Streams on kernel sockets, which the lcore reads and writes itself: those of local clients (ADR
 * 22), and with `nic kernel` all connections (ADR 38).
 *
 * Owner: the lcore that received the socket (common/mail/local_mail.h) or opened it. The sockets
 * are in the epoll set on which the lcore sleeps, edge-triggered. An lcore without sockets makes no
 * system call here. With sockets, it polls the set less often the longer they have been silent, and
 * at least every LOCAL_POLL_MAX_US.
 *
 * Bounds: a stream holds the result of one read, and is read again only when its user has consumed
 * that. Bytes that the kernel does not accept stay in stream->out, where the output limits count
 * them. One loop iteration makes at most LOCAL_CALLS_MAX reads and as many writes, and starts no
 * further one after LOCAL_BYTES_MAX in that direction. A user's read_into() comes on top of that.
 * Streams of the bus and of replication have these budgets once more, so that they do not queue
 * behind clients. A closed stream still sends its queue, until the peer has accepted nothing for
 * LOCAL_LINGER_US (nic kernel: 60 s). */
#pragma once
#include <stdint.h>
#include "ip_addr.h"
#include "local_mail.h"
#include "stream.h"
#include "worker.h"

#define LOCAL_READ_BYTES 65536
/* The next read after the user has offered half of LOCAL_READ_BYTES to read_into(). It is just long
 * enough for a session to size its buffer, and to read the rest of the argument without a copy. */
#define LOCAL_SHORT_READ_BYTES 1280
#define LOCAL_CALLS_MAX 16
#define LOCAL_BYTES_MAX 262144
#define LOCAL_POLL_MAX_US 64
#define LOCAL_LINGER_US 5000000

/* The head of a circular list, or a stream's place in one. Points to itself if empty or unlinked.
 */
struct local_list {
    struct local_list *next, *prev;
};

struct local_streams {
    uint32_t count; /* including closed streams that are still sending */
    int epoll_fd;
    struct worker *worker;
    uint8_t *buffer; /* LOCAL_READ_BYTES for the next read */
    struct local_list open, closed;
    struct local_list reading;   /* had input at the last poll, and have not been read since */
    struct local_list read_next; /* join `reading` at the next poll */
    struct local_list writing;
    struct local_list nodes_reading, nodes_writing; /* the same for the bus and replication */
    uint64_t connect_log_due_us;
    uint64_t active_us; /* last read or write */
    uint64_t polled_us;
    /* A sweep is a series of polls that reports every socket that was ready at the first of them.
     */
    uint64_t sweep_us;     /* start of the current or last sweep */
    uint32_t sweep_events; /* reported by the current sweep; 0: it is complete */
    bool sleep_follows;    /* the lcore is about to wait on the epoll set, which replaces a poll */
    uint64_t served_us;    /* start of the last sweep whose sockets have all been read */
    /* Consumed buffers, kept until the next tick. jemalloc's thread cache has none of this size. */
    uint8_t *spare[LOCAL_CALLS_MAX];
    uint32_t spare_count;
};

/* The epoll set is borrowed. Its other members must have a NULL data.ptr. Returns false if out of
 * memory. */
bool local_streams_init(struct local_streams *set, struct worker *w, int epoll_fd);
/* Ends the remaining streams after the lcore has stopped. Also accepts a zeroed set. */
void local_streams_fini(struct local_streams *set);

/* Sets the stream's user and returns true. False aborts the stream, unless the function has closed
 * or aborted it itself. */
typedef bool (*local_accept_fn)(void *arg, struct stream *s);
/* Creates a stream for the socket and passes it to accept, or releases the socket if that fails. */
void local_streams_add(struct local_streams *set, struct local_socket *socket,
                       local_accept_fn accept, void *arg);
/* Opens a connection. The caller sets the stream's user, whose connected() or ended() follows after
 * this call. Returns NULL if there is no route, no descriptor or no memory. */
struct stream *local_streams_connect(struct local_streams *set, const struct ip_addr *address,
                                     uint16_t port);

/* Polls if that is due, reads, and notifies the streams' users. Returns true if it did any work. */
bool local_streams_receive(struct local_streams *set);
/* Writes the streams that were kicked or have become writable. Replies leave only here, so the
 * caller can sync the AOF first. Returns true if it did any work. */
bool local_streams_send(struct local_streams *set);
/* Drops closed streams whose linger time has expired, and frees the spare buffers. */
void local_streams_cron(struct local_streams *set);

/* Returns true if a read or write is waiting for the next loop iteration. */
static inline bool local_streams_pending(const struct local_streams *set)
{
    return set->count > 0 &&
           (set->reading.next != &set->reading || set->read_next.next != &set->read_next ||
            set->writing.next != &set->writing || set->nodes_reading.next != &set->nodes_reading ||
            set->nodes_writing.next != &set->nodes_writing);
}

/* Returns true if a write to a client is waiting for the next loop iteration. */
static inline bool local_streams_are_writing(const struct local_streams *set)
{
    return set->writing.next != &set->writing;
}

/* Limits a time for lag_turn_begin() to the time up to which local input has been read. */
static inline uint64_t local_streams_served_us(const struct local_streams *set, uint64_t round_us)
{
    return set->count > 0 && set->served_us < round_us ? set->served_us : round_us;
}
