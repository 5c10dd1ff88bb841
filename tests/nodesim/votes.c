#include "votes.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "bus_wire.h"
#include "stored.h"

/* From cluster_messages.def and sync.h. */
enum { SYNC_PROMISE = 33, SYNC_STORED = 35, SYNC_GRANTED = 1 };

#define EPOCHS_MAX 1024

/* A line "vars sync-register" or "vars shard-register". All zero: there is none. */
struct shard_register {
    unsigned long promised, term, version;
    char primary[BUS_NAME_SIZE + 1], members[512];
};

static unsigned long last_stored_epochs[NODES_MAX];
static const struct server *votes[NODES_MAX][EPOCHS_MAX];

void votes_forget(const struct server *n)
{
    last_stored_epochs[n - nodes] = 0;
    memset(votes[n - nodes], 0, sizeof(votes[0]));
}

/* Returns what follows the label, or "". */
static const char *after(const char *text, const char *label)
{
    const char *at = text != NULL ? strstr(text, label) : NULL;
    return at != NULL ? at + strlen(label) : "";
}

static struct shard_register register_read(const char *conf, const char *shard)
{
    struct shard_register r = {0};
    char label[80];
    snprintf(label, sizeof(label), "-register %.40s:", shard);
    const char *line = after(conf, label);
    r.promised = strtoul(line, NULL, 10);
    sscanf(line, "%*[^:\n]:%*40s:%lu/%40s:%lu:%*[^:]:%*u:%511[^:]", &r.term, r.primary, &r.version,
           r.members);
    return r;
}

unsigned votes_members(const struct server *primary)
{
    struct shard_register newest = {0};
    char label[80], shard[BUS_NAME_SIZE + 1] = "";
    unsigned members = 0;
    if (primary->is_new && stored_nodes_conf(primary, AFTER_KILL) == NULL)
        return 0; /* it has lost its identity, and has yet to store the next one */
    snprintf(label, sizeof(label), "vars shard-id:%s ", primary->id);
    if (sscanf(after(stored_nodes_conf(primary, AFTER_KILL), label), "%40s", shard) != 1)
        fail("no shard ID", "in the nodes.conf of %s", primary->name);
    each_node (n) {
        struct shard_register r = register_read(stored_nodes_conf(n, AFTER_KILL), shard);
        int order = r.term != newest.term ? (r.term > newest.term ? 1 : -1)
                                          : strcmp(r.primary, newest.primary);
        if (order > 0 || (order == 0 && r.version > newest.version))
            newest = r;
    }
    each_node (n) {
        if (strcmp(newest.primary, primary->id) == 0 && strstr(newest.members, n->id) != NULL)
            members |= 1u << (n - nodes);
    }
    return members;
}

static void require(const struct server *n, const char *what, unsigned long sent,
                    unsigned long stored)
{
    if (sent > stored)
        fail("announced before it is durable",
             "%s sends the %s %lu, but a power cut would leave %lu in its nodes.conf", n->name,
             what, sent, stored);
}

/* A message can be older than the file, in which the node may already be a replica. */
static void claim_check(const struct server *n, const char *conf, const uint8_t *message)
{
    unsigned long *stored = &last_stored_epochs[n - nodes];
    sscanf(after(conf, " myself,master"), "%*[^-]- %*u %*u %lu", stored);
    if (bus_slot_next(message + BUS_AT_SLOTS, 0, true) < BUS_SLOTS)
        require(n, "config epoch", bus_load64(message + BUS_AT_CONFIG_EPOCH), *stored);
}

static void vote_check(const struct server *n, const struct server *candidate, const char *conf,
                       uint64_t epoch)
{
    situation_note("checked: a vote");
    require(n, "vote for epoch", epoch, strtoul(after(conf, " lastVoteEpoch "), NULL, 10));
    if (epoch >= EPOCHS_MAX)
        return;
    const struct server **vote = &votes[n - nodes][epoch];
    if (*vote != NULL && *vote != candidate)
        fail("two votes", "%s votes for %s and %s in epoch %lu", n->name, (*vote)->name,
             candidate->name, epoch);
    *vote = candidate;
}

static void witness_check(const struct server *n, const char *conf, const uint8_t *body, size_t len)
{
    unsigned type = body[BUS_MODULE_TYPE];
    unsigned long term, version, flags;
    if (type != SYNC_PROMISE && type != SYNC_STORED)
        return;
    char *text = strndupa((char *)body + BUS_MODULE_DATA, len - BUS_MODULE_DATA), primary[41];
    if (sscanf(text, "%*s %lu/%40s %*s %lu %*u %*u %*u %lu", &term, primary, &version, &flags) <
            4 ||
        !(flags & SYNC_GRANTED))
        return;
    struct shard_register r = register_read(conf, text);
    situation_note("checked: a witness");
    require(n, "promise for term", term, r.promised > r.term ? r.promised : r.term);
    if (type == SYNC_STORED)
        require(n, "confirmation of term", term, r.term);
    if (type == SYNC_STORED && term == r.term && strcmp(primary, r.primary) == 0)
        require(n, "confirmation of version", version, r.version);
}

void votes_check(const struct host *from, const struct host *to, const uint8_t *message, size_t len)
{
    unsigned type = bus_load16(message + BUS_AT_TYPE);
    if (type & BUS_LIGHT_BIT)
        return;
    const struct server *n = node_on(from);
    const char *conf = stored_nodes_conf(n, AFTER_POWER_CUT);
    unsigned long epoch = bus_load64(message + BUS_AT_CURRENT_EPOCH);
    if (type == BUS_AUTH_REQUEST) /* an epoch that it has only received is saved lazily */
        require(n, "election epoch", epoch, strtoul(after(conf, " currentEpoch "), NULL, 10));
    if (bus_load16(message + BUS_AT_FLAGS) & BUS_NODE_MASTER)
        claim_check(n, conf, message);
    if (type == BUS_AUTH_ACK)
        vote_check(n, node_on(to), conf, epoch);
    if (type == BUS_MODULE)
        witness_check(n, conf, message + BUS_HEADER_SIZE, len - BUS_HEADER_SIZE);
}
