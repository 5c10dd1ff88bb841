#include "replication_shared.h"
#include <string.h>
#include "log_output.h"
#include "check.h"
#include "keyhash.h"
#include "replica_is_good.h"

const struct repl_view *repl_view_publish(struct repl_shared *shared, const struct repl_view *view)
{
    log_role_set(view != NULL && view->role == REPL_ROLE_REPLICA);
    return atomic_exchange_explicit(&shared->view, view, memory_order_acq_rel);
}

static unsigned places(struct repl_shared *shared)
{
    return atomic_load_explicit(&shared->places, memory_order_acquire);
}

static bool place_used(struct repl_replica *r)
{
    return atomic_load_explicit(&r->card, memory_order_acquire) != NULL;
}

static bool place_online(struct repl_replica *r)
{
    return place_used(r) &&
           atomic_load_explicit(&r->state, memory_order_acquire) == REPL_REPLICA_ONLINE;
}

bool repl_replica_has(struct repl_replica *r, uint64_t offset)
{
    return place_online(r) && atomic_load(&r->loaded) && atomic_load(&r->ack_offset) >= offset;
}

unsigned repl_replicas_count(struct repl_shared *shared)
{
    unsigned count = 0;
    for (unsigned i = 0; i < places(shared); i++)
        count += place_used(&shared->replicas[i]);
    return count;
}

unsigned repl_replicas_online(struct repl_shared *shared)
{
    unsigned count = 0;
    for (unsigned i = 0; i < places(shared); i++)
        count += place_online(&shared->replicas[i]);
    return count;
}

unsigned repl_replicas_acked(struct repl_shared *shared, uint64_t offset)
{
    unsigned count = 0;
    for (unsigned i = 0; i < places(shared); i++) {
        struct repl_replica *r = &shared->replicas[i];
        count += repl_replica_has(r, offset) && !atomic_load(&r->doubted);
    }
    return count;
}

unsigned repl_replicas_stored(struct repl_shared *shared, uint64_t offset)
{
    unsigned count = 0;
    for (unsigned i = 0; i < places(shared); i++) {
        struct repl_replica *r = &shared->replicas[i];
        uint64_t stored = atomic_load(&r->disk_offset);
        count += place_online(r) && stored > 0 && stored >= offset && !atomic_load(&r->doubted);
    }
    return count;
}

unsigned repl_replicas_behind(struct repl_shared *shared, uint64_t offset)
{
    unsigned count = 0;
    for (unsigned i = 0; i < places(shared); i++) {
        struct repl_replica *r = &shared->replicas[i];
        count += place_online(r) && !repl_replica_has(r, offset);
    }
    return count;
}

unsigned repl_replicas_good(struct repl_shared *shared, uint64_t now_us, uint64_t max_lag_s)
{
    unsigned count = 0;
    for (unsigned i = 0; i < places(shared); i++) {
        struct repl_replica *r = &shared->replicas[i];
        count += repl_replica_is_good(r, now_us, max_lag_s) && !atomic_load(&r->doubted);
    }
    return count;
}

uint64_t repl_lag_ms(struct repl_shared *shared, uint64_t now_us)
{
    uint64_t fresh_us = atomic_load_explicit(&shared->incoming.fresh_us, memory_order_relaxed);
    const struct repl_view *view = repl_view_get(shared);
    if (view == NULL || view->role != REPL_ROLE_REPLICA)
        return 0;
    if (!view->copied || fresh_us == 0)
        return REPL_LAG_UNKNOWN;
    return now_us > fresh_us ? (now_us - fresh_us) / 1000 : 0;
}

const char *repl_link_state_name(enum repl_link_state state)
{
    static const char *const names[] = {"none",      "connect", "connecting",
                                        "handshake", "sync",    "connected"};
    CHECK(state < count_of(names));
    return names[state];
}

const char *repl_replica_state_name(enum repl_replica_state state)
{
    static const char *const names[] = {"wait_bgsave", "send_bulk", "online", "bg_transfer"};
    CHECK(state < count_of(names));
    return names[state];
}

const char *repl_failover_state_name(enum repl_failover_state state)
{
    static const char *const names[] = {"no-failover", "waiting-for-sync", "failover-in-progress"};
    CHECK(state < count_of(names));
    return names[state];
}

bool repl_id_valid(const char *id)
{
    return strlen(id) == REPL_ID_SIZE && strspn(id, "0123456789abcdef") == REPL_ID_SIZE;
}
