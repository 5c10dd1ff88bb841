#include "bigstr_tree.h"
#include "embedded.h"
#include "hot.h"
#include "ks_access.h"
#include "plain.h"
#include "reserve.h"
#include "value_keeper.h"

#define CREDITED_CHUNKS_MAX 128 /* of one string, so that freeing stays incremental */

static struct entry *entry_make(struct ks *ks, struct entry_spec *spec)
{
    if (!stock_promise(&ks->p->stock))
        return NULL;
    spec->clock = entry_clock_new(ks_now(ks));
    struct entry *e = entry_new(spec);
    if (!e)
        stock_release(&ks->p->stock);
    return e;
}

static struct entry *string_make_small(struct ks *ks, const struct key *key, struct slice value,
                                       int64_t expiry_ms, enum obj_encoding enc)
{
    if (likely_true(expiry_ms == EXPIRY_NONE && entry_is_short(key->name, value))) {
        if (!stock_promise(&ks->p->stock))
            return NULL;
        struct entry *e = entry_new_short(key->name, value, enc, entry_clock_new(ks_now(ks)));
        if (likely_false(!e))
            stock_release(&ks->p->stock);
        return e;
    }
    struct entry_spec spec = {.key = key->name,
                              .type = OBJ_STRING,
                              .enc_stored = enc,
                              .expiry_ms = expiry_ms,
                              .value = value};
    return entry_make(ks, &spec);
}

static struct entry *string_make(struct ks *ks, const struct key *key, struct slice value,
                                 int64_t expiry_ms, enum obj_encoding enc)
{
    if (likely_true(value.len <= ENTRY_EMBED_MAX))
        return string_make_small(ks, key, value, expiry_ms, enc);
    struct bigstr *big = bigstr_new(value);
    struct entry *e = big ? ks_entry_big(ks, key, big, expiry_ms) : NULL;
    if (big && !e)
        bigstr_put(big);
    return e;
}

hot_flatten struct entry *ks_entry_string_small(struct ks *ks, const struct key *key,
                                                struct slice value, int64_t expiry_ms)
{
    CHECK_DEBUG(value.len <= ENTRY_EMBED_MAX);
    return string_make_small(ks, key, value, expiry_ms, string_encoding(value));
}

struct entry *ks_entry_string(struct ks *ks, const struct key *key, struct slice value,
                              int64_t expiry_ms)
{
    return string_make(ks, key, value, expiry_ms, string_encoding(value));
}

struct entry *ks_entry_string_raw(struct ks *ks, const struct key *key, struct slice value,
                                  int64_t expiry_ms)
{
    return string_make(ks, key, value, expiry_ms, ENC_RAW);
}

struct entry *ks_entry_string_as(struct ks *ks, const struct key *key, struct slice value,
                                 int64_t expiry_ms, enum obj_encoding enc)
{
    CHECK(enc == ENC_INT || enc == ENC_EMBSTR || enc == ENC_RAW);
    return string_make(ks, key, value, expiry_ms, enc);
}

/* Lets the lcore free as many chunks as it has created. Otherwise large strings can be replaced
 * faster than they are freed, and each new one faults in fresh pages. A deletion earns no such
 * budget, because one command can delete any number of chunks. */
static void chunks_credit(struct ks *ks, const struct bigstr *big)
{
    size_t chunks = bigstr_is_shared(big) ? 0 : big->fresh_bytes / BIGSTR_CHUNK;
    if (chunks > CREDITED_CHUNKS_MAX)
        chunks = CREDITED_CHUNKS_MAX;
    ks->p->retire.due += (uint32_t)chunks * PART_FREE_COST;
}

struct entry *ks_entry_big(struct ks *ks, const struct key *key, struct bigstr *big,
                           int64_t expiry_ms)
{
    struct entry_spec spec = {.key = key->name,
                              .type = OBJ_STRING,
                              .enc_stored = ENC_STORED_BIG,
                              .expiry_ms = expiry_ms,
                              .pointer = big};
    chunks_credit(ks, big);
    return entry_make(ks, &spec);
}

struct entry *ks_entry_object(struct ks *ks, const struct key *key, enum obj_type type,
                              enum obj_encoding enc, void *object, int64_t expiry_ms)
{
    CHECK(type != OBJ_STRING && ks->shared->ops[type]);
    struct entry_spec spec = {.key = key->name,
                              .type = type,
                              .enc_stored = enc,
                              .expiry_ms = expiry_ms,
                              .pointer = object};
    return entry_make(ks, &spec);
}

