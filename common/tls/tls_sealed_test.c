/* Tests the node's record layer with correctly keyed records of arbitrary content, injected in
 * place of an OpenSSL client's, and tests key updates. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "metrics.h"
#include "test_seal.h"
#include "test_tls.h"
#include "tls_private.h"

#define RECORD_MAX 16384

static uint8_t record[RECORD_MAX + 1 + TEST_SEAL_BYTES];

/* ---- received records ---- */

static int alert; /* the last alert that the peer received */

static void on_info(const SSL *ssl, int where, int value)
{
    if (where == SSL_CB_READ_ALERT)
        alert = value & 0xff;
}

static void begin(struct test_tls *t, struct test_seal *seal)
{
    SSL_CTX *ours = test_server_context(SSL_VERIFY_NONE, TLS1_3_VERSION);
    SSL_CTX *peers = test_client_context(NULL, TLS1_3_VERSION);
    assert_int_equal(SSL_CTX_set_ciphersuites(peers, TEST_SEAL_SUITE), 1);
    SSL_CTX_set_info_callback(peers, on_info);
    test_seal_watch(peers, false, seal);
    test_tls_begin(t, 1, true, ours, peers);
    assert_true(test_tls_until(t, &t->peer_ready));
    while (t->tls->lists[TLS_OPEN].count == 0)
        test_tls_step(t);
    alert = -1;
}

/* Sends one record, in deliveries of chunk bytes. */
static void send_record(struct test_tls *t, struct test_seal *seal, uint8_t type,
                        struct slice content, size_t chunk)
{
    size_t len = content.len + TEST_SEAL_BYTES;
    test_seal(seal, type, content.data, content.len, record);
    for (size_t at = 0; at < len; at += chunk)
        test_stream_push(t->below, record + at, chunk < len - at ? chunk : len - at);
}

#define BYTES(text) slice_from((const uint8_t *)(text), sizeof(text) - 1)
#define UPDATE "\x18\0\0\1"

static void test_invalid_records_get_the_right_alert(void **state)
{
    static uint8_t long_data[RECORD_MAX + 1];
    const struct {
        uint8_t type;
        struct slice content;
        int alert;
    } wrong[] = {
        {0, BYTES(""), TLS_ALERT_UNEXPECTED}, /* only padding */
        {0, BYTES("\0\0\0"), TLS_ALERT_UNEXPECTED},
        {20, BYTES("\1"), TLS_ALERT_UNEXPECTED},
        {22, BYTES(""), TLS_ALERT_UNEXPECTED},
        {22,
         BYTES("\1\0\0\0"
               "hello"),
         TLS_ALERT_UNEXPECTED},
        {22, BYTES(UPDATE "\0" UPDATE "\0"), TLS_ALERT_UNEXPECTED},
        {22, BYTES(UPDATE "\2"), TLS_ALERT_PARAMETER},
        {23, slice_from(long_data, sizeof(long_data)), TLS_ALERT_TOO_LONG},
    };
    for (size_t i = 0; i < count_of(wrong); i++) {
        struct test_tls t;
        struct test_seal seal;
        uint64_t before = metric_sum(METRIC_tls_records_refused);
        begin(&t, &seal);
        send_record(&t, &seal, wrong[i].type, wrong[i].content, sizeof(record));
        assert_true(test_tls_until(&t, &t.peer_failed));
        assert_int_equal(alert, wrong[i].alert);
        assert_int_equal(metric_sum(METRIC_tls_records_refused), before + 1);
        assert_int_equal(t.got.len, 0);
        test_tls_end(&t);
    }
}

/* The longest record, padding, no data at all; each also byte by byte. */
static void test_unusual_records_are_accepted(void **state)
{
    static uint8_t long_data[RECORD_MAX];
    for (size_t chunk = 1; chunk <= sizeof(record); chunk += sizeof(record) - 1) {
        struct test_tls t;
        struct test_seal seal;
        begin(&t, &seal);
        send_record(&t, &seal, 23, slice_from(long_data, sizeof(long_data)), chunk);
        send_record(&t, &seal, 23, BYTES(""), chunk);
        send_record(&t, &seal, 0, BYTES("PING\r\n\x17\0\0\0"), chunk);
        assert_int_equal(t.got.len, RECORD_MAX + 6);
        assert_memory_equal(t.got.data + RECORD_MAX, "PING\r\n", 6);
        send_record(&t, &seal, 21, BYTES("\1\x5a"), chunk); /* user_canceled */
        send_record(&t, &seal, 21, BYTES("\1\0"), chunk);
        assert_true(test_tls_until(&t, &t.eof));
        assert_false(t.ended);
        test_tls_end(&t);
    }
}

