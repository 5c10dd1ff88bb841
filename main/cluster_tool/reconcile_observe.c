#include "reconcile_observe.h"
#include "reconcile_fitness.h"
#include "shard_mode.h"
#include "tool_fitness.h"

#define VALKEY_DETACHES_SINCE 9 /* the first version with CLUSTER REPLICATE NO ONE */

void survey_at_reference(struct survey *s, struct tool_options *options, const struct roster *r)
{
    *options = *r->options;
    options->address_count = 1;
    s->options = options;
    s->contacts = r->reference->member;
    s->known = r->members;
    s->known_count = r->count;
    s->tls = s->contacts->client.tls;
}

void observation_free(struct observation *o)
{
    survey_free(&o->survey);
    domain_map_free(&o->map);
}

struct member *observed_member(struct observation *o, uint32_t index)
{
    return o->entries[index] ? o->entries[index]->member : &o->survey.members[index];
}

const char *observed_id(const struct observation *o, uint32_t index)
{
    return o->entries[index] ? entry_self(o->entries[index])->id : o->survey.list.nodes[index].id;
}

/* ---- one node ---- */

/* For a node that no listed member has answered as. A node loses its address in the cluster's view
 * when another one answers there. */
static enum standing standing_guess(const struct roster *r, const struct listed_node *node)
{
    bool all_answer = roster_count(r, PRESENCE_SILENT) == 0, lists_names = false;
    LISTED_EACH (r, e) {
        lists_names |= e->is_name;
        bool has_port = node->port == e->port || node->internal_port == e->port;
        if (!entry_names(e, node) || (node->ip[0] && !has_port))
            continue;
        /* Members may exchange IP addresses, but not names. */
        bool is_named = node->ip[0] && e->is_name && strcmp(node->internal_ip, e->host) != 0;
        bool is_succeeded = all_answer || (is_named && e->presence != PRESENCE_SILENT);
        return is_succeeded ? STANDING_REPLACED : STANDING_LISTED;
    }
    bool is_anonymous = !node->ip[0] && (!node->hostname[0] || !lists_names);
    return is_anonymous && all_answer ? STANDING_REPLACED : STANDING_UNLISTED;
}

/* A primary that has forgotten a node without an address gets no more gossip about it, so cannot
 * confirm its failure. */
static bool has_failed(const struct roster *r, const struct listed_node *node)
{
    if (!node->suspected || node->ip[0])
        return node->failing && !node->suspected;
    LISTED_EACH (r, e)
        if (e->presence == PRESENCE_MEMBER && entry_self(e)->slots > 0 && !entry_knows(e, node->id))
            return true;
    return false;
}

static bool replica_is_synced(const struct observation *o, uint32_t index)
{
    const struct member *m = &o->survey.members[index];
    const struct domain_node *n = &o->map.nodes[index];
    if (n->primary == DOMAIN_NONE || !member_shows(m, "master_link_status", "up") ||
        member_shows(m, "aof_has_dataset", "0"))
        return false;
    /* If the primary does not answer, the replica's own record counts. */
    const struct member *primary = &o->survey.members[n->primary];
    return n->in_sync || !o->map.nodes[n->primary].has_slots ||
           !member_admits_replica(primary->report.len > 0 ? primary : m,
                                  o->survey.list.nodes[index].no_failover);
}

static bool version_is_old(const struct member *m)
{
    return !member_has_replicate_options(m) &&
           member_number(m, "valkey_version") < VALKEY_DETACHES_SINCE;
}

