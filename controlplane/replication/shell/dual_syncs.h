/* What a primary remembers between the requests of a dual-channel sync. They come on two
 * connections, which may belong to different lcores:
 *
 *   main channel   PSYNC, answered with +DUALCHANNELSYNC           dual_syncs_offer()
 *   RDB channel    SYNC, answered with $ENDOFF and the snapshot    dual_syncs_keep_log()
 *   main channel   REPLCONF set-rdb-client-id, PSYNC               dual_syncs_claim_log()
 *
 * Owner: the control thread. All zero is the initial state. Bounds: the last REPL_REPLICAS_MAX
 * offers, and as many readers of the log, each for repl-timeout and up to the hard limit of
 * client-output-buffer-limit replica. Without a reader, the second PSYNC depends on the backlog. */
#pragma once
#include "config.h"
#include "replica_mail.h"

struct dual_offer {
    char peer[STREAM_NAME_SIZE];
    uint16_t port;
    bool valkey;
};

struct dual_log {
    uint64_t rdb_client_id, since_us;
    struct chain_reader reader;
};

struct dual_syncs {
    struct dual_offer offers[REPL_REPLICAS_MAX];
    unsigned next_offer;
    struct dual_log kept[REPL_REPLICAS_MAX];
    unsigned kept_count;
};

void dual_syncs_offer(struct dual_syncs *d, const struct replica_seat *main_channel);
/* Returns true for an RDB channel whose main channel needs Valkey's format. Valkey announces its
 * version only on the main channel, so the two are matched by address and listening port. */
bool dual_syncs_is_valkey(const struct dual_syncs *d, const struct replica_seat *seat);

/* Takes the seat's reader of the log, so that the writes after the snapshot are kept. */
void dual_syncs_keep_log(struct dual_syncs *d, struct replica_seat *rdb_channel, uint64_t now_us);
/* Returns true if a reader is kept for the seat's RDB channel, at the offset that it requests. */
bool dual_syncs_has_log(const struct dual_syncs *d, const struct replica_seat *seat);
/* Moves that reader to the seat. Returns false if there is none. */
bool dual_syncs_claim_log(struct dual_syncs *d, struct replica_seat *seat);
/* Closes the readers that exceed their bounds. */
void dual_syncs_expire(struct dual_syncs *d, const struct config *c, uint64_t log_end,
                       uint64_t now_us);
void dual_syncs_free(struct dual_syncs *d);
