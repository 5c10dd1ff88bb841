#include "block_any.h"
#include "blocking.h"
#include "compat.h"

bool block_find_any(struct call *c, enum obj_type type, struct aggregate *a, bool *wrong)
{
    const struct key *only = c->ready && !compat(COMPAT_WOKEN_READS_ALL_KEYS) ? c->ready : NULL;
    *wrong = false;
    for (uint32_t i = 0; i < c->key_count; i++) {
        const struct key *key = only ? only : &c->keys[i];
        *wrong = !aggregate_find(c, key, type, a);
        call_pace(c, 1);
        if (*wrong || a->object || only)
            return !*wrong && a->object;
    }
    return false;
}

void block_for_any(struct call *c, enum obj_type type, int64_t timeout_ms)
{
    if (!call_may_block(c)) {
        reply_null_array(c->reply);
        return;
    }
    call_block(
        c, &(struct block_on){
               .type = type, .keys = c->keys, .key_count = c->key_count, .timeout_ms = timeout_ms});
}