static struct entry_spec embedding_spec(const struct key *key, const struct embedding *value,
                                        int64_t expiry_ms)
{
    return (struct entry_spec){.key = key->name,
                               .type = value->type,
                               .enc_stored = value->encoding,
                               .expiry_ms = expiry_ms,
                               .value = value->block,
                               .pointer = value->outside};
}

struct entry *ks_entry_embedded(struct ks *ks, const struct key *key, const struct embedding *value,
                                int64_t expiry_ms)
{
    if (!stock_promise(&ks->p->stock))
        return NULL;
    struct entry_spec spec = embedding_spec(key, value, expiry_ms);
    spec.clock = entry_clock_new(ks_now(ks));
    struct entry *e = entry_new_embedded(&spec, value->form, value->spare_bytes);
    if (!e)
        stock_release(&ks->p->stock);
    return e;
}

void *ks_embed(struct ks *ks, const struct key *key, const struct embedding *value)
{
    bool begun = section_begin(ks, key->slot);
    struct place place;
    struct entry *old = index_find(section_root(ks, key->slot), key->hash, key->name, &place);
    CHECK(old && entry_encoding(old) == value->encoding);
    struct entry_spec spec = embedding_spec(key, value, entry_expiry_ms(old));
    spec.clock = entry_head(old) >> HEAD_CLOCK_SHIFT;
    struct entry *e = entry_new_embedded(&spec, value->form, value->spare_bytes);
    if (e) {
        ks_used_add(ks, (int64_t)entry_mem_bytes(e));
        if (likely_false(s3fifo_is_on(ks->shared)))
            s3fifo_resized(ks, (int64_t)entry_alloc_bytes(e) - (int64_t)entry_alloc_bytes(old) -
                                   entry_object_bytes(old));
        index_replace(&place, key->hash, e);
        ks->p->found.entry = NULL;
        if (!ks_value_is_kept(old))
            retire_item(ks, RETIRE_ENTRY_VALUE, (uint64_t)(uintptr_t)old, 0,
                        entry_mem_bytes(old) + (size_t)entry_object_bytes(old));
    }
    section_end(ks, key->slot, begun);
    return e ? entry_object(e) : NULL;
}

void ks_entry_discard(struct ks *ks, struct entry *e)
{
    stock_release(&ks->p->stock);
    if (entry_big(e)) /* may be much: in pieces, with what was deleted */
        retire_item(ks, RETIRE_ENTRY_VALUE, (uint64_t)(uintptr_t)e, 0, 0);
    else
        entry_free(e);
}

/* What lies outside of it: a large string, or the object of an aggregate. */
static void *entry_value(const struct entry *e)
{
    return entry_type(e) == OBJ_STRING ? (void *)entry_big(e) : entry_object(e);
}

/* As e with that head, and with value if that lies outside. */
static struct entry *entry_after(struct ks *ks, const struct entry *e, uint32_t head,
                                 int64_t expiry_ms, void *value)
{
    struct entry_spec spec = {.key = entry_key(e),
                              .type = entry_type(e),
                              .enc_stored = head_enc(head),
                              .expiry_ms = expiry_ms,
                              .clock = head >> HEAD_CLOCK_SHIFT,
                              .pointer = value};
    if (head_is_inline(head))
        spec.value = entry_string(e);
    struct entry *copy = entry_new(&spec);
    if (!copy)
        stock_release(&ks->p->stock);
    return copy;
}

struct entry *entry_with_expiry(struct ks *ks, const struct entry *e, int64_t expiry_ms)
{
    if (!stock_promise(&ks->p->stock))
        return NULL;
    return entry_after(ks, e, entry_head(e), expiry_ms, entry_value(e));
}

struct entry *ks_entry_again(struct ks *ks, const struct entry *old, uint32_t state, void *object)
{
    struct bigstr *big = entry_big(old);
    void *value = big ? bigstr_get(big) : object;
    struct entry *e = NULL;
    MUST(stock_promise(&ks->p->stock) &&
         (e = entry_after(ks, old, state, entry_expiry_ms(old), value)));
    return e;
}
