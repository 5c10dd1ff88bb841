#include "ks_internal.h"

#define QUICK_TRIES 3 /* for each slot; a sparser bitmap is counted instead */

/* Picks by rank in a copy of the bitmap, which other lcores may be changing. */
static unsigned sparse_pick(struct rng *rng, const _Atomic(uint64_t) *map, struct slot_span in,
                            uint16_t *slots, unsigned wanted)
{
    uint64_t words[BITMAP_WORDS];
    uint16_t before[BITMAP_WORDS];
    uint32_t count = 0, length = (in.end - in.first) / 64;
    for (unsigned i = 0; i < length; i++) {
        words[i] = map_word(map, in.first / 64 + i);
        before[i] = (uint16_t)count;
        count += (uint32_t)__builtin_popcountll(words[i]);
    }
    if (count == 0)
        return 0;
    for (unsigned n = 0; n < wanted; n++) {
        uint32_t nth = (uint32_t)rng_below(rng, count), at = 0;
        for (uint32_t left = length; left > 1; left -= left / 2)
            at += (uint32_t)(before[at + left / 2] <= nth) * (left / 2);
        uint64_t word = words[at];
        for (nth -= before[at]; nth > 0; nth--)
            word &= word - 1;
        slots[n] = (uint16_t)(in.first + at * 64 + (unsigned)__builtin_ctzll(word));
    }
    return wanted;
}

unsigned slots_pick(struct ks *ks, _Atomic(uint64_t) *map, struct slot_span in, uint16_t *slots,
                    unsigned wanted)
{
    struct rng *rng = &ks->p->rng;
    unsigned n = 0;
    for (unsigned tries = 0; n < wanted && tries < QUICK_TRIES * (n + 2); tries++) {
        slots[n] = (uint16_t)(in.first + rng_below(rng, in.end - in.first));
        n += bitmap_has(map, slots[n]);
    }
    return n == wanted ? n : n + sparse_pick(rng, map, in, slots + n, wanted - n);
}

bool slot_pick(struct ks *ks, _Atomic(uint64_t) *map, struct slot_span in, uint16_t *slot)
{
    return slots_pick(ks, map, in, slot, 1) == 1;
}
