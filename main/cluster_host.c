#include "cluster_host.h"
#include "clock.h"
#include "control.h"
#include "hash_slots.h"
#include "log.h"
#include "slot_drop.h"
#include "subscribe.h"

static uint64_t slot_key_count(void *arg, unsigned slot)
{
    const struct cluster_seat *seat = arg;
    return ks_hash_slot_total(seat->machine->keyspace, (uint16_t)slot);
}

static uint64_t key_count(void *arg)
{
    const struct cluster_seat *seat = arg;
    return ks_count(seat->machine->keyspace);
}

/* Slots are shared out, so that losing many is no burden for one lcore. */
static void delete_slot(void *arg, unsigned slot)
{
    const struct cluster_seat *seat = arg;
    const struct keyspace *k = seat->machine->keyspace;
    uint64_t keys = 0;
    for (unsigned database = 1; database < ks_databases(k); database++)
        keys += ks_hash_slot_count(k, database, (uint16_t)slot);
    if (keys > 0)
        log_warning("Deleting %llu keys outside database 0 from slot %u, which another node has "
                    "taken over before they were migrated",
                    (unsigned long long)keys, slot);
    slot_drop_order(&seat->machine->lcores[slot % seat->machine->lcore_count]->worker, slot);
}

static void delete_all(void *arg)
{
    const struct cluster_seat *seat = arg;
    slot_drop_order(&seat->machine->lcores[0]->worker, SLOTS);
}

static void refuse(void *arg, bool refuses)
{
    const struct cluster_seat *seat = arg;
    load_state_set(&seat->machine->node.load, refuses ? LOAD_ALL : LOAD_NONE);
}

static bool deliver(void *arg, const struct cluster_publish *message, uint64_t *asked_us)
{
    const struct cluster_seat *seat = arg;
    const struct publication pub = {
        .channel = message->channel, .message = message->message, .sharded = message->sharded};
    return publish_from_cluster(&seat->machine->node, &pub, clock_now_us(), asked_us);
}

struct cluster_host cluster_host_make(struct cluster_seat *seat)
{
    seat->machine->node.cluster = &seat->shared;
    seat->machine->node.cluster_publish = control_cluster_publish;
    return (struct cluster_host){.arg = seat,
                                 .shared = &seat->shared,
                                 .slot_key_count = slot_key_count,
                                 .key_count = key_count,
                                 .delete_slot = delete_slot,
                                 .delete_all = delete_all,
                                 .refuse = refuse,
                                 .deliver = deliver};
}

void cluster_seat_connect(struct cluster_seat *seat, struct control *control)
{
    seat->machine->bus_port = control_bus_port(control);
    seat->machine->begins_as_replica = control_begins_as_replica(control);
    for (unsigned i = 0; i < LCORES_MAX; i++)
        seat->machine->bus_paths[i] = control_bus_path(control, i);
}
