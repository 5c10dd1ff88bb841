#include "sim_sync.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "cluster_quorum.h"
#include "sim_sync_state.h"
#include "sim_transfer.h"

#define EPISODES 4
#define SEED_MIX UINT64_C(0xd1342543de82ef95)
#define LOOK_US (100 * MS)
#define DRIFT_MAX_PER_MILLE 40

const char *sim_sync_defect_word(enum sim_sync_defect defect)
{
    static const char *const words[SYNC_DEFECT_COUNT] = {
        "none",           "mode-off",         "acks-ignored", "lease-ignored",
        "tenure-ignored", "incarnation-kept", "drops-unasked"};
    return words[defect];
}

void sim_sync_free(struct sim_sync *sync)
{
    if (sync)
        free(sync->records);
    free(sync);
}

/* ---- recovery ---- */

struct sim_node *sync_owner(struct sim *sim, const struct sync_value *value)
{
    const char *id = sim_node_owner(&sim->nodes[0], value->slot);
    return id ? sim_node_by_id(sim, id) : NULL;
}

static bool witnesses_are_voters(struct sim *sim, const struct sync_record *record)
{
    /* A site that returns to too few implicit voters keeps its witnesses. */
    const struct cluster *first = sim->nodes[0].c;
    if (sim->options.arbiter && !cluster_voters_explicit(first) && cluster_size(first) < 3)
        return true;
    for (unsigned i = 0; i < sim->count; i++) {
        const struct sim_node *node = &sim->nodes[i];
        bool votes = !node->is_stock && node_votes(node->c, node->c->self);
        if (votes != sync_witnesses_has(&record->witnesses, node->id))
            return false;
    }
    return record->former.count == 0;
}

static const char *shard_disorder(struct sim *sim, const struct sync_value *value,
                                  uint64_t since_us)
{
    const struct sim_node *owner = sync_owner(sim, value);
    const struct sync_record *record =
        owner->is_stock ? NULL : sync_newest_record(sim, cluster_self_shard_id(owner->c));
    bool on = record && record->on;
    unsigned replicas = 0;
    for (unsigned i = 0; i < sim->count; i++) {
        const struct sim_node *node = &sim->nodes[i];
        if (strcmp(node->replica.following, owner->id) != 0)
            continue;
        if (!node->replica.up)
            return "a replica is not connected";
        if (on && !node->is_stock && !sync_record_has(record, node->id, sync_of(node)->incarnation))
            return "a replica has not joined";
        replicas += !node->is_stock;
    }
    if (value->read_us <= since_us)
        return "no read is answered";
    if (value->write_us <= since_us && (!on || replicas >= sim->sync->minimum))
        return "no write is answered";
    if (on && !witnesses_are_voters(sim, record))
        return "the witnesses are not the voters";
    if (on && record->member_count != replicas + 1)
        return "a member is not a replica";
    if (!owner->is_stock && on != owner->lcores[0].view->view->sync.holds)
        return "the policy differs from the record";
    return NULL;
}

static const char *disorder(struct sim *sim, uint64_t since_us, unsigned *slot)
{
    const char *fault = sim_cluster_fault(sim);
    for (unsigned i = 0; !fault && i < sim->sync->value_count; i++) {
        *slot = sim->sync->values[i].slot;
        fault = shard_disorder(sim, &sim->sync->values[i], since_us);
    }
    for (unsigned i = 0; !fault && sim->transfer && i < sim->count; i++)
        if (cluster_migration_count(sim->nodes[i].c) > 0 ||
            sim->nodes[i].disk.conf->handover_count > 0)
            fault = "a migration has not ended";
    return fault;
}

/* The operator sends ACCEPT-LOSS to one node of each shard whose survival is no better than this,
 * more often to its primary. Returns true if there is such a shard. */
