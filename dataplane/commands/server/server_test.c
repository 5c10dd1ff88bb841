/* The server family over a node in memory; the test plays the control thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "admin_mail.h"
#include "allocator.h"
#include "check.h"
#include "claim.h"
#include "cluster_view.h"
#include "command_history.h"
#include "families.h"
#include "job.h"
#include "test_log.h"
#include "test_node.h"

struct fake_control {
    struct admin_server server; /* first */
    struct mailbox box;
    enum admin_kind kind; /* of the last request */
    char words[256];
    const char *error; /* to answer with */
    struct admin_text *shared;
    bool silent;
    unsigned served;
};

static struct test_node *node;
static struct test_client *client;
static struct fake_control control;

static enum admin_outcome fake_serve(struct admin_server *server, struct admin_request *request)
{
    struct fake_control *f = container_from(server, struct fake_control, server);
    size_t at = 0;
    f->kind = request->kind;
    f->words[0] = '\0';
    for (uint32_t i = 0; i < request->word_count; i++)
        at += (size_t)snprintf(f->words + at, sizeof(f->words) - at, "%.*s ",
                               (int)request->words[i].len, (const char *)request->words[i].data);
    if (f->error)
        snprintf(request->error, sizeof(request->error), "%s", f->error);
    request->shared = f->shared ? admin_text_get(f->shared) : NULL;
    f->served++;
    return f->silent ? ADMIN_NEVER : ADMIN_DONE;
}

static int setup(void **state)
{
    node = test_node_new(2);
    client = test_connect(node, 0);
    control = (struct fake_control){.server.serve = fake_serve};
    assert_true(mailbox_init(&control.box));
    test_node_shared(node)->control = &control.box;
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    mailbox_fini(&control.box);
    return 0;
}

static void control_run_once(void)
{
    mailbox_run(&control.box, &control, 16);
    test_node_run(node);
}

#define SAYS(text, want) TEST_SAYS(client, text "\r\n", want)
#define OK "+OK\r\n"

static const char *ask(const char *text)
{
    test_send(client, text, strlen(text));
    return test_replies(client, NULL);
}

/* ---- CONFIG, SHUTDOWN ---- */

static void test_config_get(void **state)
{
    SAYS("CONFIG GET maxmemory-samples", "*2\r\n$17\r\nmaxmemory-samples\r\n$1\r\n5\r\n");
    SAYS("CONFIG GET HZ hz nosuch", "*2\r\n$2\r\nHZ\r\n$2\r\n10\r\n");
    SAYS("CONFIG GET slowlog-* slowlog-max-le?",
         "*4\r\n$23\r\nslowlog-log-slower-than\r\n$5\r\n10000\r\n$15\r\nslowlog-max-len\r\n$"
         "3\r\n128\r\n");
    SAYS("CONFIG GET nosuch", "*0\r\n");
    /* Longer patterns are compared in pieces. */
    SAYS("CONFIG GET *slowlog***-*max*-*l?[e-z]", "*2\r\n$15\r\nslowlog-max-len\r\n$3\r\n128\r\n");
    SAYS("CONFIG GET", "-ERR wrong number of arguments for 'config|get' command\r\n");
}

static void test_config_set_waits_for_the_control_thread(void **state)
{
    struct test_client *other = test_connect(node, 0);
    SAYS("CONFIG SET hz 20 timeout 5", "");
    TEST_SAYS(other, "PING\r\n", "+PONG\r\n");
    SAYS("PING", ""); /* its own next command waits */
    control_run_once();
    assert_int_equal(control.kind, ADMIN_CONFIG_SET);
    assert_string_equal(control.words, "hz 20 timeout 5 ");
    assert_string_equal(test_replies(client, NULL), "+OK\r\n+PONG\r\n");
    control.error = "ERR CONFIG SET failed";
    SAYS("CONFIG SET hz x", "");
    control_run_once();
    assert_string_equal(test_replies(client, NULL), "-ERR CONFIG SET failed\r\n");
    SAYS("CONFIG SET hz 1 timeout", "-ERR syntax error\r\n");
}

static void test_silenced_answers(void **state)
{
    SAYS("CLIENT REPLY SKIP\r\nCONFIG SET hz 20\r\nPING", "");
    control_run_once();
    assert_string_equal(test_replies(client, NULL), "+PONG\r\n");
    SAYS("CLIENT REPLY OFF\r\nCONFIG SET hz 20\r\nCLIENT REPLY ON", "");
    control_run_once();
    assert_string_equal(test_replies(client, NULL), OK);
}

static void test_client_ends_while_it_waits(void **state)
{
    SAYS("CONFIG REWRITE", "");
    test_stream_reset(client->stream);
    test_node_run(node);
    control_run_once();
    assert_int_equal(control.kind, ADMIN_CONFIG_REWRITE);
    client = test_connect(node, 0);
    SAYS("PING", "+PONG\r\n");
}

