/* Intersections, unions and differences of sets. */
#include <stdlib.h>
#include "aggregate.h"
#include "call_sort.h"
#include "check.h"
#include "families.h"
#include "set.h"

/* The sets of a command, NULL where a key is absent. Sources are few as a rule. */
#define SOURCES_INLINE 16
struct sources {
    const struct set *inline_room[SOURCES_INLINE];
    const struct set **set;
    uint32_t count;
    bool absent; /* one is */
};

/* Looks up keys[first …]. False: an error was replied; else sources_free(). */
static bool sources_find(struct call *c, uint32_t first, struct sources *s)
{
    s->count = c->key_count - first;
    s->absent = false;
    s->set = s->inline_room;
    if (s->count > SOURCES_INLINE && !(s->set = malloc(s->count * sizeof(*s->set)))) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    for (uint32_t i = 0; i < s->count; i++) {
        struct aggregate a;
        if (!aggregate_find(c, &c->keys[first + i], OBJ_SET, &a)) {
            if (s->set != s->inline_room)
                free(s->set);
            return false;
        }
        s->set[i] = a.object;
        s->absent |= !a.object;
    }
    return true;
}

/* About how many members are looked at: those of all sets, or those of the smallest in each. */
static uint64_t sources_steps(const struct sources *s, bool intersection)
{
    uint64_t all = 0, smallest = UINT64_MAX;
    for (uint32_t i = 0; i < s->count; i++) {
        uint64_t count = s->set[i] ? set_count(s->set[i]) : 0;
        all += count;
        smallest = count < smallest ? count : smallest;
    }
    return intersection ? smallest * s->count : all;
}

static void sources_free(struct sources *s)
{
    if (s->set != s->inline_room)
        free(s->set);
}

static int compare_ascending(const void *arg, const void *a, const void *b)
{
    size_t x = set_count(a), y = set_count(b);
    return (x > y) - (x < y);
}

static int compare_descending(const void *arg, const void *a, const void *b)
{
    return compare_ascending(arg, b, a);
}

/* Sorts the sets after the first, none of which is absent. Their order only saves lookups, so a
 * lack of memory is harmless. */
static void others_sort(struct call *c, struct sources *s, const struct call_order *order)
{
    if (s->count > 2)
        (void)call_sort(c, (const void **)s->set + 1, s->count - 1, order);
}

/* Walks a set whose members are accessed in other sets. It overlaps the cache misses in tables, and
 * shortens the searches in listpacks. */
#define PROBE_OTHERS_MAX 2 /* most members never reach the later ones */
struct probe {
    struct set_iter it;
    const struct set *const *others; /* each may be NULL */
    uint32_t other_count, taken;
    struct listpack_finder finders[PROBE_OTHERS_MAX];
};

static void probe_init(struct probe *p, const struct set *s, const struct set *const *others,
                       uint32_t count)
{
    set_iter_init(&p->it, s);
    p->others = others;
    p->other_count = count < PROBE_OTHERS_MAX ? count : PROBE_OTHERS_MAX;
    p->taken = 0;
    for (uint32_t i = 0; i < p->other_count; i++)
        listpack_finder_init(&p->finders[i], set_count(s));
}

/* Returns true if others[i] has the member. */
static inline bool probe_finds(struct probe *p, uint32_t i, struct slice member)
{
    if (i < PROBE_OTHERS_MAX)
        return set_contains_at(p->others[i], &p->finders[i], member);
    return set_contains(p->others[i], member);
}

static inline bool probe_next(struct probe *p, struct slice *member)
{
    for (uint32_t i = 0; p->taken % DICT_BATCH == 0 && i < p->other_count; i++)
        if (p->others[i])
            set_iter_prefetch(&p->it, p->others[i]);
    p->taken++;
    return set_iter_next(&p->it, member);
}

static void reply_members(struct call *c, const struct set *s)
{
    struct set_iter it;
    struct slice member;
    reply_set(c->reply, set_count(s));
    if (reply_listpack_object(c, s))
        return;
    set_iter_init(&it, s);
    while (set_iter_next(&it, &member)) {
        reply_bulk(c->reply, member);
        if (!call_pace(c, work_cost(member.len)))
            break;
    }
}

/* A result for the client or for keys[0]; takes result over (NULL: no memory). */
static void reply_result(struct call *c, struct set *result)
{
    if (!result) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    reply_members(c, result);
    call_object_free(c, OBJ_SET, result);
}

