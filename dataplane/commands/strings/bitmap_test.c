#include "bits.h"
#include "one_client.h"
#include "rng.h"

#define NOT_OFFSET "-ERR bit offset is not an integer or out of range\r\n"

static void test_one_bit(void **state)
{
    SAYS("GETBIT k 7", ":0\r\n");
    SAYS("SETBIT k 7 1", ":0\r\n");
    SAYS("SETBIT k 7 1", ":1\r\n");
    SAYS("GETBIT k 7", ":1\r\n");
    SAYS("GETBIT k 4294967295", ":0\r\n");
    SAYS("STRLEN k", ":1\r\n");
    SAYS("SETBIT k 16 0", ":0\r\n");
    SAYS("STRLEN k", ":3\r\n");
    SAYS("OBJECT ENCODING k", "$3\r\nraw\r\n");
    SAYS("SETBIT k 7 0", ":1\r\n");
    SAYS("BITCOUNT k", ":0\r\n");
    SAYS("SETBIT k 7 2", "-ERR bit is not an integer or out of range\r\n");
    SAYS("SETBIT k 4294967296 1", NOT_OFFSET);
    SAYS("SETBIT k -1 1", NOT_OFFSET);
    SAYS("GETBIT k #1", NOT_OFFSET);
    SAYS("GETBIT k 4294967296", NOT_OFFSET);
    SAYS("RPUSH l 1", ":1\r\n");
    SAYS("SETBIT l 1 1", WRONG_TYPE);
    SAYS("GETBIT l 1", WRONG_TYPE);
}

/* A bit that is what it was changes nothing, but that the string is held as one. */
static void test_unchanged(void **state)
{
    struct test_client *other = test_connect(node, 0);
    SAYS("SET k 12", OK);
    SAYS("WATCH k", OK);
    TEST_SAYS(other, "SETBIT k 0 0\r\n", ":0\r\n");
    TEST_SAYS(other, "BITFIELD k SET u8 0 49\r\n", "*1\r\n:49\r\n");
    SAYS("OBJECT ENCODING k", "$3\r\nraw\r\n");
    SAYS("MULTI", OK);
    SAYS("PING", "+QUEUED\r\n");
    SAYS("EXEC", "*1\r\n+PONG\r\n");
    SAYS("WATCH k", OK);
    TEST_SAYS(other, "SETBIT k 0 1\r\n", ":0\r\n");
    SAYS("MULTI", OK);
    SAYS("PING", "+QUEUED\r\n");
    SAYS("EXEC", "*-1\r\n");
    SAYS("SET t 1 EX 100", OK);
    SAYS("SETBIT t 0 1", ":0\r\n");
    SAYS("TTL t", ":100\r\n");
}

static void test_count(void **state)
{
    SAYS("SET k foobar", OK);
    SAYS("BITCOUNT k", ":26\r\n");
    SAYS("BITCOUNT k 0 0", ":4\r\n");
    SAYS("BITCOUNT k 1 1 BYTE", ":6\r\n");
    SAYS("BITCOUNT k 5 30 BIT", ":17\r\n");
    SAYS("BITCOUNT k -2 -1", ":7\r\n");
    SAYS("BITCOUNT k -1 -2", ":0\r\n");
    SAYS("BITCOUNT k 3 1", ":0\r\n");
    SAYS("BITCOUNT k -9223372036854775808 9223372036854775807", ":26\r\n");
    SAYS("BITCOUNT k 0", "-ERR syntax error\r\n");
    SAYS("BITCOUNT k 0 1 X", "-ERR syntax error\r\n");
    SAYS("BITCOUNT no", ":0\r\n");
    SAYS("BITCOUNT no 0 -1 BIT", ":0\r\n");
    SAYS("BITCOUNT no 0", "-ERR syntax error\r\n");
    SAYS("BITCOUNT no 0 1 X", "-ERR syntax error\r\n");
    SAYS("BITCOUNT no 0 x", "-ERR value is not an integer or out of range\r\n");
    SAYS("BITCOUNT k 0 x", "-ERR value is not an integer or out of range\r\n");
}

