#include "hot_clients.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "hot_commands.h"

#define HOT_TAGS 2
#define PIPELINE_MAX 40
#define ATOMIC_STEPS_MAX 4
#define CALM_REQUESTS 1500
#define RUSH_REQUESTS 200
#define ROUND_REQUESTS_MAX 2500 /* during faults */
#define REPLY_TIMEOUT_NS (3 * SECONDS)
#define BLOCK_S 2 /* longer than any pause between a push and its delivery */

struct hot_client {
    unsigned number;
    struct client connection;
    struct routes routes;
    struct hot_key *own[HOT_TAGS];
    unsigned depth_max;
};

/* A round has favourites, so that some are like a benchmark of one command, and others mixed. */
static struct {
    unsigned number, clients, sent, allowance, reads_in_8, favourites_in_8, second_tag_in_8;
    enum hot_kind favourite;
    bool is_calm;
    struct hot_key *keys[HOT_TAGS][HOT_KINDS];
    struct text all_keys; /* struct hot_key * */
} current;

/* The last client makes the final reads. */
static struct hot_client clients[HOT_CLIENTS_MAX], *const checker = &clients[HOT_CLIENTS_MAX - 1];
static struct rng rng;
static const bool *active;
static unsigned *running, last_value;

static unsigned below(uint64_t limit)
{
    return (unsigned)rng_below(&rng, limit);
}

static struct hot_key *key_new(unsigned tag, enum hot_kind kind)
{
    static unsigned number;
    struct hot_key *key = malloc(sizeof(*key));
    *key = (struct hot_key){.kind = kind, .tag = tag};
    snprintf(key->name, sizeof(key->name), "{%c}hot-%s%u", 'a' + tag, hot_kind_names[kind],
             ++number);
    text_append(&current.all_keys, (const char *)&key, sizeof(key));
    return key;
}

/* ---- drawing requests ---- */

static unsigned tag_draw(void)
{
    return below(8) < current.second_tag_in_8;
}

static struct hot_key *own_key(struct hot_client *c, unsigned tag)
{
    if (c->own[tag] == NULL)
        c->own[tag] = key_new(tag, HOT_OWN);
    return c->own[tag];
}

/* Does nothing if the request already has a step for that key. */
static void step_add(struct hot_client *c, struct hot_request *r, struct hot_key *key, bool writes)
{
    if (key->kind == HOT_OWN)
        key = own_key(writes || below(2) ? c : &clients[below(current.clients)], key->tag);
    for (unsigned i = 0; i < r->count; i++)
        if (r->steps[i].key == key)
            return;
    struct hot_step *s = &r->steps[r->count++];
    *s = (struct hot_step){.key = key, .writes = writes};
    key->issued += writes;
    if (writes)
        s->value = key->kind == HOT_OWN ? key->issued : ++last_value;
}

/* Adds a step for one of the first `kinds` kinds. */
static void step_draw(struct hot_client *c, struct hot_request *r, unsigned tag, unsigned kinds)
{
    bool is_favourite = below(8) < current.favourites_in_8 && current.favourite < kinds;
    enum hot_kind kind = is_favourite ? current.favourite : below(kinds);
    unsigned reads_in_8 = kind == HOT_QUEUE ? 4 : current.reads_in_8;
    step_add(c, r, current.keys[tag][kind], below(8) >= reads_in_8);
}

static enum hot_form request_draw(struct hot_client *c, struct hot_request *r, unsigned tag)
{
    static const enum hot_form rare[] = {HOT_MULTI,  HOT_MULTI, HOT_SCRIPT,
                                         HOT_SCRIPT, HOT_MGET,  HOT_MSET};
    bool is_plain = below(8) < current.favourites_in_8 || below(4) > 0;
    enum hot_form form = is_plain ? HOT_PLAIN : rare[below(count_of(rare))];
    *r = (struct hot_request){.client = c->number};
    if (form == HOT_PLAIN) {
        step_draw(c, r, tag, HOT_KINDS);
    } else if (form == HOT_MSET) {
        step_add(c, r, current.keys[tag][HOT_OWN], true);
    } else if (form == HOT_MGET) {
        step_add(c, r, current.keys[tag][HOT_COUNTER], false);
        step_add(c, r, current.keys[is_clustered() ? tag : below(HOT_TAGS)][HOT_TWIN], false);
        step_add(c, r, current.keys[tag][HOT_OWN], false);
    } else {
        for (unsigned left = 1 + below(ATOMIC_STEPS_MAX); left > 0; left--)
            step_draw(c, r, is_clustered() ? tag : below(HOT_TAGS), HOT_OWN + 1);
    }
    return form;
}

