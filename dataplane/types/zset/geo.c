#include "geo.h"
#include <math.h>
#include <stdint.h>
#include "check.h"
#include "number_cast.h"

#define RADIANS_PER_DEGREE (M_PI / 180.0)
#define EARTH_RADIUS_M 6372797.560856
#define MERCATOR_MAX_M 20037726.37
#define HASH_LAT_MAX 90.0 /* of the geohash that others know */
#define STEP_MAX 26       /* bits of each coordinate */
#define HALF_MASK 0x5555555555555555u

/* One cell of a grid of 2^step by 2^step, by number of column and row. Numbers may be one too large
 * at the upper limit of a coordinate. */
struct cell {
    uint32_t lon, lat;
    unsigned step; /* 0: no cell */
};

/* ---- bits ---- */

/* Every other bit becomes a bit of its own place. */
static uint64_t bits_spread(uint32_t value)
{
    uint64_t x = value;
    x = (x | x << 16) & 0x0000FFFF0000FFFFu;
    x = (x | x << 8) & 0x00FF00FF00FF00FFu;
    x = (x | x << 4) & 0x0F0F0F0F0F0F0F0Fu;
    x = (x | x << 2) & 0x3333333333333333u;
    return (x | x << 1) & HALF_MASK;
}

static uint32_t bits_gather(uint64_t x)
{
    x &= HALF_MASK;
    x = (x | x >> 1) & 0x3333333333333333u;
    x = (x | x >> 2) & 0x0F0F0F0F0F0F0F0Fu;
    x = (x | x >> 4) & 0x00FF00FF00FF00FFu;
    x = (x | x >> 8) & 0x0000FFFF0000FFFFu;
    return (uint32_t)(x | x >> 16);
}

static uint64_t cell_bits(struct cell c)
{
    return bits_spread(c.lat) | bits_spread(c.lon) << 1;
}

static struct cell cell_of_bits(uint64_t bits)
{
    return (struct cell){bits_gather(bits >> 1), bits_gather(bits), STEP_MAX};
}

/* Where a coordinate between -max and max falls. */
static uint32_t coordinate_index(double value, double max, unsigned step)
{
    double offset = (value - -max) / (max - -max);
    offset *= (double)(UINT64_C(1) << step);
    return (uint32_t)offset;
}

static struct cell cell_of(struct geo_point p, double lat_max, unsigned step)
{
    return (struct cell){coordinate_index(p.lon, GEO_LON_MAX, step),
                         coordinate_index(p.lat, lat_max, step), step};
}

/* Where the cell of an index begins. */
static double coordinate_at(double index, double max, unsigned step)
{
    return -max + (index * 1.0 / (double)(UINT64_C(1) << step)) * (max - -max);
}

/* Inline, so that a constant step turns the divisions into multiplications. */
static inline struct geo_area cell_area(struct cell c)
{
    double lon = c.lon, lat = c.lat;
    return (struct geo_area){
        {coordinate_at(lon, GEO_LON_MAX, c.step), coordinate_at(lat, GEO_LAT_MAX, c.step)},
        {coordinate_at(lon + 1, GEO_LON_MAX, c.step), coordinate_at(lat + 1, GEO_LAT_MAX, c.step)}};
}

static double clamp(double value, double max)
{
    if (value > max)
        return max;
    return value < -max ? -max : value;
}

/* ---- points ---- */

bool geo_point_valid(struct geo_point p)
{
    return p.lon >= -GEO_LON_MAX && p.lon <= GEO_LON_MAX && p.lat >= -GEO_LAT_MAX &&
           p.lat <= GEO_LAT_MAX;
}

uint64_t geo_bits(struct geo_point p)
{
    return cell_bits(cell_of(p, GEO_LAT_MAX, STEP_MAX));
}

double geo_score(struct geo_point p)
{
    return (double)geo_bits(p);
}

struct geo_point geo_point_of(double score)
{
    /* The score need not come from GEOADD, so it may be out of range. */
    struct geo_area a = cell_area(cell_of_bits(number_to_u64(score)));
    return (struct geo_point){clamp((a.min.lon + a.max.lon) / 2, GEO_LON_MAX),
                              clamp((a.min.lat + a.max.lat) / 2, GEO_LAT_MAX)};
}

