#include "copies.h"
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Keys keep expiring, so two descriptions can differ by the time between them. A fault lasts. */
#define TRIES 12
#define RETRY_NS (400 * MS)
#define REPLY_TIMEOUT_NS (10 * SECONDS)
#define KEYS_KEPT 40

/* Everything that a copy must preserve. */
static const char questions[] =
    "DEBUG DIGEST-VALUE %1$s\r\nPEXPIRETIME %1$s\r\n"
    "HPEXPIRETIME %1$s FIELDS 9 1 2 3 4 5 6 7 8 new\r\nXINFO STREAM %1$s FULL COUNT 40\r\n";
#define QUESTIONS 4
#define QUESTION_STREAM 3

/* Prints a stream, a group or a consumer, without the fields that are local to a node. The digest
 * covers the entries. Delivery times and idempotent IDs depend on a node's clock. */
static void stream_print(struct text *to, const redisReply *map, bool with_times)
{
    for (size_t i = 0; i + 1 < map->elements; i += 2) {
        const char *name = map->element[i]->str;
        const redisReply *value = map->element[i + 1];
        if (fnmatch("@(radix-*|*-time|entries|iids-added|iids-duplicates)", name, FNM_EXTMATCH) ==
                0 ||
            (!with_times && strstr(name, "-tracked") != NULL))
            continue;
        text_printf(to, " %s ", name);
        bool nests = strcmp(name, "groups") == 0 || strcmp(name, "consumers") == 0;
        for (size_t k = 0; k < value->elements; k++) {
            const redisReply *item = value->element[k];
            if (nests)
                stream_print(to, item, with_times);
            else if (!with_times)
                item->element[item->elements - 2]->integer = 0;
        }
        if (!nests)
            reply_print(to, value);
    }
}

static int key_compare(const void *a, const void *b)
{
    return strcmp((*(redisReply *const *)a)->str, (*(redisReply *const *)b)->str);
}

redisReply *keys_fetch(struct client *c, const struct host *host, unsigned database)
{
    if (!reply_is_good(client_call(c, host, "SELECT %u", database)) ||
        !reply_is_good(client_call(c, host, "KEYS *")))
        return NULL;
    redisReply *keys = c->reply;
    c->reply = NULL;
    if (keys->elements > 0)
        qsort(keys->element, keys->elements, sizeof(*keys->element), key_compare);
    return keys;
}

static bool database_describe(struct text *to, struct client *c, const struct host *host,
                              unsigned database, bool with_times)
{
    redisReply *keys = keys_fetch(c, host, database);
    struct text request = {0};
    if (keys == NULL)
        return false;
    for (size_t i = 0; i < keys->elements; i++)
        text_printf(&request, questions, keys->element[i]->str);
    client_send(c, request.data, request.len);
    for (size_t i = 0; i < keys->elements; i++) {
        text_printf(to, "%s in database %u:", keys->element[i]->str, database);
        for (unsigned k = 0; k < QUESTIONS; k++) {
            const redisReply *reply = client_receive(c, REPLY_TIMEOUT_NS);
            text_append(to, " ", 1);
            if (k == QUESTION_STREAM && reply_is_good(reply))
                stream_print(to, reply, with_times);
            else if (!reply_is_error(reply, "WRONGTYPE"))
                reply_print(to, reply);
        }
        text_printf(to, "\n");
    }
    free(request.data);
    freeReplyObject(keys);
    bool whole = c->to != NULL;
    text_printf(to, "~ database %u has %s keys\n", database,
                reply_summary(client_call(c, host, "DBSIZE")));
    return whole;
}

/* Returns one line for each key, or a line with the error. */
static struct text data_describe(const struct host *host, unsigned databases, bool with_times)
{
    struct text lines = {0};
    struct client c = {0};
    bool whole = true;
    client_call(&c, host, "READONLY");
    for (unsigned database = 0; database < databases && whole; database++)
        whole = database_describe(&lines, &c, host, database, with_times);
    if (!whole)
        text_printf(&lines, "%s: %s\n", host->ip, reply_summary(c.reply));
    client_close(&c);
    return lines;
}

static struct text describe(const struct host *host)
{
    return data_describe(host, is_clustered() ? DATABASES : 3, false);
}

struct text copy_describe(const struct host *host)
{
    struct text lines = data_describe(host, 3, true);
    struct client c = {0};
    text_printf(&lines, "~ functions ");
    reply_print(&lines, client_call(&c, host, "FUNCTION LIST WITHCODE"));
    text_printf(&lines, "\n");
    client_close(&c);
    return lines;
}

