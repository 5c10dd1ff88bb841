/* What an operator does at the wrong moment. None of it accepts the loss of data. */
#include <stdlib.h>
#include <string.h>
#include "churn.h"
#include "faults.h"
#include "keyhash.h"
#include "lists.h"

/* In a command, # is replaced by the slot of a tag, @ by a node ID, ! by the ID of the receiver,
 * and $ by a node address. Commands that are separated by ';' go to the same node. */
#define ANYWHERE                                                                                \
    "BGSAVE|SAVE|BGSAVE CANCEL|BGREWRITEAOF|CLIENT KILL TYPE master|CLIENT KILL TYPE replica|"  \
    "CLIENT KILL TYPE normal|CLIENT PAUSE 30 WRITE|CLIENT PAUSE 10|CLIENT UNPAUSE|SCRUB START|" \
    "SCRUB CANCEL|DEBUG RELOAD|DEBUG DIGEST|SCRIPT FLUSH|CONFIG RESETSTAT|CONFIG REWRITE|INFO " \
    "everything"
#define IN_A_CLUSTER \
    "CLUSTER FAILOVER|CLUSTER FAILOVER|CLUSTER CANCELSLOTMIGRATIONS|CLUSTER MEET $ 6379"
/* Synchronous replication must refuse these, or keep its promise. */
#define WITH_SYNC                                                                              \
    "CLUSTER FAILOVER FORCE|CLUSTER FAILOVER TAKEOVER|CLUSTER BUMPEPOCH|CLUSTER FLUSHSLOTS|"   \
    "CLUSTER DELSLOTS #|CLUSTER ADDSLOTS #|CLUSTER SETSLOT # NODE @|CLUSTER SETSLOT # STABLE|" \
    "CLUSTER SETSLOT # IMPORTING @|CLUSTER SETSLOT # MIGRATING @|REPLICAOF NO ONE|"            \
    "CLUSTER DELSLOTS #;CLUSTER ADDSLOTS #;CLUSTER BUMPEPOCH|"                                 \
    "CLUSTER SETSLOT # IMPORTING @;CLUSTER SETSLOT # NODE !|"                                  \
    "CLUSTER CANCELSLOTMIGRATIONS FORCE|DEBUG LOADAOF|CONFIG SET replica-read-only no"
#define WITH_DATABASES "SWAPDB 1 2|SELECT 1;FLUSHDB|SELECT 2;FLUSHDB ASYNC"

static uint64_t below(uint64_t limit)
{
    return rng_below(&fault_rng, limit);
}

static unsigned slot_draw(void)
{
    char tag = (char)('a' + below(TAGS));
    return key_slot(slice_from(&tag, 1));
}

static void command_draw(struct text *to, const struct server *n)
{
    struct text form = {0};
    unsigned slot = slot_draw();
    uint64_t kind = below(8);
    if (kind < 2 && is_clustered())
        choice_append(&form, &fault_rng, IN_A_CLUSTER);
    else if (kind < 5 && has(sync))
        choice_append(&form, &fault_rng, WITH_SYNC);
    else if (kind == 5 && has(databases))
        choice_append(&form, &fault_rng, WITH_DATABASES);
    else if (kind == 6 && has(directives))
        text_printf(&form, "CONFIG SET "), directive_draw(&form, &fault_rng);
    else
        choice_append(&form, &fault_rng, ANYWHERE);
    for (const char *at = form.data; *at != '\0'; at++) {
        const struct server *other = *at == '!' ? n : &nodes[below(node_count)];
        if (!node_is_member(other))
            other = n;
        if (*at == '#')
            text_printf(to, "%u", slot);
        else if (strchr("@!$", *at) != NULL)
            text_printf(to, "%s", *at == '$' ? other->host->ip : other->id);
        else
            text_append(to, at, 1);
    }
    free(form.data);
}

void operator_commands(const struct server *usual)
{
    for (uint64_t left = 1 + below(20); left > 0; left--) {
        struct text commands = {0};
        struct client c = {0};
        const struct server *n = below(2) ? usual : &nodes[below(node_count)];
        sleep_ns(rng_magnitude(&fault_rng, 500 * MS));
        if (!node_is_member(n))
            continue;
        command_draw(&commands, n);
        for (char *rest = commands.data, *command; (command = strsep(&rest, ";")) != NULL;) {
            const redisReply *reply = client_call(&c, n->host, "%s", command);
            note("%s: %s: %.100s", n->name, command, reply_summary(reply));
            if (reply == NULL || (!reply_is_good(reply) && strstr(command, "SELECT") != NULL))
                break; /* the next command would run in database 0 */
        }
        client_close(&c);
        free(commands.data);
    }
}

void operator_migration(void)
{
    struct server *to = node_upstream(&nodes[below(node_count - has(site))]);
    unsigned slot = slot_draw(), around = (unsigned)below(100);
    churn_follow(slot);
    slots_migrate |= plan.shards > 1;
    if (to != NULL && node_is_member(to) && plan.shards > 1)
        tool_run("reshard %s --to %s --slots %u-%u --yes --timeout 3", to->host->ip, to->id,
                 slot - around, slot + around);
}

void operator_lose_domain(void)
{
    unsigned domain = nodes[below(node_count)].domain;
    const char *refusal;
    const struct server *asked = &nodes[below(node_count)];
    if (!asked->is_listed || tool_run("check %s", asked->host->ip) != 0)
        return;
    loss_allow(has(always) ? LOSES_RECENT : LOSES_ANYTHING);
    each_node (n) {
        if (n->domain == domain) {
            note("%s loses power with its failure domain", n->name);
            n->busy = true;
            host_power_cut(n->host);
        }
    }
    for (uint64_t end_ns = now_ns + SERVICE_BOUND_NS; (refusal = lists_probe()); sleep_ns(200 * MS))
        if (now_ns > end_ns)
            fail("the check was wrong", "the cluster has not survived: %s", refusal);
    each_node (n) {
        if (n->domain == domain) {
            n->host->off = n->busy = false;
            node_start(n);
        }
    }
}