static void test_position(void **state)
{
    SAYS("SETBIT k 20 1", ":0\r\n");
    SAYS("BITPOS k 1", ":20\r\n");
    SAYS("BITPOS k 0", ":0\r\n");
    SAYS("BITPOS k 1 0 1", ":-1\r\n");
    SAYS("BITPOS k 1 2", ":20\r\n");
    SAYS("BITPOS k 1 -1 -1", ":20\r\n");
    SAYS("BITPOS k 1 21 -1 BIT", ":-1\r\n");
    SAYS("BITPOS k 1 3 20 BIT", ":20\r\n");
    SAYS("BITFIELD ones SET i16 0 -1", "*1\r\n:0\r\n");
    SAYS("BITPOS ones 0", ":16\r\n");
    SAYS("BITPOS ones 0 1", ":16\r\n");
    SAYS("BITPOS ones 0 0 -1", ":-1\r\n");
    SAYS("BITPOS ones 0 5", ":-1\r\n");
    SAYS("BITPOS no 0", ":0\r\n");
    SAYS("BITPOS no 1", ":-1\r\n");
    SAYS("BITPOS no 1 0 -1 BIT", ":-1\r\n");
    SAYS("BITPOS no 0 x", "-ERR value is not an integer or out of range\r\n");
    SAYS("BITPOS no 0 0 1 X", "-ERR syntax error\r\n");
    SAYS("BITPOS k 2", "-ERR The bit argument must be 1 or 0.\r\n");
    SAYS("BITPOS k 1 0 1 BIT 3", "-ERR syntax error\r\n");
    SAYS("SET e \"\"", OK);
    SAYS("BITPOS e 0", ":-1\r\n");
}

/* Replies of Redis 8.8. */
static void test_newer_op(void **state)
{
    SAYS("MSET a abc b AB c xyzw", OK);
    SAYS("BITOP DIFF to c a b", ":4\r\n");
    SAYS("GET to", "$4\r\n\x18\x19\x18w\r\n");
    SAYS("BITOP DIFF1 to c a b", ":4\r\n");
    SAYS("GETRANGE to 0 2", "$3\r\n\x01\x02\x01\r\n");
    SAYS("BITOP DIFF1 to b c", ":4\r\n");
    SAYS("GET to", "$4\r\n89zw\r\n");
    SAYS("BITOP ANDOR to c a b", ":4\r\n");
    SAYS("GETRANGE to 0 2", "$3\r\n``b\r\n");
    SAYS("BITOP one to c a b", ":4\r\n");
    SAYS("GET to", "$4\r\n\x18\x19\x19w\r\n");
    SAYS("BITOP ONE to b", ":2\r\n");
    SAYS("GET to", "$2\r\nAB\r\n");
    SAYS("SETRANGE big 50000 y", ":50001\r\n");
    SAYS("BITOP ONE to big a a big big", ":50001\r\n");
    SAYS("BITCOUNT to", ":0\r\n");
    SAYS("BITOP DIFF to big a", ":50001\r\n");
    SAYS("GETRANGE to -1 -1", "$1\r\ny\r\n");
    SAYS("BITOP DIFF to no no", ":0\r\n");
    SAYS("EXISTS to", ":0\r\n");
    SAYS("BITOP DIFF to a", "-ERR BITOP DIFF must be called with at least two source keys.\r\n");
    SAYS("BITOP ANDOR to a", "-ERR BITOP ANDOR must be called with at least two source keys.\r\n");
}

static void test_op(void **state)
{
    SAYS("MSET a abc b \"AB\" big x", OK);
    SAYS("BITOP AND to a b no", ":3\r\n");
    SAYS("BITCOUNT to", ":0\r\n");
    SAYS("BITOP or to a b", ":3\r\n");
    SAYS("GET to", "$3\r\nabc\r\n");
    SAYS("BITOP XOR to a b", ":3\r\n");
    SAYS("GET to", "$3\r\n  c\r\n");
    SAYS("OBJECT ENCODING to", "$3\r\nraw\r\n");
    SAYS("BITOP NOT to to", ":3\r\n");
    SAYS("BITOP NOT to to", ":3\r\n");
    SAYS("GET to", "$3\r\n  c\r\n");
    SAYS("SETRANGE big 50000 y", ":50001\r\n");
    SAYS("BITOP OR to big a", ":50001\r\n");
    SAYS("GETRANGE to 0 2", "$3\r\nybc\r\n");
    SAYS("GETRANGE to -1 -1", "$1\r\ny\r\n");
    SAYS("BITOP AND to big a", ":50001\r\n");
    SAYS("STRLEN to", ":50001\r\n");
    SAYS("GETRANGE to 0 0", "$1\r\n`\r\n");
    SAYS("BITOP NOT to big", ":50001\r\n");
    SAYS("BITOP NOT to to", ":50001\r\n");
    SAYS("BITOP XOR to to big", ":50001\r\n");
    SAYS("BITPOS to 1", ":-1\r\n");
    SAYS("BITOP AND to no no", ":0\r\n");
    SAYS("EXISTS to", ":0\r\n");
    SAYS("BITOP NOT to a b", "-ERR BITOP NOT must be called with a single source key.\r\n");
    SAYS("BITOP NAND to a b", "-ERR syntax error\r\n");
    SAYS("RPUSH l 1", ":1\r\n");
    SAYS("BITOP OR to a l", WRONG_TYPE);
    SAYS("BITOP OR l a b", ":3\r\n");
}

