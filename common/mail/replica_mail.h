/* A replica of ours, between the lcore that has its connection and the control thread that decides
 * what it gets. Between them go mails that lie inside one object: nothing can fail on the way.
 *
 *   ask       lcore -> control   it said PSYNC or SYNC
 *   answer    control -> lcore   where it goes on; may take until the next snapshot
 *   complete  control -> lcore   the payload's last byte is known
 *   taken     lcore -> control   all of it is queued: nothing of the snapshot is kept for it
 *   cut       control -> lcore   end the connection: the replica will ask again
 *   gone      lcore -> control   the connection has ended; may come before the answer
 *   released  control -> lcore   last of all: the lcore frees the seat
 *
 * Each at most once. The lcore makes and frees the seat, the control thread those that are left
 * when the lcores have ended; a field belongs to the side that writes it until its mail was posted.
 * Memory ordering: mail_post() and its receiver's acquire. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "byte_chain.h"
#include "mailbox.h"
#include "replication_shared.h"
#include "stream.h"

struct replica_seat;

struct seat_mail {
    struct mail mail; /* first */
    struct replica_seat *seat;
};

enum replica_answer {
    REPLICA_REFUSED,  /* error says why */
    REPLICA_CONTINUE, /* log stands behind what it has */
    REPLICA_FULL,     /* payload stands at its first byte, log behind the snapshot */
    REPLICA_DUAL,     /* it is to open its RDB channel, and to ask again */
};

#define REPLICA_ERROR_SIZE 128

struct replica_seat {
    struct seat_mail ask, taken, gone, answer, complete, cut, released;
    struct mailbox *lcore, *control;
    void (*lcore_run)(struct replica_seat *seat, struct seat_mail *mail, void *worker);
    void (*control_run)(struct replica_seat *seat, struct seat_mail *mail, void *control);
    /* With ask. */
    struct repl_replica_info card;
    char id[REPL_ID_SIZE + 1];      /* "": everything is wanted */
    char node_id[REPL_ID_SIZE + 1]; /* a cluster node's or a random one; "": not announced */
    int64_t offset;                 /* of the first byte wanted, from 1 on */
    bool takeover;                  /* our primary: it wants to follow us from now on */
    bool eof;                       /* it takes payloads that end with a mark */
    bool valkey;                    /* it needs snapshots in Valkey's format */
    bool by_slot;                   /* it can take a resync by slot (migration/export/export.h) */
    /* With ask, for dual-channel sync. */
    bool dual;                   /* it may be answered with REPLICA_DUAL */
    uint64_t rdb_client_id;      /* of its RDB channel; 0: it has none */
    char peer[STREAM_NAME_SIZE]; /* its source address, without the port */
    /* With answer. */
    enum replica_answer answered;
    unsigned place; /* in repl_shared; REPL_PLACE_NONE: refused */
    char replid[REPL_ID_SIZE + 1];
    uint64_t from;     /* bytes that it has, or will have with the payload */
    uint16_t database; /* that the stream has selected at the snapshot's cut */
    bool file;         /* the payload comes with complete, and goes behind its length */
    struct chain_reader log, payload;
    char error[REPLICA_ERROR_SIZE];
    /* With complete. */
    uint64_t payload_end;
    struct chain_reader later_log; /* in a resync by slot, log is closed until then */
    /* The control thread sets it before it lets the first byte of another history enter the log. An
     * lcore may see those bytes before it runs the mail `cut`, so it loads this after the log's
     * end, whose acquire orders the two. */
    _Atomic(bool) was_cut;
    /* Its last acknowledgement had NOBASE. The lcore stores it before that ack_offset, and the
     * control thread loads it afterwards; all seq_cst. */
    _Atomic(bool) lacks_base;
    _Atomic(bool) takes_idle; /* LINK_IDLE_BYTE; w: the lcore, relaxed */
};

/* All zero but for the mails' ways back. NULL: out of memory. */
struct replica_seat *replica_seat_new(void);
void replica_seat_free(struct replica_seat *seat);
void seat_mail_post_lcore(struct seat_mail *mail);
void seat_mail_post_control(struct seat_mail *mail);

/* What becomes of a snapshot that the control thread has ordered. */
enum snapshot_stage { SNAPSHOT_CUT, SNAPSHOT_COMPLETE, SNAPSHOT_FAILED };

struct snapshot_news {
    struct mail mail; /* first; freed by its receiver */
    enum snapshot_stage stage;
    uint64_t offset;                  /* CUT: of the log */
    uint16_t database;                /* CUT: that the log has selected */
    struct chain_reader log, payload; /* CUT: behind the cut, and at the first byte */
    uint64_t payload_end;             /* COMPLETE */
    /* In a resync by slot, log comes with COMPLETE instead of CUT. */
};
