/* The keys that an lcore's clients have read, indexed by key and by client. */
#include <stdlib.h>
#include "check.h"
#include "out_of_memory.h"
#include "qsbr.h"
#include "reserve.h"
#include "session_private.h"
#include "tracking_private.h"

struct reads *reads_new(struct tracker *client)
{
    struct reads *r = must_calloc(1, sizeof(*r));
    r->client = client;
    return r;
}

void reads_drop(struct tracking *t, struct reads *r)
{
    r->client = NULL;
    r->next = t->dropped;
    t->dropped = r;
}

/* ---- keys ---- */

struct slice tracked_key_name(const struct tracked_key *k)
{
    size_t len = k->len;
    if (len < UINT8_MAX)
        return slice_from(k->name, len);
    memcpy(&len, k->name, sizeof(len));
    return slice_from(k->name + sizeof(len), len);
}

static struct key key_of_tracked(const struct tracked_key *k)
{
    return (struct key){.name = tracked_key_name(k), .hash = k->node.hash, .slot = k->slot};
}

static struct tracked_key *key_find(const struct tracking *t, const struct key *key)
{
    for (struct chain_node *n = chain_first(&t->keys, ks_fingerprint(key)); n; n = chain_next(n)) {
        struct tracked_key *k = container_from(n, struct tracked_key, node);
        if (k->slot == key->slot)
            return k;
    }
    return NULL;
}

/* Returns NULL if there is no memory. */
static struct tracked_key *key_add(struct tracking *t, const struct key *key)
{
    size_t len = key->name.len, prefix = len < UINT8_MAX ? 0 : sizeof(len);
    struct tracked_key *k = malloc(sizeof(*k) + prefix + len);
    if (!k)
        return NULL;
    *k = (struct tracked_key){.node.hash = ks_fingerprint(key),
                              .slot = key->slot,
                              .len = (uint8_t)(prefix ? UINT8_MAX : len)};
    if (prefix)
        memcpy(k->name, &len, sizeof(len));
    if (len > 0)
        memcpy(k->name + prefix, key->name.data, len);
    MUST(chain_table_add(&t->keys, &k->node));
    t->name_bytes += len;
    return k;
}

/* Frees a key that has been removed from the table. */
static void key_free(struct tracking *t, struct tracked_key *k)
{
    t->name_bytes -= tracked_key_name(k).len;
    free(k);
}

/* ---- interests ---- */

static uint64_t interest_hash(const struct tracked_key *k, const struct reads *r)
{
    return ((uintptr_t)k * 0x9e3779b97f4a7c15u ^ (uintptr_t)r) * 0xff51afd7ed558ccdu >> 16;
}

static const struct reads *hashed_reads(const struct interest *i)
{
    return i->prev ? i->reads : NULL;
}

static void interest_index(struct tracking *t, struct interest *i)
{
    i->node.hash = interest_hash(i->key, hashed_reads(i));
    MUST(chain_table_add(&t->interests, &i->node));
}

static struct interest *interest_lookup(const struct tracking *t, const struct tracked_key *k,
                                        const struct reads *hashed)
{
    for (struct chain_node *n = chain_first(&t->interests, interest_hash(k, hashed)); n;
         n = chain_next(n)) {
        struct interest *i = container_from(n, struct interest, node);
        if (i->key == k && hashed_reads(i) == hashed)
            return i;
    }
    return NULL;
}

static struct interest *interest_first(const struct tracking *t, const struct tracked_key *k)
{
    return k->has_interests ? interest_lookup(t, k, NULL) : NULL;
}

static struct interest *interest_find(const struct tracking *t, const struct tracked_key *k,
                                      const struct reads *r)
{
    struct interest *first = interest_first(t, k);
    return !first || first->reads == r ? first : interest_lookup(t, k, r);
}

static bool has_read(const struct tracking *t, const struct tracked_key *k, const struct reads *r)
{
    return k->reader == r || interest_find(t, k, r);
}

/* Returns NULL if the key has no reader left. The first interest is chosen after the others,
 * because its removal rehashes the second. */
