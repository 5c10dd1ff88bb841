/* Places within a circle, box or polygon: GEOSEARCH, GEOSEARCHSTORE and the GEORADIUS commands. */
#include <stdlib.h>
#include "call_sort.h"
#include "families.h"
#include "geo_args.h"
#include "geo_parse.h"
#include "propagate_stored.h"
#include "zset_rows.h"

/* A place that was found. */
struct found {
    struct zset_item item; /* its member lies in the set or in item.text */
    struct geo_point point;
    double distance_m;
};

/* With COUNT, there is room for only a multiple of that count. Whenever it is full, the best places
 * stay, and the last of them bounds the rest of the search. */
struct results {
    struct found *found;
    const void **sorted; /* pointers to them, in the order of the reply; then to discarded ones */
    uint64_t count, room;
    const struct found *bound; /* NULL until places are discarded */
    bool has_borderline;       /* only for a store: geo_sieve_is_borderline() */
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

static int compare_distance(const void *arg, const void *a, const void *b)
{
    const enum geo_sort *sort = arg;
    const struct found *x = a, *y = b;
    int order = (x->distance_m > y->distance_m) - (x->distance_m < y->distance_m);
    return *sort == GEO_SORT_DESC ? -order : order;
}

/* Sorts the places, and discards those beyond COUNT. Returns false when out of memory. */
static bool results_trim(struct call *c, const struct geo_search *s, struct results *r)
{
    const struct call_order order = {compare_distance, &s->sort};
    if (s->sort != GEO_SORT_NONE && !call_sort(c, r->sorted, r->count, &order))
        return false;
    if (s->limit > 0 && r->count > s->limit) {
        r->count = s->limit;
        r->bound = r->sorted[r->count - 1];
    }
    return true;
}

static void found_keep(struct results *r, const struct found *place)
{
    struct found *f = r->bound ? (void *)(uintptr_t)r->sorted[r->count] : &r->found[r->count];
    *f = *place;
    if (place->item.member.data == (const uint8_t *)place->item.text)
        f->item.member.data = (const uint8_t *)f->item.text;
    r->sorted[r->count++] = f;
}

/* Returns the extra cost, in elements, of testing one place against the polygon. */
static uint32_t polygon_cost(const struct geo_search *s)
{
    return s->polygon.count / 32;
}

/* With ANY the search ends as soon as there are enough, and defers the call if it turns out
 * long. Returns false when out of memory. */
static bool reach_search(struct call *c, const struct geo_search *s, const struct zset *z,
                         const struct reach *reach, struct results *r)
{
    uint64_t enough = s->any ? s->limit : UINT64_MAX, steps = 0;
    struct geo_sieve sieve = geo_sieve_make(&s->shape);
    struct zset_iter it;
    struct found place;
    for (const struct zset_span *span = reach->spans; span < reach->spans + reach->count; span++) {
        for (uint64_t i = 0; i < span->count && r->count < enough; i++) {
            steps += 1 + polygon_cost(s);
            if (call_is_long(c, steps))
                return true;
            if (i == 0)
                zset_iter_init(&it, z, span->first, false);
            CHECK(zset_iter_next(&it, &place.item));
            place.point = geo_point_of(place.item.score);
            r->has_borderline |= s->store && geo_sieve_is_borderline(&sieve, place.point);
            if (geo_sieve_takes(&sieve, place.point, &place.distance_m) &&
                (!r->bound || compare_distance(&s->sort, &place, r->bound) < 0))
                found_keep(r, &place);
            if (r->count == r->room && !results_trim(c, s, r))
                return false;
            call_pace(c, 2 + polygon_cost(s));
        }
    }
    return true;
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
    uint64_t factor = s->any ? 1 : 4;
    bool is_limited = s->limit > 0 && s->limit < reach->members / factor;
    uint64_t room = 1 + (is_limited ? factor * s->limit : reach->members);
    *results = (struct results){.found = malloc(room * sizeof(*results->found)),
                                .sorted = malloc(room * sizeof(*results->sorted)),
                                .room = room};
    return results->found && results->sorted && reach_search(c, s, z, reach, results) &&
           (call_is_deferred(c) || results_trim(c, s, results));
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
    struct zset_rows rows = {.call = c, .expected = r->count};
    bool done = true;
    for (uint64_t i = 0; done && i < r->count; i++) {
        const struct found *f = r->sorted[i];
        double score = s->store_distance ? f->distance_m / s->shape.unit_m : f->item.score;
        double *stored = zset_rows_merge(&rows, &f->item); /* the ranges may overlap */
        if (stored)
            *stored = score;
        done = stored;
        call_pace(c, work_cost(f->item.member.len));
    }
    struct zset *z = done ? zset_rows_build(&rows) : NULL;
    zset_rows_free(&rows);
    return z;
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

/* Returns true if a replica could reject the command, or store another set than z. */
static bool result_is_propagated(const struct call *c, const struct geo_search *s,
                                 const struct results *r, const struct zset *z)
{
    bool is_cut = s->limit > 0 && r->count == s->limit;
    /* The last bits of a distance depend on the server's version, C library and CPU. They also
     * decide which places COUNT drops, and so does an unstable sort. */
    bool depends_on_distances = s->store_distance || r->has_borderline || is_cut;
    bool has_duplicates = zset_count(z) < r->count; /* on which Redis fails an assertion */
    return (depends_on_distances && result_fits_replicas(c, zset_mem_bytes(z))) || has_duplicates ||
           s->shape.polygon || !numbers_are_portable(c);
}

static void results_store(struct call *c, const struct geo_search *s, const struct results *r)
{
    struct zset *z = results_to_zset(c, s, r);
    const char *event = s->family == GEO_SEARCH ? "geosearchstore" : "georadiusstore";
    bool as_result = z && result_is_propagated(c, s, r, z);
    if (!z)
        reply_error(c->reply, REPLY_OOM);
    else if (zset_store(c, s->store, z, event) && as_result)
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
    uint64_t least = s->any && s->limit < reach.members ? s->limit : reach.members;
    if (call_is_long(c, least * (1 + polygon_cost(s))))
        return;
    if (!results_find(c, s, z, &reach, &results))
        reply_error(c->reply, REPLY_OOM);
    else if (!call_is_deferred(c) && s->store)
        results_store(c, s, &results);
    else if (!call_is_deferred(c))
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
