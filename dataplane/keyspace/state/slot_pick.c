#include "ks_internal.h"

#define QUICK_TRIES 4

bool slot_pick(struct ks *ks, _Atomic(uint64_t) *map, struct slot_span in, uint16_t *slot)
{
    struct rng *rng = &ks->p->rng;
    for (unsigned i = 0; i < QUICK_TRIES; i++) {
        *slot = (uint16_t)(in.first + rng_below(rng, in.end - in.first));
        if (bitmap_has(map, *slot))
            return true;
    }
    uint32_t count = map_count(map, in);
    if (count == 0)
        return false;
    uint64_t nth = rng_below(rng, count), last_word = 0;
    unsigned last = 0;
    for (unsigned i = in.first / 64; i < in.end / 64; i++) {
        uint64_t word = map_word(map, i);
        uint32_t here = (uint32_t)__builtin_popcountll(word);
        if (nth >= here) {
            nth -= here;
            if (word) {
                last_word = word;
                last = i;
            }
            continue;
        }
        for (; nth > 0; nth--)
            word &= word - 1;
        *slot = (uint16_t)(i * 64 + (unsigned)__builtin_ctzll(word));
        return true;
    }
    /* Another lcore has emptied slots since the count. Any remaining one will do. */
    if (last_word)
        *slot = (uint16_t)(last * 64 + (unsigned)__builtin_ctzll(last_word));
    return last_word != 0;
}