/* ---- running them ---- */

static struct server *route(const struct hot_client *c, unsigned tag)
{
    return is_clustered() ? &nodes[c->routes.node[tag]] : leader;
}

/* Requests of the old connection may still run, so they must not share a key of HOT_OWN. */
static void disconnect(struct hot_client *c)
{
    client_close(&c->connection);
    memset(c->own, 0, sizeof(c->own));
}

/* Returns the last of that many replies, or NULL. Sets *all_good to false after an error. */
static const redisReply *replies_receive(struct hot_client *c, unsigned tag, unsigned count,
                                         bool *all_good)
{
    const redisReply *reply = NULL;
    for (; count > 0; count--) {
        reply = client_receive(&c->connection, REPLY_TIMEOUT_NS);
        if (reply_is_good(reply))
            continue;
        if (current.is_calm && c != checker)
            fail("a request for a hot key has failed", "client %u: %s", c->number,
                 reply_summary(reply));
        *all_good = false;
        routes_learn(&c->routes, tag, reply);
    }
    return reply;
}

/* Outside a cluster, a former primary still answers reads. */
static bool may_be_from_replica(const struct hot_request *r, const struct server *n)
{
    for (unsigned i = 0; i < r->count; i++)
        if (r->steps[i].writes)
            return false;
    return !is_clustered() && (leader_changes || n != leader || n->replaced_ns > r->start_ns);
}

static void request_finish(struct hot_client *c, struct hot_request *r, enum hot_form form,
                           unsigned replies)
{
    const struct server *n = c->connection.to != NULL ? node_on(c->connection.to) : NULL;
    bool all_good = true;
    const redisReply *reply = replies_receive(c, r->steps[0].key->tag, replies, &all_good);
    note_traffic("client %u %s %s%s, since %.6f: %s", c->number,
                 r->steps[0].writes ? "writes" : "reads", r->steps[0].key->name,
                 r->count > 1 ? " and more" : "", (double)r->start_ns / SECONDS,
                 reply_summary(reply));
    r->end_ns = now_ns;
    r->done = all_good && hot_request_take(r, form, reply);
    if (!r->done && current.is_calm && c != checker)
        fail("a request for a hot key has failed", "client %u: %s", c->number,
             reply_summary(reply));
    if (r->done && may_be_from_replica(r, n))
        r->done = false;
    outcome->requests++;
    hot_history_add(r);
}

/* Sends a pipeline, and sometimes leaves before its end or before the last replies. */
static void pipeline_run(struct hot_client *c, unsigned tag)
{
    struct hot_request *requests = malloc(PIPELINE_MAX * sizeof(*requests));
    enum hot_form forms[PIPELINE_MAX];
    unsigned replies[PIPELINE_MAX], depth = 1 + below(c->depth_max), awaited = depth;
    struct text bytes = {0};
    for (unsigned i = 0; i < depth; i++) {
        unsigned other = tag_draw();
        forms[i] = request_draw(c, &requests[i], route(c, other) == route(c, tag) ? other : tag);
        requests[i].start_ns = now_ns;
        replies[i] = hot_request_append(&bytes, &requests[i], forms[i], &rng);
    }
    current.sent += depth;
    if (below(24) == 0) {
        awaited = below(depth);
        if (awaited == 0 && below(2))
            bytes.len = below(bytes.len);
    }
    client_send(&c->connection, bytes.data, bytes.len);
    for (unsigned i = 0; i < awaited; i++)
        request_finish(c, &requests[i], forms[i], replies[i]);
    if (awaited < depth) {
        sleep_ns(rng_magnitude(&rng, MS));
        disconnect(c);
    }
    for (unsigned i = awaited; i < depth; i++)
        hot_history_add(&requests[i]);
    free(bytes.data);
    free(requests);
}

