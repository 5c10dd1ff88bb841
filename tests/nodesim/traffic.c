#include "traffic.h"
#include <fnmatch.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "invariants.h"

#define CLIENTS 5
#define SET_KEYS 4 /* the patterns of SORT turn the elements 1 to 4 into their names */
#define SETS_MAX 12
#define PIPELINE_MAX 160
#define DENSE_SETS 120 /* in an episode; the further ones follow slowly */
#define SMALL_ELEMENTS_MAX 30
#define FAVOURITES 3
#define KINDS 8
#define RUSH_NS (25 * MS)

/* The arguments are commands that end with ';', or with '?' for a read. An empty command takes a
 * millisecond, in which the script yields and keys expire. A script is atomic, so its reads must
 * give the same replies again before its next other command, and at its end. Only without declared
 * keys can a cluster refuse some of them. The comment makes it a new script, which may use keys
 * that it has not declared. */
#define SCRIPT                                                                             \
    "local words, reads = {}, {} "                                                         \
    "local function run(words) return cmsgpack.pack(redis.pcall(unpack(words))) end "      \
    "local function reread() for _, read in ipairs(reads) do local again = run(read[1]) "  \
    "  local both = again .. read[2] "                                                     \
    "  local refused = both:find('OOM') or both:find('Insufficient memory') "              \
    "    or #KEYS == 0 and both:find('Script attempted') "                                 \
    "  if again ~= read[2] and not refused then "                                          \
    "    error('" UNREPEATABLE " ' .. table.concat(read[1], ' ')) end end reads = {} end " \
    "for _, word in ipairs(ARGV) do "                                                      \
    "  if word == '?' then reads[#reads + 1], words = {words, run(words)}, {} "            \
    "  elseif word ~= ';' then words[#words + 1] = word "                                  \
    "  elseif #words > 0 then reread() redis.pcall(unpack(words)) words = {} "             \
    "  else local start = os.clock() "                                                     \
    "    repeat for _ = 1, 10 do end until os.clock() > start + 0.001 end "                \
    "end reread() -- %u"
#define UNREPEATABLE "unrepeatable read"

/* What all clients work on. With one set of keys, they contend for it. With many, each key gets few
 * requests, so that a later write rarely hides a difference between its copies. */
static struct {
    unsigned first_set, sets;
    unsigned tag, database, requests_left;
    const struct command *like; /* most commands are of its group */
    int favourites[FAVOURITES]; /* half of the commands are these, so that sequences repeat */
    uint64_t usual_kind;        /* of request */
} group;

/* The keys of the request that is being drawn. */
static struct {
    unsigned number;
    char prefix[24], keys[SET_KEYS][32];
} set;

struct pipeline {
    struct text bytes;
    unsigned count;
    int commands[PIPELINE_MAX]; /* the index in `commands`, or -1 */
    unsigned sets[PIPELINE_MAX];
    uint64_t first; /* the number of its first request in the history */
};

static const bool *active;
static unsigned *running;
static struct random_source source;
static struct routes routes;
static const struct command *const *commands;
static unsigned command_total;
static uint64_t rush_until_ns;

static uint64_t below(uint64_t limit)
{
    return rng_below(&source.rng, limit);
}

/* ---- requests ---- */

void request_note(const char *receiver, const struct request *r)
{
    struct text t = {0};
    for (char *at = r->words.data; at < r->words.data + r->words.len;) {
        size_t len = strtoul(at + 1, &at, 10);
        text_printf(&t, " %.*s%s", len > 30 ? 12 : (int)len, at + 2, len > 30 ? "..." : "");
        at += len + 4;
    }
    note_traffic("%s <- #%" PRIu64 "%s", receiver, outcome->requests++, t.data);
    free(t.data);
}

static void pipeline_add(struct pipeline *p, struct request *r, int command)
{
    CHECK(p->count < PIPELINE_MAX);
    p->first = outcome->requests - p->count;
    request_note(nodes[routes.node[group.tag]].name, r);
    request_finish(r, &p->bytes);
    p->sets[p->count] = set.number;
    p->commands[p->count++] = command;
}

