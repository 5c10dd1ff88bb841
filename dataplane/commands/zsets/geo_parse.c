#include "geo_parse.h"
#include <stdlib.h>
#include "families.h"
#include "geo_args.h"

#define NO_MEMBER "ERR could not decode requested zset member"

/* Where options begin. */
static uint32_t options_begin(const struct geo_search *s)
{
    switch (s->family) {
    case GEO_RADIUS:
        return 6;
    case GEO_RADIUS_MEMBER:
        return 5;
    default:
        return s->may_store ? 3 : 2;
    }
}

static bool is_word(const struct call *c, uint32_t at, const char *word)
{
    return slice_equal_word(c->argv[at], word);
}

/* ---- shapes; false: an error was replied ---- */

static bool center_of_member(struct call *c, struct geo_search *s, const struct zset *z,
                             uint32_t at)
{
    if (!z || geo_member(z, c->argv[at], &s->shape.center))
        return true;
    reply_error(c->reply, NO_MEMBER);
    return false;
}

static bool length_parse(struct call *c, uint32_t at, const char *error, double *length)
{
    if (parse_double(c->argv[at], length))
        return true;
    reply_error(c->reply, error);
    return false;
}

/* A radius and its unit. */
static bool radius_parse(struct call *c, struct geo_search *s, uint32_t at)
{
    s->shape.is_box = false;
    if (!length_parse(c, at, "ERR need numeric radius", &s->shape.radius))
        return false;
    if (s->shape.radius < 0) {
        reply_error(c->reply, "ERR radius cannot be negative");
        return false;
    }
    return arg_geo_unit(c, c->argv[at + 1], &s->shape.unit_m);
}

static bool box_parse(struct call *c, struct geo_search *s, uint32_t at)
{
    s->shape.is_box = true;
    if (!length_parse(c, at, "ERR need numeric width", &s->shape.width) ||
        !length_parse(c, at + 1, "ERR need numeric height", &s->shape.height))
        return false;
    if (s->shape.width < 0 || s->shape.height < 0) {
        reply_error(c->reply, "ERR height or width cannot be negative");
        return false;
    }
    return arg_geo_unit(c, c->argv[at + 2], &s->shape.unit_m);
}

/* What stands before the options. */
static bool fixed_parse(struct call *c, struct geo_search *s, const struct zset *z)
{
    switch (s->family) {
    case GEO_RADIUS:
        return arg_geo_point(c, 2, &s->shape.center) && radius_parse(c, s, 4);
    case GEO_RADIUS_MEMBER:
        /* Without a source Redis does not look at the radius. */
        return !z || (center_of_member(c, s, z, 2) && radius_parse(c, s, 3));
    default:
        return true;
    }
}

/* ---- options: how many arguments one takes; 0: it is none ---- */

/* For results that are more than a failed comparison: an error was replied. */
#define OPTION_FAILED UINT32_MAX

static uint32_t taken_if(bool parsed, uint32_t arguments)
{
    return parsed ? arguments : OPTION_FAILED;
}

static uint32_t flag_parse(struct call *c, struct geo_search *s, uint32_t i)
{
    if (is_word(c, i, "withdist"))
        s->with_distance = true;
    else if (is_word(c, i, "withhash"))
        s->with_score = true;
    else if (is_word(c, i, "withcoord"))
        s->with_point = true;
    else if (is_word(c, i, "any"))
        s->any = true;
    else if (is_word(c, i, "asc"))
        s->sort = GEO_SORT_ASC;
    else if (is_word(c, i, "desc"))
        s->sort = GEO_SORT_DESC;
    else
        return 0;
    return 1;
}

static bool count_parse(struct call *c, struct geo_search *s, struct slice text)
{
    int64_t count;
    if (!arg_i64(c, text, &count))
        return false;
    if (count <= 0) {
        reply_error(c->reply, "ERR COUNT must be > 0");
        return false;
    }
    s->limit = (uint64_t)count;
    return true;
}

/* The call's key of that name: command_keys_georadius() has found it. */
static bool store_parse(struct call *c, struct geo_search *s, struct slice name)
{
    for (uint32_t i = 1; i < c->key_count; i++) {
        if (slice_equal(c->keys[i].name, name))
            s->store = &c->keys[i];
    }
    return true;
}

static uint32_t common_parse(struct call *c, struct geo_search *s, uint32_t i)
{
    bool argument = i + 1 < c->argc, radius = s->family != GEO_SEARCH;
    if (argument && is_word(c, i, "count"))
        return taken_if(count_parse(c, s, c->argv[i + 1]), 2);
    bool store = is_word(c, i, "store"), distances = is_word(c, i, "storedist");
    if (radius && s->may_store && argument && (store || distances)) {
        s->store_distance = distances;
        return taken_if(store_parse(c, s, c->argv[i + 1]), 2);
    }
    if (!radius && s->may_store && distances) {
        s->store_distance = true;
        return 1;
    }
    return flag_parse(c, s, i);
}

