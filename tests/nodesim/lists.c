#include "lists.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CLIENTS 3
#define COMMAND_SIZE 128
#define PAUSE_MAX_NS (400 * MS)
#define RUSH_REQUESTS 40
#define RUSH_SERVED 3 /* of them, once the node answers */
#define DIGITS 6      /* of a value in a string */

enum result { DONE, REFUSED, UNKNOWN };

struct operation {
    uint64_t start_ns, end_ns;
    unsigned value; /* 0: a read */
    enum result result;
    size_t length; /* of the list afterwards */
    uint64_t hash; /* of the values that were read */
    bool settled;  /* a check has found it on every copy */
    bool forgiven; /* it precedes a loss that was allowed */
};

struct list_client {
    struct client connections[NODES_MAX];
    struct routes routes;
};

static struct text histories[TAGS]; /* struct operation, in the order of their ends */
static struct rng rng;
static struct list_client prober;
static const bool *active;
static unsigned *running;
static unsigned rush_left[NODES_MAX];

static uint64_t hash_next(uint64_t hash, unsigned value)
{
    return (hash + value) * 0x9e3779b97f4a7c15u + (hash >> 31);
}

/* Every other list is stored as a string, whose readers take no lock. */
static bool is_string(unsigned tag)
{
    return tag % 2 == 1;
}

static size_t length_of(const redisReply *list)
{
    return list->type == REDIS_REPLY_STRING ? list->len / DIGITS : list->elements;
}

static unsigned value_at(const redisReply *list, size_t i)
{
    char digits[DIGITS + 1] = "";
    if (list->type == REDIS_REPLY_STRING)
        return (unsigned)atoi(memcpy(digits, list->str + i * DIGITS, DIGITS));
    return list->element[i]->str != NULL ? (unsigned)atoi(list->element[i]->str) : 0;
}

static enum result result_of(const redisReply *reply)
{
    static const char *const refusals[] = {"MOVED",   "ASK",      "CLUSTERDOWN",    "TRYAGAIN",
                                           "LOADING", "READONLY", "NOSYNCREPLICAS", "MISCONF"};
    for (size_t i = 0; i < sizeof(refusals) / sizeof(*refusals); i++)
        if (reply_is_error(reply, refusals[i]))
            return REFUSED;
    return reply_is_good(reply) ? DONE : UNKNOWN;
}

static void command_print(char to[COMMAND_SIZE], unsigned tag, unsigned value)
{
    const char *append = is_string(tag) ? "APPEND" : "RPUSH";
    int letter = 'a' + (int)tag;
    if (value == 0)
        snprintf(to, COMMAND_SIZE, is_string(tag) ? "GET {%c}list" : "LRANGE {%c}list 0 -1",
                 letter);
    else if (has(scripts) && rng_below(&rng, 4) == 0)
        snprintf(to, COMMAND_SIZE,
                 "EVAL \"return redis.pcall('%s', KEYS[1], ARGV[1])\" 1 {%c}list %0*u", append,
                 letter, DIGITS, value);
    else
        snprintf(to, COMMAND_SIZE, "%s {%c}list %0*u", append, letter, DIGITS, value);
}

/* Returns the reply. */
static const redisReply *operation_run(struct list_client *c, unsigned tag, bool appends)
{
    static unsigned last_value;
    struct server *n = &nodes[c->routes.node[tag]];
    struct client *connection = &c->connections[n - nodes];
    struct operation op = {.start_ns = now_ns, .value = appends ? ++last_value : 0};
    char command[COMMAND_SIZE];
    command_print(command, tag, op.value);
    bool connected = client_connect(connection, n->host);
    const redisReply *reply = connected ? client_call(connection, n->host, "%s", command) : NULL;
    routes_learn(&c->routes, tag, reply);
    op.end_ns = now_ns;
    op.result = connected ? result_of(reply) : REFUSED;
    if (op.result == DONE) {
        op.length =
            appends ? (size_t)reply->integer / (is_string(tag) ? DIGITS : 1) : length_of(reply);
        for (size_t i = 0; !appends && i < op.length; i++)
            op.hash = hash_next(op.hash, value_at(reply, i));
    }
    if (op.result == DONE)
        note_traffic("%s: %s, since %.6f: length %zu", n->name, command,
                     (double)op.start_ns / SECONDS, op.length);
    else if (op.result == UNKNOWN)
        note_traffic("%s: %s: %s", n->name, command, reply_summary(reply));
    if (op.result == DONE || (appends && op.result == UNKNOWN))
        text_append(&histories[tag], (char *)&op, sizeof(op));
    outcome->requests++;
    return reply;
}

static void list_client_end(struct list_client *c)
{
    for (unsigned i = 0; i < NODES_MAX; i++)
        client_close(&c->connections[i]);
    (*running)--;
}

static void list_client_run(void *arg)
{
    struct list_client c = {.routes = prober.routes};
    while (*active) {
        operation_run(&c, (unsigned)rng_below(&rng, TAGS), rng_below(&rng, 3) > 0);
        sleep_ns(rng_magnitude(&rng, PAUSE_MAX_NS) + 5 * MS);
    }
    list_client_end(&c);
}

void lists_start(const bool *is_active, unsigned *running_count)
{
    active = is_active;
    running = running_count;
    for (unsigned i = 0; i < CLIENTS; i++, (*running)++)
        spawn(list_client_run, NULL);
}

