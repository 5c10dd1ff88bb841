/* Runs the input as operations on a dict and on a plain array, and compares them. Each operation is
 * repeated with its first, second, ... allocation failing, until it succeeds. The dict is compiled
 * with SW_TINY_THRESHOLDS, and the input selects the bucket size. */
#include <stdlib.h>
#include "dict.h"
#include "keyhash.h"
#include "object_defrag.h"

enum { KEYS = 256, BYTES_MAX = 256 };

unsigned tiny_thresholds;
static volatile unsigned countdown; /* the allocation that fails; 0: none */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
void *__real_malloc(size_t size), *__wrap_malloc(size_t size);
void *__real_realloc(void *p, size_t size), *__wrap_realloc(void *p, size_t size);

__attribute__((used)) void *__wrap_malloc(size_t size)
{
    return countdown && --countdown == 0 ? NULL : __real_malloc(size);
}

__attribute__((used)) void *__wrap_realloc(void *p, size_t size)
{
    return countdown && --countdown == 0 ? NULL : __real_realloc(p, size);
}

static struct slice keys[KEYS];
static uint8_t values[2 * BYTES_MAX];

static struct {
    struct dict *dict;
    bool with_values;
    uint64_t cursor;
    struct mover_cursor defrag;
    struct model_element {
        bool present;
        bool stayed, scanned; /* since the scan began */
        struct slice value;
        int64_t expiry_ms;
    } elements[KEYS];
} model;

/* A key starts with its number, and key 0 is empty. Half of the keys share up to nine low bits of
 * their hashes. */
static void keys_init(void)
{
    static uint8_t bytes[KEYS][BYTES_MAX];
    key_hash_seed_set(54);
    for (unsigned n = 1; n < KEYS; n++) {
        uint32_t attempt = 0, shared = n < KEYS / 2 ? 0 : n < KEYS * 3 / 4 ? 7 : 511;
        keys[n] = slice_from(bytes[n], n % 16 ? 5 + n % 7 : 120 + n / 16);
        bytes[n][0] = (uint8_t)n;
        for (; (key_hash(keys[n]) ^ 0x155) & shared; attempt++)
            memcpy(bytes[n] + 1, &attempt, sizeof(attempt));
    }
    for (unsigned i = 0; i < sizeof(values); i++)
        values[i] = (uint8_t)i;
}

/* Returns the item's number. */
static unsigned item_check(const struct dict_item *item)
{
    unsigned n = item->key.len ? item->key.data[0] : 0;
    const struct model_element *e = &model.elements[n];
    CHECK(e->present && slice_equal(item->key, keys[n]) && slice_equal(item->value, e->value));
    CHECK(item->expiry_ms == e->expiry_ms && item->value.data == item->key.data + item->key.len);
    return n;
}

static void key_check(unsigned n)
{
    struct dict_item item;
    bool found = dict_find(model.dict, keys[n], &item);
    CHECK(found == model.elements[n].present && (!found || item_check(&item) == n));
}

static void all_check(int64_t now_ms)
{
    struct dict_times times = {INT64_MAX, DICT_EXPIRY_NONE, 0};
    uint8_t met[KEYS] = {0}, met_due[KEYS] = {0}, drawn[KEYS] = {0};
    uint64_t count = 0, due = 0;
    struct dict_iter it;
    struct dict_item item;
    dict_validate(model.dict);
    for (dict_iter_init(&it, model.dict); dict_iter_next(&it, &item); count++)
        met[item_check(&item)]++;
    dict_iter_init(&it, model.dict);
    for (; model.with_values && dict_iter_next_due(&it, now_ms, &item); due++)
        met_due[item_check(&item)]++;
    for (unsigned n = 0; n < KEYS; n++) {
        const struct model_element *e = &model.elements[n];
        bool timed = e->present && e->expiry_ms != DICT_EXPIRY_NONE;
        CHECK(met[n] == e->present && met_due[n] == (timed && e->expiry_ms < now_ms));
        times.count += timed;
        times.first_ms = timed && e->expiry_ms < times.first_ms ? e->expiry_ms : times.first_ms;
        times.last_ms = timed && e->expiry_ms > times.last_ms ? e->expiry_ms : times.last_ms;
    }
    CHECK(count == dict_count(model.dict) &&
          !memcmp(&times, dict_times(model.dict), sizeof(times)));
    CHECK(!model.with_values || dict_count_due(model.dict, now_ms, UINT64_MAX, NULL) == due);

    struct rng rng;
    uint64_t wanted = (count - due) / 3;
    struct dict_sample *sample = dict_sample_new(model.dict, wanted, NULL);
    rng_seed(&rng, count);
    for (; dict_sample_next(sample, &rng, now_ms, &item); wanted--) {
        unsigned n = item_check(&item);
        CHECK(!met_due[n] && !drawn[n]);
        drawn[n] = 1;
    }
    CHECK(wanted == 0);
    free(sample);
}