/* The peer can leave a record incomplete indefinitely, so held_bytes() must count it. */
static void test_half_a_record_takes_memory(void **state)
{
    struct test_tls t;
    struct test_seal seal;
    begin(&t, &seal);
    outbuf_clear(&t.below->stream.out); /* as if the peer had acknowledged it */
    assert_int_equal(t.stream->ops->held_bytes(t.stream), 0);
    test_seal(&seal, 23, "PING\r\n", 6, record);
    test_stream_push(t.below, record, 10);
    assert_in_range(t.stream->ops->held_bytes(t.stream), RECORD_MAX, 2 * RECORD_MAX);
    test_stream_push(t.below, record + 10, 6 + TEST_SEAL_BYTES - 10);
    assert_int_equal(t.got.len, 6);
    assert_int_equal(t.stream->ops->held_bytes(t.stream), 0);
    test_tls_end(&t);
}

/* RFC 8446, 5.1: a message may be fragmented, but no other record may come in between. */
static void test_a_key_update_may_come_in_two_records(void **state)
{
    for (int interrupted = 0; interrupted < 2; interrupted++) {
        struct test_tls t;
        struct test_seal seal;
        begin(&t, &seal);
        send_record(&t, &seal, 22, BYTES("\x18\0"), sizeof(record));
        if (interrupted) {
            send_record(&t, &seal, 23, BYTES("PING\r\n"), sizeof(record));
            assert_true(test_tls_until(&t, &t.peer_failed));
            assert_int_equal(alert, TLS_ALERT_UNEXPECTED);
            assert_int_equal(t.got.len, 0);
        } else {
            send_record(&t, &seal, 22, BYTES("\0\1\1"), sizeof(record));
            test_seal_next_keys(&seal);
            send_record(&t, &seal, 23, BYTES("PING\r\n"), sizeof(record));
            assert_int_equal(t.got.len, 6);
            test_tls_send(&t, "+PONG\r\n", 7);
            assert_true(test_tls_until_bytes(&t, &t.peer_got.len, 7));
        }
        test_tls_end(&t);
    }
}

/* RFC 8446, 4.6.3: one reply, before the next data, so no output accumulates for a peer that does
 * not read. */
static void test_key_updates_have_one_answer(void **state)
{
    struct test_tls t;
    struct test_seal seal;
    begin(&t, &seal);
    size_t before = t.below->stream.out.len;
    for (int i = 0; i < 1000; i++) {
        send_record(&t, &seal, 22, BYTES(UPDATE "\1"), sizeof(record));
        test_seal_next_keys(&seal);
        send_record(&t, &seal, 23, BYTES("x"), sizeof(record));
    }
    assert_int_equal(t.got.len, 1000);
    assert_int_equal(t.below->stream.out.len, before);
    test_tls_send(&t, "+PONG\r\n", 7);
    tls_flush(t.tls);
    assert_int_equal(t.below->stream.out.len, before + 5 + 7 + 2 * TEST_SEAL_BYTES);
    assert_true(test_tls_until_bytes(&t, &t.peer_got.len, 7));
    test_tls_end(&t);
}

/* ---- keys ---- */

/* Data, a KeyUpdate and more data arrive together with the last handshake message. The handshake
 * state must retain no secrets, however long the user takes to read the data. */
