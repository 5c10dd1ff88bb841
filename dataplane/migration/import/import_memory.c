/* An import into a full node. An allkeys policy evicts the node's own keys until the imported ones
 * have their share, and imported keys beyond that. A volatile policy cannot evict an imported key,
 * which may have no TTL by the end. It evicts own keys while there are any, and then fails. After
 * CAPA noevict, the import fails before any policy would evict a key.
 *
 * The source does not know which of its keys are evicted, and its next RPUSH would create a partial
 * value. So an evicted key stays evicted: a command that names one is skipped, and its other keys
 * are evicted too. A bitmap remembers the keys. A collision only evicts one more. */
#include <stdlib.h>
#include "eviction_policy.h"
#include "handler.h"
#include "import_private.h"
#include "log.h"
#include "park.h"
#include "reservation.h"
#include "reserve.h"
#include "shield.h"

/* Of maxmemory, and of the number of keys. It is well above a half, which each of two full nodes
 * gets when a third is drained. */
#define SHARE_PERCENT 75
/* There is no room if eviction has not made it for one command in this time. */
#define STARVED_MAX_US 5000000
/* While memory is full, the keys are counted whenever this part of maxmemory has arrived. */
#define SHARE_CHECK_PART 64
#define COMMAND_BYTES 64
#define EVICTED_BITS (1u << 20)

/* ---- the node's own keys ---- */

/* Returns true if the node may evict more of its own keys for the running command. Call it only
 * while memory is full. */
static bool is_within_share(struct import *job, uint64_t max)
{
    const struct keyspace *k = job->worker->ks->shared;
    int64_t bytes = job->stored_bytes + (int64_t)job->running_bytes;
    if (eviction_is_volatile(job->worker->config->maxmemory_policy))
        return bytes <= (int64_t)max;
    if (bytes > (int64_t)(max / 100 * SHARE_PERCENT))
        return false;
    job->unchecked_bytes -= (int64_t)job->running_bytes + COMMAND_BYTES;
    if (job->unchecked_bytes < 0) {
        job->unchecked_bytes = (int64_t)(max / SHARE_CHECK_PART);
        job->has_key_share = 100 * ks_shielded_count(k) > SHARE_PERCENT * ks_count(k);
    }
    return !job->has_key_share;
}

/* A standby evicts nothing, whatever its policy: the active site decides when a key ends. */
static bool is_standby(const struct worker *w)
{
    return atomic_load_explicit(&w->node->persistence->site.epoch, memory_order_relaxed) != 0;
}

static bool may_evict(const struct import *job)
{
    const struct worker *w = job->worker;
    return w->config->maxmemory_policy != POLICY_NOEVICTION && !job->no_evict && !is_standby(w);
}

static enum ks_room room_make(struct import *job, const struct call *c)
{
    struct worker *w = job->worker;
    uint64_t max = (uint64_t)w->config->maxmemory_bytes, step = max / SHARE_CHECK_PART;
    size_t bytes = job->running_bytes;
    /* Background eviction may keep a full node just under its limit. It would also make room for a
     * large value after this command, however many keys that takes. */
    if (max == 0 || (bytes <= max - step && !ks_used_exceeds(c->ks, max - step - bytes))) {
        job->starved_us = 0;
        return KS_ROOM_FREE;
    }
    if (is_standby(w))
        return KS_ROOM_NONE;
    if (w->config->maxmemory_policy != POLICY_NOEVICTION &&
        (job->no_evict || !is_within_share(job, max)))
        return KS_ROOM_NONE;
    enum ks_room room = ks_make_room(c->ks, bytes);
    if (room != KS_ROOM_LATER)
        job->starved_us = 0;
    else if (job->starved_us == 0)
        job->starved_us = w->now_us;
    else if (w->now_us - job->starved_us > STARVED_MAX_US)
        return KS_ROOM_NONE;
    return room;
}

/* ---- imported keys ---- */

static uint32_t bit_of(const struct key *key)
{
    return (uint32_t)((key->hash + key->slot) % EVICTED_BITS);
}

static bool names_evicted_key(const struct import *job, const struct call *c)
{
    bool names = c->command->any_key && c->command->any_key(c->argv, c->argc);
    for (uint32_t i = 0; i < c->key_count && !names; i++)
        names = job->evicted[bit_of(&c->keys[i]) / 64] >> (bit_of(&c->keys[i]) % 64) & 1;
    return names;
}

/* Postpones the command if a pause or a claim is in the way. */
static void keys_evict(struct import *job, const struct call *c)
{
    int64_t used_before = ks_own_used_bytes(c->ks);
    bool done = ks_deletes_expired(c->ks);
    for (uint32_t i = 0; i < c->key_count && done; i++) {
        job->evicted[bit_of(&c->keys[i]) / 64] |= UINT64_C(1) << (bit_of(&c->keys[i]) % 64);
        done = ks_evict_shielded(c->ks, &c->keys[i]);
    }
    job->stored_bytes += ks_own_used_bytes(c->ks) - used_before;
    if (!done)
        session_hold(c->session);
}

/* Evicts the command's keys if `always` is set or one of them is evicted. Returns true if so. */
static bool command_skip(struct import *job, const struct call *of, bool always)
{
    struct key room[COMMAND_KEYS_INLINE], *allocated;
    struct call c = *of;
    command_keys_find(&c, room, &allocated);
    bool skips = always || names_evicted_key(job, &c);
    if (skips)
        keys_evict(job, &c);
    free(allocated);
    return skips;
}

static void no_room(struct import *job, const struct call *c)
{
    const struct config *config = job->worker->config;
    bool evicts = may_evict(job);
    if (!evicts || eviction_is_volatile(config->maxmemory_policy)) {
        import_break(job,
                     "The target is out of memory: the slots do not fit into its maxmemory of "
                     "%llu bytes%s",
                     (unsigned long long)config->maxmemory_bytes,
                     evicts ? ", even with eviction. It may have evicted some of its own keys"
                            : "");
        return;
    }
    if (!job->evicted) {
        job->evicted = must_calloc(1, EVICTED_BITS / 8);
        log_notice("The slots of the atomic slot migration %s do not fit into maxmemory: evicting "
                   "some of their keys",
                   LOG_BYTES(slice_str(job->name)));
    }
    (void)command_skip(job, c, true);
}

bool import_memory_admit(struct import *job, const struct call *c)
{
    if (likely_false(job->evicted != NULL) && command_skip(job, c, false))
        return false;
    if (!(c->command->flags & CMD_DENYOOM))
        return true;
    if (job->worker->write_limits & WRITES_NO_MEMORY) {
        import_break(job, IMPORT_NO_MEMORY);
        return false;
    }
    enum ks_room room = room_make(job, c);
    if (room == KS_ROOM_LATER)
        session_hold(c->session);
    else if (room == KS_ROOM_NONE)
        no_room(job, c);
    return room == KS_ROOM_FREE;
}
