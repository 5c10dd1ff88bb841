#include "cluster_admin.h"
#include <stdlib.h>
#include <string.h>
#include "cluster_election.h"
#include "cluster_gossip.h"
#include "cluster_reply.h"

/* ---- what only reads ---- */

static void verbatim(struct cluster *c, const struct cluster_admin *admin,
                     void (*print)(const struct cluster *, struct text *))
{
    struct cluster_reply r = {.resp3 = admin->resp3};
    struct text text = {0};
    print(c, &text);
    r.text.failed = text.failed;
    cluster_reply_verbatim(&r, slice_from(text.data, text.len));
    free(text.data);
    cluster_reply_send(c, admin, &r);
}

static void admin_nodes(struct cluster *c, const struct cluster_admin *admin)
{
    verbatim(c, admin, cluster_print_nodes);
}

static void admin_info(struct cluster *c, const struct cluster_admin *admin)
{
    verbatim(c, admin, cluster_print_info);
}

static void structured(struct cluster *c, const struct cluster_admin *admin,
                       void (*write)(const struct cluster *, struct cluster_reply *))
{
    struct cluster_reply r = {.resp3 = admin->resp3};
    write(c, &r);
    cluster_reply_send(c, admin, &r);
}

static void admin_slots(struct cluster *c, const struct cluster_admin *admin)
{
    structured(c, admin, cluster_reply_slots);
}

static void admin_shards(struct cluster *c, const struct cluster_admin *admin)
{
    structured(c, admin, cluster_reply_shards);
}

static void admin_links(struct cluster *c, const struct cluster_admin *admin)
{
    structured(c, admin, cluster_reply_links);
}

static void myid_write(const struct cluster *c, struct cluster_reply *r)
{
    cluster_reply_word(r, c->self->id);
}

static void admin_myid(struct cluster *c, const struct cluster_admin *admin)
{
    structured(c, admin, myid_write);
}

static void myshardid_write(const struct cluster *c, struct cluster_reply *r)
{
    cluster_reply_word(r, c->self->shard_id);
}

static void admin_myshardid(struct cluster *c, const struct cluster_admin *admin)
{
    structured(c, admin, myshardid_write);
}

struct cluster_node *admin_node(struct cluster *c, const struct cluster_admin *admin, uint32_t arg)
{
    struct slice id = admin->argv[arg];
    struct cluster_node *n = id.len == BUS_NAME_SIZE ? cluster_node_find(c, id.data) : NULL;
    if (!n)
        cluster_admin_error(c, admin, "Unknown node %.*s", (int)(id.len < 128 ? id.len : 128),
                            (const char *)id.data);
    return n;
}

static void replica_line(void *ctx, struct slice text)
{
    cluster_reply_bulk(ctx, text);
}

static void admin_replicas(struct cluster *c, const struct cluster_admin *admin)
{
    const struct cluster_node *n = admin_node(c, admin, 1);
    if (!n)
        return;
    if (!node_is_primary(n)) {
        cluster_admin_error(c, admin, "The specified node is not a master");
        return;
    }
    struct cluster_reply r = {.resp3 = admin->resp3};
    cluster_reply_array(&r, n->replica_count);
    cluster_print_replicas(c, n, replica_line, &r);
    cluster_reply_send(c, admin, &r);
}

static void admin_count_failure_reports(struct cluster *c, const struct cluster_admin *admin)
{
    const struct cluster_node *n = admin_node(c, admin, 1);
    if (!n)
        return;
    struct cluster_reply r = {.resp3 = admin->resp3};
    cluster_reply_integer(&r, cluster_report_count(c, n) + cluster_accuser_count(c, n));
    cluster_reply_send(c, admin, &r);
}

/* ---- the table ---- */

static const struct admin_command {
    const char *name;
    uint32_t argc_min, argc_max; /* with the subcommand */
    cluster_admin_run *run;
    bool quiet; /* stock nodes tell nobody either: CLUSTER_QUIET_US */
} admin_commands[] = {
    {"addslots", 2, UINT32_MAX, admin_addslots, true},
    {"addslotsrange", 3, UINT32_MAX, admin_addslots, true},
    {"bumpepoch", 1, 1, admin_bumpepoch, true},
    {"cancelslotmigrations", 1, 2, admin_cancelslotmigrations, false},
    {"count-failure-reports", 2, 2, admin_count_failure_reports, false},
    {"delslots", 2, UINT32_MAX, admin_delslots, false},
    {"delslotsrange", 3, UINT32_MAX, admin_delslots, false},
    {"failover", 1, 2, election_admin_failover, false},
    {"flushslots", 1, 1, admin_flushslots, false},
    {"forget", 2, 2, admin_forget, false},
    {"getslotmigrations", 1, 1, admin_getslotmigrations, false},
    {"info", 1, 1, admin_info, false},
    {"links", 1, 1, admin_links, false},
    {"meet", 3, 5, admin_meet, false},
    {"migrateslots", 3, UINT32_MAX, admin_migrateslots, false},
    {"myid", 1, 1, admin_myid, false},
    {"myshardid", 1, 1, admin_myshardid, false},
    {"nodes", 1, 1, admin_nodes, false},
    {"replicas", 2, 2, admin_replicas, false},
    {"replicate", 2, 3, admin_replicate, false},
    {"reset", 1, 2, admin_reset, false},
    {"saveconfig", 1, 1, cluster_admin_ok_settled, false},
    {"set-config-epoch", 2, 2, admin_set_config_epoch, false},
    {"setslot", 3, 4, admin_setslot, false},
    {"shards", 1, 1, admin_shards, false},
    {"slaves", 2, 2, admin_replicas, false},
    {"slots", 1, 1, admin_slots, false},
    {"sync", 2, 3, admin_sync, false},
    {"voters", 1, UINT32_MAX, admin_voters, false},
};

void cluster_admin_take(struct cluster *c, const struct cluster_admin *admin)
{
    CHECK(admin->argc > 0);
    for (size_t i = 0; i < count_of(admin_commands); i++) {
        const struct admin_command *command = &admin_commands[i];
        if (!slice_equal_word(admin->argv[0], command->name))
            continue;
        if (admin->argc < command->argc_min || admin->argc > command->argc_max) {
            cluster_admin_error(c, admin, "wrong number of arguments for 'cluster|%s' command",
                                command->name);
        } else {
            c->quiet = command->quiet;
            c->asker = admin->family;
            command->run(c, admin);
            c->quiet = false;
            c->asker = CLUSTER_FAMILY_NONE;
        }
        return;
    }
    struct slice word = admin->argv[0];
    cluster_admin_error(c, admin, "unknown subcommand '%.*s'. Try CLUSTER HELP.",
                        (int)(word.len < 128 ? word.len : 128), (const char *)word.data);
}