static void test_data_comes_with_the_handshake(void **state)
{
    static const struct tls_secrets none;
    uint8_t bytes[8192];
    size_t len = 0;
    struct test_tls t;
    test_tls_begin(&t, 1, true, test_server_context(SSL_VERIFY_NONE, TLS1_3_VERSION),
                   test_client_context(&test_certificates.client, TLS1_3_VERSION));
    SSL_do_handshake(t.peer);
    assert_true(BIO_read_ex(t.peer_out, bytes, sizeof(bytes), &len));
    test_stream_push(t.below, bytes, len);
    while (t.below->stream.out.len == 0) {
        mailbox_run(&t.home, NULL, 1);
        usleep(100);
    }
    len = t.below->stream.out.len;
    assert_in_range(len, 1, sizeof(bytes));
    outbuf_take(&t.below->stream.out, bytes, len);
    assert_int_equal(BIO_write(t.peer_in, bytes, (int)len), len);
    assert_int_equal(SSL_do_handshake(t.peer), 1);
    test_tls_peer_send(&t, "PING\r\n", 6);
    assert_int_equal(SSL_key_update(t.peer, SSL_KEY_UPDATE_REQUESTED), 1);
    test_tls_peer_send(&t, "PING\r\n", 6);
    assert_true(BIO_read_ex(t.peer_out, bytes, sizeof(bytes), &len));
    t.holds = true;
    test_stream_push(t.below, bytes, len);
    while (t.tls->lists[TLS_OPEN].count == 0)
        test_tls_step(&t);
    assert_non_null(tls_of(t.stream)->handshake);
    assert_memory_equal(&tls_of(t.stream)->handshake->secrets, &none, sizeof(none));
    t.holds = false;
    t.stream->user_ops->readable(t.stream);
    assert_int_equal(t.got.len, 12);
    test_tls_send(&t, "+PONG\r\n", 7);
    assert_true(test_tls_until_bytes(&t, &t.peer_got.len, 7));
    test_tls_end(&t);
}

struct updates {
    unsigned sent, got;
};

static void on_message(int sends, int version, int type, const void *message, size_t len, SSL *ssl,
                       void *arg)
{
    struct updates *updates = arg;
    if (type == SSL3_RT_HANDSHAKE && len == 5 && *(const uint8_t *)message == 24)
        (*(sends ? &updates->sent : &updates->got))++;
}

/* Both directions get new keys, whichever side sends. TLS 1.2 has no key updates. */
static void test_keys_are_renewed_in_time(void **state)
{
    for (int i = 0; i < 2 * 2 * 2; i++) {
        struct test_tls t;
        struct updates updates = {0};
        bool server = i & 1, we_talk = i & 2;
        int version = i & 4 ? TLS1_2_VERSION : TLS1_3_VERSION;
        SSL_CTX *servers = test_server_context(SSL_VERIFY_NONE, version);
        SSL_CTX *clients = test_client_context(NULL, version);
        test_tls_begin(&t, 1, server, server ? servers : clients, server ? clients : servers);
        assert_true(test_tls_until(&t, &t.peer_ready));
        SSL_set_msg_callback(t.peer, on_message);
        SSL_set_msg_callback_arg(t.peer, &updates);
        t.tls->key_records = 100;
        for (size_t n = 1; n <= 1000; n++) {
            if (!we_talk || n % 50 == 0)
                test_tls_peer_send(&t, "x", 1);
            if (we_talk || n % 50 == 0)
                test_tls_send(&t, "y", 1);
            assert_true(test_tls_until_bytes(&t, &t.got.len, we_talk ? n / 50 : n));
            assert_true(test_tls_until_bytes(&t, &t.peer_got.len, we_talk ? n : n / 50));
        }
        assert_in_range(updates.got, version == TLS1_3_VERSION ? 6 : 0,
                        version == TLS1_3_VERSION ? 11 : 0);
        assert_in_range(updates.sent, updates.got - (updates.got > 0), updates.got);
        assert_false(t.ended || t.peer_failed);
        test_tls_end(&t);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_invalid_records_get_the_right_alert),
        cmocka_unit_test(test_unusual_records_are_accepted),
        cmocka_unit_test(test_half_a_record_takes_memory),
        cmocka_unit_test(test_a_key_update_may_come_in_two_records),
        cmocka_unit_test(test_key_updates_have_one_answer),
        cmocka_unit_test(test_data_comes_with_the_handshake),
        cmocka_unit_test(test_keys_are_renewed_in_time),
    };
    return cmocka_run_group_tests(tests, test_tls_set_up, test_tls_tear_down);
}
