#include <string.h>
#include "cluster_core.h"

/* A late message of a former primary must not count, and has no new epoch. */
void cluster_epoch_tie_note(const struct cluster *c, struct cluster_node *n, uint64_t epoch)
{
    if (n->primary == c->self && epoch > n->config_epoch && epoch == c->self->config_epoch)
        n->tied_epoch = epoch;
}

/* The epochs of replicas are not saved. After a start, a relayed record of this node's predecessor
 * can therefore seem new. That predecessor had been in a minority. */
static bool may_be_predecessor(const struct cluster_node *n)
{
    return n->data_received_us == 0 && node_record_says(n, NODE_RECORD_IN_DOUBT);
}

/* The decoders have refused epochs of 2^63 and above. */
void cluster_epoch_take(struct cluster *c, struct cluster_node *n, const struct bus_header *h)
{
    if (h->current_epoch > c->current_epoch) {
        c->current_epoch = h->current_epoch;
        c->pong_want = CLUSTER_WANT_NOW;
        cluster_persist_soon(c);
    }
    if (!h->replica_of && !may_be_predecessor(n))
        cluster_epoch_tie_note(c, n, h->config_epoch);
    /* A demoted primary shows its successor's epoch, with which its slots could not be claimed. */
    bool is_demoted = h->replica_of && node_has_slots(n);
    if (h->config_epoch > n->config_epoch && !is_demoted) {
        n->config_epoch = h->config_epoch;
        cluster_persist_soon(c);
    }
    if (n->arbiter != h->arbiter) {
        n->arbiter = h->arbiter;
        cluster_persist_soon(c);
    }
}

void cluster_epoch_adopt(struct cluster *c, struct cluster_node *sender, const struct bus_header *h)
{
    cluster_epoch_take(c, sender, h);
    /* Also when it is smaller: it is what the sender has now. */
    sender->offset = h->offset;
    sender->offset_us = c->now_us;
    sender->handover.able = h->mflags & BUS_MFLAG_HANDOVER;
    sender->handover.unable = !sender->handover.able;
    sender->sync.able = h->mflags & BUS_MFLAG_SYNC;
    sender->sync.unable = !sender->sync.able;
    sender->voters.able = h->mflags & BUS_MFLAG_VOTERS;
}

uint64_t cluster_epoch_max(const struct cluster *c)
{
    uint64_t max = c->current_epoch;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->config_epoch > max)
            max = c->nodes[i]->config_epoch;
    return max;
}

bool cluster_epoch_bump(struct cluster *c)
{
    if (c->self->config_epoch != 0 && c->self->config_epoch == cluster_epoch_max(c))
        return false;
    c->current_epoch++;
    c->self->config_epoch = c->current_epoch;
    cluster_self_changed(c);
    cluster_log(c, LOG_LEVEL_WARNING, "New configEpoch set to %llu",
                (unsigned long long)c->self->config_epoch);
    return true;
}

void cluster_epoch_renew(struct cluster *c)
{
    c->self->config_epoch = c->current_epoch = cluster_epoch_max(c) + 1;
    cluster_self_changed(c);
    cluster_log(c, LOG_LEVEL_NOTICE, "configEpoch set to %llu after a slot migration",
                (unsigned long long)c->self->config_epoch);
}
