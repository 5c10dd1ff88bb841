#include "requests.h"
#include <math.h>
#include <stdio.h>

#define GETTER "return redis.call('GET', KEYS[1])"
#define GETTER_SHA "d3c21d0c2b9ca22f82737626a27bcaf5d288f99f"
#define LIMITER                                                       \
    "local count = redis.call('INCR', KEYS[1])\n"                     \
    "if count == 1 then redis.call('EXPIRE', KEYS[1], ARGV[2]) end\n" \
    "if count > tonumber(ARGV[1]) then return 0 end\n"                \
    "return 1"
#define LIMITER_SHA "813ebc98c4b9356981479a43e7be240e93d33a00"
#define SCRIPT_LOAD "*3\r\n$6\r\nSCRIPT\r\n$4\r\nLOAD\r\n"
#define EVALSHA "$7\r\nEVALSHA\r\n$40\r\n"
#define KEY "$12\r\nkey:aaaaaaaa\r\n"
#define TIME_TO_LIVE "$2\r\nEX\r\n$4\r\n3600\r\n"

/* Returns the length of the expected reply and stores its first bytes in begin. */
static uint32_t reply_make(enum request_kind kind, uint32_t value_bytes, char begin[4])
{
    char text[16] = "";
    uint32_t bulk = value_bytes, len;
    switch (kind) {
    case REQUEST_SET:
    case REQUEST_SET_EX:
        len = (uint32_t)snprintf(text, sizeof(text), "+OK\r\n");
        break;
    case REQUEST_PING:
        len = (uint32_t)snprintf(text, sizeof(text), "+PONG\r\n");
        break;
    case REQUEST_LIMITER:
        len = (uint32_t)snprintf(text, sizeof(text), ":1\r\n");
        break;
    case REQUEST_EVALSHA_LOAD:
    case REQUEST_LIMITER_LOAD:
        bulk = sizeof(GETTER_SHA) - 1;
        /* fall through */
    case REQUEST_GET:
    case REQUEST_EVALSHA:
    default:
        len = (uint32_t)snprintf(text, sizeof(text), "$%u\r\n", bulk) + bulk + 2;
    }
    memcpy(begin, text, 4);
    return len;
}

/* Builds the request template. Returns false if it does not fit in a segment. */
static bool request_make(struct request *q, enum request_kind kind, uint32_t value_bytes)
{
    static const char *const texts[] = {
        [REQUEST_GET] = "*2\r\n$3\r\nGET\r\n" KEY,
        [REQUEST_SET] = "*3\r\n$3\r\nSET\r\n" KEY,
        [REQUEST_SET_EX] = "*5\r\n$3\r\nSET\r\n" KEY,
        [REQUEST_PING] = "*1\r\n$4\r\nPING\r\n",
        [REQUEST_EVALSHA] = "*4\r\n" EVALSHA GETTER_SHA "\r\n$1\r\n1\r\n" KEY,
        [REQUEST_LIMITER] = "*6\r\n" EVALSHA LIMITER_SHA "\r\n$1\r\n1\r\n"
                            "$18\r\nlimit_key:aaaaaaaa\r\n$4\r\n1000\r\n$2\r\n60\r\n",
        [REQUEST_EVALSHA_LOAD] = SCRIPT_LOAD "$33\r\n" GETTER "\r\n",
        [REQUEST_LIMITER_LOAD] = SCRIPT_LOAD "$159\r\n" LIMITER "\r\n",
    };
    char text[REQUESTS_SEGMENT_BYTES + 1];
    int len = snprintf(text, sizeof(text), "%s", texts[kind]);
    bool sets = kind == REQUEST_SET || kind == REQUEST_SET_EX;
    if (sets && value_bytes < sizeof(text))
        len += snprintf(text + len, sizeof(text) - (size_t)len, "$%u\r\n%0*d\r\n%s", value_bytes,
                        (int)value_bytes, 7, kind == REQUEST_SET_EX ? TIME_TO_LIVE : "");
    if (len >= (int)sizeof(text) || (sets && value_bytes >= sizeof(text)))
        return false;
    const char *key = strstr(text, "key:");
    q->len = (uint32_t)len;
    q->letters_at = key != NULL ? (uint32_t)(key + 4 - text) : 0;
    q->reply_bytes = reply_make(kind, value_bytes, q->reply);
    memcpy(q->bytes, text, q->len);
    return true;
}

/* ---- keys ---- */

#define ZIPF_EXPONENT 0.99

/* Returns the integral of x^-0.99 from 1 to x. */
static double zipf_integral(double x)
{
    return (pow(x, 1 - ZIPF_EXPONENT) - 1) / (1 - ZIPF_EXPONENT);
}

/* The inverse of zipf_integral(): a 100th power, by repeated squaring. */
static inline double zipf_point(double integral)
{
    double x = 1 + integral * (1 - ZIPF_EXPONENT);
    double x2 = x * x, x4 = x2 * x2, x8 = x4 * x4, x16 = x8 * x8, x32 = x16 * x16;
    return x32 * x32 * x32 * x4;
}

static void zipf_init(struct zipf *z, uint32_t keys)
{
    z->first = zipf_integral(1.5) - 1;
    z->last = zipf_integral(keys + 0.5);
    z->close = 2 - zipf_point(zipf_integral(2.5) - pow(2, -ZIPF_EXPONENT));
}

/* Decorrelates a key's popularity from its insertion order. The mapping is one-to-one, because the
 * factor is a prime larger than any key count in use. */
static inline uint32_t zipf_scatter(uint32_t rank, uint32_t keys)
{
    return (uint32_t)(rank * UINT64_C(2654435761) % keys);
}

uint32_t requests_zipf_key(struct requests *r)
{
    const struct zipf *z = &r->zipf;
    for (;;) {
        double drawn = z->last + (double)requests_random(r) * 0x1p-32 * (z->first - z->last);
        double x = zipf_point(drawn);
        uint32_t rank = (uint32_t)(x + 0.5);
        rank = rank < 1 ? 1 : rank > r->keys ? r->keys : rank;
        if (rank - x <= z->close || drawn >= zipf_integral(rank + 0.5) - pow(rank, -ZIPF_EXPONENT))
            return zipf_scatter(rank - 1, r->keys);
    }
}

/* ---- plans ---- */

bool requests_init(struct requests *r, uint32_t keys, uint32_t value_bytes, uint64_t seed)
{
    CHECK(keys > 0);
    *r = (struct requests){.keys = keys, .value_bytes = value_bytes, .random = seed};
    zipf_init(&r->zipf, keys);
    struct requests_plan first = {.kind = REQUEST_SET, .pipeline = 1};
    return request_make(&r->set, REQUEST_SET, value_bytes) && requests_plan(r, &first);
}

bool requests_plan(struct requests *r, const struct requests_plan *plan)
{
    if (!request_make(&r->request, plan->kind, r->value_bytes))
        return false;
    uint32_t longest = r->request.len;
    if (plan->sets_percent > 0 && r->set.len > longest)
        longest = r->set.len;
    r->plan = *plan;
    r->next_key = plan->first_key;
    r->per_segment = REQUESTS_SEGMENT_BYTES / longest;
    for (unsigned i = 0; i < r->per_segment; i++)
        memcpy(r->segment + i * r->request.len, r->request.bytes, r->request.len);
    return true;
}
