/* Places on the earth as Redis has them: a score of 52 bits that interleaves longitude and
 * latitude, distances on a sphere, and the ranges of scores that cover a shape. Every operation is
 * in the order in which Redis does it, since distances become scores (STOREDIST) and decide what is
 * within a radius. Pure. Source: Web Mercator's limits of latitude, the haversine formula. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "slice.h"

#define GEO_LON_MAX 180.0
#define GEO_LAT_MAX 85.05112878

/* In degrees. */
struct geo_point {
    double lon, lat;
};

bool geo_point_valid(struct geo_point p);
/* Of a valid point. */
double geo_score(struct geo_point p);
/* The same as an integer: at the edges it has a bit more than a score. */
uint64_t geo_bits(struct geo_point p);
/* The middle of the score's cell; any double is taken. */
struct geo_point geo_point_of(double score);
/* The geohash that others know, for latitudes from -90 to 90; no NUL. */
#define GEO_HASH_TEXT_SIZE 11
void geo_hash_text(struct geo_point p, char text[GEO_HASH_TEXT_SIZE]);

double geo_distance_m(struct geo_point a, struct geo_point b);

/* Metres in m, km, ft, mi; 0: unknown. */
double geo_unit_m(struct slice name);

struct geo_area {
    struct geo_point min, max;
};

/* Edges are straight lines in the plane of longitude and latitude, as in Valkey. */
struct geo_polygon {
    struct geo_point *vertices; /* owned by the caller */
    uint32_t count;
    struct geo_area bounds;
    double x, y, z; /* the sum of the vertices as unit vectors */
};
/* Appends a valid point. The polygon starts zeroed, except for vertices, which must have room. */
void geo_polygon_add(struct geo_polygon *polygon, struct geo_point p);
/* Returns the mean of the vertices on the sphere, from which distances are measured. */
struct geo_point geo_polygon_center(const struct geo_polygon *polygon);

struct geo_shape {
    const struct geo_polygon *polygon; /* if not NULL, only center and unit_m also apply */
    struct geo_point center;
    bool is_box;
    double unit_m;                /* what the following are in */
    double radius, width, height; /* of a circle; of a box */
};
/* The same with what is worked out once for many points: how far from the centre, in degrees, any
 * can lie, so that most that are outside cost no sine. */
struct geo_sieve {
    struct geo_shape shape;
    double lon_reach, lat_reach;
    double center_lat_cos;
};
struct geo_sieve geo_sieve_make(const struct geo_shape *s);
/* False: outside; else the distance from the centre. */
bool geo_sieve_takes(const struct geo_sieve *s, struct geo_point p, double *distance_m);
/* Returns true if p is so close to the edge of a circle or box that rounding may decide whether it
 * is inside. */
[[nodiscard]] bool geo_sieve_is_borderline(const struct geo_sieve *s, struct geo_point p);

/* min <= score < max */
struct geo_range {
    double min, max;
};
#define GEO_RANGES_MAX 9
/* Ranges that hold every point of the shape, and others: the cell of the centre, then its
 * neighbours. How many. */
unsigned geo_shape_ranges(const struct geo_shape *s, struct geo_range ranges[GEO_RANGES_MAX]);