/* The words are separated by spaces. */
static void pipeline_add_words(struct pipeline *p, char *words)
{
    struct request r = {0};
    for (char *word; (word = strsep(&words, " ")) != NULL;)
        request_add(&r, word);
    pipeline_add(p, &r, -1);
}

#define pipeline_addf(p, ...)                          \
    do {                                               \
        char words_[128];                              \
        snprintf(words_, sizeof(words_), __VA_ARGS__); \
        pipeline_add_words(p, words_);                 \
    } while (0)

static void set_select(unsigned index)
{
    set.number = group.first_set + index;
    snprintf(set.prefix, sizeof(set.prefix), "{%c}%u:", 'a' + group.tag, set.number);
    for (unsigned i = 0; i < SET_KEYS; i++)
        snprintf(set.keys[i], sizeof(set.keys[i]), "%sk%u", set.prefix, i + 1);
}

static void keys_draw(void)
{
    for (unsigned i = 0; i < RANDOM_KEYS; i++)
        source.keys[i] = set.keys[below(SET_KEYS)];
    source.now_ms = host_wall_ns(&hosts[HOSTS_MAX - 1]) / (int64_t)MS;
}

static int command_draw(void)
{
    bool any = below(8) == 0, writes = below(4) > 0, timed = has(ttls) && below(5) == 0;
    for (;;) {
        int index = (int)below(command_total);
        const struct command *cmd = commands[index];
        bool suits = strcmp(cmd->group, group.like->group) == 0 ||
                     (strcmp(cmd->group, "generic") == 0 && (timed || below(3) == 0));
        bool about_time = strstr(cmd->name, "ttl") != NULL || strstr(cmd->name, "expire") != NULL;
        if ((any || suits) && (timed ? about_time : !writes || cmd->flags & CMD_WRITE))
            return index;
    }
}

static int command_add(struct request *r)
{
    int index = below(2) ? group.favourites[below(FAVOURITES)] : command_draw();
    source.many_options = below(2);
    random_command_add(r, &source, commands[index]);
    return index;
}

/* Returns true if the reply depends only on the values and the time. Other reads are random, or
 * show or change how a value is stored. */
static bool is_repeatable(const struct command *cmd)
{
    return cmd->flags & CMD_READONLY && fnmatch("@(*rand*|object?*|memory?*|pfcount|sort_ro)",
                                                cmd->full_name, FNM_EXTMATCH) != 0;
}

static void read_add(struct request *r)
{
    const struct command *cmd;
    do
        cmd = commands[command_draw()];
    while (!is_repeatable(cmd));
    random_command_add(r, &source, cmd);
}

/* An empty first call shows that the script stays within its keys, so the next starts under locks.
 */
static void script_add(struct pipeline *p)
{
    static unsigned version;
    char script[sizeof(SCRIPT) + 10];
    struct request r = {0};
    snprintf(script, sizeof(script), SCRIPT, version++);
    unsigned declared = below(4) > 0 ? RANDOM_KEYS : 0;
    bool only_reads = below(3) == 0;
    for (uint64_t call = below(4) == 0 || declared == 0; call < 2; call++) {
        request_add(&r, "EVAL");
        request_add(&r, script);
        request_add(&r, declared > 0 ? "3" : "0");
        for (unsigned i = 0; i < declared; i++)
            request_add(&r, source.keys[i]);
        for (uint64_t left = call * (1 + below(7)); left > 0; left--) {
            if (below(6) == 0)
                keys_draw();
            if (only_reads)
                read_add(&r);
            bool reads = only_reads || (below(12) > 0 && is_repeatable(commands[command_add(&r)]));
            request_add(&r, reads ? "?" : ";");
        }
        pipeline_add(p, &r, -1);
    }
}

