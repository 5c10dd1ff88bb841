#include "one_client.h"

#define B(n, text) "$" #n "\r\n" text "\r\n"
#define ENTRY(id, ...) "*2\r\n" B(3, id) __VA_ARGS__
#define FV "*2\r\n" ONE("f") ONE("v")
#define BAD_ID "-ERR Invalid stream ID specified as stream command argument\r\n"
#define SMALL_ID \
    "-ERR The ID specified in XADD is equal or smaller than the target stream top item\r\n"

static void add_three(void)
{
    SAYS("xadd s 1-1 f v", B(3, "1-1"));
    SAYS("xadd s 2-0 f v", B(3, "2-0"));
    SAYS("xadd s 2-5 g 7", B(3, "2-5"));
}

static void entries_are_added_and_read(void **state)
{
    add_three();
    SAYS("xlen s", ":3\r\n");
    SAYS("xlen none", ":0\r\n");
    SAYS("type s", "+stream\r\n");
    SAYS("object encoding s", B(6, "stream"));
    SAYS("xrange s - +",
         "*3\r\n" ENTRY("1-1", FV) ENTRY("2-0", FV) ENTRY("2-5", "*2\r\n" ONE("g") ONE("7")));
    SAYS("xrange s 2 2 count 1", "*1\r\n" ENTRY("2-0", FV));
    SAYS("xrange s (1-1 (2-5", "*1\r\n" ENTRY("2-0", FV));
    SAYS("xrevrange s + - count 2",
         "*2\r\n" ENTRY("2-5", "*2\r\n" ONE("g") ONE("7")) ENTRY("2-0", FV));
    SAYS("xrange s 3 2", "*0\r\n");
    SAYS("xrange s - + count 0", "*-1\r\n");
    SAYS("xrange s - + count -5", "*-1\r\n");
    SAYS("xrange none - +", "*0\r\n");
}

static void ids_have_many_forms(void **state)
{
    SAYS("xadd s 5-* f v", B(3, "5-0"));
    SAYS("xadd s 5-* f v", B(3, "5-1"));
    SAYS("xadd s 6 f v", B(3, "6-0"));
    SAYS("xadd s 0-* f v", SMALL_ID);
    SAYS("xadd z 0-* f v", B(3, "0-1"));
    SAYS("xadd s * f v", B(15, "1700000000000-0"));
    SAYS("xadd s * f v", B(15, "1700000000000-1"));
    test_node_advance(node, 5);
    SAYS("xadd s * f v", B(15, "1700000000005-0"));
    SAYS("xadd s 1700000000009-18446744073709551615 f v",
         B(34, "1700000000009-18446744073709551615"));
    SAYS("xadd s * f v", B(15, "1700000000010-0"));
    SAYS("xadd s 1700000000010-x f v", BAD_ID);
    SAYS("xadd s 007--0 f v", SMALL_ID);
    SAYS("xadd s -1 f v", BAD_ID);
    SAYS("xadd s - f v", BAD_ID);
    SAYS("xadd s 18446744073709551616 f v", BAD_ID);
    SAYS("xadd s 18446744073709551615-18446744073709551614 f v",
         B(41, "18446744073709551615-18446744073709551614"));
    SAYS("xadd s 18446744073709551615-* f v", B(41, "18446744073709551615-18446744073709551615"));
    SAYS("xadd s * f v", "-ERR The stream has exhausted the last possible ID, unable to add more "
                         "items\r\n");
    SAYS("xrange s (18446744073709551615-18446744073709551615 +",
         "-ERR invalid start ID for the interval\r\n");
    SAYS("xrange s - (0-0", "-ERR invalid end ID for the interval\r\n");
}

