#include "keyspace.h"
#include <stdlib.h>
#include <sys/mman.h>
#include "config.h"
#include "database_order.h"
#include "hash_slots.h"
#include "huge_pages.h"
#include "numa_policy.h"
#include "reclaim.h"
#include "reservation.h"
#include "s3fifo.h"
#include "turn.h"

#define RETIRED_CAP_BYTES (UINT64_C(1) << 30)
#define RANGE_BITS_MAX 8
/* In a cluster, as many slots as fit: work on one hash slot scans the others in its slot too. */
#define RANGE_BITS_MAX_CLUSTER 14

/* Pages that are not touched cost nothing: slots without keys are free. */
static void *pages_new(size_t size)
{
    void *pages = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (pages == MAP_FAILED)
        pages = NULL;
    return pages;
}

/* Every request looks at its slot, so that those of database 0 lie together in one huge page. */
static bool slots_new(struct keyspace *k)
{
    size_t reads = k->slots * sizeof(*k->reads), writes = k->slots * sizeof(*k->writes);
    size_t cold = k->slots * sizeof(*k->cold);
    k->slot_pages_bytes = reads + writes + cold + 2 * HUGE_PAGE; /* some of it on either side */
    k->slot_pages = pages_new(k->slot_pages_bytes);
    if (!k->slot_pages)
        return false;
    numa_policy_apply(k->slot_pages, k->slot_pages_bytes);
    char *first = k->slot_pages + (-(uintptr_t)k->slot_pages & (HUGE_PAGE - 1));
    (void)madvise(first, HUGE_PAGE, MADV_HUGEPAGE);
    k->reads = (struct slot_read *)first;
    k->writes = (struct slot_write *)(first + reads);
    k->cold = (struct slot_cold *)(first + reads + writes);
    return true;
}

static size_t tallies_bytes(const struct keyspace *k)
{
    return (size_t)LCORES_MAX * k->tally_stride * sizeof(*k->tallies);
}

/* The cluster's slots first; what is left is shared out to the others, RANGE_BITS_MAX at most. */
static bool databases_lay(struct keyspace *k, unsigned count, unsigned range_bits_max)
{
    k->range_bits = range_bits_max;
    while ((count - 1) << k->range_bits > KS_SLOTS_MAX - SLOTS)
        k->range_bits--;
    k->slots = SLOTS + ((count - 1) << k->range_bits);
    k->database_count = count;
    k->tally_stride = (count + TALLIES_PER_LINE - 1) / TALLIES_PER_LINE * TALLIES_PER_LINE;
    k->databases = pages_new(count * sizeof(*k->databases));
    k->stale = pages_new(count * sizeof(*k->stale));
    k->mean_ttl_ms = pages_new(count * sizeof(*k->mean_ttl_ms));
    k->timed = pages_new(count * sizeof(*k->timed));
    k->tallies = pages_new(tallies_bytes(k));
    if (!k->databases || !k->stale || !k->timed || !k->mean_ttl_ms || !k->tallies)
        return false;
    k->databases[0] = KS_DATABASE_0;
    for (unsigned i = 1; i < count; i++)
        k->databases[i] =
            (struct ks_database){.first = (uint16_t)(SLOTS + ((i - 1) << k->range_bits)),
                                 .mask = (uint16_t)((1u << k->range_bits) - 1)};
    return true;
}

static size_t hash_slot_counts_bytes(const struct keyspace *k)
{
    return (size_t)(k->database_count - 1) * SLOTS * sizeof(*k->hash_slot_counts);
}

static struct keyspace *keyspace_make(const struct object_ops *const ops[OBJ_TYPES],
                                      unsigned databases, bool clustered)
{
    CHECK(databases >= 1 && databases <= KS_DATABASES_MAX);
    ks_mem_init();
    struct keyspace *k = pages_new(sizeof(*k));
    if (!k)
        return NULL;
    bool laid = databases_lay(k, databases, clustered ? RANGE_BITS_MAX_CLUSTER : RANGE_BITS_MAX);
    if (laid && clustered && databases > 1) {
        k->hash_slot_counts = pages_new(hash_slot_counts_bytes(k));
        laid = k->hash_slot_counts != NULL;
    }
    k->due_slots = pages_new(k->slots * sizeof(*k->due_slots));
    k->s3fifo = s3fifo_new();
    if (!slots_new(k) || !laid || !k->due_slots || !k->s3fifo) {
        keyspace_free(k);
        return NULL;
    }
    memcpy(k->ops, ops, sizeof(k->ops));
    k->retired_cap_bytes = RETIRED_CAP_BYTES;
    return k;
}

struct keyspace *keyspace_new(const struct object_ops *const ops[OBJ_TYPES], unsigned databases)
{
    return keyspace_make(ops, databases, false);
}

struct keyspace *keyspace_new_configured(const struct object_ops *const ops[OBJ_TYPES],
                                         const struct config *config)
{
    return keyspace_make(ops, ks_databases_wanted(config), config->cluster_enabled);
}

