#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "metrics.h"
#include "test_size.h"
#include "test_tls.h"

/* server: the stream under test is the server. */
static void begin(struct test_tls *t, uint64_t seed, bool server, int version)
{
    SSL_CTX *servers = test_server_context(SSL_VERIFY_NONE, version);
    SSL_CTX *clients = test_client_context(&test_certificates.client, version);
    test_tls_begin(t, seed, server, server ? servers : clients, server ? clients : servers);
}

static uint8_t *random_bytes(uint64_t seed, size_t len)
{
    struct rng rng;
    uint8_t *bytes = malloc(len + 8);
    assert_non_null(bytes);
    rng_seed(&rng, seed);
    for (size_t i = 0; i < len; i += 8) {
        uint64_t word = rng_next(&rng);
        memcpy(bytes + i, &word, 8);
    }
    return bytes;
}

/* Both sides send from the start, in chunks of random size. */
static void talk(uint64_t seed)
{
    static const int versions[] = {0, TLS1_2_VERSION, TLS1_3_VERSION};
    struct test_tls t;
    struct rng rng;
    rng_seed(&rng, seed);
    begin(&t, seed, seed % 2, versions[seed % 3]);
    size_t sizes[] = {1, 100, 3000, 70000, 500000};
    size_t len = 1 + rng_below(&rng, sizes[seed % 5]), sent = 0, peer_sent = 0;
    t.chunk_max = seed % 7 == 0 ? 3 + len / 1000 : 1 + rng_below(&rng, 100000);
    uint8_t *bytes = random_bytes(seed, len);
    while (sent < len || peer_sent < len) {
        size_t more = sent < len ? 1 + rng_below(&rng, len - sent) : 0;
        if (more)
            test_tls_send(&t, bytes + sent, more);
        sent += more;
        assert_true(peer_sent > 0 || test_tls_until(&t, &t.peer_ready));
        more = peer_sent < len ? 1 + rng_below(&rng, len - peer_sent) : 0;
        test_tls_peer_send(&t, bytes + peer_sent, more);
        peer_sent += more;
        for (uint64_t i = rng_below(&rng, 10); i > 0; i--)
            test_tls_step(&t);
    }
    assert_true(test_tls_until_bytes(&t, &t.got.len, len));
    assert_true(test_tls_until_bytes(&t, &t.peer_got.len, len));
    assert_int_equal(t.got.len, len);
    assert_int_equal(t.peer_got.len, len);
    assert_memory_equal(t.got.data, bytes, len);
    assert_memory_equal(t.peer_got.data, bytes, len);
    assert_false(t.eof || t.ended || t.peer_failed);
    assert_int_equal(t.connected, seed % 2 == 0);
    free(bytes);
    test_tls_end(&t);
}

static void test_bytes_arrive_as_they_were(void **state)
{
    for (uint64_t seed = 1; seed <= test_size(12, 60); seed++)
        talk(seed);
}

static void release_nothing(void *arg)
{
    (*(int *)arg)++;
}

/* A value queued by reference is encrypted only as fast as the peer reads it. */
static void test_large_reply_is_encrypted_as_it_leaves(void **state)
{
    struct test_tls t;
    int released = 0;
    size_t len = 20000000;
    uint8_t *bytes = random_bytes(5, len);
    test_tls_begin_open(&t, 5, 0);
    outbuf_append(&t.stream->out, "$20000000\r\n", 11);
    outbuf_append_ref(&t.stream->out, bytes, len, release_nothing, &released);
    outbuf_append(&t.stream->out, "\r\n", 2);
    t.stream->ops->kick(t.stream);
    for (int i = 0; i < 10; i++)
        test_tls_step(&t);
    assert_true(t.stream->out.len > len - 1000000);
    assert_true(test_tls_until_bytes(&t, &t.peer_got.len, len + 13));
    assert_true(t.ahead_max > TLS_AHEAD_BYTES - 1 && t.ahead_max < TLS_AHEAD_BYTES + 17000);
    assert_memory_equal(t.peer_got.data + 11, bytes, len);
    assert_int_equal(released, 1);
    free(bytes);
    test_tls_end(&t);
}

