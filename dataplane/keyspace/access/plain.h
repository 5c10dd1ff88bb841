/* Helpers for replacing plain entries: inline strings with a short key and no TTL. Private to
 * keyspace/. */
#pragma once
#include "directory.h"
#include "ks_internal.h"
#include "numbers.h"

#define EMBSTR_MAX 44
#define INT_TEXT_MAX 20

/* Returns the encoding that Redis would use for the value. */
static inline enum obj_encoding string_encoding(struct slice value)
{
    int64_t number;
    if (value.len <= INT_TEXT_MAX && parse_i64(value, &number))
        return ENC_INT;
    return value.len <= EMBSTR_MAX ? ENC_EMBSTR : ENC_RAW;
}

struct plain_place {
    struct bucket *head, *at;
    unsigned index;
    uint64_t word;
};

/* [locked] Returns the first entry whose hash mark matches the key, or NULL if the key is absent.
 * The caller must still compare the name. */
static inline struct entry *plain_seek(uint64_t root, const struct key *key,
                                       struct plain_place *place)
{
    unsigned depth;
    place->head = place->at = index_locate(root, key->hash, &depth);
    uint64_t mark = hash_mark(key->hash, depth);
    unsigned found = bucket_marked(place->at, mark);
    while (likely_false(found == 0)) {
        place->at = bucket_next(place->at);
        if (!place->at)
            return NULL;
        found = bucket_marked(place->at, mark);
    }
    place->index = (unsigned)__builtin_ctz(found);
    place->word = bucket_word(place->at, place->index);
    return word_entry(place->word);
}

/* Returns true if e is a plain entry for name, with a key and a value below 128 bytes each. */
static inline bool entry_is_short_of(const struct entry *e, struct slice name)
{
    uint32_t key_len = e->rest[0], value_len = e->rest[1];
    bool is_short = !((entry_head(e) & HEAD_NOT_PLAIN) | ((key_len | value_len) & 128));
    return likely_true(is_short && key_len == name.len) &&
           bytes_equal(e->rest + 2, name.data, name.len);
}
