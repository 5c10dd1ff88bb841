/* A test node with one lcore and a replication log, which runs under counter.c and reports the work
 * of each request. node.py drives it. A request is a line "VERB NUMBER LENGTH", followed by LENGTH
 * bytes:
 *
 *   send        client NUMBER sends the bytes, and connects first if necessary
 *   together    the clients from 0 to NUMBER - 1 send the bytes in the same loop iteration
 *   config      sets a directive; the bytes are "NAME VALUE"
 *   wait        advances the node's time by NUMBER milliseconds
 *   cluster     makes the node the primary of all slots, or standalone if NUMBER is 0
 *   disconnect  closes all clients
 *   table       lists the commands: name, allowed in scripts, writes, variadic, complexity
 *   flush       ends a batch of requests, and has no result
 *
 * A result is a line "WORK LOGGED_BYTES ROLLBACKS LENGTH", followed by the reply.
 *
 * stdin is a file, because the short reads of a pipe would change the count, and with it the clock.
 * stdout is a socket, on which the driver sends one byte when it has appended a batch. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>
#include "cluster_view.h"
#include "command.h"
#include "cpu.h"
#include "qsbr.h"
#include "repl_feed.h"
#include "script_undo.h"
#include "test_node.h"

#define CLIENTS_MAX 4096
#define WORK_PER_NS 2
#define WALL_CLOCK_S 1700000000 /* as in test_node_new() */

static struct test_node *node;
static struct test_client *clients[CLIENTS_MAX];
static struct cluster_shared cluster = {.lease_until_us = UINT64_MAX};
static unsigned rollbacks; /* of scripts, during the current request */

/* These replace libc's functions, also for the allocator, so that every run is the same. */
int clock_gettime(clockid_t id, struct timespec *now)
{
    uint64_t ns = cpu_counter() / WORK_PER_NS;
    *now = id == CLOCK_REALTIME ? (struct timespec){WALL_CLOCK_S, 0}
                                : (struct timespec){ns / 1000000000, ns % 1000000000};
    return 0;
}

time_t time(time_t *now)
{
    if (now)
        *now = WALL_CLOCK_S;
    return WALL_CLOCK_S;
}

int getrusage(__rusage_who_t who, struct rusage *usage)
{
    memset(usage, 0, sizeof(*usage));
    return 0;
}

pid_t getpid(void)
{
    return INT32_MAX; /* no process has it */
}

ssize_t getrandom(void *to, size_t len, unsigned flags)
{
    static unsigned seed = 1;
    for (size_t i = 0; i < len; i++)
        ((uint8_t *)to)[i] = (uint8_t)rand_r(&seed);
    return (ssize_t)len;
}

/* jemalloc's background thread would run at random times. */
int __real_mallctl(const char *name, void *old, size_t *old_len, void *value, size_t len);
int __wrap_mallctl(const char *name, void *old, size_t *old_len, void *value, size_t len);
int __wrap_mallctl(const char *name, void *old, size_t *old_len, void *value, size_t len)
{
    if (value && strcmp(name, "background_thread") == 0)
        return 0;
    return __real_mallctl(name, old, old_len, value, len);
}

/* Unlike an lcore, the test node visits its clients with these two in every loop iteration. */
bool __wrap_session_cron(struct worker *w, uint32_t budget);
bool __wrap_session_cron(struct worker *w, uint32_t budget)
{
    return false;
}

void __wrap_session_validate(struct worker *w);
void __wrap_session_validate(struct worker *w)
{
}

void __real_script_undo_rollback(struct script_run *run);
void __wrap_script_undo_rollback(struct script_run *run);
void __wrap_script_undo_rollback(struct script_run *run)
{
    rollbacks++;
    __real_script_undo_rollback(run);
}

static void cluster_switch(bool on)
{
    if (!atomic_load(&cluster.view)) {
        char *text;
        struct cluster_view *view = cluster_view_alloc(2, 0, 0, &text);
        CHECK(view);
        view->ok = view->primary = true;
        view->self_primary = CLUSTER_VIEW_SELF;
        for (unsigned slot = 0; slot < SLOTS; slot++)
            view->slots[slot] = CLUSTER_VIEW_SELF;
        atomic_store(&cluster.view, view);
    }
    test_node_shared(node)->cluster = on ? &cluster : NULL;
}

