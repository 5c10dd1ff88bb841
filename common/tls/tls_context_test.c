#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <openssl/dh.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "log.h"
#include "test_certificate.h"
#include "test_folder.h"
#include "tls_context.h"

#define DAY_S 86400L

static struct test_folder dir;

static const char *path(const char *name)
{
    return test_path(&dir, name);
}

static void certificate_write(const struct test_certificate *issuer, const char *name,
                              const char *pass, long until_s)
{
    struct test_certificate c = test_certificate_new(name, issuer, -DAY_S, until_s);
    test_certificate_save(&c, dir.path, name, pass);
    test_certificate_free(&c);
}

static int set_up(void **state)
{
    test_folder_make(&dir);
    struct test_certificate authority = test_certificate_new("authority", NULL, -DAY_S, DAY_S);
    test_certificate_save(&authority, dir.path, "ca", NULL);
    certificate_write(&authority, "a", NULL, DAY_S);
    certificate_write(&authority, "b", "open sesame", DAY_S);
    certificate_write(&authority, "old", NULL, -1);
    test_certificate_free(&authority);
    return 0;
}

static int tear_down(void **state)
{
    struct tls_contexts none = {0};
    tls_contexts_publish(&none);
    test_folder_remove(&dir);
    return 0;
}

static void give(struct config *config, const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    if (!config_set(config, slice_str(name), &word, 1, true, err))
        fail_msg("%s %s: %s", name, value, err);
}

/* Returns a valid TLS configuration. */
static struct config *config_make(void)
{
    struct config *config = config_new();
    give(config, "tls-port", "6380");
    give(config, "tls-cert-file", path("a.crt"));
    give(config, "tls-key-file", path("a.key"));
    give(config, "tls-ca-cert-file", path("ca.crt"));
    return config;
}

static struct tls_contexts make(const struct config *config)
{
    char err[CONFIG_ERROR_SIZE];
    struct tls_contexts made;
    if (!tls_contexts_make(config, &made, err))
        fail_msg("%s", err);
    assert_string_equal(err, "");
    return made;
}

/* Applies the name and value pairs in words to a valid configuration, and expects the error want.
 * An "@" in want is replaced by the test directory. */
static void expect_refused(const char *const *words, const char *want)
{
    char err[CONFIG_ERROR_SIZE], whole[2 * CONFIG_ERROR_SIZE];
    struct tls_contexts made;
    struct config *config = config_make();
    for (; *words != NULL; words += 2)
        give(config, words[0], words[1]);
    assert_false(tls_contexts_make(config, &made, err));
    assert_null(made.server);
    assert_null(made.client);
    const char *gap = strchr(want, '@');
    snprintf(whole, sizeof(whole), "%.*s%s%s", (int)(gap ? gap - want : (int)strlen(want)), want,
             gap ? dir.path : "", gap ? gap + 1 : "");
    assert_string_equal(err, whole);
    config_free(config);
}
#define REFUSED(want, ...) expect_refused((const char *const[]){__VA_ARGS__, NULL}, want)

static void test_unused_directives_are_not_validated(void **state)
{
    struct config *config = config_new();
    give(config, "tls-cert-file", "/no/such/file");
    struct tls_contexts made = make(config);
    assert_null(made.server);
    assert_null(made.client);
    config_free(config);
}

