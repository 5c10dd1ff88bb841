/* Which peers the node's contexts accept, and whose sessions they resume. Each handshake runs
 * between a context made from directives and a plain OpenSSL peer, in memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>
#include "session_expiry.h"
#include "log.h"
#include "test_folder.h"
#include "test_tls.h"
#include "tls_context.h"
#include "tls_tickets.h"

#define DAY_S 86400L

static const int versions[] = {TLS1_2_VERSION, TLS1_3_VERSION};
static struct test_folder dir;
static struct config *config;
static struct tls_contexts node, primary;
/* ca signs good, bad and the intermediate CA, which signs below; other_ca signs other. */
static struct test_certificate ca, good, bad, intermediate, below, other_ca, other;

/* OpenSSL's clock, which only the tests advance. It uses both functions since version 3.2. */
static time_t now_s = 1800000000;

time_t time(time_t *result)
{
    if (result)
        *result = now_s;
    return now_s;
}

int gettimeofday(struct timeval *restrict result, void *restrict zone)
{
    *result = (struct timeval){.tv_sec = now_s};
    return 0;
}

static const char *path(const char *name)
{
    return test_path(&dir, name);
}

static void set(const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    assert_true(config_set(config, slice_str(name), &word, 1, true, err));
}

static void reload(void)
{
    char err[CONFIG_ERROR_SIZE];
    tls_contexts_free(&node);
    if (!tls_contexts_make(config, &node, err))
        fail_msg("%s", err);
}

static int set_up(void **state)
{
    test_folder_make(&dir);
    ca = test_ca_new("ca", NULL);
    good = test_certificate_new("good", &ca, -60, DAY_S);
    bad = test_certificate_new("bad", &ca, -60, DAY_S);
    intermediate = test_ca_new("intermediate", &ca);
    below = test_certificate_new("below", &intermediate, -60, DAY_S);
    other_ca = test_ca_new("other ca", NULL);
    other = test_certificate_new("other", &other_ca, -60, DAY_S);
    test_certificate_save(&good, dir.path, "node", NULL);
    FILE *file = fopen(path("ca.pem"), "w");
    assert_non_null(file);
    assert_true(PEM_write_X509(file, ca.x509) && PEM_write_X509(file, intermediate.x509) &&
                PEM_write_X509(file, other_ca.x509));
    assert_int_equal(fclose(file), 0);
    config = config_new();
    set("tls-port", "6380");
    set("tls-cert-file", path("node.crt"));
    set("tls-key-file", path("node.key"));
    set("tls-ca-cert-file", path("ca.pem"));
    reload();
    return 0;
}

static int tear_down(void **state)
{
    struct test_certificate *all[] = {&ca, &good, &bad, &intermediate, &below, &other_ca, &other};
    for (size_t i = 0; i < count_of(all); i++)
        test_certificate_free(all[i]);
    tls_contexts_free(&primary);
    tls_contexts_free(&node);
    config_free(config);
    test_folder_remove(&dir);
    return 0;
}

struct outcome {
    bool accepted, resumed, gets_keys;
    long verify_result;   /* the node's */
    SSL_SESSION *session; /* the peer's */
};

/* session: the peer offers it; may be NULL. */
static struct outcome handshake(SSL_CTX *ctx, const struct test_certificate *certificate,
                                int version, SSL_SESSION *session)
{
    bool peer_serves = ctx == node.client;
    SSL_CTX_set_keylog_callback(ctx, NULL); /* the node's callback needs a tls_stream in the BIO */
    SSL_CTX *peer_ctx = test_context(peer_serves, certificate, NULL, SSL_VERIFY_NONE, version);
    SSL *ours = SSL_new(ctx), *peer = SSL_new(peer_ctx);
    BIO *ends[2];
    assert_true(ours && peer && BIO_new_bio_pair(&ends[0], 0, &ends[1], 0));
    SSL_set_bio(ours, ends[0], ends[0]);
    SSL_set_bio(peer, ends[1], ends[1]);
    SSL_set_accept_state(peer_serves ? peer : ours);
    SSL_set_connect_state(peer_serves ? ours : peer);
    assert_int_equal(SSL_set_session(peer, session), 1);
    struct outcome outcome = {0};
    for (int flight = 0; flight < 5; flight++) {
        char byte;
        (void)SSL_read(peer, &byte, 1); /* the handshake, then tickets */
        outcome.accepted = SSL_do_handshake(ours) == 1;
        if (!outcome.accepted && !SSL_want_read(ours))
            break;
    }
    outcome.resumed = SSL_session_reused(ours);
    struct tls_tickets *tickets = outcome.accepted ? tls_tickets_for_peer(ours) : NULL;
    outcome.gets_keys = tickets != NULL;
    tls_tickets_release(tickets);
    outcome.verify_result = SSL_get_verify_result(ours);
    outcome.session = SSL_get1_session(peer);
    SSL_set_shutdown(ours, SSL_SENT_SHUTDOWN); /* or OpenSSL discards the session */
    SSL_set_shutdown(peer, SSL_SENT_SHUTDOWN);
    SSL_free(ours);
    SSL_free(peer);
    SSL_CTX_free(peer_ctx);
    return outcome;
}

