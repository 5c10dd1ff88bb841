#include "cluster_secret.h"
#include <endian.h>
#include <openssl/err.h>
#include <openssl/rand.h>
#include <pthread.h>
#include "tls_private.h"
#include "users.h"

/* The PSK identity. It is not encrypted, but the binder in the ClientHello authenticates it. */
struct __attribute__((packed)) identity {
    uint8_t use;
    uint64_t id_be;
    /* Random for each process. All members have the same key, so without this field a node would
     * accept its own handshake from a host that reflects it (RFC 9257, 4.1). */
    uint8_t sender[16];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects published and context */
static struct secret_list published = {.count = 1};
/* Both are set once, when the first file is loaded. */
static SSL_CTX *context;
static struct identity own;

/* ---- the published secrets ---- */

/* Returns false if the ID is not published. Copies its key, unless `key` is NULL. */
static bool secret_find(uint64_t id, uint8_t *key)
{
    unsigned i = 0;
    pthread_mutex_lock(&lock);
    while (i < published.count && published.secrets[i].id != id)
        i++;
    bool found = i < published.count;
    if (found && key != NULL)
        memcpy(key, published.secrets[i].key, SECRET_KEY_BYTES);
    pthread_mutex_unlock(&lock);
    return found;
}

void cluster_secret_publish(struct secret_list *list)
{
    pthread_mutex_lock(&lock);
    published = *list;
    pthread_mutex_unlock(&lock);
    OPENSSL_cleanse(list, sizeof(*list));
}

uint64_t cluster_secret_outgoing(void)
{
    pthread_mutex_lock(&lock);
    uint64_t id = published.secrets[0].id;
    pthread_mutex_unlock(&lock);
    return id;
}

bool cluster_secret_accepts(uint64_t id)
{
    return secret_find(id, NULL);
}

/* Any certificate of the CA would not do, because clients have those too. */
bool cluster_bus_is_confined(const struct config *config)
{
    bool checks_names = config->tls_cluster && config->tls_expected_peer_name[0] != '\0';
    return config->cluster_bus_port_protected_mode && config->cluster_enabled && !checks_names &&
           config->cluster_secret_file[0] == '\0';
}

bool cluster_host_is_remote(const char *host)
{
    struct ip_addr address;
    if (ip_addr_parse(host, &address, nullptr))
        return !ip_addr_is_loopback(&address);
    return host[0] != '\0' && strcmp(host, "localhost") != 0;
}

bool cluster_bus_is_exposed(const struct config *config)
{
    bool checks_names =
        config->tls_cluster && config->tls_replication && config->tls_expected_peer_name[0] != '\0';
    return config->cluster_enabled && !checks_names && !cluster_bus_is_confined(config) &&
           (config->masterauth.len > 0 || !users_are_open(users_get())) &&
           cluster_secret_accepts(SECRET_NONE);
}

/* ---- OpenSSL's callbacks, on a helper thread ---- */

/* Returns NULL if the ID is unknown, or if there is no memory. "none" has no key. */
static SSL_SESSION *session_new(SSL *ssl, uint64_t id)
{
    static const unsigned char aes_128_gcm_sha256[] = {0x13, 0x01};
    uint8_t key[SECRET_KEY_BYTES];
    if (id == SECRET_NONE || !secret_find(id, key))
        return NULL;
    SSL_SESSION *session = SSL_SESSION_new();
    bool made = session != NULL && SSL_SESSION_set1_master_key(session, key, sizeof(key)) == 1 &&
                SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, aes_128_gcm_sha256)) == 1 &&
                SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1;
    OPENSSL_cleanse(key, sizeof(key));
    if (made)
        return session;
    SSL_SESSION_free(session);
    return NULL;
}

static int key_offer(SSL *ssl, const EVP_MD *digest, const unsigned char **bytes, size_t *len,
                     SSL_SESSION **session)
{
    static thread_local struct identity identity; /* OpenSSL copies it after the return */
    const struct tls_stream *s = BIO_get_data(SSL_get_rbio(ssl));
    identity = own;
    identity.use = s->secret_use;
    identity.id_be = htobe64(s->secret_id);
    *bytes = (const unsigned char *)&identity;
    *len = sizeof(identity);
    *session = session_new(ssl, s->secret_id);
    return *session != NULL;
}

