/* The source's side of one atomic slot migration. An lcore owns the connection to the target and
 * sends the data (dataplane/migration/export/export.h). The control thread runs the protocol: it
 * gives orders and receives events, both by mail and in order.
 *
 * The control thread creates the job, starts it with export_start(), and frees it after
 * EXPORT_RELEASED. The lcore has no timers for the protocol and never ends a write pause by itself.
 *
 * Bound: the lcore stops reading from the target while EXPORT_EVENTS_MAX events are in flight.
 *
 * Memory ordering: mail_post() and its receiver's acquire cover all fields but the counters, which
 * are relaxed. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "keyhash.h"
#include "mailbox.h"
#include "slice.h"

#define EXPORT_EVENTS_MAX 16
#define EXPORT_TEXT_SIZE 256
#define EXPORT_WORDS_MAX 10

/* Each at most once, in this order. */
enum export_order {
    EXPORT_SNAPSHOT, /* send the keys, SNAPSHOT-EOF, and all changes to them */
    EXPORT_PAUSE,    /* after EXPORT_SNAPSHOT_SENT: pause writes to the slots */
    EXPORT_END,      /* at any time: close the connection and resume writes */
    EXPORT_ORDERS,
};

enum export_event_kind {
    EXPORT_CONNECTED,     /* TCP, TLS and AUTH have succeeded */
    EXPORT_REPLY,         /* text is a status or error line from the target, with its + or - */
    EXPORT_MESSAGE,       /* argv is a command from the target */
    EXPORT_SNAPSHOT_SENT, /* all keys and SNAPSHOT-EOF are queued */
    EXPORT_PAUSED,        /* writes are paused, and all changes are queued */
    EXPORT_FAILED,        /* at most once; text is the reason; a pause continues */
    EXPORT_RELEASED,      /* the reply to EXPORT_END, and the last event */
};

/* Valid during control_run(). */
struct export_event {
    enum export_event_kind kind;
    bool disconnected; /* EXPORT_FAILED: the connection has ended or could not be opened */
    char text[EXPORT_TEXT_SIZE];
    uint32_t argc;
    struct slice argv[EXPORT_WORDS_MAX]; /* in text */
};

struct export_job;

struct export_mail {
    struct mail mail; /* first */
    struct export_job *job;
};

struct export_job {
    /* Set by the control thread before export_start(). */
    uint8_t address[16]; /* IPv4 as ::ffff:a.b.c.d */
    uint16_t port;       /* with tls-replication, the target's TLS port */
    uint64_t slots[SLOTS / 64];
    struct mailbox *control;
    void (*control_run)(struct export_job *job, const struct export_event *event, void *control);
    void *control_state;
    /* Set before EXPORT_SNAPSHOT: the target is slotwire, which holds every kind of value. */
    bool extended;

    /* w: the lcore, r: any. */
    _Atomic(uint64_t) remaining_bytes; /* queued for the target, and not yet acknowledged by TCP */
    _Atomic(uint64_t) buffer_bytes;    /* counted against slot-migration-buffer-limit */
    _Atomic(uint64_t) sent_bytes, sent_keys;
    _Atomic(uint32_t) slots_done;

    /* Private. */
    struct mailbox *lcore;
    void (*lcore_order)(struct export_job *job, enum export_order order, void *worker);
    void (*lcore_send)(struct export_job *job, struct slice command);
    void *lcore_state;
    _Atomic(uint32_t) events_in_flight;
    struct export_mail start, orders[EXPORT_ORDERS];
};

/* ---- the control thread ---- */
/* Returns a zeroed job, or NULL when out of memory. */
struct export_job *export_job_new(void);
/* After EXPORT_RELEASED, also from within its control_run(), or when no lcore runs any more. */
void export_job_free(struct export_job *job);
void export_order(struct export_job *job, enum export_order order);
/* Between EXPORT_CONNECTED and EXPORT_END: sends one command after all data that is queued. Returns
 * false when out of memory. */
bool export_send(struct export_job *job, const struct slice *argv, uint32_t argc);

/* ---- the lcore ---- */
/* Posts a copy of the event. */
void export_event_post(struct export_job *job, const struct export_event *event);