static void errors_have_the_words_of_redis(void **state)
{
    SAYS("set str x", OK);
    SAYS("xadd str * f v", WRONG_TYPE);
    SAYS("xadd str 0-0 f v", "-ERR The ID specified in XADD must be greater than 0-0\r\n");
    SAYS("xadd str * f", "-ERR wrong number of arguments for 'xadd' command\r\n");
    SAYS("xadd s * f v g", "-ERR wrong number of arguments for 'xadd' command\r\n");
    SAYS("xadd s maxlen 5 minid 3 * f v",
         "-ERR syntax error, MAXLEN and MINID options at the same time are not compatible\r\n");
    SAYS("xadd s maxlen -1 * f v", "-ERR The MAXLEN argument must be >= 0.\r\n");
    SAYS("xadd s maxlen ~ x * f v", "-ERR value is not an integer or out of range\r\n");
    SAYS("xadd s limit 5 * f v", "-ERR syntax error, LIMIT cannot be used without specifying a "
                                 "trimming strategy\r\n");
    SAYS("xadd s maxlen 5 limit 5 * f v",
         "-ERR syntax error, LIMIT cannot be used without the special ~ option\r\n");
    SAYS("xtrim s limit 0 limit 0",
         "-ERR syntax error, XTRIM must be called with MAXLEN or MINID\r\n");
    SAYS("xtrim s nonsense 5", "-ERR syntax error\r\n");
    SAYS("xread streams a b c",
         "-ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be "
         "specified.\r\n");
    SAYS("xread count 1", "-ERR wrong number of arguments for 'xread' command\r\n");
    SAYS("xread count 1 block", "-ERR syntax error\r\n");
    SAYS("xread block x streams s 0", "-ERR timeout is not an integer or out of range\r\n");
    SAYS("xread block -1 streams s 0", "-ERR timeout is negative\r\n");
    SAYS("xread group g c streams s >",
         "-ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.\r\n");
    SAYS("xreadgroup group g c streams none >",
         "-NOGROUP No such key 'none' or consumer group 'g' in XREADGROUP with GROUP option\r\n");
    SAYS("xreadgroup count 1 noack streams s 0", "-ERR Missing GROUP option for XREADGROUP\r\n");
    SAYS("xgroup create s g $",
         "-ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want "
         "to use the MKSTREAM option to create an empty stream automatically.\r\n");
    SAYS("xgroup create s g $ nonsense", "-ERR unknown subcommand or wrong number of arguments for "
                                         "'create'. Try XGROUP HELP.\r\n");
    SAYS("xpending s g", "-NOGROUP No such key 's' or consumer group 'g'\r\n");
    SAYS("xpending s g - +", "-ERR syntax error\r\n");
    SAYS("xclaim s g c 0 1-1 bad", "-NOGROUP No such key 's' or consumer group 'g'\r\n");
    SAYS("xinfo stream none", "-ERR no such key\r\n");
    SAYS("xinfo stream str", WRONG_TYPE);
    SAYS("xsetid none 5", "-ERR no such key\r\n");
    SAYS("exists s", ":0\r\n");
}

static void streams_are_trimmed(void **state)
{
    test_node_config(node, "stream-node-max-entries", "2");
    for (unsigned i = 1; i <= 9; i++) {
        char text[64];
        int len = snprintf(text, sizeof(text), "xadd s %u f v\r\n", i);
        test_send(client, text, (size_t)len);
    }
    test_replies(client, NULL);
    SAYS("xtrim s maxlen ~ 8", ":0\r\n");
    SAYS("xtrim s maxlen ~ 6", ":2\r\n");
    SAYS("xtrim s maxlen 6", ":1\r\n");
    SAYS("xtrim s minid 6", ":2\r\n");
    SAYS("xtrim s minid ~ 9 limit 1", ":1\r\n");
    SAYS("xrange s - + count 1", "*1\r\n" ENTRY("7-0", FV));
    SAYS("xadd s maxlen 1 10 f v", B(4, "10-0"));
    SAYS("xlen s", ":1\r\n");
    SAYS("xadd s nomkstream minid = 99 11 f v", B(4, "11-0"));
    SAYS("xlen s", ":0\r\n");
    SAYS("xadd none nomkstream 11 f v", NIL);
    /* Without entries it stays, and knows its last id. */
    SAYS("exists s", ":1\r\n");
    SAYS("xadd s 11 f v", SMALL_ID);
    SAYS("xtrim s maxlen 0", ":0\r\n");
    SAYS("del s", ":1\r\n");
    SAYS("xadd s 11 f v", B(4, "11-0"));
}

