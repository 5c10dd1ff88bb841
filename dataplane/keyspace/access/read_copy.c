#include "read_copy.h"
#include "cpu.h"
#include "embedded.h"
#include "ks_access.h"

/* Each read adds one to a key's heat, and a copy costs HEAT_PER_COPY. A key that changes between
 * all its reads is therefore copied for only one in so many of them. */
#define HEAT_PER_COPY 4
#define HEAT_MAX 8
#define LOCK_SPINS 100

static struct read_copy *place_of(struct ks *ks, const struct key *key)
{
    return &ks->p->copies.by_hash[key->hash % READ_COPIES];
}

static void object_drop(const struct ks *ks, const struct entry *e, void *object)
{
    const struct object_ops *ops = ks->shared->ops[entry_type(e)];
    while (!is_embedded(object) && !ops->free_some(object, UINT32_MAX)) {
    }
}

static void copy_drop(struct ks *ks, struct read_copy *c)
{
    if (!c->copy)
        return;
    object_drop(ks, c->copy, entry_object(c->copy));
    entry_free(c->copy);
    c->copy = NULL;
    ks->p->copies.count--;
}

/* Returns true if the slot's lock is free and no claim affects the slot. It waits briefly without
 * taking the lock, because readers that took it would make each other take it for ever. */
static bool slot_is_quiet(const struct keyspace *k, uint16_t slot)
{
    for (unsigned i = 0; i < LOCK_SPINS; i++) {
        if (atomic_load_explicit(&k->writes[slot].lock, memory_order_acquire) == LOCK_FREE)
            return !section_claimed(k, slot);
        cpu_relax();
    }
    return false;
}

/* A change of the encoding alone leaves the version as it is. */
static bool copy_is_current(struct ks *ks, const struct read_copy *c, uint16_t slot,
                            const struct entry *e)
{
    const _Atomic(uint32_t) *version = &ks->shared->writes[slot].version;
    return c->copy && c->source == e && c->slot == slot &&
           atomic_load_explicit(version, memory_order_acquire) == c->version &&
           ((entry_head(e) ^ entry_head(c->copy)) & HEAD_FLAGS) == 0 && !ks_expired(ks, e);
}

static bool copy_serves(struct ks *ks, const struct read_copy *c, const struct key *key)
{
    struct read_copies *copies = &ks->p->copies;
    struct entry *e;
    if (!read_unlocked(ks, key, &e) || (e && !c->copy) || !slot_is_quiet(ks->shared, key->slot) ||
        (e && !copy_is_current(ks, c, key->slot, e)))
        return false;
    copies->serving = true;
    copies->served = e ? c->copy : NULL;
    copies->served_source = e;
    return true;
}

enum ks_copy_state ks_copy_begin(struct ks *ks, const struct key *key)
{
    struct read_copy *c = place_of(ks, key);
    if (c->hash != key->hash) {
        if (c->heat > 1) {
            c->heat--;
        } else {
            copy_drop(ks, c);
            *c = (struct read_copy){.hash = key->hash, .heat = 1};
        }
        return KS_COPY_NONE;
    }
    if (c->heat < HEAT_MAX)
        c->heat++;
    bool hot = c->heat > HEAT_PER_COPY;
    c->served = (hot || c->copy) && copy_serves(ks, c, key);
    if (c->served)
        return KS_COPY_SERVES;
    copy_drop(ks, c);
    if (!hot)
        return KS_COPY_NONE;
    c->heat -= HEAT_PER_COPY;
    return KS_COPY_WANTED;
}

void ks_copy_end(struct ks *ks)
{
    ks->p->copies.serving = false;
}

void ks_copy_keep(struct ks *ks, const struct key *key, const struct entry *source, void *object)
{
    struct read_copy *c = place_of(ks, key);
    CHECK(c->hash == key->hash && !c->copy);
    struct entry_spec spec = {.key = key->name,
                              .type = entry_type(source),
                              .enc_stored = entry_encoding(source),
                              .expiry_ms = entry_expiry_ms(source),
                              .pointer = object};
    /* An odd version means that this lock holder has changed the slot, for example by expiry. */
    c->version = atomic_load_explicit(&ks->shared->writes[key->slot].version, memory_order_relaxed);
    c->copy = c->version & 1 ? NULL : entry_new(&spec);
    c->source = source;
    c->slot = key->slot;
    if (c->copy)
        ks->p->copies.count++;
    else
        object_drop(ks, source, object);
}

hot_noinline struct entry *read_copy_find(struct ks *ks, const struct key *key, unsigned flags)
{
    const struct read_copies *copies = &ks->p->copies;
    CHECK(read_copy_is_likely(copies, key->hash));
    lookup_count(ks, key, copies->served_source, flags);
    return copies->served;
}

void read_copies_drop(struct ks *ks)
{
    for (unsigned i = 0; i < READ_COPIES && ks->p->copies.count > 0; i++)
        copy_drop(ks, &ks->p->copies.by_hash[i]);
}