static void test_resetstat(void **state)
{
    SAYS("GET k", "$-1\r\n");
    SAYS("GET", "-ERR wrong number of arguments for 'get' command\r\n");
    assert_non_null(strstr(ask("INFO commandstats\r\n"), "cmdstat_get:calls=1,"));
    assert_non_null(strstr(ask("LATENCY HISTOGRAM get\r\n"), "calls\r\n:1\r\n"));
    SAYS("CONFIG RESETSTAT", "");
    control_run_once();
    assert_string_equal(test_replies(client, NULL), OK);
    assert_null(strstr(ask("INFO commandstats errorstats\r\n"), "cmdstat_get:"));
    SAYS("LATENCY HISTOGRAM get", "*0\r\n");
}

static void test_shutdown(void **state)
{
    control.silent = true;
    SAYS("SHUTDOWN foo", "-ERR syntax error\r\n");
    SAYS("SHUTDOWN SAVE NOSAVE", "-ERR syntax error\r\n");
    assert_int_equal(control.served, 0);
    SAYS("SHUTDOWN NOSAVE", "");
    control_run_once();
    assert_int_equal(control.kind, ADMIN_SHUTDOWN);
    assert_string_equal(control.words, "nosave ");
    assert_string_equal(test_replies(client, NULL), "");
}

/* The control thread has the data saved first, and answers if that fails. */
static void test_shutdown_saves(void **state)
{
    control.error = "ERR Errors trying to SHUTDOWN. Check logs.";
    SAYS("SHUTDOWN SAVE", "");
    control_run_once();
    assert_string_equal(control.words, "save ");
    assert_string_equal(test_replies(client, NULL),
                        "-ERR Errors trying to SHUTDOWN. Check logs.\r\n");
    test_node_config(node, "save", "60 1");
    SAYS("SHUTDOWN FORCE", "");
    control_run_once();
    assert_string_equal(control.words, "save force ");
    assert_string_equal(test_replies(client, NULL),
                        "-ERR Errors trying to SHUTDOWN. Check logs.\r\n");
    SAYS("SHUTDOWN NOW NOSAVE", "");
    control_run_once();
    assert_string_equal(control.words, "nosave now ");
    assert_string_equal(test_replies(client, NULL),
                        "-ERR Errors trying to SHUTDOWN. Check logs.\r\n");
}

/* ---- INFO, MEMORY, TIME ---- */

static void test_info_sections(void **state)
{
    const char *all = ask("INFO\r\n");
    assert_non_null(strstr(all, "# Server\r\nredis_version:7.4.7\r\n"));
    assert_non_null(strstr(all, "\r\n\r\n# Clients\r\nconnected_clients:1\r\n"));
    assert_null(strstr(all, "# Commandstats"));
    assert_non_null(strstr(all, "\r\n# Slotwire\r\nlcores:2\r\n"));
    const char *more = ask("INFO all\r\n");
    assert_non_null(strstr(more, "# Commandstats"));
    assert_non_null(strstr(more, "# Slotwire\r\nlcores:2\r\n"));
    assert_non_null(strstr(ask("INFO everything\r\n"), "# Slotwire\r\nlcores:2\r\n"));
    assert_null(strstr(ask("INFO default all everything\r\n"), "# Connection"));
    assert_non_null(strstr(ask("INFO connection\r\n"), "# Connection\r\nconnection_lcore:0\r\n"));
    SAYS("SET k v EX 100", OK);
    const char *two = ask("INFO keyspace cluster nosuch\r\n");
    assert_non_null(strstr(two, "# Cluster\r\ncluster_enabled:0\r\n\r\n# Keyspace\r\n"));
    assert_non_null(strstr(two, "db0:keys=1,expires=1,"));
    assert_null(strstr(two, "# Server"));
    SAYS("INFO nosuch", "$0\r\n\r\n");
}

static void expect_no_field_twice(const char *all)
{
    unsigned fields = 0;
    for (const char *line = all; line != NULL; line = strchr(line, '\n')) {
        line += *line == '\n';
        char name[128] = "\n";
        size_t len = strcspn(line, ":\r\n");
        if (line[len] != ':' || len > 100 || strncmp(line, "module:", 7) == 0) /* as in Redis */
            continue;
        memcpy(name + 1, line, len + 1);
        name[len + 2] = '\0';
        if (strstr(line, name) != NULL)
            fail_msg("%.*s stands there twice", (int)len, line);
        fields++;
    }
    assert_true(fields > 150);
}

static void test_info_has_each_field_once(void **state)
{
    expect_no_field_twice(ask("INFO\r\n"));
    expect_no_field_twice(ask("INFO everything\r\n"));
    assert_non_null(strstr(ask("INFO slotwire\r\n"), "\r\nkeyspace_hits:"));
}

