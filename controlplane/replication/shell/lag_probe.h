/* Asks the primary of a standalone replica where its replication log ends. The stream cannot show
 * that: bytes that arrive now may have waited in a backlog for any time. The probe therefore has a
 * connection of its own. It sends REPLCONF POSITION, which every replica's user may run, or else
 * INFO, as for Redis and Valkey. It dates the answer by the time of the request, so no clocks are
 * compared. If the primary is itself a replica, its replica_lag_ms is subtracted.
 *
 * Owner: the control thread. One request is in flight; the reply is scanned, not stored. */
#pragma once
#include "links.h"
#include "replication_shared.h"
#include "resp_read.h"

/* A replica that has this history up to `offset` has all writes from before at_us. */
struct lag_sample {
    char replid[REPL_ID_SIZE + 1];
    uint64_t offset;
    uint64_t at_us; /* monotonic */
};

/* All zero is a closed probe. */
struct lag_probe {
    void (*sampled)(void *arg, const struct lag_sample *sample);
    void *arg;
    /* Private to lag_probe.c. */
    struct stream *stream; /* nullptr: closed */
    bool is_connected, awaits_auth, awaits_reply;
    bool uses_info;       /* the primary does not know REPLCONF POSITION */
    unsigned failures;    /* since the last complete reply */
    uint64_t logged_hash; /* of the cause that was last logged for them */
    uint64_t due_us, asked_us;
    struct lag_reply {
        struct lag_sample sample;
        bool has_offset, is_replica, has_lag;
        int64_t lag_ms; /* negative: unknown */
    } reply;
    struct resp_reader reader;
    char line[256];
};

/* Connects or sends the next request, if that is due. Call it about ten times per second. */
void lag_probe_poll(struct lag_probe *p, struct links *links, const struct link_target *primary,
                    uint64_t now_us);
/* Closes the connection. The next poll connects immediately. */
void lag_probe_close(struct lag_probe *p);