static bool losses_accept(struct sim *sim, enum sync_survival survival)
{
    uint32_t done = 0;
    bool to_primary = sim_chance(sim, 600);
    unsigned start = (unsigned)rng_below(&sim->rng, sim->count);
    for (unsigned i = 0; i < 2 * sim->count; i++) {
        struct sim_node *node = &sim->nodes[(start + i) % sim->count];
        if (node->is_stock || done >> node->index & 1 ||
            (to_primary && i < sim->count && !sim_node_is_primary(node)))
            continue;
        const char *shard = cluster_self_shard_id(node->c);
        if (sync_survival_of(sim, shard) < survival)
            continue;
        for (unsigned j = 0; j < sim->count; j++)
            if (!sim->nodes[j].is_stock && !strcmp(cluster_self_shard_id(sim->nodes[j].c), shard))
                done |= 1u << j;
        sync_check_loss_accepted(sim, shard);
        sim->sync->totals->losses_accepted++;
        sim_node_command(node, "sync accept-loss");
    }
    return done != 0;
}

static bool order_await(struct sim *sim, uint64_t us, const char **fault, unsigned *slot)
{
    uint64_t end_us = sim->now_us + us;
    for (unsigned calm = 0; calm < 2;) {
        uint64_t since_us = sim->now_us;
        sim_run(sim, 3 * LOOK_US);
        *fault = disorder(sim, since_us, slot);
        calm = *fault ? 0 : calm + 1;
        if (*fault && sim->now_us > end_us)
            return false;
    }
    return true;
}

static void nodes_print(struct sim *sim)
{
    for (unsigned i = 0; i < sim->count; i++) {
        struct sim_node *node = &sim->nodes[i];
        const char *id = sim_node_primary_id(node);
        sim_text(sim, node, "END: %.6s of shard %.4s follows %d, link %d, incarnation %llu",
                 node->id, node->is_stock ? "-" : cluster_self_shard_id(node->c),
                 id ? (int)sim_node_by_id(sim, id)->index : -1, node->replica.up,
                 (unsigned long long)sync_of(node)->incarnation);
    }
}

void sync_world_recover(struct sim *sim)
{
    uint64_t soon_us = 4 * sim_timeout_us(sim) + 4 * SECOND;
    /* A Redis node clears a FAIL flag only when its own PING is answered, which may take long. */
    uint64_t limit_us = 3 * soon_us + (sim->options.stock_mask ? 60 * SECOND : 0);
    const char *fault;
    unsigned slot = 0;
    if (order_await(sim, soon_us, &fault, &slot))
        return;
    losses_accept(sim, SURVIVAL_NONE);
    if (order_await(sim, limit_us, &fault, &slot))
        return;
    if (losses_accept(sim, SURVIVAL_POSSIBLE) && order_await(sim, limit_us, &fault, &slot))
        return;
    nodes_print(sim);
    sim_fail(sim, "(47) after the faults: %s (slot %u)", fault, slot);
}

/* ---- runs ---- */

struct sim *sync_world_new(const struct sim_options *options, bool range,
                           struct sync_totals *totals)
{
    struct sim_sync *sync = calloc(1, sizeof(*sync));
    CHECK(sync && options->primaries < SYNC_VALUES_MAX);
    sync->totals = totals;
    sync->minimum = options->min_sync_replicas;
    sync->client_interval_us = 30 * MS;
    struct sim *sim = sim_new_with(options, sync);
    for (unsigned i = 0; i < options->primaries; i++)
        sync->values[sync->value_count++] = (struct sync_value){.slot = sim_shard_first(sim, i)};
    sim->transfer = range ? sim_transfer_new() : NULL;
    for (unsigned i = 0; range && i < SIM_RANGES; i++) {
        unsigned first = sim_shard_client_end(sim, i);
        sync->values[sync->value_count++] =
            (struct sync_value){.slot = first, .is_range = true, .range = i};
        sim_transfer_add(sim->transfer, first, first + SIM_MOVED_SLOTS - 1);
    }
    return sim;
}

