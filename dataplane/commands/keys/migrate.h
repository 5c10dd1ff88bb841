/* MIGRATE under way: keys go to another node as RESTOREs, and are deleted here once that has taken
 * them (docs/internals/cluster-rules.md, 12).
 *
 * The keys are held by an exclusive claim that lets others read: so nothing is written between the
 * value that was sent and its deletion; who wants to write waits, and is asked again where the slot
 * is then. In a cluster a grace period passes first, so that a command that was let in before the
 * claim has ended; and another one between the deletion and the claim's end, so that whoever found
 * the key here (redirect.h) has got its value, or has met the claim and is asked again. The client
 * is parked; the state machine is a job (job.h), woken by what TCP
 * tells. A client that goes away does not end it.
 *
 * If a slot moves between slotwire nodes, the keys are deleted only after the target has confirmed
 * that its replicas have them (server/restore_confirm.c). Otherwise it is asked to discard them.
 * The claim then lasts until this node's replicas have the deletions (migrate_replicas.c).
 *
 * Owner: the lcore of the client. Bounds: one per parked client; beside one value,
 * MIGRATE_UNSENT_MAX bytes wait to be sent, and MIGRATE_OUT_MAX for the peer. migrate_budget.h
 * bounds all commands together. */
#pragma once
#include "claim.h"
#include "dump_payload.h"
#include "job.h"
#include "migrate_budget.h"
#include "migrate_link.h"
#include "qsbr.h"

#define MIGRATE_UNSENT_MAX ((size_t)256 << 10)
#define MIGRATE_OUT_MAX ((size_t)4 << 20)

enum migrate_key_state {
    MIGRATE_KEY_UNKNOWN,
    MIGRATE_KEY_ABSENT, /* or expired before its turn */
    MIGRATE_KEY_SENT,
    MIGRATE_KEY_TAKEN, /* the peer has it */
    MIGRATE_KEY_REFUSED,
    MIGRATE_KEY_RESEND, /* refused in Redis's format; to be sent again in Valkey's */
};

struct migrate_key {
    struct key key;
    enum migrate_key_state state;
    bool redis_only;  /* it was sent in an RDB version that Valkey rejects */
    bool valkey_only; /* its payload has Valkey's RDB version */
};

enum migrate_phase {
    MIGRATE_ADMIT,    /* again, now that the claim is granted */
    MIGRATE_LOOK,     /* which keys are there */
    MIGRATE_SETTLE,   /* a grace period */
    MIGRATE_SYNC,     /* with appendfsync always: until the values are on the disk */
    MIGRATE_PROBE,    /* this node's replicas respond */
    MIGRATE_CONNECT,  /* a link, and its handshake */
    MIGRATE_TRANSFER, /* sending and reading */
    MIGRATE_FORGET,   /* the keys that were taken are deleted */
    MIGRATE_REPLY,
};

/* A wait for this node's replicas. */
struct migrate_wait {
    bool begun;
    uint64_t seq, offset; /* in the replication log; offset is UINT64_MAX until it is merged */
    uint64_t since_us;
};

struct migrate {
    struct job job;
    struct mail mail; /* "granted", by whoever let the claim in */
    struct claim *claim;
    uint32_t swaps; /* ks_swaps(), when the claim was made */
    bool granted;   /* the claim is ours */
    bool cancelled; /* the client has gone, the mail is still under way */
    bool is_job;    /* it has been added to the job list */
    bool is_queued; /* it waits there for a later claim */
    /* What was asked for. The slices point into args. */
    struct call call;
    struct kept_args args;
    struct slice user, password; /* data NULL: none */
    struct slice host;           /* to be looked up; empty: there is an address, or nonsense */
    bool has_address, copy, replace;
    uint8_t address[16];
    uint16_t port;
    int64_t database;       /* there */
    uint16_t from_database; /* here */
    uint64_t timeout_us;
    struct migrate_key *keys;
    uint32_t key_count;
    /* The way. */
    enum migrate_phase phase;
    uint32_t next;  /* key to look at, send or delete */
    uint32_t found; /* keys that are there */
    struct qsbr_grace *grace;
    uint64_t sync_seq, sync_until_us; /* the bundle and the deadline of MIGRATE_SYNC */
    struct migrate_link *link;
    struct migrate_share share; /* joined while there is a link */
    uint64_t deadline_us;
    uint64_t name_until_us; /* the resolver's deadline; 0: host was not looked up yet */
    bool retried;
    bool greeted, selects; /* AUTH and SELECT were sent; SELECT was among them */
    bool encoding;         /* payload belongs to keys[next] */
    struct dump_payload payload;
    int64_t expiry_ms;
    uint32_t greetings_due; /* replies to AUTH and SELECT still to come */
    uint32_t reply_next;    /* the key that the next reply is about */
    bool any_reply;
    bool resends, resending; /* some keys are MIGRATE_KEY_RESEND; the second pass is running */
    bool unconfirmed;        /* the target has yet to confirm the keys, so none may be deleted */
    bool guarded;            /* the replicas of both sides take part */
    struct migrate_wait wait;
    bool discarding;             /* the last pass is running, which revokes the unconfirmed keys */
    const struct key *last_sent; /* in this pass; NULL: none */
    uint32_t requests_due;       /* outstanding replies to CONFIRM and DISCARD */
    bool spoilt;                 /* AUTH or SELECT was refused: no key is taken */
    bool opened;                 /* the claim shows its changes */
    bool deleted, known;         /* some keys are gone; no command thinks otherwise */
    char error[MIGRATE_LINE_MAX + 64]; /* what the client is told; empty: +OK */
};

/* ---- migrate_transfer.c: the part that talks to the other node ---- */
enum migrate_step { MIGRATE_AGAIN, MIGRATE_WAIT, MIGRATE_NEXT /* the phase is over */ };
enum migrate_step migrate_connect(struct migrate *m);
enum migrate_step migrate_transfer(struct migrate *m);
/* Gives up what is under way of sending. */
void migrate_transfer_end(struct migrate *m);

/* ---- migrate_replicas.c ---- */
/* Waits until this node's replicas have the log up to the first call. Sets m->error on failure. */
enum migrate_step migrate_replicas_await(struct migrate *m);
