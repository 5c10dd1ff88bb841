#include "one_client.h"

#define SYNTAX "-ERR syntax error\r\n"
#define PALERMO "$7\r\nPalermo\r\n"
#define CATANIA "$7\r\nCatania\r\n"
#define PALERMO_AT "$20\r\n13.36138933897018433\r\n$20\r\n38.11555639549629859\r\n"
#define CATANIA_AT "$20\r\n15.08726745843887329\r\n$20\r\n37.50266842333162032\r\n"

static int setup_sicily(void **state)
{
    (void)setup(state);
    SAYS("geoadd s 13.361389 38.115556 Palermo 15.087269 37.502669 Catania", ":2\r\n");
    return 0;
}

static void places_are_added(void **state)
{
    SAYS("type s", "+zset\r\n");
    SAYS("zscore s Palermo", "$16\r\n3479099956230698\r\n");
    SAYS("geoadd s nx ch 1 1 Palermo 2 2 Rome", ":1\r\n");
    SAYS("geoadd s xx ch 1 1 Palermo 2 2 Milan", ":1\r\n");
    SAYS("zcard s", ":3\r\n");
    SAYS("geoadd s 181 0 x", "-ERR invalid longitude,latitude pair 181.000000,0.000000\r\n");
    SAYS("geoadd s 1 1 good 0 86 x", "-ERR invalid longitude,latitude pair 0.000000,86.000000\r\n");
    SAYS("zcard s", ":3\r\n");
    SAYS("geoadd s x 0 m", "-ERR value is not a valid float\r\n");
    SAYS("geoadd s 1 1 a 2", SYNTAX);
    SAYS("geoadd s nx xx 1 1 a", SYNTAX);
    SAYS("geoadd s nx nx ch", SYNTAX);
    SAYS("set str x", OK);
    SAYS("geoadd str 1 1 a", WRONG_TYPE);
}

static void distances_and_coordinates(void **state)
{
    SAYS("geodist s Palermo Catania", "$11\r\n166274.1516\r\n");
    SAYS("geodist s Palermo Catania KM", "$8\r\n166.2742\r\n");
    SAYS("geodist s Palermo Palermo", "$6\r\n0.0000\r\n");
    SAYS("geodist s Palermo nobody", NIL);
    SAYS("geodist none a b", NIL);
    SAYS("geodist s Palermo Catania yd",
         "-ERR unsupported unit provided. please use M, KM, FT, MI\r\n");
    SAYS("geodist s Palermo Catania m m", SYNTAX);
    SAYS("geohash s Palermo x Catania",
         "*3\r\n$11\r\nsqc8b49rny0\r\n$-1\r\n$11\r\nsqdtr74hyu0\r\n");
    SAYS("geohash none x", "*1\r\n$-1\r\n");
    SAYS("geohash none", "*0\r\n");
    SAYS("geopos s Palermo x", "*2\r\n*2\r\n" PALERMO_AT "*-1\r\n");
    SAYS("geopos none x", "*1\r\n*-1\r\n");
    SAYS("set str x", OK);
    SAYS("geopos str x", WRONG_TYPE);
    SAYS("geodist str x y", WRONG_TYPE);
}

static void circles_and_boxes_are_searched(void **state)
{
    SAYS("geosearch s fromlonlat 15 37 byradius 200 km asc", "*2\r\n" CATANIA PALERMO);
    SAYS("geosearch s fromlonlat 15 37 byradius 200 km desc", "*2\r\n" PALERMO CATANIA);
    SAYS("geosearch s fromlonlat 15 37 byradius 100 km", "*1\r\n" CATANIA);
    SAYS("geosearch s fromlonlat 15 37 bybox 400 400 km asc count 1", "*1\r\n" CATANIA);
    SAYS("geosearch s frommember Palermo byradius 0 m", "*1\r\n" PALERMO);
    SAYS("geosearch s fromlonlat 15 37 byradius 200 km count 1 any desc", "*1\r\n" PALERMO);
    SAYS("geosearch s fromlonlat -90 -40 byradius 200 km", "*0\r\n");
    SAYS("geosearch s fromlonlat 15 37 byradius 200 km asc withdist withhash withcoord",
         "*2\r\n"
         "*4\r\n" CATANIA "$7\r\n56.4413\r\n:3479447370796909\r\n*2\r\n" CATANIA_AT "*4\r\n" PALERMO
         "$8\r\n190.4424\r\n:3479099956230698\r\n*2\r\n" PALERMO_AT);
    SAYS("georadius s 15 37 200 km withdist desc",
         "*2\r\n*2\r\n" PALERMO "$8\r\n190.4424\r\n*2\r\n" CATANIA "$7\r\n56.4413\r\n");
    SAYS("georadius_ro s 15 37 100 km", "*1\r\n" CATANIA);
    SAYS("georadiusbymember s Palermo 200 km count 1", "*1\r\n" PALERMO);
    SAYS("georadiusbymember_ro s Palermo 200 km asc", "*2\r\n" PALERMO CATANIA);
    SAYS("geosearch none frommember nobody byradius 1 km", "*0\r\n");
    SAYS("georadiusbymember none x y z", "*0\r\n");
}

