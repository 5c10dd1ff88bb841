#include "lists.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "durable.h"

#define CLIENTS 3
#define COMMAND_SIZE 128
#define PAUSE_MAX_NS (400 * MS)
#define RUSH_REQUESTS 40
#define RUSH_SERVED 3 /* of them, once the node answers */
#define RIVALS 2

struct list_client {
    struct client connections[NODES_MAX];
    struct client readers[NODES_MAX]; /* these have sent READONLY */
    struct routes routes;
    struct operation op; /* the last */
    struct text list;    /* that it has last read */
    struct evidence evidence;
    bool busy; /* a rival that is running */
};

static struct rng rng;
static struct list_client prober, rivals[RIVALS];
static const bool *active;
static unsigned *running;
static unsigned rush_left[NODES_MAX];

/* Every other list is stored as a string, whose readers take no lock. */
static bool is_string(unsigned tag)
{
    return tag % 2 == 1;
}

/* Stores the reply to a read in c->list and in the operation. */
static void list_take(struct list_client *c, struct operation *op, const redisReply *reply)
{
    c->list.len = 0;
    if (reply->str != NULL)
        text_append(&c->list, reply->str, reply->len);
    for (size_t i = 0; i < reply->elements; i++)
        text_append(&c->list, reply->element[i]->str, reply->element[i]->len);
    list_observe(op->node, "a reply", op->tag, &c->list);
    op->length = c->list.len / DIGITS;
    op->value = op->length > 0 ? list_value(&c->list, op->length - 1) : 0;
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

static void command_print(char to[COMMAND_SIZE], const struct operation *op, bool in_script)
{
    static const char *const names[2][2] = {{"LRANGE", "RPUSH"}, {"GET", "APPEND"}};
    const char *name = names[is_string(op->tag)][op->appends];
    to += sprintf(
        to, in_script ? "EVAL \"return redis.pcall('%s', KEYS[1], unpack(ARGV))\" 1" : "%s", name);
    to += sprintf(to, " {%c}list", 'a' + op->tag);
    if (op->appends)
        sprintf(to, " %0*u", DIGITS, op->value);
    else if (!is_string(op->tag))
        strcpy(to, " 0 -1");
}

/* Returns the reply, and leaves in c->evidence what the disks had when the node sent it. */
static const redisReply *watched_call(struct list_client *c, struct client *connection,
                                      const struct operation *op, const char *command)
{
    if (connection->to == NULL)
        return NULL;
    c->evidence.node = op->node;
    c->evidence.tag = op->tag;
    c->evidence.of_rdb = strcmp(command, "SAVE") == 0;
    tcp_watch(connection->fd, evidence_take, &c->evidence);
    return client_call(connection, connection->to, "%s", command);
}

/* Returns the command's own reply, or the first error. */
static const redisReply *transaction_call(struct list_client *c, struct client *connection,
                                          const char *command)
{
    const redisReply *reply = watched_call(c, connection, &c->op, "MULTI");
    if (!reply_is_good(reply))
        return reply;
    if (!reply_is_good(watched_call(c, connection, &c->op, command))) {
        if (reply_is_good(watched_call(c, connection, &c->op, "DISCARD")))
            return watched_call(c, connection, &c->op, command);
        client_close(connection);
    }
    reply = watched_call(c, connection, &c->op, "EXEC");
    return reply != NULL && reply->elements == 1 ? reply->element[0] : reply;
}

/* ---- replicas ---- */

/* Reads into c->list. Returns false if the node does not answer. */
static bool replica_read(struct list_client *c, const struct server *n, unsigned tag)
{
    struct client *connection = &c->readers[n - nodes];
    struct operation op = {.node = n, .tag = tag, .start_ns = now_ns};
    char command[COMMAND_SIZE];
    if (connection->to != n->host)
        client_call(connection, n->host, "READONLY");
    command_print(command, &op, false);
    const struct server *primary = leader;
    const redisReply *reply = watched_call(c, connection, &op, command);
    if (!reply_is_good(reply))
        return false;
    list_take(c, &op, reply);
    note_traffic("%s: %s, as a replica: length %zu", n->name, command, op.length);
    if (primary == leader && !leader_changes)
        durable_check_replica(&c->evidence, &op);
    return true;
}

/* Returns true only if the node cannot have had the last operation when its reply arrived. */
static bool replica_lacks(struct list_client *c, const struct server *n)
{
    return replica_read(c, n, c->op.tag) && !list_contains(&c->list, &c->op) &&
           n->logged_ns < c->op.start_ns && !n->files_replaced && !slots_migrate;
}

static void wait_check(struct list_client *c, unsigned claimed)
{
    unsigned copies = 0, replicas = 0;
    each_node (n) {
        bool is_outside = n->is_new && !n->is_listed;
        replicas += n != c->op.node && n->shard == c->op.node->shard && !is_outside;
        copies += n != c->op.node && node_may_share_shard(n, c->op.node) && !replica_lacks(c, n);
    }
    if (copies < claimed)
        fail("false WAIT", "%s: %s reports %u on %u replicas, but only %u have it",
             list_subject(c->op.tag), c->op.node->name, c->op.value, claimed, copies);
    c->op.confirmed = claimed >= plan.replicas && claimed >= replicas;
}

static void members_check(struct list_client *c)
{
    unsigned members = c->evidence.members;
    each_node (n) {
        if (n != c->op.node && members >> (n - nodes) & 1 && replica_lacks(c, n))
            fail("reply before a member has the write", "%s: %s has acknowledged %u without %s",
                 list_subject(c->op.tag), c->op.node->name, c->op.value, n->name);
    }
}

/* ---- operations ---- */

/* Sometimes asks where the last append is stored, and checks the answer. */
static void append_follow_up(struct list_client *c, struct client *connection)
{
    char command[COMMAND_SIZE];
    unsigned kind = (unsigned)rng_below(&rng, 64), timeout_ms = 1 + (unsigned)rng_below(&rng, 60);
    unsigned replicas = (unsigned)rng_below(&rng, plan.replicas + 1);
    const redisReply *reply;
    if (kind < 12 && plan.replicas > 0) {
        sprintf(command, "WAIT %u %u", replicas, timeout_ms);
        if (reply_is_good(reply = watched_call(c, connection, &c->op, command)) && reply->integer)
            wait_check(c, (unsigned)reply->integer);
    } else if (kind < 22 && has(aof)) {
        sprintf(command, "WAITAOF %u %u %u", kind % 2, replicas, kind > 19 ? 1000 : timeout_ms);
        if (reply_is_good(reply = watched_call(c, connection, &c->op, command)))
            durable_check_claim(&c->evidence, &c->op, reply->element[0]->integer,
                                (unsigned)reply->element[1]->integer);
    } else if (kind == 22 && has(rdb)) {
        const char *directory = c->op.node->next_directory;
        if (reply_is_good(watched_call(c, connection, &c->op, "SAVE")) && directory == NULL)
            durable_check_claim(&c->evidence, &c->op, true, 0);
    } else if (kind > 40 && shards_are_protected() && !has(always)) {
        members_check(c);
    }
}

/* Leaves the outcome in c->op, and returns the reply. */
static const redisReply *request_run(struct list_client *c, struct server *n, unsigned tag,
                                     bool appends)
{
    static unsigned last_value;
    struct client *connection = &c->connections[n - nodes];
    struct operation *op = &c->op;
    char command[COMMAND_SIZE];
    uint64_t form = c == &prober ? 0 : rng_below(&rng, 6);
    *op =
        (struct operation){n, tag, now_ns, .appends = appends, .value = appends ? ++last_value : 0};
    bool in_script = form == 1 && has(scripts), in_transaction = form == 2 && has(transactions);
    op->is_plain_read = !appends && !in_script && !in_transaction;
    command_print(command, op, in_script);
    bool connected = client_connect(connection, n->host) && connection->to == n->host;
    const redisReply *reply = !connected       ? NULL
                              : in_transaction ? transaction_call(c, connection, command)
                                               : watched_call(c, connection, op, command);
    routes_learn(&c->routes, tag, reply);
    outcome->requests++;
    op->end_ns = now_ns;
    op->result = connected ? result_of(reply) : REFUSED;
    if (op->result == UNKNOWN)
        note_traffic("%s: %s: %s", n->name, command, reply_summary(reply));
    if (op->result != DONE)
        return reply;
    op->members = c->evidence.members;
    if (appends)
        op->length = (size_t)reply->integer / (is_string(tag) ? DIGITS : 1);
    else
        list_take(c, op, reply);
    note_traffic("%s: %s, since %.6f: length %zu", n->name, command, (double)op->start_ns / SECONDS,
                 op->length);
    n->resynced &= !appends || n->replaced_ns > op->start_ns;
    if (!appends && !is_clustered() && (leader_changes || n->replaced_ns > op->start_ns))
        op->result = UNKNOWN; /* a replica may have answered */
    else
        durable_check_reply(&c->evidence, op);
    return reply;
}

static struct server *route(const struct list_client *c, unsigned tag)
{
    return is_clustered() ? &nodes[c->routes.node[tag]] : leader;
}

/* Uses a list while another client's append to it waits for a disk or a replica. */
static void rival_run(void *arg)
{
    struct list_client *c = arg;
    unsigned tag = c->op.tag;
    const struct server *other = &nodes[rng_below(&rng, node_count)];
    sleep_ns(rng_below(&rng, route(c, tag)->host->sync_ns));
    if (other != route(c, tag) && other->shard == route(c, tag)->shard && rng_below(&rng, 2)) {
        replica_read(c, other, tag);
    } else {
        request_run(c, route(c, tag), tag, rng_below(&rng, 2));
        list_history_add(&c->op);
    }
    c->busy = false;
    (*running)--;
}

/* Returns true if the node has answered, and is not loading. */
static bool operation_run(struct list_client *c, unsigned tag, bool appends)
{
    struct server *n = route(c, tag);
    for (struct list_client *rival = rivals; rival < rivals + RIVALS; rival++) {
        if (!appends || rival->busy || !node_is_running(n) || rng_below(&rng, 4) > 0)
            continue;
        rival->busy = true;
        rival->routes = c->routes;
        rival->op.tag = tag;
        (*running)++;
        spawn(rival_run, rival);
    }
    const redisReply *reply = request_run(c, n, tag, appends);
    bool answered = reply != NULL && !reply_is_error(reply, "LOADING");
    if (appends && c->op.result == DONE)
        append_follow_up(c, &c->connections[n - nodes]);
    list_history_add(&c->op);
    return answered;
}

/* ---- clients ---- */

static void list_client_free(struct list_client *c)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        client_close(&c->connections[i]);
        client_close(&c->readers[i]);
    }
    evidence_free(&c->evidence);
    free(c->list.data);
}