static void test_field(void **state)
{
    SAYS("BITFIELD k", "*0\r\n");
    SAYS("BITFIELD k INCRBY i5 100 1 GET u4 0", "*2\r\n:1\r\n:0\r\n");
    SAYS("STRLEN k", ":14\r\n");
    SAYS("BITFIELD k SET i8 #1 100 OVERFLOW SAT INCRBY i8 #1 100 OVERFLOW FAIL INCRBY i8 #1 1",
         "*3\r\n:0\r\n:127\r\n$-1\r\n");
    SAYS("BITFIELD k OVERFLOW WRAP INCRBY u2 100 5", "*1\r\n:1\r\n");
    SAYS("BITFIELD k GET i64 50 GET u63 3 GET u8 4000",
         "*3\r\n:4608\r\n:142989288169013248\r\n:0\r\n");
    SAYS("BITFIELD_RO k GET i8 8", "*1\r\n:127\r\n");
    SAYS("BITFIELD_RO k SET i8 8 1", "-ERR BITFIELD_RO only supports the GET subcommand\r\n");
    SAYS(
        "BITFIELD k GET u64 0",
        "-ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but "
        "i64 is.\r\n");
    SAYS("BITFIELD k GET u8 #9223372036854775807", NOT_OFFSET);
    SAYS("BITFIELD k GET u16 #1152921504606846976", NOT_OFFSET);
    SAYS("BITFIELD k GET u8", "-ERR syntax error\r\n");
    SAYS("BITFIELD k OVERFLOW", "-ERR syntax error\r\n");
    SAYS("BITFIELD k OVERFLOW no", "-ERR Invalid OVERFLOW type specified\r\n");
    SAYS("BITFIELD k SET u8 0 x", "-ERR value is not an integer or out of range\r\n");
    SAYS("BITFIELD f OVERFLOW FAIL SET u2 20 7", "*1\r\n$-1\r\n");
    SAYS("STRLEN f", ":3\r\n");
    SAYS("RPUSH l 1", ":1\r\n");
    SAYS("BITFIELD l", WRONG_TYPE);
    SAYS("BITFIELD l SET u8 0 1", WRONG_TYPE);
}

/* Across the limit of what an entry holds itself, across chunks, and 512 MB that nobody has. */
static void test_large(void **state)
{
    SAYS("SETBIT k 4294967295 1", ":0\r\n");
    SAYS("STRLEN k", ":536870912\r\n");
    SAYS("SETBIT k 2147483648 1", ":0\r\n");
    SAYS("BITCOUNT k", ":2\r\n");
    SAYS("BITPOS k 1", ":2147483648\r\n");
    SAYS("BITPOS k 1 -2", ":4294967295\r\n");
    SAYS("BITPOS k 0 -1 -1", ":4294967288\r\n");
    SAYS("BITFIELD k GET i64 2147483647 SET u63 4294967290 5 GET u6 4294967290",
         "*3\r\n:4611686018427387904\r\n:144115188075855872\r\n:0\r\n");
    SAYS("BITOP AND n k k", ":536870920\r\n");
    SAYS("BITCOUNT n", ":3\r\n");
    SAYS("SETBIT m 40000000 1", ":0\r\n");
    SAYS("BITOP NOT m m", ":5000001\r\n");
    SAYS("BITCOUNT m", ":40000007\r\n");
    SAYS("BITPOS m 0", ":40000000\r\n");
    SAYS("BITOP XOR m m m", ":5000001\r\n");
    SAYS("BITCOUNT m", ":0\r\n");
    SAYS("SET s abc", OK);
    /* A field that lies in two chunks: 14320 bytes each. */
    SAYS("BITFIELD s SET i64 114520 -2 SET u8 114552 3", "*2\r\n:0\r\n:255\r\n");
    SAYS("BITFIELD s GET i64 114520 GET u8 114551", "*2\r\n:-4227858434\r\n:129\r\n");
    SAYS("GETRANGE s 0 2", "$3\r\nabc\r\n");
    SAYS("BITCOUNT s", ":67\r\n");
}

/* ---- random commands against two flat strings ---- */

#define MODEL_BYTES 60000
static uint8_t model[2][MODEL_BYTES];
static size_t model_len[2];

