#include "tls_tickets.h"
#include <openssl/core_names.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include "key_decoding.h"
#include "session_expiry.h"
#include "tls_names.h"

#define DEFAULT_LIFETIME_S 7200 /* OpenSSL's, for a timeout of 0 */

struct tls_tickets {
    pthread_mutex_t lock;
    uint32_t references;
    bool retired;
    struct ticket_keys keys;
    struct key_decoding decoding;
    uint64_t ticked_us; /* 0: never; only the ticking thread uses it */
    char peers[];       /* tls-ticket-peers; immutable */
};

/* ---- references ---- */

/* The index in a context's ex_data. It is set before the first context is published. */
static _Atomic(int) context_index = -1;

static struct tls_tickets *tickets_of(const SSL *ssl)
{
    int index = atomic_load_explicit(&context_index, memory_order_relaxed);
    return index < 0 ? NULL : SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), index);
}

static struct tls_tickets *share(struct tls_tickets *t)
{
    pthread_mutex_lock(&t->lock);
    t->references++;
    pthread_mutex_unlock(&t->lock);
    return t;
}

void tls_tickets_release(struct tls_tickets *t)
{
    if (t == NULL)
        return;
    pthread_mutex_lock(&t->lock);
    bool last = --t->references == 0;
    pthread_mutex_unlock(&t->lock);
    if (!last)
        return;
    key_decoding_fini(&t->decoding);
    pthread_mutex_destroy(&t->lock);
    OPENSSL_cleanse(&t->keys, sizeof(t->keys));
    free(t);
}

static void on_context_freed(void *ctx, void *tickets, CRYPTO_EX_DATA *data, int index, long number,
                             void *arg)
{
    tls_tickets_release(tickets);
}

static bool context_refer(SSL_CTX *ctx, struct tls_tickets *t)
{
    int index = atomic_load_explicit(&context_index, memory_order_relaxed);
    if (index < 0) {
        index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, on_context_freed);
        atomic_store_explicit(&context_index, index, memory_order_relaxed);
    }
    if (index < 0 || SSL_CTX_set_ex_data(ctx, index, t) != 1)
        return false;
    (void)share(t);
    return true;
}

/* ---- OpenSSL's callbacks, on a helper thread ---- */

/* Copies the named key, or the current one if name is NULL. Returns its index, or -1. */
static int secret_copy(struct tls_tickets *t, const uint8_t *name, struct ticket_secret *secret)
{
    pthread_mutex_lock(&t->lock);
    int at = ticket_keys_find(&t->keys, name ? name : t->keys.keys[TICKET_CURRENT].secret.name);
    if (at >= 0)
        *secret = t->keys.keys[at].secret;
    pthread_mutex_unlock(&t->lock);
    return at;
}

/* OpenSSL parses a new ticket between this callback and on_ticket_key(), and a received one between
 * that and on_ticket_read(). Only a fatal error omits the second callback. */
static int on_ticket_write(SSL *ssl, void *arg)
{
    session_expiry_apply(SSL_get0_session(ssl));
    /* openssl.cnf can select stateful tickets, which have no key. */
    if (!(SSL_get_options(ssl) & SSL_OP_NO_TICKET))
        key_decoding_suspend(&tickets_of(ssl)->decoding);
    return 1;
}

/* Uses the algorithms of OpenSSL's own tickets: AES-256-CBC and HMAC-SHA-256. */
static int on_ticket_key(SSL *ssl, unsigned char *name, unsigned char *iv, EVP_CIPHER_CTX *cipher,
                         EVP_MAC_CTX *mac, int encrypts)
{
    enum { FAILED = -1, UNKNOWN, USE, USE_AND_RENEW };
    struct ticket_secret secret;
    char digest[] = "SHA256";
    key_decoding_resume();
    int at = secret_copy(tickets_of(ssl), encrypts ? NULL : name, &secret);
    if (at < 0 && !encrypts)
        return UNKNOWN;
    /* A handshake can outlast its keys. Without a key, OpenSSL 3.0 sends an empty ticket, which
     * TLS 1.3 forbids, so the client gets one that no node can decrypt. */
    if (at < 0 && RAND_bytes((uint8_t *)&secret, sizeof(secret)) != 1)
        return FAILED;
    const OSSL_PARAM params[] = {
        OSSL_PARAM_octet_string(OSSL_MAC_PARAM_KEY, secret.mac_key, sizeof(secret.mac_key)),
        OSSL_PARAM_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, sizeof(digest) - 1), OSSL_PARAM_END};
    if (encrypts)
        memcpy(name, secret.name, sizeof(secret.name));
    bool ready =
        (!encrypts || RAND_bytes(iv, EVP_MAX_IV_LENGTH) == 1) &&
        EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), NULL, secret.cipher_key, iv, encrypts) == 1 &&
        EVP_MAC_CTX_set_params(mac, params) == 1;
    OPENSSL_cleanse(&secret, sizeof(secret));
    if (!ready)
        return FAILED;
    if (!encrypts)
        key_decoding_suspend(&tickets_of(ssl)->decoding);
    /* Many TLS 1.3 clients use a ticket only once. */
    bool renews = !encrypts && (at != TICKET_CURRENT || SSL_version(ssl) >= TLS1_3_VERSION);
    return renews ? USE_AND_RENEW : USE;
}