static void entries_are_deleted(void **state)
{
    add_three();
    SAYS("xdel s 1-1 x", BAD_ID);
    SAYS("xdel s 2-0 2-0 9", ":1\r\n");
    SAYS("xdel none 1", ":0\r\n");
    SAYS("xrange s - +", "*2\r\n" ENTRY("1-1", FV) ENTRY("2-5", "*2\r\n" ONE("g") ONE("7")));
    SAYS("xdel s 1-1 2-5", ":2\r\n");
    SAYS("xlen s", ":0\r\n");
    SAYS("xadd s 2-5 f v", SMALL_ID);
    SAYS("xsetid s 1-0",
         "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id\r\n");
    SAYS("xsetid s 2-5 entriesadded 10 maxdeletedid 1-0", OK);
    SAYS("xsetid s 1-0", OK);
    SAYS("xadd s 1-1 f v", B(3, "1-1"));
    SAYS("xsetid s 1-0", "-ERR The ID specified in XSETID is smaller than the target stream top "
                         "item\r\n");
    SAYS("xsetid s 1-1 entriesadded 0", "-ERR The entries_added specified in XSETID is smaller "
                                        "than the target stream length\r\n");
}

static void groups_read_and_acknowledge(void **state)
{
    add_three();
    SAYS("xgroup create s g 0", OK);
    SAYS("xgroup create s g $", "-BUSYGROUP Consumer Group name already exists\r\n");
    SAYS("xreadgroup group g a count 2 streams s >",
         "*1\r\n*2\r\n" ONE("s") "*2\r\n" ENTRY("1-1", FV) ENTRY("2-0", FV));
    SAYS("xreadgroup group g b streams s >",
         "*1\r\n*2\r\n" ONE("s") "*1\r\n" ENTRY("2-5", "*2\r\n" ONE("g") ONE("7")));
    SAYS("xreadgroup group g b streams s >", "*-1\r\n");
    SAYS("xpending s g", "*4\r\n:3\r\n" B(3, "1-1") B(3, "2-5") "*2\r\n*2\r\n" ONE("a")
                             ONE("2") "*2\r\n" ONE("b") ONE("1"));
    SAYS("xack s g 1-1 9-9", ":1\r\n");
    SAYS("xack s none 1-1", ":0\r\n");
    SAYS("xdel s 2-0", ":1\r\n");
    test_node_advance(node, 100);
    SAYS("xpending s g - + 10 a", "*1\r\n*4\r\n" B(3, "2-0") ONE("a") ":100\r\n:1\r\n");
    SAYS("xpending s g idle 101 - + 10", "*0\r\n");
    SAYS("xpending s g - + 10 nobody", "*0\r\n");
    SAYS("xreadgroup group g a streams s 0",
         "*1\r\n*2\r\n" ONE("s") "*1\r\n" ENTRY("2-0", "*-1\r\n"));
    SAYS("xclaim s g a 50 2-5", "*1\r\n" ENTRY("2-5", "*2\r\n" ONE("g") ONE("7")));
    SAYS("xclaim s g b 50 2-5 justid", "*0\r\n");
    SAYS("xclaim s g b 0 2-5 justid retrycount 7 idle 30", "*1\r\n" B(3, "2-5"));
    SAYS("xpending s g 2-5 + 10", "*1\r\n*4\r\n" B(3, "2-5") ONE("b") ":30\r\n:7\r\n");
    SAYS("xclaim s g b 0 1-1", "*0\r\n");
    SAYS("xclaim s g b 0 1-1 force justid", "*1\r\n" B(3, "1-1"));
    SAYS("xgroup delconsumer s g b", ":2\r\n");
    SAYS("xgroup createconsumer s g b", ":1\r\n");
    SAYS("xgroup createconsumer s g b", ":0\r\n");
    SAYS("xgroup destroy s g", ":1\r\n");
    SAYS("xgroup destroy s g", ":0\r\n");
    SAYS("xpending s g", "-NOGROUP No such key 's' or consumer group 'g'\r\n");
    SAYS("xgroup create new g $ mkstream", OK);
    SAYS("xlen new", ":0\r\n");
}

