/* Places within a circle, box or polygon: GEOSEARCH, GEOSEARCHSTORE and the GEORADIUS commands. */
#include <stdlib.h>
#include "call_sort.h"
#include "families.h"
#include "geo_args.h"
#include "geo_parse.h"
#include "propagate_stored.h"

/* A place that was found. */
struct found {
    struct zset_item item; /* its member lies in the set or in item.text */
    struct geo_point point;
    double distance_m;
};

struct results {
    struct found *found;
    const void **sorted; /* pointers to them, in the order of the reply */
    uint64_t count;
};

/* ---- searching ---- */

struct reach {
    struct geo_range ranges[GEO_RANGES_MAX];
    struct zset_span spans[GEO_RANGES_MAX];
    unsigned count;
    uint64_t members; /* to look at */
};

static void reach_find(const struct zset *z, const struct geo_shape *shape, struct reach *r)
{
    r->members = 0;
    r->count = geo_shape_ranges(shape, r->ranges);
    for (unsigned i = 0; i < r->count; i++) {
        struct zset_score_range scores = {r->ranges[i].min, r->ranges[i].max, false, true};
        r->spans[i] = zset_score_span(z, &scores);
        r->members += r->spans[i].count;
    }
}

static void found_keep(struct results *results, const struct zset_item *item)
{
    struct found *f = &results->found[results->count];
    f->item = *item;
    if (item->member.data == (const uint8_t *)item->text)
        f->item.member.data = (const uint8_t *)f->item.text;
    results->sorted[results->count++] = f;
}

/* Returns the extra cost, in elements, of testing one place against the polygon. */
static uint32_t polygon_cost(const struct geo_search *s)
{
    return s->polygon.count / 32;
}

/* With ANY the search ends as soon as there are enough. */
static void span_search(struct call *c, const struct geo_search *s, const struct zset *z,
                        struct zset_span span, struct results *results)
{
    uint64_t enough = s->any ? s->limit : UINT64_MAX;
    struct geo_sieve sieve = geo_sieve_make(&s->shape);
    struct zset_iter it;
    struct zset_item item;
    zset_iter_init(&it, z, span.first, false);
    for (; span.count > 0 && results->count < enough; span.count--) {
        struct found *f = &results->found[results->count];
        zset_iter_next(&it, &item);
        f->point = geo_point_of(item.score);
        if (geo_sieve_takes(&sieve, f->point, &f->distance_m))
            found_keep(results, &item);
        call_pace(c, 2 + polygon_cost(s));
    }
}

static void results_free(struct results *results)
{
    free(results->found);
    free(results->sorted);
}

/* False: no memory. The caller frees results in any case. */
static bool results_find(struct call *c, const struct geo_search *s, const struct zset *z,
                         const struct reach *reach, struct results *results)
{
    uint64_t room = 1 + (s->any && s->limit < reach->members ? s->limit : reach->members);
    *results = (struct results){malloc(room * sizeof(*results->found)),
                                malloc(room * sizeof(*results->sorted)), 0};
    if (!results->found || !results->sorted)
        return false;
    for (unsigned i = 0; i < reach->count; i++)
        span_search(c, s, z, reach->spans[i], results);
    return true;
}

static int compare_distance(const void *arg, const void *a, const void *b)
{
    const enum geo_sort *sort = arg;
    const struct found *x = a, *y = b;
    int order = (x->distance_m > y->distance_m) - (x->distance_m < y->distance_m);
    return *sort == GEO_SORT_DESC ? -order : order;
}

/* ---- results ---- */

static void found_reply(struct call *c, const struct geo_search *s, const struct found *f)
{
    unsigned with = s->with_distance + s->with_score + s->with_point;
    if (with > 0)
        reply_array(c->reply, with + 1);
    reply_bulk(c->reply, f->item.member);
    if (s->with_distance)
        reply_geo_distance(c, f->distance_m / s->shape.unit_m);
    if (s->with_score)
        reply_i64(c->reply, (int64_t)f->item.score);
    if (s->with_point)
        reply_geo_point(c, f->point);
}