static struct reads *any_reader(const struct tracking *t, const struct tracked_key *k)
{
    const struct interest *first = interest_first(t, k);
    return first ? (first->next ? first->next : first)->reads : k->reader;
}

static void interest_add(struct tracking *t, struct tracked_key *k, struct reads *r)
{
    tracking_count(&t->item_count, 1);
    if (!k->reader) {
        k->reader = r;
        LIST_INSERT_HEAD(&r->keys, k, reader_link);
        return;
    }
    struct interest *i = must_malloc(sizeof(*i));
    struct interest *first = interest_first(t, k);
    *i = (struct interest){.key = k, .reads = r, .prev = first, .next = first ? first->next : NULL};
    if (i->prev)
        i->prev->next = i;
    if (i->next)
        i->next->prev = i;
    interest_index(t, i);
    k->has_interests = true;
    LIST_INSERT_HEAD(&r->interests, i, client_link);
}

static void interest_remove(struct tracking *t, struct tracked_key *k, const struct reads *r)
{
    tracking_count(&t->item_count, -1);
    if (k->reader == r) {
        k->reader = NULL;
        LIST_REMOVE(k, reader_link);
        return;
    }
    struct interest *i = interest_find(t, k, r);
    CHECK(i);
    if (i->next)
        i->next->prev = i->prev;
    if (i->prev) {
        i->prev->next = i->next;
    } else if (i->next) {
        chain_table_remove(&t->interests, &i->next->node);
        interest_index(t, i->next);
    } else {
        k->has_interests = false;
    }
    chain_table_remove(&t->interests, &i->node);
    LIST_REMOVE(i, client_link);
    free(i);
}

/* ---- reading ---- */

static void trim(struct mail *mail, void *receiver);

static void trim_post(struct tracking *t)
{
    if (t->trims)
        return;
    t->trims = true;
    t->trim.run = trim;
    mail_post(&t->worker->mailbox, &t->trim);
}

/* Key names count against tracking-table-max-keys at one key per this many bytes, which bounds the
 * memory of huge names. */
#define NAME_BYTES 1024

/* Returns the number of keys by which the table exceeds its limit. */
static uint64_t over_limit(const struct tracking *t)
{
    uint64_t most = (uint64_t)t->worker->config->tracking_table_max_keys;
    uint64_t keys = ks_tracked(t->worker->ks->shared), kilobytes = t->name_bytes / NAME_BYTES;
    if (most == 0 || (keys <= most && kilobytes <= most))
        return 0;
    if (keys > most)
        return keys - most;
    return ((kilobytes - most) * t->keys.count + kilobytes - 1) / kilobytes;
}

/* Per loop iteration; about 50 us. */
#define TRIM_KEYS 256
#define TRIM_SLOTS 4096

/* Invalidates the tracked keys of lost slots, incrementally. Returns true when it has finished. */
static bool trim_slots(struct tracking *t)
{
    struct worker *w = t->worker;
    if (t->grace && !qsbr_grace_passed(t->grace))
        return false;
    qsbr_grace_free(t->grace);
    t->grace = NULL;
    if (ks_tracked(w->ks->shared) == 0)
        t->slots_left = 0;
    for (unsigned i = 0; i < TRIM_SLOTS && t->slots_left > 0; i++) {
        uint16_t slot = (uint16_t)(t->slots_left - 1);
        if (t->slot_is_lost(w, slot) && ks_track_drop_slot(w->ks, slot, TRIM_KEYS))
            return false;
        t->slots_left--;
    }
    return t->slots_left == 0;
}

/* Runs by mail, because the read that exceeds the limit may hold locks. */
static void trim(struct mail *mail, void *receiver)
{
    struct tracking *t = container_from(mail, struct tracking, trim);
    const struct worker *w = receiver;
    bool done = false;
    t->trims = false;
    if (t->trim_round != w->sessions->rounds) {
        t->trim_round = w->sessions->rounds;
        uint64_t drop = over_limit(t);
        /* Other lcores may be dropping keys at the same time. */
        for (unsigned i = 0; i < TRIM_KEYS && i < drop && over_limit(t) > 0; i++)
            (void)ks_track_drop(w->ks);
        done = trim_slots(t) && over_limit(t) == 0;
    }
    if (!done)
        trim_post(t);
}