/* A message changes no key, but is replicated, also from a database that a replica lacks. */
static void message_add(struct pipeline *p)
{
    pipeline_addf(p, "SELECT %u", (unsigned)below(16));
    pipeline_addf(p, "PUBLISH %s message", set.keys[0]);
    pipeline_addf(p, "SELECT %u", group.database);
}

static void request_draw(struct pipeline *p)
{
    struct request r = {0};
    uint64_t kind = below(3) == 0 ? group.usual_kind : below(KINDS);
    set_select((unsigned)below(group.sets));
    keys_draw();
    if (has(ttls) && below(4) == 0) /* so that it may expire while the request runs */
        pipeline_addf(p, "PEXPIRE %s 1", source.keys[below(2)]);
    if (kind < 2 && has(ttls) && group.sets == 1) {
        pipeline_addf(p, "PEXPIRE %s %u", source.keys[0], 1 + (unsigned)below(4));
    } else if (kind >= 2 && kind < 4 && has(scripts)) {
        script_add(p);
    } else if (kind == 4 && has(transactions)) {
        if (below(3) == 0)
            pipeline_addf(p, "WATCH %s", source.keys[1]);
        pipeline_addf(p, "MULTI");
        for (uint64_t left = 1 + below(4); left > 0; left--) {
            command_add(&r);
            pipeline_add(p, &r, -1);
        }
        pipeline_addf(p, "EXEC");
    } else if (kind == 5 && has(databases)) {
        message_add(p);
    } else if (kind == 6 && has(scripts) && below(4) == 0) {
        invariants_value_add(&r, source.keys[0], true);
        pipeline_add(p, &r, -1);
    } else {
        pipeline_add(p, &r, command_add(&r));
    }
}

struct test_value traffic_value_draw(struct rng *rng, const struct command *like, bool may_be_large)
{
    struct test_value value = *test_value_for(rng, like);
    if (may_be_large || (value.elements <= SMALL_ELEMENTS_MAX && rng_below(rng, 2)))
        return value;
    value.elements = value.elements > 0 ? 1 + (unsigned)rng_below(rng, SMALL_ELEMENTS_MAX) : 0;
    if (value.element_bytes > 100 || rng_below(rng, 2))
        value.element_bytes = 0;
    if (strcmp(value.kind, "string") == 0 && rng_below(rng, 4) == 0)
        value.element_bytes = 2000; /* several chunks */
    return value;
}

const struct command *traffic_command_draw(struct rng *rng)
{
    if (commands == NULL)
        for (commands = data_commands(); commands[command_total] != NULL;)
            command_total++;
    return commands[rng_below(rng, command_total)];
}

const struct command *traffic_like_draw(struct rng *rng)
{
    for (;;) {
        const struct command *like = traffic_command_draw(rng);
        unsigned size = 0;
        for (unsigned i = 0; i < command_total; i++)
            size += strcmp(commands[i]->group, like->group) == 0;
        if (size > 1 && rng_below(rng, size) < 16)
            return like;
    }
}

static void group_begin(void)
{
    group.first_set += group.sets;
    group.sets = below(2) ? 1 : 2 + (unsigned)below(SETS_MAX - 1);
    group.tag = (unsigned)below(TAGS);
    group.database = (unsigned)below(DATABASES);
    group.like = traffic_like_draw(&source.rng);
    source.lasting_ttls = below(has(ttls) ? 4 : 2) == 0;
    source.edge_values = below(4) == 0;
    for (unsigned i = 0; i < FAVOURITES; i++)
        group.favourites[i] = command_draw();
    group.usual_kind = below(KINDS);
    group.requests_left = 0;
    set_select(0);
}

