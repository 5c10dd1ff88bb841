#include "one_client.h"

#define LISTPACK "$8\r\nlistpack\r\n"
#define SKIPLIST "$8\r\nskiplist\r\n"
#define SYNTAX "-ERR syntax error\r\n"
#define NOT_FLOAT "-ERR min or max is not a float\r\n"

static void members_are_added_with_scores(void **state)
{
    SAYS("zadd z 1 a 2 b 3 c", ":3\r\n");
    SAYS("zadd z 5 a 2 b 9 d", ":1\r\n");
    SAYS("zadd z ch 6 a 2 b 9 e", ":2\r\n");
    SAYS("zadd z nx ch 7 a 1 f", ":1\r\n");
    SAYS("zadd z xx 8 a 1 g", ":0\r\n");
    SAYS("zadd z gt ch 7 a 10 d 1 h", ":2\r\n");
    SAYS("zadd z lt ch 7 a 11 d 0.5 h", ":2\r\n");
    SAYS("zscore z a", ONE("7"));
    SAYS("zscore z h", "$3\r\n0.5\r\n");
    SAYS("zscore z g", NIL);
    SAYS("zscore none g", NIL);
    SAYS("zmscore z a nobody d", "*3\r\n" ONE("7") NIL "$2\r\n10\r\n");
    SAYS("zmscore none a b", "*2\r\n" NIL NIL);
    SAYS("zcard z", ":7\r\n");
    SAYS("zadd none xx 1 a", ":0\r\n");
    SAYS("exists none", ":0\r\n");
    SAYS("zadd none xx incr 1 a", NIL);
    SAYS("zadd z incr 0.5 a", "$3\r\n7.5\r\n");
    SAYS("zadd z nx incr 0.5 a", NIL);
    SAYS("zadd z gt incr -1 a", NIL);
    SAYS("zincrby z 2.5 a", "$2\r\n10\r\n");
    SAYS("zincrby fresh -inf a", "$4\r\n-inf\r\n");
    SAYS("zrem z a x h", ":2\r\n");
    SAYS("zrem fresh a", ":1\r\n");
    SAYS("exists fresh", ":0\r\n");
}

