#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <openssl/err.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "metrics.h"
#include "test_size.h"
#include "test_tls.h"
#include "tls_helpers.h"
#include "tls_private.h"

static void begin(struct test_tls *t, int version)
{
    test_tls_begin(t, 1, true, test_server_context(SSL_VERIFY_NONE, version),
                   test_client_context(NULL, version));
}

/* Expects the stream to fail, below to close gracefully, and metric to increase by one. */
static void expect_end(struct test_tls *t, enum metric_id metric, uint64_t before)
{
    assert_true(test_tls_until(t, &t->ended));
    assert_true(t->below->closed);
    assert_int_equal(t->why, STREAM_END_ABORTED);
    assert_int_equal(metric_sum(metric), before + 1);
    test_tls_end(t);
}

/* ---- before and during the handshake ---- */

static void test_plain_text_gets_an_error(void **state)
{
    static const char *const texts[] = {"PING\r\n", "*1\r\n$4\r\nPING\r\n",
                                        "GET / HTTP/1.1\r\n\r\n", "\r\n"};
    for (size_t i = 0; i < count_of(texts); i++) {
        struct test_tls t;
        uint64_t before = metric_sum(METRIC_tls_plain_text);
        begin(&t, 0);
        test_stream_push(t.below, texts[i], strlen(texts[i]));
        char *answer = test_stream_take(t.below, NULL);
        assert_string_equal(answer, "-ERR this port is for TLS: redis-cli --tls\r\n");
        free(answer);
        expect_end(&t, METRIC_tls_plain_text, before);
    }
}

static void test_garbage_is_refused(void **state)
{
    /* SSL 2; a wrong record type; an oversized record; an empty ClientHello; a truncated one. */
    static const char *const garbage[] = {
        "\x80\x2e\x01\x03\x01\x00\x15", "\x17\x03\x03\x00\x01x", "\x16\x03\x01\xff\xff",
        "\x16\x03\x01\x00\x04\x01\x00\x00\x00", "\x16\x03\x01\x00\x06\x01\x00\x00\x02\x03\x03"};
    static const size_t lengths[] = {7, 6, 5, 9, 11};
    for (size_t i = 0; i < count_of(garbage); i++) {
        struct test_tls t;
        uint64_t before = metric_sum(METRIC_tls_handshakes_failed);
        begin(&t, 0);
        for (size_t at = 0; at < lengths[i]; at++)
            test_stream_push(t.below, garbage[i] + at, 1);
        expect_end(&t, METRIC_tls_handshakes_failed, before);
    }
}

static void tick_later(struct test_tls *t, uint64_t us)
{
    t->now_us += us;
    tls_tick(t->tls);
    test_tls_step(t);
}

static void test_handshake_times_out(void **state)
{
    for (int answered = 0; answered < 2; answered++) {
        struct test_tls t;
        uint64_t before = metric_sum(METRIC_tls_handshakes_failed);
        begin(&t, 0);
        if (answered) {
            size_t len = 0;
            SSL_do_handshake(t.peer);
            uint8_t hello[4096];
            assert_true(BIO_read_ex(t.peer_out, hello, sizeof(hello), &len));
            test_stream_push(t.below, hello, len);
            while (t.below->stream.out.len == 0) {
                mailbox_run(&t.home, NULL, 1);
                usleep(100);
            }
        }
        t.now_us += TLS_HANDSHAKE_US - 1000;
        tls_tick(t.tls);
        mailbox_run(&t.home, NULL, 10);
        assert_false(t.ended);
        tick_later(&t, 2000);
        expect_end(&t, METRIC_tls_handshakes_failed, before);
    }
}

static _Atomic(bool) helpers_resume;
static _Atomic(unsigned) helpers_held;

static void hold_run(struct mail *mail, void *receiver)
{
    while (!atomic_load(&helpers_resume))
        usleep(100);
    atomic_fetch_sub(&helpers_held, 1);
}

/* Blocks all helper threads except the priority helper. */
static void helpers_hold(void)
{
    static struct mail holds[TLS_HELPERS_MAX];
    atomic_store(&helpers_resume, false);
    atomic_store(&helpers_held, count_of(holds));
    for (size_t i = 0; i < count_of(holds); i++) {
        holds[i].run = hold_run;
        tls_helper_post(&holds[i]);
    }
}