/* The TTLs come last, so that the keys expire while the clients work on them. */
static void group_store(struct pipeline *p)
{
    struct request r = {0};
    uint64_t ttl_max_ms =
        has(ttls) && group.sets > 1 && below(2) ? 1 + rng_magnitude(&source.rng, 20) : 0;
    if (has(ttls) && ttl_max_ms == 0 && below(2))
        ttl_max_ms = 1000000000; /* TTLs that outlast the run */
    pipeline_addf(p, "SELECT %u", group.database);
    for (unsigned i = 0; i < group.sets * SET_KEYS; i++) {
        set_select(i / SET_KEYS);
        const char *key = set.keys[i % SET_KEYS];
        bool large = has(large) && below(2 + group.sets) == 0;
        struct test_value value = traffic_value_draw(&source.rng, group.like, large);
        if (below(4) == 0)
            continue;
        test_value_add(&r, key, &value,
                       has(ttls) && !source.lasting_ttls ? 1 + (unsigned)below(20) : 3600000);
        pipeline_add(p, &r, -1);
        /* Any client can damage a structure that is stored in a string. */
        if (strcmp(value.kind, "hll") == 0 && below(4) == 0)
            pipeline_addf(p, "SETRANGE %s %u 1111", key, (unsigned)below(40));
    }
    for (unsigned i = 0; i < group.sets * SET_KEYS && ttl_max_ms > 0; i++) {
        set_select(i / SET_KEYS);
        if (below(4) > 0)
            pipeline_addf(p, "PEXPIRE %s %u", set.keys[i % SET_KEYS],
                          1 + (unsigned)below(ttl_max_ms));
    }
}

/* ---- clients ---- */

static void pipeline_run(struct client *c, struct pipeline *p, uint64_t timeout_ns)
{
    unsigned tag = group.tag;
    const struct server *n = &nodes[routes.node[tag]];
    bool leaves = has(disconnects) && below(20) == 0;
    if (!client_connect(c, n->host) ||
        !client_send(c, p->bytes.data, leaves && below(2) ? below(p->bytes.len) : p->bytes.len)) {
        routes_learn(&routes, tag, NULL);
    } else if (leaves) {
        sleep_ns(rng_magnitude(&source.rng, 4 * MS));
        note_traffic("%s: the client of {%c}%u: disconnects", n->name, 'a' + tag, p->sets[0]);
        client_close(c);
    }
    for (unsigned i = 0; i < p->count && c->to != NULL; i++) {
        const redisReply *reply = client_receive(c, timeout_ns);
        char prefix[24];
        snprintf(prefix, sizeof(prefix), "{%c}%u:", 'a' + tag, p->sets[i]);
        note_traffic("%s -> #%" PRIu64 " %s %s", n->name, p->first + i, prefix,
                     reply_summary(reply));
        invariants_reply_check(n->name, reply);
        if (reply_contains(reply, UNREPEATABLE)) {
            failure_subject(prefix);
            fail(UNREPEATABLE, "%s: %s", n->name, reply->str);
        }
        if (reply != NULL && n == &nodes[routes.node[tag]])
            routes_learn(&routes, tag, reply);
        if (reply_is_good(reply) && p->commands[i] >= 0)
            outcome->succeeded[p->commands[i]]++;
    }
    free(p->bytes.data);
    *p = (struct pipeline){0};
}

/* Stores the values of each group, and lets the other clients work on it. */
static void leader_run(void *arg)
{
    struct client c = {0};
    struct pipeline p = {0};
    for (unsigned count = 0; *active; count += group.sets) {
        group_begin();
        uint64_t end_ns = now_ns + below(count < DENSE_SETS ? plan.group_pause_max_ns : SECONDS);
        while (now_ns < end_ns && (now_ns > rush_until_ns || count > 2 * DENSE_SETS) && *active)
            sleep_ns(MS);
        pipeline_addf(&p, "SELECT %u", group.database);
        pipeline_addf(&p, "EXISTS %s", set.keys[0]);
        pipeline_run(&c, &p, 200 * MS); /* finds the node */
        group_store(&p);
        pipeline_run(&c, &p, SECONDS);
        group.requests_left = group.sets > 1 ? 7 * group.sets : 10 + (unsigned)below(60);
        while (group.requests_left > 0 && *active)
            sleep_ns(2 * MS);
    }
    client_close(&c);
    (*running)--;
}

