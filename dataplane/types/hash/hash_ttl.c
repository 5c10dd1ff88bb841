#include "frozen_hooks.h"
#include "hash.h"
#include "hash_undo.h"
#include "zset.h"
#include "zset_compact.h"

struct zset *hash_ttl(const struct hash *h)
{
    return (struct zset *)(uintptr_t)container_get(h).times_at; // NOLINT(*-no-int-to-ptr)
}

static void times_set(struct hash *h, const struct zset *times)
{
    container_allocated(h)->times_at = (uintptr_t)times & ((UINT64_C(1) << 56) - 1);
}

bool hash_ttl_copy(struct hash *to, const struct hash *from, const struct pace *pace)
{
    times_set(to, zset_copy(hash_ttl(from), pace));
    return hash_has_times(to);
}

int64_t hash_time(const struct hash *h, struct slice field)
{
    double when_ms;
    if (!hash_has_times(h) || !zset_score(hash_ttl(h), field, &when_ms))
        return EXPIRY_NONE;
    return (int64_t)when_ms;
}

int64_t hash_time_first(const struct hash *h)
{
    struct zset_iter it;
    struct zset_item first;
    if (!hash_has_times(h))
        return INT64_MAX;
    if (zset_encoding(hash_ttl(h)) == ENC_LISTPACK) /* cheap enough to ask for each field */
        return (int64_t)compact_score(listpack_first(zset_body(hash_ttl(h))));
    zset_iter_init(&it, hash_ttl(h), 0, false);
    return zset_iter_next(&it, &first) ? (int64_t)first.score : INT64_MAX;
}

static void times_drop(struct hash *h)
{
    zset_free(hash_ttl(h));
    times_set(h, NULL);
}

/* Returns the hash's mark if it has frozen views, and otherwise NULL. */
static const struct frozen_mark *mark_if_frozen(const struct hash *h)
{
    struct container c = container_get(h);
    return c.form == FORM_TABLE && frozen_any(dict_mark(c.body)) ? dict_mark(c.body) : NULL;
}

static void time_remove(struct hash *h, struct slice field)
{
    struct zset *times = hash_ttl(h);
    if (times && zset_remove(times, field) && zset_count(times) == 0)
        times_drop(h);
}

void hash_delete_first(struct hash *h, uint64_t count)
{
    struct container view = container_get(h);
    view.times_at = 0; /* so that a deletion leaves the TTLs alone */
    struct zset *times = hash_ttl(h);
    struct zset_iter it;
    struct zset_item item;
    zset_iter_init(&it, times, 0, false);
    for (uint64_t i = 0; i < count; i++) {
        CHECK(zset_iter_next(&it, &item));
        if (undo_logs_any()) {
            hash_undo_field(h, item.member);
            hash_undo_time(h, item.member);
        }
        CHECK(hash_delete((struct hash *)&view, item.member));
    }
    const struct frozen_mark *mark = mark_if_frozen((struct hash *)&view);
    if (mark)
        frozen_lock(mark);
    container_body_set(h, view.body);
    if (count == zset_count(times))
        times_drop(h);
    else
        zset_remove_span(times, (struct zset_span){0, count}, NULL);
    if (mark)
        frozen_unlock(mark);
}

static bool time_set(struct hash *h, struct slice field, int64_t when_ms,
                     const struct type_limits *limits)
{
    if (when_ms == EXPIRY_NONE) {
        time_remove(h, field);
        return true;
    }
    if (!container_detach(h))
        return false;
    struct zset *times = hash_has_times(h) ? hash_ttl(h) : zset_new();
    struct zset_change change = {.score = (double)when_ms};
    if (!times)
        return false;
    bool done = zset_add(times, field, &change, limits) != ZSET_NO_MEMORY;
    if (zset_count(times) == 0) {
        zset_free(times);
        times = NULL;
    }
    times_set(h, times);
    return done;
}

bool hash_time_set(struct hash *h, struct slice field, int64_t when_ms,
                   const struct type_limits *limits)
{
    const struct frozen_mark *mark = mark_if_frozen(h);
    if (undo_logs_any())
        hash_undo_time(h, field);
    if (!mark)
        return time_set(h, field, when_ms, limits);
    frozen_element_begin(mark, field, FROZEN_UPDATE);
    bool done = time_set(h, field, when_ms, limits);
    frozen_unlock(mark);
    return done;
}

uint64_t hash_passed(const struct hash *h, int64_t now_ms)
{
    const struct zset_score_range passed = {.min = 0, .max = (double)now_ms, .max_exclusive = true};
    if (hash_time_first(h) >= now_ms)
        return 0;
    return zset_score_span(hash_ttl(h), &passed).count;
}

bool hash_field_passed(const struct hash *h, struct slice field, int64_t now_ms)
{
    int64_t when_ms = hash_time_first(h) >= now_ms ? EXPIRY_NONE : hash_time(h, field);
    return when_ms != EXPIRY_NONE && when_ms < now_ms;
}

bool hash_random_seen(const struct hash *h, int64_t now_ms, struct rng *rng, struct hash_item *item)
{
    uint64_t seen = hash_count_seen(h, now_ms);
    if (seen == 0)
        return false;
    do
        hash_random(h, rng, item);
    while (seen < hash_count(h) && hash_field_passed(h, item->field, now_ms));
    return true;
}