void keyspace_free(struct keyspace *k)
{
    if (!k)
        return;
    for (uint32_t slot = 0; k->slot_pages && slot < k->slots; slot++)
        retire_index_now(k, slot_root(k, (uint16_t)slot));
    if (k->slot_pages)
        track_free(k);
    if (k->slot_pages)
        munmap(k->slot_pages, k->slot_pages_bytes);
    if (k->due_slots)
        munmap(k->due_slots, k->slots * sizeof(*k->due_slots));
    if (k->tallies)
        munmap(k->tallies, tallies_bytes(k));
    if (k->databases)
        munmap(k->databases, k->database_count * sizeof(*k->databases));
    if (k->stale)
        munmap(k->stale, k->database_count * sizeof(*k->stale));
    if (k->timed)
        munmap(k->timed, k->database_count * sizeof(*k->timed));
    if (k->mean_ttl_ms)
        munmap(k->mean_ttl_ms, k->database_count * sizeof(*k->mean_ttl_ms));
    if (k->hash_slot_counts)
        munmap(k->hash_slot_counts, hash_slot_counts_bytes(k));
    s3fifo_free(k->s3fifo);
    munmap(k, sizeof(*k));
}

uint32_t ks_slots(const struct keyspace *k)
{
    return k->slots;
}

unsigned ks_databases(const struct keyspace *k)
{
    return k->database_count;
}

unsigned ks_databases_wanted(const struct config *config)
{
    int64_t wanted = config->cluster_enabled ? config->cluster_databases : config->databases;
    return wanted < KS_DATABASES_MAX ? (unsigned)wanted : KS_DATABASES_MAX;
}

unsigned ks_database_of(const struct keyspace *k, uint16_t slot)
{
    unsigned range = slot_range(k, slot), number = range;
    if (likely_true(database_range(k, number) == range))
        return number; /* most are never swapped */
    for (number = 0; database_range(k, number) != range; number++)
        CHECK_DEBUG(number < k->database_count);
    return number;
}

void ks_swap(struct keyspace *k, unsigned a, unsigned b)
{
    slot_lock(&k->swap_lock);
    struct ks_database was = k->databases[a];
    k->databases[a] = k->databases[b];
    k->databases[b] = was;
    k->swaps++;
    slot_unlock(&k->swap_lock);
}

void databases_copy(struct keyspace *to, const struct keyspace *from)
{
    for (unsigned i = 0; i < to->database_count; i++)
        to->databases[i] = from->databases[i];
}

void ks_lay_as(struct keyspace *k, struct keyspace *live)
{
    CHECK(k->database_count == live->database_count);
    slot_lock(&live->swap_lock);
    databases_copy(k, live);
    slot_unlock(&live->swap_lock);
}

bool ks_lies_as(const struct keyspace *k, const struct keyspace *other)
{
    unsigned i = 0;
    while (i < k->database_count && database_range(k, i) == database_range(other, i))
        i++;
    return i == k->database_count;
}

uint32_t ks_swaps(const struct keyspace *k)
{
    return k->swaps;
}

void ks_tell_changes(struct keyspace *k, bool tell)
{
    if (tell)
        atomic_fetch_or_explicit(&k->tells, TELL_CHANGES, memory_order_relaxed);
    else
        atomic_fetch_and_explicit(&k->tells, ~(uint32_t)TELL_CHANGES, memory_order_relaxed);
}

void ks_tell_keys(struct keyspace *k, bool more)
{
    if (more)
        atomic_fetch_add_explicit(&k->tells, TELL_KEYS, memory_order_seq_cst);
    else
        atomic_fetch_sub_explicit(&k->tells, TELL_KEYS, memory_order_relaxed);
}

static void lcores_raise(struct keyspace *k, uint32_t lcores)
{
    uint32_t now = atomic_load_explicit(&k->lcores, memory_order_relaxed);
    while (now < lcores &&
           !atomic_compare_exchange_weak_explicit(&k->lcores, &now, lcores, memory_order_release,
                                                  memory_order_relaxed)) {
    }
}

struct ks *ks_new(struct keyspace *k, unsigned index, uint64_t seed)
{
    CHECK(index < LCORES_MAX);
    struct ks *ks = calloc(1, sizeof(*ks));
    struct ks_private *p = calloc(1, sizeof(*p));
    struct evict_pool *pool = evict_pool_new();
    struct s3fifo_lcore *s3fifo = s3fifo_lcore_new(index);
    if (!ks || !p || !pool || !s3fifo || !retire_init(&p->retire)) {
        free(pool);
        free(s3fifo);
        free(ks);
        free(p);
        return NULL;
    }
    ks->shared = k;
    ks->master = true;
    ks->databases = k->databases;
    ks->cut = &k->cut;
    ks->p = p;
    p->k = k;
    p->evict_pool = pool;
    p->s3fifo = s3fifo;
    p->share = &k->shares[index];
    p->tallies = &k->tallies[index * k->tally_stride];
    p->index = index;
    p->held = p->many_one = NO_SLOT;
    rng_seed(&p->rng, seed);
    stock_init(&p->stock);
    lcores_raise(k, index + 1);
    reservation_resize(p, RESERVATION_WINDOW_MAX);
    return ks;
}

void ks_free(struct ks *ks)
{
    if (!ks)
        return;
    struct ks_private *p = ks->p;
    CHECK(p->held == NO_SLOT);
    CHECK(!p->many);
    ks_turns_stop(ks);
    while (flush_walk(ks, ks->shared->slots)) {
    }
    retire_fini(ks);
    reservation_resize(p, 0);
    stock_fini(&p->stock);
    free(p->versions);
    free(p->evict_pool);
    free(p->s3fifo);
    free(p);
    free(ks);
}

void ks_huge_pages_defer(struct keyspace *k)
{
    huge_pages_defer(k->reads);
}
