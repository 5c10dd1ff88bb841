/* Runs a load in simulated time, against servers that answer each command with a fixed reply. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include "load.h"

#define STEP_NS 100000
#define MS 1000000

#define NODE(id, port, rest) \
    id "000000000000000000000000000000000000000 10.0.0.1:" #port "@9 " rest "\n"
#define FIRST_NODE NODE("a", 1, "myself,master - 0 0 1 connected 0-8191")
#define NODES_BEFORE FIRST_NODE NODE("b", 2, "master - 0 0 2 connected 8192-16383")
#define NODES_AFTER FIRST_NODE NODE("c", 3, "master - 0 0 3 connected 8192-16383")

struct fake_stream {
    struct stream stream; /* first */
    unsigned port;        /* 0: unused */
    bool connected;
    struct slice input;
};

static struct {
    struct load load;
    struct fake_stream streams[32];
    const char *nodes;
    const char *reply[4]; /* by port; NULL: the server is silent */
    unsigned gets[4], askings, queries;
} t;
static const struct results *const results = &t.load.results;

static void fake_kick(struct stream *s)
{
}

static struct slice fake_peek(struct stream *s)
{
    return ((struct fake_stream *)s)->input;
}

static void fake_consume(struct stream *s, size_t len)
{
    ((struct fake_stream *)s)->input.data += len;
    ((struct fake_stream *)s)->input.len -= len;
}

static void fake_abort(struct stream *s)
{
    outbuf_clear(&s->out);
    ((struct fake_stream *)s)->port = 0;
}

static struct stream *fake_connect(unsigned lcore, const struct ip_addr *address, uint16_t port)
{
    static const struct stream_ops ops = {
        .kick = fake_kick, .peek = fake_peek, .consume = fake_consume, .abort = fake_abort};
    struct fake_stream *f = t.streams;
    while (f->port != 0)
        assert_true(++f < t.streams + count_of(t.streams));
    *f = (struct fake_stream){.stream.ops = &ops, .port = port};
    return &f->stream;
}

static void fake_serve(struct fake_stream *f)
{
    static char request[1024], reply[1024];
    if (!f->connected)
        f->stream.user_ops->connected(&f->stream);
    f->connected = true;
    request[outbuf_take(&f->stream.out, (uint8_t *)request, sizeof(request) - 1)] = '\0';
    char *end = reply;
    for (const char *at = request; (at = strchr(at, '*')) != NULL; at++) {
        char initial = at[strlen("*2\r\n$3\r\n")];
        t.queries += initial == 'C';
        t.askings += initial == 'A';
        t.gets[f->port] += initial == 'G';
        if (initial == 'C')
            end += sprintf(end, "$%zu\r\n%s\r\n", strlen(t.nodes), t.nodes);
        else
            end = stpcpy(end, initial == 'A' ? "+OK\r\n" : t.reply[f->port]);
    }
    f->input = slice_from(reply, (size_t)(end - reply));
    f->stream.user_ops->readable(&f->stream);
}

static void run_ms(unsigned ms)
{
    for (unsigned step = 0; step < ms * (MS / STEP_NS); step++) {
        load_time_set(&t.load, t.load.now_ns + STEP_NS);
        for (struct fake_stream *f = t.streams; f < t.streams + count_of(t.streams); f++) {
            if (t.reply[f->port] != NULL && (!f->connected || f->stream.out.len > 0))
                fake_serve(f);
        }
        load_poll(&t.load);
    }
}

static void begin_plan(const char *command, double rate, bool cluster, struct cycle_plan cycle)
{
    struct load_plan plan = {.mix = {{{command, 1}}, 1, .keys = 100000},
                             .cycle = cycle,
                             .port = 1,
                             .connections = 8,
                             .pipeline = 2,
                             .timeout_s = 1,
                             .drain_timeout_s = 1,
                             .rate = rate,
                             .cluster = cluster};
    memset(&t, 0, sizeof(t));
    t.nodes = NODES_BEFORE;
    t.reply[1] = t.reply[2] = t.reply[3] = "$1\r\nv\r\n";
    assert_true(ip_addr_parse("10.0.0.1", &plan.server, NULL));
    assert_null(
        load_init(&t.load, &plan, &(struct load_host){.lcores = 1, .connect = fake_connect}));
    run_ms(1);
    assert_int_equal(load_connections(&t.load).ready, cluster ? 16 : 8);
    load_start(&t.load);
}