/* Entries that were deleted while they were pending. */
static void autoclaim_passes_over_what_is_gone(void **state)
{
    add_three();
    SAYS("xgroup create s g 0", OK);
    test_send(client, "xreadgroup group g a streams s >\r\n", 34);
    test_replies(client, NULL);
    SAYS("xdel s 1-1 2-0", ":2\r\n");
    SAYS("xautoclaim s g b 0 - count 0", "-ERR COUNT must be > 0\r\n");
    SAYS("xautoclaim s g b 0 - count 1", "*3\r\n" B(3, "2-0") "*0\r\n*1\r\n" B(3, "1-1"));
    SAYS("xautoclaim s g b 0 2-0", "*3\r\n" B(3, "0-0") "*1\r\n" ENTRY(
                                       "2-5", "*2\r\n" ONE("g") ONE("7")) "*1\r\n" B(3, "2-0"));
    SAYS("xautoclaim s g b 0 (2-4 justid", "*3\r\n" B(3, "0-0") "*1\r\n" B(3, "2-5") "*0\r\n");
    SAYS("xautoclaim s g b 10 - ", "*3\r\n" B(3, "0-0") "*0\r\n*0\r\n");
    SAYS("xautoclaim s g b 0 (18446744073709551615-18446744073709551615",
         "-ERR invalid start ID for the interval\r\n");
    SAYS("xpending s g - + 10", "*1\r\n*4\r\n" B(3, "2-5") ONE("b") ":0\r\n:2\r\n");
}

static void groups_know_how_far_they_are(void **state)
{
#define GROUP(read, lag)                                                                           \
    "*1\r\n*12\r\n" B(4, "name") ONE("g")                                                          \
        B(9, "consumers") ":1\r\n" B(7, "pending") ":0\r\n" B(17, "last-delivered-id") B(3, "2-0") \
            B(12, "entries-read") read B(3, "lag") lag
    add_three();
    SAYS("xgroup create s g 0", OK);
    test_send(client, "xreadgroup group g a count 2 noack streams s >\r\n", 48);
    test_replies(client, NULL);
    SAYS("xinfo groups s", GROUP(":2\r\n", ":1\r\n"));
    SAYS("xdel s 2-5", ":1\r\n");
    SAYS("xinfo groups s", GROUP(":2\r\n", NIL));
    SAYS("xgroup setid s g 2-0 entriesread 1", OK);
    SAYS("xadd s 3-0 f v", B(3, "3-0"));
    SAYS("xinfo groups s", GROUP(":1\r\n", NIL));
    SAYS("xgroup setid s g 2-0 entriesread -2",
         "-ERR value for ENTRIESREAD must be positive or -1\r\n");
    SAYS("xinfo consumers s g", "*1\r\n*8\r\n" B(4, "name") ONE("a") B(7, "pending") ":0\r\n" B(
                                    4, "idle") ":0\r\n" B(8, "inactive") ":-1\r\n");
    /* What was deleted before the first entry that is left does not matter. */
    SAYS("del s", ":1\r\n");
    SAYS("xadd s 5-0 f v", B(3, "5-0"));
    SAYS("xsetid s 6-0 entriesadded 4 maxdeletedid 3-0", OK);
    SAYS("xgroup create s g 2 entriesread 0", OK);
    SAYS("xgroup createconsumer s g a", ":1\r\n");
    SAYS("xinfo groups s", GROUP(":0\r\n", ":1\r\n"));
}

static void lag_is(const char *want)
{
    TEST_SEND(client, "xinfo groups s\r\n");
    const char *lag = strstr(test_replies(client, NULL), B(3, "lag"));
    assert_non_null(lag);
    assert_string_equal(lag + strlen(B(3, "lag")), want);
}

/* Entries that were trimmed or deleted are nobody's to read. */
static void lag_is_what_is_left_to_read(void **state)
{
    static const char *const ids[] = {"1-0", "2-0", "3-0", "4-0", "5-0"};
    for (unsigned i = 0; i < sizeof(ids) / sizeof(ids[0]); i++) {
        char add[40];
        int len = snprintf(add, sizeof(add), "xadd s %s f v\r\n", ids[i]);
        test_send(client, add, (size_t)len);
    }
    test_replies(client, NULL);
    SAYS("xgroup create s g 0", OK);
    TEST_SEND(client, "xreadgroup group g a count 1 streams s >\r\n");
    test_replies(client, NULL);
    lag_is(":4\r\n");
    SAYS("xdel s 3-0", ":1\r\n");
    lag_is(NIL); /* a hole among those that are left */
    SAYS("xtrim s maxlen 2", ":2\r\n");
    lag_is(":2\r\n");
    TEST_SEND(client, "xreadgroup group g a count 1 streams s >\r\n");
    test_replies(client, NULL);
    lag_is(":1\r\n");
    SAYS("xdel s 5-0", ":1\r\n");
    lag_is(NIL);
    SAYS("xtrim s maxlen 0", ":1\r\n");
    lag_is(":0\r\n");
    SAYS("xadd s 6-0 f v", B(3, "6-0"));
    lag_is(":1\r\n");
    /* Nobody has read more than there was. */
    SAYS("xgroup setid s g 6-0 entriesread 100", OK);
    lag_is(":0\r\n");
}