/* How many pieces the command takes; its reply is there afterwards. */
static unsigned pieces_of(command_fn handler, const char *name, const char *word)
{
    struct session *s = client->stream->stream.user;
    const struct slice argv[] = {slice_str(name), slice_str(word)};
    struct call c = {.worker = s->worker,
                     .session = s,
                     .ks = s->worker->ks,
                     .reply = &s->reply,
                     .argv = argv,
                     .argc = 2};
    unsigned pieces = 1;
    handler(&c);
    for (; s->flags & SESSION_PARKED; pieces++) {
        assert_int_equal(s->stream->out.len, 0);
        jobs_run(s->worker, 0);
    }
    return pieces;
}

/* What is long goes in pieces, and says the same. */
static void test_long_reports_go_in_pieces(void **state)
{
    ask("PING\r\nECHO a\r\nGET a\r\nSET a b\r\nTTL a\r\nDEL a\r\nHGET h f\r\nLLEN l\r\nSCARD "
        "s\r\n");
    ask("CLIENT ID\r\nCLIENT GETNAME\r\n");
    assert_true(pieces_of(cmd_latency_histogram, "latency", "histogram") > 10);
    char *pieces = strdup(test_replies(client, NULL));
    assert_string_equal(ask("LATENCY HISTOGRAM\r\n"), pieces);
    free(pieces);
    assert_non_null(strstr(ask("LATENCY HISTOGRAM client get client\r\n"),
                           "client|getname\r\n*4\r\n$5\r\ncalls\r\n:1\r\n"));
    assert_true(pieces_of(cmd_info, "info", "everything") > 15);
    const char *all = test_replies(client, NULL);
    static const char *const lines[] = {
        "# Server\r\n",
        "\r\n\r\n# Commandstats\r\ncmdstat_",
        "cmdstat_client|id:calls=1,",
        "\r\n\r\n# Errorstats\r\n",
        "\r\n# Latencystats\r\nlatency_percentiles_usec_",
        "usec_scard:p50=",
        "# Keyspace\r\n",
        "\r\n\r\n# Slotwire\r\nlcores:2\r\n",
        "lcore0:commands=",
        "lcore1:commands=",
    };
    const char *at = all;
    for (unsigned i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        at = strstr(at, lines[i]);
        assert_non_null(at);
    }
    assert_int_equal(pieces_of(cmd_info, "info", "server"), 1);
    test_replies(client, NULL);
    assert_string_equal(ask("MULTI\r\nINFO keyspace\r\nEXEC\r\n"),
                        "+OK\r\n+QUEUED\r\n*1\r\n$12\r\n# Keyspace\r\n\r\n");
}

static uint64_t line_of(const char *report, const char *name)
{
    const char *at = strstr(report, name);
    assert_non_null(at);
    return strtoull(at + strlen(name), NULL, 10);
}

/* used_memory is what the allocator has given out; maxmemory limits what is left of it without
 * mem_not_counted_for_evict. */
static void test_memory_is_that_of_the_process(void **state)
{
    struct ks *ks = test_worker(node, 0)->ks;
    allocator_stats_sample(1, ks_used_bytes(ks->shared));
    char *empty = strdup(ask("INFO memory\r\n"));
    uint64_t used = line_of(empty, "\r\nused_memory:");
    assert_true(used > 10000);
    assert_true(line_of(empty, "\r\nused_memory_startup:") > 10000);
    assert_int_equal(line_of(empty, "\r\nused_memory_dataset:"), 0);
    assert_int_equal(line_of(empty, "\r\nused_memory_overhead:"), used);
    assert_null(strstr(empty, "mem_fragmentation_ratio:0.00"));
    free(empty);
    static char big[1000000];
    memset(big, 'x', sizeof(big));
    ask("*3\r\n$3\r\nSET\r\n$3\r\nbig\r\n$1000000\r\n");
    test_send(client, big, sizeof(big));
    assert_string_equal(ask("\r\n"), OK);
    char *full = strdup(ask("INFO memory\r\n"));
    assert_true(line_of(full, "\r\nused_memory:") > used + 1000000);
    assert_true(line_of(full, "\r\nused_memory_peak:") >= line_of(full, "\r\nused_memory:"));
    assert_true(line_of(full, "\r\nused_memory_dataset:") > 1000000);
    assert_int_equal(line_of(full, "\r\nused_memory:") -
                         line_of(full, "\r\nmem_not_counted_for_evict:"),
                     ks_used_bytes(ks->shared));
    free(full);
}

static void test_memory(void **state)
{
    SAYS("MEMORY USAGE no", "$-1\r\n");
    SAYS("SET k v", OK);
    int bytes = 0;
    assert_int_equal(sscanf(ask("MEMORY USAGE k SAMPLES 0\r\n"), ":%d\r\n", &bytes), 1);
    assert_true(bytes > 0 && bytes < 200);
    SAYS("MEMORY USAGE k SAMPLES -1", "-ERR syntax error\r\n");
    SAYS("MEMORY USAGE k foo", "-ERR syntax error\r\n");
    assert_non_null(strstr(ask("MEMORY STATS\r\n"), "keys.count\r\n:1\r\n"));
    SAYS("MEMORY PURGE", "");
    control_run_once();
    assert_int_equal(control.kind, ADMIN_MEMORY_PURGE);
    assert_string_equal(test_replies(client, NULL), OK);
}

