#include "block_any.h"
#include "blocking.h"

bool block_find_any(struct call *c, enum obj_type type, struct aggregate *a, bool *wrong)
{
    *wrong = false;
    for (uint32_t i = 0; i < c->key_count; i++) {
        const struct key *key = &c->keys[i];
        if (c->ready && call_key_is_promised(c, key))
            continue;
        *wrong = !aggregate_find(c, key, type, a);
        call_pace(c, 1);
        if (*wrong || a->object)
            return !*wrong;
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

bool mpop_parse(struct call *c, uint32_t first, const char *const ends[2], bool *is_first_end,
                int64_t *count)
{
    int64_t key_count;
    if (!arg_range(c, c->argv[first], 1, INT64_MAX, "ERR numkeys should be greater than 0",
                   &key_count))
        return false;
    bool valid = key_count <= (int64_t)c->argc - first - 2 && key_count == c->key_count;
    uint32_t at = valid ? first + (uint32_t)key_count + 1 : 0;
    *is_first_end = valid && slice_equal_word(c->argv[at], ends[0]);
    valid = valid && (*is_first_end || slice_equal_word(c->argv[at], ends[1]));
    bool counted = valid && at + 2 < c->argc && slice_equal_word(c->argv[at + 1], "count");
    *count = 1;
    if (counted &&
        !arg_range(c, c->argv[at + 2], 1, INT64_MAX, "ERR count should be greater than 0", count))
        return false;
    if (valid && at + 1 + 2 * counted == c->argc)
        return true;
    reply_error(c->reply, REPLY_SYNTAX);
    return false;
}