static size_t nothing_unsent(const struct stream *s)
{
    return 0;
}

/* below transmits everything immediately, and the peer acknowledges nothing. */
static void test_a_peer_that_offers_a_huge_window(void **state)
{
    struct test_tls t;
    size_t len = 20000000;
    uint8_t *bytes = random_bytes(6, len);
    test_tls_begin_open(&t, 6, 0);
    struct stream_ops ops = *t.below->stream.ops;
    ops.unsent = nothing_unsent;
    t.below->stream.ops = &ops;
    test_tls_send(&t, bytes, len);
    for (int i = 0; i < 1000; i++)
        tls_flush(t.tls);
    assert_in_range(t.below->stream.out.len, TLS_IN_FLIGHT_BYTES, TLS_IN_FLIGHT_BYTES + 17000);
    assert_true(t.stream->ops->held_bytes(t.stream) >= TLS_IN_FLIGHT_BYTES);
    assert_true(test_tls_until_bytes(&t, &t.peer_got.len, len));
    assert_memory_equal(t.peer_got.data, bytes, len);
    free(bytes);
    test_tls_end(&t);
}

static void send_more(struct stream *s)
{
    outbuf_append(&s->out, ":1\r\n", 4);
    s->ops->kick(s);
}

/* Each record has a fixed cost, so a message to thousands of clients takes several loop
 * iterations. */
static void test_small_records_use_up_the_flush_budget(void **state)
{
    struct test_tls t;
    test_tls_begin_open(&t, 7, 0);
    struct stream_user_ops talker = *t.stream->user_ops;
    const struct stream_user_ops *before = t.stream->user_ops;
    talker.drained = send_more;
    t.stream->user_ops = &talker;
    outbuf_clear(&t.below->stream.out);
    send_more(t.stream);
    tls_flush(t.tls);
    size_t records = t.below->stream.out.len / 26; /* TLS 1.3: 4 bytes plus 22 of overhead */
    assert_in_range(records, 10, 100);
    t.stream->user_ops = before;
    test_tls_end(&t);
}

/* Only one record is decrypted; the remaining unread input stays in below. */
static void test_unread_bytes_wait_below(void **state)
{
    struct test_tls t;
    uint8_t *bytes = random_bytes(6, 200000);
    test_tls_begin_open(&t, 6, 0);
    t.holds = true;
    test_tls_peer_send(&t, bytes, 200000);
    while (BIO_ctrl_pending(t.peer_out) > 0)
        test_tls_step(&t);
    for (int i = 0; i < 1000; i++)
        test_tls_step(&t);
    struct slice chunk = t.stream->ops->peek(t.stream);
    assert_int_equal(chunk.len, 16384);
    assert_non_null(t.below->first);
    t.holds = false;
    t.stream->user_ops->readable(t.stream);
    assert_int_equal(t.got.len, 6 + 200000);
    assert_memory_equal(t.got.data + 6, bytes, 200000);
    free(bytes);
    test_tls_end(&t);
}

/* ---- closing ---- */

static void test_close_sends_data_and_close_notify(void **state)
{
    for (uint64_t seed = 1; seed <= test_size(8, 20); seed++) {
        struct test_tls t;
        size_t len = seed % 4 == 0 ? 0 : seed * seed * 1000;
        uint8_t *bytes = random_bytes(seed, len);
        /* Also during the handshake. */
        if (seed % 3 != 0)
            test_tls_begin_open(&t, seed, seed % 2 ? TLS1_2_VERSION : TLS1_3_VERSION);
        else
            begin(&t, seed, true, 0);
        if (len)
            test_tls_send(&t, bytes, len);
        if (len || seed % 3 != 0) {
            t.stream->ops->close(t.stream);
            t.stream = NULL;
            assert_true(test_tls_until(&t, &t.peer_eof));
        }
        assert_int_equal(t.peer_got.len, len);
        if (len)
            assert_memory_equal(t.peer_got.data, bytes, len);
        assert_false(t.ended);
        free(bytes);
        test_tls_end(&t);
    }
}