static void errors_have_the_words_of_redis(void **state)
{
    SAYS("set str x", OK);
    SAYS("zadd z 1 a", ":1\r\n");
    SAYS("zadd str 1 a", WRONG_TYPE);
    SAYS("zadd str xx 1 a", WRONG_TYPE);
    SAYS("zadd str x a", "-ERR value is not a valid float\r\n");
    SAYS("zadd z nan a", "-ERR value is not a valid float\r\n");
    SAYS("zadd z 1 a 2", SYNTAX);
    SAYS("zadd z nx ch", SYNTAX);
    SAYS("zadd z nx xx 1 a", "-ERR XX and NX options at the same time are not compatible\r\n");
    SAYS("zadd z gt lt 1 a",
         "-ERR GT, LT, and/or NX options at the same time are not compatible\r\n");
    SAYS("zadd z nx gt 1 a",
         "-ERR GT, LT, and/or NX options at the same time are not compatible\r\n");
    SAYS("zadd z incr 1 a 2 b", "-ERR INCR option supports a single increment-element pair\r\n");
    SAYS("zincrby z nx m", SYNTAX);
    SAYS("zincrby z inf a", "$3\r\ninf\r\n");
    SAYS("zincrby z -inf a", "-ERR resulting score is not a number (NaN)\r\n");
    /* A bad score changes nothing at all. */
    SAYS("zadd z 1 b x c", "-ERR value is not a valid float\r\n");
    SAYS("zcard z", ":1\r\n");
    SAYS("zscore str a", WRONG_TYPE);
    SAYS("zscan z x", "-ERR invalid cursor\r\n");
    SAYS("zrangebyscore str x y", NOT_FLOAT);
    SAYS("zrangebyscore str 1 2", WRONG_TYPE);
    SAYS("zrangebyscore z nan 2", NOT_FLOAT);
    SAYS("zrangebyscore z 1 2 limit 1", SYNTAX);
    SAYS("zrangebyscore z 1 2 limit a 1", "-ERR value is not an integer or out of range\r\n");
    SAYS("zrangebylex z a [b", "-ERR min or max not valid string range item\r\n");
    SAYS("zrangebylex z -a [b", "-ERR min or max not valid string range item\r\n");
    SAYS("zrange z 0 a", "-ERR value is not an integer or out of range\r\n");
    SAYS("zrange z 0 1 limit 0 1", "-ERR syntax error, LIMIT is only supported in combination with "
                                   "either BYSCORE or BYLEX\r\n");
    SAYS("zrange z - + bylex withscores",
         "-ERR syntax error, WITHSCORES not supported in combination with BYLEX\r\n");
    SAYS("zrange z 0 1 byscore bylex", SYNTAX);
    SAYS("zrangestore d z 0 1 withscores", SYNTAX);
    SAYS("zrevrange z 0 1 rev", SYNTAX);
    SAYS("zpopmin z -1", "-ERR value is out of range, must be positive\r\n");
    SAYS("zpopmin z 1 2", SYNTAX);
    SAYS("zpopmax str 0", WRONG_TYPE);
    SAYS("zmpop 0 z min", "-ERR numkeys should be greater than 0\r\n");
    SAYS("zmpop 9 z min", SYNTAX);
    SAYS("zmpop 1 z up", SYNTAX);
    SAYS("zmpop 1 z min count 0", "-ERR count should be greater than 0\r\n");
    SAYS("zmpop 1 z min count 1 count", SYNTAX);
    SAYS("zmpop 2 none str min", WRONG_TYPE);
    SAYS("zrandmember z x", "-ERR value is not an integer or out of range\r\n");
    SAYS("zrandmember z 5 withscores x", SYNTAX);
    SAYS("zrandmember z 9223372036854775807 withscores", "-ERR value is out of range\r\n");
}

static void errors_of_algebra_have_the_words_of_redis(void **state)
{
    SAYS("set str x", OK);
    SAYS("zadd z 1 a", ":1\r\n");
    SAYS("zunion 0 z", "-ERR at least 1 input key is needed for 'zunion' command\r\n");
    SAYS("zdiffstore d -1 z", "-ERR at least 1 input key is needed for 'zdiffstore' command\r\n");
    SAYS("zinter x z", "-ERR value is not an integer or out of range\r\n");
    SAYS("zinter 3 z z", SYNTAX);
    SAYS("zinter 9223372036854775807 z z", SYNTAX);
    SAYS("zunion 2 z str weights x", WRONG_TYPE);
    SAYS("zadd zero 0 m", ":1\r\n");
    SAYS("zunion 2 zero zero weights -1 inf withscores", "*2\r\n$1\r\nm\r\n$1\r\n0\r\n");
    SAYS("zunion 1 z weights x", "-ERR weight value is not a float\r\n");
    SAYS("zunion 1 z weights", SYNTAX);
    SAYS("zunion 1 z weights 1 2", SYNTAX);
    SAYS("zunion 1 z aggregate", SYNTAX);
    SAYS("zunion 1 z aggregate avg", SYNTAX);
    SAYS("zunionstore d 1 z withscores", SYNTAX);
    SAYS("zdiff 1 z weights 1", SYNTAX);
    SAYS("zintercard 1 z limit -1", "-ERR LIMIT can't be negative\r\n");
    SAYS("zintercard 1 z withscores", SYNTAX);
}