static void results_reply(struct call *c, const struct geo_search *s, const struct results *r)
{
    reply_array(c->reply, r->count);
    for (uint64_t i = 0; i < r->count; i++) {
        found_reply(c, s, r->sorted[i]);
        if (!call_pace(c, 2))
            return;
    }
}

/* NULL: no memory. */
static struct zset *results_to_zset(struct call *c, const struct geo_search *s,
                                    const struct results *r)
{
    struct type_limits limits = call_type_limits(c);
    struct zset *z = zset_new();
    bool done = z && zset_convert(z);
    for (uint64_t i = 0; done && i < r->count; i++) {
        const struct found *f = r->sorted[i];
        struct zset_change change = {0, s->store_distance ? f->distance_m / s->shape.unit_m
                                                          : f->item.score};
        done = zset_add(z, f->item.member, &change, &limits) != ZSET_NO_MEMORY;
        call_pace(c, 2);
    }
    if (done) {
        struct pace pace = call_pacer(c);
        zset_pack(z, &limits, &pace);
        return z;
    }
    if (z)
        call_object_free(c, OBJ_ZSET, z);
    return NULL;
}

/* A member whose name looks like a number only costs a longer record. */
static bool numbers_are_portable(const struct call *c)
{
    double number;
    for (uint32_t i = 2; i < c->argc; i++)
        if (!number_is_portable(c->argv[i]) && parse_double(c->argv[i], &number))
            return false;
    return true;
}

static void results_store(struct call *c, const struct geo_search *s, const struct results *r)
{
    struct zset *z = results_to_zset(c, s, r);
    const char *event = s->family == GEO_SEARCH ? "geosearchstore" : "georadiusstore";
    if (!z)
        reply_error(c->reply, REPLY_OOM);
    else if (zset_store(c, s->store, z, event) && (s->shape.polygon || !numbers_are_portable(c)))
        propagate_stored(c, s->store);
}

static void absent_reply(struct call *c, const struct geo_search *s)
{
    if (s->store)
        results_store(c, s, &(struct results){0});
    else
        reply_array(c->reply, 0);
}

/* ---- the command ---- */

static void search(struct call *c, const struct geo_search *s, const struct zset *z)
{
    struct reach reach;
    struct results results;
    reach_find(z, &s->shape, &reach);
    if (call_is_long(c, reach.members * (1 + polygon_cost(s))))
        return;
    bool done = results_find(c, s, z, &reach, &results);
    if (done && s->sort != GEO_SORT_NONE)
        done = call_sort(c, results.sorted, results.count,
                         &(struct call_order){compare_distance, &s->sort});
    if (!done) {
        reply_error(c->reply, REPLY_OOM);
        results_free(&results);
        return;
    }
    if (s->limit > 0 && results.count > s->limit)
        results.count = s->limit;
    if (s->store)
        results_store(c, s, &results);
    else
        results_reply(c, s, &results);
    results_free(&results);
}

static void search_command(struct call *c, enum geo_family family, bool stores)
{
    struct geo_search s = {.family = family, .may_store = stores};
    struct aggregate a;
    bool stores_first = family == GEO_SEARCH && stores;
    if (stores_first)
        s.store = &c->keys[0];
    if (zset_find(c, &c->keys[stores_first], &a) && geo_search_parse(c, &s, a.object)) {
        if (a.object)
            search(c, &s, a.object);
        else
            absent_reply(c, &s);
    }
    free(s.polygon.vertices);
}

void cmd_georadius(struct call *c)
{
    search_command(c, GEO_RADIUS, true);
}

void cmd_georadius_ro(struct call *c)
{
    search_command(c, GEO_RADIUS, false);
}

void cmd_georadiusbymember(struct call *c)
{
    search_command(c, GEO_RADIUS_MEMBER, true);
}

void cmd_georadiusbymember_ro(struct call *c)
{
    search_command(c, GEO_RADIUS_MEMBER, false);
}

void cmd_geosearch(struct call *c)
{
    search_command(c, GEO_SEARCH, false);
}

void cmd_geosearchstore(struct call *c)
{
    search_command(c, GEO_SEARCH, true);
}