static void begin_with(const char *command, double rate, bool cluster)
{
    begin_plan(command, rate, cluster, (struct cycle_plan){0});
}

static void begin(double rate, bool cluster)
{
    begin_with("get", rate, cluster);
}

static void end(void)
{
    load_stop(&t.load);
    assert_false(t.load.failed);
    assert_int_equal(results->latency_ns.count, results->replies + results->unanswered);
    assert_int_equal(results->replies, results->hits + results->errors);
    load_disconnect(&t.load);
    load_fini(&t.load);
}

static uint64_t latency_ms(double percent)
{
    return histogram_percentile(&results->latency_ns, percent) / MS;
}

/* The pause covers 5 % of the requests, which wait between 0 and 100 ms. */
static void a_pause_shows_in_the_percentiles_whoever_causes_it(void **state)
{
    for (int own = 0; own < 2; own++) {
        begin(10000, false);
        run_ms(900);
        t.reply[1] = NULL;
        if (own)
            load_time_set(&t.load, t.load.now_ns + 100 * MS);
        else
            run_ms(100);
        t.reply[1] = t.reply[2];
        run_ms(1000);
        end();
        assert_in_range(results->replies, 19400, 20600);
        assert_int_equal(latency_ms(94), 0);
        assert_in_range(latency_ms(97.5), 45, 60);
        assert_in_range(latency_ms(99), 75, 86);
        assert_in_range(latency_ms(99.99), 98, 100);
        assert_in_range(histogram_percentile(&results->late_ns, 99) / MS, own ? 75 : 0,
                        own ? 85 : 0);
    }
}

static void unanswered_requests_count_with_their_ages(void **state)
{
    begin(1e9, false);
    t.reply[1] = NULL;
    run_ms(100);
    end();
    assert_in_range(results->unanswered, 99000000, 101000000);
    assert_in_range(latency_ms(50), 49, 50);
}

static void a_silent_primary_delays_only_its_own_requests(void **state)
{
    begin(4000, true);
    run_ms(300);
    assert_int_equal(t.queries, 1);
    t.reply[2] = NULL;
    run_ms(1000);
    assert_in_range(t.gets[1], 2400, 2800);
    t.nodes = NODES_AFTER;
    run_ms(300);
    end();
    assert_in_range(results->unanswered, 0, 6);
    assert_int_equal(results->lost_connections, 8);
    assert_int_equal(results->retries, 16);
    assert_int_equal(latency_ms(50), 0);
    assert_in_range(latency_ms(100), 1000, 1300);
}

static void redirections_and_temporary_errors_are_not_final(void **state)
{
    static const char *const errors[] = {"-ASK 9000 10.0.0.1:3\r\n",   "-MOVED 9000 :3\r\n",
                                         "-MOVED 9000 10.0.0.1:2\r\n", "-ASK 9000 name:3\r\n",
                                         "-TRYAGAIN later\r\n",        "-MOVED 16384 :3\r\n"};
    for (unsigned i = 0; i < count_of(errors); i++) {
        begin(10000, true);
        t.reply[2] = errors[i];
        run_ms(20);
        t.reply[2] = t.reply[1];
        run_ms(20);
        end();
        assert_in_range(results->unanswered, 0, 10);
        assert_int_equal(t.askings, i == 0 ? t.gets[3] : 0);
        assert_int_equal(t.gets[3] > 0, i < 2);
        assert_int_equal(results->redirects > 0, i < 4);
        assert_true(results->redirects < 600); /* a loop of redirections is paced */
        assert_int_equal(results->retries > 0, i == 4);
        assert_int_equal(results->errors > 0, i == 5);
    }
}

static void servers_that_stay_silent_fail_the_run(void **state)
{
    for (int mode = 0; mode < 4; mode++) {
        begin(mode % 2 * 1000, mode / 2);
        run_ms(10);
        t.reply[1] = t.reply[2] = NULL;
        run_ms(900);
        assert_false(t.load.failed);
        run_ms(400);
        assert_true(t.load.failed);
        load_disconnect(&t.load);
        load_fini(&t.load);
    }
}

/* Stops the load and waits for the last replies. Returns true if the run has succeeded. */
static bool drain(void)
{
    load_stop(&t.load);
    for (unsigned ms = 0; !t.load.failed && !load_drained(&t.load); ms++) {
        assert_true(ms < 2000);
        run_ms(1);
    }
    bool succeeded = !t.load.failed;
    load_disconnect(&t.load);
    load_fini(&t.load);
    return succeeded;
}

