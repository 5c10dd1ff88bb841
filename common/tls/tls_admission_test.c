/* The order and the bounds of handshakes. A client's "flight" is a record with one byte of an
 * incomplete ClientHello, so a step needs no cryptography, and the handshake stays unfinished. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <unistd.h>
#include "metrics.h"
#include "test_tls.h"
#include "tls_private.h"

enum kind { ORDINARY, PREFERRED, NODE, REFUSED };

static struct {
    struct mailbox home;
    uint64_t now_us;
    struct tls *tls;
    SSL_CTX *ctx;
    struct test_stream *clients[2 * TLS_ANSWERED_MAX];
    unsigned count;
} f;

static void on_ended(struct stream *s, enum stream_end why)
{
}

static void flight_send(struct test_stream *client)
{
    test_stream_push(client, "\x16\x03\x03\x00\x01\x01", 6);
}

/* Returns the last of the new clients. */
static struct test_stream *arrive(enum kind kind, unsigned count)
{
    static const struct stream_user_ops ops = {.ended = on_ended};
    while (count-- > 0) {
        struct test_stream *client = f.clients[f.count++] = test_stream_new("10.0.0.9:4711");
        SSL_CTX_up_ref(f.ctx);
        struct stream *s = tls_accept(f.tls, &client->stream, f.ctx);
        s->user_ops = &ops;
        if (kind == PREFERRED)
            tls_prefer(s);
        if (kind == NODE)
            tls_prioritize(s);
        if (kind == REFUSED) {
            outbuf_append(&s->out, "-ERR\r\n", 6);
            s->ops->close(s);
        }
        flight_send(client);
    }
    return f.clients[f.count - 1];
}

static bool waits(const struct test_stream *client)
{
    assert_false(client->closed || client->aborted);
    return tls_is_waiting(client->stream.user);
}

static uint32_t count_in(enum tls_state state)
{
    return f.tls->lists[state].count;
}

static void one_step_returns(void)
{
    while (mailbox_run(&f.home, NULL, 1) == 0)
        usleep(50);
}

static void settle_after(uint64_t us)
{
    f.now_us += us;
    tls_tick(f.tls);
    while (count_in(TLS_HELPED) + count_in(TLS_FAILED) > 0)
        one_step_returns();
}

static unsigned closed_count(void)
{
    unsigned closed = 0;
    for (unsigned i = 0; i < f.count; i++)
        closed += f.clients[i]->closed;
    return closed;
}

static int set_up(void **state)
{
    f.count = 0;
    f.now_us = 100000000;
    assert_true(mailbox_init(&f.home));
    f.tls = tls_new(&(struct tls_options){.home = &f.home, .now_us = &f.now_us});
    f.ctx = test_server_context(SSL_VERIFY_NONE, 0);
    return 0;
}

static int tear_down(void **state)
{
    for (unsigned i = 0; i < f.count; i++)
        test_stream_reset(f.clients[i]);
    settle_after(0);
    assert_int_equal(f.tls->client_steps, 0);
    tls_free(f.tls);
    for (unsigned i = 0; i < f.count; i++)
        test_stream_free(f.clients[i]);
    SSL_CTX_free(f.ctx);
    mailbox_fini(&f.home);
    return 0;
}

static void test_started_handshakes_come_first(void **state)
{
    uint64_t delayed = metric_sum(METRIC_tls_handshakes_delayed);
    struct test_stream *started = arrive(ORDINARY, 1);
    settle_after(0);
    struct test_stream *next = arrive(ORDINARY, TLS_HELPED_MAX + 1);
    assert_int_equal(metric_sum(METRIC_tls_handshakes_delayed), delayed + 1);
    flight_send(started);
    assert_int_equal(count_in(TLS_HELPED), TLS_HELPED_MAX + 1);
    flight_send(next);
    assert_non_null(next->first); /* input stays queued while it waits */
    one_step_returns();
    assert_true(waits(next));
    one_step_returns();
    assert_false(waits(next));
}

static void test_order_of_admission(void **state)
{
    struct test_stream *order[4];
    arrive(ORDINARY, TLS_HELPED_MAX);
    order[3] = arrive(REFUSED, 1);
    order[1] = arrive(ORDINARY, 1);
    order[2] = arrive(ORDINARY, 1);
    order[0] = arrive(PREFERRED, 1);
    for (size_t i = 0; i < count_of(order); i++) {
        assert_true(waits(order[i]));
        one_step_returns();
        assert_false(waits(order[i]));
    }
    assert_false(waits(arrive(NODE, 1)));
}

static void test_overload_prefers_the_newest_and_starves_none(void **state)
{
    struct test_stream *oldest = arrive(ORDINARY, TLS_HELPED_MAX + 1);
    f.now_us += TLS_OVERLOAD_US;
    for (int turn = 1; turn <= 8; turn++) {
        struct test_stream *newest = arrive(ORDINARY, 1);
        one_step_returns();
        assert_int_equal(waits(newest), turn == 8);
        assert_int_equal(waits(oldest), turn < 8);
    }
}

static void test_clients_that_gave_up_cost_no_step(void **state)
{
    arrive(ORDINARY, TLS_HELPED_MAX);
    test_stream_eof(arrive(ORDINARY, 1));
    test_stream_reset(arrive(ORDINARY, 1));
    settle_after(0);
    assert_int_equal(SSL_CTX_sess_accept(f.ctx), TLS_HELPED_MAX);
}

static void test_refused_clients_are_bounded(void **state)
{
    arrive(REFUSED, TLS_HELPED_MAX + TLS_REFUSED_MAX + 3);
    settle_after(0);
    assert_int_equal(closed_count(), 3);
}

static void test_unfinished_handshakes_are_bounded(void **state)
{
    arrive(ORDINARY, 1);
    settle_after(0);
    struct test_stream *preferred = arrive(PREFERRED, 1);
    arrive(ORDINARY, TLS_STARTED_MAX - 2 + 10);
    settle_after(0);
    assert_int_equal(count_in(TLS_WAITING), 10);
    /* Slow clients keep their handshakes while the oldest one replies. */
    f.now_us += 2 * TLS_STALLED_US;
    flight_send(f.clients[0]);
    settle_after(TLS_STALLED_US - 1);
    assert_int_equal(closed_count(), 0);
    settle_after(1);
    for (unsigned closed = 1; closed < 10; closed++) {
        assert_int_equal(closed_count(), closed);
        settle_after(TLS_STALLED_GAP_US);
    }
    assert_int_equal(closed_count(), 10);
    assert_int_equal(count_in(TLS_WAITING), 0);
    assert_false(preferred->closed);
    assert_false(waits(arrive(PREFERRED, 1)));
    arrive(NODE, TLS_ANSWERED_MAX - TLS_STARTED_MAX + 5);
    settle_after(0);
    assert_int_equal(count_in(TLS_ANSWERED), TLS_ANSWERED_MAX);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_started_handshakes_come_first),
        TEST(test_order_of_admission),
        TEST(test_overload_prefers_the_newest_and_starves_none),
        TEST(test_clients_that_gave_up_cost_no_step),
        TEST(test_refused_clients_are_bounded),
        TEST(test_unfinished_handshakes_are_bounded),
    };
    return cmocka_run_group_tests(tests, test_tls_set_up, test_tls_tear_down);
}