static void says(int64_t want, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void says(int64_t want, const char *format, ...)
{
    char command[200], reply[40];
    va_list args;
    va_start(args, format);
    vsnprintf(command, sizeof(command) - 2, format, args);
    va_end(args);
    strcat(command, "\r\n");
    snprintf(reply, sizeof(reply), ":%lld\r\n", (long long)want);
    test_send(client, command, strlen(command));
    const char *got = test_replies(client, NULL);
    if (*got == '*') /* BITFIELD: of one */
        got = strchr(got, '\n') + 1;
    assert_string_equal(got, reply);
}

static void model_grow(int key, size_t len)
{
    if (len > model_len[key])
        model_len[key] = len;
}

static void random_setbit(struct rng *rng, int key, size_t bit)
{
    bool on = rng_below(rng, 2);
    uint8_t mask = (uint8_t)(128u >> bit % 8), *byte = &model[key][bit / 8];
    says((*byte & mask) != 0, "SETBIT k%d %zu %d", key, bit, on);
    *byte = (uint8_t)(on ? *byte | mask : *byte & ~mask);
    model_grow(key, bit / 8 + 1);
}

static void random_field(struct rng *rng, int key, size_t bit)
{
    unsigned width = 1 + (unsigned)rng_below(rng, 63);
    uint64_t value = rng_next(rng) >> (64 - width), before;
    uint8_t *at = &model[key][bit / 8];
    before = bits_field_get(at, bit % 8, width);
    says((int64_t)before, "BITFIELD k%d SET u%u %zu %llu", key, width, bit,
         (unsigned long long)value);
    bits_field_set(at, bit % 8, width, value);
    model_grow(key, (bit + width + 7) / 8);
}

static void random_look(struct rng *rng, int key, size_t first)
{
    size_t bits = model_len[key] * 8;
    if (first >= bits)
        return;
    size_t last = first + rng_below(rng, bits - first);
    struct slice bytes = slice_from(model[key], model_len[key]);
    size_t found = bits_find_range(bytes, first, last, true);
    says((int64_t)bits_count_range(bytes, first, last), "BITCOUNT k%d %zu %zu BIT", key, first,
         last);
    says(found <= last ? (int64_t)found : -1, "BITPOS k%d 1 %zu %zu BIT", key, first, last);
    says(bytes.data[first / 8] >> (7 - first % 8) & 1, "GETBIT k%d %zu", key, first);
}

static void random_op(struct rng *rng, int key)
{
    static const char *const words[] = {"AND", "OR", "XOR", "NOT"};
    enum bits_op op = (enum bits_op)rng_below(rng, 4);
    if (op != BITS_NOT)
        model_grow(key, model_len[!key]);
    if (op == BITS_NOT)
        says((int64_t)model_len[key], "BITOP NOT k%d k%d", key, key);
    else
        says((int64_t)model_len[key], "BITOP %s k%d k%d k%d", words[op], key, key, !key);
    bits_combine(op, model[key], model[op == BITS_NOT ? key : !key], model_len[key]);
}

static void test_model(void **state)
{
    struct rng rng;
    rng_seed(&rng, 7);
    for (int i = 0; i < 20000; i++) {
        int key = (int)rng_below(&rng, 2);
        /* Small for a while, then across what an entry holds, then across chunks. */
        size_t span = i < 3000 ? 200 : i < 8000 ? 6000 : MODEL_BYTES - 10;
        size_t bit = rng_below(&rng, span * 8);
        switch (rng_below(&rng, i % 1000 == 0 ? 5 : 4)) {
        case 0:
            random_setbit(&rng, key, bit);
            break;
        case 1:
            random_field(&rng, key, bit);
            break;
        case 2:
        case 3:
            random_look(&rng, key, bit);
            break;
        default:
            random_op(&rng, key);
            break;
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_one_bit, setup, teardown),
        cmocka_unit_test_setup_teardown(test_unchanged, setup, teardown),
        cmocka_unit_test_setup_teardown(test_count, setup, teardown),
        cmocka_unit_test_setup_teardown(test_position, setup, teardown),
        cmocka_unit_test_setup_teardown(test_newer_op, setup, teardown),
        cmocka_unit_test_setup_teardown(test_op, setup, teardown),
        cmocka_unit_test_setup_teardown(test_field, setup, teardown),
        cmocka_unit_test_setup_teardown(test_large, setup, teardown),
        cmocka_unit_test_setup_teardown(test_model, setup, teardown),
    };
    return cmocka_run_group_tests_name("bitmap", tests, NULL, NULL);
}