static void ranks_count_from_either_end(void **state)
{
    SAYS("zadd z 1 a 2 b 2 c 3 d", ":4\r\n");
    SAYS("zrank z c", ":2\r\n");
    SAYS("zrevrank z c", ":1\r\n");
    SAYS("zrank z x", NIL);
    SAYS("zrevrank none x", NIL);
    SAYS("zrange z 1 2", "*2\r\n" ONE("b") ONE("c"));
    SAYS("zrange z -2 -1 withscores", "*4\r\n" ONE("c") ONE("2") ONE("d") ONE("3"));
    SAYS("zrange z 0 1 rev", "*2\r\n" ONE("d") ONE("c"));
    SAYS("zrevrange z 1 -2", "*2\r\n" ONE("c") ONE("b"));
    SAYS("zrange z 3 1", "*0\r\n");
    SAYS("zrange z 9 10", "*0\r\n");
    SAYS("zrange z -9223372036854775808 9223372036854775807",
         "*4\r\n" ONE("a") ONE("b") ONE("c") ONE("d"));
    SAYS("zrange none 0 -1", "*0\r\n");
}

static void ranges_of_scores_and_members(void **state)
{
    SAYS("zadd z 1 a 2 b 2 c 3 d", ":4\r\n");
    SAYS("zrangebyscore z 2 3", "*3\r\n" ONE("b") ONE("c") ONE("d"));
    SAYS("zrangebyscore z (2 +inf", "*1\r\n" ONE("d"));
    SAYS("zrangebyscore z -inf (2 withscores", "*2\r\n" ONE("a") ONE("1"));
    SAYS("zrangebyscore z 1 3 limit 1 2", "*2\r\n" ONE("b") ONE("c"));
    SAYS("zrangebyscore z 1 3 limit 3 -1", "*1\r\n" ONE("d"));
    SAYS("zrangebyscore z 1 3 limit -1 2", "*0\r\n");
    SAYS("zrangebyscore z 1 3 limit 9 2", "*0\r\n");
    SAYS("zrangebyscore z 3 1", "*0\r\n");
    SAYS("zrangebyscore z (2 2", "*0\r\n");
    SAYS("zrevrangebyscore z 3 (1 limit 1 1", "*1\r\n" ONE("c"));
    SAYS("zrange z 3 1 byscore rev limit 0 2", "*2\r\n" ONE("d") ONE("c"));
    SAYS("zcount z 2 (3", ":2\r\n");
    SAYS("zcount none 2 3", ":0\r\n");
    SAYS("zadd l 0 a 0 b 0 c 0 d", ":4\r\n");
    SAYS("zrangebylex l [b (d", "*2\r\n" ONE("b") ONE("c"));
    SAYS("zrangebylex l - + limit 1 2", "*2\r\n" ONE("b") ONE("c"));
    SAYS("zrevrangebylex l + (b limit 0 1", "*1\r\n" ONE("d"));
    SAYS("zrange l (c - bylex rev", "*2\r\n" ONE("b") ONE("a"));
    SAYS("zrangebylex l + -", "*0\r\n");
    SAYS("zrangebylex l (b (b", "*0\r\n");
    SAYS("zlexcount l - (c", ":2\r\n");
    SAYS("zlexcount l [b [b", ":1\r\n");
    SAYS("zremrangebylex l [b [c", ":2\r\n");
    SAYS("zremrangebyrank l -1 -1", ":1\r\n");
    SAYS("zremrangebyscore l 0 0", ":1\r\n");
    SAYS("exists l", ":0\r\n");
    SAYS("zremrangebyscore l 0 0", ":0\r\n");
    SAYS("zremrangebyrank z 5 9", ":0\r\n");
}

static void ranges_are_stored(void **state)
{
    SAYS("zadd z 1 a 2 b 3 c", ":3\r\n");
    SAYS("set d x ex 100", OK);
    SAYS("zrangestore d z 1 2", ":2\r\n");
    SAYS("ttl d", ":-1\r\n");
    SAYS("zrange d 0 -1 withscores", "*4\r\n" ONE("b") ONE("2") ONE("c") ONE("3"));
    SAYS("zrangestore d z 3 2 byscore rev limit 1 1", ":1\r\n");
    SAYS("zrange d 0 -1", "*1\r\n" ONE("b"));
    SAYS("zrangestore z z 0 0", ":1\r\n");
    SAYS("zrange z 0 -1", "*1\r\n" ONE("a"));
    SAYS("zrangestore d none 0 -1", ":0\r\n");
    SAYS("exists d", ":0\r\n");
    SAYS("zrangestore z z 5 6", ":0\r\n");
    SAYS("exists z", ":0\r\n");
}

