#include "batch_private.h"
#include "check.h"
#include "hot.h"

/* Parses requests that have the cached head and differ only in key and value, such as SETs. */
static hot_noinline void batch_parse_triples(struct batch *b, struct batch_input *in,
                                             struct short_head *head)
{
    const struct short_pair pair = short_pair_of(head, 3);
    const uint8_t *at = in->data.data + in->parsed, *end = in->data.data + in->data.len;
    struct command_hint *item = b->items + b->item_count;
    struct slice *argv = b->slices + b->slice_count;
    uint32_t capacity = b->ahead - b->item_count, slices = (BATCH_SLICES - b->slice_count) / 3,
             n = 0;
    size_t bytes;
    if (pair.len == 0)
        return;
    if (capacity > slices)
        capacity = slices;
    while (n < capacity &&
           (bytes = short_triple_parse(head, &pair, at, (size_t)(end - at), argv)) > 0) {
        batch_item_set(item++, in, (size_t)(at - in->data.data), bytes, argv, 3,
                       n > 0 || head->last);
        argv += 3;
        at += bytes;
        n++;
    }
    b->item_count += n;
    b->slice_count += 3 * n;
    head->last |= n > 0;
    in->parsed = (size_t)(at - in->data.data);
}

/* Parses requests that have the cached head and differ only in their one argument, such as GETs. */
static inline void batch_parse_pairs(struct batch *b, struct batch_input *in,
                                     struct short_head *head)
{
    const struct short_pair pair = short_pair_of(head, 2);
    const uint8_t *data = in->data.data;
    struct command_hint *item = b->items + b->item_count, *items_end = b->items + b->ahead;
    struct slice *argv = b->slices + b->slice_count;
    size_t parsed = in->parsed, left = in->data.len - parsed;
    bool again = head->last;
    if (pair.len == 0 || b->slice_count > BATCH_SLICES - 2 * BATCH_COMMANDS)
        return;
    while (left >= pair.len && item < items_end &&
           short_pair_parse(head, &pair, data + parsed, argv)) {
        batch_item_set(item++, in, parsed, pair.len, argv, 2, again);
        argv += 2;
        parsed += pair.len;
        left -= pair.len;
        again = true;
    }
    b->item_count = (uint32_t)(item - b->items);
    b->slice_count = (uint32_t)(argv - b->slices);
    head->last = again;
    in->parsed = parsed;
}

/* Parses short requests that the two functions above do not handle. */
static void batch_parse_any(struct batch *b, struct batch_input *in)
{
    const struct slice data = in->data;
    struct short_head *head = &b->heads[b->head];
    struct command_hint *item = b->items + b->item_count, *items_end = b->items + b->ahead;
    struct slice *argv = b->slices + b->slice_count, *slices_end = b->slices + BATCH_SLICES_FULL;
    size_t parsed = in->parsed;
    uint32_t argc;
    do {
        size_t bytes = short_command_parse(slice_from(data.data + parsed, data.len - parsed), head,
                                           argv, BATCH_SLICES - BATCH_SLICES_FULL, &argc);
        if (bytes == 0)
            break;
        batch_item_set(item++, in, parsed, bytes, argv, argc, head->again);
        argv += argc;
        parsed += bytes;
    } while (argc != 2 && argc != 3 && parsed < data.len && item < items_end && argv <= slices_end);
    b->item_count = (uint32_t)(item - b->items);
    b->slice_count = (uint32_t)(argv - b->slices);
    in->parsed = parsed;
}

/* Parses requests of the same form as the previous one. */
static inline void batch_parse_alike(struct batch *b, struct batch_input *in)
{
    if (b->head == 0)
        batch_parse_pairs(b, in, &b->heads[0]);
    else if (likely_true(b->heads[1].argc == 3))
        batch_parse_triples(b, in, &b->heads[1]);
    else
        batch_parse_any(b, in);
}

/* Parses the remaining short requests, switching between the two cached heads. */
static hot_noinline void batch_parse_mixed(struct batch *b, struct batch_input *in)
{
    while (in->data.len - in->parsed >= 2 && !batch_is_full(b)) {
        size_t before = in->parsed;
        b->head = in->data.data[before + 1] != '2';
        b->heads[!b->head].last = false;
        batch_parse_alike(b, in);
        if (in->parsed == before)
            batch_parse_any(b, in);
        if (in->parsed == before)
            break;
    }
}

void batch_parse(struct batch *b, struct batch_input *in)
{
    batch_parse_alike(b, in);
    if (likely_false(in->parsed < in->data.len))
        batch_parse_mixed(b, in);
}
