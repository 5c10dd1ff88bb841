/* Seeded 64-bit digests of a value's content, which do not depend on its encoding.
 *
 * Unlike DEBUG DIGEST, they include the expiry times of hash fields and the consumer groups of
 * streams, and use XXH3. They omit the access times and statistics that each node keeps for itself.
 *
 * Owner: an lcore that has a claim on the key. No clock is read, so expired parts count. */
#pragma once
#include "entry.h"
#include "scrub_wire.h"

struct scrub_hasher {
    uint64_t seed;
    /* Called after each element, and may yield. If it returns false, the digest is abandoned and
     * its result is meaningless. */
    bool (*pace)(void *arg, uint32_t cost);
    void *arg;
    /* Each node expires the records of XADD IDMP by its own clock, so only the ones that outlive
     * this time count. */
    int64_t horizon_ms;
};

/* Returns an independent seed for each number, and the seed itself for 0. Never derive seeds by
 * arithmetic: XXH3 XORs its seed into a short input, so similar seeds cancel similar inputs. */
uint64_t scrub_seed_derive(uint64_t seed, uint64_t number);
/* Returns the work of a digest, in units of about 100 ns. Takes constant time. */
uint32_t scrub_entry_cost(const struct entry *e);
/* e is NULL for a missing key. */
struct scrub_key_state scrub_key_state(const struct scrub_hasher *h, const struct entry *e);
/* Returns a key's term in the sum that is its slot's digest. */
uint64_t scrub_key_digest(const struct scrub_hasher *h, const struct entry *e);
uint64_t scrub_bytes_digest(const struct scrub_hasher *h, struct slice bytes);
