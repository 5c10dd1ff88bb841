#include "recycle.h"
#include <stdlib.h>
#include "ks_internal.h"
#include "qsbr.h"

static_assert(KS_MEM_CLASSES <= 64, "a bit for each class");

void recycle_fini(struct recycle *r)
{
    CHECK((r->used | r->waiting) == 0);
    free(r->lists[0]);
    free(r->lists[1]);
}

bool recycle_init(struct recycle *r)
{
    *r = (struct recycle){0};
    for (unsigned i = 0; i < 2; i++)
        r->lists[i] = calloc(1, sizeof(*r->lists[i]));
    r->open = r->lists[0];
    if (r->lists[0] && r->lists[1])
        return true;
    recycle_fini(r);
    return false;
}

bool recycle_put_slow(struct recycle *r, void *block, unsigned class)
{
    if (r->open->counts[class] == RECYCLE_MAX)
        return false;
    r->open->blocks[class][r->open->counts[class]++] = block;
    r->used |= UINT64_C(1) << class;
    return true;
}

static struct recycle_lists *other(const struct recycle *r)
{
    return r->open == r->lists[0] ? r->lists[1] : r->lists[0];
}

/* Every grace period costs each lcore a cache miss, and every lcore starts its own. Batches that
 * grow with the lcores keep that cost per item constant. */
#define READY_ITEMS_MIN 24
#define READY_ITEMS_PER_LCORE 12
#define READY_ITEMS_MAX (RECYCLE_MAX / 2) /* the rest is for those that come while one waits */
#define READY_MS 2

bool recycle_is_worth_grace(const struct ks *ks, uint32_t items)
{
    if (items < READY_ITEMS_MIN)
        return false;
    uint32_t lcores = atomic_load_explicit(&ks->shared->lcores, memory_order_relaxed);
    return items >= READY_ITEMS_PER_LCORE * lcores || items >= READY_ITEMS_MAX;
}

static bool is_ready(const struct ks *ks, const struct recycle *r)
{
    uint32_t count = 0;
    for (uint64_t left = r->used; left != 0; left &= left - 1)
        count += r->open->counts[__builtin_ctzll(left)];
    /* The clock may have been set back. */
    return recycle_is_worth_grace(ks, count) || (uint64_t)(ks->now_ms - r->begun_ms) >= READY_MS;
}

static int64_t lists_bytes(const struct recycle_lists *lists, uint64_t used)
{
    size_t bytes = 0;
    for (; used != 0; used &= used - 1) {
        unsigned class = (unsigned)__builtin_ctzll(used);
        bytes += lists->counts[class] * ks_mem_class_bytes(class);
    }
    return (int64_t)bytes;
}

/* Starts a grace period for the open lists. Their blocks count as retired memory from now on. */
static void wait_begin(struct ks *ks, struct recycle *r)
{
    share_add(&ks->p->share->retired_bytes, lists_bytes(r->open, r->used));
    r->waiting = r->used;
    r->used = 0;
    r->open = other(r);
    r->grace = qsbr_grace_begin();
    r->begun_ms = ks->now_ms;
}

static void wait_end(struct ks *ks, struct recycle *r)
{
    struct recycle_lists *lists = other(r);
    share_add(&ks->p->share->retired_bytes, -lists_bytes(lists, r->waiting));
    for (; r->waiting != 0; r->waiting &= r->waiting - 1) {
        unsigned class = (unsigned)__builtin_ctzll(r->waiting);
        ks_mem_free_many(lists->blocks[class], lists->counts[class], class);
        lists->counts[class] = 0;
    }
    qsbr_grace_free(r->grace);
    r->grace = NULL;
}

void recycle_end(struct ks *ks, struct recycle *r)
{
    if (r->waiting != 0 && qsbr_grace_poll(r->grace))
        wait_end(ks, r);
}

bool recycle_run_slow(struct ks *ks, struct recycle *r, bool idle)
{
    if (r->waiting != 0 && (idle ? qsbr_grace_passed(r->grace) : qsbr_grace_poll(r->grace)))
        wait_end(ks, r);
    if (r->waiting == 0 && r->used != 0 && (idle || is_ready(ks, r)))
        wait_begin(ks, r);
    return (r->used | r->waiting) != 0;
}