void geo_hash_text(struct geo_point p, char text[GEO_HASH_TEXT_SIZE])
{
    static const char digits[] = "0123456789bcdefghjkmnpqrstuvwxyz";
    uint64_t bits = cell_bits(cell_of(p, HASH_LAT_MAX, STEP_MAX));
    /* 52 bits fill ten digits; the last one is always 0. */
    for (unsigned i = 0; i < GEO_HASH_TEXT_SIZE - 1; i++)
        text[i] = digits[bits >> (52 - (i + 1) * 5) & 31];
    text[GEO_HASH_TEXT_SIZE - 1] = '0';
}

static double radians(double degrees)
{
    return degrees * RADIANS_PER_DEGREE;
}

static double degrees(double radians)
{
    return radians / RADIANS_PER_DEGREE;
}

static double lat_distance_m(double a, double b)
{
    return EARTH_RADIUS_M * fabs(radians(b) - radians(a));
}

/* a_cos: of a's latitude. */
static double distance_m(struct geo_point a, double a_cos, struct geo_point b)
{
    double v = sin((radians(b.lon) - radians(a.lon)) / 2);
    if (v == 0.0)
        return lat_distance_m(a.lat, b.lat);
    double lat_a = radians(a.lat), lat_b = radians(b.lat);
    double u = sin((lat_b - lat_a) / 2);
    return 2.0 * EARTH_RADIUS_M * asin(sqrt(u * u + a_cos * cos(lat_b) * v * v));
}

double geo_distance_m(struct geo_point a, struct geo_point b)
{
    return distance_m(a, cos(radians(a.lat)), b);
}

double geo_unit_m(struct slice name)
{
    static const struct {
        const char *name;
        double metres;
    } units[] = {{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}};
    for (unsigned i = 0; i < count_of(units); i++) {
        if (slice_equal_word(name, units[i].name))
            return units[i].metres;
    }
    return 0;
}

/* ---- polygons ---- */

void geo_polygon_add(struct geo_polygon *polygon, struct geo_point p)
{
    struct geo_area *b = &polygon->bounds;
    if (polygon->count == 0)
        *b = (struct geo_area){p, p};
    b->min = (struct geo_point){fmin(b->min.lon, p.lon), fmin(b->min.lat, p.lat)};
    b->max = (struct geo_point){fmax(b->max.lon, p.lon), fmax(b->max.lat, p.lat)};
    polygon->vertices[polygon->count++] = p;
    polygon->x += cos(radians(p.lat)) * cos(radians(p.lon));
    polygon->y += cos(radians(p.lat)) * sin(radians(p.lon));
    polygon->z += sin(radians(p.lat));
}

struct geo_point geo_polygon_center(const struct geo_polygon *polygon)
{
    double x = polygon->x, y = polygon->y;
    return (struct geo_point){degrees(atan2(y, x)),
                              degrees(atan2(polygon->z, sqrt(x * x + y * y)))};
}

/* The even-odd rule: a ray from p to the east crosses an odd number of edges if p is inside. */
static bool polygon_contains(const struct geo_polygon *polygon, struct geo_point p)
{
    if (p.lat < polygon->bounds.min.lat || p.lat > polygon->bounds.max.lat)
        return false;
    unsigned crossings = 0;
    struct geo_point from = polygon->vertices[polygon->count - 1];
    for (uint32_t i = 0; i < polygon->count; from = polygon->vertices[i++]) {
        struct geo_point to = polygon->vertices[i];
        if ((from.lat > p.lat) == (to.lat > p.lat))
            continue;
        double edge_lon = to.lon + (from.lon - to.lon) * (p.lat - to.lat) / (from.lat - to.lat);
        crossings += edge_lon > p.lon;
    }
    return crossings % 2 == 1;
}