static void test_both_sides_follow_the_directives(void **state)
{
    struct config *config = config_make();
    struct tls_contexts made = make(config);
    assert_int_equal(SSL_CTX_get_verify_mode(made.server),
                     SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT);
    assert_int_equal(SSL_CTX_get_verify_mode(made.client), SSL_VERIFY_PEER);
    assert_int_equal(SSL_CTX_get_options(made.server) & SSL_OP_NO_TLSv1_1, SSL_OP_NO_TLSv1_1);
    assert_int_equal(SSL_CTX_get_options(made.server) & SSL_OP_NO_TLSv1_2, 0);
    assert_int_equal(SSL_CTX_sess_get_cache_size(made.server), 20480);
    assert_int_equal(SSL_CTX_get_num_tickets(made.server), 1);
    tls_contexts_free(&made);

    give(config, "tls-auth-clients", "optional");
    give(config, "tls-protocols", "tlsv1.1  TLSv1.3 ");
    give(config, "tls-session-caching", "no");
    give(config, "tls-ciphersuites", "TLS_AES_128_GCM_SHA256");
    give(config, "tls-groups", "X25519:P-256");
    give(config, "tls-client-cert-file", path("b.crt"));
    give(config, "tls-client-key-file", path("b.key"));
    give(config, "tls-client-key-file-pass", "open sesame");
    made = make(config);
    assert_int_equal(SSL_CTX_get_verify_mode(made.server), SSL_VERIFY_PEER);
    assert_int_equal(SSL_CTX_get_verify_mode(made.bus),
                     SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT);
    assert_int_equal(SSL_CTX_get_options(made.client) & SSL_OP_NO_TLSv1_1, 0);
    assert_int_equal(SSL_CTX_get_options(made.client) & SSL_OP_NO_TLSv1_2, SSL_OP_NO_TLSv1_2);
    assert_int_equal(SSL_CTX_get_session_cache_mode(made.server), SSL_SESS_CACHE_OFF);
    assert_int_equal(SSL_CTX_get_num_tickets(made.server), 0);
    assert_int_not_equal(
        X509_cmp(SSL_CTX_get0_certificate(made.server), SSL_CTX_get0_certificate(made.client)), 0);
    tls_contexts_free(&made);

    /* No CA is needed if no peer is verified. */
    give(config, "tls-ca-cert-file", "");
    give(config, "tls-auth-clients", "no");
    made = make(config);
    assert_int_equal(SSL_CTX_get_verify_mode(made.server), SSL_VERIFY_NONE);
    tls_contexts_free(&made);
    config_free(config);
}

static void test_refusals_name_the_cause(void **state)
{
    REFUSED("TLS is enabled, but tls-cert-file is not set", "tls-cert-file", "");
    REFUSED("TLS is enabled, but tls-key-file is not set", "tls-key-file", "");
    REFUSED("tls-ca-cert-file or tls-ca-cert-dir is required to verify peers, unless "
            "tls-auth-clients, tls-cluster and tls-replication are all set to no",
            "tls-ca-cert-file", "");
    REFUSED("tls-ca-cert-file or tls-ca-cert-dir is required to verify peers, unless "
            "tls-auth-clients, tls-cluster and tls-replication are all set to no",
            "tls-ca-cert-file", "", "tls-auth-clients", "no", "tls-cluster", "yes");
    REFUSED("tls-cert-file '@/none': No such file or directory", "tls-cert-file", path("none"));
    REFUSED("tls-cert-file '@' is not a file", "tls-cert-file", dir.path);
    REFUSED("tls-cert-file '@/a.key' contains no certificate in PEM format", "tls-cert-file",
            path("a.key"));
    REFUSED("tls-key-file '@/a.crt' contains no private key in PEM format", "tls-key-file",
            path("a.crt"));
    REFUSED("tls-key-file '@/old.key' does not match the certificate in tls-cert-file",
            "tls-key-file", path("old.key"));
    REFUSED("tls-key-file '@/b.key' is encrypted, and tls-key-file-pass is not set",
            "tls-cert-file", path("b.crt"), "tls-key-file", path("b.key"));
    REFUSED("tls-key-file '@/b.key' is encrypted, and tls-key-file-pass does not decrypt it",
            "tls-cert-file", path("b.crt"), "tls-key-file", path("b.key"), "tls-key-file-pass",
            "open barley");
    REFUSED("tls-client-key-file '@/b.key' is encrypted, and tls-client-key-file-pass does not "
            "decrypt it",
            "tls-client-cert-file", path("b.crt"), "tls-client-key-file", path("b.key"),
            "tls-client-key-file-pass", "open barley");
    REFUSED("tls-ca-cert-file '@/a.key' contains no certificate in PEM format", "tls-ca-cert-file",
            path("a.key"));
    REFUSED("tls-ca-cert-dir '@/ca.crt' is not a directory", "tls-ca-cert-dir", path("ca.crt"));
    REFUSED("tls-dh-params-file '@/a.crt' contains no usable DH parameters in PEM format",
            "tls-dh-params-file", path("a.crt"));
    REFUSED("tls-protocols: 'SSLv3' is not one of TLSv1, TLSv1.1, TLSv1.2 or TLSv1.3",
            "tls-protocols", "TLSv1.3 SSLv3");
    REFUSED("tls-ciphers: OpenSSL supports none of the listed ciphers", "tls-ciphers", "ROT13");
    REFUSED("tls-ciphersuites: the list contains an unsupported cipher suite", "tls-ciphersuites",
            "ROT13");
    REFUSED("tls-groups: the list contains an unsupported group", "tls-groups", "X25519:ROT13");
}