static struct text offset_describe(const struct host *host)
{
    struct text line = {0};
    struct client c = {0};
    const redisReply *info = client_call(&c, host, "INFO replication");
    text_printf(&line, "offset %lld\n", atoll(reply_field(info, "master_repl_offset")));
    client_close(&c);
    return line;
}

void copy_compare(const char *kind, const char *const names[2], const char *a, const char *b)
{
    char prefix[64];
    if (strcmp(a, b) == 0)
        return;
    for (size_t len; len = strcspn(a, "\n") + 1, strncmp(a, b, len) == 0; a += len)
        b += len;
    const char *first = *b == '\0' || (*a != '\0' && strcmp(a, b) < 0) ? a : b;
    snprintf(prefix, sizeof(prefix), "%.*s", (int)strcspn(first, ": ") + 1, first);
    failure_subject(first[0] == '{' ? prefix : "");
    bool same_key = strncmp(a, b, strcspn(first, " ") + 1) == 0;
    a = same_key || first == a ? a : "no such key";
    b = same_key || first == b ? b : "no such key";
    fail(kind,
         "digest, expiry time, expiry times of fields, stream metadata\n  %s: %.*s\n  %s: "
         "%.*s",
         names[0], (int)strcspn(a, "\n"), a, names[1], (int)strcspn(b, "\n"), b);
}

static void compare(const char *kind, const struct server *n, const struct host *copy,
                    const char *copy_name, struct text (*description)(const struct host *))
{
    for (unsigned tries = 1;; tries++) {
        struct text a = description(n->host), b = description(copy);
        bool equal = strcmp(a.data, b.data) == 0;
        if (tries == TRIES)
            copy_compare(kind, (const char *[]){n->name, copy_name}, a.data, b.data);
        free(a.data);
        free(b.data);
        if (equal)
            return;
        sleep_ns(RETRY_NS);
    }
}

/* Starts a standalone node from a copy of the files. */
static void aof_check(const struct server *n)
{
    static const char *const argv[] = {"slotwire", "--nic",
                                       "kernel",   "--bind",
                                       "0.0.0.0",  "--protected-mode",
                                       "no",       "--appendonly",
                                       "yes",      "--enable-debug-command",
                                       "yes",      "--maxclients",
                                       "10",       "--databases",
                                       "3",        NULL};
    struct client c = {0};
    for (uint64_t end_ns = now_ns + 30 * SECONDS;; sleep_ns(100 * MS)) {
        if (reply_contains(client_call(&c, n->host, "INFO persistence"), "aof_has_dataset:1"))
            break;
        if (now_ns > end_ns)
            fail("the AOF stays incomplete", "%s: %s", n->name, c.reply ? c.reply->str : "");
    }
    sleep_ns(200 * MS);
    disk_remove(SPARE_HOST->disk, "/");
    disk_copy(SPARE_HOST, SPARE_HOST->disk, n->host->disk, "/appendonlydir");
    struct process *replay = process_start(
        &(struct process_options){.host = SPARE_HOST, .name = "replay", .argv = argv});
    while (!reply_is_good(client_call(&c, SPARE_HOST, "DBSIZE"))) {
        if (process_status(replay) != STATUS_RUNNING)
            fail("the AOF does not load", "of %s", n->name);
        sleep_ns(10 * MS);
    }
    client_close(&c);
    compare("the AOF differs", n, SPARE_HOST, "its AOF", describe);
    process_kill(replay);
}

void copies_check(void)
{
    static unsigned turn;
    each_node (n) {
        if (!n->is_listed)
            continue;
        struct server *upstream = node_upstream(n);
        if (upstream == NULL)
            fail("no service", "%s does not answer INFO", n->name);
        if (upstream != n) {
            compare("a replica differs", upstream, n->host, n->name, describe);
            compare("a replica differs", upstream, n->host, n->name, offset_describe);
        }
        if (has(aof) && !n->is_arbiter && (unsigned)(n - nodes) % 2 == turn % 2)
            aof_check(n);
    }
    turn++;
}

void copies_trim(void)
{
    struct client c = {0};
    each_node (n) {
        for (unsigned database = 0; database < DATABASES && node_upstream(n) == n; database++) {
            redisReply *keys = keys_fetch(&c, n->host, database);
            for (size_t i = KEYS_KEPT / plan.shards; keys != NULL && i < keys->elements; i++)
                if (strchr(keys->element[i]->str, ':') != NULL)
                    client_call(&c, n->host, "DEL %s", keys->element[i]->str);
            freeReplyObject(keys);
        }
    }
    client_close(&c);
}
