/* A replica of ours, on the lcore that has its connection: what it says of itself before it asks,
 * the payload of a full synchronisation, then the stream, sent from the log by reference.
 *
 * The connection is a client's session. Once it has said PSYNC or SYNC, replies to it are swallowed
 * (SESSION_REPLICA): a byte that is not in the log would shift its offsets
 * (docs/internals/cluster-rules.md, 19). The control thread decides what it gets
 * (common/mail/replica_mail.h); from then on it is served here alone.
 *
 * One that does not know fields of hashes that expire (Redis 7.0) could not load the payload, nor
 * do what the stream says: while there may be such fields it is cut, and later it gets all data
 * rather than a part of the log that has some. The handshake of Redis 7.4, which supports them,
 * equals that of 7.0, so it needs repl-assume-field-ttl. Tools are exempt. The same holds for JSON
 * documents and Bloom filters, for which any Redis or Valkey needs repl-assume-modules.
 *
 * A dual-channel sync has two links. The RDB channel gets only the payload. The main channel gets
 * the stream meanwhile, as after a partial resync, but is not online until it acknowledges.
 *
 * Owner: the lcore of the session. Bounds: REPLICA_LINKS_MAX per lcore. REPLICA_WINDOW bytes in
 * the send queue wait to be sent, and with those that are under way there are REPLICA_QUEUE_MAX, or
 * less where the limit is low (replica_limits.h). What lies further back is kept in the log's and
 * the snapshot's blocks, which all replicas share, and is limited by client-output-buffer-limit
 * replica, or the backlog's size if that is more: past it the link is cut. During a full resync
 * most of it is moved to a file, which that limit does not count (spill.h). One that takes nothing
 * for repl-timeout is cut, too, and after five seconds when writes wait for the snapshot that it
 * reads; of several that share one, whoever keeps it waiting that the others could go on with. */
#pragma once
#include <stdint.h>
#include "replica_mail.h"
#include "session.h"
#include "sync_acks.h"
#include "syncslots_mask.h"

#define REPLICA_LINKS_MAX 256
#define REPLICA_WINDOW (2u << 20)
#define REPLICA_QUEUE_MAX (16u << 20)

enum replica_phase {
    REPLICA_PHASE_KNOWN,   /* has said REPLCONF, or asked in vain */
    REPLICA_PHASE_ASKED,   /* newlines keep the connection alive */
    REPLICA_PHASE_PAYLOAD, /* its bytes are sent as they come */
    REPLICA_PHASE_LOADING, /* all sent: the stream begins once it acknowledges */
    REPLICA_PHASE_ONLINE,
    REPLICA_PHASE_ENDED, /* the session is closing */
};