/* As a client, as a node on the cluster bus, and as a primary or node that we connect to. */
static void expect(const struct test_certificate *certificate, long verify_result)
{
    SSL_CTX *const contexts[] = {node.server, node.bus, node.client};
    for (size_t i = 0; i < count_of(contexts) * count_of(versions); i++) {
        struct outcome outcome = handshake(contexts[i / 2], certificate, versions[i % 2], NULL);
        SSL_SESSION_free(outcome.session);
        assert_int_equal(outcome.verify_result, verify_result);
        assert_int_equal(outcome.accepted, verify_result == X509_V_OK);
    }
}

static void test_session_caching_decides_on_resumption(void **state)
{
    for (size_t i = 0; i < 8; i++) {
        bool caching = i & 4;
        set("tls-session-caching", caching ? "yes" : "no");
        reload();
        SSL_CTX *ctx = i & 2 ? node.bus : node.server;
        struct outcome first = handshake(ctx, &good, versions[i % 2], NULL);
        struct outcome second = handshake(ctx, &good, versions[i % 2], first.session);
        assert_true(first.accepted && second.accepted);
        assert_int_equal(SSL_SESSION_has_ticket(first.session), caching);
        assert_int_equal(second.resumed, caching);
        SSL_SESSION_free(first.session);
        SSL_SESSION_free(second.session);
    }
}

static void test_a_crl_revokes_what_it_lists(void **state)
{
    expect(&bad, X509_V_OK);
    test_crl_append(path("ca.pem"), &ca, &bad, DAY_S);
    reload();
    expect(&bad, X509_V_ERR_CERT_REVOKED);
    expect(&good, X509_V_OK);
    expect(&below, X509_V_OK); /* the CAs of these two have no CRL */
    expect(&other, X509_V_OK);
}

static void test_a_revoked_ca_takes_its_certificates_along(void **state)
{
    test_crl_append(path("ca.pem"), &ca, &intermediate, DAY_S);
    reload();
    expect(&below, X509_V_ERR_CERT_REVOKED);
    expect(&good, X509_V_OK);
}

static void test_a_crl_in_the_directory_counts(void **state)
{
    char name[32];
    unsigned long hash = X509_subject_name_hash(ca.x509);
    test_certificate_save(&ca, dir.path, "ca", NULL);
    snprintf(name, sizeof(name), "%08lx.0", hash);
    assert_int_equal(symlink("ca.crt", path(name)), 0);
    set("tls-ca-cert-file", "");
    set("tls-ca-cert-dir", dir.path);
    reload();
    expect(&bad, X509_V_OK);
    snprintf(name, sizeof(name), "%08lx.r0", hash);
    test_crl_append(path(name), &ca, &bad, DAY_S);
    reload();
    expect(&bad, X509_V_ERR_CERT_REVOKED);
    expect(&good, X509_V_OK);
    expect(&other, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY);
}

static void test_an_expired_crl_still_applies(void **state)
{
    test_crl_append(path("ca.pem"), &ca, &bad, -60);
    assert_true(log_open(path("log"), LOG_LEVEL_WARNING));
    reload();
    log_close();
    expect(&bad, X509_V_ERR_CERT_REVOKED);
    expect(&good, X509_V_OK);
    char *text = test_file_read(path("log"));
    assert_non_null(strstr(text, "The CRL of /CN=ca in tls-ca-cert-file has expired"));
    free(text);
}

static void test_a_crl_excuses_no_other_fault(void **state)
{
    struct test_certificate expired = test_certificate_new("expired", &other_ca, -DAY_S, -60);
    struct test_certificate impostor = test_ca_new("ca", NULL);
    test_crl_append(path("ca.pem"), &impostor, NULL, DAY_S);
    reload();
    expect(&expired, X509_V_ERR_CERT_HAS_EXPIRED);
    expect(&good, X509_V_ERR_CRL_SIGNATURE_FAILURE);
    test_certificate_free(&expired);
    test_certificate_free(&impostor);
}

/* Makes primary and node two nodes with the current configuration. */
static void pair_load(void)
{
    set("tls-ticket-peers", "spiffe://lab/node good");
    tls_contexts_free(&primary);
    assert_true(tls_contexts_make(config, &primary, (char[CONFIG_ERROR_SIZE]){0}));
    reload();
}

