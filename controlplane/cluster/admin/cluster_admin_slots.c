#include <string.h>
#include "cluster_admin.h"
#include "numbers.h"
#include "open_slots.h"
#include "slot_jobs.h"
#include "sync_ownership.h"
#include "sync_slots.h"
#include "sync_transfer.h"

#define SYNCHRONOUS                                                                            \
    "belongs to a shard with sync-replication yes: move it with CLUSTER MIGRATESLOTS, or set " \
    "sync-replication auto. If the shard is lost, use CLUSTER SYNC ACCEPT-LOSS"

/* Returns false after an error reply. n: the next owner, or NULL. */
static bool may_assign(struct cluster *c, const struct cluster_admin *admin, unsigned slot,
                       const struct cluster_node *n)
{
    bool allowed = sync_ownership_allows(c, slot, n);
    if (!allowed)
        cluster_admin_error(c, admin, "Slot %u " SYNCHRONOUS, slot);
    return allowed;
}

static bool slot_parse(struct cluster *c, const struct cluster_admin *admin, uint32_t arg,
                       unsigned *slot)
{
    int64_t value;
    if (!parse_i64(admin->argv[arg], &value) || value < 0 || value >= SLOTS) {
        cluster_admin_error(c, admin, "Invalid or out of range slot");
        return false;
    }
    *slot = (unsigned)value;
    return true;
}

/* As in Redis, a new node can be given the slots of a failed primary that it has never heard. */
static bool slot_is_busy(const struct cluster *c, unsigned slot)
{
    const struct cluster_node *owner = cluster_slot_node(c, slot);
    if (!owner)
        return false;
    bool is_hearsay = owner->records.relayed_slots && owner->data_received_us == 0;
    return !(is_hearsay && node_has(owner, BUS_NODE_FAIL));
}

/* All slots that the arguments name; false: the error was sent, nothing may be changed. */
static bool slots_parse(struct cluster *c, const struct cluster_admin *admin, bool unassign,
                        uint8_t *set)
{
    bool ranges = admin->argv[0].len == strlen("addslotsrange");
    memset(set, 0, BUS_SLOTS_SIZE);
    if (ranges && admin->argc % 2 == 0) {
        cluster_admin_error(c, admin, "wrong number of arguments for 'cluster|%s' command",
                            unassign ? "delslotsrange" : "addslotsrange");
        return false;
    }
    for (uint32_t arg = 1; arg < admin->argc; arg += ranges ? 2 : 1) {
        unsigned first, last;
        if (!slot_parse(c, admin, arg, &first) ||
            !slot_parse(c, admin, ranges ? arg + 1 : arg, &last))
            return false;
        if (first > last) {
            cluster_admin_error(c, admin, "start slot number %u is greater than end slot number %u",
                                first, last);
            return false;
        }
        for (unsigned slot = first; slot <= last; slot++) {
            const char *fault = NULL;
            if (unassign && !c->slots[slot])
                fault = "is already unassigned";
            else if (!unassign && slot_is_busy(c, slot))
                fault = "is already busy";
            else if (handover_pins(c, slot))
                fault = "is being handed over by a slot migration";
            else if (!sync_ownership_allows(c, slot, unassign ? NULL : c->self))
                fault = SYNCHRONOUS;
            else if (bus_slot_get(set, slot))
                fault = "specified multiple times";
            if (fault) {
                cluster_admin_error(c, admin, "Slot %u %s", slot, fault);
                return false;
            }
            bus_slot_set(set, slot, true);
        }
    }
    return true;
}

static void slots_assign(struct cluster *c, const uint8_t *set, struct cluster_node *n)
{
    SLOTS_EACH (slot, set) {
        sync_transfer_command(c, slot, n);
        cluster_slot_set(c, slot, n);
    }
}

