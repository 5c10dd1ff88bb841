/* One TCP link of the cluster bus, between the lcore that terminates it (dataplane/bus/
 * bus_link.h) and the control thread, which runs the cluster's step function. Bytes are framed and
 * validated on the lcore: what arrives here are whole, valid messages with the time of their
 * arrival, what leaves are whole frames. Everything goes by mail, first-in first-out per sender, so
 * the messages of a link arrive in their order; of what control sends, the messages of clients wait
 * for all else. Clients' messages mostly bypass the control thread: the lcore delivers those that
 * arrive once control has accepted their sender, and builds the frames of SPUBLISH itself.
 *
 * Who owns what:
 *
 *   struct bus_link   whoever makes it: control an outbound one, the lcore one that a peer opened;
 *                     control frees it, after released
 *   struct bus_frame  made by the lcore; control has it until it gives it back, which it must for
 *                     each, also after the link has ended; freed by the lcore
 *   struct bus_send   made by control; the lcore has it until it gives it back, once its last byte
 *                     is in TCP's send queue, or dropped; data must not change meanwhile
 *
 * A link's life: open (outbound) or connected (inbound) is its first mail. connected follows open
 * when TCP has connected. gone says that the stream has ended, or could not be opened. end is
 * control's last mail for the link, but for frames that it gives back; the lcore answers with
 * released, its own last, when all frames and sends are back. What control posts after gone is
 * given back unsent.
 *
 * Bounds: frames under way are limited per link and lcore (bus_link.h); past them a link is not
 * read, TCP holds the peer back, and of PINGs only the newest waits. Sends are control's to bound;
 * what the lcore has not given back is what the peer has not taken.
 *
 * Wake-ups: a thread that is woken costs more than a heartbeat, so three mails wait for the
 * receiver's next tick or other mail (mail_post_lazy()): an answered PING that repeats the last
 * one, a heartbeat that control gives back, and control's own messages once sent. Their order is
 * unchanged, and both threads run their mail before their timers.
 *
 * Memory ordering: mail_post() and its receiver's acquire cover every field; each object has one
 * owner at a time. The times at which a link moved are relaxed: control only compares them with the
 * clock. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "bus_codec.h"
#include "mailbox.h"
#include "stream.h"

#define BUS_PORT_QUEUE_MAX (64u << 20)
#define BUS_PORT_QUEUE_LEAST 65536 /* a lower limit would cut links that only gossip */
/* A link that has taken nothing for so long, while its lcore ran, is not waited for. */
#define BUS_PORT_PATIENCE_US 2000000

/* Returns the limit of a link's send queue for this cluster-link-sendbuf-limit. */
static inline uint64_t bus_queue_max(uint64_t limit)
{
    if (limit == 0)
        return BUS_PORT_QUEUE_MAX;
    return limit > BUS_PORT_QUEUE_LEAST ? limit : BUS_PORT_QUEUE_LEAST;
}

struct bus_link;
struct bus_frame;
struct bus_send;

struct bus_link_mail {
    struct mail mail; /* first */
    struct bus_link *link;
};

/* The two ends, one path per lcore: set up before either runs, then read-only but for the atomics.
 * What each function is called with last is its end's own. */
struct bus_path {
    /* w: lcore, r: control; relaxed. How long the lcore has run: the clock by which peers are
     * judged, since nobody hears them while something else has its CPU. */
    _Alignas(64) _Atomic(uint64_t) ran_us;
    /* Clients' messages that bypassed control, which takes these counts and resets them. Relaxed.
     */
    _Atomic(uint64_t) shard_sent, shard_received, publish_received, lost;
    _Atomic(uint64_t) shard_bytes; /* the sum of its links' */
    struct mailbox *control, *lcore;
    void *control_end, *lcore_end;
    /* Run on the control thread. */
    void (*on_link)(struct bus_link *link, struct bus_link_mail *mail, void *control_end);
    void (*on_frame)(struct bus_frame *frame, void *control_end);
    void (*on_sent)(struct bus_send *send, void *control_end);
    /* Run on the lcore: bus_link.h. */
    void (*lcore_on_link)(struct bus_link *link, struct bus_link_mail *mail, void *lcore_end);
    void (*lcore_on_frame_back)(struct bus_frame *frame, void *lcore_end);
    void (*lcore_on_send)(struct bus_send *send, void *lcore_end);
};

