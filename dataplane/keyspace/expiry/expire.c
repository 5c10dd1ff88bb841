#include "expire.h"

bool key_expire(struct ks *ks, const struct key *key)
{
    struct place place;
    struct entry *e = index_find(section_root(ks, key->slot), key->hash, key->name, &place);
    return e && entry_expired(e, ks_now(ks)) && entry_drop(ks, key, &place, DROP_EXPIRED);
}

static void chain_expire(struct ks *ks, const struct bucket *b, uint16_t slot)
{
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (!(word & WORD_VOLATILE) || !entry_expired(word_entry(word), ks_now(ks)))
                continue;
            struct key key = key_of_entry(word_entry(word), slot);
            if (!section_try(ks, slot))
                continue;
            (void)key_expire(ks, &key);
            ks_unlock(ks, slot);
        }
    }
}

static void chain_hide(struct ks *ks, const struct bucket *b, uint16_t slot)
{
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (!word_is_entry(word) || !entry_expired(word_entry(word), ks_now(ks)))
                continue;
            struct key key = key_of_entry(word_entry(word), slot);
            ks->on_hidden(ks->hook_arg, &key);
        }
    }
}

void chain_tidy(struct ks *ks, const struct bucket *b, uint16_t slot)
{
    if (ks_deletes_expired(ks) && !ks->p->many && ks->p->held == NO_SLOT)
        chain_expire(ks, b, slot);
    if (ks->on_hidden && (ks->p->many || ks->p->held == NO_SLOT)) /* not for background walks */
        chain_hide(ks, b, slot);
}
