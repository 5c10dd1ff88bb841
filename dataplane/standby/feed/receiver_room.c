/* Decides how a standby at maxmemory continues. The backlog has the writes that do not fit before
 * any later deletions, so only a reconciliation can profit from those. One that does not fit either
 * would leave slots unreadable, so the estimate errs on the large side. */
#include "hash_slots.h"
#include "numbers.h"
#include "receiver.h"

bool receiver_is_full(const struct receiver *r)
{
    const struct worker *w = r->link.export.worker;
    uint64_t max = (uint64_t)w->config->maxmemory_bytes;
    return max != 0 && ks_used_bytes(w->ks->shared) > max;
}

struct usage {
    double bytes, keys, feed_keys;
};

static void usage_add(struct usage *u, double keys, bool in_feed)
{
    u->keys += keys;
    u->feed_keys += in_feed ? keys : 0;
}

static double per_key(const struct usage *u)
{
    return u->keys > 0 ? u->bytes / u->keys : 0;
}

static double keys_at(struct slice counts, unsigned slot)
{
    return (double)bytes_load64(counts.data + slot * sizeof(uint64_t));
}

bool receiver_sizes_take(struct receiver *r, const struct resp_command *m)
{
    const struct worker *w = r->link.export.worker;
    const struct keyspace *k = w->ks->shared;
    uint64_t bytes;
    if (!feed_message_is(m, "SIZES", 2) || !parse_u64(m->argv[2], &bytes) ||
        m->argv[3].len != SLOTS * sizeof(uint64_t))
        return false;
    struct usage own = {.bytes = (double)ks_used_bytes(k)}, source = {.bytes = (double)bytes};
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        bool in_feed = hash_slot_set_has(&r->owned, slot);
        usage_add(&own, (double)ks_hash_slot_total(k, (uint16_t)slot), in_feed);
        usage_add(&source, keys_at(m->argv[3], slot), in_feed);
    }
    double max = (double)w->config->maxmemory_bytes, margin = max * GROUP_EXCESS_PERCENT / 100;
    double key_bytes = per_key(&own) > per_key(&source) ? per_key(&own) : per_key(&source);
    double room = max - margin - (own.bytes - own.feed_keys * per_key(&own));
    r->skips_backlog = source.bytes <= room || source.feed_keys * key_bytes <= room;
    if (!r->skips_backlog)
        return true;
    SLOTS_EACH (slot, &r->owned) {
        double here = (double)ks_hash_slot_total(k, (uint16_t)slot);
        double there = keys_at(m->argv[3], slot);
        if (there < here)
            hash_slot_set_add(&r->shrunk, slot, slot);
        if (there < here && there * key_bytes > margin)
            hash_slot_set_add(&r->replaced, slot, slot);
    }
    return true;
}