struct bus_link {
    struct bus_link_mail open;      /* control -> lcore, outbound only, first */
    struct bus_link_mail end;       /* control -> lcore, once, last */
    struct bus_link_mail connected; /* lcore -> control, at most once; inbound: its first mail */
    struct bus_link_mail gone;      /* lcore -> control, at most once */
    struct bus_link_mail released;  /* lcore -> control, last */
    const struct bus_path *path;
    bool inbound;
    uint8_t address[BUS_ADDRESS_SIZE]; /* with open */
    uint16_t port;                     /* with open: of the peer's bus */
    bool aborted;        /* with end: reset it; else what TCP has queued goes out first */
    enum stream_end why; /* with gone */
    uint64_t gone_us;    /* with gone, if a stream has ended; the clock of arrived_us */
    /* With connected: addresses without port, NUL-terminated; empty: not known. */
    char local_ip[BUS_IP_SIZE], peer_ip[BUS_IP_SIZE];
    /* w: lcore, 0: never. When the peer took bytes while more were waiting, by path->ran_us; when
     * bytes of a message came that is not complete yet, from a known node. */
    _Atomic(uint64_t) taken_ran_us, heard_us;
    _Atomic(bool) in_shard;        /* it carries SPUBLISH; w: control, see cluster_shared */
    _Atomic(uint64_t) shard_bytes; /* queued frames that the lcore built; w: lcore, relaxed */
    void *lcore_state;             /* w, r: lcore */
    void *control_state;           /* w, r: control */
};

/* One valid message. */
struct bus_frame {
    struct mail mail; /* first */
    struct bus_link *link;
    uint64_t arrived_us; /* monotonic */
    bool answered;       /* PING: the lcore has sent or queued the published PONG */
    bool repeats;        /* an answered PING with no news, which need not wake control */
    bool returns_lazily; /* the lcore does not wait for it; control may clear this */
    /* w: control, before it gives the frame back: the sender is a node of the cluster. Such links
     * may send more, and stay when they are silent. */
    bool known;
    struct bus_message message; /* its views are in bytes */
    /* w: control, the same: it is a client's message, to be delivered; its sender must not use
     * this link. */
    bool accepted, refused;
    /* The lcore's. */
    struct bus_frame *next, *prev;
    struct bus_frame *inbox_next; /* among those that wait for delivery */
    bool large;
    uint8_t *bytes; /* memory, or an allocation of its own */
    uint8_t memory[];
};

struct bus_send {
    struct mail mail; /* first */
    struct bus_link *link;
    const uint8_t *data;
    uint32_t len;
    bool from_client;      /* a message of PUBLISH: what is sent later may overtake it */
    bool dropped;          /* w: lcore: the link had ended */
    bool returns_lazily;   /* control does not wait for it */
    bool own;              /* the lcore made it, and frees it */
    struct bus_send *next; /* the lcore's */
    void *owner;           /* control's */
};

/* NULL: out of memory. */
struct bus_link *bus_link_new(const struct bus_path *path, bool inbound);

/* Control's side. */
void bus_link_post_lcore(struct bus_link_mail *mail);
void bus_frame_give_back(struct bus_frame *frame);
void bus_send_post(struct bus_send *send);
/* The lcore's side. */
void bus_link_post_control(struct bus_link_mail *mail);
void bus_frame_post(struct bus_frame *frame);
void bus_send_give_back(struct bus_send *send);
