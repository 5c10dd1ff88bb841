/* ZPOPMIN, ZPOPMAX, ZMPOP and ZRANDMEMBER. */
#include <stdlib.h>
#include "block_any.h"
#include "families.h"
#include "propagate.h"
#include "random_elements.h"
#include "zset_args.h"

/* ---- taking out ---- */

/* The members with the lowest or highest scores, as many as there are. */
static struct zset_span end_span(const struct zset *z, const struct zset_pop *pop)
{
    uint64_t size = zset_count(z), count = pop->count < size ? pop->count : size;
    return (struct zset_span){pop->highest ? size - count : 0, count};
}

void zset_pop(struct call *c, struct aggregate *a, const struct zset_pop *pop)
{
    struct zset_span span = end_span(a->object, pop);
    struct zset_iter it;
    struct zset_item item;
    uint64_t first = pop->highest ? span.first + span.count - 1 : span.first;
    zset_iter_init(&it, a->object, first, pop->highest);
    for (uint64_t i = 0; i < span.count && zset_iter_next(&it, &item); i++) {
        if (pop->nested)
            reply_array(c->reply, 2);
        reply_bulk(c->reply, item.member);
        reply_double(c->reply, item.score);
        call_pace(c, work_cost(item.member.len));
    }
    span_remove(c, a, span, pop->highest ? "zpopmax" : "zpopmin");
}

static void pop_command(struct call *c, bool highest)
{
    struct aggregate a;
    struct zset_pop pop = {1, highest, c->argc == 3 && c->reply->protocol >= 3};
    if (c->argc > 3) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (c->argc == 3 && !arg_count(c, c->argv[2], &pop.count))
        return;
    if (!zset_find(c, &c->keys[0], &a))
        return;
    if (!a.object || pop.count == 0) {
        reply_array(c->reply, 0);
        return;
    }
    uint64_t count = end_span(a.object, &pop).count;
    if (call_is_long(c, count))
        return;
    reply_array(c->reply, pop.nested ? count : count * 2);
    zset_pop(c, &a, &pop);
}

void cmd_zpopmin(struct call *c)
{
    pop_command(c, false);
}

void cmd_zpopmax(struct call *c)
{
    pop_command(c, true);
}

bool zset_mpop_parse(struct call *c, uint32_t first, struct zset_pop *pop)
{
    int64_t count = 0;
    bool parsed = mpop_parse(c, first, (const char *[]){"max", "min"}, &pop->highest, &count);
    pop->count = (uint64_t)count;
    pop->nested = true;
    return parsed;
}

void zset_mpop_key(struct call *c, struct aggregate *a, const struct zset_pop *pop)
{
    uint64_t count = end_span(a->object, pop).count;
    if (call_is_long(c, count))
        return;
    reply_array(c->reply, 2);
    reply_bulk(c->reply, a->key->name);
    reply_array(c->reply, count);
    call_says(c, pop->highest ? SAY("ZPOPMAX") : SAY("ZPOPMIN"), a->key->name,
              SAY_I64((int64_t)count));
    zset_pop(c, a, pop);
}

void cmd_zmpop(struct call *c)
{
    struct aggregate a;
    bool wrong;
    struct zset_pop pop;
    if (!zset_mpop_parse(c, 1, &pop))
        return;
    if (block_find_any(c, OBJ_ZSET, &a, &wrong))
        zset_mpop_key(c, &a, &pop);
    else if (!wrong)
        reply_null_array(c->reply);
}

/* ---- drawing ---- */

/* The ranks that were drawn, plus one, in a hash table with linear probing. */
struct drawn {
    uint32_t *slots;
    size_t size;
};

/* Returns false if the rank was drawn before. Random ranks need no hash function. */
static bool drawn_add(const struct drawn *d, uint32_t rank)
{
    size_t i = rank & (d->size - 1);
    for (; d->slots[i]; i = (i + 1) & (d->size - 1))
        if (d->slots[i] == rank + 1)
            return false;
    d->slots[i] = rank + 1;
    return true;
}