static void members_are_popped(void **state)
{
    SAYS("zadd z 1 a 2 b 3 c 4 d 5 e 6 f", ":6\r\n");
    SAYS("zpopmin z", "*2\r\n" ONE("a") ONE("1"));
    SAYS("zpopmax z 2", "*4\r\n" ONE("f") ONE("6") ONE("e") ONE("5"));
    SAYS("zpopmax z 0", "*0\r\n");
    SAYS("zpopmin none", "*0\r\n");
    SAYS("zmpop 2 none z max", "*2\r\n" ONE("z") "*1\r\n*2\r\n" ONE("d") ONE("4"));
    SAYS("zmpop 1 z min count 9",
         "*2\r\n" ONE("z") "*2\r\n*2\r\n" ONE("b") ONE("2") "*2\r\n" ONE("c") ONE("3"));
    SAYS("exists z", ":0\r\n");
    SAYS("zmpop 2 none z max", "*-1\r\n");
}

/* Many small sources are merged first; fewer or larger ones are searched, the largest first. */
static void a_difference_is_the_same_by_either_algorithm(void **state)
{
    SAYS("zadd a 1 t 2 u 3 v 4 w 5 x 6 y 7 7", ":7\r\n");
    SAYS("zadd b 9 u\r\nzadd c 9 other\r\nsadd i 7\r\nsadd s t v w x", ":1\r\n:1\r\n:1\r\n:4\r\n");
    SAYS("zdiff 5 a b none i s withscores", "*2\r\n" ONE("y") ONE("6"));
    SAYS("zdiff 11 a b c none i s b c i b c withscores", "*2\r\n" ONE("y") ONE("6"));
    SAYS("zdiff 4 a b a s", "*0\r\n");
    SAYS("zdiffstore a 9 a b c i b c i b c", ":5\r\n");
    SAYS("zrange a 0 -1", "*5\r\n" ONE("t") ONE("v") ONE("w") ONE("x") ONE("y"));
}

static void sets_are_combined_by_weight(void **state)
{
    SAYS("zadd a 1 x 2 y", ":2\r\n");
    SAYS("zadd b 10 y 20 z", ":2\r\n");
    SAYS("sadd s y z", ":2\r\n");
    SAYS("zunion 2 a b withscores",
         "*6\r\n" ONE("x") ONE("1") ONE("y") "$2\r\n12\r\n" ONE("z") "$2\r\n20\r\n");
    SAYS("zinter 2 a b weights 2 0.5 withscores", "*2\r\n" ONE("y") ONE("9"));
    SAYS("zinter 3 b s a aggregate min withscores", "*2\r\n" ONE("y") ONE("1"));
    SAYS("zunion 2 s a aggregate max withscores",
         "*6\r\n" ONE("x") ONE("1") ONE("z") ONE("1") ONE("y") ONE("2"));
    SAYS("zdiff 2 a s", "*1\r\n" ONE("x"));
    SAYS("zdiff 2 a a", "*0\r\n");
    SAYS("zdiff 2 none a", "*0\r\n");
    SAYS("zinter 2 none a", "*0\r\n");
    SAYS("zintercard 2 b s", ":2\r\n");
    SAYS("zintercard 2 b s limit 1", ":1\r\n");
    SAYS("zunionstore d 2 a none weights 3 1", ":2\r\n");
    SAYS("zscore d y", ONE("6"));
    SAYS("zinterstore d 2 a d", ":2\r\n");
    SAYS("zscore d y", ONE("8"));
    SAYS("zdiffstore d 2 a s", ":1\r\n");
    SAYS("zinterstore d 1 none", ":0\r\n");
    SAYS("exists d", ":0\r\n");
    SAYS("zunionstore s 1 s", ":2\r\n");
    SAYS("type s", "+zset\r\n");
    /* Infinities that cancel out, and infinity times nothing, are 0. */
    SAYS("zadd i inf m\r\nzadd j -inf m", ":1\r\n:1\r\n");
    SAYS("zunion 2 i j withscores", "*2\r\n" ONE("m") ONE("0"));
    SAYS("zunion 1 i weights 0 withscores", "*2\r\n" ONE("m") ONE("0"));
    /* In whatever order the sets stand. */
    SAYS("zadd five 5 m", ":1\r\n");
    SAYS("zinter 2 i five weights 0 1 withscores", "*2\r\n" ONE("m") ONE("5"));
    SAYS("zinter 2 five i weights 1 0 withscores", "*2\r\n" ONE("m") ONE("5"));
    SAYS("zinter 2 five i weights 1 0 aggregate min withscores", "*2\r\n" ONE("m") ONE("0"));
}

