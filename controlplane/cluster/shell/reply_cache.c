#include "reply_cache.h"
#include "clock.h"
#include "cluster_shell_private.h"

#define PAUSE_FACTOR 3
#define PAUSE_MAX_US 20000 /* the measured time includes any preemption */
#define SWEEP_US 10000000
#define VARIANTS (REPLY_CACHE_ENTRIES / REPLY_CACHE_COMMANDS)

/* The commands that have a fingerprint come first. */
static const char *const commands[REPLY_CACHE_COMMANDS] = {
    [CLUSTER_LISTING_SLOTS] = "slots",
    [CLUSTER_LISTING_SHARDS] = "shards",
    [CLUSTER_LISTING_NODES] = "nodes",
    "info",
    "links",
};

static void text_set_current(struct reply_cache_entry *e, bool current)
{
    if (e->text != NULL)
        atomic_store_explicit(&e->text->current, current, memory_order_relaxed);
}

void reply_cache_expire(struct reply_cache *cache)
{
    for (unsigned i = 0; cache->any_current && i < REPLY_CACHE_ENTRIES; i++)
        text_set_current(&cache->entries[i], false);
    cache->any_current = false;
}

static void text_drop(struct reply_cache_entry *e)
{
    text_set_current(e, false);
    admin_text_put(e->text);
    e->text = NULL;
}

static void text_build(struct cluster_shell *s, struct reply_cache_entry *e)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_ADMIN,
                                  .admin = {.id = REPLY_CACHE_REQUEST,
                                            .argv = e->first->words,
                                            .argc = 1,
                                            .resp3 = e->first->resp3,
                                            .family = e->first->family}};
    text_drop(e);
    cluster_shell_step(s, &event);
    CHECK(s->reply_cache.built != NULL);
    e->text = s->reply_cache.built;
    s->reply_cache.built = NULL;
}

/* Gives the entry a text for its waiting requests. Returns true if later ones may use it too. */
static bool text_refresh(struct cluster_shell *s, struct reply_cache_entry *e, unsigned command)
{
    if (command > CLUSTER_LISTING_NODES) {
        text_build(s, e);
        return false;
    }
    const enum cluster_listing listing = (enum cluster_listing)command;
    const struct cluster_fingerprint before = cluster_fingerprint(s->cluster, listing);
    if (e->text != NULL && cluster_fingerprint_equal(before, e->fingerprint))
        return true;
    text_build(s, e);
    /* Like any step, that one may have changed the state, before or after it built the text. */
    e->fingerprint = cluster_fingerprint(s->cluster, listing);
    return cluster_fingerprint_equal(before, e->fingerprint) && e->text->data[0] != '-';
}

static void answer(struct reply_cache_entry *e, struct admin_request *request)
{
    e->used = true;
    request->shared = admin_text_get(e->text);
    admin_request_answer(request);
}

static void serve_next_entry(struct cluster_shell *s)
{
    struct reply_cache *cache = &s->reply_cache;
    do
        cache->turn = (cache->turn + 1) % REPLY_CACHE_ENTRIES;
    while (cache->entries[cache->turn].first == NULL);
    struct reply_cache_entry *e = &cache->entries[cache->turn];

    uint64_t start_us = clock_now_us();
    bool keep = text_refresh(s, e, cache->turn / VARIANTS);
    uint64_t end_us = clock_now_us(), pause_us = PAUSE_FACTOR * (end_us - start_us);
    cache->pause_until_us = end_us + (pause_us < PAUSE_MAX_US ? pause_us : PAUSE_MAX_US);

    text_set_current(e, keep);
    cache->any_current |= keep;
    for (struct admin_request *request; (request = e->first) != NULL;) {
        e->first = request->next;
        answer(e, request);
    }
    cache->waiting_entries--;
    if (!keep)
        text_drop(e);
}

bool reply_cache_serve(struct cluster_shell *s, struct admin_request *request)
{
    struct reply_cache *cache = &s->reply_cache;
    unsigned command = 0;
    if (request->word_count != 1)
        return false;
    while (!slice_equal_word(request->words[0], commands[command]))
        if (++command == REPLY_CACHE_COMMANDS)
            return false;
    CHECK(request->family < CLUSTER_ASKERS);
    struct reply_cache_entry *e =
        &cache->entries[command * VARIANTS + request->family * 2u + request->resp3];
    if (e->text != NULL && atomic_load_explicit(&e->text->current, memory_order_relaxed)) {
        answer(e, request);
        return true;
    }
    request->next = NULL;
    cache->waiting_entries += e->first == NULL;
    *(e->first != NULL ? &e->last->next : &e->first) = request;
    e->last = request;
    return true;
}

void reply_cache_round(struct cluster_shell *s, uint64_t now_us)
{
    struct reply_cache *cache = &s->reply_cache;
    if (now_us >= reply_cache_next_us(cache))
        serve_next_entry(s);
    if (now_us < cache->sweep_us)
        return;
    cache->sweep_us = now_us + SWEEP_US;
    for (unsigned i = 0; i < REPLY_CACHE_ENTRIES; i++) {
        if (!cache->entries[i].used)
            text_drop(&cache->entries[i]);
        cache->entries[i].used = false;
    }
}

uint64_t reply_cache_next_us(const struct reply_cache *cache)
{
    return cache->waiting_entries > 0 ? cache->pause_until_us : UINT64_MAX;
}

void reply_cache_clear(struct reply_cache *cache)
{
    for (unsigned i = 0; i < REPLY_CACHE_ENTRIES; i++) {
        struct reply_cache_entry *e = &cache->entries[i];
        text_drop(e);
        for (struct admin_request *request; (request = e->first) != NULL;) {
            e->first = request->next;
            admin_request_free(request);
        }
    }
    cache->waiting_entries = 0;
}