static void worker_run(void *arg)
{
    struct client c = {0};
    struct pipeline p = {0};
    while (*active) {
        /* Idle workers wake together, so that their requests meet on the lcores. */
        sleep_ns(group.requests_left == 0 ? MS - now_ns % MS : rng_magnitude(&source.rng, 3 * MS));
        bool idle = group.requests_left == 0;
        if (idle && (!has(databases) || is_clustered() || below(8) > 0))
            continue;
        if (idle)
            message_add(&p);
        if (has(databases))
            pipeline_addf(&p, "SELECT %u", group.database);
        for (uint64_t left = 1 + below(8); left > 0 && group.requests_left > 0; left--) {
            request_draw(&p);
            group.requests_left--;
        }
        pipeline_run(&c, &p, 100 * MS); /* a blocking command may have no timeout */
    }
    client_close(&c);
    (*running)--;
}

/* Any command of the table that does not delete the lists, leave the databases that all nodes have,
 * or need an administrator. */
static const struct command *wild_command(void)
{
    for (;;) {
        const struct command *cmd = command_at((unsigned)below(command_count()));
        unsigned count = 0;
        while (cmd->subcommands != NULL && cmd->subcommands[count].name != NULL)
            count++;
        if (count > 0)
            cmd = &cmd->subcommands[below(count)];
        bool excluded = fnmatch("*flush[ads]*", cmd->full_name, 0) == 0 ||
                        !strcmp(cmd->name, "swapdb") || !strcmp(cmd->name, "select");
        if (!(cmd->acl & ACL_ADMIN) && !excluded && (cmd->keys[0].begin == 0 || below(8) == 0))
            return cmd;
    }
}

/* These commands change the protocol, subscribe or silence replies, so the replies are ignored. */
static void wild_run(void *arg)
{
    static const char *const starts[] = {"PING", "HELLO 3\r\nCLIENT TRACKING ON BCAST",
                                         "HELLO 3\r\nPSUBSCRIBE *", "READONLY", "MONITOR"};
    char replies[16384];
    for (struct client c = {0}; *active; client_close(&c)) {
        struct text bytes = {0};
        struct request r = {0};
        const struct server *n = &nodes[below(node_count)];
        text_printf(&bytes, "%s\r\n", starts[below(count_of(starts))]);
        for (uint64_t left = 1 + below(8); left > 0; left--) {
            keys_draw();
            random_command_add(&r, &source, wild_command());
            request_note(n->name, &r);
            request_finish(&r, &bytes);
        }
        uint64_t until_ns = now_ns + 10 * MS + rng_magnitude(&source.rng, SECONDS);
        bool reads = below(4) > 0;
        if (client_connect(&c, n->host) && client_send(&c, bytes.data, bytes.len))
            while (reads && fd_await(c.fd, POLLIN, until_ns) && now_ns < until_ns &&
                   os_read(c.fd, replies, sizeof(replies)) > 0)
                continue;
        sleep_ns(until_ns > now_ns ? until_ns - now_ns : 0);
        free(bytes.data);
    }
    (*running)--;
}

void traffic_rush(void)
{
    rush_until_ns = now_ns + RUSH_NS;
}

void traffic_start(const bool *is_active, unsigned *running_count)
{
    if (active == NULL) {
        plan_rng(&source.rng, RNG_TRAFFIC);
        source.payload = TRAFFIC_PAYLOAD;
        source.key_prefix = set.prefix;
    }
    active = is_active;
    running = running_count;
    group_begin();
    for (unsigned i = 0; has(commands) && i <= CLIENTS; i++, (*running)++)
        spawn(i == 0 ? leader_run : worker_run, NULL);
    for (unsigned i = 0; has(wild) && i < 2; i++, (*running)++)
        spawn(wild_run, NULL);
}