static void pairs_nest_in_resp3(void **state)
{
    size_t len;
    TEST_SEND(client, "hello 3\r\n");
    test_replies(client, &len);
    SAYS("zadd z 1 a 2.5 b", ":2\r\n");
    SAYS("zscore z b", ",2.5\r\n");
    SAYS("zscore z x", "_\r\n");
    SAYS("zrange z 0 -1 withscores", "*2\r\n*2\r\n" ONE("a") ",1\r\n*2\r\n" ONE("b") ",2.5\r\n");
    SAYS("zunion 1 z withscores", "*2\r\n*2\r\n" ONE("a") ",1\r\n*2\r\n" ONE("b") ",2.5\r\n");
    SAYS("zrandmember z 2 withscores", "*2\r\n*2\r\n" ONE("a") ",1\r\n*2\r\n" ONE("b") ",2.5\r\n");
    SAYS("zscan z 0", "*2\r\n" ONE("0") "*4\r\n" ONE("a") ONE("1") ONE("b") "$3\r\n2.5\r\n");
    SAYS("zpopmin z", "*2\r\n" ONE("a") ",1\r\n");
    SAYS("zpopmin z 1", "*1\r\n*2\r\n" ONE("b") ",2.5\r\n");
    SAYS("zmpop 1 z min", "_\r\n");
}

static void encodings_change_at_the_configured_limit(void **state)
{
    test_node_config(node, "zset-max-listpack-entries", "3");
    test_node_config(node, "zset-max-ziplist-value", "5");
    SAYS("zadd z 1 a 2 b 3 c", ":3\r\n");
    SAYS("object encoding z", LISTPACK);
    SAYS("zadd z 4 d", ":1\r\n");
    SAYS("object encoding z", SKIPLIST);
    SAYS("zpopmin z 3", "*6\r\n" ONE("a") ONE("1") ONE("b") ONE("2") ONE("c") ONE("3"));
    SAYS("object encoding z", SKIPLIST);
    SAYS("copy z y", ":1\r\n");
    SAYS("object encoding y", SKIPLIST);
    SAYS("zunionstore y 1 z", ":1\r\n");
    SAYS("object encoding y", LISTPACK);
    SAYS("zadd y 1 123456", ":1\r\n");
    SAYS("object encoding y", SKIPLIST);
}

static void random_members_are_distinct_or_repeated(void **state)
{
    SAYS("zrandmember none", NIL);
    SAYS("zrandmember none 2", "*0\r\n");
    SAYS("zadd z 1 a 2 b", ":2\r\n");
    SAYS("zrandmember z 0", "*0\r\n");
    SAYS("zrandmember z 5 withscores", "*4\r\n" ONE("a") ONE("1") ONE("b") ONE("2"));
    SAYS("zadd one 1 x", ":1\r\n");
    SAYS("zrandmember one", ONE("x"));
    SAYS("zrandmember one -2 withscores", "*4\r\n" ONE("x") ONE("1") ONE("x") ONE("1"));
    SAYS("zrandmember one -9223372036854775807", "-ERR value is out of range\r\n");
}