static bool is_variadic(const struct command_arg *args)
{
    for (const struct command_arg *arg = args; arg && arg->name; arg++) {
        if (arg->flags & ARG_MULTIPLE || is_variadic(arg->children))
            return true;
    }
    return false;
}

static void command_print(FILE *out, const struct command *c)
{
    if (c->handler)
        fprintf(out, "%s\t%d\t%d\t%d\t%s\n", c->full_name, !(c->flags & CMD_NOSCRIPT),
                !!(c->flags & CMD_WRITE), is_variadic(c->args), c->complexity ? c->complexity : "");
    for (const struct command *sub = c->subcommands; sub && sub->name; sub++)
        command_print(out, sub);
}

static void table_print(FILE *out)
{
    char *text;
    size_t len;
    FILE *rows = open_memstream(&text, &len);
    CHECK(rows);
    for (unsigned i = 0; i < command_count(); i++)
        command_print(rows, command_at(i));
    CHECK(fclose(rows) == 0);
    fprintf(out, "0 0 0 %zu\n%s", len, text);
    free(text);
}

/* Also frees the retired memory, which the next request would otherwise pay for. */
static void run_until_idle(void)
{
    test_node_run(node);
    while (ks_reclaim(test_worker(node, 0)->ks, true, 1000) != KS_RECLAIM_DONE)
        qsbr_quiescent();
}

static struct test_client *client_push(unsigned number, const char *bytes, size_t len)
{
    CHECK(number < CLIENTS_MAX);
    if (!clients[number] || test_is_closed(clients[number]))
        clients[number] = test_connect(node, 0);
    test_stream_push(clients[number]->stream, bytes, len);
    return clients[number];
}

static void serve(FILE *out, const char *verb, unsigned number, char *bytes, size_t len)
{
    struct test_client *client = NULL;
    if (strcmp(verb, "send") == 0) {
        client = client_push(number, bytes, len);
    } else if (strcmp(verb, "together") == 0) {
        for (unsigned i = 0; i < number; i++)
            client = client_push(i, bytes, len);
    } else if (strcmp(verb, "config") == 0) {
        const char *name = strsep(&bytes, " ");
        test_node_config(node, name, bytes);
    } else if (strcmp(verb, "wait") == 0) {
        test_node_advance(node, number);
    } else if (strcmp(verb, "cluster") == 0) {
        cluster_switch(number != 0);
    } else {
        CHECK(strcmp(verb, "disconnect") == 0);
        test_node_disconnect(node);
        memset(clients, 0, sizeof(clients));
    }
    rollbacks = 0;
    struct repl_log *log = test_node_shared(node)->repl_log;
    uint64_t log_start = repl_log_end(log), start = cpu_counter();
    run_until_idle();
    size_t work = cpu_counter() - start, logged = repl_log_end(log) - log_start, reply_len = 0;
    const char *reply = client ? test_replies(client, &reply_len) : "";
    fprintf(out, "%zu %zu %u %zu\n", work, logged, rollbacks, reply_len);
    fwrite(reply, 1, reply_len, out);
}

static void serve_batch(FILE *out)
{
    char verb[16];
    unsigned number;
    size_t len;
    while (scanf("%15s %u %zu%*c", verb, &number, &len) == 3 && strcmp(verb, "flush") != 0) {
        char *bytes = calloc(1, len + 1);
        CHECK(bytes && fread(bytes, 1, len, stdin) == len);
        if (strcmp(verb, "table") == 0)
            table_print(out);
        else
            serve(out, verb, number, bytes, len);
        free(bytes);
    }
    CHECK(fflush(out) == 0);
}

int main(void)
{
    FILE *driver = fdopen(dup(STDOUT_FILENO), "w");
    CHECK(driver && dup2(STDERR_FILENO, STDOUT_FILENO) >= 0); /* for the node's log */
    node = test_node_new(1);
    repl_log_restart(test_node_shared(node)->repl_log, 0, 0);
    repl_log_switch(test_node_shared(node)->repl_log, true);
    for (char go; read(fileno(driver), &go, 1) == 1;)
        serve_batch(driver);
    return 0;
}