/* Insists on one node, and prefers a list that it had. */
static void rush_run(void *arg)
{
    unsigned *left = arg, node = (unsigned)(left - rush_left), tag = 0;
    struct list_client c = {0};
    for (unsigned i = 0; i < 10 && (i == 0 || prober.routes.node[tag] != node); i++)
        tag = (unsigned)rng_below(&rng, TAGS);
    for (; *left > 0; --*left) {
        c.routes.node[tag] = node;
        const redisReply *reply = operation_run(&c, tag, rng_below(&rng, 4) > 0);
        if (reply != NULL && !reply_is_error(reply, "LOADING") && *left > RUSH_SERVED)
            *left = RUSH_SERVED;
        sleep_ns(rng_magnitude(&rng, reply != NULL ? 200 * US : 2 * MS));
    }
    list_client_end(&c);
}

void lists_rush(const struct server *n)
{
    unsigned *left = &rush_left[is_clustered() ? n - nodes : 0]; /* replicas serve stale reads */
    if (active == NULL || !*active || n->is_arbiter)
        return;
    if (*left == 0) {
        (*running)++;
        spawn(rush_run, left);
    }
    *left = RUSH_REQUESTS;
}

static const redisReply *operation_follow(unsigned tag, bool appends)
{
    const redisReply *reply = NULL;
    if (rng.s[0] == 0)
        plan_rng(&rng, RNG_LISTS);
    for (unsigned tries = 0; tries <= node_count && !reply_is_good(reply); tries++)
        reply = operation_run(&prober, tag, appends);
    return reply;
}

bool lists_append_at(const struct server *n)
{
    struct list_client c = {0};
    bool done = false;
    for (unsigned tag = 0; tag < TAGS && !done; tag++) {
        c.routes.node[tag] = (unsigned)(n - nodes);
        done = reply_is_good(operation_run(&c, tag, true));
    }
    client_close(&c.connections[n - nodes]);
    return done;
}

const char *lists_probe(void)
{
    for (unsigned tag = 0; tag < TAGS; tag++) {
        const redisReply *reply = operation_follow(tag, true);
        if (!reply_is_good(reply) && !(has(maxmemory) && reply_contains(reply, "OOM")))
            return reply_summary(reply);
    }
    return NULL;
}

/* ---- the check ---- */

struct check {
    char key[16];
    struct operation *ops, *end;
    unsigned *values; /* of the list as it is now */
    size_t count;
};

static _Noreturn void anomaly(const struct check *k, const char *kind, const struct operation *op)
{
    failure_subject(k->key);
    fail(kind, "%s: the %s %u from %.6f to %.6f left %zu elements; the list now has %zu", k->key,
         op->value ? "append of" : "read", op->value, (double)op->start_ns / SECONDS,
         (double)op->end_ns / SECONDS, op->length, k->count);
}

/* Returns the position of the append, from 1, or 0 if the list lacks it. */
static size_t position_of(const struct check *k, const struct operation *op)
{
    size_t position = 0;
    for (size_t i = 0; op->value != 0 && i < k->count; i++) {
        if (k->values[i] == op->value && position != 0)
            anomaly(k, "duplicate write", op);
        if (k->values[i] == op->value)
            position = i + 1;
    }
    return position;
}

static void read_check(const struct check *k, const struct operation *op)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < op->length && i < k->count; i++)
        hash = hash_next(hash, k->values[i]);
    if (hash != op->hash)
        anomaly(k, "undone read", op);
}

/* An operation must see every one that had ended when it started. */
static void order_check(const struct check *k, const struct operation *op, size_t seen)
{
    for (const struct operation *other = k->ops; other->end_ns < op->start_ns; other++)
        if (other->result == DONE && !other->forgiven && other->length > seen)
            anomaly(k, op->value ? "reordered write" : "stale read", op);
}

static void list_check(struct check *k)
{
    size_t found = 0;
    for (struct operation *op = k->ops; op < k->end; op++) {
        size_t position = position_of(k, op);
        found += position != 0;
        op->forgiven |=
            allowed_loss == LOSES_ANYTHING || (allowed_loss == LOSES_RECENT && !op->settled);
        if (op->forgiven)
            continue;
        if (op->value != 0 && op->result == DONE && position != op->length)
            anomaly(k, position == 0 ? "lost write" : "moved write", op);
        if (op->value == 0)
            read_check(k, op);
        if (!op->settled && (op->value == 0 || position != 0))
            order_check(k, op, op->value == 0 ? op->length : position - 1);
        op->settled = true;
    }
    failure_subject(k->key);
    if (found != k->count)
        fail("invented write", "%s has %zu elements that no client appended, or that were refused",
             k->key, k->count - found);
    failure_subject("");
    k->end[-1].forgiven = false; /* the read of the final list */
    k->end[-1].settled = true;
}

void lists_check(void)
{
    for (unsigned tag = 0; tag < TAGS; tag++) {
        const redisReply *final = operation_follow(tag, false);
        struct check k = {0};
        snprintf(k.key, sizeof(k.key), "{%c}list", 'a' + tag);
        if (!reply_is_good(final))
            fail("no service", "reading %s: %s", k.key, reply_summary(final));
        k.ops = (struct operation *)histories[tag].data;
        k.end = k.ops + histories[tag].len / sizeof(*k.ops);
        k.values = calloc(length_of(final) + 1, sizeof(*k.values));
        for (; k.count < length_of(final); k.count++)
            k.values[k.count] = value_at(final, k.count);
        list_check(&k);
        free(k.values);
    }
}
