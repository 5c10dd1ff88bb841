/* Detects files that have gone back in time, together with the file that proves them complete: a
 * restored directory, or a disk snapshot. The shard's record is stored elsewhere, and contradicts
 * them if it has a later term of this node, or a greater progress of its AOF.
 *
 * The progress in the record lags by about a second. A member whose files show signs of copying
 * therefore also gives the other members time to take the lead. sync_compare.c detects a young
 * snapshot, which shows no such signs. */
#include "sync_private.h"

#define DEFER_SHORTEST_US (3 * SECOND)

static void incarnation_revoke(struct cluster *c, uint64_t incarnation, const char *evidence)
{
    struct sync *s = &c->sync;
    if (s->restart.revoked == incarnation)
        return;
    s->restart.revoked = incarnation;
    if (s->incarnation == incarnation)
        s->incarnation = 0;
    c->view_want = CLUSTER_WANT_NOW;
    cluster_alarm(c,
                  "This node's files have gone back in time: %s. It may lack acknowledged writes, "
                  "and must join the in-sync set again",
                  evidence);
}

void sync_restart_take(struct cluster *c, const struct cluster_replication *replication)
{
    struct sync_restart *r = &c->sync.restart;
    c->sync.incarnation = replication->incarnation == r->revoked ? 0 : replication->incarnation;
    r->progress = replication->progress;
    r->loaded_progress = replication->loaded_progress;
    r->loaded_offset = replication->loaded_offset;
    r->started = replication->started;
    r->graceful = replication->graceful;
    if (replication->files_touched && c->sync.incarnation != 0 && r->defers_until_us == 0) {
        uint64_t us = cluster_timeout_us(c);
        r->defers_until_us = c->now_us + (us > DEFER_SHORTEST_US ? us : DEFER_SHORTEST_US);
    }
}

void sync_restart_check(struct cluster *c)
{
    const struct sync_restart *r = &c->sync.restart;
    if (r->loaded_progress == 0 || r->reported || !sync_self_is_member(c))
        return;
    if (sync_record_member(sync_own_record(c), c->self->id)->progress > r->loaded_progress)
        incarnation_revoke(c, c->sync.incarnation,
                           "its AOF is shorter than the shard's witnesses have recorded");
}

/* A primary saves its term before any record of that term leaves the node. */
void sync_restart_check_term(struct cluster *c, const struct sync_entry *e,
                             const struct sync_record *record)
{
    const struct sync_member *member = sync_record_member(record, c->self->id);
    if (member && sync_same_id(record->term.node, c->self->id) &&
        sync_same_id(record->shard, c->self->shard_id) &&
        record->term.number > sync_entry_term(e)->number)
        incarnation_revoke(c, member->incarnation,
                           "cluster-config-file lacks a term that this node has won");
}

uint64_t sync_progress_report(struct cluster *c)
{
    struct sync_restart *r = &c->sync.restart;
    r->reported = true;
    r->defers_until_us = r->defers_until_us != 0; /* it has the shard's newest data by now */
    return r->progress;
}

bool sync_defers(const struct cluster *c)
{
    if (sync_compare_is_behind(c))
        return true;
    return c->now_us < c->sync.restart.defers_until_us && sync_self_is_member(c) &&
           sync_own_record(c)->member_count > 1 && !sync_accepts_loss(c);
}

uint64_t cluster_sync_revoked(const struct cluster *c)
{
    return c->sync.restart.revoked;
}
