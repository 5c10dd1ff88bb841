/* PFSELFTEST: whether registers keep what is put into them, and estimates are as good as they have
 * to be. */
#include <math.h>
#include "families.h"
#include "hll.h"
#include "rng.h"

#define REGISTER_ROUNDS 10
#define ELEMENTS_MAX 100000
/* Of an estimate: 1.04 / sqrt(registers), six times which is next to impossible. */
#define ERROR_MAX (6 * 1.04 / 128)

static bool registers_are_kept(struct call *c, struct rng *rng)
{
    uint8_t model[HLL_REGISTERS] = {0};
    struct hll h;
    hll_init(&h);
    if (!hll_make_dense(&h))
        return false;
    for (uint32_t i = 0; i < REGISTER_ROUNDS * HLL_REGISTERS; i++) {
        struct hll_element element = {(uint32_t)rng_below(rng, HLL_REGISTERS),
                                      (uint8_t)(1 + rng_below(rng, 63))};
        bool higher = element.value > model[element.index];
        if ((hll_raise(&h, element, 0) == HLL_CHANGED) != higher)
            return false;
        if (higher)
            model[element.index] = element.value;
        call_pace(c, 1);
    }
    for (uint32_t i = 0; i < HLL_REGISTERS; i++) {
        if (hll_dense_register(h.bytes, i) != model[i])
            return false;
    }
    return true;
}

static bool estimate_is_good(struct slice hll, uint64_t elements, uint64_t *estimate)
{
    if (!hll_count(hll, estimate))
        return false;
    double error = fabs((double)*estimate - (double)elements);
    return error <= fmax(1, ceil(ERROR_MAX * (double)elements));
}

/* Both encodings see the same elements, and must say the same. */
static bool estimates_are_good(struct call *c, struct rng *rng)
{
    struct hll sparse, dense;
    uint64_t check_at = 1;
    hll_init(&sparse);
    hll_init(&dense);
    if (!hll_make_dense(&dense))
        return false;
    for (uint64_t i = 1; i <= ELEMENTS_MAX; i++) {
        uint64_t bytes = rng_next(rng), estimates[2];
        struct hll_element element = hll_element(slice_from(&bytes, sizeof(bytes)));
        hll_raise(&dense, element, 0);
        hll_raise(&sparse, element, c->worker->config->hll_sparse_max_bytes);
        call_pace(c, hll_is_dense(slice_from(sparse.bytes, sparse.len)) ? 1 : 16);
        if (i != check_at)
            continue;
        if (!estimate_is_good(slice_from(dense.bytes, dense.len), i, &estimates[0]) ||
            !estimate_is_good(slice_from(sparse.bytes, sparse.len), i, &estimates[1]) ||
            estimates[0] != estimates[1])
            return false;
        check_at *= 10;
    }
    return true;
}

void cmd_pfselftest(struct call *c)
{
    struct rng rng;
    if (call_is_long(c, ELEMENTS_MAX))
        return;
    rng_seed(&rng, (uint64_t)c->ks->now_ms);
    if (!registers_are_kept(c, &rng))
        reply_error(c->reply, "TESTFAILED a register does not keep its value");
    else if (!estimates_are_good(c, &rng))
        reply_error(c->reply, "TESTFAILED an estimate is inaccurate or differs between encodings");
    else
        reply_ok(c->reply);
}
