#include "scrub_digest.h"
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "bigstr.h"
#include "digest_sink.h"
#include "hll.h"

#define BYTES_PER_COST 512
#define PIECE_BYTES 16384 /* longer strings are hashed incrementally */
#define HLL_COST 256
#define HLL_ENCODING_END 5 /* the header's magic and encoding */

/* A digest in progress. Each addition is seeded with the previous result, so the order and the
 * boundaries of the parts matter. */
struct chain {
    struct digest_sink sink; /* stopped: the digest has been abandoned */
    const struct scrub_hasher *hasher;
    uint64_t value;
    uint64_t sum; /* of the digests of unordered elements */
    bool has_sum;
};

static struct chain *chain_of(struct digest_sink *sink)
{
    return container_from(sink, struct chain, sink);
}

static void spend(void *chain, uint32_t cost)
{
    struct chain *c = chain;
    c->sink.stopped = c->sink.stopped || !c->hasher->pace(c->hasher->arg, cost);
}

static void add_number(struct chain *c, uint64_t number)
{
    c->value = XXH3_64bits_withSeed(&number, sizeof(number), c->value);
}

static void stream_update(struct chain *c, XXH3_state_t *state, struct slice bytes)
{
    for (size_t at = 0, len; at < bytes.len && !c->sink.stopped; at += len) {
        len = bytes.len - at < PIECE_BYTES ? bytes.len - at : PIECE_BYTES;
        XXH3_64bits_update(state, bytes.data + at, len);
        spend(c, 1 + (uint32_t)len / BYTES_PER_COST);
    }
}

/* Adds either big or bytes. The result equals that of one call to XXH3 with all the bytes. */
static void add_long(struct chain *c, const struct bigstr *big, struct slice bytes)
{
    XXH3_state_t state;
    XXH3_INITSTATE(&state);
    XXH3_64bits_reset_withSeed(&state, c->value);
    stream_update(c, &state, bytes);
    for (size_t at = 0; big && !c->sink.stopped && (bytes = bigstr_peek(big, at)).len > 0;
         at += bytes.len)
        stream_update(c, &state, bytes);
    c->value = XXH3_64bits_digest(&state);
}

static void add_bytes(struct chain *c, struct slice bytes)
{
    if (bytes.len > PIECE_BYTES) {
        add_long(c, NULL, bytes);
        return;
    }
    c->value = XXH3_64bits_withSeed(bytes.data, bytes.len, c->value);
    spend(c, 1 + (uint32_t)bytes.len / BYTES_PER_COST);
}

/* ---- strings ---- */

static bool may_be_hll(const struct entry *e)
{
    struct slice head = entry_big(e) ? bigstr_peek(entry_big(e), 0) : entry_string(e);
    return head.len > 0 && head.data[0] == 'H' && entry_string_len(e) >= HLL_HEADER_BYTES &&
           entry_string_len(e) <= HLL_SPARSE_BYTES_MAX &&
           memcmp(head.data, "HYLL", head.len < 4 ? head.len : 4) == 0;
}

/* hll-sparse-max-bytes may differ between nodes, so a HyperLogLog is hashed by its registers.
 * Returns false, with nothing added, if the string is not a valid one. */
static bool add_hll(struct chain *c, const struct entry *e)
{
    uint8_t copy[HLL_SPARSE_BYTES_MAX], registers[HLL_REGISTERS] = {0};
    const struct bigstr *big = entry_big(e);
    struct slice hll = big ? slice_from(copy, entry_string_len(e)) : entry_string(e), piece;
    for (size_t at = 0; big && (piece = bigstr_peek(big, at)).len > 0; at += piece.len)
        memcpy(copy + at, piece.data, piece.len);
    if (!hll_is_valid(hll, hll.len) || hll_is_truncated(hll) || !hll_merge(registers, hll))
        return false;
    add_bytes(c, slice_from(hll.data + HLL_ENCODING_END, HLL_HEADER_BYTES - HLL_ENCODING_END));
    add_bytes(c, slice_from(registers, sizeof(registers)));
    spend(c, HLL_COST);
    return true;
}

static void add_string(struct chain *c, const struct entry *e)
{
    if (may_be_hll(e) && add_hll(c, e))
        return;
    if (entry_big(e))
        add_long(c, entry_big(e), slice_from("", 0));
    else
        add_bytes(c, entry_string(e));
}