static void node_describe(struct observation *o, const struct roster *r, uint32_t index)
{
    const struct listed_node *node = &o->survey.list.nodes[index];
    const struct member *m = &o->survey.members[index];
    const struct domain_node *place = &o->map.nodes[index];
    struct roster_entry *e = o->entries[index] = roster_find(r, node->id);
    struct layout_node *n = &o->layout.nodes[index];
    bool works = place->works && m->report.len > 0 && !member_awaits_replicas(m);
    *n = (struct layout_node){.domain = place->domain,
                              .primary = place->primary,
                              .slots = node->slots,
                              .is_replica = !node->primary,
                              .arbiter = node->arbiter,
                              .works = works && !node->failing,
                              .failed = !e && has_failed(r, node),
                              .electable = place->electable,
                              .is_old = version_is_old(m),
                              .is_deposed = member_shows(m, "sync_replication_state", "not-member"),
                              .voter = o->survey.explicit_voters && place->voter != 0};
    if (e)
        n->standing = entry_is_barred(r, e) ? STANDING_UNLISTED : STANDING_LISTED;
    else
        n->standing = standing_guess(r, node);
    /* The listed name leads elsewhere, but the node still runs. */
    if (n->standing == STANDING_REPLACED && n->works)
        n->standing = STANDING_UNLISTED;
    n->joins = node->handshake;
    if (node->handshake)
        n->standing = STANDING_UNLISTED;
    if (n->is_replica)
        n->synced = replica_is_synced(o, index);
    else
        n->synced = n->slots > 0 || (member_key_count(m) == 0 && member_shows(m, "role", "master"));
}

/* Nodes that join have no domain in the map, and may share one with each other. */
static void joiner_describe(struct observation *o, struct roster_entry *e, const char **names)
{
    uint32_t index = o->layout.count++, domain = 0;
    struct layout_node *n = &o->layout.nodes[index];
    const char *name =
        domain_name_of(member_field(e->member, "availability_zone"), e->member->client.host);
    while (names[domain] && strcmp(names[domain], name) != 0)
        domain++;
    names[domain] = name;
    o->entries[index] = e;
    *n = (struct layout_node){.domain = domain,
                              .primary = DOMAIN_NONE,
                              .arbiter = member_shows(e->member, "cluster_my_arbiter", "1"),
                              .joins = true,
                              .works = true,
                              .electable = !entry_self(e)->no_failover,
                              .is_old = version_is_old(e->member)};
}

/* ---- the whole cluster ---- */

/* Returns true if the member knows all others, and their roles and slots. */
static bool view_agrees(const struct observation *o, const struct roster_entry *e)
{
    for (uint32_t i = 0; i < o->survey.list.count; i++) {
        const struct listed_node *node = &o->survey.list.nodes[i];
        if (!o->layout.nodes[i].works)
            continue;
        unsigned index = node_list_find(&e->view, node->id);
        if (index == NODE_NONE)
            return false;
        const struct listed_node *seen = &e->view.nodes[index];
        /* A returning node may follow a primary that only it remembers. */
        bool is_stray = !node->primary && !node->primary_id[0];
        if (seen->failing || seen->primary != node->primary || seen->slots != node->slots ||
            (!is_stray && strcmp(seen->primary_id, node->primary_id) != 0))
            return false;
    }
    return true;
}

/* A shard that only rejects writes is not down, because a new replica may be what it needs. */
static void shard_describe(struct observation *o, uint32_t index, struct text *problems)
{
    struct layout *l = &o->layout;
    const struct member *m = &o->survey.members[index];
    const struct domain_node *n = &o->map.nodes[index];
    l->is_down |= member_shows(m, "cluster_state", "fail") || member_shows(m, "loading", "1") ||
                  member_shows(m, "sync_replication_stopped", "1");
    /* If no other listed member answers, the reference may be a pruned node. */
    if (m->lacks_seed) {
        text_printf(problems, "%s does not know %s, which may have been pruned.\n", m->client.name,
                    observed_member(o, o->survey.list.myself)->client.name);
        l->is_down = true;
    }
    l->strict |= n->strict;
    for (uint32_t i = 0; i < n->witness_count; i++)
        if (n->witnesses[i] != DOMAIN_NONE)
            l->nodes[n->witnesses[i]].witness = true;
    if (n->min_replicas > l->replicas) {
        text_printf(problems, "%s needs %u replica(s) for writes. Raise --replicas.\n",
                    m->client.name, n->min_replicas);
        l->is_complete = false;
    }
}

