#include "churn.h"
#include "keyhash.h"

#define RUSH_NS (20 * MS)
#define FOLLOW_NS (3 * SECONDS)
#define RUSHED_REQUESTS 100 /* for each episode and each migration */
#define MEMBERS 200
#define DIFFERENCE "collections differ"

/* Adds or removes a range of members. The undeclared key rolls the first run of a new script back,
 * unless a cluster refuses it. */
#define SCRIPT                                                                                \
    "if #ARGV == 0 then return end local call, z, h, s = redis.call, unpack(KEYS) "           \
    "local function same(a, b, c) if a ~= b or b ~= c then error('" DIFFERENCE "') end end "  \
    "local names, pairs = {}, {} "                                                            \
    "for i = ARGV[2], ARGV[3] do local name = string.rep('m', i %% 29) .. i "                 \
    "  names[#names + 1] = name pairs[#pairs + 1] = i - i %% 3 pairs[#pairs + 1] = name end " \
    "local n = #pairs pairs[n + 1] = 0 "                                                      \
    "if ARGV[1] == 'add' then same(call('ZADD', z, unpack(pairs, 1, n)), "                    \
    "  call('HSET', h, unpack(pairs, 2)), call('SADD', s, unpack(names))) "                   \
    "  call('HEXPIRE', h, 900000 + n, 'FIELDS', 1, names[1]) "                                \
    "else same(call('ZREM', z, unpack(names)), call('HDEL', h, unpack(names)), "              \
    "  call('SREM', s, unpack(names))) end "                                                  \
    "same(call('ZCARD', z), call('HLEN', h), call('SCARD', s)) "                              \
    "redis.pcall('EXISTS', ARGV[4]) -- %u"
/* copies_trim() would delete names with a colon. */
#define EVAL "EVAL \"" SCRIPT "\" 3 {%c}churn-z {%c}churn-h {%c}churn-s"

static const bool *active;
static unsigned *running;
static struct rng rng;
static struct routes routes;
static uint64_t rush_until_ns, follow_until_ns;
static unsigned followed_tag, rushed_left;

static void request_run(struct client *c, unsigned tag)
{
    static unsigned version, requests[TAGS];
    const struct server *n = &nodes[routes.node[tag]];
    char t = (char)('a' + tag);
    bool rolls_back = rng_below(&rng, 6) == 0;
    const char *change = requests[tag]++ / 16 % 2 ? "remove" : "add";
    unsigned first = (unsigned)rng_below(&rng, MEMBERS),
             last = first + (unsigned)rng_below(&rng, 40);
    if (rolls_back) /* a script that has stayed within its keys starts under their locks */
        client_call(c, n->host, EVAL, ++version, t, t, t);
    const redisReply *reply =
        client_call(c, n->host, EVAL " %s %u %u {%c}churn-z", rolls_back ? version : 0, t, t, t,
                    change, first, last, t + rolls_back);
    note_traffic("%s: {%c}churn: %s %u to %u: %s", n->name, t, change, first, last,
                 reply_summary(reply));
    /* Eviction and failed allocations can affect only one of the keys. */
    if (reply_contains(reply, DIFFERENCE) && !has(maxmemory) && !has(allocations)) {
        failure_subject("churn");
        fail(DIFFERENCE, "%s: {%c}churn", n->name, t);
    }
    routes_learn(&routes, tag, reply);
}

static bool is_rushed(void)
{
    return now_ns < rush_until_ns && rushed_left > 0;
}

static void churn_run(void *arg)
{
    struct client c = {0};
    while (*active) {
        request_run(&c, now_ns < follow_until_ns ? followed_tag : (unsigned)rng_below(&rng, TAGS));
        for (unsigned ms = 0; ms < 200 && *active && !is_rushed(); ms++)
            sleep_ns(MS);
        rushed_left -= is_rushed();
    }
    client_close(&c);
    (*running)--;
}

void churn_rush(void)
{
    rush_until_ns = now_ns + RUSH_NS;
}

void churn_follow(unsigned slot)
{
    for (char tag = 'a'; tag < 'a' + TAGS; tag++)
        if (key_slot(slice_from(&tag, 1)) == slot)
            followed_tag = (unsigned)(tag - 'a');
    follow_until_ns = now_ns + FOLLOW_NS;
    rushed_left = RUSHED_REQUESTS;
}

void churn_start(const bool *is_active, unsigned *running_count)
{
    if (!has(churn))
        return;
    if (active == NULL)
        plan_rng(&rng, RNG_CHURN);
    active = is_active;
    running = running_count;
    rushed_left = RUSHED_REQUESTS;
    (*running)++;
    spawn(churn_run, NULL);
}