static void a_hang_shorter_than_the_timeout_fails_the_run_unless_it_ends(void **state)
{
    for (int mode = 0; mode < 8; mode++) {
        bool recovers = mode / 4;
        begin(mode % 2 * 1000, mode / 2 % 2);
        run_ms(10);
        t.reply[1] = NULL;
        run_ms(200);
        assert_false(t.load.failed);
        t.reply[1] = recovers ? t.reply[2] : NULL;
        assert_int_equal(drain(), recovers);
    }
}

static void a_server_that_dies_before_its_last_replies_fails_the_run(void **state)
{
    begin(0, false);
    run_ms(10);
    load_stop(&t.load);
    client_lose(t.streams[0].stream.user, "reset");
    assert_false(drain());
}

static void only_blocking_commands_may_stay_unanswered(void **state)
{
    static const char *const commands[] = {"BLPOP q 0", " bzpopmin z 0",
                                           "XREAD BLOCK 0 STREAMS s $", "XREAD STREAMS s 0",
                                           "GET blpop"};
    for (unsigned i = 0; i < count_of(commands); i++) {
        begin_with(commands[i], 0, false);
        t.reply[1] = NULL;
        run_ms(1500);
        assert_int_equal(drain(), i < 3);
    }
}

static void a_cluster_that_has_died_fails_the_run(void **state)
{
    begin(0, true);
    run_ms(10);
    t.reply[1] = t.reply[2] = NULL;
    for (struct fake_stream *f = t.streams; f < t.streams + count_of(t.streams); f++) {
        if (f->port != 0)
            client_lose(f->stream.user, "reset");
    }
    run_ms(200);
    assert_false(t.load.failed);
    load_stop(&t.load);
    assert_true(t.load.failed);
    load_disconnect(&t.load);
    load_fini(&t.load);
}

static void each_connection_sends_its_count_of_templates_even_if_it_is_late(void **state)
{
    begin_plan("ping", 0, false,
               (struct cycle_plan){{{"GET __key__", .repeat = 1}}, 1, .requests = 5});
    t.streams[7].port = 2;
    t.reply[2] = NULL;
    run_ms(10);
    assert_int_equal(t.gets[1], 7 * 5);
    assert_false(load_filled(&t.load));
    t.reply[2] = t.reply[1];
    run_ms(10);
    assert_int_equal(t.gets[2], 5);
    assert_true(load_filled(&t.load));
    assert_int_equal(load_deadline_ns(&t.load), t.load.now_ns);
    end();
}

static void finishing_counts_the_requests_in_flight_and_sends_no_more(void **state)
{
    for (unsigned steps = 0; steps < 2; steps++) {
        begin_plan("get", 0, false,
                   (struct cycle_plan){{{"GET k", .repeat = 1}}, .step_count = steps});
        run_ms(10);
        uint64_t before = results->replies;
        load_finish(&t.load);
        assert_false(load_filled(&t.load));
        run_ms(10);
        assert_true(load_filled(&t.load));
        assert_int_equal(results->replies, before + 8 * 2);
        end();
        assert_int_equal(results->unanswered, 0);
    }
}

static void finishing_does_not_wait_forever_for_a_blocking_command(void **state)
{
    begin_plan("get", 0, false, (struct cycle_plan){{{"BLPOP q 0", .repeat = 1}}, .step_count = 1});
    t.reply[1] = NULL;
    run_ms(1500);
    assert_false(t.load.failed);
    load_finish(&t.load);
    run_ms(1500);
    assert_false(drain());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pause_shows_in_the_percentiles_whoever_causes_it),
        cmocka_unit_test(unanswered_requests_count_with_their_ages),
        cmocka_unit_test(a_silent_primary_delays_only_its_own_requests),
        cmocka_unit_test(redirections_and_temporary_errors_are_not_final),
        cmocka_unit_test(servers_that_stay_silent_fail_the_run),
        cmocka_unit_test(a_hang_shorter_than_the_timeout_fails_the_run_unless_it_ends),
        cmocka_unit_test(a_server_that_dies_before_its_last_replies_fails_the_run),
        cmocka_unit_test(only_blocking_commands_may_stay_unanswered),
        cmocka_unit_test(a_cluster_that_has_died_fails_the_run),
        cmocka_unit_test(each_connection_sends_its_count_of_templates_even_if_it_is_late),
        cmocka_unit_test(finishing_counts_the_requests_in_flight_and_sends_no_more),
        cmocka_unit_test(finishing_does_not_wait_forever_for_a_blocking_command),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
