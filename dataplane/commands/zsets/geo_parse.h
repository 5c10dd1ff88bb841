/* The arguments of searches for places. */
#pragma once
#include "command.h"
#include "geo.h"
#include "zset.h"

enum geo_family { GEO_RADIUS, GEO_RADIUS_MEMBER, GEO_SEARCH };
enum geo_sort { GEO_SORT_NONE, GEO_SORT_ASC, GEO_SORT_DESC };

struct geo_search {
    enum geo_family family;  /* the caller's */
    bool may_store;          /* the caller's */
    const struct key *store; /* NULL: reply; the caller's for GEOSEARCHSTORE */
    bool store_distance;     /* distances become scores */
    struct geo_shape shape;  /* when the source is there */
    struct geo_polygon polygon; /* the caller frees its vertices, also after an error */
    enum geo_sort sort;
    bool any;
    uint64_t limit; /* 0: none */
    bool with_distance, with_score, with_point;
    bool from_member, from_point, by_radius, by_box; /* of GEO_SEARCH: said so far */
};

/* All of argv; z: the source, or NULL. False: an error was replied. */
bool geo_search_parse(struct call *c, struct geo_search *s, const struct zset *z);