static void member_check(struct observation *o, uint32_t index, struct text *problems)
{
    struct layout *l = &o->layout;
    const struct member *m = &o->survey.members[index];
    const struct roster_entry *e = o->entries[index];
    const char *name = observed_member(o, index)->client.name, *obstacle = NULL;
    o->is_in_doubt |= member_number(m, "cluster_slots_in_doubt") > 0;
    if (l->nodes[index].works)
        l->supports_voters &= member_has(m, "sync_replication_enabled");
    if (e && !l->nodes[index].works)
        obstacle = "answers, but does not work as a member yet";
    else if (member_number(m, "cluster_slot_migrations_active") > 0)
        obstacle = "is migrating slots";
    else if (m->has_open_slot)
        obstacle = "has an open slot; run diagnose";
    else if (member_shows(m, "cluster_voters_state", "joint"))
        obstacle = "is changing the voters";
    else if (m->disagrees || (e && !view_agrees(o, e)))
        obstacle = "does not agree with the other nodes yet";
    if (obstacle && l->is_complete)
        text_printf(problems, "%s %s.\n", name, obstacle);
    l->is_complete &= !obstacle;
}

/* A switchover needs all shards as they are, and the other roles need an operator. */
static void site_check(struct layout *l, const struct member *m, struct text *problems)
{
    if (!member_has(m, "site_role") || member_shows(m, "site_role", "active") ||
        member_shows(m, "site_role", "standby"))
        return;
    text_printf(problems, "The role of the site is %s.\n", member_field(m, "site_role"));
    l->is_down = true;
}

static bool layout_fill(struct observation *o, struct roster *r, struct text *problems)
{
    struct layout *l = &o->layout;
    const char *names[LAYOUT_NODES_MAX] = {NULL};
    unsigned slots = 0;
    memcpy(names, o->map.names, o->map.domain_count * sizeof(*names));
    l->count = o->survey.list.count;
    for (uint32_t i = 0; i < l->count; i++)
        node_describe(o, r, i);
    LISTED_EACH (r, e) {
        bool is_usable = e->presence != PRESENCE_SILENT && !entry_is_barred(r, e);
        if (is_usable && node_list_find(&o->survey.list, entry_self(e)->id) != NODE_NONE)
            continue;
        /* A member that the survey lacks may have been pruned since it has answered. */
        if (!is_usable || e->presence == PRESENCE_MEMBER)
            l->is_complete = false;
        else if (l->count == LAYOUT_NODES_MAX)
            return false;
        else
            joiner_describe(o, e, names);
    }
    for (uint32_t i = 0; i < o->survey.list.count; i++) {
        member_check(o, i, problems);
        if (l->nodes[i].slots > 0)
            shard_describe(o, i, problems);
        slots += l->nodes[i].slots;
    }
    l->is_down |= slots < SLOTS || !domain_quorum_survives(&o->map, DOMAIN_NONE);
    site_check(l, r->reference->member, problems);
    layout_profiles_read(o, problems);
    return true;
}

bool observe(struct observation *o, struct roster *r, struct text *problems)
{
    const struct tool_options *options = r->options;
    observation_free(o);
    survey_at_reference(&o->survey, &o->options, r);
    bool was_muted = tool_mute(true);
    enum tool_outcome outcome = tool_inspect(&o->survey, &o->map);
    (void)tool_mute(was_muted);
    if (outcome != TOOL_DONE) {
        text_printf(problems, "Cannot inspect all nodes of the cluster.\n");
        return false;
    }
    /* The contact may have restarted without its files since it has answered. */
    const struct node_list *list = &o->survey.list;
    if (strcmp(list->nodes[list->myself].id, entry_self(r->reference)->id) != 0)
        return false;
    o->is_in_doubt = o->has_sizes = false;
    memcpy(o->owners, list->owners, sizeof(o->owners));
    memset(o->survey.bytes, 0, sizeof(o->survey.bytes));
    o->layout = (struct layout){.replicas = options->replicas,
                                .threshold_percent = options->threshold_percent,
                                .waivers = waivers_of(options),
                                .prune = options->prune,
                                .prune_only = options->prune_only,
                                .is_complete = true,
                                .supports_voters = true,
                                .explicit_voters = o->survey.explicit_voters};
    if (list->count <= LAYOUT_NODES_MAX && layout_fill(o, r, problems))
        return true;
    text_printf(problems, "The cluster would have more than %d nodes.\n", LAYOUT_NODES_MAX);
    return false;
}