static void a_stream_is_described(void **state)
{
#define HEAD                                                                           \
    B(6, "length")                                                                     \
    ":1\r\n" B(15, "radix-tree-keys") ":1\r\n" B(16, "radix-tree-nodes") ":2\r\n" B(   \
        17, "last-generated-id") B(3, "1-1") B(20, "max-deleted-entry-id") B(3, "0-0") \
        B(13, "entries-added") ":1\r\n" B(23, "recorded-first-entry-id") B(3, "1-1")
    SAYS("xadd s 1-1 f v", B(3, "1-1"));
    SAYS("xinfo stream s", "*20\r\n" HEAD B(6, "groups") ":0\r\n" B(11, "first-entry")
                               ENTRY("1-1", FV) B(10, "last-entry") ENTRY("1-1", FV));
    SAYS("xgroup create s g 0", OK);
    test_send(client, "xreadgroup group g a streams s >\r\n", 34);
    test_replies(client, NULL);
    SAYS("xinfo stream s full",
         "*18\r\n" HEAD B(7, "entries") "*1\r\n" ENTRY("1-1", FV)
             B(6, "groups") "*1\r\n*14\r\n" B(4, "name") ONE("g") B(17, "last-delivered-id")
                 B(3, "1-1")
                     B(12, "entries-read") ":1\r\n" B(3, "lag") ":0\r\n" B(
                         9, "pel-count") ":1\r\n" B(7, "pending") "*1\r\n*4\r\n" B(3, "1-1")
                         ONE("a") ":1700000000000\r\n:1\r\n" B(9, "consumers") "*1\r\n*10\r\n" B(
                             4, "name")
                             ONE("a") B(9, "seen-time") ":1700000000000\r\n" B(11, "active-time") ":1700000000000\r\n" B(
                                 9,
                                 "pel-count") ":1\r\n" B(7,
                                                         "pending") "*1\r\n*3\r\n" B(3,
                                                                                     "1-1") ":17000"
                                                                                            "000000"
                                                                                            "00\r\n"
                                                                                            ":1\r"
                                                                                            "\n");
    SAYS("xinfo stream s full count", "-ERR unknown subcommand or wrong number of arguments for "
                                      "'stream'. Try XINFO HELP.\r\n");
}

static void resp3_has_maps_of_streams(void **state)
{
    add_three();
    test_send(client, "hello 3\r\n", 9);
    test_replies(client, NULL);
    SAYS("xread streams s 2-0",
         "%1\r\n" ONE("s") "*1\r\n" ENTRY("2-5", "*2\r\n" ONE("g") ONE("7")));
    SAYS("xread streams s $", "_\r\n");
    SAYS("xrange s - + count 0", "_\r\n");
}

/* ---- waiting ---- */

static struct test_client *other;

static int setup_two(void **state)
{
    setup(state);
    other = test_connect(node, 0);
    return 0;
}

#define OTHER_SAYS(text, want) TEST_SAYS(other, text "\r\n", want)
/* What has come since: for who waited. */
#define GOT(want) assert_string_equal(test_replies(client, NULL), want)

static void readers_wait_for_entries(void **state)
{
    add_three();
    SAYS("xread block 0 streams s none $ 0", "");
    OTHER_SAYS("xadd s 3-0 f v", B(3, "3-0"));
    GOT("*1\r\n*2\r\n" ONE("s") "*1\r\n" ENTRY("3-0", FV));
    SAYS("xread block 50 streams s none $ 0", "");
    OTHER_SAYS("xadd none 1-1 f v", B(3, "1-1"));
    GOT("*1\r\n*2\r\n$4\r\nnone\r\n*1\r\n" ENTRY("1-1", FV));
    SAYS("xread block 50 streams s $", "");
    test_node_advance(node, 51);
    test_node_run(node);
    GOT("*-1\r\n");
    /* Not behind what it waits for: it goes on waiting. */
    SAYS("xread block 0 streams s 9-0", "");
    OTHER_SAYS("xadd s 4-0 f v", B(3, "4-0"));
    GOT("");
    OTHER_SAYS("xadd s 9-1 f v", B(3, "9-1"));
    GOT("*1\r\n*2\r\n" ONE("s") "*1\r\n" ENTRY("9-1", FV));
    /* The key may go and come back. */
    SAYS("xread block 0 streams s $", "");
    OTHER_SAYS("del s", ":1\r\n");
    OTHER_SAYS("xadd s 9-2 f v", B(3, "9-2"));
    GOT("*1\r\n*2\r\n" ONE("s") "*1\r\n" ENTRY("9-2", FV));
    SAYS("multi", OK);
    SAYS("xread block 0 streams s $", "+QUEUED\r\n");
    SAYS("exec", "*1\r\n*-1\r\n");
}

