/* hiredis in a cluster whose slots move: writes known sequences until its input ends, following
 * MOVED, ASK and TRYAGAIN as a C program does that has nothing but hiredis; any other error is the
 * end. Then it reads everything back. usage: hiredis_cluster HOST TAG…: the keys' hash tags */
#include <hiredis/hiredis.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NODES_MAX 16
#define TAGS_MAX 16
#define REDIRECTS_MAX 400
#define TRYAGAIN_MAX 4000 /* at least 20 s: it lasts until the slot has moved */
#define NEW_KEYS 100

struct node {
    char address[64];
    redisContext *context;
};

struct tag {
    const char *name;
    struct node *owner; /* as MOVED said last */
    long long steps;
};

static struct node nodes[NODES_MAX];
static unsigned node_count;
static unsigned moved, asked, again;

static void fail(const char *what, const char *why)
{
    printf("FAIL hiredis: %s: %s\n", what, why);
    exit(1);
}

/* "10.77.0.1:6379"; connected once. */
static struct node *node_of(const char *address)
{
    for (unsigned i = 0; i < node_count; i++)
        if (strcmp(nodes[i].address, address) == 0)
            return &nodes[i];
    if (node_count == NODES_MAX || strlen(address) >= sizeof(nodes[0].address))
        fail(address, "one node too many");
    struct node *n = &nodes[node_count++];
    struct timeval wait = {20, 0};
    char host[sizeof(n->address)];
    strcpy(n->address, address);
    strcpy(host, address);
    char *colon = strrchr(host, ':');
    if (colon == NULL)
        fail(address, "no port");
    *colon = '\0';
    n->context = redisConnectWithTimeout(host, atoi(colon + 1), wait);
    if (n->context == NULL || n->context->err)
        fail(address, n->context ? n->context->errstr : "no memory");
    redisSetTimeout(n->context, wait);
    return n;
}

static redisReply *reply_get(struct node *n)
{
    redisReply *r = NULL;
    if (redisGetReply(n->context, (void **)&r) != REDIS_OK)
        fail(n->address, n->context->errstr);
    return r;
}

static void expect_ok(redisReply *r)
{
    if (r->type != REDIS_REPLY_STATUS)
        fail("a status", r->type == REDIS_REPLY_ERROR ? r->str : "another type");
    freeReplyObject(r);
}

/* Whom to ask next; *asking: with ASKING before it. */
static struct node *follow(struct tag *t, struct node *asked_now, const redisReply *error,
                           int *asking)
{
    const char *address = strrchr(error->str, ' ');
    *asking = 0;
    if (strncmp(error->str, "TRYAGAIN ", 9) == 0) {
        again++;
        usleep(5000);
        return t->owner;
    }
    if (strncmp(error->str, "MOVED ", 6) == 0) {
        moved++;
        return t->owner = node_of(address + 1);
    }
    if (strncmp(error->str, "ASK ", 4) != 0)
        fail(asked_now->address, error->str);
    asked++;
    *asking = 1;
    return node_of(address + 1);
}

/* One command, in MULTI and EXEC with the next one if there are two; the (last) reply. */
static redisReply *ask(struct tag *t, const char *const *commands, int count)
{
    struct node *n = t->owner;
    int asking = 0;
    for (int redirects = 0, waits = 0; redirects < REDIRECTS_MAX && waits < TRYAGAIN_MAX;) {
        int replies = count + asking + (count > 1 ? 2 : 0);
        if (asking)
            redisAppendCommand(n->context, "ASKING");
        if (count > 1)
            redisAppendCommand(n->context, "MULTI");
        for (int i = 0; i < count; i++)
            redisAppendFormattedCommand(n->context, commands[i], strlen(commands[i]));
        if (count > 1)
            redisAppendCommand(n->context, "EXEC");
        redisReply *error = NULL, *last = NULL;
        for (int i = 0; i < replies; i++) {
            freeReplyObject(last);
            last = reply_get(n);
            if (last->type == REDIS_REPLY_ERROR && error == NULL) {
                error = last;
                last = NULL;
            }
        }
        if (error == NULL)
            return last;
        if (strncmp(error->str, "TRYAGAIN ", 9) == 0) {
            waits++;
            redirects = 0;
        } else {
            redirects++;
        }
        n = follow(t, n, error, &asking);
        freeReplyObject(error);
        freeReplyObject(last);
    }
    fail(commands[0], "redirected without end");
    return NULL;
}