/* Returns the distance from center to the farthest corner of an area. */
static double area_radius_m(const struct geo_area *a, struct geo_point center)
{
    double radius = 0;
    for (unsigned i = 0; i < 4; i++) {
        struct geo_point corner = {i & 1 ? a->max.lon : a->min.lon,
                                   i & 2 ? a->max.lat : a->min.lat};
        radius = fmax(radius, geo_distance_m(center, corner));
    }
    return radius;
}

/* ---- shapes ---- */

/* What lies just outside is left to the exact comparison. */
static double reach(double angle)
{
    return degrees(angle) * (1 + 1e-6) + 1e-9;
}

/* A distance is 2 R asin(sqrt(sin²(lat/2) + cos cos' sin²(lon/2))), with differences of latitude and
 * longitude: no less than either part alone, the second where the cosines are smallest. */
struct geo_sieve geo_sieve_make(const struct geo_shape *s)
{
    double height = s->unit_m * (s->is_box ? s->height / 2 : s->radius) / EARTH_RADIUS_M;
    double width = s->unit_m * (s->is_box ? s->width / 2 : s->radius) / EARTH_RADIUS_M;
    double center = cos(radians(s->center.lat));
    double farthest = fabs(radians(s->center.lat)) + height;
    double least = farthest < M_PI / 2 ? cos(farthest) : 0;
    double sine = sin(width / 2) / (s->is_box ? least : sqrt(center * least));
    bool bounded = width < M_PI / 2 && least > 0 && sine < 0.9;
    return (struct geo_sieve){.shape = *s,
                              .lon_reach = bounded ? reach(2 * asin(sine)) : INFINITY,
                              .lat_reach = reach(height),
                              .center_lat_cos = center};
}

static bool is_far(const struct geo_sieve *s, struct geo_point p)
{
    double lon = fabs(p.lon - s->shape.center.lon);
    return fabs(p.lat - s->shape.center.lat) > s->lat_reach ||
           (lon > s->lon_reach && 2 * GEO_LON_MAX - lon > s->lon_reach);
}

bool geo_sieve_takes(const struct geo_sieve *sieve, struct geo_point p, double *distance)
{
    const struct geo_shape *s = &sieve->shape;
    if (s->polygon ? !polygon_contains(s->polygon, p) : is_far(sieve, p))
        return false;
    if (s->is_box) {
        double width_m = s->width * s->unit_m, height_m = s->height * s->unit_m;
        struct geo_point beside = {s->center.lon, p.lat};
        if (lat_distance_m(p.lat, s->center.lat) > height_m / 2 ||
            geo_distance_m(p, beside) > width_m / 2)
            return false;
    }
    *distance = distance_m(s->center, sieve->center_lat_cos, p);
    return s->is_box || s->polygon || !(*distance > s->radius * s->unit_m);
}

static bool is_nearly(double distance_m, double limit_m)
{
    constexpr double rounding_max_m = 1e-5; /* rounding errors are a few nanometres */
    return fabs(distance_m - limit_m) < rounding_max_m;
}

bool geo_sieve_is_borderline(const struct geo_sieve *sieve, struct geo_point p)
{
    const struct geo_shape *s = &sieve->shape;
    if (s->polygon || is_far(sieve, p))
        return false;
    if (!s->is_box)
        return is_nearly(distance_m(s->center, sieve->center_lat_cos, p), s->radius * s->unit_m);
    struct geo_point beside = {s->center.lon, p.lat};
    return is_nearly(lat_distance_m(p.lat, s->center.lat), s->height * s->unit_m / 2) ||
           is_nearly(geo_distance_m(p, beside), s->width * s->unit_m / 2);
}

/* Coordinates that the shape reaches to. Meridians are closest on the side of the pole. */
static struct geo_area shape_bounds(const struct geo_shape *s)
{
    if (s->polygon)
        return s->polygon->bounds;
    double height = s->unit_m * (s->is_box ? s->height / 2 : s->radius);
    double width = s->unit_m * (s->is_box ? s->width / 2 : s->radius);
    double lat_delta = degrees(height / EARTH_RADIUS_M);
    double widest = s->center.lat < 0 ? s->center.lat - lat_delta : s->center.lat + lat_delta;
    double lon_delta = degrees(width / EARTH_RADIUS_M / cos(radians(widest)));
    return (struct geo_area){{s->center.lon - lon_delta, s->center.lat - lat_delta},
                         {s->center.lon + lon_delta, s->center.lat + lat_delta}};
}

