/* The expiry times of a dict. Each group of slots has an exact summary of its own times and of its
 * subtree's. The parent of group g is g / GROUP_FANOUT, so the tree grows with the directory, and a
 * change of times never allocates. */
#include "dict_private.h"

#define GROUP_END (UINT32_MAX / GROUP_SLOTS)
#define GROUP_READ_STEPS 4

static uint32_t group_count(const struct dict *d)
{
    return (d->slots + GROUP_SLOTS - 1) / GROUP_SLOTS;
}

static uint32_t first_child(uint32_t group)
{
    return group ? group * GROUP_FANOUT : 1;
}

static inline const struct dict_times *subtree_of(const struct dict *d, uint32_t group)
{
    if (group == 0)
        return &d->times;
    return first_child(group) < group_count(d) ? subtree_at(d, group) : group_at(d, group);
}

static inline void times_add(struct dict_times *to, struct dict_times more)
{
    to->first_ms = more.first_ms < to->first_ms ? more.first_ms : to->first_ms;
    to->last_ms = more.last_ms > to->last_ms ? more.last_ms : to->last_ms;
    to->count += more.count;
}

static inline struct dict_times times_of(int64_t expiry_ms)
{
    return (struct dict_times){expiry_ms & INT64_MAX, expiry_ms, expiry_ms != DICT_EXPIRY_NONE};
}

static bool times_equal(struct dict_times a, struct dict_times b)
{
    return a.first_ms == b.first_ms && a.last_ms == b.last_ms && a.count == b.count;
}

/* Replaces a part of a summary. Returns false if the summary must be computed again, because the
 * part may have been its only earliest or latest time. */
static inline bool times_replace(struct dict_times *all, struct dict_times old,
                                 struct dict_times new)
{
    if ((old.first_ms == all->first_ms && new.first_ms > old.first_ms) ||
        (old.last_ms == all->last_ms && new.last_ms < old.last_ms))
        return false;
    all->count -= old.count;
    times_add(all, new);
    return true;
}

/* Summarises the times before until_ms in the group's buckets. */
static hot_inline struct dict_times own_read(const struct dict *d, uint32_t group, int64_t until_ms)
{
    const uint64_t *slots = slot_at(d, group * GROUP_SLOTS);
    struct dict_times times = DICT_NO_TIMES;
    for (unsigned s = 0; s < GROUP_SLOTS; s++) {
        if (slots[s] & BUCKET_TIMED) {
            __builtin_prefetch(bucket_times(slots[s]));
            __builtin_prefetch(bucket_times(slots[s]) + bucket_count(slots[s]));
        }
    }
    for (unsigned s = 0; s < GROUP_SLOTS; s++) {
        for (unsigned i = 0; slots[s] & BUCKET_TIMED && i < bucket_count(slots[s]); i++) {
            int64_t expiry_ms = bucket_expiry_ms(slots[s], i);
            times_add(&times, times_of(expiry_ms < until_ms ? expiry_ms : DICT_EXPIRY_NONE));
        }
    }
    return times;
}

static struct dict_times subtree_read(const struct dict *d, uint32_t group)
{
    struct dict_times times = *group_at(d, group);
    for (uint32_t g = first_child(group); g < (group + 1) * GROUP_FANOUT && g < group_count(d); g++)
        times_add(&times, *subtree_of(d, g));
    return times;
}

static void own_set(struct dict *d, uint32_t group, struct dict_times new)
{
    struct dict_times old = *group_at(d, group);
    *group_at(d, group) = new;
    if (first_child(group) >= group_count(d))
        group /= GROUP_FANOUT; /* a leaf has no second summary */
    for (; !times_equal(old, new); group /= GROUP_FANOUT) {
        struct dict_times *subtree = group ? subtree_at(d, group) : &d->times, before = *subtree;
        if (!times_replace(subtree, old, new))
            *subtree = subtree_read(d, group);
        old = before;
        new = *subtree;
        if (group == 0)
            break;
    }
}

