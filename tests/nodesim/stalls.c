#include "stalls.h"
#include <stdio.h>
#include <string.h>
#include "world.h"

/* More than a loop iteration has, so that the stall also comes in the one after the wake-up. */
constexpr unsigned BOUNDARIES = 20;
constexpr uint64_t STALL_NS = 60 * MS;
/* Of the keys and the blocking command. Each ends within the stall if it is counted from
 * the stall's beginning. */
constexpr unsigned TIMEOUT_MS = 20;
constexpr uint64_t SENT_AFTER_NS = 45 * MS;
constexpr uint64_t REPLY_BOUND_NS = 10 * SECONDS;

static const struct server *server;
static unsigned boundary;

static const redisReply *receive(struct client *c)
{
    const redisReply *reply = client_receive(c, REPLY_BOUND_NS);
    if (!reply_is_good(reply))
        fail("no service", "%s, after a stall: %s", server->name, reply_summary(reply));
    return reply;
}

static void send_text(struct client *c, const char *text)
{
    if (!client_send(c, text, strlen(text)))
        fail("no service", "%s has closed a connection during a stall", server->name);
}

static void require(bool holds, const char *otherwise)
{
    if (!holds)
        fail("a stale clock", "%s, after a stall at stage boundary %u: %s", server->name, boundary,
             otherwise);
}

static void stall_and_request(struct client *c)
{
    char text[256];
    snprintf(text, sizeof(text), "SET {a}old 1 PX %u\r\n", TIMEOUT_MS);
    send_text(c, text);
    (void)receive(c);
    sleep_ns(MS);
    process_stall_at_stage(server->process, boundary, STALL_NS);
    send_text(c, "PING\r\n"); /* wakes the lcore */
    sleep_ns(SENT_AFTER_NS);

    uint64_t sent_ns = now_ns;
    long long sent_ms = host_wall_ns(server->host) / (int64_t)MS;
    snprintf(text, sizeof(text),
             "GET {a}old\r\nMULTI\r\nSET {a}lock 1 PX %u\r\nPEXPIRETIME {a}lock\r\nEXEC\r\n"
             "BLPOP {a}none 0.%03u\r\n",
             TIMEOUT_MS, TIMEOUT_MS);
    send_text(c, text);
    (void)receive(c);
    require(receive(c)->type == REDIS_REPLY_NIL, "GET has returned an expired key");
    for (unsigned queued = 0; queued < 3; queued++)
        (void)receive(c);
    require(receive(c)->element[1]->integer >= sent_ms + TIMEOUT_MS,
            "a TTL counts from before its request");
    (void)receive(c);
    require(now_ns >= sent_ns + TIMEOUT_MS * MS, "BLPOP has timed out early");
}

void stalls_check(void)
{
    struct client c = {};
    struct routes routes = {};
    for (unsigned i = 0; i < node_count; i++)
        routes_learn(&routes, 0, client_call(&c, nodes[routes.node[0]].host, "DEL {a}old"));
    server = &nodes[routes.node[0]];
    note("%s: its lcores stall between the stages of their loop", server->name);
    (void)client_call(&c, server->host, "PING");
    for (boundary = 0; boundary < BOUNDARIES; boundary++)
        stall_and_request(&c);
    process_stall_at_stage(server->process, 0, 0);
    client_close(&c);
}