static void test_close_notify_is_eof(void **state)
{
    struct test_tls t;
    test_tls_begin_open(&t, 3, 0);
    SSL_shutdown(t.peer);
    assert_true(test_tls_until(&t, &t.eof));
    assert_int_equal(t.got.len, 6);
    /* The peer can still receive. */
    test_tls_send(&t, "+OK\r\n", 5);
    assert_true(test_tls_until_bytes(&t, &t.peer_got.len, 5));
    t.stream->ops->close(t.stream);
    t.stream = NULL;
    for (int i = 0; i < 10; i++)
        test_tls_step(&t);
    assert_true(t.below->closed);
    test_tls_end(&t);
}

/* Many clients close the connection without close_notify. */
static void test_fin_without_close_notify_is_eof(void **state)
{
    struct test_tls t;
    test_tls_begin_open(&t, 4, 0);
    test_stream_eof(t.below);
    assert_true(t.eof);
    assert_false(t.ended);
    test_tls_end(&t);
    assert_true(t.ended);
    assert_int_equal(t.why, STREAM_END_RESET);
}

/* At any step of the handshake, including while a helper owns the stream. */
static void test_it_may_end_at_any_time(void **state)
{
    for (uint64_t seed = 0; seed < test_size(160, 400); seed++) {
        struct test_tls t;
        begin(&t, seed, seed & 1, 0);
        for (uint64_t i = 0; i < seed / 8 % 20; i++)
            test_tls_step(&t);
        if (seed & 2 && t.stream) {
            t.stream->ops->abort(t.stream);
            t.stream = NULL;
            assert_true(t.below->aborted);
        } else if (seed & 4 && t.stream) {
            t.stream->ops->close(t.stream);
            t.stream = NULL;
        }
        test_tls_end(&t);
        assert_int_equal(t.ended, (seed & 6) == 0);
    }
}

static _Atomic(bool) context_is_freed;
static pthread_t freed_by;

static void context_freed(void *parent, void *pointer, CRYPTO_EX_DATA *data, int index, long value,
                          void *arg)
{
    if (!pointer)
        return;
    freed_by = pthread_self();
    context_is_freed = true;
}

/* A stream may hold the last reference to a replaced context with thousands of cached sessions,
 * which must not be freed on the lcore. */
static void test_contexts_are_freed_on_a_helper(void **state)
{
    int index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, context_freed);
    for (int sent = 0; sent < 2; sent++) {
        struct test_tls t;
        SSL_CTX *ours = test_server_context(SSL_VERIFY_NONE, 0);
        SSL_CTX_set_ex_data(ours, index, &t);
        context_is_freed = false;
        test_tls_begin(&t, 1, true, ours, test_client_context(NULL, 0));
        if (sent)
            assert_true(test_tls_until(&t, &t.peer_ready));
        t.stream->ops->abort(t.stream);
        for (int i = 0; i < 100000 && !context_is_freed; i++) {
            test_tls_step(&t);
            usleep(100);
        }
        test_tls_end(&t);
        assert_int_equal(pthread_equal(freed_by, pthread_self()), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bytes_arrive_as_they_were),
        cmocka_unit_test(test_large_reply_is_encrypted_as_it_leaves),
        cmocka_unit_test(test_a_peer_that_offers_a_huge_window),
        cmocka_unit_test(test_small_records_use_up_the_flush_budget),
        cmocka_unit_test(test_unread_bytes_wait_below),
        cmocka_unit_test(test_close_sends_data_and_close_notify),
        cmocka_unit_test(test_close_notify_is_eof),
        cmocka_unit_test(test_fin_without_close_notify_is_eof),
        cmocka_unit_test(test_it_may_end_at_any_time),
        cmocka_unit_test(test_contexts_are_freed_on_a_helper),
    };
    return cmocka_run_group_tests(tests, test_tls_set_up, test_tls_tear_down);
}