void admin_addslots(struct cluster *c, const struct cluster_admin *admin)
{
    uint8_t set[BUS_SLOTS_SIZE];
    /* Redis lets a replica own slots that it never shows. */
    if (!node_is_primary(c->self)) {
        cluster_admin_error(c, admin, "You can use ADDSLOTS only with masters.");
        return;
    }
    if (c->self->arbiter) {
        cluster_admin_error(c, admin, "An arbiter cannot have slots");
        return;
    }
    if (!slots_parse(c, admin, false, set))
        return;
    slots_assign(c, set, c->self);
    /* A node that has missed CLUSTER FORGET may bring the former owner's claim back. */
    if (c->forgotten_epoch != 0 && c->self->config_epoch <= c->forgotten_epoch) {
        c->self->config_epoch = c->current_epoch = cluster_epoch_max(c) + 1;
        cluster_self_changed(c);
    }
    cluster_admin_ok_settled(c, admin);
    sync_ownership_hold_reply(c, admin);
}

void admin_delslots(struct cluster *c, const struct cluster_admin *admin)
{
    uint8_t set[BUS_SLOTS_SIZE];
    if (!slots_parse(c, admin, true, set))
        return;
    slots_assign(c, set, NULL);
    cluster_admin_ok_settled(c, admin);
    sync_ownership_hold_reply(c, admin);
}

void admin_flushslots(struct cluster *c, const struct cluster_admin *admin)
{
    if (c->env.key_count(c->env.ctx) != 0) {
        cluster_admin_error(c, admin, "DB must be empty to perform CLUSTER FLUSHSLOTS.");
        return;
    }
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (cluster_slot_node(c, slot) == c->self && !may_assign(c, admin, slot, NULL))
            return;
    uint8_t set[BUS_SLOTS_SIZE];
    cluster_slots_of(c, c->self, set);
    slots_assign(c, set, NULL);
    cluster_admin_ok_settled(c, admin);
    sync_ownership_hold_reply(c, admin);
}

/* ---- SETSLOT ---- */

static struct cluster_node *setslot_node(struct cluster *c, const struct cluster_admin *admin,
                                         const char *unknown)
{
    struct slice id = admin->argv[3];
    struct cluster_node *n = id.len == BUS_NAME_SIZE ? cluster_node_find(c, id.data) : NULL;
    if (!n || node_has(n, BUS_NODE_HANDSHAKE)) {
        cluster_admin_error(c, admin, "%s node %.*s", unknown, (int)(id.len < 128 ? id.len : 128),
                            (const char *)id.data);
        return NULL;
    }
    if (!node_is_primary(n)) {
        cluster_admin_error(c, admin, "Target node is not a master");
        return NULL;
    }
    /* redis-cli tells every primary the new owner of a slot, so an arbiter accepts NODE. */
    if (n->arbiter || (c->self->arbiter && !slice_equal_word(admin->argv[2], "node"))) {
        cluster_admin_error(c, admin, "An arbiter cannot have slots");
        return NULL;
    }
    return n;
}

/* Returns false after an error reply. */
static bool may_move(struct cluster *c, const struct cluster_admin *admin,
                     const struct cluster_node *peer)
{
    const char *why = peer == c->self ? NULL : sync_slots_by_key_obstacle(c, peer);
    if (why)
        cluster_admin_error(c, admin, "%s", why);
    return !why;
}

static bool setslot_migrating(struct cluster *c, const struct cluster_admin *admin, unsigned slot)
{
    if (cluster_slot_node(c, slot) != c->self) {
        cluster_admin_error(c, admin, "I'm not the owner of hash slot %u", slot);
        return false;
    }
    struct cluster_node *n = setslot_node(c, admin, "I don't know about");
    if (!n || !may_move(c, admin, n))
        return false;
    cluster_slot_set_migrating(c, slot, n == c->self ? NULL : n);
    /* Keys leave from now on: after a crash we must still know where to. An importing node finds
     * out by the keys that it has. */
    (void)cluster_persist_now(c);
    return true;
}