static bool keys_fetch(void)
{
    char text[TICKET_TEXT_MAX + 1];
    assert_true(tls_tickets_export(primary.tickets, text));
    return tls_tickets_import(node.tickets, slice_str(text)) == NULL;
}

static bool resumes(SSL_CTX *ctx, const SSL_SESSION *session)
{
    SSL_SESSION *copy = SSL_SESSION_dup(session);
    struct outcome outcome = handshake(ctx, &good, SSL_SESSION_get_protocol_version(copy), copy);
    assert_true(outcome.accepted);
    assert_false(outcome.resumed && outcome.gets_keys);
    SSL_SESSION_free(outcome.session);
    SSL_SESSION_free(copy);
    return outcome.resumed;
}

static void clocks_set(uint64_t seconds)
{
    tls_tickets_tick(primary.tickets, 1 + seconds * 1000000);
    tls_tickets_tick(node.tickets, 1 + seconds * 1000000);
}

static void test_shared_keys_rotate_and_expire(void **state)
{
    for (size_t i = 0; i < count_of(versions); i++) {
        SSL_SESSION *of_period[3];
        pair_load();
        assert_true(keys_fetch());
        for (unsigned period = 0; period < 3; period++) {
            clocks_set(period * 300);
            of_period[period] = handshake(primary.server, &good, versions[i], NULL).session;
            assert_int_equal(resumes(node.server, of_period[period]), period < 2);
            clocks_set(period * 300 + 299);
            assert_int_equal(resumes(primary.server, of_period[0]), period < 2);
            assert_int_equal(resumes(node.server, of_period[0]), period < 2);
        }
        assert_true(keys_fetch());
        assert_true(resumes(node.server, of_period[2]));
        assert_false(resumes(node.bus, of_period[2]));
        for (unsigned period = 0; period < 3; period++)
            SSL_SESSION_free(of_period[period]);
    }
}

static bool gets_keys(SSL_CTX *ctx, const struct test_certificate *certificate, int version)
{
    struct outcome outcome = handshake(ctx, certificate, version, NULL);
    assert_true(outcome.accepted);
    SSL_SESSION_free(outcome.session);
    return outcome.gets_keys;
}

static void test_only_named_peers_share_keys(void **state)
{
    struct test_certificate uri_as_cn = test_certificate_new("spiffe://lab/node", &ca, -60, DAY_S);
    assert_false(gets_keys(node.server, &good, 0));
    set("tls-auth-clients", "optional");
    pair_load();
    for (size_t i = 0; i < 4; i++) {
        assert_true(gets_keys(i & 2 ? node.client : node.server, &good, versions[i % 2]));
        assert_false(gets_keys(i & 2 ? node.client : node.server, &bad, versions[i % 2]));
    }
    assert_false(gets_keys(node.server, NULL, 0));
    assert_false(gets_keys(node.server, &uri_as_cn, 0));
    test_certificate_free(&uri_as_cn);
}

static void test_keys_need_equal_trust(void **state)
{
    set("tls-ca-cert-dir", dir.path);
    for (int change = 0; change < 4; change++) {
        pair_load();
        SSL_SESSION *session = handshake(primary.server, &good, 0, NULL).session;
        assert_true(keys_fetch() && resumes(node.server, session));
        if (change < 2)
            test_crl_append(path(change == 0 ? "ca.pem" : "0123abcd.r0"), &ca, &bad, DAY_S);
        else if (change == 2)
            set("tls-auth-clients", "optional");
        else
            set("tls-ticket-peers", "good");
        reload();
        assert_false(keys_fetch() || resumes(node.server, session));
        SSL_SESSION_free(session);
    }
}

static void test_a_damaged_ticket_gets_a_full_handshake(void **state)
{
    for (size_t i = 0; i < 6; i++) {
        const unsigned char *ticket;
        size_t len;
        SSL_SESSION *session = handshake(node.server, &good, versions[i % 2], NULL).session;
        SSL_SESSION_get0_ticket(session, &ticket, &len);
        ((uint8_t *)(uintptr_t)ticket)[i / 2 * (len - 1) / 2] ^= 1; /* name, contents or MAC */
        assert_false(resumes(node.server, session));
        SSL_SESSION_free(session);
    }
}

static void test_a_handshake_outlasts_its_keys(void **state)
{
    tls_tickets_retire(node.tickets);
    for (size_t i = 0; i < count_of(versions); i++) {
        SSL_SESSION *session = handshake(node.server, &good, versions[i], NULL).session;
        assert_true(SSL_SESSION_has_ticket(session));
        assert_false(resumes(node.server, session));
        SSL_SESSION_free(session);
    }
}

