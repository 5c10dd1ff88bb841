/* Places as members of sorted sets: adding, distances, coordinates. Searches stand in geo_search.c.
 */
#include "geo.h"
#include <stdlib.h>
#include "charconv.h"
#include "families.h"
#include "geo_args.h"
#include "propagate.h"
#include "reserve.h"

#define DISTANCE_TEXT_SIZE 512 /* any double with four decimals */

bool arg_geo_point(struct call *c, uint32_t at, struct geo_point *p)
{
    if (!parse_double(c->argv[at], &p->lon) || !parse_double(c->argv[at + 1], &p->lat)) {
        reply_error(c->reply, REPLY_NOT_FLOAT);
        return false;
    }
    if (geo_point_valid(*p))
        return true;
    reply_errorf(c->reply, "ERR invalid longitude,latitude pair %f,%f", p->lon, p->lat);
    return false;
}

bool arg_geo_unit(struct call *c, struct slice name, double *unit_m)
{
    *unit_m = geo_unit_m(name);
    if (*unit_m > 0)
        return true;
    reply_error(c->reply, "ERR unsupported unit provided. please use M, KM, FT, MI");
    return false;
}

void reply_geo_distance(struct call *c, double distance)
{
    char text[DISTANCE_TEXT_SIZE];
    size_t len = charconv_print(text, sizeof(text), distance, CHARCONV_FIXED, 4);
    reply_bulk(c->reply, slice_from(text, len));
}

void reply_geo_point(struct call *c, struct geo_point p)
{
    reply_array(c->reply, 2);
    reply_double_human(c->reply, p.lon);
    reply_double_human(c->reply, p.lat);
}

/* ---- GEOADD ---- */

struct geoadd {
    struct zset_pairs pairs;
    uint32_t first; /* argument of the first longitude */
};

/* False: an error was replied. */
static bool geoadd_parse(struct call *c, struct geoadd *add)
{
    uint32_t at = 2;
    for (; at < c->argc; at++) {
        if (slice_equal_word(c->argv[at], "nx"))
            add->pairs.flags |= ZSET_NX;
        else if (slice_equal_word(c->argv[at], "xx"))
            add->pairs.flags |= ZSET_XX;
        else if (slice_equal_word(c->argv[at], "ch"))
            add->pairs.count_all = true;
        else
            break;
    }
    bool both = (add->pairs.flags & ZSET_NX) && (add->pairs.flags & ZSET_XX);
    add->first = at;
    add->pairs.count = (c->argc - at) / 3;
    add->pairs.member_first = at + 2;
    add->pairs.member_step = 3;
    if ((c->argc - at) % 3 == 0 && add->pairs.count > 0 && !both)
        return true;
    reply_error(c->reply, REPLY_SYNTAX);
    return false;
}

static bool scores_fill(struct call *c, const struct geoadd *add, double *scores)
{
    for (uint32_t i = 0; i < add->pairs.count; i++) {
        struct geo_point p;
        if (!arg_geo_point(c, add->first + 3 * i, &p))
            return false;
        scores[i] = geo_score(p);
        call_pace(c, 1);
    }
    return true;
}

/* As ZADD, so that no replica computes scores of its own. */
static void say_zadd(struct call *c, const struct geoadd *add)
{
    const struct zset_pairs *pairs = &add->pairs;
    struct slice *argv = must_malloc((add->first + 2 * pairs->count) * sizeof(*argv));
    char(*scores)[NUMBER_TEXT_SIZE] = must_malloc(pairs->count * sizeof(*scores));
    memcpy(argv, c->argv, add->first * sizeof(*argv));
    argv[0] = SAY("zadd");
    for (uint32_t i = 0; i < pairs->count; i++) {
        struct geo_point p;
        arg_geo_point(c, add->first + 3 * i, &p);
        argv[add->first + 2 * i] = call_number(scores[i], (int64_t)geo_bits(p));
        argv[add->first + 2 * i + 1] = c->argv[add->first + 3 * i + 2];
        call_pace(c, 1);
    }
    repl_command(c->worker, argv, add->first + 2 * pairs->count);
    free(scores);
    free(argv);
}

void cmd_geoadd(struct call *c)
{
    struct geoadd add = {.first = 0};
    if (!geoadd_parse(c, &add))
        return;
    double *scores = malloc(add.pairs.count * sizeof(*scores));
    add.pairs.scores = scores;
    if (!scores)
        reply_error(c->reply, REPLY_OOM);
    else if (scores_fill(c, &add, scores))
        zset_add_pairs(c, &add.pairs);
    if (call_has_changed(c))
        say_zadd(c, &add);
    free(scores);
}

/* ---- looking ---- */

void cmd_geodist(struct call *c)
{
    struct aggregate a;
    struct geo_point from, to;
    double unit_m = 1;
    if (c->argc > 5) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (c->argc == 5 && !arg_geo_unit(c, c->argv[4], &unit_m))
        return;
    if (!zset_find(c, &c->keys[0], &a))
        return;
    if (a.object && geo_member(a.object, c->argv[2], &from) &&
        geo_member(a.object, c->argv[3], &to))
        reply_geo_distance(c, geo_distance_m(from, to) / unit_m);
    else
        reply_null(c->reply);
}

void cmd_geohash(struct call *c)
{
    struct aggregate a;
    struct geo_point p;
    char text[GEO_HASH_TEXT_SIZE];
    if (!zset_find(c, &c->keys[0], &a))
        return;
    reply_array(c->reply, c->argc - 2);
    for (uint32_t i = 2; i < c->argc && call_pace(c, 1); i++) {
        if (!a.object || !geo_member(a.object, c->argv[i], &p)) {
            reply_null(c->reply);
            continue;
        }
        geo_hash_text(p, text);
        reply_bulk(c->reply, slice_from(text, sizeof(text)));
    }
}

void cmd_geopos(struct call *c)
{
    struct aggregate a;
    struct geo_point p;
    if (!zset_find(c, &c->keys[0], &a))
        return;
    reply_array(c->reply, c->argc - 2);
    for (uint32_t i = 2; i < c->argc && call_pace(c, 4); i++) {
        if (a.object && geo_member(a.object, c->argv[i], &p))
            reply_geo_point(c, p);
        else
            reply_null_array(c->reply);
    }
}