/* Members that are integers have their text nowhere but in the reply. */
static void numbers_are_places_too(void **state)
{
    SAYS("geoadd n 1 1 11 1.1 1.1 22 1.2 1.2 33", ":3\r\n");
    SAYS("geosearch n fromlonlat 1 1 byradius 100 km desc",
         "*3\r\n$2\r\n33\r\n$2\r\n22\r\n$2\r\n11\r\n");
    SAYS("geosearchstore m n frommember 22 bybox 10 10 km", ":1\r\n");
    SAYS("zrange m 0 -1", "*1\r\n$2\r\n22\r\n");
}

static void results_are_stored(void **state)
{
    SAYS("set d x ex 100", OK);
    SAYS("geosearchstore d s fromlonlat 15 37 byradius 200 km", ":2\r\n");
    SAYS("ttl d", ":-1\r\n");
    SAYS("zscore d Palermo", "$16\r\n3479099956230698\r\n");
    SAYS("geosearchstore d s fromlonlat 15 37 byradius 200 km storedist count 1", ":1\r\n");
    SAYS("zrange d 0 -1 withscores", "*2\r\n" CATANIA "$16\r\n56.4412578701582\r\n");
    SAYS("object encoding d", "$8\r\nlistpack\r\n");
    SAYS("geosearchstore d s fromlonlat -90 -40 byradius 200 km", ":0\r\n");
    SAYS("exists d", ":0\r\n");
    SAYS("georadius s 15 37 200 km store d", ":2\r\n");
    SAYS("georadius s 15 37 200 km storedist e store d", ":2\r\n");
    SAYS("zscore d Catania", "$16\r\n3479447370796909\r\n");
    SAYS("georadiusbymember s Palermo 200 m storedist d", ":1\r\n");
    SAYS("zrange d 0 -1 withscores", "*2\r\n" PALERMO ONE("0"));
    SAYS("georadiusbymember none x y z store d", ":0\r\n");
    SAYS("exists d", ":0\r\n");
    SAYS("georadius s 15 37 200 km store s", ":2\r\n");
    SAYS("geosearchstore s none frommember x byradius 1 km", ":0\r\n");
    SAYS("exists s", ":0\r\n");
}

static void errors_have_the_words_of_redis(void **state)
{
    SAYS("GeoSearch s byradius 1 km asc asc",
         "-ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for GeoSearch\r\n");
    SAYS("geosearch s fromlonlat 1 2 asc asc",
         "-ERR exactly one of BYRADIUS and BYBOX can be specified for geosearch\r\n");
    SAYS("geosearch s fromlonlat 1 2 frommember Palermo byradius 1 km", SYNTAX);
    SAYS("geosearch s fromlonlat 1 2 byradius 1 km bybox 1 1 m", SYNTAX);
    SAYS("geosearch s fromlonlat 1 2 byradius 1 km any",
         "-ERR the ANY argument requires COUNT argument\r\n");
    SAYS("geosearch s fromlonlat 1 2 byradius -1 km", "-ERR radius cannot be negative\r\n");
    SAYS("geosearch s fromlonlat 1 2 byradius x km", "-ERR need numeric radius\r\n");
    SAYS("geosearch s fromlonlat 1 2 byradius nan km", "-ERR need numeric radius\r\n");
    SAYS("geosearch s fromlonlat 1 2 bybox x 1 km", "-ERR need numeric width\r\n");
    SAYS("geosearch s fromlonlat 1 2 bybox 1 x km", "-ERR need numeric height\r\n");
    SAYS("geosearch s fromlonlat 1 2 bybox 1 -1 km", "-ERR height or width cannot be negative\r\n");
    SAYS("geosearch s fromlonlat 1 2 byradius 1 km count 0", "-ERR COUNT must be > 0\r\n");
    SAYS("geosearch s fromlonlat 1 2 byradius 1 km count x",
         "-ERR value is not an integer or out of range\r\n");
    SAYS("geosearch s frommember nobody byradius 1 km",
         "-ERR could not decode requested zset member\r\n");
    SAYS("georadiusbymember s nobody 1 km", "-ERR could not decode requested zset member\r\n");
    SAYS("georadius s 15 37 200 km store d withdist",
         "-ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD "
         "options\r\n");
    SAYS("geosearchstore d s fromlonlat 1 2 byradius 1 km withhash",
         "-ERR GEOSEARCHSTORE is not compatible with WITHDIST, WITHHASH and WITHCOORD options\r\n");
    SAYS("georadius_ro s 1 2 3 m store d", SYNTAX);
    SAYS("geosearch s fromlonlat 1 2 byradius 1 km storedist", SYNTAX);
    SAYS("georadius s 1 2 3 m store", SYNTAX);
    SAYS("set str x", OK);
    SAYS("georadius str x 2 3 m", WRONG_TYPE);
    SAYS("geosearchstore d str x y z a b", WRONG_TYPE);
}

