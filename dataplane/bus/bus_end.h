/* Private to this directory: one link's end on its lcore. */
#pragma once
#include <sys/queue.h>
#include "bus_link.h"
#include "bus_pack.h"

#define BUS_WAITING_MAX 2

struct bus_queue {
    struct bus_send *first, *last;
};

struct bus_end {
    struct bus_link *link;
    struct bus_links *all;
    struct stream *stream; /* NULL: not opened, or ended */
    TAILQ_ENTRY(bus_end) in_all, in_ready, in_starved, in_strangers, in_shard_list;
    bool connecting, known, eof, end_seen;
    bool heard;          /* a valid message has arrived */
    bool ready, starved; /* in these lists */
    bool stranger;
    uint64_t silent_until_us; /* a stranger */
    bool undecided;       /* its next message is too large for one: control is to say who it is */
    bool peer_is_foreign; /* its last header was not that of a slotwire node (bus_reserved.h) */
    struct bus_packer packer;
    /* In. */
    struct bus_framer framer;
    size_t framer_bytes; /* of it, in all->bytes */
    size_t lent_bytes;
    uint32_t lent_count;
    uint32_t waiting_count;
    struct bus_frame *waiting[BUS_WAITING_MAX];
    uint32_t asked_count; /* clients' messages that control has */
    bool trusted;         /* control has accepted a client's message from sender */
    uint8_t sender[BUS_NAME_SIZE];
    struct bus_ping_fields {
        uint64_t epoch, offset, digest;
    } last_ping;
    /* Out. */
    bool in_shard;
    uint64_t half_full_ran_us; /* the queue of SPUBLISH frames was at most half full until then */
    struct bus_send *sending;  /* partly in the stream; NULL: none */
    uint32_t send_pos;         /* that many bytes of it, before packing */
    struct bus_queue frames, clients; /* not begun yet; clients' messages go last */
    bool pong_due;
    enum cluster_dialect pong_dialect;
};

TAILQ_HEAD(bus_end_list, bus_end);

struct bus_links {
    struct bus_links_config config;
    struct bus_end_list all, ready, starved, strangers, shard;
    uint64_t shard_version; /* of that list */
    /* The charge of sent messages, kept while a link is behind so that publishers wait. */
    size_t withheld_bytes;
    _Atomic(size_t) *withheld_from;
    struct bus_frame *inbox, *inbox_last; /* lent messages that wait for delivery */
    uint32_t inbound_count, stranger_count;
    size_t bytes;           /* of framers and frames, but for large ones */
    struct bus_end *large;  /* whose framer is above BUS_FRAME_MAX */
    bool large_lent;        /* control has a large frame, or it waits here */
    struct bus_frame *lent; /* all that control has */
    uint64_t round_us;      /* the last round */
    uint64_t ran_us;        /* as in bus_mail.h */
    uint64_t logged_us;     /* the last line about a peer's fault */
    uint32_t unlogged;      /* faults since */
    /* By direction, inbound last, so that a flood of connections hides no failure of our own. */
    uint64_t auth_log_due_us[2];
    bool answered; /* since bus_links_answered() was asked */
    bool ended;
};

/* ---- bus_link.c ---- */
/* It may have something to read. */
void bus_end_ready(struct bus_end *e);
/* Memory was freed: those that wait for it may go on. */
void bus_ends_feed(struct bus_links *l);
/* The stream ends now; control is told why. */
void bus_end_reset(struct bus_end *e, enum stream_end why);
void bus_end_close(struct bus_end *e);
/* Counts a link that has failed to authenticate, and logs at most one in each direction every few
 * seconds. */
void bus_auth_failure_note(struct bus_links *l, bool inbound, const char *peer, const char *why);
/* Call it when the peer ends the link. Notes a failure if that is its only answer to this node. */
void bus_end_rejection_note(const struct bus_end *e);
/* A valid message came. */
void bus_end_heard(struct bus_end *e);
void bus_end_known(struct bus_end *e);
/* When the link has ended on both sides and all that was lent is back: the last of it. e may be
 * freed. */
void bus_end_release(struct bus_end *e);

/* ---- bus_read.c ---- */
/* A turn of one link, at most *steps: true: there is more to read. */
bool bus_end_turn(struct bus_end *e, uint32_t *steps);
void bus_frame_back(struct bus_frame *frame, void *links);
/* The stream is gone: what waits goes to control (deliver) or is dropped, parts of frames go. */
void bus_end_read_end(struct bus_end *e, bool deliver);
void bus_frame_free(struct bus_links *l, struct bus_frame *frame);

/* ---- bus_shard.c ---- */
void bus_shard_leave(struct bus_end *e);
/* Frees a frame that the lcore has built, when it is in the stream or dropped. */
void bus_shard_sent(struct bus_end *e, struct bus_send *send);
/* Lets publishers go on, unless a link is half full and moves. */
void bus_shard_release(struct bus_links *l);

/* ---- bus_write.c ---- */
void bus_send_take(struct bus_send *send, void *links);
/* Something of control's is not wholly in the stream yet. */
bool bus_end_sends(const struct bus_end *e);
/* Moves what control sends into the stream, as far as there is room. */
void bus_end_flush(struct bus_end *e);
/* Sends a PONG, or notes that it is due; false: none is published, or the lease is over. */
bool bus_end_answer(struct bus_end *e, const struct bus_message *m);
/* Gives back what was not sent. */
void bus_end_write_end(struct bus_end *e);
