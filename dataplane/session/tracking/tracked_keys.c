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

static struct tracked_key *key_find(const struct tracking *t, const struct key *key)
{
    for (struct chain_node *n = chain_first(&t->keys, key->hash); n; n = chain_next(n)) {
        struct tracked_key *k = container_from(n, struct tracked_key, node);
        if (k->slot == key->slot && slice_equal(slice_from(k->name, k->len), key->name))
            return k;
    }
    return NULL;
}

/* Returns NULL if there is no memory. */
static struct tracked_key *key_add(struct tracking *t, const struct key *key)
{
    size_t bytes = offsetof(struct tracked_key, name) + key->name.len;
    struct tracked_key *k = malloc(bytes > sizeof(*k) ? bytes : sizeof(*k));
    if (!k)
        return NULL;
    k->node.hash = key->hash;
    k->reader = NULL;
    LIST_INIT(&k->interests);
    k->slot = key->slot;
    k->len = key->name.len & ((UINT64_C(1) << 48) - 1);
    if (k->len > 0)
        memcpy(k->name, key->name.data, k->len);
    MUST(chain_table_add(&t->keys, &k->node));
    t->name_bytes += k->len;
    return k;
}

/* Frees a key that has been removed from the table. */
static void key_free(struct tracking *t, struct tracked_key *k)
{
    t->name_bytes -= k->len;
    free(k);
}

/* ---- interests ---- */

static uint64_t interest_hash(const struct tracked_key *k, const struct reads *r)
{
    return ((uintptr_t)k * 0x9e3779b97f4a7c15u ^ (uintptr_t)r) * 0xff51afd7ed558ccdu >> 16;
}

static struct interest *interest_find(const struct tracking *t, const struct tracked_key *k,
                                      const struct reads *r)
{
    for (struct chain_node *n = chain_first(&t->interests, interest_hash(k, r)); n;
         n = chain_next(n)) {
        struct interest *i = container_from(n, struct interest, node);
        if (i->key == k && i->reads == r)
            return i;
    }
    return NULL;
}

static bool has_read(const struct tracking *t, const struct tracked_key *k, const struct reads *r)
{
    return k->reader == r || (!LIST_EMPTY(&k->interests) && interest_find(t, k, r));
}

/* Returns NULL if the key has no reader left. */
static struct reads *any_reader(const struct tracked_key *k)
{
    return LIST_EMPTY(&k->interests) ? k->reader : LIST_FIRST(&k->interests)->reads;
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
    *i = (struct interest){.key = k, .reads = r};
    i->node.hash = interest_hash(k, r);
    MUST(chain_table_add(&t->interests, &i->node));
    LIST_INSERT_HEAD(&k->interests, i, key_link);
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
    chain_table_remove(&t->interests, &i->node);
    LIST_REMOVE(i, key_link);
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
        MUST(again = key_add(t, key));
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
    const struct reads *r = any_reader(k);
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
    if (any_reader(k) || k == t->queue.key)
        return;
    const struct key key = {slice_from(k->name, k->len), k->node.hash, k->slot};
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