static void test_small_ones(void **state)
{
    SAYS("ROLE", "*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n");
    assert_int_equal(strncmp(ask("TIME\r\n"), "*2\r\n$10\r\n", 9), 0);
    SAYS("LASTSAVE", ":0\r\n");
}

/* ---- COMMAND ---- */

static void test_command_getkeys(void **state)
{
    SAYS("COMMAND GETKEYS MSET a 1 b 2", "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
    SAYS("COMMAND GETKEYS OBJECT ENCODING k", "*1\r\n$1\r\nk\r\n");
    SAYS("COMMAND GETKEYS nosuch a", "-ERR Invalid command specified\r\n");
    SAYS("COMMAND GETKEYS EVAL x 2147483647 k", "*0\r\n");
    SAYS("COMMAND GETKEYSANDFLAGS FCALL f -1 k", "*0\r\n");
    SAYS("COMMAND GETKEYS ZUNION 2 k", "-ERR Invalid arguments specified for command\r\n");
    SAYS("COMMAND GETKEYS ZUNIONSTORE d 0 k", "-ERR Invalid arguments specified for command\r\n");
    SAYS("COMMAND GETKEYS PING a", "-ERR The command has no key arguments\r\n");
    SAYS("COMMAND GETKEYS SET a", "-ERR Invalid number of arguments specified for command\r\n");
    SAYS("COMMAND GETKEYSANDFLAGS SET a 1", "*1\r\n*2\r\n$1\r\na\r\n*2\r\n+OW\r\n+update\r\n");
    SAYS("COMMAND GETKEYSANDFLAGS SET a 1 GET",
         "*1\r\n*2\r\n$1\r\na\r\n*3\r\n+RW\r\n+access\r\n+update\r\n");
    SAYS("COMMAND GETKEYSANDFLAGS RENAME a b",
         "*2\r\n*2\r\n$1\r\na\r\n*3\r\n+RW\r\n+access\r\n+delete\r\n*2\r\n$1\r\nb\r\n*2\r\n+OW\r\n"
         "+update\r\n");
    SAYS("COMMAND GETKEYS SPUBLISH a b", "-ERR The command has no key arguments\r\n");
    SAYS("COMMAND GETKEYSANDFLAGS MIGRATE h 1 \"\" 0 1 KEYS a",
         "*1\r\n*2\r\n$1\r\na\r\n*3\r\n+RW\r\n+access\r\n+delete\r\n");
}

/* What BITFIELD does with its key depends on its words. */
static void test_command_getkeys_of_bitfield(void **state)
{
    static const char reads[] = "*1\r\n*2\r\n$1\r\na\r\n*2\r\n+RO\r\n+access\r\n";
    static const char writes[] = "*1\r\n*2\r\n$1\r\na\r\n*3\r\n+RW\r\n+access\r\n+update\r\n";
    SAYS("COMMAND GETKEYSANDFLAGS BITFIELD a", reads);
    SAYS("COMMAND GETKEYSANDFLAGS BITFIELD a get u8 0 overflow sat GET u8 1", reads);
    SAYS("COMMAND GETKEYSANDFLAGS BITFIELD a GET u8 0 INCRBY u8 0 1", writes);
    SAYS("COMMAND GETKEYSANDFLAGS BITFIELD a GET u8", writes);
}

static void test_command_info(void **state)
{
    SAYS("COMMAND INFO nosuch", "*1\r\n$-1\r\n");
    SAYS("COMMAND INFO GET",
         "*1\r\n*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n*3\r\n"
         "+@read\r\n+@string\r\n+@fast\r\n*0\r\n*1\r\n*6\r\n$5\r\nflags\r\n*2\r\n+RO\r\n+access\r\n"
         "$12\r\nbegin_search\r\n*4\r\n$4\r\ntype\r\n$5\r\nindex\r\n$4\r\nspec\r\n*2\r\n$"
         "5\r\nindex\r\n"
         ":1\r\n$9\r\nfind_keys\r\n*4\r\n$4\r\ntype\r\n$5\r\nrange\r\n$4\r\nspec\r\n*6\r\n$7\r\n"
         "lastkey\r\n:0\r\n$7\r\nkeystep\r\n:1\r\n$5\r\nlimit\r\n:0\r\n*0\r\n");
    assert_non_null(
        strstr(ask("COMMAND INFO rename\r\n"), ":3\r\n*1\r\n+write\r\n:1\r\n:2\r\n:1\r\n"));
    assert_non_null(strstr(ask("COMMAND INFO mget\r\n"), ":1\r\n:-1\r\n:1\r\n"));
    /* No subcommands are as much an array as some. */
    ask("HELLO 3\r\n");
    assert_non_null(strstr(ask("COMMAND INFO echo\r\n"), "~0\r\n~0\r\n*0\r\n"));
    ask("HELLO 2\r\n");
    assert_non_null(strstr(ask("COMMAND LIST\r\n"), "\r\n$9\r\nclient|id\r\n"));
    SAYS("COMMAND LIST FILTERBY PATTERN g*e*t*r*a*n*g*e*e[a-f]***", "*0\r\n");
    SAYS("COMMAND LIST FILTERBY PATTERN *g*e*t*r*a*n*g*[a-f]***", "*1\r\n$8\r\ngetrange\r\n");
    SAYS("COMMAND LIST FILTERBY PATTERN getr*", "*1\r\n$8\r\ngetrange\r\n");
    SAYS("COMMAND LIST FILTERBY MODULE x", "*0\r\n");
    SAYS("COMMAND LIST FILTERBY foo x", "-ERR syntax error\r\n");
    assert_null(command_history_fault());
    assert_non_null(strstr(ask("COMMAND DOCS getset lpush restore-asking\r\n"),
                           "$9\r\ndoc_flags\r\n*1\r\n+deprecated\r\n$16\r\ndeprecated_since\r\n$"
                           "5\r\n6.2.0\r\n$11\r\nreplaced_by\r\n$16\r\n`SET` with `GET`\r\n"));
    assert_non_null(strstr(ask("COMMAND DOCS lpush\r\n"),
                           "$7\r\nhistory\r\n*1\r\n*2\r\n$5\r\n2.4.0\r\n$16\r\nseveral elements"));
    assert_non_null(strstr(ask("COMMAND DOCS strlen nosuch\r\n"), "*2\r\n$6\r\nstrlen\r\n*10\r\n"));
}

/* They are asked for as clients call them, and answer by the names that everybody knows. */
static void test_renamed_commands(void **state)
{
    assert_null(command_rename(slice_str("GET"), slice_str("fetch")));
    assert_null(command_rename(slice_str("SET"), slice_str("put")));
    assert_null(command_rename(slice_str("DEL"), slice_str("get")));
    unsigned count = command_count();
    assert_null(command_rename(slice_str("CONFIG"), slice_str("")));
    assert_non_null(strstr(ask("COMMAND INFO Fetch\r\n"), "*1\r\n*10\r\n$3\r\nget\r\n"));
    assert_non_null(strstr(ask("COMMAND INFO GET\r\n"), "*1\r\n*10\r\n$3\r\ndel\r\n"));
    SAYS("COMMAND INFO set config config|get", "*3\r\n$-1\r\n$-1\r\n$-1\r\n");
    SAYS("COMMAND GETKEYS get a b", "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
    SAYS("COMMAND GETKEYS set a b", "-ERR Invalid command specified\r\n");
    SAYS("COMMAND GETKEYSANDFLAGS put a 1", "*1\r\n*2\r\n$1\r\na\r\n*2\r\n+OW\r\n+update\r\n");
    assert_non_null(strstr(ask("COMMAND DOCS put\r\n"), "*2\r\n$3\r\nset\r\n"));
    SAYS("COMMAND DOCS set", "*0\r\n");
    char want[32];
    snprintf(want, sizeof(want), ":%u\r\n", count - 1);
    assert_string_equal(ask("COMMAND COUNT\r\n"), want);
    SAYS("COMMAND LIST FILTERBY PATTERN fetch", "*0\r\n");
    SAYS("COMMAND LIST FILTERBY PATTERN get", "*1\r\n$3\r\nget\r\n");
    SAYS("COMMAND LIST FILTERBY PATTERN config*", "*0\r\n");
}

/* EXEC encodes the reply each time. */
static void test_kept_command_table_is_current(void **state)
{
    for (unsigned i = 0; i < 4; i++) {
        const char *command = i & 1 ? "COMMAND DOCS\r\n" : "COMMAND\r\n";
        (void)ask(i & 2 ? "HELLO 3\r\nMULTI\r\n" : "HELLO 2\r\nMULTI\r\n");
        (void)ask(command);
        char *encoded = strdup(ask("EXEC\r\n") + strlen("*1\r\n"));
        assert_true(strcmp(ask(command), encoded) == 0);
        assert_true(strcmp(ask(command), encoded) == 0);
        free(encoded);
    }
}

/* Returns true if the command needed the control thread. */
static bool topology_is_requested(const char *command)
{
    unsigned served = control.served;
    test_send(client, command, strlen(command));
    control_run_once();
    assert_string_equal(test_replies(client, NULL), "*0\r\n");
    return control.served > served;
}

static void test_topology_is_kept_while_it_is_current(void **state)
{
    static struct cluster_shared shared;
    struct admin_text *slots = admin_text_new(strdup("*0\r\n"), 4);
    test_node_shared(node)->cluster = &shared;
    slots->current = true;
    control.shared = slots;
    assert_true(topology_is_requested("CLUSTER SLOTS\r\n"));
    control.shared = admin_text_new(strdup("*0\r\n"), 4);
    assert_true(topology_is_requested("CLUSTER SHARDS\r\n"));
    assert_true(topology_is_requested("CLUSTER SHARDS\r\n"));
    (void)ask("HELLO 3\r\n");
    assert_true(topology_is_requested("CLUSTER SLOTS\r\n"));
    (void)ask("HELLO 2\r\n");
    client->stream->stream.tls = true;
    assert_true(topology_is_requested("CLUSTER SLOTS\r\n"));
    client->stream->stream.tls = false;
    assert_false(topology_is_requested("CLUSTER slots\r\n"));
    slots->current = false;
    assert_true(topology_is_requested("CLUSTER SLOTS\r\n"));
    admin_text_put(slots);
    admin_text_put(control.shared);
    test_node_shared(node)->cluster = NULL;
}

/* ---- SLOWLOG ---- */

static void test_slowlog(void **state)
{
    SAYS("SLOWLOG GET", "*0\r\n");
    test_node_config(node, "slowlog-log-slower-than", "0");
    test_node_config(node, "slowlog-max-len", "3");
    SAYS("CLIENT SETNAME me", OK);
    static char text[700];
    int at = snprintf(text, sizeof(text), "DEL 0123456789");
    for (int i = 0; i < 38; i++)
        at += snprintf(text + at, sizeof(text) - (size_t)at, " k%d", i);
    at += snprintf(text + at, sizeof(text) - (size_t)at, " %0200d\r\n", 7);
    test_send(client, text, (size_t)at);
    assert_string_equal(test_replies(client, NULL), ":0\r\n");
    const char *log = ask("SLOWLOG GET 1\r\n");
    assert_int_equal(strncmp(log, "*1\r\n*6\r\n:", 9), 0);
    assert_non_null(strstr(log, "\r\n*32\r\n$3\r\nDEL\r\n$10\r\n0123456789\r\n"));
    assert_non_null(strstr(log, "... (10 more arguments)"));
    assert_non_null(strstr(log, "10.0.0.1:1001\r\n$2\r\nme\r\n"));
    snprintf(text, sizeof(text), "GET %0200d\r\n", 7);
    ask(text);
    assert_non_null(strstr(ask("SLOWLOG GET 2\r\n"), "... (72 more bytes)"));
    SAYS("SLOWLOG LEN", ":3\r\n");
    static const char *const counts[] = {"-2", "x", "1.5", "99999999999999999999"};
    for (unsigned i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
        char command[64];
        snprintf(command, sizeof(command), "SLOWLOG GET %s\r\n", counts[i]);
        assert_string_equal(ask(command), "-ERR count should be greater than or equal to -1\r\n");
    }
    SAYS("SLOWLOG get -1 x", "-ERR unknown subcommand or wrong number of arguments for 'get'. Try "
                             "SLOWLOG HELP.\r\n");
    test_node_config(node, "slowlog-log-slower-than", "-1");
    SAYS("SLOWLOG RESET", OK);
    SAYS("SLOWLOG LEN", ":0\r\n");
    SAYS("SLOWLOG GET -1", "*0\r\n");
}

/* ---- DEBUG ---- */

static void test_debug_is_gated(void **state)
{
    assert_int_equal(strncmp(ask("DEBUG SLEEP 0\r\n"), "-ERR DEBUG command not allowed.", 31), 0);
    test_node_config(node, "enable-debug-command", "local");
    assert_int_equal(strncmp(ask("DEBUG SLEEP 0\r\n"), "-ERR DEBUG command not allowed.", 31), 0);
    test_node_config(node, "enable-debug-command", "yes");
    SAYS("DEBUG SLEEP 0", OK);
    SAYS("DEBUG foo",
         "-ERR unknown subcommand or wrong number of arguments for 'foo'. Try DEBUG HELP.\r\n");
    SAYS("DEBUG SLEEP",
         "-ERR unknown subcommand or wrong number of arguments for 'SLEEP'. Try DEBUG HELP.\r\n");
}

static void test_debug_loadaof_is_the_control_threads_matter(void **state)
{
    test_node_config(node, "enable-debug-command", "yes");
    control.error = "ERR no";
    SAYS("DEBUG LOADAOF", "");
    control_run_once();
    assert_int_equal(control.kind, ADMIN_LOAD_FILE);
    assert_string_equal(test_replies(client, NULL), "-ERR no\r\n");
    SAYS("MULTI\r\nDEBUG LOADAOF\r\nEXEC",
         "+OK\r\n+QUEUED\r\n*1\r\n-ERR DEBUG LOADAOF is not allowed inside MULTI\r\n");
    assert_int_equal(control.served, 1);
}

static void test_debug_sleep_holds_its_client_only(void **state)
{
    struct test_client *other = test_connect(node, 0);
    test_node_config(node, "enable-debug-command", "yes");
    SAYS("DEBUG SLEEP 2", "");
    assert_int_equal(jobs_next_us(test_worker(node, 0)), test_worker(node, 0)->now_us + 2000000);
    SAYS("PING", "");
    TEST_SAYS(other, "PING\r\n", "+PONG\r\n");
    test_node_advance(node, 1999);
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), "");
    test_node_advance(node, 1);
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), "+OK\r\n+PONG\r\n");
    TEST_SAYS(other, "DEBUG SLEEP 100\r\n", "");
    test_stream_reset(other->stream);
    test_node_run(node); /* ends the session, which abandons its job */
    test_node_run(node); /* the job's last turn */
    assert_int_equal(jobs_next_us(test_worker(node, 0)), UINT64_MAX);
}