/* Members may repeat if drawn is NULL. */
static void reply_random(struct call *c, const struct zset *z, uint64_t count, bool with_scores,
                         const struct drawn *drawn)
{
    struct zset_item items[ZSET_BATCH];
    uint32_t ranks[ZSET_BATCH];
    uint64_t size = zset_count(z);
    reply_members_header(c, count, with_scores);
    for (unsigned batch; count > 0; count -= batch) {
        for (batch = 0; batch < ZSET_BATCH && batch < count;) {
            ranks[batch] = (uint32_t)rng_below(&c->worker->rng, size);
            batch += !drawn || drawn_add(drawn, ranks[batch]);
        }
        zset_items_at(z, ranks, batch, items);
        for (unsigned i = 0; i < batch; i++) {
            reply_member(c, &items[i], with_scores);
            if (!call_pace(c, work_cost(items[i].member.len)))
                return;
        }
    }
}

/* Distinct members in the order of the set, which is not large compared with their number. */
static void reply_walked(struct call *c, const struct zset *z, uint64_t count, bool with_scores)
{
    struct random_picker picker = {.left = zset_count(z), .wanted = count};
    struct zset_iter it;
    struct zset_item item;
    reply_members_header(c, count, with_scores);
    zset_iter_init(&it, z, 0, false);
    while (picker.wanted > 0) {
        bool taken = random_picker_take(&picker, &c->worker->rng);
        it.skips_scores = !taken || !with_scores;
        CHECK(zset_iter_next(&it, &item));
        if (taken)
            reply_member(c, &item, with_scores);
        if (!call_pace(c, work_cost(item.member.len)))
            break;
    }
}

/* Distinct members drawn until there are enough. */
static void reply_drawn(struct call *c, const struct zset *z, uint64_t count, bool with_scores)
{
    enum { SLOTS_MIN = 64 };
    struct drawn drawn = {.size = SLOTS_MIN};
    while (drawn.size < 2 * count)
        drawn.size *= 2;
    drawn.slots = malloc(drawn.size * sizeof(*drawn.slots));
    if (!drawn.slots) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    for (size_t i = 0; i < drawn.size; i += SLOTS_MIN) {
        memset(drawn.slots + i, 0, SLOTS_MIN * sizeof(*drawn.slots));
        call_pace(c, 1);
    }
    reply_random(c, z, count, with_scores, &drawn);
    free(drawn.slots);
}

static void reply_distinct(struct call *c, const struct zset *z, uint64_t count, bool with_scores)
{
    if (count > zset_count(z))
        count = zset_count(z);
    if (zset_encoding(z) == ENC_SKIPLIST && count <= zset_count(z) / RANDOM_DRAW_SHARE)
        reply_drawn(c, z, count, with_scores);
    else
        reply_walked(c, z, count, with_scores);
}

static void reply_one(struct call *c, const struct zset *z)
{
    struct zset_item item;
    if (!z) {
        reply_null(c->reply);
        return;
    }
    zset_random(z, &c->worker->rng, &item);
    reply_bulk(c->reply, item.member);
}

void cmd_zrandmember(struct call *c)
{
    struct aggregate a;
    int64_t count = 0;
    bool with_scores = false;
    if (c->argc > 2 && !arg_random_count(c, "withscores", &count, &with_scores))
        return;
    if (!zset_find(c, &c->keys[0], &a))
        return;
    if (c->argc == 2)
        reply_one(c, a.object);
    else if (!a.object || count == 0)
        reply_array(c->reply, 0);
    else if (count < -RANDOM_REPEATS_MAX)
        reply_error(c->reply, "ERR value is out of range");
    else if (call_is_long(c, random_steps(count, zset_count(a.object))))
        return;
    else if (count < 0)
        reply_random(c, a.object, (uint64_t)-count, with_scores, NULL);
    else
        reply_distinct(c, a.object, (uint64_t)count, with_scores);
}