static void clients_wait_for_members(void **state)
{
    struct test_client *waiter = test_connect(node, 0);
    TEST_SEND(waiter, "bzpopmin a z 0\r\n");
    assert_true(test_is_waiting(waiter));
    SAYS("zadd z 1 a 2 b", ":2\r\n");
    assert_string_equal(test_replies(waiter, NULL), "*3\r\n" ONE("z") ONE("a") ONE("1"));
    TEST_SAYS(waiter, "bzpopmax a z 0\r\n", "*3\r\n" ONE("z") ONE("b") ONE("2"));
    TEST_SEND(waiter, "bzmpop 0 2 a z max count 2\r\n");
    SAYS("zadd other 1 a 2 b 3 c", ":3\r\n");
    assert_true(test_is_waiting(waiter));
    SAYS("rename other z", OK);
    assert_string_equal(test_replies(waiter, NULL), "*2\r\n" ONE("z") "*2\r\n*2\r\n" ONE("c")
                                                        ONE("3") "*2\r\n" ONE("b") ONE("2"));
    SAYS("zcard z", ":1\r\n");
    TEST_SEND(waiter, "bzpopmin none 0.5\r\n");
    SAYS("set none x", OK);
    test_node_advance(node, 400);
    assert_true(test_is_waiting(waiter));
    test_node_advance(node, 200);
    test_node_run(node);
    assert_string_equal(test_replies(waiter, NULL), "*-1\r\n");
    SAYS("bzpopmin none z 0", WRONG_TYPE);
    SAYS("bzpopmin z x", "-ERR timeout is not a float or out of range\r\n");
    SAYS("bzmpop x 0 z min", "-ERR numkeys should be greater than 0\r\n");
    SAYS("bzmpop x 1 z min", "-ERR timeout is not a float or out of range\r\n");
    SAYS("bzmpop 0 1 z min count", SYNTAX);
    SAYS("multi\r\nbzpopmin absent 0\r\nbzmpop 0 1 absent min\r\nexec",
         OK "+QUEUED\r\n+QUEUED\r\n*2\r\n*-1\r\n*-1\r\n");
}

static struct test_client *listener;

/* What the command made heard, as "event key" in order. */
static void assert_events(const char *command, const char *const *events)
{
    char want[64];
    size_t len;
    test_send(client, command, strlen(command));
    test_send(client, "\r\n", 2);
    test_replies(client, &len);
    const char *heard = test_replies(listener, NULL);
    for (; *events; events++) {
        snprintf(want, sizeof(want), "@0__:%.*s\r\n", (int)strcspn(*events, " "), *events);
        heard = strstr(heard, want);
        assert_non_null(heard);
        heard += strlen(want);
        const char *key = strchr(*events, ' ') + 1;
        snprintf(want, sizeof(want), "$%zu\r\n%s\r\n", strlen(key), key);
        assert_memory_equal(heard, want, strlen(want));
    }
    assert_null(strstr(heard, "@0__:"));
}

#define EVENTS(command, ...) assert_events(command, (const char *const[]){__VA_ARGS__, NULL})

