/* The cluster secret on the bus port, against plain OpenSSL peers. */
#include "bus_auth.h"
#include <string.h>
#include "bus_bench.h"
#include "metrics.h"
#include "test_psk.h"
#include "test_tls.h"

#define OLD "0123456789abcdef0123456789abcdef"
#define NEW "fedcba9876543210fedcba9876543210"

static struct config config = {.cluster_secret_file = "secret"};
static struct bus_auth *auth;
static struct tls *tls;
static struct secret secret;

static int set_up(void **state)
{
    bench_set_up(state);
    bench.worker.config = &config;
    tls = tls_new(&(struct tls_options){.home = &bench.lcore, .now_us = &bench.worker.now_us});
    bench.worker.tls = tls;
    auth = bus_auth_new(&bench.worker, bench.links);
    secret = test_psk_publish(OLD);
    return 0;
}

static int tear_down(void **state)
{
    bus_auth_free(auth);
    bus_links_end(bench.links);
    test_psk_settle(tls);
    bench_run_mail();
    tls_free(tls);
    return bench_tear_down(state);
}

static struct test_stream *accept_one(void)
{
    struct test_stream *t = bench_stream_add("10.0.0.2:4711");
    assert_true(bus_auth_accept(auth, &t->stream));
    return t;
}

/* Shakes hands and sends a message. Returns true if the control thread has received it. */
static bool speak(struct test_stream *t, enum secret_use use, struct secret with,
                  struct outbuf *sent)
{
    uint8_t identity[25] = {(uint8_t)use};
    unsigned before = bench.frame_count;
    struct slice message = bench_publish_of(5);
    bus_store64(identity + 1, with.id);
    SSL *peer = test_psk_client(slice_from(identity, sizeof(identity)), with.key);
    test_psk_exchange(tls, t, peer, sent);
    (void)SSL_write(peer, message.data, (int)message.len);
    test_psk_exchange(tls, t, peer, sent);
    bench_run();
    SSL_free(peer);
    free((void *)message.data);
    return bench.frame_count > before;
}

static void secrets_change(const char *text)
{
    (void)test_psk_publish(text);
    config.version++;
    bus_auth_tick(auth);
}

static void test_file_format(void **state)
{
    static const char *const invalid[] = {
        "", " \n", OLD + 1, OLD " #", OLD "\x80", "NONE\n", "none\nnone\nnone\nnone\n" OLD};
    struct secret_list list;
    for (size_t i = 0; i < count_of(invalid); i++)
        assert_non_null(secret_list_parse(slice_str(invalid[i]), &list));
    assert_null(secret_list_parse(slice_str("\xef\xbb\xbf\nnone\r\n\t" OLD " \r\n" NEW), &list));
    assert_int_equal(list.count, 3);
    assert_int_equal(list.secrets[0].id, SECRET_NONE);
    /* Computed with Python's hmac. Other values would split a cluster of mixed versions. */
    assert_int_equal(list.secrets[1].id, 0x10e6c1681473ec37);
    assert_int_equal(bus_load64(list.secrets[1].key), 0xd113326feec4a03);
}

static void test_only_the_key_admits(void **state)
{
    uint64_t failures = metric_sum(METRIC_bus_auth_failures);
    struct test_stream *plain = accept_one(), *certified = accept_one();
    bench_push(plain, BUS_MEET, 1);
    assert_true(plain->aborted && plain->stream.out.len == 0);
    SSL *peer = test_psk_peer(test_client_context(&test_certificates.client, 0), false);
    test_psk_exchange(tls, certified, peer, NULL);
    SSL_free(peer);
    assert_true(certified->closed);
    assert_false(speak(accept_one(), SECRET_FOR_BUS, (struct secret){.id = secret.id}, NULL));
    assert_false(speak(accept_one(), SECRET_FOR_REPLICATION, secret, NULL));
    secrets_change(OLD "\nnone");
    assert_false(speak(accept_one(), SECRET_FOR_BUS, (struct secret){0}, NULL));
    assert_int_equal(bench.connected, 0);
    assert_int_equal(metric_sum(METRIC_bus_auth_failures), failures + 5);
    assert_true(speak(accept_one(), SECRET_FOR_BUS, secret, NULL));
}

