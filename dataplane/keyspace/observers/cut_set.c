#include "cut_set.h"
#include <stddef.h>
#include <stdlib.h>

#define ROOM_MIN 8
#define HINT_ROOM_SHIFT 56 /* the logarithm of the room is above the address */

/* 0 marks a free place; the one hash that is 0 has a flag of its own. */
struct cut_set {
    uint32_t count, room;
    bool has_zero;
    uint64_t hashes[];
};

/* Where hash stands, or the free place for it. All keys of a slot may share their high bits. */
static uint32_t place_of(const struct cut_set *set, uint64_t hash)
{
    uint32_t i = (uint32_t)hash & (set->room - 1);
    while (set->hashes[i] != 0 && set->hashes[i] != hash)
        i = (i + 1) & (set->room - 1);
    return i;
}

bool cut_set_has(const struct cut_set *set, uint64_t hash)
{
    if (!set)
        return false;
    return hash ? set->hashes[place_of(set, hash)] != 0 : set->has_zero;
}

static struct cut_set *set_new(uint32_t room)
{
    struct cut_set *set = calloc(1, sizeof(*set) + room * sizeof(set->hashes[0]));
    if (set)
        set->room = room;
    return set;
}

static bool grow(struct cut_set **at)
{
    struct cut_set *old = *at;
    struct cut_set *set = set_new(old ? 2 * old->room : ROOM_MIN);
    if (!set)
        return false;
    for (uint32_t i = 0; old && i < old->room; i++)
        if (old->hashes[i] != 0)
            set->hashes[place_of(set, old->hashes[i])] = old->hashes[i];
    if (old) {
        set->count = old->count;
        set->has_zero = old->has_zero;
    }
    free(old);
    *at = set;
    return true;
}

bool cut_set_add(struct cut_set **at, uint64_t hash)
{
    if (cut_set_has(*at, hash))
        return true;
    if ((!*at || 4 * ((*at)->count + 1) > 3 * (*at)->room) && !grow(at))
        return false;
    struct cut_set *set = *at;
    if (hash == 0) {
        set->has_zero = true;
        return true;
    }
    set->hashes[place_of(set, hash)] = hash;
    set->count++;
    return true;
}

void cut_set_free(struct cut_set *set)
{
    free(set);
}

uint64_t cut_set_hint(const struct cut_set *set)
{
    return (uintptr_t)set | (uint64_t)__builtin_ctz(set->room) << HINT_ROOM_SHIFT;
}

void cut_set_prefetch(uint64_t hint, uint64_t hash)
{
    uintptr_t set = hint & ((UINT64_C(1) << HINT_ROOM_SHIFT) - 1);
    uint64_t place = hash & ((UINT64_C(1) << (hint >> HINT_ROOM_SHIFT)) - 1);
    uintptr_t at = set + offsetof(struct cut_set, hashes) + place * sizeof(hash);
    __builtin_prefetch((const void *)set, 1);
    __builtin_prefetch((const void *)at, 1);
}