/* What strtod() reads, as in Redis; what is no time is over at once. A client is held for a day at
 * most. */
static void test_debug_sleep_times(void **state)
{
    static const char *const at_once[] = {"inf",  "-inf",  "nan",    "-1",
                                          "1e19", "1e400", "-1e300", "x"};
    char command[64];
    test_node_config(node, "enable-debug-command", "yes");
    for (unsigned i = 0; i < count_of(at_once); i++) {
        snprintf(command, sizeof(command), "DEBUG SLEEP %s\r\n", at_once[i]);
        assert_string_equal(ask(command), OK);
    }
    SAYS("DEBUG SLEEP \"\"", OK);
    SAYS("DEBUG SLEEP 86400.1", "-ERR value is out of range, the maximum is 86400 seconds\r\n");
    SAYS("DEBUG SLEEP 1e12", "-ERR value is out of range, the maximum is 86400 seconds\r\n");
    SAYS("DEBUG SLEEP 0.5s", "");
    assert_int_equal(jobs_next_us(test_worker(node, 0)), test_worker(node, 0)->now_us + 500000);
}

static void test_debug_populate_and_digest(void **state)
{
    test_node_config(node, "enable-debug-command", "yes");
    SAYS("DEBUG DIGEST", "+0000000000000000000000000000000000000000\r\n");
    SAYS("SET key:3 mine", OK);
    SAYS("DEBUG POPULATE 5000", OK);
    SAYS("DBSIZE", ":5000\r\n");
    SAYS("MGET key:3 key:4999", "*2\r\n$4\r\nmine\r\n$10\r\nvalue:4999\r\n");
    SAYS("DEBUG POPULATE 2 p 3", OK);
    SAYS("GET p:1", "$3\r\nval\r\n");
    SAYS("DEBUG POPULATE x", "-ERR value is out of range, must be positive\r\n");
    SAYS("FLUSHALL", OK);
    /* The digest of these on a redis-server 7.0.15. */
    SAYS("SET a 1", OK);
    SAYS("DEBUG DIGEST", "+943d800368fb9c0e951138f1bc0e313ac769d91f\r\n");
    SAYS("DEBUG DIGEST-VALUE no", "*1\r\n+0000000000000000000000000000000000000000\r\n");
    assert_int_equal(strncmp(ask("DEBUG OBJECT a\r\n"), "+Value at:0x", 12), 0);
    SAYS("DEBUG OBJECT no", "-ERR no such key\r\n");
    SAYS("DEBUG ERROR \"MINE is wrong\"", "-MINE is wrong\r\n");
    SAYS("DEBUG SET-ACTIVE-EXPIRE 0", OK);
    assert_true(test_node_shared(node)->active_expire_off);
}

