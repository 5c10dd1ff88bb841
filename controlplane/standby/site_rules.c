#include "site_rules.h"
#include "site_addresses.h"

/* A forced promotion must outrank the switchovers that its site has missed. */
#define FORCED_STEP 1000

#define IN_SWITCHOVER \
    "ERR A switchover is in progress. Wait for it, or run CLUSTER SITE ABORT at the standby"

static bool same(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

static uint64_t greater(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

bool site_in_group(const struct site_record *own, const struct site_remote *remote)
{
    return own->role != SITE_NONE && remote->kind == SITE_SLOTWIRE &&
           same(own->group, remote->record.group);
}

bool site_is_detached(const struct site_record *own)
{
    return own->role == SITE_ACTIVE && same(own->other, own->group) && !own->peers[0];
}

/* The right to write ends before its loss is saved. A demotion is no such loss yet: the successor
 * waits until this node has saved it, and an abort may come first. */
const struct site_record *site_record_in_force(const struct site_summary *own)
{
    bool loses = site_role_writes(own->record.role) && !site_role_writes(own->decided.role) &&
                 own->decided.role != SITE_DEMOTED;
    return loses ? &own->decided : &own->record;
}

bool site_is_other(const struct site_record *own, const struct site_remote *remote)
{
    if (own->kind != remote->kind)
        return false;
    if (own->kind == SITE_REDIS)
        return remote->successor || site_peers_has(own->peers, &remote->address);
    if (own->kind == SITE_REDIS_CLUSTER)
        return node_list_find(&remote->list, own->other) != NODE_NONE;
    return site_in_group(own, remote) && same(own->other, remote->record.id);
}

const char *site_source_obstacle(const struct site_record *own, const struct site_remote *remote)
{
    const struct site_record *its = &remote->record;
    if (!site_is_other(own, remote))
        return "it belongs to another cluster than the source. If the source was created again, "
               "promote this site, or follow it with REPLACE";
    if (site_remote_is_isolated(remote))
        return "it has no contact with a majority of its cluster";
    if (remote->kind != SITE_SLOTWIRE)
        return NULL;
    if (its->role != SITE_ACTIVE && its->role != SITE_DEMOTED)
        return "its site is not active";
    return its->forced_ms != own->forced_ms ? "its site has been promoted by force" : NULL;
}

bool site_is_promotable(const struct site_summary *own)
{
    return own->stored && !site_role_writes(own->record.role) && own->record.role != SITE_FENCED &&
           own->primaries & SITE_COMPLETE;
}

bool site_is_current(const struct site_summary *own)
{
    return own->settled && own->record.role == SITE_STANDBY &&
           own->all & own->primaries & SITE_CURRENT;
}

static void other_set(struct site_record *next, const struct site_order *order,
                      const struct site_remote *remote)
{
    const struct node_list *list = &remote->list;
    next->kind = remote->kind;
    memcpy(next->other,
           remote->kind == SITE_REDIS_CLUSTER ? list->nodes[list->myself].id : remote->record.id,
           sizeof(next->other));
    memcpy(next->peers, order->peers, sizeof(next->peers));
    site_remote_peers(remote, next->peers);
}

/* ---- commands ---- */

static const char *follow(const struct site_summary *own, const struct site_order *order,
                          const struct site_remote *remote, struct site_record *next)
{
    const struct site_record *now = &own->record, *its = &remote->record;
    bool writes = site_role_writes(now->role);
    bool related = site_in_group(now, remote) || (!writes && site_is_other(now, remote));
    bool risks = own->any & SITE_HAS_KEYS && !order->consents;
    if (related && now->role == SITE_ACTIVE && its->role == SITE_FENCED)
        return "ERR The source is not an active site. It is fenced, and should follow this cluster";
    /* Only a dry run sees a source without a record. */
    if (remote->kind == SITE_SLOTWIRE && !site_role_writes(its->role))
        return "ERR The source is not an active site";
    if (!related && (now->role == SITE_DEMOTED || now->role == SITE_PROMOTING))
        return IN_SWITCHOVER;
    if (!(own->primaries & SITE_APPLIED) || (writes && own->any & SITE_MOVING))
        return "TRYAGAIN A slot of this site is migrating or has no working primary";
    if (own->any & SITE_AWAITS_DATA)
        return "TRYAGAIN A primary of this site does not have its data yet";
    if (risks && !related && remote->keys == 0)
        return "ERR This cluster has keys, and the source node has none. Are the two swapped? "
               "REPLACE would delete this cluster's keys";
    if (risks && !related)
        return "ERR This cluster has keys that are not from that source. Add REPLACE to overwrite "
               "them";
    if (risks && its->forced_ms < now->forced_ms)
        return "ERR This cluster has replaced that source by a forced promotion, so the source "
               "should follow this cluster. Add REPLACE to overwrite this cluster's data";
    bool diverged = writes || its->forced_ms != now->forced_ms || now->role == SITE_FENCED ||
                    now->role == SITE_HALTED || now->role == SITE_SAVING;
    next->era++;
    next->role = risks && diverged ? SITE_SAVING : SITE_STANDBY;
    next->generation = related ? greater(now->generation, its->generation) : its->generation;
    /* A new epoch drops the positions, and with them whatever has stopped a feed. */
    bool restarts = now->role == SITE_HALTED ||
                    (order->consents && (diverged || !(own->primaries & SITE_LINKED)));
    if (writes || !related || restarts)
        next->epoch = greater(now->epoch + 1, order->wall_ms);
    next->forced_ms = its->forced_ms;
    next->data_ms = 0;
    /* The data of a Redis source starts a new group. */
    if (!related)
        memcpy(next->group, its->group, sizeof(next->group));
    other_set(next, order, remote);
    return NULL;
}

static const char *demote(const struct site_summary *own, const struct site_order *order,
                          const struct site_remote *remote, struct site_record *next)
{
    const struct site_record *now = &own->record, *its = &remote->record;
    if (now->role == SITE_DEMOTED)
        return site_is_other(now, remote) ? NULL : IN_SWITCHOVER;
    if (!site_role_writes(now->role))
        return "ERR This site is not active";
    if (!site_in_group(now, remote) || !same(its->other, now->id) || its->role == SITE_ACTIVE)
        return "ERR That node does not belong to a standby of this site";
    if (order->generation != 0 && its->generation > order->generation)
        return "ERR The standby has aborted this switchover";
    if (remote->obstacle[0])
        return remote->obstacle;
    if (!remote->current || its->generation < now->generation)
        return "TRYAGAIN The standby is not current: see CLUSTER SITE STATUS on its nodes";
    if (own->any & SITE_MOVING || !(own->primaries & SITE_APPLIED))
        return "TRYAGAIN A slot of this site is migrating or has no working primary";
    next->role = SITE_DEMOTED;
    next->generation = its->generation + 1;
    next->epoch = greater(now->epoch + 1, order->wall_ms);
    next->data_ms = 0;
    other_set(next, order, remote);
    site_addresses_append(next->peers, now->peers);
    return NULL;
}

static const char *watch(const struct site_order *order, const struct site_remote *remote,
                         struct site_record *next)
{
    if (order->checks && site_role_writes(next->role))
        return NULL; /* the other cluster does not follow yet */
    if (next->role != SITE_ACTIVE)
        return "ERR This is not an active site with a standby";
    if (remote && !site_in_group(next, remote))
        return "ERR That node does not belong to a standby of this site";
    if (remote && !site_peers_add(next->peers, &remote->address))
        return "ERR Too many addresses. CLUSTER SITE WATCH without an address removes them all";
    if (remote)
        site_remote_peers(remote, next->peers);
    else
        next->peers[0] = '\0';
    next->version++;
    return NULL;
}

/* A standby is promoted only to a generation above its own, so taking that one is a promise. */
static const char *abort_switchover(struct site_record *next)
{
    if (next->role == SITE_PROMOTING || next->role == SITE_ABORTING)
        next->role = SITE_ABORTING;
    else if (next->role == SITE_STANDBY || next->role == SITE_HALTED)
        next->generation++;
    else
        return "ERR This site is not a standby, so no switchover to it is running";
    return NULL;
}

static const char *force(const struct site_summary *own, const struct site_order *order,
                         struct site_record *next)
{
    bool detaches = order->verb == SITE_DETACH;
    if (site_is_detached(next))
        return detaches ? NULL
                        : "ERR This site is a detached copy, which cannot fence its former source";
    if (site_role_writes(next->role))
        return next->generation > 1 && !detaches ? NULL : "ERR This site is not a standby";
    if (detaches &&
        (next->role == SITE_DEMOTED || next->role == SITE_PROMOTING || next->role == SITE_ABORTING))
        return IN_SWITCHOVER;
    if (next->role == SITE_FENCED && !order->consents)
        return "ERR Another site has replaced this one and has newer data. Follow that site, or if "
               "it is lost too, add ACCEPT-LOSS";
    /* The cut-over from Redis stops the writes there before it promotes. */
    if (!detaches && next->kind == SITE_SLOTWIRE && own->primaries & SITE_LINKED &&
        !order->consents)
        return "ERR The source is running, and a promotion would stop it. Use a switchover, or "
               "detach this site to get an independent copy";
    if (!site_is_promotable(own) && !order->consents)
        return "ERR Some slots have no complete copy or no working primary: see CLUSTER SITE "
               "STATUS. Add ACCEPT-LOSS to serve them with missing or outdated keys";
    next->era++;
    next->role = SITE_ACTIVE;
    next->generation += FORCED_STEP;
    next->forced_ms = greater(next->forced_ms + 1, order->wall_ms);
    next->data_ms = own->data_ms;
    if (detaches)
        next->group[0] = next->other[0] = '\0';
    if (detaches || next->kind != SITE_SLOTWIRE)
        next->peers[0] = '\0';
    next->kind = SITE_SLOTWIRE;
    return NULL;
}

const char *site_rule_command(const struct site_summary *own, const struct site_order *order,
                              const struct site_remote *remote, struct site_record *next)
{
    *next = own->record;
    switch (order->verb) {
    case SITE_FOLLOW:
        return follow(own, order, remote, next);
    case SITE_DEMOTE:
        return demote(own, order, remote, next);
    case SITE_WATCH:
        return watch(order, remote, next);
    case SITE_ABORT:
        return abort_switchover(next);
    default:
        return force(own, order, next);
    }
}

/* ---- without a command ---- */

static bool all_ready(const struct site_summary *own)
{
    return own->settled && own->all & own->primaries & SITE_READY;
}

/* its: the settled record of the successor. No timeout ends a demotion. */
static void demoted_observe(const struct site_record *its, struct site_record *next)
{
    bool waits = its->role == SITE_STANDBY || its->role == SITE_HALTED;
    if (its->generation < next->generation)
        return;
    if (waits && same(its->other, next->id))
        next->role = SITE_ACTIVE;
    else if (waits || its->role == SITE_ACTIVE)
        next->role = SITE_STANDBY;
}

/* its: the settled record of the source. */
static void standby_observe(const struct site_summary *own, const struct site_record *its,
                            struct site_record *next)
{
    bool names_us = same(its->other, next->id);
    if (its->role == SITE_ACTIVE && its->forced_ms > next->forced_ms) {
        next->era++;
        next->role = SITE_SAVING;
        next->forced_ms = its->forced_ms;
        next->generation = greater(next->generation, its->generation);
    } else if (next->role != SITE_STANDBY) {
        /* The source has resumed after an abort that had settled before a node contested it. */
        if (its->role == SITE_ACTIVE && its->generation >= next->generation) {
            next->era++;
            next->role = SITE_STANDBY;
        }
    } else if (its->role == SITE_ACTIVE) {
        next->generation = greater(next->generation, its->generation);
    } else if (its->role == SITE_DEMOTED) {
        if (names_us && its->generation == next->generation + 1 && all_ready(own)) {
            next->role = SITE_PROMOTING;
            next->generation++;
        }
    } else if (its->role == SITE_STANDBY && its->kind == SITE_SLOTWIRE && !names_us) {
        /* The source has handed over to a third site. */
        next->version++;
        memcpy(next->other, its->other, sizeof(next->other));
        memcpy(next->peers, its->peers, sizeof(next->peers));
    }
}

static bool is_superseded(const struct site_record *own, const struct site_record *its)
{
    /* Two standbys can be promoted in the same millisecond. */
    bool tied = own->forced_ms != 0 && its->forced_ms == own->forced_ms &&
                own->role == SITE_ACTIVE && its->role == SITE_ACTIVE &&
                its->generation == own->generation;
    return its->forced_ms > own->forced_ms || (tied && strcmp(its->id, own->id) > 0);
}

bool site_rule_observe(const struct site_summary *own, const struct site_remote *remote,
                       struct site_record *next)
{
    const struct site_record *now = &own->record, *its = &remote->record;
    *next = *now;
    /* A node that cannot save a newer record still serves, so it must still be fenced. */
    if (!own->stored && !(own->confirmed && own->decided.era == now->era))
        return false;
    if ((now->role == SITE_ACTIVE || now->role == SITE_DEMOTED) && site_in_group(now, remote) &&
        remote->stored && is_superseded(now, its)) {
        next->era++;
        next->role = SITE_FENCED;
        next->epoch++;
        return true;
    }
    if (!own->stored || !site_is_other(now, remote))
        return false;
    if (remote->settled && now->role == SITE_DEMOTED)
        demoted_observe(its, next);
    else if (remote->settled && site_role_follows(now->role))
        standby_observe(own, its, next);
    return site_record_compare(next, now) != 0;
}

bool site_rule_advance(const struct site_summary *own, struct site_record *next)
{
    *next = own->record;
    if (next->role == SITE_PROMOTING && all_ready(own)) {
        next->role = SITE_ACTIVE;
    } else if (next->role == SITE_SAVING && own->settled && own->primaries & SITE_READY) {
        next->role = SITE_STANDBY;
    } else if (next->role == SITE_ABORTING && own->unanimous) {
        next->era++;
        next->role = SITE_STANDBY;
    }
    return next->role != own->record.role;
}