/* BYPOLYGON at argv[i]: the number of vertices, then their coordinates. */
static uint32_t polygon_parse(struct call *c, struct geo_search *s, uint32_t i)
{
    int64_t count;
    if (!arg_range(c, c->argv[i + 1], INT32_MIN, INT32_MAX, "ERR invalid number of vertices",
                   &count))
        return OPTION_FAILED;
    if (count < 3 || count > (c->argc - i - 2) / 2) {
        reply_error(c->reply, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
        return OPTION_FAILED;
    }
    free(s->polygon.vertices);
    s->polygon = (struct geo_polygon){.vertices = malloc((size_t)count * sizeof(struct geo_point))};
    if (!s->polygon.vertices) {
        reply_error(c->reply, REPLY_OOM);
        return OPTION_FAILED;
    }
    for (uint32_t v = 0; v < count; v++) {
        struct geo_point p;
        if (!arg_geo_point(c, i + 2 + 2 * v, &p))
            return OPTION_FAILED;
        geo_polygon_add(&s->polygon, p);
        call_pace(c, 2);
    }
    s->shape = (struct geo_shape){
        .polygon = &s->polygon, .center = geo_polygon_center(&s->polygon), .unit_m = 1};
    return 2 + 2 * (uint32_t)count;
}

static uint32_t shape_parse(struct call *c, struct geo_search *s, const struct zset *z, uint32_t i)
{
    uint32_t behind = c->argc - i - 1;
    bool has_other = s->from_member || s->from_point || s->by_radius || s->by_box;
    if (behind >= 2 && !has_other && is_word(c, i, "bypolygon"))
        return polygon_parse(c, s, i);
    if (s->shape.polygon)
        return 0;
    if (behind >= 1 && !s->from_point && is_word(c, i, "frommember")) {
        s->from_member = true;
        return taken_if(center_of_member(c, s, z, i + 1), 2);
    }
    if (behind >= 2 && !s->from_member && is_word(c, i, "fromlonlat")) {
        s->from_point = true;
        return taken_if(arg_geo_point(c, i + 1, &s->shape.center), 3);
    }
    if (behind >= 2 && !s->by_box && is_word(c, i, "byradius")) {
        s->by_radius = true;
        return taken_if(radius_parse(c, s, i + 1), 3);
    }
    if (behind >= 3 && !s->by_radius && is_word(c, i, "bybox")) {
        s->by_box = true;
        return taken_if(box_parse(c, s, i + 1), 4);
    }
    return 0;
}

static bool options_parse(struct call *c, struct geo_search *s, const struct zset *z)
{
    for (uint32_t i = options_begin(s), taken; i < c->argc; i += taken) {
        taken = common_parse(c, s, i);
        if (taken == 0 && s->family == GEO_SEARCH)
            taken = shape_parse(c, s, z, i);
        if (taken == 0)
            reply_error(c->reply, REPLY_SYNTAX);
        if (taken == 0 || taken == OPTION_FAILED)
            return false;
    }
    return true;
}

/* ---- together ---- */

static bool reply_exactly_one(struct call *c, const char *which)
{
    reply_errorf(c->reply, "ERR exactly one of %s can be specified for %.*s", which,
                 (int)c->argv[0].len, (const char *)c->argv[0].data);
    return false;
}

bool geo_search_parse(struct call *c, struct geo_search *s, const struct zset *z)
{
    bool search = s->family == GEO_SEARCH;
    if (!fixed_parse(c, s, z) || !options_parse(c, s, z))
        return false;
    if (s->store && (s->with_distance || s->with_score || s->with_point)) {
        reply_errorf(c->reply,
                     "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                     search ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
        return false;
    }
    bool needs_center = search && !s->shape.polygon;
    if (needs_center && !s->from_member && !s->from_point)
        return reply_exactly_one(c, "FROMMEMBER or FROMLONLAT");
    if (needs_center && !s->by_radius && !s->by_box)
        return reply_exactly_one(c, "BYRADIUS and BYBOX");
    if (s->any && s->limit == 0) {
        reply_error(c->reply, "ERR the ANY argument requires COUNT argument");
        return false;
    }
    /* The nearest are meant. */
    if (s->limit > 0 && s->sort == GEO_SORT_NONE && !s->any)
        s->sort = GEO_SORT_ASC;
    return true;
}

/* The source, and what STORE and STOREDIST name. */
int command_keys_georadius(const struct slice *argv, uint32_t argc, uint32_t *out, uint32_t max)
{
    uint32_t count = 1;
    if (max > 0)
        out[0] = 1;
    for (uint32_t i = 5; i + 1 < argc; i++) {
        if (!slice_equal_word(argv[i], "store") && !slice_equal_word(argv[i], "storedist"))
            continue;
        i++;
        if (count < max)
            out[count] = i;
        count++;
    }
    return (int)count;
}