#define NO_GROUP_ANY_MORE \
    "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option\r\n"

static void consumers_wait_for_entries(void **state)
{
    SAYS("xgroup create s g $ mkstream", OK);
    SAYS("xreadgroup group g a block 0 streams s >", "");
    OTHER_SAYS("xadd s 3-0 f v", B(3, "3-0"));
    GOT("*1\r\n*2\r\n" ONE("s") "*1\r\n" ENTRY("3-0", FV));
    SAYS("xpending s g", "*4\r\n:1\r\n" B(3, "3-0") B(3, "3-0") "*1\r\n*2\r\n" ONE("a") ONE("1"));
    SAYS("xreadgroup group g a block 0 streams s >", "");
    OTHER_SAYS("xgroup destroy s g", ":1\r\n");
    GOT(NO_GROUP_ANY_MORE);
    SAYS("xgroup create s g $", OK);
    SAYS("xreadgroup group g a block 0 streams s >", "");
    OTHER_SAYS("del s", ":1\r\n");
    GOT(NO_GROUP_ANY_MORE);
    SAYS("xgroup create s g $ mkstream", OK);
    SAYS("xreadgroup group g a block 0 streams s >", "");
    OTHER_SAYS("set s x", OK);
    GOT(WRONG_TYPE);
}

/* One entry for two consumers: the one who came first gets it. */
static void consumers_are_served_in_turn(void **state)
{
    struct test_client *third = test_connect(node, 0);
    SAYS("xgroup create s g $ mkstream", OK);
    SAYS("xreadgroup group g a block 0 streams s >", "");
    TEST_SAYS(third, "xreadgroup group g b block 0 streams s >\r\n", "");
    OTHER_SAYS("xadd s 3-0 f v", B(3, "3-0"));
    GOT("*1\r\n*2\r\n" ONE("s") "*1\r\n" ENTRY("3-0", FV));
    TEST_SAYS(third, "", "");
    OTHER_SAYS("xadd s 4-0 f v", B(3, "4-0"));
    TEST_SAYS(third, "", "*1\r\n*2\r\n" ONE("s") "*1\r\n" ENTRY("4-0", FV));
}

/* Whether a transaction that watches the stream fails after what another client does. */
static void watch_sees(const char *does, bool sees)
{
    SAYS("watch s", OK);
    test_send(other, does, strlen(does));
    test_send(other, "\r\n", 2);
    test_replies(other, NULL);
    SAYS("multi", OK);
    SAYS("exec", sees ? "*-1\r\n" : "*0\r\n");
}

static void watch_looks_at_groups_too(void **state)
{
    add_three();
    watch_sees("xgroup create s g 0", true);
    watch_sees("xgroup create s g 0", false);
    watch_sees("xgroup createconsumer s g a", true);
    watch_sees("xgroup createconsumer s g a", false);
    watch_sees("xreadgroup group g a count 2 streams s >", true);
    watch_sees("xreadgroup group g a streams s 0", false);
    watch_sees("xreadgroup group g b streams s 0", true);
    watch_sees("xclaim s g b 1000 1-1", false);
    watch_sees("xclaim s g b 0 1-1", true);
    watch_sees("xclaim s g b 0 9-9 lastid 2-0", false);
    watch_sees("xclaim s g b 0 9-9 lastid 2-1", true);
    watch_sees("xautoclaim s g b 1000 0", false);
    watch_sees("xautoclaim s g a 0 0", true);
    watch_sees("xack s g 1-1", true);
    watch_sees("xack s g 1-1", false);
    watch_sees("xgroup setid s g 0", true);
    watch_sees("xgroup delconsumer s g b", true);
    watch_sees("xgroup delconsumer s g b", false);
    watch_sees("xsetid s 9-0", true);
    watch_sees("xadd s 1-1 f v", false);
    watch_sees("xread streams s 0", false);
    watch_sees("xdel s 2-0", true);
    watch_sees("xautoclaim s g a 0 0", true); /* it is pending no more */
    watch_sees("xautoclaim s g a 0 0", false);
    watch_sees("xgroup destroy s g", true);
    watch_sees("xgroup destroy s g", false);
}