static bool setslot_importing(struct cluster *c, const struct cluster_admin *admin, unsigned slot)
{
    if (cluster_slot_node(c, slot) == c->self) {
        cluster_admin_error(c, admin, "I'm already the owner of hash slot %u", slot);
        return false;
    }
    struct cluster_node *n = setslot_node(c, admin, "I don't know about");
    if (!n || !may_move(c, admin, n) || (n != c->self && !may_assign(c, admin, slot, c->self)))
        return false;
    cluster_slot_set_importing(c, slot, n == c->self ? NULL : n);
    return true;
}

static bool setslot_assign(struct cluster *c, const struct cluster_admin *admin, unsigned slot)
{
    struct cluster_node *n = setslot_node(c, admin, "Unknown"), *self = c->self;
    if (!n)
        return false;
    const struct cluster_node *owner = cluster_slot_node(c, slot);
    bool ours = owner == self;
    if (owner && (ours || n == self) && !may_move(c, admin, ours ? n : owner))
        return false;
    if (n != owner && !may_assign(c, admin, slot, n))
        return false;
    if (ours && n != self && c->env.slot_key_count(c->env.ctx, slot) != 0) {
        cluster_admin_error(c, admin,
                            "Can't assign hashslot %u to a different node while I still hold keys "
                            "for this hash slot.",
                            slot);
        return false;
    }
    if (c->env.slot_key_count(c->env.ctx, slot) == 0)
        cluster_slot_set_migrating(c, slot, NULL);
    bool imported = n == self && cluster_slot_importing(c, slot);
    if (imported)
        open_slots_imported(c, slot);
    sync_transfer_command(c, slot, n);
    cluster_slot_set(c, slot, n);
    if (ours && n != self && self->slot_count == 0 && c->config.allow_replica_migration &&
        !sync_ownership_postpones(c, n)) {
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Configuration change detected. Reconfiguring myself as a replica of %s",
                    n->id);
        cluster_self_follow(c, n);
    }
    if (imported) {
        /* Nobody was asked: a new epoch makes the others believe it. */
        cluster_slot_set_importing(c, slot, NULL);
        if (cluster_epoch_bump(c))
            cluster_log(c, LOG_LEVEL_WARNING, "configEpoch updated after importing slot %u", slot);
    }
    return true;
}

void admin_setslot(struct cluster *c, const struct cluster_admin *admin)
{
    unsigned slot;
    bool done, assigns = false;
    if (!node_is_primary(c->self)) {
        cluster_admin_error(c, admin, "Please use SETSLOT only with masters.");
        return;
    }
    if (!slot_parse(c, admin, 1, &slot))
        return;
    const char *obstacle = slot_jobs_setslot_obstacle(c, slot);
    if (!site_role_writes(c->site.decided.role) && admin->argc == 4 &&
        !slice_equal_word(admin->argv[2], "node"))
        obstacle = "A standby site moves slots only with CLUSTER MIGRATESLOTS";
    if (obstacle) {
        cluster_admin_error(c, admin, "%s", obstacle);
        return;
    }
    if (admin_sync_refuses_close(c, admin, slot, NULL))
        return;
    if (admin->argc == 4 && slice_equal_word(admin->argv[2], "migrating")) {
        done = setslot_migrating(c, admin, slot);
    } else if (admin->argc == 4 && slice_equal_word(admin->argv[2], "importing")) {
        done = setslot_importing(c, admin, slot);
    } else if (admin->argc == 3 && slice_equal_word(admin->argv[2], "stable")) {
        cluster_slot_set_migrating(c, slot, NULL);
        cluster_slot_set_importing(c, slot, NULL);
        done = true;
    } else if (admin->argc == 4 && slice_equal_word(admin->argv[2], "node")) {
        done = setslot_assign(c, admin, slot);
        assigns = true;
    } else {
        cluster_admin_error(c, admin,
                            "Invalid CLUSTER SETSLOT action or number of arguments. Try "
                            "CLUSTER HELP");
        return;
    }
    if (done && assigns)
        admin_ok_ours(c, admin);
    else if (done)
        admin_ok_seen(c, admin); /* whose the slot is stays as it was */
    if (done) {
        open_slots_hold_reply(c, admin);
        sync_ownership_hold_reply(c, admin);
    }
}