void sync_promises_renew(struct sim *sim)
{
    for (unsigned i = 0; i < sim->sync->value_count; i++) {
        struct sync_value *value = &sim->sync->values[i];
        const struct sim_node *owner = sync_owner(sim, value);
        if (owner->is_stock)
            continue;
        bool on = owner->lcores[0].view->view->sync.holds;
        if (!on && owner->config.sync_replication)
            sim_fail(sim, "(43) node %u has sync-replication yes, but holds no replies",
                     owner->index);
        if (!value->promised)
            value->answered = NULL;
        value->promised |= on || sim->sync->defect == SYNC_DEFECT_MODE_OFF;
        value->awaited = value->switched_off = false;
        /* The operator corrects the files of a shard that was switched off. */
        for (unsigned j = 0; j < sim->count && !on; j++)
            if (sim->nodes[j].config.sync_replication &&
                strcmp(sim->nodes[j].replica.following, owner->id) == 0)
                sync_mode_set(&sim->nodes[j], false);
    }
}

/* (47) Whatever has happened before, a calm shard with a replica survives the loss of one node. */
static void single_failure_run(struct sim *sim)
{
    struct sync_value *value = &sim->sync->values[rng_below(&sim->rng, sim->sync->value_count)];
    struct sim_node *owner = sync_owner(sim, value), *victim = owner;
    const struct sync_record *record =
        value->promised ? sync_newest_record(sim, value->shard) : NULL;
    if (!record || record->member_count < 2)
        return;
    if (sim_chance(sim, 300))
        victim = sim_node_by_id(sim, record->members[record->member_count - 1].id);
    bool writes = record->member_count - 2 >= sim->sync->minimum;
    uint64_t since_us = sim->now_us, limit_us = 4 * sim_timeout_us(sim) + 4 * SECOND;
    sim_text(sim, victim, "FAULT: single failure");
    sim_node_crash(victim, sim_chance(sim, 500) ? SIM_END_SILENT : SIM_END_DEAD);
    while (!victim->running && (writes ? value->write_us : value->read_us) <= since_us + LOOK_US) {
        sim_run(sim, LOOK_US);
        if (sim->now_us > since_us + limit_us)
            sim_fail(sim, "(47) slot %u is not served after node %u has died", value->slot,
                     victim->index);
    }
    sim_later(sim, victim, SIM_RESTART, sim_random(sim, 0, 2 * SECOND), 0);
}

enum kind { KIND_PLAIN, KIND_SWITCH, KIND_REDIS, KIND_MIGRATION };

static enum kind kind_choose(const struct sim_sync_runs *runs, struct rng *rng)
{
    static const char *const words[] = {"plain", "switch", "redis", "migration"};
    enum kind kind = (enum kind)(rng_below(rng, 6) % 5 % 4);
    bool left_out = sync_omits(runs->without, words[kind]);
    return left_out || (kind == KIND_SWITCH && runs->defect == SYNC_DEFECT_MODE_OFF) ? KIND_PLAIN
                                                                                     : kind;
}

static struct sim_options options_choose(struct rng *rng, enum kind kind)
{
    static const uint32_t timeouts_ms[] = {500, 500, 1000, 2000};
    unsigned replicas = 1 + (unsigned)rng_below(rng, 2);
    struct sim_options o = {
        .primaries = kind == KIND_REDIS || (kind == KIND_PLAIN && !rng_below(rng, 4)) ? 4 : 3,
        .timeout_ms = timeouts_ms[rng_below(rng, count_of(timeouts_ms))],
        .min_sync_replicas = (unsigned)rng_below(rng, replicas + 1),
        .sync_replication = kind != KIND_SWITCH,
        .drift_per_mille = rng_below(rng, 2) ? DRIFT_MAX_PER_MILLE : 0,
        .empty_primaries_stay = rng_below(rng, 4) > 0,
    };
    o.nodes = o.primaries * (1 + replicas);
    if (kind == KIND_MIGRATION) {
        o.spare_nodes = 1 + replicas;
        o.nodes += o.spare_nodes;
        o.repl_timeout_s = 5;
    }
    if (kind == KIND_REDIS) {
        /* The fourth shard, and with two replicas also the second replica of the first shard. */
        o.stock_mask = (0x888u | 1u << 8) & ((1u << o.nodes) - 1);
        o.empty_primaries_stay = true;
    }
    return o;
}