static SSL_TICKET_RETURN on_ticket_read(SSL *ssl, SSL_SESSION *session, const unsigned char *name,
                                        size_t name_len, SSL_TICKET_STATUS status, void *arg)
{
    key_decoding_resume();
    if (status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW)
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    if (session_expiry_is_unknown(session))
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

/* ---- rotation ---- */

/* Returns false if a key is due, but there are no random bytes. */
static bool time_pass(struct tls_tickets *t, uint64_t seconds)
{
    struct ticket_secret fresh;
    bool random = true;
    pthread_mutex_lock(&t->lock);
    ticket_keys_age(&t->keys, seconds);
    while (random && !t->retired && ticket_keys_are_due(&t->keys)) {
        pthread_mutex_unlock(&t->lock);
        random = RAND_priv_bytes((uint8_t *)&fresh, sizeof(fresh)) == 1;
        pthread_mutex_lock(&t->lock);
        if (random && !t->retired)
            ticket_keys_rotate(&t->keys, &fresh);
    }
    pthread_mutex_unlock(&t->lock);
    OPENSSL_cleanse(&fresh, sizeof(fresh));
    return random;
}

void tls_tickets_tick(struct tls_tickets *t, uint64_t now_us)
{
    uint64_t seconds = t->ticked_us != 0 ? now_us / 1000000 - t->ticked_us / 1000000 : 0;
    t->ticked_us = now_us;
    if (seconds > 0)
        (void)time_pass(t, seconds); /* a later tick tries again */
}

static uint32_t period_of(int64_t lifetime_s)
{
    if (lifetime_s < TLS_TICKET_PERIOD_MIN_S)
        return lifetime_s == 0 ? DEFAULT_LIFETIME_S : TLS_TICKET_PERIOD_MIN_S;
    return lifetime_s < TLS_TICKET_PERIOD_MAX_S ? (uint32_t)lifetime_s : TLS_TICKET_PERIOD_MAX_S;
}

struct tls_tickets *tls_tickets_attach(SSL_CTX *server, SSL_CTX *client,
                                       const struct config *config,
                                       const uint8_t trust[TICKET_TRUST_BYTES])
{
    size_t peers_size = strlen(config->tls_ticket_peers) + 1;
    struct tls_tickets *t = calloc(1, sizeof(*t) + peers_size);
    if (t == NULL)
        return NULL;
    pthread_mutex_init(&t->lock, NULL);
    key_decoding_init(&t->decoding);
    t->references = 1;
    t->keys.period_s = period_of(config->tls_session_cache_timeout_s);
    memcpy(t->keys.trust, trust, sizeof(t->keys.trust));
    memcpy(t->peers, config->tls_ticket_peers, peers_size);
    bool attached =
        time_pass(t, 0) && context_refer(server, t) && context_refer(client, t) &&
        SSL_CTX_set_tlsext_ticket_key_evp_cb(server, on_ticket_key) == 1 &&
        SSL_CTX_set_session_ticket_cb(server, on_ticket_write, on_ticket_read, NULL) == 1;
    if (!attached) {
        tls_tickets_release(t);
        return NULL;
    }
    t->references--; /* no other thread has the contexts yet */
    return t;
}

void tls_tickets_retire(struct tls_tickets *t)
{
    if (t == NULL)
        return;
    pthread_mutex_lock(&t->lock);
    t->retired = true;
    ticket_keys_age(&t->keys, UINT64_MAX);
    pthread_mutex_unlock(&t->lock);
}

/* ---- sharing ---- */

static bool is_listed(const char *list, const SSL *ssl, enum tls_name_field field)
{
    struct tls_names *names = tls_names_new(ssl, field);
    bool listed = false;
    while (names != NULL && *(list += strspn(list, " ")) != '\0') {
        struct slice word = slice_from(list, strcspn(list, " "));
        /* A CA that controls URIs may still let a client choose its common name. */
        bool is_uri = memchr(word.data, ':', word.len) != NULL;
        for (uint32_t i = 0; i < names->count && is_uri == (field == TLS_NAME_URI); i++)
            listed |= slice_equal(word, names->names[i]);
        list += word.len;
    }
    tls_names_free(names);
    return listed;
}

struct tls_tickets *tls_tickets_for_peer(const SSL *ssl)
{
    struct tls_tickets *t = tickets_of(ssl);
    /* One leaked key could forge a node's session, and so obtain all later keys. */
    if (t == NULL || t->peers[0] == '\0' || SSL_session_reused(ssl))
        return NULL;
    bool encrypts = SSL_CIPHER_get_bits(SSL_get_current_cipher(ssl), NULL) >= 128;
    bool listed = is_listed(t->peers, ssl, TLS_NAME_CN) || is_listed(t->peers, ssl, TLS_NAME_URI);
    return encrypts && listed ? share(t) : NULL;
}

bool tls_tickets_export(struct tls_tickets *t, char text[TICKET_TEXT_MAX + 1])
{
    pthread_mutex_lock(&t->lock);
    bool current = !t->retired;
    ticket_keys_print(&t->keys, text);
    pthread_mutex_unlock(&t->lock);
    return current;
}

const char *tls_tickets_import(struct tls_tickets *t, struct slice text)
{
    pthread_mutex_lock(&t->lock);
    const char *error =
        t->retired ? "the TLS files were reloaded meanwhile" : ticket_keys_import(&t->keys, text);
    pthread_mutex_unlock(&t->lock);
    return error;
}