void dict_times_refresh(struct dict *d, uint32_t slot)
{
    own_set(d, slot / GROUP_SLOTS, own_read(d, slot / GROUP_SLOTS, INT64_MAX));
}

void dict_times_change(struct dict *d, uint32_t slot, int64_t old_ms, int64_t new_ms)
{
    struct dict_times own = *group_at(d, slot / GROUP_SLOTS), old = times_of(old_ms);
    if (own.first_ms == own.last_ms && own.count > 1) /* another element has the same time */
        old = (struct dict_times){INT64_MAX, DICT_EXPIRY_NONE, old.count};
    if (times_replace(&own, old, times_of(new_ms)))
        own_set(d, slot / GROUP_SLOTS, own);
    else
        dict_times_refresh(d, slot);
}

const struct dict_times *dict_times(const struct dict *d)
{
    return &d->times;
}

/* Returns the next group in preorder, with or without the group's descendants, or GROUP_END. */
static uint32_t group_next(const struct dict *d, uint32_t group, bool descend)
{
    if (descend && first_child(group) < group_count(d))
        return first_child(group);
    while (group > 0 && (group % GROUP_FANOUT == GROUP_FANOUT - 1 || group + 1 == group_count(d)))
        group /= GROUP_FANOUT;
    return group > 0 ? group + 1 : GROUP_END;
}

bool dict_iter_next_due(struct dict_iter *it, int64_t now_ms, struct dict_item *item)
{
    const struct dict *d = it->dict;
    for (;;) {
        while (it->left > 0) {
            if (dict_is_due(bucket_expiry_ms(it->bucket, --it->left), now_ms)) {
                bucket_read(it->bucket, it->left, item);
                return true;
            }
        }
        if (it->next_slot % GROUP_SLOTS == 0) {
            uint32_t g = it->next_slot ? group_next(d, it->next_slot / GROUP_SLOTS - 1, true) : 0;
            while (g != GROUP_END && group_at(d, g)->first_ms >= now_ms)
                g = group_next(d, g, subtree_of(d, g)->first_ms < now_ms);
            if (g == GROUP_END)
                return false;
            it->next_slot = g * GROUP_SLOTS;
            for (const uint64_t *s = slot_at(d, it->next_slot), *end = s + GROUP_SLOTS; s < end;
                 s++)
                if (*s & BUCKET_TIMED)
                    __builtin_prefetch(bucket_times(*s));
        }
        it->bucket = *slot_at(d, it->next_slot++);
        it->left = it->bucket & BUCKET_TIMED ? bucket_count(it->bucket) : 0;
    }
}

uint64_t dict_count_due(const struct dict *d, int64_t now_ms, uint64_t steps_max,
                        const struct pace *pace)
{
    uint64_t count = 0, steps = 0;
    for (uint32_t g = 0; g != GROUP_END;) {
        const struct dict_times *subtree = subtree_of(d, g);
        bool mixed = subtree->first_ms < now_ms && subtree->last_ms >= now_ms;
        const struct dict_times *times = mixed ? group_at(d, g) : subtree;
        uint32_t cost = mixed;
        if (times->last_ms < now_ms) {
            count += times->count;
        } else if (times->first_ms < now_ms) {
            count += own_read(d, g, now_ms).count;
            cost += GROUP_READ_STEPS;
        }
        if ((steps += cost) > steps_max)
            return UINT64_MAX;
        pace_step(pace, cost);
        g = group_next(d, g, mixed);
    }
    return count;
}

void dict_times_validate(const struct dict *d)
{
    for (uint32_t g = 0; g < group_count(d); g++) {
        CHECK(times_equal(*group_at(d, g), own_read(d, g, INT64_MAX)));
        CHECK(times_equal(*subtree_of(d, g), subtree_read(d, g)));
    }
}