/* Increments a counter with WATCH, GET and SET. A missed conflict repeats a version. */
static void watch_run(struct hot_client *c, unsigned tag)
{
    struct hot_key *key = current.keys[tag][below(2) ? HOT_COUNTER : HOT_TWIN];
    struct hot_request r = {
        .client = c->number, .count = 1, .steps = {{.key = key, .writes = true}}};
    struct text bytes = {0};
    bool good = true;
    current.sent++;
    hot_command_append(&bytes, "WATCH %s", key->name);
    hot_command_append(&bytes, "GET %s", key->name);
    client_send(&c->connection, bytes.data, bytes.len);
    const redisReply *reply = replies_receive(c, tag, 2, &good);
    if (good) {
        r.start_ns = now_ns;
        r.steps[0].result = r.steps[0].value = 1 + (reply->str ? (unsigned)atoi(reply->str) : 0);
        bytes.len = 0;
        hot_command_append(&bytes, "MULTI");
        hot_command_append(&bytes, "SET %s %u", key->name, r.steps[0].value);
        hot_command_append(&bytes, "EXEC");
        client_send(&c->connection, bytes.data, bytes.len);
        reply = replies_receive(c, tag, 3, &good);
        r.end_ns = now_ns;
        r.done = good && reply->elements == 1 && reply_is_good(reply->element[0]);
        note_traffic("client %u sets %s to %u if unchanged: %s", c->number, key->name,
                     r.steps[0].value, reply_summary(reply));
        if (!good || reply->type != REDIS_REPLY_NIL)
            hot_history_add(&r);
    }
    if (!good)
        disconnect(c); /* ends the WATCH */
    free(bytes.data);
}

/* Blocks on a new key of the hot slot while another connection pushes to it. In the shared queue,
 * the pops of other clients would hide a lost wake-up. */
static void wake_up_run(struct hot_client *c, unsigned tag)
{
    struct client pusher = {0};
    struct text bytes = {0};
    unsigned value = ++last_value;
    bool good = client_connect(&pusher, c->connection.to);
    current.sent++;
    hot_command_append(&bytes, "BLPOP {%c}hot-bell%u %d", 'a' + tag, value, BLOCK_S);
    client_send(&c->connection, bytes.data, bytes.len);
    sleep_ns(rng_magnitude(&rng, 200 * US));
    client_call(&pusher, route(c, tag)->host, "RPUSH {%c}hot-bell%u rung", 'a' + tag, value);
    const redisReply *reply = replies_receive(c, tag, 1, &good);
    if (reply->elements != 2 || !reply_contains(reply->element[1], "rung"))
        fail("a lost wake-up", "BLPOP {%c}hot-bell%u: %s", 'a' + tag, value, reply_summary(reply));
    client_close(&pusher);
    free(bytes.data);
}

static void hot_client_run(void *arg)
{
    struct hot_client *c = arg;
    while (current.is_calm ? current.sent < current.allowance : *active) {
        unsigned tag = tag_draw(), turn = below(16);
        if (current.sent >= current.allowance ||
            !client_connect(&c->connection, route(c, tag)->host)) {
            if (current.sent < current.allowance)
                routes_learn(&c->routes, tag, NULL);
            sleep_ns(MS);
            continue;
        }
        if (turn < 2)
            watch_run(c, tag);
        else if (turn == 2 && current.is_calm)
            wake_up_run(c, tag);
        else
            pipeline_run(c, tag);
        if (c->connection.to == NULL)
            disconnect(c);
        sleep_ns(rng_magnitude(&rng, 100 * US));
    }
    disconnect(c);
    (*running)--;
}

/* Reads all shared versioned keys atomically on a replica, which needs a standalone node. */
static void observer_run(void *arg)
{
    const struct server *replica =
        &nodes[(leader - nodes + 1 + below(node_count - 1)) % node_count];
    struct hot_client c = {.number = checker->number};
    struct text bytes = {0};
    while (current.sent < current.allowance && client_connect(&c.connection, replica->host)) {
        struct hot_request r = {.client = c.number, .start_ns = now_ns, .done = true};
        bool good = true;
        for (unsigned i = 0; i < HOT_TAGS * HOT_OWN; i++)
            step_add(&c, &r, current.keys[i / HOT_OWN][i % HOT_OWN], false);
        bytes.len = 0;
        unsigned replies = hot_request_append(&bytes, &r, HOT_MULTI, NULL);
        client_send(&c.connection, bytes.data, bytes.len);
        if (hot_request_take(&r, HOT_MULTI, replies_receive(&c, 0, replies, &good)))
            hot_history_add_prefix(&r);
        sleep_ns(rng_magnitude(&rng, 400 * US));
    }
    client_close(&c.connection);
    free(bytes.data);
    (*running)--;
}