/* ---- aggregates ---- */

static void sink_bytes(struct digest_sink *sink, struct slice bytes)
{
    add_bytes(chain_of(sink), bytes);
}

static void sink_number(struct digest_sink *sink, uint64_t number)
{
    add_number(chain_of(sink), number);
}

static void sink_id(struct digest_sink *sink, struct xstream_id id)
{
    sink_number(sink, id.ms);
    sink_number(sink, id.seq);
}

static void sink_scored(struct digest_sink *sink, const struct frozen_item *member)
{
    uint64_t bits = 0; /* also for -0, which a listpack stores as 0 */
    if (member->score != 0)
        memcpy(&bits, &member->score, sizeof(bits));
    sink_bytes(sink, member->name);
    sink_number(sink, bits);
}

/* Each unordered element has a chain of its own, which starts from the seed. */
static void add_unordered(struct chain *c, const struct frozen_item *item, bool is_field)
{
    uint64_t outer = c->value;
    c->value = c->hasher->seed;
    add_bytes(c, item->name);
    if (is_field)
        add_bytes(c, item->value);
    if (is_field && item->expiry_ms != EXPIRY_NONE)
        add_number(c, (uint64_t)item->expiry_ms);
    c->sum += c->value;
    c->has_sum = true;
    c->value = outer;
}

static void sink_member(struct digest_sink *sink, const struct frozen_item *member)
{
    add_unordered(chain_of(sink), member, false);
}

static void sink_field(struct digest_sink *sink, const struct frozen_item *field)
{
    add_unordered(chain_of(sink), field, true);
}

static void add_aggregate(struct chain *c, const struct entry *e)
{
    const struct pace pace = {spend, c};
    c->sink = (struct digest_sink){.bytes = sink_bytes,
                                   .number = sink_number,
                                   .id = sink_id,
                                   .scored = sink_scored,
                                   .member = sink_member,
                                   .field = sink_field,
                                   .pace = &pace,
                                   .with_state = true,
                                   .horizon_ms = c->hasher->horizon_ms};
    object_type(entry_type(e))->digest(entry_object(e), &c->sink);
    c->sink.pace = NULL;
    if (c->has_sum)
        add_number(c, c->sum);
}

/* ---- keys ---- */

static void add_value(struct chain *c, const struct entry *e)
{
    if (entry_type(e) == OBJ_STRING)
        add_string(c, e);
    else
        add_aggregate(c, e);
}

uint64_t scrub_seed_derive(uint64_t seed, uint64_t number)
{
    /* Seeding with `seed` would give the state of a chain that starts with these 8 bytes. */
    const uint64_t words[] = {seed, number};
    return number == 0 ? seed : XXH3_64bits(words, sizeof(words));
}

uint32_t scrub_entry_cost(const struct entry *e)
{
    enum obj_type type = entry_type(e);
    uint64_t cost = 1 + entry_key(e).len / BYTES_PER_COST;
    if (type == OBJ_STRING)
        cost += entry_string_len(e) / BYTES_PER_COST + (may_be_hll(e) ? HLL_COST : 0);
    else
        cost += object_count(type, entry_object(e)) + object_expanded_bytes(type, entry_object(e)) /
                                                          object_type(type)->digest_bytes_per_cost;
    return cost < UINT32_MAX ? (uint32_t)cost : UINT32_MAX;
}

struct scrub_key_state scrub_key_state(const struct scrub_hasher *h, const struct entry *e)
{
    if (!e)
        return (struct scrub_key_state){.exists = false};
    struct chain c = {.hasher = h, .value = h->seed};
    add_value(&c, e);
    return (struct scrub_key_state){true, (uint8_t)entry_type(e), entry_expiry_ms(e), c.value};
}

uint64_t scrub_key_digest(const struct scrub_hasher *h, const struct entry *e)
{
    struct chain c = {.hasher = h, .value = h->seed};
    add_value(&c, e);
    add_bytes(&c, entry_key(e));
    add_number(&c, entry_type(e));
    add_number(&c, (uint64_t)entry_expiry_ms(e));
    return c.value;
}

uint64_t scrub_bytes_digest(const struct scrub_hasher *h, struct slice bytes)
{
    struct chain c = {.hasher = h, .value = h->seed};
    add_bytes(&c, bytes);
    return c.value;
}
