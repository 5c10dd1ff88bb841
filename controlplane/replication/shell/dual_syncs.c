#include "dual_syncs.h"
#include <string.h>
#include "log.h"

/* Returns REPL_REPLICAS_MAX if there is none. */
static unsigned offer_find(const struct dual_syncs *d, const struct replica_seat *seat)
{
    unsigned i = 0;
    while (i < REPL_REPLICAS_MAX &&
           (d->offers[i].port != seat->card.port || strcmp(d->offers[i].peer, seat->peer) != 0))
        i++;
    return i;
}

void dual_syncs_offer(struct dual_syncs *d, const struct replica_seat *main_channel)
{
    unsigned i = offer_find(d, main_channel);
    struct dual_offer *offer =
        &d->offers[i < REPL_REPLICAS_MAX ? i : d->next_offer++ % REPL_REPLICAS_MAX];
    memcpy(offer->peer, main_channel->peer, sizeof(offer->peer));
    offer->port = main_channel->card.port;
    offer->valkey = main_channel->valkey;
}

bool dual_syncs_is_valkey(const struct dual_syncs *d, const struct replica_seat *seat)
{
    unsigned i = seat->card.rdb_channel ? offer_find(d, seat) : REPL_REPLICAS_MAX;
    return i < REPL_REPLICAS_MAX && d->offers[i].valkey;
}

void dual_syncs_keep_log(struct dual_syncs *d, struct replica_seat *rdb_channel, uint64_t now_us)
{
    if (d->kept_count == REPL_REPLICAS_MAX)
        return;
    d->kept[d->kept_count++] = (struct dual_log){.rdb_client_id = rdb_channel->card.client_id,
                                                 .since_us = now_us,
                                                 .reader = rdb_channel->log};
    rdb_channel->log.block = NULL;
}

/* Returns kept_count if there is none. */
static unsigned log_find(const struct dual_syncs *d, const struct replica_seat *seat)
{
    unsigned i = 0;
    while (i < d->kept_count && (d->kept[i].rdb_client_id != seat->rdb_client_id ||
                                 (int64_t)d->kept[i].reader.offset + 1 != seat->offset))
        i++;
    return i;
}

bool dual_syncs_has_log(const struct dual_syncs *d, const struct replica_seat *seat)
{
    return log_find(d, seat) < d->kept_count;
}

bool dual_syncs_claim_log(struct dual_syncs *d, struct replica_seat *seat)
{
    unsigned i = log_find(d, seat);
    if (i == d->kept_count)
        return false;
    seat->log = d->kept[i].reader;
    d->kept[i] = d->kept[--d->kept_count];
    return true;
}

void dual_syncs_expire(struct dual_syncs *d, const struct config *c, uint64_t log_end,
                       uint64_t now_us)
{
    uint64_t limit = c->client_output_limit[CLIENT_REPLICA].hard_bytes;
    for (unsigned i = d->kept_count; i-- > 0;) {
        struct dual_log *log = &d->kept[i];
        bool late = now_us > log->since_us + (uint64_t)c->repl_timeout_s * 1000000;
        bool large =
            limit > 0 && log_end > log->reader.offset && log_end - log->reader.offset > limit;
        if (!late && !large)
            continue;
        log_warning("The replica with the RDB channel id=%llu has not requested the replication "
                    "stream within %s",
                    (unsigned long long)log->rdb_client_id,
                    late ? "repl-timeout" : "client-output-buffer-limit replica");
        chain_reader_close(&log->reader);
        *log = d->kept[--d->kept_count];
    }
}

void dual_syncs_free(struct dual_syncs *d)
{
    while (d->kept_count > 0)
        chain_reader_close(&d->kept[--d->kept_count].reader);
}