static void store_result(struct call *c, struct set *result, const char *event)
{
    if (!result) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    int64_t count = (int64_t)set_count(result);
    if (aggregate_store_event(c, &c->keys[0], OBJ_SET, result, event))
        reply_i64(c->reply, count);
}

/* Fills an empty set with the members of count sets, which may be NULL. Returns false when out of
 * memory. */
static bool add_members(struct call *c, struct set *to, const struct set *const *from,
                        uint32_t count)
{
    struct set_builder b;
    set_builder_init(&b, to, call_type_limits(c));
    for (uint32_t i = 0; i < count; i++) {
        struct probe p;
        struct slice member;
        if (!from[i])
            continue;
        probe_init(&p, from[i], &(const struct set *){to}, 1);
        while (probe_next(&p, &member)) {
            if (!set_builder_add(&b, member))
                return false;
            call_pace(c, work_cost(member.len));
        }
    }
    return set_builder_flush(&b);
}

/* ---- intersection ---- */

/* The smallest goes first, since its members are looked up in all others. None is absent. */
static void sources_order_smallest(struct sources *s)
{
    uint32_t smallest = 0;
    for (uint32_t i = 1; i < s->count; i++) {
        if (set_count(s->set[i]) < set_count(s->set[smallest]))
            smallest = i;
    }
    const struct set *first = s->set[0];
    s->set[0] = s->set[smallest];
    s->set[smallest] = first;
}

static bool in_all_others(const struct sources *s, struct probe *p, struct slice member)
{
    for (uint32_t i = 1; i < s->count; i++) {
        if (s->set[i] != s->set[0] && !probe_finds(p, i - 1, member))
            return false;
    }
    return true;
}

/* Walks the members that all have. */
struct intersection {
    struct call *call;
    const struct sources *sources;
    struct probe probe;
    uint64_t steps; /* so far */
};

static void intersection_init(struct intersection *x, struct call *c, struct sources *s)
{
    CHECK(!s->absent);
    sources_order_smallest(s);
    /* A small set is the most likely to lack a member. */
    others_sort(c, s, &(struct call_order){compare_ascending, NULL});
    x->call = c;
    x->sources = s;
    x->steps = 0;
    probe_init(&x->probe, s->set[0], s->set + 1, s->count - 1);
}

/* Returns false at the end, or if the call is deferred. That cannot happen if sources_steps() has
 * passed call_is_long(). */
static bool intersection_next(struct intersection *x, struct slice *member)
{
    while (probe_next(&x->probe, member)) {
        x->steps += x->sources->count;
        if (call_is_long(x->call, x->steps))
            return false;
        call_pace(x->call, x->sources->count);
        if (in_all_others(x->sources, &x->probe, *member))
            return true;
    }
    return false;
}

static void reply_intersection(struct call *c, struct sources *s)
{
    struct intersection x;
    struct slice member;
    struct reply_deferred members;
    uint64_t count = 0;
    if (s->absent) {
        reply_set(c->reply, 0);
        return;
    }
    if (s->count == 1) {
        reply_members(c, s->set[0]);
        return;
    }
    intersection_init(&x, c, s);
    reply_defer_begin(c->reply, &members);
    while (intersection_next(&x, &member)) {
        reply_bulk(c->reply, member);
        count++;
    }
    reply_defer_end(c->reply, &members, '~', count);
}

void cmd_sinter(struct call *c)
{
    struct sources s;
    if (!sources_find(c, 0, &s))
        return;
    if (!call_is_long(c, sources_steps(&s, true)))
        reply_intersection(c, &s);
    sources_free(&s);
}

void cmd_smembers(struct call *c)
{
    cmd_sinter(c);
}

/* Returns the members of s as an intset, and frees s. Returns s itself if they do not fit one. */
static struct set *intset_if_possible(struct call *c, struct set *s)
{
    struct set_iter it;
    struct slice member;
    int64_t value;
    if (set_count(s) > (uint64_t)call_type_limits(c).set_intset_entries)
        return s;
    set_iter_init(&it, s);
    while (set_iter_next(&it, &member)) {
        if (!parse_i64(member, &value))
            return s;
        call_pace(c, 1);
    }
    struct set *integers = set_new();
    if (!integers)
        return s;
    bool done = add_members(c, integers, &(const struct set *){s}, 1);
    call_object_free(c, OBJ_SET, done ? s : integers);
    return done ? integers : s;
}