struct replica_link {
    struct replica_link *next; /* of the worker */
    struct session *session;
    enum replica_phase phase;
    /* What it has said of itself. */
    char host[REPL_HOST_SIZE]; /* "": where it connects from */
    uint16_t port;
    char node_id[REPL_ID_SIZE + 1]; /* set-cluster-node-id or capa replica-id; "": none */
    bool eof, psync2;               /* capa */
    bool field_ttl;                 /* the same: it knows fields of hashes that expire */
    bool json_bloom;                /* the same: it has the types of module_keys.h */
    bool by_slot;                   /* the same: it can take a resync by slot */
    bool capa_singly;               /* psync2 came in a REPLCONF of its own, after eof */
    uint32_t version;  /* Valkey's major version (REPLCONF version); 0: not announced */
    bool no_keys;      /* rdb-filter-only: the payload is to be without them, … */
    bool functions;    /* … but with functions */
    bool payload_only; /* rdb-only */
    /* Dual-channel sync. */
    bool dual_capable;      /* capa dual-channel */
    bool awaits_snapshot;   /* got +DUALCHANNELSYNC, and is silent until its RDB channel begins */
    bool rdb_channel;       /* rdb-channel */
    uint64_t rdb_client_id; /* set-rdb-client-id; 0: this is no main channel */
    /* From PSYNC on. */
    bool takeover;             /* it is our primary, and wants to follow us */
    bool psync;                /* it takes +FULLRESYNC, and acknowledges each second */
    struct replica_seat *seat; /* NULL: none */
    bool complete;             /* seat->payload_end is known */
    uint64_t payload_log_end;  /* then: the payload has no change after this log offset */
    struct outbuf keyless;     /* then, with no_keys: what it gets instead */
    uint32_t module_arrivals;  /* of ks_module_keys(), when it asked */
    uint64_t asked_log_end;    /* at the same time */
    struct syncslots_mask mask;
    char mark[REPL_ID_SIZE + 1];
    uint64_t newline_due_us;
    uint64_t progress_us;    /* when the peer took bytes, or had none to take */
    uint64_t taken_before;   /* then; only its growth counts */
    uint64_t limit_since_us; /* above the soft limit; 0: below */
    uint64_t sync_since_us;  /* began to synchronise in full */
    uint64_t sync_logged_us; /* when its progress was last logged */
    uint64_t log_may_end;    /* writers wait beyond it; UINT64_MAX: they need not */
    bool acked;              /* its data is loaded */
    bool catches_up;         /* synchronises in full, or lacks much of what was written meanwhile */
    bool throttles;          /* its present throttling of writers has been logged */
    uint64_t throttle_log_due_us;
    struct spill *log_spill, *payload_spill; /* NULL: the seat's reader is in the source itself */
    uint64_t spill_log_epoch;                /* when log_spill began */
    uint64_t spill_retry_us;                 /* after one could not be started */
    struct sync_ack sync; /* its last acknowledgement with SYNC; incarnation 0: none */
    uint64_t sync_tenure; /* in which that was recorded */
    /* A doubted link (replication_shared.h) counts again when it acknowledges a later offset. */
    bool is_challenged;
    uint64_t challenge_offset;
};

/* Returns true for a backup or migration tool. Every server that can load our snapshots sends
 * PSYNC, and announces psync2 together with its other capabilities; redis-replicator sends one
 * REPLCONF for each. A tool has no data to lose and cannot be elected. So it is never refused for a
 * feature that it may lack, and writers are not throttled for it. An RDB channel counts as a tool,
 * because its main channel announces the features and throttles. */
static inline bool replica_link_is_tool(const struct replica_link *link)
{
    return link->payload_only || !link->psync || !link->psync2 || link->capa_singly;
}

/* Returns true for the main channel of a dual-channel sync until the snapshot is loaded. */
static inline bool replica_link_buffers(const struct replica_link *link)
{
    return link->rdb_client_id != 0 && !link->acked;
}

/* The link of a session that has said REPLCONF, PSYNC or SYNC; NULL: none. */
struct replica_link *replica_link_find(const struct session *s);
/* The same, made if need be; NULL: there are too many. */
struct replica_link *replica_link_get(struct session *s);
/* PSYNC and SYNC. id "": everything is wanted. What the session has to send goes first. */
void replica_link_ask(struct replica_link *link, const char *id, int64_t offset);
/* REPLCONF ACK offset FACK stored: what its append-only file has on the disk; 0: it has not said.
 */
void replica_link_ack(struct replica_link *link, uint64_t offset, uint64_t stored);
/* After replica_link_ack(), if it had SYNC incarnation: records it for synchronous replication. */
void replica_link_ack_sync(struct replica_link *link, uint64_t offset, uint64_t incarnation);

/* Each round, behind what was added to the log: queues what there is. True: bytes were. */
bool replica_links_run(struct worker *w);
/* Any thread: wakes the lcores that have links, because there is more to send. */
void replica_links_wake(struct node *node);
/* Some times a second: newlines, timeouts, limits. */
void replica_links_cron(struct worker *w);
/* Frees the link of a session that ends. */
void replica_link_session_ended(struct session *s);
/* Once per node, before the first session, with the log there. */
void replica_links_init(struct node *node);