static void list_client_run(void *arg)
{
    struct list_client c = {.routes = prober.routes};
    while (*active) {
        operation_run(&c, (unsigned)rng_below(&rng, TAGS), rng_below(&rng, 3) > 0);
        sleep_ns(rng_magnitude(&rng, PAUSE_MAX_NS) + 5 * MS);
    }
    list_client_free(&c);
    (*running)--;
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
        bool answered = operation_run(&c, tag, rng_below(&rng, 4) > 0);
        if (answered && *left > RUSH_SERVED)
            *left = RUSH_SERVED;
        sleep_ns(rng_magnitude(&rng, answered ? 200 * US : 2 * MS));
    }
    list_client_free(&c);
    (*running)--;
}

void lists_rush(const struct server *n)
{
    unsigned *left = &rush_left[n - nodes];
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
    for (unsigned tries = 0; tries <= node_count && !reply_is_good(reply); tries++) {
        reply = request_run(&prober, route(&prober, tag), tag, appends);
        list_history_add(&prober.op);
    }
    return reply;
}

bool lists_append_at(const struct server *n)
{
    struct list_client c = {0};
    bool done = false;
    for (unsigned tag = 0; tag < TAGS && !done; tag++) {
        done = reply_is_good(request_run(&c, &nodes[n - nodes], tag, true));
        list_history_add(&c.op);
    }
    list_client_free(&c);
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

void lists_check(void)
{
    for (unsigned tag = 0; tag < TAGS; tag++) {
        const redisReply *final = operation_follow(tag, false);
        if (!reply_is_good(final))
            fail("no service", "reading %s: %s", list_subject(tag), reply_summary(final));
        list_history_check(tag, &prober.list);
        durable_await(&prober.op);
    }
}
