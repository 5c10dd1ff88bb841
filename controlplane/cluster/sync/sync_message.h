/* The bus messages of synchronous replication (docs/internals/sync-replication.md). They are MODULE
 * messages with CLUSTER_MODULE_ID, sent only to nodes whose headers have BUS_MFLAG_SYNC. All types
 * have the same payload, and a field that a type does not use is zero:
 *
 *   SHARD TERM PROMISED VERSION SEQUENCE INCARNATION LEASE_US FLAGS WAIT_SET RECORD
 *   [holdings=HOLDINGS] [position=POSITION]
 *
 * sync_record.h describes terms and records. The wait set is incarnations, separated by commas. An
 * empty wait set and a missing record are "-". Further words are ignored, for later versions.
 *
 * Pure functions. */
#pragma once
#include "cluster_messages.h"
#include "sync_record.h"

struct sync_message {
    enum cluster_message type;
    char shard[BUS_NAME_SIZE + 1];
    struct sync_term term;     /* of the request, repeated in its answer */
    struct sync_term promised; /* the highest that the sender has promised or seen */
    uint64_t version;          /* STORED: of the record in the request; LEASE_ACK: the progress */
    uint64_t sequence;         /* of the request, repeated in its answer */
    uint64_t incarnation;
    uint64_t lease_us; /* at most UINT32_MAX */
    uint32_t flags;    /* opaque to the codec */
    uint32_t wait_count;
    uint64_t wait_set[SYNC_REPLICAS_MAX];
    struct sync_position position; /* LEASE: where the term began; COPY: of the sender */
    struct sync_record record;     /* term.number 0: none; otherwise of the same shard */
};

/* Returns false if the type is not one of these or the payload is invalid. */
bool sync_message_parse(unsigned type, struct slice payload, struct sync_message *message);
/* Appends the payload. */
void sync_message_print(struct text *out, const struct sync_message *message);