/* The finest grid of which nine cells cover a radius, roughly; coarser towards the poles. */
static unsigned step_estimate(double radius_m, double lat)
{
    int step = 1;
    if (radius_m == 0)
        return STEP_MAX;
    for (; radius_m < MERCATOR_MAX_M; radius_m *= 2)
        step++;
    step -= 2 + (fabs(lat) > 66) + (fabs(lat) > 80);
    if (step < 1)
        return 1;
    return step > STEP_MAX ? STEP_MAX : (unsigned)step;
}

/* A cell so many columns and rows away, around the globe. */
static struct cell cell_beside(struct cell c, int columns, int rows)
{
    uint32_t mask = ((uint32_t)1 << c.step) - 1;
    if (columns != 0)
        c.lon = (c.lon + (uint32_t)columns) & mask;
    if (rows != 0)
        c.lat = (c.lat + (uint32_t)rows) & mask;
    return c;
}

/* Whether the cells around c do not reach to the bounds. */
static bool grid_is_too_fine(struct cell c, const struct geo_area *bounds)
{
    return cell_area(cell_beside(c, 0, 1)).max.lat < bounds->max.lat ||
           cell_area(cell_beside(c, 0, -1)).min.lat > bounds->min.lat ||
           cell_area(cell_beside(c, 1, 0)).max.lon < bounds->max.lon ||
           cell_area(cell_beside(c, -1, 0)).min.lon > bounds->min.lon;
}

static double shape_radius_m(const struct geo_shape *s)
{
    if (s->polygon)
        return area_radius_m(&s->polygon->bounds, s->center);
    double radius = s->radius;
    if (s->is_box)
        radius = sqrt((s->width / 2) * (s->width / 2) + (s->height / 2) * (s->height / 2));
    return radius * s->unit_m;
}

static struct geo_range cell_range(struct cell c)
{
    uint64_t bits = cell_bits(c);
    unsigned shift = 2 * (STEP_MAX - c.step);
    return (struct geo_range){(double)(bits << shift), (double)((bits + 1) << shift)};
}

/* In the order in which Redis looks at them, which shows where results are not sorted. */
static const struct {
    int columns, rows;
} around[GEO_RANGES_MAX] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
                            {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};

/* Cells around the centre's that the shape does not touch. */
static bool is_useless(const struct geo_area *center, const struct geo_area *bounds, unsigned i)
{
    return (around[i].rows < 0 && center->min.lat < bounds->min.lat) ||
           (around[i].rows > 0 && center->max.lat > bounds->max.lat) ||
           (around[i].columns < 0 && center->min.lon < bounds->min.lon) ||
           (around[i].columns > 0 && center->max.lon > bounds->max.lon);
}

unsigned geo_shape_ranges(const struct geo_shape *s, struct geo_range ranges[GEO_RANGES_MAX])
{
    struct geo_area bounds = shape_bounds(s);
    unsigned step = step_estimate(shape_radius_m(s), s->center.lat), count = 0;
    /* The center of a polygon can be closer to the pole than any valid point. */
    struct geo_point center = {s->center.lon, clamp(s->center.lat, GEO_LAT_MAX)};
    struct cell c = cell_of(center, GEO_LAT_MAX, step);
    if (step > 1 && grid_is_too_fine(c, &bounds))
        c = cell_of(center, GEO_LAT_MAX, --step);
    struct geo_area area = cell_area(c);
    for (unsigned i = 0; i < GEO_RANGES_MAX; i++) {
        if (step >= 2 && is_useless(&area, &bounds, i))
            continue;
        struct geo_range r = cell_range(cell_beside(c, around[i].columns, around[i].rows));
        /* In a grid of few cells neighbours are the same. */
        if (count > 1 && ranges[count - 1].min == r.min)
            continue;
        ranges[count++] = r;
    }
    return count;
}