/* ---- long ones ---- */

#define MANY 5000

static size_t reply_to(const char *command)
{
    size_t len;
    test_send(client, command, strlen(command));
    test_replies(client, &len);
    return len;
}

static void long_streams_are_worked_on_in_pieces(void **state)
{
    for (unsigned i = 1; i <= MANY; i++) {
        char text[64];
        snprintf(text, sizeof(text), "xadd s %u-0 f v\r\n", i);
        reply_to(text);
    }
    test_node_job_budget(node, 0);
    size_t all = reply_to("xrange s - +\r\n");
    assert_true(all > MANY * 30);
    assert_int_equal(reply_to("xrevrange s + -\r\n"), all);
    SAYS("xgroup create s g 0", OK);
    assert_int_equal(reply_to("xreadgroup group g a streams s >\r\n"), all + 4 + 4 + 7);
    assert_int_equal(reply_to("xreadgroup group g a streams s 0\r\n"), all + 4 + 4 + 7);
    reply_to("xautoclaim s g b 0 - count 4000\r\n");
    SAYS("xpending s g", "*4\r\n:5000\r\n" B(3, "1-0") B(6, "5000-0") "*2\r\n*2\r\n" ONE("a")
                             B(4, "1000") "*2\r\n" ONE("b") B(4, "4000"));
    SAYS("copy s t", ":1\r\n");
    SAYS("xtrim s maxlen 10", ":4990\r\n");
    SAYS("xgroup delconsumer s g b", ":4000\r\n");
    SAYS("xgroup destroy s g", ":1\r\n");
    SAYS("xlen t", ":5000\r\n");
    SAYS("xtrim t minid 4000", ":3999\r\n");
    SAYS("del s t", ":2\r\n");
}

/* A node may be large, by the configuration or by RESTORE. */
static void large_nodes_are_worked_on_in_pieces(void **state)
{
    test_node_config(node, "stream-node-max-entries", "0");
    test_node_config(node, "stream-node-max-bytes", "0");
    for (unsigned i = 1; i <= MANY; i++) {
        char text[96];
        snprintf(text, sizeof(text), "xadd s %u-0 field %u-value-of-the-entry\r\n", i, i);
        reply_to(text);
    }
    test_node_job_budget(node, 0);
    SAYS("xrange s 4999 4999 count 1",
         "*1\r\n*2\r\n" B(6, "4999-0") "*2\r\n" B(5, "field") B(23, "4999-value-of-the-entry"));
    SAYS("xdel s 2500 2501 4999 5000", ":4\r\n");
    SAYS("xtrim s maxlen 100", ":4896\r\n");
    SAYS("xlen s", ":100\r\n");
    SAYS("xadd s 5001-0 f v", B(6, "5001-0"));
    SAYS("xrevrange s + - count 1", "*1\r\n*2\r\n" B(6, "5001-0") FV);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define TEST_TWO(name) cmocka_unit_test_setup_teardown(name, setup_two, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(entries_are_added_and_read),
        TEST(ids_have_many_forms),
        TEST(errors_have_the_words_of_redis),
        TEST(streams_are_trimmed),
        TEST(entries_are_deleted),
        TEST(groups_read_and_acknowledge),
        TEST(autoclaim_passes_over_what_is_gone),
        TEST(groups_know_how_far_they_are),
        TEST(lag_is_what_is_left_to_read),
        TEST(a_stream_is_described),
        TEST(resp3_has_maps_of_streams),
        TEST_TWO(readers_wait_for_entries),
        TEST_TWO(consumers_wait_for_entries),
        TEST_TWO(consumers_are_served_in_turn),
        TEST_TWO(watch_looks_at_groups_too),
        TEST(long_streams_are_worked_on_in_pieces),
        TEST(large_nodes_are_worked_on_in_pieces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