/* NULL: no memory. */
static struct set *intersection_of(struct call *c, struct sources *s)
{
    struct set *result = set_new();
    struct set_builder b;
    struct intersection x;
    struct slice member;
    if (!result || s->absent)
        return result;
    intersection_init(&x, c, s);
    /* The result has the order of the smallest set, unless all its members are integers. */
    bool ordered = set_encoding(s->set[0]) != ENC_INTSET;
    if (ordered)
        set_start_listpack(result);
    set_builder_init(&b, result, call_type_limits(c));
    bool added = true;
    while (added && intersection_next(&x, &member))
        added = set_builder_add(&b, member);
    if (!added || !set_builder_flush(&b)) {
        call_object_free(c, OBJ_SET, result);
        return NULL;
    }
    return ordered ? intset_if_possible(c, result) : result;
}

void cmd_sinterstore(struct call *c)
{
    struct sources s;
    if (!sources_find(c, 1, &s))
        return;
    if (!call_is_long(c, sources_steps(&s, true)))
        store_result(c, intersection_of(c, &s), "sinterstore");
    sources_free(&s);
}

/* argv: sintercard numkeys key … [LIMIT n]; limit 0: none. False: an error was replied. */
static bool parse_intercard(struct call *c, uint64_t *limit)
{
    int64_t key_count, value = 0;
    if (!arg_range(c, c->argv[1], 1, INT64_MAX, "ERR numkeys should be greater than 0", &key_count))
        return false;
    if (key_count > (int64_t)c->argc - 2 || key_count != c->key_count) {
        reply_error(c->reply, "ERR Number of keys can't be greater than number of args");
        return false;
    }
    for (uint32_t i = (uint32_t)key_count + 2; i < c->argc; i += 2) {
        if (i + 1 == c->argc || !slice_equal_word(c->argv[i], "limit")) {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
        if (!arg_range(c, c->argv[i + 1], 0, INT64_MAX, "ERR LIMIT can't be negative", &value))
            return false;
    }
    *limit = (uint64_t)value;
    return true;
}

void cmd_sintercard(struct call *c)
{
    struct sources s;
    uint64_t limit, count = 0;
    if (!parse_intercard(c, &limit) || !sources_find(c, 0, &s))
        return;
    uint64_t steps_min = sources_steps(&s, true);
    if (limit > 0 && limit < steps_min / s.count)
        steps_min = limit * s.count;
    if (!s.absent && !call_is_long(c, steps_min)) {
        struct intersection x;
        struct slice member;
        intersection_init(&x, c, &s);
        while ((limit == 0 || count < limit) && intersection_next(&x, &member))
            count++;
    }
    sources_free(&s);
    if (!call_is_deferred(c))
        reply_i64(c->reply, (int64_t)count);
}

/* ---- union ---- */

/* NULL: no memory. */
static struct set *union_of(struct call *c, const struct sources *s)
{
    struct set *result = set_new();
    if (result && !add_members(c, result, s->set, s->count)) {
        call_object_free(c, OBJ_SET, result);
        return NULL;
    }
    return result;
}

void cmd_sunion(struct call *c)
{
    struct sources s;
    if (!sources_find(c, 0, &s))
        return;
    if (!call_is_long(c, sources_steps(&s, false)))
        reply_result(c, union_of(c, &s));
    sources_free(&s);
}

void cmd_sunionstore(struct call *c)
{
    struct sources s;
    if (!sources_find(c, 1, &s))
        return;
    if (!call_is_long(c, sources_steps(&s, false)))
        store_result(c, union_of(c, &s), "sunionstore");
    sources_free(&s);
}

/* ---- difference ---- */

static bool in_any_other(const struct sources *s, struct probe *p, struct slice member)
{
    for (uint32_t i = 1; i < s->count; i++) {
        if (probe_finds(p, i - 1, member))
            return true;
    }
    return false;
}

/* Starts a walk of the members of the first set that no other has. */
static void unmatched_init(struct call *c, struct probe *p, struct sources *s)
{
    /* A large set is the most likely to have a member. */
    others_sort(c, s, &(struct call_order){compare_descending, NULL});
    probe_init(p, s->set[0], s->set + 1, s->count - 1);
}

static inline bool unmatched_next(struct call *c, struct probe *p, const struct sources *s,
                                  struct slice *member)
{
    while (probe_next(p, member)) {
        call_pace(c, s->count);
        if (!in_any_other(s, p, *member))
            return true;
    }
    return false;
}

/* False: no memory. */
static bool add_unmatched(struct call *c, struct set *result, struct sources *s)
{
    struct set_builder b;
    struct probe p;
    struct slice member;
    set_builder_init(&b, result, call_type_limits(c));
    unmatched_init(c, &p, s);
    while (unmatched_next(c, &p, s, &member)) {
        if (!set_builder_add(&b, member))
            return false;
    }
    return set_builder_flush(&b);
}

/* Replies without building a set. Returns false, with no reply, if that set would start as an
 * intset and so give the members another order. */
static bool reply_unmatched(struct call *c, struct sources *s)
{
    struct probe p;
    struct slice member;
    struct reply_deferred members;
    uint64_t count = 0;
    int64_t number;
    unmatched_init(c, &p, s);
    bool more = unmatched_next(c, &p, s, &member);
    if (more && set_encoding(s->set[0]) != ENC_INTSET && parse_i64(member, &number))
        return false;
    reply_defer_begin(c->reply, &members);
    for (; more; more = unmatched_next(c, &p, s, &member), count++) {
        reply_bulk(c->reply, member);
        call_pace(c, work_cost(member.len));
    }
    reply_defer_end(c->reply, &members, '~', count);
    return true;
}

/* Adds the first set, then removes the members of the others. False: no memory. */
static bool add_then_remove(struct call *c, struct set *result, const struct sources *s)
{
    if (!add_members(c, result, s->set, 1))
        return false;
    for (uint32_t i = 1; i < s->count && set_count(result) > 0; i++) {
        struct probe p;
        struct slice member;
        probe_init(&p, s->set[i], &(const struct set *){result}, 1);
        while (probe_next(&p, &member)) {
            set_remove_at(result, &p.finders[0], member);
            call_pace(c, 1);
        }
    }
    return true;
}

/* Which of the two ways is less work, by Redis' rule: the encoding of the result depends on it. */
static bool looking_up_is_cheaper(const struct sources *s)
{
    uint64_t lookups = 0, members = 0;
    for (uint32_t i = 0; i < s->count; i++) {
        lookups += set_count(s->set[0]);
        members += set_count(s->set[i]);
    }
    return lookups / 2 <= members;
}

/* Drops the absent sets after the first. The first counts as absent if it is subtracted too. */
static void difference_prune(struct sources *s)
{
    uint32_t kept = 1;
    for (uint32_t i = 1; i < s->count; i++) {
        if (s->set[i] == s->set[0])
            s->set[0] = NULL;
        else if (s->set[i])
            s->set[kept++] = s->set[i];
    }
    s->count = kept;
}

/* NULL: no memory. */
static struct set *difference_of(struct call *c, struct sources *s)
{
    struct set *result = set_new();
    if (!result || !s->set[0])
        return result;
    bool done =
        looking_up_is_cheaper(s) ? add_unmatched(c, result, s) : add_then_remove(c, result, s);
    if (!done) {
        call_object_free(c, OBJ_SET, result);
        return NULL;
    }
    return result;
}

/* A small first set is only looked up in the others, however large they are. */
static uint64_t difference_steps(const struct sources *s)
{
    if (!s->set[0])
        return 0;
    uint64_t lookups = set_count(s->set[0]) * s->count, members = sources_steps(s, false);
    return lookups < members ? lookups : members;
}

static void reply_difference(struct call *c, struct sources *s)
{
    bool replied = s->set[0] && looking_up_is_cheaper(s) && reply_unmatched(c, s);
    if (!replied)
        reply_result(c, difference_of(c, s));
}

void cmd_sdiff(struct call *c)
{
    struct sources s;
    if (!sources_find(c, 0, &s))
        return;
    difference_prune(&s);
    if (!call_is_long(c, difference_steps(&s)))
        reply_difference(c, &s);
    sources_free(&s);
}

void cmd_sdiffstore(struct call *c)
{
    struct sources s;
    if (!sources_find(c, 1, &s))
        return;
    difference_prune(&s);
    if (!call_is_long(c, difference_steps(&s)))
        store_result(c, difference_of(c, &s), "sdiffstore");
    sources_free(&s);
}