static void dh_params_write(const char *file_path)
{
    EVP_PKEY *params = NULL;
    EVP_PKEY_CTX *maker = EVP_PKEY_CTX_new_from_name(NULL, "DH", NULL);
    assert_int_equal(EVP_PKEY_paramgen_init(maker), 1);
    assert_int_equal(EVP_PKEY_CTX_set_group_name(maker, "ffdhe2048"), 1);
    assert_int_equal(EVP_PKEY_generate(maker, &params), 1);
    BIO *file = BIO_new_file(file_path, "w");
    assert_int_equal(PEM_write_bio_Parameters(file, params), 1);
    BIO_free(file);
    EVP_PKEY_free(params);
    EVP_PKEY_CTX_free(maker);
}

static void test_dh_params_are_read(void **state)
{
    struct config *config = config_make();
    dh_params_write(path("dh.pem"));
    give(config, "tls-dh-params-file", path("dh.pem"));
    struct tls_contexts made = make(config);
    assert_non_null(made.server);
    tls_contexts_free(&made);
    config_free(config);
}

static void test_an_expired_certificate_is_warned_about(void **state)
{
    struct config *config = config_make();
    give(config, "tls-cert-file", path("old.crt"));
    give(config, "tls-key-file", path("old.key"));
    assert_true(log_open(path("log"), LOG_LEVEL_WARNING));
    struct tls_contexts made = make(config);
    log_close();
    char *text = test_file_read(path("log"));
    assert_non_null(strstr(text, "The certificate of tls-cert-file has expired"));
    assert_non_null(made.server);
    free(text);
    tls_contexts_free(&made);
    config_free(config);
}

/* ---- replacement with concurrent readers ---- */

static atomic_bool over;

static void *take(void *arg)
{
    uintptr_t taken = 0;
    while (!atomic_load(&over) || taken == 0) {
        SSL_CTX *ctx = tls_context_server(), *client = tls_context_client();
        CHECK(ctx != NULL && client != NULL);
        SSL *ssl = SSL_new(ctx);
        CHECK(ssl != NULL && SSL_get_certificate(ssl) != NULL);
        SSL_free(ssl);
        SSL_CTX_free(ctx);
        SSL_CTX_free(client);
        taken++;
    }
    return NULL;
}

static void test_replacing_with_concurrent_readers(void **state)
{
    assert_null(tls_context_server());
    assert_null(tls_context_client());
    struct config *config = config_make();
    struct tls_contexts made = make(config);
    tls_contexts_publish(&made);
    assert_null(made.server);
    pthread_t threads[2];
    for (size_t i = 0; i < count_of(threads); i++)
        assert_int_equal(pthread_create(&threads[i], NULL, take, NULL), 0);
    SSL_CTX *first = tls_context_server();
    for (int i = 0; i < 50; i++) {
        made = make(config);
        tls_contexts_publish(&made);
    }
    atomic_store(&over, true);
    for (size_t i = 0; i < count_of(threads); i++)
        pthread_join(threads[i], NULL);
    assert_non_null(SSL_CTX_get0_certificate(first)); /* a reference keeps it alive */
    SSL_CTX_free(first);
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unused_directives_are_not_validated),
        cmocka_unit_test(test_both_sides_follow_the_directives),
        cmocka_unit_test(test_refusals_name_the_cause),
        cmocka_unit_test(test_dh_params_are_read),
        cmocka_unit_test(test_an_expired_certificate_is_warned_about),
        cmocka_unit_test(test_replacing_with_concurrent_readers),
    };
    return cmocka_run_group_tests_name("tls_context", tests, set_up, tear_down);
}