static char *command(const char *format, ...)
{
    va_list args;
    char *text = NULL;
    va_start(args, format);
    if (redisvFormatCommand(&text, format, args) < 0)
        fail(format, "cannot be formatted");
    va_end(args);
    return text;
}

static redisReply *ask_one(struct tag *t, char *text)
{
    const char *one = text;
    redisReply *r = ask(t, &one, 1);
    free(text);
    return r;
}

static void expect_number(redisReply *r, long long want, const char *what)
{
    if (r->type != REDIS_REPLY_INTEGER || r->integer != want)
        fail(what, "another number than was written");
    freeReplyObject(r);
}

static void step(struct tag *t)
{
    long long n = ++t->steps;
    expect_ok(ask_one(t, command("SET hi:set:{%s} %lld", t->name, n)));
    expect_number(ask_one(t, command("INCR hi:incr:{%s}", t->name)), n, "INCR");
    /* Missing at first, so a slot that moves answers ASK. */
    expect_ok(ask_one(t, command("SET hi:new:%lld:{%s} %lld", n % NEW_KEYS, t->name, n)));
    expect_number(ask_one(t, command("RPUSH hi:list:{%s} %lld", t->name, n)), n, "RPUSH");
    char *pair[] = {command("INCR hi:a:{%s}", t->name),
                    command("RPUSH hi:b:{%s} %lld", t->name, n)};
    redisReply *r = ask(t, (const char *const *)pair, 2);
    if (r->type != REDIS_REPLY_ARRAY || r->elements != 2 || r->element[0]->integer != n ||
        r->element[1]->integer != n)
        fail("EXEC", "not both of its commands");
    freeReplyObject(r);
    free(pair[0]);
    free(pair[1]);
}

static void expect_string(redisReply *r, long long want, const char *what)
{
    if (r->type != REDIS_REPLY_STRING || atoll(r->str) != want)
        fail(what, "another value than was written");
    freeReplyObject(r);
}

static void expect_list(redisReply *r, long long count, const char *what)
{
    if (r->type != REDIS_REPLY_ARRAY || r->elements != (size_t)count)
        fail(what, "another length than was written");
    for (long long i = 0; i < count; i++)
        if (atoll(r->element[i]->str) != i + 1)
            fail(what, "another element than was written");
    freeReplyObject(r);
}

static void verify(struct tag *t)
{
    long long n = t->steps;
    expect_string(ask_one(t, command("GET hi:set:{%s}", t->name)), n, "SET");
    expect_string(ask_one(t, command("GET hi:incr:{%s}", t->name)), n, "INCR");
    expect_string(ask_one(t, command("GET hi:a:{%s}", t->name)), n, "INCR in MULTI");
    expect_list(ask_one(t, command("LRANGE hi:list:{%s} 0 -1", t->name)), n, "RPUSH");
    expect_list(ask_one(t, command("LRANGE hi:b:{%s} 0 -1", t->name)), n, "RPUSH in MULTI");
    for (long long i = n > NEW_KEYS ? n - NEW_KEYS + 1 : 1; i <= n; i++)
        expect_string(ask_one(t, command("GET hi:new:%lld:{%s}", i % NEW_KEYS, t->name)), i,
                      "a new key");
}

static int input_ended(void)
{
    char byte;
    struct pollfd in = {.fd = STDIN_FILENO, .events = POLLIN};
    return poll(&in, 1, 0) > 0 && read(STDIN_FILENO, &byte, 1) == 0;
}

int main(int argc, char **argv)
{
    struct tag tags[TAGS_MAX];
    char first[64];
    if (argc < 3 || argc - 2 > TAGS_MAX)
        return 2;
    snprintf(first, sizeof(first), "%s:6379", argv[1]);
    for (int i = 0; i < argc - 2; i++)
        tags[i] = (struct tag){.name = argv[2 + i], .owner = node_of(first)};
    while (!input_ended())
        for (int i = 0; i < argc - 2; i++)
            step(&tags[i]);
    for (int i = 0; i < argc - 2; i++) {
        if (tags[i].steps == 0)
            fail("steps", "none");
        verify(&tags[i]);
    }
    printf("hiredis: %lld steps of %d tags, %u MOVED, %u ASK, %u TRYAGAIN\n", tags[0].steps,
           argc - 2, moved, asked, again);
    for (unsigned i = 0; i < node_count; i++)
        redisFree(nodes[i].context);
    return moved == 0 || asked == 0;
}
