/* Bytes that a client may have written over a HyperLogLog: whatever they are, nothing outside is
 * read or written, and what counts can also be changed, merged and made dense, with the same
 * registers. The first bytes choose what is raised. */
#include <string.h>
#include "check.h"
#include "hll.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define RAISES 16
#define PLAN_BYTES (RAISES * 3 + 2)

static struct slice bytes_of(const struct hll *h)
{
    return slice_from(h->bytes, h->len);
}

/* A sound one has these registers, in either encoding. */
static void assert_sound(struct hll *h, const uint8_t *model)
{
    static uint8_t registers[HLL_REGISTERS];
    uint64_t count, dense_count;
    memset(registers, 0, sizeof(registers));
    CHECK(hll_is_valid(bytes_of(h), h->len));
    CHECK(hll_merge(registers, bytes_of(h)));
    CHECK(memcmp(registers, model, sizeof(registers)) == 0);
    CHECK(hll_count(bytes_of(h), &count));
    CHECK(hll_make_dense(h));
    CHECK(hll_count(bytes_of(h), &dense_count) && dense_count == count);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct hll h;
    static uint8_t model[HLL_REGISTERS];
    if (size < PLAN_BYTES)
        return 0;
    struct slice hll = slice_from(data + PLAN_BYTES, size - PLAN_BYTES);
    if (!hll_is_valid(hll, hll.len) || hll_is_too_long(hll.len))
        return 0;
    memset(model, 0, sizeof(model));
    bool sound = hll_merge(model, hll);
    uint64_t count;
    CHECK(hll_count(hll, &count) == sound);
    hll_begin(&h, hll.len);
    memcpy(h.bytes, hll.data, hll.len);
    size_t sparse_max = (size_t)(data[0] << 8 | data[1]);
    for (unsigned i = 0; i < RAISES; i++) {
        const uint8_t *plan = data + 2 + i * 3;
        struct hll_element element = {(uint32_t)(plan[0] << 8 | plan[1]) % HLL_REGISTERS,
                                      (uint8_t)(1 + plan[2] % 63)};
        enum hll_result look = hll_look(bytes_of(&h), element);
        enum hll_result result = hll_raise(&h, element, sparse_max);
        CHECK(result == look || result == HLL_CORRUPT);
        CHECK(!sound || result != HLL_CORRUPT);
        CHECK(h.len <= sizeof(h.bytes));
        if (element.value > model[element.index])
            model[element.index] = element.value;
    }
    if (sound)
        assert_sound(&h, model);
    return 0;
}