/* Returning 0 ends the handshake before any public-key operation. OpenSSL checks the proof next. */
static int key_find(SSL *ssl, const unsigned char *bytes, size_t len, SSL_SESSION **session)
{
    struct tls_stream *s = BIO_get_data(SSL_get_rbio(ssl));
    struct identity peer;
    if (len != sizeof(peer))
        return 0;
    memcpy(&peer, bytes, len);
    if (peer.use != s->secret_use || memcmp(peer.sender, own.sender, sizeof(own.sender)) == 0)
        return 0;
    s->secret_id = be64toh(peer.id_be);
    *session = session_new(ssl, s->secret_id);
    if (*session == NULL)
        return 0;
    SSL_set_verify(ssl, SSL_VERIFY_NONE, NULL); /* the key replaces the client's certificate */
    return 1;
}

static int certificate_reject(X509_STORE_CTX *store, void *arg)
{
    return 0;
}

/* ---- the context ---- */

/* Only the key can complete a handshake: as a server the node has no certificate and issues no
 * tickets, and as a client it rejects every certificate. */
static SSL_CTX *context_new(void)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());
    if (ctx == NULL || RAND_bytes(own.sender, sizeof(own.sender)) != 1 ||
        SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_max_proto_version(ctx, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256") != 1) {
        SSL_CTX_free(ctx);
        ERR_clear_error();
        return NULL;
    }
    SSL_CTX_clear_options(ctx, SSL_OP_ALLOW_NO_DHE_KEX | SSL_OP_ENABLE_MIDDLEBOX_COMPAT);
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_verify_callback(ctx, certificate_reject, NULL);
    SSL_CTX_set_num_tickets(ctx, 0);
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_psk_use_session_callback(ctx, key_offer);
    SSL_CTX_set_psk_find_session_callback(ctx, key_find);
    tls_server_prepare(ctx);
    return ctx;
}

static SSL_CTX *context_get(void)
{
    pthread_mutex_lock(&lock);
    SSL_CTX *ctx = context;
    pthread_mutex_unlock(&lock);
    return ctx;
}

static SSL_CTX *context_share(void)
{
    SSL_CTX *ctx = context_get();
    CHECK(SSL_CTX_up_ref(ctx) == 1);
    return ctx;
}

bool cluster_secret_load(const struct config *config, struct secret_list *list,
                         char err[CONFIG_ERROR_SIZE])
{
    if (!secret_list_load(config->cluster_secret_file, list, err))
        return false;
    if (config->cluster_secret_file[0] == '\0' || context_get() != NULL)
        return true;
    SSL_CTX *ctx = context_new();
    pthread_mutex_lock(&lock);
    context = ctx;
    pthread_mutex_unlock(&lock);
    if (ctx == NULL)
        snprintf(err, CONFIG_ERROR_SIZE, "cluster-secret-file: OpenSSL cannot set up TLS 1.3");
    return ctx != NULL;
}

/* ---- streams ---- */

bool cluster_secret_is_offered(struct stream *below)
{
    struct slice first = below->ops->peek(below);
    return first.len > 0 && first.data[0] == SSL3_RT_HANDSHAKE && context_get() != NULL;
}

struct stream *cluster_secret_accept(struct tls *t, struct stream *below, enum secret_use use)
{
    struct stream *s = tls_accept(t, below, context_share());
    if (s != NULL)
        tls_of(s)->secret_use = (uint8_t)use;
    return s;
}

struct stream *cluster_secret_connect(struct tls *t, struct stream *below, enum secret_use use,
                                      uint64_t id)
{
    struct stream *s = tls_connect(t, below, context_share(), NULL);
    if (s != NULL) {
        tls_of(s)->secret_use = (uint8_t)use;
        tls_of(s)->secret_id = id;
    }
    return s;
}

uint64_t cluster_secret_of(const struct stream *s)
{
    return s->tls ? ((const struct tls_stream *)s)->secret_id : SECRET_NONE;
}
