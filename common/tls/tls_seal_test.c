#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include "config.h"
#include "test_tls.h"
#include "tls_private.h"

static void echo(struct test_tls *t, uint8_t *value, size_t len)
{
    size_t before = t->got.len;
    for (size_t i = 0; i < len; i++)
        value[i] = (uint8_t)rng_next(&t->rng);
    test_tls_peer_send(t, value, len);
    assert_true(test_tls_until_bytes(t, &t->got.len, before + len));
    assert_memory_equal(t->got.data + before, value, len);
    before = t->peer_got.len;
    test_tls_send(t, value, len);
    assert_true(test_tls_until_bytes(t, &t->peer_got.len, before + len));
    assert_memory_equal(t->peer_got.data + before, value, len);
}

/* Data round-trips with and without the SSL object, before and after key updates. */
static void test_suites(void **state)
{
    static const struct suite {
        const char *name;
        bool sealed;
    } suites[] = {{"TLS_AES_128_GCM_SHA256", true},
                  {"TLS_AES_256_GCM_SHA384", true},
                  {"TLS_CHACHA20_POLY1305_SHA256", false}};
    static const size_t lengths[] = {1, 15, 16, 17, 15977, 15978, 15979, 16384, 16385, 200000};
    uint8_t *value = malloc(200000);
    assert_non_null(value);
    for (size_t i = 0; i < 2 * count_of(suites); i++) {
        const struct suite *suite = &suites[i / 2];
        struct test_tls t;
        SSL_CTX *ours = test_server_context(SSL_VERIFY_NONE, TLS1_3_VERSION);
        assert_int_equal(SSL_CTX_set_ciphersuites(ours, suite->name), 1);
        assert_int_equal(SSL_CTX_set_num_tickets(ours, i % 2 ? 3 : 0), 1);
        if (i % 2) /* forces a HelloRetryRequest */
            assert_int_equal(SSL_CTX_set1_groups_list(ours, "P-384"), 1);
        test_tls_begin(&t, i, true, ours, test_client_context(NULL, TLS1_3_VERSION));
        assert_true(test_tls_until(&t, &t.peer_ready));
        for (size_t j = 0; j < count_of(lengths); j++) {
            echo(&t, value, lengths[j]);
            assert_int_equal(SSL_key_update(t.peer, SSL_KEY_UPDATE_REQUESTED), 1);
        }
        assert_int_equal(tls_of(t.stream)->ssl == NULL, suite->sealed);
        assert_int_equal(tls_of(t.stream)->seal != NULL, suite->sealed);
        t.stream->ops->close(t.stream);
        t.stream = NULL;
        assert_true(test_tls_until(&t, &t.peer_eof));
        test_tls_end(&t);
    }
    free(value);
}

/* ---- cases that keep the SSL object ---- */

/* Stand-ins for an OpenSSL whose key log does not fit its records. */
static SSL_CTX_keylog_cb_func key_log;
static char held_line[256];

static bool is_own_secret(const char *line)
{
    return strstr(line, "SERVER_TRAFFIC_SECRET_0 ") == line;
}

/* The secret comes in the step that also sends the tickets, so they are not counted. */
static void log_late(const SSL *ssl, const char *line)
{
    if (is_own_secret(line)) {
        snprintf(held_line, sizeof(held_line), "%s", line);
        return;
    }
    if (strstr(line, "CLIENT_TRAFFIC_SECRET_0 ") == line)
        key_log(ssl, held_line);
    key_log(ssl, line);
}

static void log_another_secret(const SSL *ssl, const char *line)
{
    snprintf(held_line, sizeof(held_line), "%s", line);
    char *last = held_line + strlen(held_line) - 1;
    if (is_own_secret(line))
        *last = *last == '0' ? '1' : '0';
    key_log(ssl, held_line);
}

/* Data must flow both ways, whichever record layer the connection has. */
static void expect_sealed(struct test_tls *t, bool sealed)
{
    uint8_t value[100];
    assert_true(test_tls_until(t, &t->peer_ready));
    test_tls_peer_send(t, "x", 1);
    assert_true(test_tls_until_bytes(t, &t->got.len, 1));
    assert_int_equal(tls_of(t->stream)->seal != NULL, sealed);
    assert_int_equal(tls_of(t->stream)->ssl == NULL, sealed);
    echo(t, value, sizeof(value));
}

static void test_the_first_record_number_is_verified(void **state)
{
    static const struct {
        SSL_CTX_keylog_cb_func log;
        size_t tickets;
        bool sealed;
    } cases[] = {{NULL, 0, true},
                 {NULL, 1, true},
                 {NULL, 3, true},
                 {log_late, 0, true},
                 {log_late, 1, false},
                 {log_late, 3, false},
                 {log_another_secret, 1, false}};
    for (size_t i = 0; i < count_of(cases); i++) {
        struct test_tls t;
        SSL_CTX *ours = test_server_context(SSL_VERIFY_NONE, TLS1_3_VERSION);
        assert_int_equal(SSL_CTX_set_num_tickets(ours, cases[i].tickets), 1);
        test_tls_begin(&t, i, true, ours, test_client_context(NULL, TLS1_3_VERSION));
        key_log = SSL_CTX_get_keylog_callback(ours);
        if (cases[i].log)
            SSL_CTX_set_keylog_callback(ours, cases[i].log);
        expect_sealed(&t, cases[i].sealed);
        test_tls_end(&t);
    }
}

static void test_without_fast_paths_the_ssl_object_stays(void **state)
{
    struct config *config = config_new();
    test_tls_config = config;
    for (int fast = 0; fast < 2; fast++) {
        struct test_tls t;
        config->fast_paths = fast;
        test_tls_begin(&t, 1, true, test_server_context(SSL_VERIFY_NONE, TLS1_3_VERSION),
                       test_client_context(NULL, TLS1_3_VERSION));
        config->fast_paths = !fast; /* a connection keeps what it was accepted with */
        expect_sealed(&t, fast);
        test_tls_end(&t);
    }
    test_tls_config = NULL;
    config_free(config);
}

/* Lines with other secrets are ignored. */
static void test_lines_of_the_key_log(void **state)
{
    struct tls_secrets s = {0};
    tls_secrets_take(&s, "CLIENT_TRAFFIC_SECRET_0 00ff 0102");
    assert_int_equal(s.peer_len, 2);
    assert_memory_equal(s.peer, "\1\2", 2);
    tls_secrets_take(&s, "EXPORTER_SECRET 00ff 0304");
    tls_secrets_take(&s, "SERVER_HANDSHAKE_TRAFFIC_SECRET 00ff 0304");
    assert_int_equal(s.peer_len, 2);
    assert_int_equal(s.own_len, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_suites),
        cmocka_unit_test(test_the_first_record_number_is_verified),
        cmocka_unit_test(test_without_fast_paths_the_ssl_object_stays),
        cmocka_unit_test(test_lines_of_the_key_log),
    };
    return cmocka_run_group_tests(tests, test_tls_set_up, test_tls_tear_down);
}
