/* An allocation that fails anywhere in a connection's life ends that connection and nothing else.
 * Allocations fail only while the node's code runs, not in the peer or the fixture. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "test_tls.h"
#include "tls_private.h"

#define REPLY_BYTES 100000 /* more than a send queue takes from the reserve */

static _Atomic(int) countdown; /* to the allocation that fails; 0: none will */
static _Atomic(bool) openssl_too;
static thread_local bool in_fixture; /* never set on the handshake threads */

static bool fails(void)
{
    return !in_fixture && countdown > 0 && --countdown == 0;
}

#define WRAP(type, name, parameters, arguments)          \
    type __real_##name parameters;                       \
    type __wrap_##name parameters;                       \
    type __wrap_##name parameters                        \
    {                                                    \
        return fails() ? NULL : __real_##name arguments; \
    }
WRAP(void *, malloc, (size_t size), (size))
WRAP(void *, calloc, (size_t count, size_t size), (count, size))
WRAP(void *, realloc, (void *memory, size_t size), (memory, size))
WRAP(char *, strdup, (const char *text), (text))

static void *openssl_malloc(size_t size, const char *file, int line)
{
    return openssl_too && fails() ? NULL : __real_malloc(size);
}

static void *openssl_realloc(void *memory, size_t size, const char *file, int line)
{
    return openssl_too && fails() ? NULL : __real_realloc(memory, size);
}

static void openssl_free(void *memory, const char *file, int line)
{
    free(memory);
}

static const struct stream_user_ops *tls_ops;

static void readable_in_node(struct stream *below)
{
    in_fixture = false;
    tls_ops->readable(below);
    in_fixture = true;
}

/* Returns false if the connection ends before *len reaches bytes. */
static bool run_until(struct test_tls *t, const size_t *len, size_t bytes)
{
    for (unsigned i = 0; i < 200000 && !t->ended; i++) {
        if (len ? *len >= bytes : t->peer_ready && t->tls->lists[TLS_OPEN].count > 0)
            return true;
        in_fixture = false;
        mailbox_run(&t->home, NULL, 100);
        tls_flush(t->tls);
        in_fixture = true;
        test_tls_step(t);
        t->holds = false;
        if (t->stream)
            t->stream->user_ops->readable(t->stream);
        t->holds = true; /* the user's own allocations are not under test */
        usleep(100);
    }
    assert_true(t->ended);
    return false;
}

/* Runs a handshake, a key update, a request and a long reply. Returns false if the connection
 * failed first. */
static bool converse(struct test_tls *t, int version, bool openssl_fails)
{
    static const uint8_t reply[REPLY_BYTES];
    struct stream_user_ops ops = *(tls_ops = t->below->stream.user_ops);
    ops.readable = readable_in_node;
    t->below->stream.user_ops = &ops;
    t->holds = true;
    t->chunk_max = REPLY_BYTES;
    bool done = run_until(t, NULL, 0);
    if (done) {
        openssl_too = openssl_fails;
        t->tls->key_records = 4;
        if (version == TLS1_3_VERSION)
            assert_int_equal(SSL_key_update(t->peer, SSL_KEY_UPDATE_REQUESTED), 1);
        test_tls_peer_send(t, "PING\r\n", 6);
        done = run_until(t, &t->got.len, 6);
    }
    if (done) {
        test_tls_send(t, reply, sizeof(reply));
        done = run_until(t, &t->peer_got.len, sizeof(reply));
        assert_true(t->peer_got.len == 0 || memcmp(t->peer_got.data, reply, t->peer_got.len) == 0);
    }
    openssl_too = false;
    t->below->stream.user_ops = tls_ops;
    return done;
}

/* Fails the first allocation, then the second, and so on, until a run has none left to fail. */
static void fail_each(bool server, int version, bool openssl_fails)
{
    unsigned ended = 0;
    for (int nth = 1, left = 0; left == 0; nth++) {
        struct test_tls t;
        SSL_CTX *servers = test_server_context(SSL_VERIFY_NONE, version);
        SSL_CTX *clients = test_client_context(NULL, version);
        test_tls_begin(&t, 1, server, server ? servers : clients, server ? clients : servers);
        countdown = nth;
        bool done = converse(&t, version, openssl_fails);
        left = atomic_exchange(&countdown, 0);
        assert_true(done || left == 0);
        ended += !done;
        test_tls_end(&t);
    }
    assert_true(ended > 0);
}

static void test_allocations_of_the_node(void **state)
{
    for (int server = 0; server < 2; server++) {
        fail_each(server, TLS1_2_VERSION, false);
        fail_each(server, TLS1_3_VERSION, false);
    }
}

/* The node's record layer asks OpenSSL to derive keys, which allocates. */
static void test_allocations_of_a_key_update(void **state)
{
    fail_each(true, TLS1_3_VERSION, true);
}

static void test_a_stream_without_memory_is_refused(void **state)
{
    struct test_stream *below = test_stream_new("10.0.0.9:4711");
    struct tls *tls = tls_new(&(struct tls_options){0});
    for (int nth = 1; nth <= 3; nth++) {
        SSL_CTX *ctx = test_client_context(NULL, 0);
        countdown = nth;
        in_fixture = false;
        struct stream *stream = tls_connect(tls, &below->stream, ctx, "node.example");
        in_fixture = true;
        assert_null(stream);
        assert_null(below->stream.user);
    }
    tls_free(tls);
    test_stream_free(below);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_allocations_of_the_node),
        cmocka_unit_test(test_allocations_of_a_key_update),
        cmocka_unit_test(test_a_stream_without_memory_is_refused),
    };
    in_fixture = true;
    CHECK(CRYPTO_set_mem_functions(openssl_malloc, openssl_realloc, openssl_free));
    return cmocka_run_group_tests(tests, test_tls_set_up, test_tls_tear_down);
}