static void helpers_release(void)
{
    atomic_store(&helpers_resume, true);
    while (atomic_load(&helpers_held) > 0)
        usleep(100);
}

/* If a client disconnects after its ClientHello, a step that has not started is skipped, so that it
 * does not delay other clients. */
static void test_abandoned_handshake_is_skipped(void **state)
{
    struct test_tls t;
    SSL_CTX *ours = test_server_context(SSL_VERIFY_NONE, 0);
    uint8_t hello[4096];
    size_t len = 0;
    helpers_hold();
    assert_int_equal(SSL_CTX_up_ref(ours), 1);
    test_tls_begin(&t, 1, true, ours, test_client_context(NULL, 0));
    SSL_do_handshake(t.peer);
    assert_true(BIO_read_ex(t.peer_out, hello, sizeof(hello), &len));
    test_stream_push(t.below, hello, len);
    t.stream->ops->abort(t.stream);
    helpers_release();
    test_tls_end(&t); /* waits for the helpers */
    assert_int_equal(SSL_CTX_sess_accept(ours), 0);
    SSL_CTX_free(ours);
}

/* Thousands of reconnecting clients do not delay the node's own links. */
static void test_node_links_have_priority(void **state)
{
    for (int server = 0; server < 2; server++) {
        struct test_tls t;
        SSL_CTX *servers = test_server_context(SSL_VERIFY_NONE, 0);
        SSL_CTX *clients = test_client_context(NULL, 0);
        helpers_hold();
        test_tls_begin(&t, 1, server, server ? servers : clients, server ? clients : servers);
        if (server)
            tls_prioritize(t.stream);
        assert_true(test_tls_until(&t, &t.peer_ready));
        helpers_release();
        test_tls_end(&t);
    }
}

/* ---- certificates ---- */

static void test_clients_must_be_trusted(void **state)
{
    int must = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    struct test_certificate expired =
        test_certificate_new("old", &test_certificates.authority, -7200, -3600);
    struct test_certificate foreign = test_certificate_new("foreign", NULL, -60, 3600);
    const struct test_certificate *bad[] = {NULL, &expired, &foreign};
    for (size_t i = 0; i < 2 * count_of(bad); i++) {
        struct test_tls t;
        int version = i % 2 ? TLS1_2_VERSION : TLS1_3_VERSION;
        uint64_t before = metric_sum(METRIC_tls_handshakes_failed);
        test_tls_begin(&t, i, true, test_server_context(must, version),
                       test_client_context(bad[i / 2], version));
        assert_true(test_tls_until(&t, &t.peer_failed)); /* it gets an alert */
        expect_end(&t, METRIC_tls_handshakes_failed, before);
    }
    struct test_tls t;
    test_tls_begin(&t, 9, true, test_server_context(must, 0),
                   test_client_context(&test_certificates.client, 0));
    assert_true(test_tls_until(&t, &t.peer_ready));
    test_tls_peer_send(&t, "PING\r\n", 6);
    assert_true(test_tls_until_bytes(&t, &t.got.len, 6));
    test_tls_end(&t);
    test_certificate_free(&expired);
    test_certificate_free(&foreign);
}

static void test_servers_must_be_trusted(void **state)
{
    struct test_certificate foreign = test_certificate_new("foreign", NULL, -60, 3600);
    struct test_tls t;
    uint64_t before = metric_sum(METRIC_tls_handshakes_failed);
    test_tls_begin(&t, 1, false, test_client_context(NULL, 0),
                   test_context(true, &foreign, NULL, SSL_VERIFY_NONE, 0));
    assert_true(test_tls_until(&t, &t.peer_failed));
    assert_false(t.connected);
    expect_end(&t, METRIC_tls_handshakes_failed, before);
    test_certificate_free(&foreign);
}

/* ---- records ---- */