static int64_t time_of(uint8_t byte)
{
    return !model.with_values || byte < 4 ? DICT_EXPIRY_NONE : (byte - 4) * INT64_C(0x40c0000001);
}

/* With value NULL, only the time changes. */
static void element_change(unsigned n, const struct slice *value, int64_t expiry_ms, bool failing)
{
    struct model_element *e = &model.elements[n];
    enum dict_result result = DICT_NO_MEMORY;
    for (unsigned attempt = 1; result == DICT_NO_MEMORY; attempt++) {
        key_check(n);
        countdown = failing ? attempt : 0;
        result = value ? dict_store(model.dict, &(struct dict_item){keys[n], *value, expiry_ms})
                       : dict_expire(model.dict, keys[n], expiry_ms);
        CHECK(result != DICT_NO_MEMORY || (failing && !countdown && (value || expiry_ms >= 0)));
    }
    CHECK(result == (e->present ? DICT_UPDATED : value ? DICT_ADDED : DICT_ABSENT));
    if (expiry_ms != DICT_EXPIRY_KEEP || !e->present)
        e->expiry_ms = expiry_ms == DICT_EXPIRY_KEEP ? DICT_EXPIRY_NONE : expiry_ms;
    if (value) {
        e->present = true;
        e->value = *value;
    }
}

static void element_delete(unsigned n, unsigned failing)
{
    struct dict_item item = {.key = keys[n]};
    (void)dict_find(model.dict, keys[n], &item); /* as SPOP, with the dict's own bytes */
    countdown = failing;
    CHECK(dict_delete(model.dict, item.key) == model.elements[n].present);
    model.elements[n].present = model.elements[n].stayed = false;
}

static void scan_visit(void *arg, const struct dict_item *item)
{
    struct model_element *e = &model.elements[item_check(item)];
    CHECK(!e->scanned && !dict_scan_has_passed(model.cursor, item->key));
    e->scanned = true;
}

static void scan_step(void)
{
    model.cursor = dict_scan(model.dict, model.cursor, scan_visit, NULL);
    for (struct model_element *e = model.elements; !model.cursor && e < model.elements + KEYS;
         e++) {
        CHECK(e->scanned || !e->stayed);
        e->scanned = false;
        e->stayed = e->present;
    }
}

static void relocate(unsigned failing)
{
    countdown = failing;
    struct dict *copy = dict_copy(model.dict, NULL);
    countdown = 0;
    while (copy && !dict_free_some(model.dict, 3))
        continue;
    model.dict = copy ? copy : model.dict;
    if (dict_defrag(&model.dict, &model.defrag, &(struct mover){.forced = true, .budget = 200}))
        model.defrag = (struct mover_cursor){0};
}

/* The bytes are: operation and failures, first key, number of keys, value, time. */
static void operation_run(const uint8_t op[5])
{
    unsigned kind = op[0] % 8, failing = op[0] / 8 % 4;
    for (unsigned i = 0; kind < 7 && i <= op[2]; i++) {
        unsigned n = (op[1] + i) % KEYS;
        struct slice value =
            slice_from(values + (op[4] ^ n), model.with_values ? op[3] >> i % 4 : 0);
        int64_t expiry_ms = time_of((uint8_t)(op[4] + op[0] / 64 * i));
        if (kind < 3)
            element_change(n, &value, kind ? expiry_ms : DICT_EXPIRY_KEEP, failing & 1);
        else if (kind == 3 && model.with_values)
            element_change(n, NULL, expiry_ms, failing & 1);
        else
            element_delete(n, failing);
        countdown = 0;
        key_check(n);
        if (i % 4 == 0)
            scan_step();
    }
    if (kind == 7)
        relocate(op[1]);
    all_check(time_of(op[3]));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    if (!keys[1].data)
        keys_init();
    memset(&model, 0, sizeof(model));
    tiny_thresholds = data[0] & 1 ? ~0u : 0;
    model.with_values = (data[0] & 6) != 0;
    model.dict = dict_new(model.with_values);
    for (size_t at = 1; at + 5 <= size; at += 5)
        operation_run(data + at);
    dict_free(model.dict);
    return 0;
}