void tracking_enforce_limit(struct worker *w)
{
    if (w->tracking && over_limit(w->tracking) > 0)
        trim_post(w->tracking);
}

void tracking_drop_slots(struct worker *w, bool (*is_lost)(const struct worker *w, uint16_t slot))
{
    struct tracking *t = w->tracking;
    t->slot_is_lost = is_lost;
    t->slots_left = ks_slots(w->ks->shared);
    qsbr_grace_free(t->grace);
    t->grace = qsbr_grace_begin();
    trim_post(t);
}

void tracking_read(struct session *s, const struct key *key)
{
    struct tracking *t = s->worker->tracking;
    struct tracker *c = tracker_find(t, s->id);
    struct tracked_key *k = key_find(t, key);
    bool is_registered = k && k->era == t->era;
    if (k && !slice_equal(tracked_key_name(k), key->name))
        k->ambiguous = true;
    if (!k && !(k = key_add(t, key))) {
        ks_untrack(s->worker->ks, key);
        session_out_of_memory(s, "a tracked key"); /* closing makes the client drop its cache */
        return;
    }
    if (!is_registered) {
        k->era = t->era;
        ks_track(s->worker->ks, key);
        if (over_limit(t) > 0)
            trim_post(t);
    }
    if (!has_read(t, k, c->reads))
        interest_add(t, k, c->reads);
}

void tracking_read_for(struct worker *w, struct session *s, const struct key *key)
{
    if (s && s->flags & SESSION_TRACKS)
        tracking_read(s, key);
    else if (!key_find(w->tracking, key))
        ks_untrack(w->ks, key);
}

/* ---- changes ---- */

struct tracked_key *tracked_key_take(struct tracking *t, const struct key *key, uint64_t spared)
{
    struct tracked_key *k = key_find(t, key);
    struct tracker *c = spared ? tracker_find(t, spared) : NULL;
    if (k)
        chain_table_remove(&t->keys, &k->node);
    if (c && k && has_read(t, k, c->reads)) {
        struct tracked_key *again;
        const struct key same = key_of_tracked(k);
        MUST(again = key_add(t, &same));
        again->ambiguous = k->ambiguous;
        again->era = k->era;
        interest_remove(t, k, c->reads);
        interest_add(t, again, c->reads);
    } else if (spared) {
        ks_untrack(t->worker->ks, key); /* the registration was kept for the NOLOOP client */
    }
    return k;
}

bool tracked_key_next(struct tracking *t, struct tracked_key *k, struct tracker **client)
{
    const struct reads *r = any_reader(t, k);
    if (!r) {
        key_free(t, k);
        return false;
    }
    *client = r->client;
    interest_remove(t, k, r);
    return true;
}

/* ---- freeing reads ---- */

/* Frees an interest. The key is freed with its last interest, unless its invalidation is being
 * delivered. */
static void interest_free(struct tracking *t, struct tracked_key *k, const struct reads *r)
{
    interest_remove(t, k, r);
    if (k->reader || k->has_interests || k == t->queue.key)
        return;
    const struct key key = key_of_tracked(k);
    chain_table_remove(&t->keys, &k->node);
    ks_untrack(t->worker->ks, &key);
    key_free(t, k);
}

void reads_free_some(struct tracking *t, uint32_t *budget)
{
    while (t->dropped && *budget > 0) {
        struct reads *r = t->dropped;
        --*budget;
        if (LIST_FIRST(&r->interests)) {
            interest_free(t, LIST_FIRST(&r->interests)->key, r);
        } else if (LIST_FIRST(&r->keys)) {
            interest_free(t, LIST_FIRST(&r->keys), r);
        } else {
            t->dropped = r->next;
            free(r);
        }
    }
}