static void test_bad_records_fail_the_stream(void **state)
{
    static const char too_long[] = "\x17\x03\x03\xff\xff and so on",
                      damaged[] = "\x17\x03\x03\x00\x14 not encrypted at all";
    for (int i = 0; i < 4; i++) {
        struct test_tls t;
        uint64_t before = metric_sum(METRIC_tls_records_refused);
        test_tls_begin_open(&t, 1, i % 2 ? TLS1_2_VERSION : TLS1_3_VERSION);
        if (i < 2)
            test_stream_push(t.below, too_long, sizeof(too_long) - 1);
        else
            test_stream_push(t.below, damaged, 25);
        expect_end(&t, METRIC_tls_records_refused, before);
    }
}

/* The peer then sends a fatal alert, which must not be mistaken for close_notify. */
static void test_fatal_alert_is_not_eof(void **state)
{
    static const char damaged[] = "\x17\x03\x03\x00\x14 not encrypted at all";
    for (int i = 0; i < 2; i++) {
        struct test_tls t;
        uint64_t before = metric_sum(METRIC_tls_records_refused);
        test_tls_begin_open(&t, 1, i ? TLS1_2_VERSION : TLS1_3_VERSION);
        assert_int_equal(BIO_write(t.peer_in, damaged, 25), 25);
        assert_true(test_tls_until(&t, &t.peer_failed));
        assert_true(test_tls_until(&t, &t.ended));
        assert_false(t.eof);
        expect_end(&t, METRIC_tls_records_refused, before);
    }
}

static void test_truncated_record_is_rejected(void **state)
{
    uint8_t record[4096];
    size_t len = 0;
    for (size_t keep = 1; keep < 30; keep += 4) {
        struct test_tls t;
        uint64_t before = metric_sum(METRIC_tls_records_refused);
        test_tls_begin_open(&t, 1, 0);
        test_tls_peer_send(&t, "FLUSHALL\r\n", 10);
        assert_true(BIO_read_ex(t.peer_out, record, sizeof(record), &len) && len > 30);
        test_stream_push(t.below, record, keep);
        test_stream_eof(t.below);
        assert_false(t.eof);
        assert_int_equal(t.got.len, 6);
        expect_end(&t, METRIC_tls_records_refused, before);
    }
}