/* ---- rounds ---- */

/* Returns the result of a read, which follows redirections. */
static unsigned final_read(struct hot_key *key)
{
    for (unsigned tries = 0; tries <= node_count; tries++) {
        struct hot_request r = {checker->number, now_ns, .count = 1, .steps = {{.key = key}}};
        struct text bytes = {0};
        hot_request_append(&bytes, &r, HOT_PLAIN, NULL);
        if (client_connect(&checker->connection, route(checker, key->tag)->host))
            client_send(&checker->connection, bytes.data, bytes.len);
        free(bytes.data);
        request_finish(checker, &r, HOT_PLAIN, 1);
        if (r.done)
            return r.steps[0].result;
    }
    fail("no service", "reading %s: %s", key->name, reply_summary(checker->connection.reply));
}

static void round_begin(bool is_calm)
{
    static const unsigned depths[] = {1, 1, 4, PIPELINE_MAX}, reads_in_8[] = {0, 1, 3, 7};
    if (current.number++ == 0)
        plan_rng(&rng, RNG_HOT);
    current.is_calm = is_calm;
    current.clients = 4 + below(HOT_CLIENTS_MAX - 4);
    current.favourite = below(HOT_KINDS);
    current.favourites_in_8 = below(8);
    current.reads_in_8 = reads_in_8[below(count_of(reads_in_8))];
    current.second_tag_in_8 = below(5);
    current.sent = 0;
    current.all_keys.len = 0;
    current.allowance = is_calm ? CALM_REQUESTS : 0;
    note("%u clients use hot keys, %u in 8 times a %s", current.clients, current.favourites_in_8,
         hot_kind_names[current.favourite]);
    checker->number = HOT_CLIENTS_MAX - 1;
    for (unsigned tag = 0; tag < HOT_TAGS; tag++) {
        for (unsigned kind = 0; kind < HOT_KINDS; kind++)
            current.keys[tag][kind] = key_new(tag, kind);
        final_read(current.keys[tag][HOT_COUNTER]); /* finds the route */
    }
    for (unsigned i = 0; i < current.clients; i++, (*running)++) {
        clients[i] = (struct hot_client){
            .number = i, .routes = checker->routes, .depth_max = depths[below(count_of(depths))]};
        spawn(hot_client_run, &clients[i]);
    }
}

void hot_check(void)
{
    struct hot_key **keys = (struct hot_key **)current.all_keys.data;
    size_t count = current.all_keys.len / sizeof(*keys);
    for (size_t i = 0; i < count; i++)
        while (final_read(keys[i]) != 0 && keys[i]->kind == HOT_QUEUE)
            continue;
    client_close(&checker->connection);
    hot_history_check();
}

void hot_calm_run(void)
{
    static unsigned threads;
    running = &threads;
    round_begin(true);
    if (!is_clustered() && node_count > 1) {
        threads++;
        spawn(observer_run, NULL);
    }
    while (threads > 0)
        sleep_ns(MS);
    sleep_ns(200 * MS); /* for the requests of clients that have left */
    hot_check();
}

void hot_start(const bool *is_active, unsigned *running_count)
{
    active = is_active;
    running = running_count;
    round_begin(false);
}

void hot_rush(void)
{
    if (!current.is_calm && current.sent < ROUND_REQUESTS_MAX)
        current.allowance = current.sent + RUSH_REQUESTS;
}

void hot_rush_await(void)
{
    uint64_t end_ns = now_ns + SECONDS;
    current.allowance = current.sent + 4 * RUSH_REQUESTS;
    for (unsigned middle = current.sent + 2 * RUSH_REQUESTS;
         current.sent < middle && now_ns < end_ns;)
        sleep_ns(50 * US);
}
