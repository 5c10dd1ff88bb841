/* The equivalent of failover_client.mjs for plain hiredis. It follows MOVED, and tries another node
 * when one does not reply.
 * usage: hiredis_failover NAME default|timeouts TAG HOST:PORT... */
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

static char **nodes; /* HOST:PORT strings */
static int node_count;
static int has_timeouts;
static redisContext *context;

static long long now_ms(void)
{
    struct timeval now;
    gettimeofday(&now, NULL);
    return now.tv_sec * 1000LL + now.tv_usec / 1000;
}

static void report(const char *what, long long since)
{
    char line[100];
    int len = snprintf(line, sizeof(line), "@ %s %lld %lld\n", what, now_ms(), since);
    (void)!write(STDOUT_FILENO, line, (size_t)len); /* one write: processes share stdout */
}

static void go_to(const char *address)
{
    struct timeval connect_timeout = {1, 0}, read_timeout = {2, 0};
    char host[100];
    snprintf(host, sizeof(host), "%s", address);
    char *colon = strrchr(host, ':');
    if (colon == NULL)
        exit(1);
    *colon = '\0';
    redisFree(context);
    context = redisConnectWithTimeout(host, atoi(colon + 1), connect_timeout);
    if (has_timeouts && context != NULL)
        redisSetTimeout(context, read_timeout);
}

/* Runs a command. Returns NULL on any error, after following MOVED or, if the connection failed,
 * connecting to the next node. */
static redisReply *call(const char *command, const char *key)
{
    static int next;
    redisReply *r = context == NULL || context->err ? NULL : redisCommand(context, command, key);
    if (r != NULL && r->type != REDIS_REPLY_ERROR)
        return r;
    usleep(10000);
    if (r != NULL && strncmp(r->str, "MOVED ", 6) == 0)
        go_to(strrchr(r->str, ' ') + 1);
    else if (r == NULL)
        go_to(nodes[next++ % node_count]);
    freeReplyObject(r);
    return NULL;
}

static void set_forever(const char *key)
{
    for (;; usleep(10000)) {
        long long since = now_ms();
        redisReply *r = call("SET %s x", key);
        if (r != NULL)
            report("write", since);
        freeReplyObject(r);
    }
}

static void pop_forever(const char *key)
{
    for (;;) {
        redisReply *r = call("BLPOP %s 0", key);
        if (r != NULL && r->elements == 2)
            report("pop", atoll(r->element[1]->str));
        freeReplyObject(r);
    }
}

static void listen_forever(const char *channel)
{
    for (;;) {
        redisReply *r = call("SUBSCRIBE %s", channel);
        while (r != NULL) {
            if (r->elements == 3 && r->element[2]->type == REDIS_REPLY_STRING)
                report("message", atoll(r->element[2]->str));
            freeReplyObject(r);
            r = NULL;
            redisGetReply(context, (void **)&r);
        }
    }
}

int main(int argc, char **argv)
{
    static const struct {
        const char *key;
        void (*run)(const char *key);
    } parts[] = {{"written", set_forever}, {"queue", pop_forever}, {"news", listen_forever}};
    char key[200];
    if (argc < 5)
        return 2;
    has_timeouts = strcmp(argv[2], "timeouts") == 0;
    nodes = argv + 4;
    node_count = argc - 4;
    for (unsigned i = 0; i < 3; i++) {
        snprintf(key, sizeof(key), "%s:{%s}:%s", parts[i].key, argv[3], argv[1]);
        if (i == 2 || fork() == 0)
            parts[i].run(key);
    }
}
