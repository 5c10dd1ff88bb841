/* One incoming feed of a standby primary: a connection to one source node, for some hash slots
 * (docs/internals/standby.md). An lcore owns the connection and applies the data
 * (dataplane/standby/feed/feed.h). The slots' progress is in site_slots.h.
 *
 * The control thread allocates a zeroed job and passes it to feed_start(). The lcore posts `ended`
 * exactly once, after a failure or after feed_stop(), and does not touch the job afterwards. It
 * never reconnects. Jobs that have not ended must have disjoint slots.
 *
 * Memory ordering: the two mails cover all fields but `moved` and the atomic ones, which are
 * relaxed unless noted. */
#pragma once
#include <stdatomic.h>
#include "keyhash.h"
#include "mailbox.h"
#include "replication_shared.h"
#include "site_mail.h"
#include "stream.h"

#define FEED_TEXT_SIZE 256
/* As the seal of a position: the feed was catching up, so the slot may have writes from long after
 * its time. Real seals are odd, and version 0.5 has also stored 2. */
#define FEED_SEAL_UNDATED UINT64_C(4)

struct worker;

struct feed_job {
    /* Set by the control thread before feed_start(). */
    uint8_t address[16]; /* IPv4 as ::ffff:a.b.c.d */
    uint16_t port;
    uint64_t slots[SLOTS / 64]; /* those that are moving at either site are left out meanwhile */
    /* The keys that a reconciliation replaces in these slots are first saved to that file. */
    uint64_t unproved[SLOTS / 64];
    char save_name[SITE_FILE_SIZE];
    _Atomic(bool) save_refused; /* the feed ends instead */
    /* The history that has been checked. The feed ends if the source has another one by now. */
    char replid[REPL_ID_SIZE + 1];
    /* NULL for a slotwire source. Otherwise it runs on the lcore and returns a stream that speaks
     * feed_wire.h from its `connected` call on, or NULL. It may set `error` before the stream ends.
     */
    struct stream *(*open)(struct feed_job *job, struct worker *w,
                           const struct stream_user_ops *user_ops, void *user);
    void *open_arg;
    struct mailbox *control;
    struct mail ended; /* the control thread sets `run` */

    /* While it is set, the feed reconciles nothing. Once the job is up, the control thread stores
     * the slots that have become unproved since its check, and clears it with release. */
    _Atomic(bool) awaits_recheck;
    uint64_t moved[SLOTS / 64];

    char error[FEED_TEXT_SIZE]; /* valid with `ended`; "": stopped, or it needs a new connection */
    bool save_failed;           /* valid with `ended`: that is the error */

    /* w: the lcore, r: any. */
    _Atomic(bool) up;                    /* a mark has been applied */
    _Atomic(bool) has_saved;             /* the file save_name exists */
    _Atomic(bool) library_conflict;      /* the node lacks a source's function library */
    _Atomic(uint64_t) bytes, wire_bytes; /* received, after and before decompression */
    _Atomic(uint64_t) output_bytes;
    _Atomic(uint64_t) reconciled_slots; /* including first copies */
    _Atomic(uint64_t) copied_commands;  /* received for slots that were being reconciled */

    /* Private. */
    _Atomic(bool) stop;
    struct mail start;
};

/* Control thread. The lcore notices it within a millisecond. */
static inline void feed_stop(struct feed_job *job)
{
    atomic_store_explicit(&job->stop, true, memory_order_relaxed);
}
