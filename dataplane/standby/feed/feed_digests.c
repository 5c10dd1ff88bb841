/* The digests by which a reconciliation finds the keys that differ. */
#include <stdlib.h>
#include "feed_link.h"
#include "functions.h"
#include "scrub_digest.h"

#define PACE_COST 256
/* Digests are odd, which leaves these values for the cells of a set. */
enum { CELL_EMPTY = 0, CELL_TAKEN = 2 };
/* Random digests never come near it. It bounds the work for those of a faulty peer. */
#define PROBES_MAX 1024

struct pacer {
    struct export *export; /* NULL: it never yields */
    uint64_t cost;
};

static bool digest_pace(void *arg, uint32_t cost)
{
    struct pacer *p = arg;
    if (!p->export || (p->cost += cost) < PACE_COST)
        return true;
    p->cost = 0;
    export_pace(p->export);
    return !p->export->failed;
}

/* PRUNE finds a key by its digest, so that must not cover what a standby changes by itself: the
 * records of XADD IDMP. */
uint64_t feed_key_digest(struct feed_link *l, const struct entry *e, unsigned database,
                         bool may_yield)
{
    struct pacer pacer = {.export = may_yield ? &l->export : NULL};
    const struct scrub_hasher hasher = {.seed = scrub_seed_derive(l->seed, database),
                                        .pace = digest_pace,
                                        .arg = &pacer,
                                        .horizon_ms = INT64_MAX / 2};
    if (scrub_entry_cost(e) > FEED_KEY_COST_MAX)
        return scrub_bytes_digest(&hasher, entry_key(e)) | 1;
    return scrub_key_digest(&hasher, e) | 1;
}

uint64_t feed_functions_digest(const struct functions_used *used)
{
    const struct scrub_hasher hasher = {.pace = digest_pace, .arg = &(struct pacer){0}};
    uint64_t sum = 0;
    for (uint32_t i = 0; i < used->count; i++)
        sum += scrub_bytes_digest(&hasher,
                                  slice_from(used->libraries[i]->code, used->libraries[i]->len));
    return sum >> 1 | 1;
}

/* Returns the digest's cell or the empty one where it belongs, or NULL. */
static uint64_t *cell_find(const struct digest_set *set, uint64_t digest)
{
    for (size_t probe = 0; probe < PROBES_MAX && probe < set->size; probe++) {
        uint64_t *cell = &set->cells[((digest >> 1) + probe) % set->size];
        if (*cell == digest || *cell == CELL_EMPTY)
            return cell;
    }
    return NULL;
}

void digest_set_fill(struct feed_link *l, struct digest_set *set, struct slice words)
{
    size_t count = words.len / sizeof(uint64_t);
    set->cells = calloc(2 * count + 1, sizeof(*set->cells));
    set->size = set->cells ? 2 * count + 1 : 0;
    if (!set->cells)
        feed_out_of_memory(l);
    for (size_t i = 0; i < count && !l->export.failed; i++) {
        uint64_t digest = bytes_load64(words.data + i * sizeof(digest)) | 1;
        uint64_t *cell = cell_find(set, digest);
        if (!cell) {
            export_fail(&l->export, "The other site has sent invalid digests");
            return;
        }
        set->left += *cell == CELL_EMPTY;
        *cell = digest;
        if (i % PACE_COST == PACE_COST - 1)
            export_pace(&l->export);
    }
}

bool digest_set_has(const struct digest_set *set, uint64_t digest)
{
    const uint64_t *cell = cell_find(set, digest);
    return cell && *cell == digest;
}

bool digest_set_take(struct digest_set *set, uint64_t digest)
{
    uint64_t *cell = cell_find(set, digest);
    if (!cell || *cell != digest)
        return false;
    *cell = CELL_TAKEN;
    set->left--;
    return true;
}

void digest_set_write(struct feed_link *l, const struct digest_set *set)
{
    struct export *x = &l->export;
    request_put_head(x->out, '$', set->left * sizeof(*set->cells));
    for (size_t i = 0; i < set->size && !x->failed; i++) {
        if (set->cells[i] & 1)
            export_write(x, slice_from(&set->cells[i], sizeof(*set->cells)));
        if (i % PACE_COST == PACE_COST - 1)
            export_pace(x);
    }
    export_write(x, slice_str("\r\n"));
    export_write_end(x);
}

void digest_set_free(struct digest_set *set)
{
    free(set->cells);
    *set = (struct digest_set){0};
}