static void test_replay(void **state)
{
    struct outbuf sent = {0};
    uint8_t bytes[8192];
    struct test_stream *link = accept_one(), *copy = accept_one();
    assert_true(speak(link, SECRET_FOR_BUS, secret, &sent));
    size_t len = sent.len, last = 0;
    outbuf_take(&sent, bytes, len);
    outbuf_clear(&sent);
    for (size_t at = 0; at < len; at += 5u + bus_load16(bytes + at + 3))
        last = at;
    test_stream_push(copy, bytes, len);
    test_stream_push(link, bytes + last, len - last);
    test_psk_settle(tls);
    bench_run();
    assert_true(copy->closed && link->closed);
    assert_int_equal(bench.frame_count, 1);
}

static void on_connected(struct stream *s)
{
    fail_msg("a peer without the secret was accepted");
}

static void on_ended(struct stream *s, enum stream_end why)
{
    assert_int_equal(why, STREAM_END_ABORTED);
}

static void test_reflection_and_a_server_with_a_certificate(void **state)
{
    static const struct stream_user_ops ops = {.connected = on_connected, .ended = on_ended};
    struct test_stream *out = bench_stream_add("10.0.0.3:16379"), *in = accept_one();
    size_t len;
    cluster_secret_connect(tls, &out->stream, SECRET_FOR_BUS, secret.id)->user_ops = &ops;
    out->stream.user_ops->connected(&out->stream);
    test_psk_settle(tls);
    char *hello = test_stream_take(out, &len);
    test_stream_push(in, hello, len);
    test_psk_settle(tls);
    assert_true(in->closed);
    SSL *peer = test_psk_peer(test_server_context(SSL_VERIFY_NONE, 0), true);
    BIO_write(SSL_get_rbio(peer), hello, (int)len);
    test_psk_exchange(tls, out, peer, NULL);
    assert_true(out->closed);
    SSL_free(peer);
    free(hello);
}

static void test_a_flood_displaces_only_itself(void **state)
{
    struct test_stream *member = accept_one(), *slow = accept_one(), *flood[3 * BUS_AUTH_MAX];
    unsigned waiting = 0;
    assert_true(speak(member, SECRET_FOR_BUS, secret, NULL));
    for (unsigned i = 0; i < count_of(flood); i++) {
        char name[32];
        snprintf(name, sizeof(name), "10.0.1.%u:%u", i % 100, 1024 + i);
        flood[i] = test_stream_new(name);
        assert_true(bus_auth_accept(auth, &flood[i]->stream));
    }
    for (unsigned i = 0; i < count_of(flood); i++)
        waiting += !flood[i]->aborted;
    assert_int_equal(waiting, BUS_AUTH_MAX - 1);
    assert_true(speak(slow, SECRET_FOR_BUS, secret, NULL));
    bench.worker.now_us += BUS_AUTH_US;
    bus_auth_tick(auth);
    for (unsigned i = 0; i < count_of(flood); i++) {
        assert_true(flood[i]->aborted);
        test_stream_free(flood[i]);
    }
    bench_run();
    assert_int_equal(bench.connected, 2);
    assert_int_equal(bench.gone, 0);
}

static void test_a_removed_secret_ends_its_links(void **state)
{
    struct test_stream *old = accept_one(), *plain = accept_one();
    secrets_change(NEW "\n" OLD "\nnone");
    assert_true(speak(old, SECRET_FOR_BUS, secret, NULL));
    bench_push(plain, BUS_PING, 1);
    bench_run();
    bench_expect_pongs(plain, 1);
    secrets_change(NEW "\n" OLD);
    assert_true(plain->closed && !old->closed);
    secrets_change(NEW);
    assert_true(old->closed);
    assert_false(speak(accept_one(), SECRET_FOR_BUS, secret, NULL));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_file_format),
        TEST(test_only_the_key_admits),
        TEST(test_replay),
        TEST(test_reflection_and_a_server_with_a_certificate),
        TEST(test_a_flood_displaces_only_itself),
        TEST(test_a_removed_secret_ends_its_links),
    };
    return cmocka_run_group_tests(tests, test_tls_set_up, test_tls_tear_down);
}