static void test_key_updates_are_bounded(void **state)
{
    struct test_tls t;
    uint64_t before = metric_sum(METRIC_tls_records_refused);
    test_tls_begin_open(&t, 1, TLS1_3_VERSION);
    for (int i = 0; i < 200; i++) {
        assert_int_equal(SSL_key_update(t.peer, SSL_KEY_UPDATE_REQUESTED), 1);
        test_tls_peer_send(&t, "PING\r\n", 6);
        assert_true(test_tls_until_bytes(&t, &t.got.len, 6 * (size_t)(i + 2)));
    }
    test_tls_send(&t, "+PONG\r\n", 7);
    assert_true(test_tls_until_bytes(&t, &t.peer_got.len, 7));
    assert_false(t.ended);
    for (int i = 0; i < TLS_EMPTY_RECORDS_MAX + 1; i++) {
        assert_int_equal(SSL_key_update(t.peer, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
        assert_int_equal(SSL_do_handshake(t.peer), 1);
    }
    expect_end(&t, METRIC_tls_records_refused, before);
}

static void peer_updates_keys(struct test_tls *t)
{
    assert_int_equal(SSL_key_update(t->peer, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
    assert_int_equal(SSL_do_handshake(t->peer), 1);
    while (BIO_ctrl_pending(t->peer_out) > 0 && !t->ended)
        test_tls_step(t);
}

/* With the node's own record layer and with OpenSSL's. A flood still ends the connection. */
static void test_a_subscriber_may_send_only_key_updates(void **state)
{
    static const char *const suites[] = {"TLS_AES_128_GCM_SHA256", "TLS_CHACHA20_POLY1305_SHA256"};
    for (size_t suite = 0; suite < count_of(suites); suite++) {
        struct test_tls t;
        uint64_t before = metric_sum(METRIC_tls_records_refused);
        SSL_CTX *ours = test_server_context(SSL_VERIFY_NONE, TLS1_3_VERSION);
        assert_int_equal(SSL_CTX_set_ciphersuites(ours, suites[suite]), 1);
        test_tls_begin(&t, 1, true, ours, test_client_context(NULL, TLS1_3_VERSION));
        t.tls->key_records = 1; /* each message triggers a key update */
        for (size_t i = 1; i <= 3 * TLS_EMPTY_RECORDS_MAX; i++) {
            assert_false(t.ended);
            test_tls_send(&t, "m", 1);
            assert_true(test_tls_until_bytes(&t, &t.peer_got.len, i));
            peer_updates_keys(&t);
        }
        for (int i = 0; i < 3 * TLS_EMPTY_RECORDS_MAX;
             i++) { /* an idle one that renews keys by a timer */
            t.now_us += 2000000;
            peer_updates_keys(&t);
            assert_false(t.ended);
        }
        assert_int_equal(metric_sum(METRIC_tls_records_refused), before);
        for (int i = 0; i < TLS_EMPTY_RECORDS_MAX; i++)
            peer_updates_keys(&t);
        expect_end(&t, METRIC_tls_records_refused, before);
    }
}

static void kick_takes_all(struct stream *below)
{
    outbuf_clear(&below->out);
}

/* Uses a transport that accepts output immediately, and therefore never calls drained(). */
static void test_drained_replies_do_not_count(void **state)
{
    struct test_tls t;
    test_tls_begin_open(&t, 1, TLS1_3_VERSION);
    struct stream_ops ops = *t.below->stream.ops;
    ops.kick = kick_takes_all;
    t.below->stream.ops = &ops;
    for (int i = 0; i < 2 * TLS_EMPTY_RECORDS_MAX; i++) {
        assert_int_equal(SSL_key_update(t.peer, SSL_KEY_UPDATE_REQUESTED), 1);
        test_tls_peer_send(&t, "PING\r\n", 6);
        assert_true(test_tls_until_bytes(&t, &t.got.len, 6 * (size_t)(i + 2)));
    }
    assert_false(t.ended);
    test_tls_end(&t);
}

static void test_renegotiation_is_refused(void **state)
{
    struct test_tls t;
    uint64_t before = metric_sum(METRIC_tls_handshakes);
    test_tls_begin_open(&t, 1, TLS1_2_VERSION);
    assert_int_equal(SSL_renegotiate(t.peer), 1);
    SSL_do_handshake(t.peer);
    assert_true(test_tls_until(&t, &t.peer_failed));
    assert_int_equal(metric_sum(METRIC_tls_handshakes), before + 1);
    test_tls_end(&t);
}

/* A client may request records as small as 512 bytes (RFC 6066, 4). This must work even if the
 * context enables partial writes. */
static void test_max_fragment_length(void **state)
{
    static uint8_t value[40000];
    for (int i = 0; i < 2; i++) {
        struct test_tls t;
        int version = i ? TLS1_2_VERSION : TLS1_3_VERSION;
        SSL_CTX *ours = test_server_context(SSL_VERIFY_NONE, version),
                *peers = test_client_context(NULL, version);
        SSL_CTX_set_mode(ours, SSL_MODE_ENABLE_PARTIAL_WRITE);
        assert_int_equal(
            SSL_CTX_set_tlsext_max_fragment_length(peers, TLSEXT_max_fragment_length_512), 1);
        test_tls_begin(&t, 1, true, ours, peers);
        assert_true(test_tls_until(&t, &t.peer_ready));
        test_tls_send(&t, value, sizeof(value));
        assert_true(test_tls_until_bytes(&t, &t.peer_got.len, sizeof(value)));
        assert_false(t.ended || t.peer_failed);
        test_tls_end(&t);
    }
}

/* A ticket, which contains the client certificate, may span several records. Output waits until it
 * is complete. */
static void test_fragmented_tickets(void **state)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct test_tls t;
        size_t sent = 0;
        test_tls_begin(&t, seed, false,
                       test_client_context(&test_certificates.client, TLS1_3_VERSION),
                       test_server_context(SSL_VERIFY_PEER, TLS1_3_VERSION));
        t.chunk_max = 100;
        assert_int_equal(SSL_set_max_send_fragment(t.peer, 512), 1);
        assert_true(test_tls_until(&t, &t.connected));
        for (; sent < 6 * 100 && !t.ended; sent += 6) {
            test_tls_send(&t, "PING\r\n", 6);
            test_tls_step(&t);
        }
        assert_true(test_tls_until_bytes(&t, &t.peer_got.len, sent));
        assert_false(t.ended || t.peer_failed);
        test_tls_end(&t);
    }
}

/* OpenSSL's error queue is per thread, and may contain errors from other connections. */
static void test_stale_openssl_errors_are_ignored(void **state)
{
    uint8_t bytes[4096];
    size_t len = 0;
    struct test_tls t;
    test_tls_begin_open(&t, 1, 0);
    SSL_shutdown(t.peer);
    assert_true(BIO_read_ex(t.peer_out, bytes, sizeof(bytes), &len));
    ERR_raise(ERR_LIB_USER, ERR_R_INTERNAL_ERROR);
    test_stream_push(t.below, bytes, len);
    assert_true(test_tls_until(&t, &t.eof));
    test_tls_send(&t, "+PONG\r\n", 7);
    assert_true(test_tls_until_bytes(&t, &t.peer_got.len, 7));
    test_tls_end(&t);
}

/* However the bytes are corrupted in transit, the user receives only a prefix of the data sent. */
static void test_damage_never_passes(void **state)
{
    uint8_t sent[30000];
    unsigned ended = 0, passed = 0;
    for (size_t i = 0; i < sizeof(sent); i++)
        sent[i] = (uint8_t)(i * i >> 3);
    for (uint64_t seed = 1; seed <= test_size(120, 400); seed++) {
        struct test_tls t;
        int version = seed % 2 ? TLS1_2_VERSION : TLS1_3_VERSION;
        test_tls_begin(&t, seed, seed % 4 < 2,
                       seed % 4 < 2 ? test_server_context(SSL_VERIFY_NONE, version)
                                    : test_client_context(NULL, version),
                       seed % 4 < 2 ? test_client_context(NULL, version)
                                    : test_server_context(SSL_VERIFY_NONE, version));
        t.chunk_max = 1 + seed * 7;
        t.damage = seed % 3 == 0 ? 4 : 40;
        for (int i = 0; i < 200 && !t.ended; i++) {
            test_tls_step(&t);
            if (t.peer_ready && !t.peer_failed && i % 20 == 0 && t.got.len == 0)
                test_tls_peer_send(&t, sent, sizeof(sent) / 20 * (size_t)(1 + i / 20));
            while (atomic_load(&t.tls->helped) > 0)
                usleep(20);
        }
        size_t first = t.got.len;
        for (size_t i = 0; i < first && i < sizeof(sent) / 20; i++)
            assert_int_equal(t.got.data[i], sent[i]);
        ended += t.ended;
        passed += t.got.len > 0;
        test_tls_end(&t);
    }
    assert_true(ended > test_size(15, 50));
    assert_true(passed > test_size(15, 50));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_plain_text_gets_an_error),
        cmocka_unit_test(test_garbage_is_refused),
        cmocka_unit_test(test_handshake_times_out),
        cmocka_unit_test(test_abandoned_handshake_is_skipped),
        cmocka_unit_test(test_node_links_have_priority),
        cmocka_unit_test(test_clients_must_be_trusted),
        cmocka_unit_test(test_servers_must_be_trusted),
        cmocka_unit_test(test_bad_records_fail_the_stream),
        cmocka_unit_test(test_fatal_alert_is_not_eof),
        cmocka_unit_test(test_truncated_record_is_rejected),
        cmocka_unit_test(test_key_updates_are_bounded),
        cmocka_unit_test(test_a_subscriber_may_send_only_key_updates),
        cmocka_unit_test(test_drained_replies_do_not_count),
        cmocka_unit_test(test_renegotiation_is_refused),
        cmocka_unit_test(test_max_fragment_length),
        cmocka_unit_test(test_fragmented_tickets),
        cmocka_unit_test(test_stale_openssl_errors_are_ignored),
        cmocka_unit_test(test_damage_never_passes),
    };
    return cmocka_run_group_tests(tests, test_tls_set_up, test_tls_tear_down);
}