static void coordinates_are_doubles_in_resp3(void **state)
{
    size_t len;
    TEST_SEND(client, "hello 3\r\n");
    test_replies(client, &len);
    SAYS("geopos s Palermo x",
         "*2\r\n*2\r\n,13.36138933897018433\r\n,38.11555639549629859\r\n_\r\n");
    SAYS("geodist s Palermo Catania", "$11\r\n166274.1516\r\n");
}

static void large_searches_run_in_pieces(void **state)
{
    char text[80];
    size_t len;
    for (unsigned i = 0; i < 3000; i++) {
        snprintf(text, sizeof(text), "geoadd g %u.%02u %u p%04u\r\n", i % 50, i % 97, i / 60, i);
        test_send(client, text, strlen(text));
        test_replies(client, &len);
    }
    TEST_SEND(client, "geosearch g fromlonlat 25 25 byradius 20000 km asc withdist\r\n");
    const char *all = test_replies(client, &len);
    assert_memory_equal(all, "*3000\r\n", 7);
    double before = 0;
    for (const char *at = strstr(all, "p"); at; at = strstr(at + 1, "p")) {
        double distance = atof(strchr(at + 7, '\n') + 1);
        assert_true(distance >= before);
        before = distance;
    }
    SAYS("geosearchstore h g fromlonlat 25 25 byradius 20000 km count 2500", ":2500\r\n");
    SAYS("zcard h", ":2500\r\n");
}

/* Returns the reply's elements. */
static const char *nearest(const char *order, unsigned count)
{
    char text[100];
    snprintf(text, sizeof(text), "georadius g 3 2 900 km %s count %u\r\n", order, count);
    test_send(client, text, strlen(text));
    const char *reply = test_replies(client, NULL);
    assert_int_equal(atoi(reply + 1), count);
    return strchr(reply, '\n');
}

/* Many distances tie, and the listpack stores the names as integers. */
static void count_returns_a_prefix_of_the_full_order(void **state)
{
    enum { PLACES = 120 };
    char text[2000];
    for (unsigned i = 0; i < PLACES; i++) {
        snprintf(text, sizeof(text), "geoadd g %u %u %u\r\n", i % 7, i % 5, i);
        test_send(client, text, strlen(text));
        assert_string_equal(test_replies(client, NULL), ":1\r\n");
    }
    for (unsigned i = 0; i < 2; i++) {
        const char *order = i ? "desc" : "asc";
        snprintf(text, sizeof(text), "%s", nearest(order, PLACES));
        for (unsigned count = 1; count < PLACES; count++) {
            const char *first = nearest(order, count);
            assert_memory_equal(first, text, strlen(first));
        }
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_sicily, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(places_are_added),
        TEST(distances_and_coordinates),
        TEST(circles_and_boxes_are_searched),
        TEST(numbers_are_places_too),
        TEST(results_are_stored),
        TEST(errors_have_the_words_of_redis),
        TEST(coordinates_are_doubles_in_resp3),
        TEST(count_returns_a_prefix_of_the_full_order),
        TEST(large_searches_run_in_pieces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
