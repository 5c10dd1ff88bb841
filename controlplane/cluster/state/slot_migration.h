/* Atomic slot migration, as the cluster state machine (cluster.h) exchanges it with its shell. The
 * state machine runs the protocol of both sides. The data path owns the connection and moves the
 * keys: it reports events and obeys orders, both in order for each job.
 *
 * docs/internals/slot-migration.md describes the protocol. */
#pragma once
#include <stdint.h>
#include "bus_wire.h"

#define MIGRATION_JOBS_MAX 64 /* active jobs of one node */
#define MIGRATION_TEXT_SIZE 256

/* The shell names an import, with this bit. The state machine names an export, without it. */
#define MIGRATION_ID_IMPORT (UINT64_C(1) << 63)

enum migration_event_kind {
    /* Exports. */
    MIGRATION_CONNECTED,     /* the connection is open and authenticated */
    MIGRATION_REPLY,         /* text: a status or error line of the target, with its + or - */
    MIGRATION_SNAPSHOT_SENT, /* all keys and SNAPSHOT-EOF are queued */
    MIGRATION_PAUSED,        /* writes to the slots are paused, and all changes are queued */
    /* Imports. */
    MIGRATION_ESTABLISH, /* answered with MIGRATION_ACCEPT or MIGRATION_REFUSE */
    MIGRATION_ENDED,     /* MIGRATION_SUCCEED or MIGRATION_FAIL is complete */
    /* Both. */
    MIGRATION_MESSAGE, /* text: the word after CLUSTER SYNCSLOTS */
    MIGRATION_BROKEN,  /* text: the cause; a write pause continues */
};

struct migration_event {
    enum migration_event_kind kind;
    uint64_t id;
    const char *text;
    /* An import's MESSAGE: where all earlier commands end in this node's replication log. */
    uint64_t offset;
    /* ESTABLISH: */
    const char *source, *name; /* BUS_NAME_SIZE characters and a NUL */
    const uint8_t *slots;      /* BUS_SLOTS_SIZE */
    bool fenced;               /* the source has sent CAPA slotwire */
};

enum migration_order_kind {
    /* Exports. */
    MIGRATION_CONNECT,  /* to ip and port, for the slots */
    MIGRATION_REQUEST,  /* send ESTABLISH with name and slots; if fenced, CAPA slotwire before it */
    MIGRATION_SNAPSHOT, /* send the keys and their changes */
    MIGRATION_PAUSE,
    MIGRATION_CLOSE, /* close the connection and resume writes; the last order */
    /* Imports. */
    MIGRATION_ACCEPT,
    MIGRATION_REFUSE,  /* text: the error reply; the last order */
    MIGRATION_SUCCEED, /* show the keys; precedes the first view that has the slots */
    MIGRATION_FAIL,    /* delete the keys; text: the cause */
    /* Both. */
    MIGRATION_SEND, /* text: the word to send after CLUSTER SYNCSLOTS */
    /* Without a job. */
    MIGRATION_DELETE, /* delete the keys of a slot that has migrated */
};

struct migration_order {
    enum migration_order_kind kind;
    bool fenced;   /* CONNECT, REQUEST: the target takes part in the fenced handover */
    bool no_evict; /* REQUEST: also send CAPA noevict */
    uint16_t port, slot;
    uint64_t id;
    /* These are valid until the next step. */
    const char *text; /* CONNECT: the IP address; REQUEST: the job's name */
    const uint8_t *slots;
};

/* The counters of an export. */
struct migration_progress {
    uint64_t remaining_bytes, sent_bytes, sent_keys, sent_slots;
};