/* As any command that meets it, though it has found the key itself. To keep a long name takes more
 * stack, so that nothing is left of what its first run had there. */
static void test_debug_object_waits_for_a_claimed_key(void **state)
{
    struct ks *ks = test_worker(node, 0)->ks;
    char command[40000] = "DEBUG OBJECT ";
    size_t len = strlen(command);
    memset(command + len, 'k', sizeof(command) - len - 2);
    struct key key = key_of(slice_from(command + len, sizeof(command) - len - 2));
    struct claim *claim = claim_new(1);
    test_node_config(node, "enable-debug-command", "yes");
    claim_add_key(claim, &key, true);
    assert_true(ks_claim(ks, claim, NULL, NULL));
    memcpy(command + sizeof(command) - 2, "\r\n", 2);
    test_send(client, command, sizeof(command));
    assert_string_equal(test_replies(client, NULL), "");
    assert_true(test_is_waiting(client));
    ks_claim_release(ks, claim);
    claim_free(claim);
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), "-ERR no such key\r\n");
}

/* A line for each row, and which server it was. */
static void test_lolwut(void **state)
{
    SAYS("LOLWUT VERSION x", "-ERR value is not an integer or out of range\r\n");
    SAYS("LOLWUT wide", "-ERR value is not an integer or out of range\r\n");
    TEST_SEND(client, "LOLWUT VERSION 6 1 2\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "\r\n\u2502 \n\u2502 \n\nslotwire "));
    TEST_SEND(client, "LOLWUT 9223372036854775807 9223372036854775807\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "Redis ver. 7.4.7\n\r\n"));
}

/* The number that follows name in the reply to a command. */
static long long figure_of(const char *command, const char *name)
{
    test_send(client, command, strlen(command));
    const char *at = strstr(test_replies(client, NULL), name);
    assert_non_null(at);
    return atoll(at + strlen(name));
}

static void test_cluster_and_backlog_are_reported(void **state)
{
    char *text;
    struct cluster_view *view = cluster_view_alloc(4, 0, 0, &text);
    struct cluster_shared shared = {.view = view, .links_bytes = 123};
    struct test_log *log = test_log_new(node);
    TEST_SAYS(client, "SET k v\r\n", "+OK\r\n");
    assert_int_equal(figure_of("MEMORY STATS\r\n", "replication.backlog\r\n:"),
                     figure_of("INFO memory\r\n", "mem_replication_backlog:"));
    test_log_free(log);
    test_node_shared(node)->cluster = &shared;
    assert_int_equal(figure_of("INFO clients\r\n", "cluster_connections:"), 4);
    assert_int_equal(figure_of("MEMORY STATS\r\n", "cluster.links\r\n:"), 123);
    test_node_shared(node)->cluster = NULL;
    free(view);
}

static void test_supervision_is_reported(void **state)
{
    test_node_config(node, "supervised", "auto");
    unsetenv("NOTIFY_SOCKET");
    TEST_SEND(client, "INFO server\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "process_supervised:no\r\n"));
    setenv("NOTIFY_SOCKET", "/never/opened", 1);
    TEST_SEND(client, "INFO server\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "process_supervised:systemd\r\n"));
    unsetenv("NOTIFY_SOCKET");
}

static void test_latency_percentiles_follow_the_directive(void **state)
{
    int end = 0;
    ask("CLIENT ID\r\n");
    test_node_config(node, "latency-tracking-info-percentiles", "0 99.990 100");
    const char *line = strstr(ask("INFO latencystats\r\n"), "client|id:");
    assert_non_null(line);
    assert_int_equal(sscanf(line, "client|id:p0=%*f,p99.99=%*f,p100=%*f%n", &end), 0);
    assert_int_equal(line[end], '\r');
    test_node_config(node, "latency-tracking-info-percentiles", "");
    assert_non_null(strstr(ask("INFO latencystats\r\n"), "client|id:\r\n"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_config_get, setup, teardown),
        cmocka_unit_test_setup_teardown(test_renamed_commands, setup, teardown),
        cmocka_unit_test_setup_teardown(test_debug_loadaof_is_the_control_threads_matter, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_config_set_waits_for_the_control_thread, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_silenced_answers, setup, teardown),
        cmocka_unit_test_setup_teardown(test_client_ends_while_it_waits, setup, teardown),
        cmocka_unit_test_setup_teardown(test_resetstat, setup, teardown),
        cmocka_unit_test_setup_teardown(test_shutdown, setup, teardown),
        cmocka_unit_test_setup_teardown(test_debug_object_waits_for_a_claimed_key, setup, teardown),
        cmocka_unit_test_setup_teardown(test_shutdown_saves, setup, teardown),
        cmocka_unit_test_setup_teardown(test_info_sections, setup, teardown),
        cmocka_unit_test_setup_teardown(test_info_has_each_field_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_reports_go_in_pieces, setup, teardown),
        cmocka_unit_test_setup_teardown(test_memory_is_that_of_the_process, setup, teardown),
        cmocka_unit_test_setup_teardown(test_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(test_cluster_and_backlog_are_reported, setup, teardown),
        cmocka_unit_test_setup_teardown(test_supervision_is_reported, setup, teardown),
        cmocka_unit_test_setup_teardown(test_small_ones, setup, teardown),
        cmocka_unit_test_setup_teardown(test_lolwut, setup, teardown),
        cmocka_unit_test_setup_teardown(test_command_getkeys, setup, teardown),
        cmocka_unit_test_setup_teardown(test_command_getkeys_of_bitfield, setup, teardown),
        cmocka_unit_test_setup_teardown(test_command_info, setup, teardown),
        cmocka_unit_test_setup_teardown(test_kept_command_table_is_current, setup, teardown),
        cmocka_unit_test_setup_teardown(test_topology_is_kept_while_it_is_current, setup, teardown),
        cmocka_unit_test_setup_teardown(test_slowlog, setup, teardown),
        cmocka_unit_test_setup_teardown(test_debug_is_gated, setup, teardown),
        cmocka_unit_test_setup_teardown(test_debug_sleep_holds_its_client_only, setup, teardown),
        cmocka_unit_test_setup_teardown(test_debug_sleep_times, setup, teardown),
        cmocka_unit_test_setup_teardown(test_debug_populate_and_digest, setup, teardown),
        cmocka_unit_test_setup_teardown(test_latency_percentiles_follow_the_directive, setup,
                                        teardown),
    };
    return cmocka_run_group_tests_name("server", tests, NULL, NULL);
}
