#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <math.h>
#include "check.h"
#include "geo.h"
#include "rng.h"

/* Numbers of Redis 7.0.15. */
static const struct {
    struct geo_point given, kept;
    double score;
    const char *hash;
} places[] = {
    {{13.361389, 38.115556},
     {13.36138933897018433, 38.11555639549629859},
     3479099956230698,
     "sqc8b49rny0"},
    {{15.087269, 37.502669},
     {15.08726745843887329, 37.50266842333162032},
     3479447370796909,
     "sqdtr74hyu0"},
};

static void scores_and_hashes_are_those_of_redis(void **state)
{
    for (unsigned i = 0; i < count_of(places); i++) {
        char text[GEO_HASH_TEXT_SIZE];
        assert_true(geo_score(places[i].given) == places[i].score);
        struct geo_point p = geo_point_of(places[i].score);
        assert_true(p.lon == places[i].kept.lon);
        assert_true(p.lat == places[i].kept.lat);
        geo_hash_text(p, text);
        assert_memory_equal(text, places[i].hash, GEO_HASH_TEXT_SIZE);
    }
}

static void distances_are_those_of_redis(void **state)
{
    struct geo_point center = {15, 37};
    assert_true(geo_distance_m(center, places[1].kept) / 1000 == 56.441257870158204);
    assert_true(geo_distance_m(center, places[0].kept) / 1000 == 190.44242984775784);
    assert_true(geo_distance_m(center, center) == 0);
    assert_true(geo_unit_m(slice_str("MI")) == 1609.34);
    assert_true(geo_unit_m(slice_str("yd")) == 0);
}

static void limits_are_checked(void **state)
{
    assert_true(geo_point_valid((struct geo_point){180, 85.05112878}));
    assert_true(geo_point_valid((struct geo_point){-180, -85.05112878}));
    assert_false(geo_point_valid((struct geo_point){180.1, 0}));
    assert_false(geo_point_valid((struct geo_point){0, -85.06}));
    assert_false(geo_point_valid((struct geo_point){NAN, 0}));
}

/* Sorted sets hold any score. */
static void any_score_is_a_place(void **state)
{
    static const double scores[] = {0,     -1,       0.5,       -0x1p63, -1e300,  0x1p63, 0x1p64,
                                    1e300, INFINITY, -INFINITY, 0x1p52,  -0x1p52, 5e-324};
    for (unsigned i = 0; i < count_of(scores); i++)
        assert_true(geo_point_valid(geo_point_of(scores[i])));
}

static struct geo_point random_point(struct rng *rng)
{
    return (struct geo_point){(double)rng_below(rng, 3600000) / 10000 - 180,
                              (double)rng_below(rng, 1700000) / 10000 - 85};
}

static void random_shape(struct geo_shape *s, struct rng *rng)
{
    *s = (struct geo_shape){.center = random_point(rng), .is_box = rng_below(rng, 2), .unit_m = 1};
    double size = pow(10, (double)rng_below(rng, 70) / 10);
    s->radius = s->width = size;
    s->height = size * (double)(1 + rng_below(rng, 4)) / 2;
}

/* Somewhere around the centre, at about the size of the shape. */
static struct geo_point point_near(const struct geo_shape *s, struct rng *rng)
{
    double reach = s->radius / 111000;
    struct geo_point p = s->center;
    p.lon += reach * ((double)rng_below(rng, 4000) / 1000 - 2);
    p.lat += reach * ((double)rng_below(rng, 2000) / 1000 - 1);
    return p;
}

/* Up to a size at which nine cells go around the globe, away from the poles, and where the shape
 * does not cross the date line, no place inside is outside the ranges. */
static void ranges_hold_what_is_inside(void **state)
{
    struct rng rng;
    unsigned inside = 0;
    rng_seed(&rng, 90);
    for (unsigned i = 0; i < 20000; i++) {
        struct geo_shape s;
        struct geo_range ranges[GEO_RANGES_MAX];
        double distance_m;
        random_shape(&s, &rng);
        struct geo_point p = point_near(&s, &rng);
        if (fabs(s.center.lat) > 60 || s.radius > 1000000 || fabs(s.center.lon) > 150)
            continue;
        double score = geo_score(p);
        unsigned count = geo_shape_ranges(&s, ranges);
        struct geo_sieve sieve = geo_sieve_make(&s);
        if (!geo_sieve_takes(&sieve, geo_point_of(score), &distance_m))
            continue;
        bool found = false;
        for (unsigned r = 0; r < count; r++)
            found = found || (score >= ranges[r].min && score < ranges[r].max);
        assert_true(found);
        inside++;
    }
    assert_true(inside > 2000);
}

static bool is_inside(const struct geo_shape *s, struct geo_point p)
{
    if (!s->is_box)
        return geo_distance_m(s->center, p) <= s->radius;
    return geo_distance_m(p, (struct geo_point){p.lon, s->center.lat}) <= s->height / 2 &&
           geo_distance_m(p, (struct geo_point){s->center.lon, p.lat}) <= s->width / 2;
}

/* Also at the poles and across the date line. */
static void sieves_take_what_is_inside(void **state)
{
    struct rng rng;
    unsigned inside = 0, outside = 0;
    rng_seed(&rng, 91);
    for (unsigned i = 0; i < 200000; i++) {
        struct geo_shape s;
        double distance_m = -1;
        random_shape(&s, &rng);
        s.center.lon = rng_below(&rng, 4) ? s.center.lon : 179.999;
        struct geo_point p = point_near(&s, &rng);
        p.lon = remainder(p.lon, 360);
        if (fabs(p.lat) > GEO_LAT_MAX)
            continue;
        struct geo_sieve sieve = geo_sieve_make(&s);
        assert_int_equal(geo_sieve_takes(&sieve, p, &distance_m), is_inside(&s, p));
        if (is_inside(&s, p)) {
            assert_true(distance_m == geo_distance_m(s.center, p));
            inside++;
        } else {
            outside++;
        }
    }
    assert_true(inside > 20000);
    assert_true(outside > 20000);
}

static void shapes_of_any_size_have_ranges(void **state)
{
    static const double sizes[] = {0, 5e-324, 1, 1e7, 3e7, 1e300, INFINITY};
    struct geo_range ranges[GEO_RANGES_MAX];
    for (unsigned i = 0; i < count_of(sizes); i++) {
        for (int lat = -85; lat <= 85; lat += 17) {
            struct geo_shape s = {NULL, {180, lat}, i % 2, 1609.34, sizes[i], sizes[i], sizes[i]};
            unsigned count = geo_shape_ranges(&s, ranges);
            assert_in_range(count, 1, GEO_RANGES_MAX);
            for (unsigned r = 0; r < count; r++)
                assert_true(ranges[r].min < ranges[r].max);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scores_and_hashes_are_those_of_redis),
        cmocka_unit_test(distances_are_those_of_redis),
        cmocka_unit_test(limits_are_checked),
        cmocka_unit_test(any_score_is_a_place),
        cmocka_unit_test(ranges_hold_what_is_inside),
        cmocka_unit_test(sieves_take_what_is_inside),
        cmocka_unit_test(shapes_of_any_size_have_ranges),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