/* Resumes a session of "below", always with the newest ticket, until its chain expires. */
static void expect_session_until(SSL_CTX *ctx, int version, time_t expiry_s)
{
    static const time_t left_s[] = {50, 1, 1, 0};
    struct outcome outcome = handshake(ctx, &below, version, NULL);
    for (size_t i = 0; i < count_of(left_s); i++) {
        SSL_SESSION *session = outcome.session;
        now_s = expiry_s - left_s[i];
        SSL_SESSION_set_time_ex(session, now_s); /* the peer ignores the ticket's lifetime */
        outcome = handshake(ctx, &below, version, session);
        SSL_SESSION_free(session);
        assert_int_equal(outcome.resumed, left_s[i] > 0);
        assert_int_equal(outcome.accepted, left_s[i] > 0);
    }
    assert_int_equal(outcome.verify_result, X509_V_ERR_CERT_HAS_EXPIRED);
    SSL_SESSION_free(outcome.session);
}

/* Makes one certificate in the chain of "below" expire after 100 seconds. Depth 0 is the leaf. */
static void chain_shorten(size_t depth)
{
    const struct test_certificate *chain[] = {&below, &intermediate, &ca, &ca};
    FILE *file = fopen(path("ca.pem"), "w");
    assert_non_null(file);
    for (size_t i = 0; i < 3; i++) {
        X509_gmtime_adj(X509_getm_notAfter(chain[i]->x509), i == depth ? 100 : DAY_S);
        assert_true(X509_sign(chain[i]->x509, chain[i + 1]->key, EVP_sha256()));
        assert_true(i == 0 || PEM_write_X509(file, chain[i]->x509));
    }
    assert_int_equal(fclose(file), 0);
}

static void test_a_session_ends_with_any_certificate_of_its_chain(void **state)
{
    for (size_t i = 0; i < 3 * 8; i++) {
        chain_shorten(i / 8);
        reload();
        SSL_CTX *ctx = i & 2 ? node.bus : node.server;
        if (i & 4) /* session IDs, or the stateful tickets of TLS 1.3 */
            SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET);
        expect_session_until(ctx, versions[i % 2], now_s + 100);
    }
}

static void test_a_shared_ticket_carries_its_expiry(void **state)
{
    for (size_t i = 0; i < 4; i++) {
        bool from_older_node = i & 2;
        chain_shorten(1);
        pair_load();
        if (from_older_node)
            SSL_CTX_set_cert_verify_callback(primary.server, NULL, NULL);
        SSL_SESSION *session = handshake(primary.server, &below, versions[i % 2], NULL).session;
        assert_true(keys_fetch());
        assert_int_equal(resumes(node.server, session), !from_older_node);
        now_s += 100;
        SSL_SESSION_set_time_ex(session, now_s);
        assert_false(resumes(node.server, session));
        SSL_SESSION_free(session);
    }
}

static void test_a_session_does_not_survive_revocation(void **state)
{
    struct outcome first[4];
    for (size_t i = 0; i < count_of(first); i++) {
        first[i] = handshake(i & 2 ? node.bus : node.server, &bad, versions[i % 2], NULL);
        assert_true(first[i].accepted && SSL_SESSION_is_resumable(first[i].session));
    }
    test_crl_append(path("ca.pem"), &ca, &bad, DAY_S);
    reload();
    for (size_t i = 0; i < count_of(first); i++) {
        struct outcome second =
            handshake(i & 2 ? node.bus : node.server, &bad, versions[i % 2], first[i].session);
        assert_false(second.accepted || second.resumed);
        assert_int_equal(second.verify_result, X509_V_ERR_CERT_REVOKED);
        SSL_SESSION_free(first[i].session);
        SSL_SESSION_free(second.session);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_session_caching_decides_on_resumption),
        TEST(test_shared_keys_rotate_and_expire),
        TEST(test_only_named_peers_share_keys),
        TEST(test_keys_need_equal_trust),
        TEST(test_a_damaged_ticket_gets_a_full_handshake),
        TEST(test_a_handshake_outlasts_its_keys),
        TEST(test_a_session_ends_with_any_certificate_of_its_chain),
        TEST(test_a_shared_ticket_carries_its_expiry),
        TEST(test_a_crl_revokes_what_it_lists),
        TEST(test_a_revoked_ca_takes_its_certificates_along),
        TEST(test_a_crl_in_the_directory_counts),
        TEST(test_an_expired_crl_still_applies),
        TEST(test_a_crl_excuses_no_other_fault),
        TEST(test_a_session_does_not_survive_revocation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
