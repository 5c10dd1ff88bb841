#include "overdue.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"

#define POLLERS 5
#define PIPELINE 32 /* so that a poller's next claim does not wait for the network */
#define ELEMENTS 3000
/* With tiny slices on a slow CPU, the pollers' reads of ELEMENTS would take as long as the bound.
 */
#define SLOW_ELEMENTS 500
#define DELETION_BOUND_NS (2 * SECONDS)

/* Each case is a script that stores the data, a long read, and a command that sets a TTL under that
 * load. */
static const struct overdue_case {
    const char *store, *poll, *expire;
    const char *counter;   /* in INFO */
    bool deletes_elements; /* and not one key */
} cases[] = {
    {"for i = 1, ARGV[1] do redis.call('HSETEX', KEYS[1], 'PX', 1, 'FIELDS', 1, i, i) end",
     "HLEN {a}due\r\n", NULL, "expired_subkeys", true},
    {"for i = 1, ARGV[1] do redis.call('SADD', KEYS[2], 'm' .. i) end "
     "redis.call('COPY', KEYS[2], KEYS[3]) redis.call('SADD', KEYS[1], 'm')",
     "SDIFF {a}due-all {a}due {a}due-copy\r\n", "PEXPIRE {a}due 5", "expired_keys", false},
};

static const struct server *server;
static bool polls;
static unsigned pollers_running, pollers_served;

static void poller_run(void *request)
{
    struct client c = {0};
    bool connected = client_connect(&c, server->host);
    for (unsigned sent = 0; connected && polls; sent++) {
        connected = client_send(&c, request, strlen(request));
        if (connected && sent >= PIPELINE)
            connected = reply_is_good(client_receive(&c, DELETION_BOUND_NS));
        pollers_served += sent == PIPELINE;
    }
    if (!connected)
        fail("a starved client", "%s: %s: %s", server->name, (const char *)request,
             reply_summary(c.reply));
    client_close(&c);
    pollers_running--;
}

static void reply_require(const redisReply *reply)
{
    if (!reply_is_good(reply))
        fail("no service", "%s, in the check of expiry: %s", server->name, reply_summary(reply));
}

static long counter_read(struct client *c, const char *name)
{
    reply_require(client_call(c, server->host, "INFO stats"));
    return atol(reply_field(c->reply, name));
}

static void case_run(struct client *c, const struct overdue_case *x)
{
    const struct host *host = server->host;
    int elements = server->tiny_slices && has(slow_cpus) ? SLOW_ELEMENTS : ELEMENTS;
    long wanted = counter_read(c, x->counter) + (x->deletes_elements ? elements : 1);
    reply_require(client_call(c, host, "DEBUG SET-ACTIVE-EXPIRE 0"));
    reply_require(
        client_call(c, host, "EVAL \"%s\" 3 {a}due {a}due-all {a}due-copy %d", x->store, elements));
    sleep_ns(2 * MS);
    polls = true;
    pollers_served = 0;
    for (pollers_running = 0; pollers_running < POLLERS; pollers_running++)
        spawn(poller_run, (void *)(uintptr_t)x->poll);
    while (pollers_served < POLLERS)
        sleep_ns(MS);
    if (x->expire != NULL)
        reply_require(client_call(c, host, "%s", x->expire));
    reply_require(client_call(c, host, "DEBUG SET-ACTIVE-EXPIRE 1"));
    uint64_t end_ns = now_ns + DELETION_BOUND_NS;
    for (long counted; (counted = counter_read(c, x->counter)) < wanted; sleep_ns(MS))
        if (now_ns > end_ns)
            fail("starved expiry", "%s: %s is %ld instead of %ld under %s", server->name,
                 x->counter, counted, wanted, x->poll);
    for (polls = false; pollers_running > 0;)
        sleep_ns(MS);
    reply_require(client_call(c, host, "DEL {a}due {a}due-all {a}due-copy"));
}

void overdue_check(void)
{
    struct client c = {0};
    struct routes routes = {0};
    for (unsigned i = 0; i < node_count; i++)
        routes_learn(&routes, 0, client_call(&c, nodes[routes.node[0]].host, "DEL {a}due"));
    server = &nodes[routes.node[0]];
    note("%s: keys and fields expire under continuous long reads", server->name);
    /* A pass starts on a tick, and a second of this load would take long to simulate. */
    reply_require(client_call(&c, server->host, "CONFIG GET hz"));
    int hz = atoi(c.reply->element[1]->str);
    reply_require(client_call(&c, server->host, "CONFIG SET hz 100"));
    for (size_t i = 0; i < count_of(cases); i++)
        case_run(&c, &cases[i]);
    reply_require(client_call(&c, server->host, "CONFIG SET hz %d", hz));
    client_close(&c);
}