static void events_are_told(void **state)
{
    static const char *const none[] = {NULL};
    listener = test_connect(node, 0);
    test_node_config(node, "notify-keyspace-events", "EA");
    TEST_SEND(listener, "psubscribe __keyevent@0__:*\r\n");
    test_replies(listener, NULL);
    EVENTS("zadd z 1 a 2 b 3 c 4 d 5 e 6 f", "zadd z");
    assert_events("zadd z 1 a", none);
    assert_events("zadd z xx 1 x", none);
    EVENTS("zadd z incr 1 a", "zincr z");
    EVENTS("zincrby z 1 a", "zincr z");
    EVENTS("zrangestore d z 0 1", "zrangestore d");
    EVENTS("zunionstore d 1 z", "zunionstore d");
    EVENTS("zinterstore d 1 z", "zinterstore d");
    EVENTS("zdiffstore d 1 z", "zdiffstore d");
    EVENTS("zdiffstore d 1 none", "del d");
    assert_events("zdiffstore d 1 none", none);
    EVENTS("zrem z a x", "zrem z");
    EVENTS("zremrangebyrank z 0 0", "zremrangebyrank z");
    EVENTS("zremrangebyscore z 3 3", "zremrangebyscore z");
    EVENTS("zremrangebylex z [d [d", "zremrangebylex z");
    assert_events("zremrangebyrank z 9 9", none);
    EVENTS("zpopmax z", "zpopmax z");
    EVENTS("zmpop 1 z min", "zpopmin z", "del z");
    EVENTS("zadd z 1 a 2 b", "zadd z");
    EVENTS("bzpopmax z 0", "zpopmax z");
    EVENTS("zrem z a", "zrem z", "del z");
}

/* Thousands of members: every command that may be long runs in pieces. */
static void long_commands_run_in_pieces(void **state)
{
    char text[64];
    size_t len;
    for (unsigned i = 0; i < 5000; i++) {
        snprintf(text, sizeof(text), "zadd z %u m%04u\r\n", i, i);
        test_send(client, text, strlen(text));
        test_replies(client, &len);
    }
    TEST_SEND(client, "zrange z 0 -1\r\n");
    const char *all = test_replies(client, &len);
    assert_memory_equal(all, "*5000\r\n$5\r\nm0000\r\n", 17);
    assert_int_equal(len, 7 + 5000 * 11);
    SAYS("zrangestore d z (9 inf byscore", ":4990\r\n");
    SAYS("zunionstore d 2 d z", ":5000\r\n");
    SAYS("zscore d m0010", "$2\r\n20\r\n");
    SAYS("zinterstore d 2 d z weights 1 -2", ":5000\r\n");
    SAYS("zcount d 0 0", ":4991\r\n");
    SAYS("zintercard 2 d z limit 4000", ":4000\r\n");
    SAYS("zdiffstore e 2 z d", ":0\r\n");
    SAYS("copy z e", ":1\r\n");
    SAYS("zremrangebyrank e 100 -101", ":4800\r\n");
    SAYS("zrank e m4900", ":100\r\n");
    TEST_SEND(client, "zpopmin d 4000\r\n");
    test_replies(client, &len);
    SAYS("zcard d", ":1000\r\n");
    /* A small limit, which the command reaches only after it has turned out long. */
    SAYS("zrangestore low z 0 999", ":1000\r\n");
    SAYS("zrangestore high z 997 -1", ":4003\r\n");
    SAYS("zintercard 2 low high limit 2", ":2\r\n");
    for (int run = 0; run < 2; run++) /* a script's first run is always time-sliced */
        SAYS("eval \"return redis.call('zintercard', 2, 'low', 'high', 'limit', 5)\" 2 low high",
             ":3\r\n");
    TEST_SEND(client, "zrandmember z 1500 withscores\r\n");
    assert_memory_equal(test_replies(client, &len), "*3000\r\n", 7);
    SAYS("zremrangebyscore z -inf inf", ":5000\r\n");
    SAYS("exists z", ":0\r\n");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(members_are_added_with_scores),
        TEST(errors_have_the_words_of_redis),
        TEST(errors_of_algebra_have_the_words_of_redis),
        TEST(ranks_count_from_either_end),
        TEST(ranges_of_scores_and_members),
        TEST(ranges_are_stored),
        TEST(members_are_popped),
        TEST(a_difference_is_the_same_by_either_algorithm),
        TEST(sets_are_combined_by_weight),
        TEST(pairs_nest_in_resp3),
        TEST(encodings_change_at_the_configured_limit),
        TEST(random_members_are_distinct_or_repeated),
        TEST(clients_wait_for_members),
        TEST(events_are_told),
        TEST(long_commands_run_in_pieces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