static void seed_run(const struct sim_sync_runs *runs, uint64_t seed, struct sync_totals *totals)
{
    static const unsigned data_losses_per_mille[] = {0, 300, 700};
    struct rng rng;
    char replay[256];
    rng_seed(&rng, seed * SEED_MIX);
    enum kind kind = kind_choose(runs, &rng);
    struct sim_options options = options_choose(&rng, kind);
    options.seed = seed;
    options.trace = runs->trace;
    options.sync_replication &= runs->defect != SYNC_DEFECT_MODE_OFF;
    snprintf(replay, sizeof(replay), "sim --sync --seed %llu --defect %s%s%s --trace",
             (unsigned long long)seed, sim_sync_defect_word(runs->defect),
             runs->without ? " --without " : "", runs->without ? runs->without : "");
    sim_trace_watch(NULL, replay);
    struct sim *sim = sync_world_new(&options, kind == KIND_MIGRATION, totals);
    sim_trace_watch(sim, replay);
    sim_text(sim, NULL, "RUN: kind %d, %u shards, %u nodes, node timeout %u ms, minimum %u", kind,
             options.primaries, options.nodes, options.timeout_ms, options.min_sync_replicas);
    sim->sync->defect = runs->defect;
    sim->sync->data_loss_per_mille = data_losses_per_mille[rng_below(&rng, 3)];
    sim->deaths_unheard_per_mille = 50;
    sim->sync->progress = rng_below(&rng, 3) == 0 && !sync_omits(runs->without, "restore");
    bool loses_shard = kind == KIND_PLAIN && rng_below(&rng, 4) == 0 &&
                       runs->defect != SYNC_DEFECT_MODE_OFF && !sync_omits(runs->without, "lost");
    for (unsigned i = 0; i < sim->sync->value_count; i++)
        sim->sync->values[i].awaited = options.sync_replication;
    sync_world_recover(sim);
    for (unsigned i = 0; i < EPISODES; i++) {
        sync_promises_renew(sim);
        if (loses_shard && i == 1)
            sync_shard_replace(sim);
        else if (kind == KIND_PLAIN && sim_chance(sim, 200) &&
                 !sync_omits(runs->without, "replace"))
            sync_replica_replace(sim);
        else if (sim_chance(sim, 250))
            single_failure_run(sim);
        sync_faults_run(sim, runs->without, kind == KIND_SWITCH);
        sync_operator_repair(sim);
        sync_world_recover(sim);
        totals->episodes++;
    }
    sync_promises_renew(sim);
    sim_trace_watch(NULL, "");
    sim_free(sim);
}

void sim_sync_run(const struct sim_sync_runs *runs)
{
    struct sync_totals t = {0};
    for (uint64_t i = 0; i < runs->seeds; i++)
        seed_run(runs, runs->first + i, &t);
    const struct {
        const char *name;
        uint64_t count;
    } rows[] = {{"episodes", t.episodes},
                {"faults", t.faults},
                {"writes", t.writes},
                {"reads", t.reads},
                {"dropped replies", t.replies_dropped},
                {"promotions", t.promotions},
                {"full resyncs", t.full_resyncs},
                {"partial resyncs", t.partial_resyncs},
                {"joint records", t.joint_records},
                {"accepted losses", t.losses_accepted},
                {"switches", t.switches},
                {"replaced nodes", t.replacements},
                {"lost shards", t.lost_shards},
                {"restored files", t.restores},
                {"migrations", t.migrations},
                {"random commands", t.commands}};
    for (size_t i = 0; i < count_of(rows); i++)
        printf("%llu %s%s", (unsigned long long)rows[i].count, rows[i].name,
               i + 1 < count_of(rows) ? ", " : "\n");
}
