#include "tls_context.h"
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include "check.h"
#include "session_expiry.h"
#include "tls_files.h"
#include "tls_stream.h"
#include "tls_tickets.h"
#include "tls_trust.h"

/* ---- published contexts ---- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects published */
static struct tls_contexts published;

static SSL_CTX *context_share(SSL_CTX *const *from)
{
    pthread_mutex_lock(&lock);
    SSL_CTX *ctx = *from;
    if (ctx != NULL)
        CHECK(SSL_CTX_up_ref(ctx) == 1);
    pthread_mutex_unlock(&lock);
    return ctx;
}

SSL_CTX *tls_context_server(void)
{
    return context_share(&published.server);
}

SSL_CTX *tls_context_bus(void)
{
    return context_share(&published.bus);
}

SSL_CTX *tls_context_client(void)
{
    return context_share(&published.client);
}

SSL_CTX *tls_context_site(void)
{
    return context_share(&published.site);
}

void tls_contexts_publish(struct tls_contexts *contexts)
{
    pthread_mutex_lock(&lock);
    struct tls_contexts before = published;
    published = *contexts;
    pthread_mutex_unlock(&lock);
    *contexts = (struct tls_contexts){0};
    tls_contexts_free(&before);
}

uint64_t tls_contexts_files_stamp(void)
{
    pthread_mutex_lock(&lock);
    uint64_t stamp = published.files_stamp;
    pthread_mutex_unlock(&lock);
    return stamp;
}

void tls_contexts_tick(uint64_t now_us)
{
    if (published.tickets != NULL) /* only this thread writes it */
        tls_tickets_tick(published.tickets, now_us);
}

void tls_contexts_free(struct tls_contexts *contexts)
{
    tls_tickets_retire(contexts->tickets);
    SSL_CTX_free(contexts->server);
    SSL_CTX_free(contexts->bus);
    SSL_CTX_free(contexts->client);
    SSL_CTX_free(contexts->site);
    *contexts = (struct tls_contexts){0};
}

/* ---- creation ---- */

static const struct protocol {
    const char *name;
    uint64_t off;
} protocols[] = {
    {"TLSv1", SSL_OP_NO_TLSv1},
    {"TLSv1.1", SSL_OP_NO_TLSv1_1},
    {"TLSv1.2", SSL_OP_NO_TLSv1_2},
    {"TLSv1.3", SSL_OP_NO_TLSv1_3},
};

/* Parses space-separated protocol names into SSL_OP_NO_* flags. The default is TLS 1.2 and 1.3. */
static bool protocols_parse(const char *text, uint64_t *off, char err[CONFIG_ERROR_SIZE])
{
    *off = SSL_OP_NO_TLSv1 | SSL_OP_NO_TLSv1_1;
    for (bool first = true; *(text += strspn(text, " ")) != '\0'; first = false) {
        size_t len = strcspn(text, " "), i = 0;
        while (i < count_of(protocols) &&
               !slice_equal_word(slice_from(text, len), protocols[i].name))
            i++;
        if (i == count_of(protocols)) {
            snprintf(err, CONFIG_ERROR_SIZE,
                     "tls-protocols: '%.*s' is not one of TLSv1, TLSv1.1, TLSv1.2 or TLSv1.3",
                     len < 64 ? (int)len : 64, text);
            return false;
        }
        if (first)
            *off = SSL_OP_NO_TLSv1 | SSL_OP_NO_TLSv1_1 | SSL_OP_NO_TLSv1_2 | SSL_OP_NO_TLSv1_3;
        *off &= ~protocols[i].off;
        text += len;
    }
    return true;
}

static bool ciphers_set(SSL_CTX *ctx, const struct config *config, char err[CONFIG_ERROR_SIZE])
{
    const char *ciphers = config->tls_ciphers, *suites = config->tls_ciphersuites;
    const char *fault = NULL;
    if (ciphers[0] && SSL_CTX_set_cipher_list(ctx, ciphers) != 1)
        fault = "tls-ciphers: OpenSSL supports none of the listed ciphers";
    else if (suites[0] && SSL_CTX_set_ciphersuites(ctx, suites) != 1)
        fault = "tls-ciphersuites: the list contains an unsupported cipher suite";
    else if (config->tls_groups[0] && SSL_CTX_set1_groups_list(ctx, config->tls_groups) != 1)
        fault = "tls-groups: the list contains an unsupported group";
    if (fault == NULL)
        return true;
    snprintf(err, CONFIG_ERROR_SIZE, "%s", fault);
    return false;
}

/* Creates a context with the settings common to servers and clients. */
static SSL_CTX *context_new(const SSL_METHOD *method, const struct config *config,
                            const struct tls_identity *identity, X509_STORE *ca_store,
                            char err[CONFIG_ERROR_SIZE])
{
    uint64_t off;
    if (!protocols_parse(config->tls_protocols, &off, err))
        return NULL;
    /* Not the thread's default library context, which key_decoding.h changes. */
    SSL_CTX *ctx = SSL_CTX_new_ex(OSSL_LIB_CTX_get0_global_default(), NULL, method);
    if (ctx == NULL) {
        snprintf(err, CONFIG_ERROR_SIZE, "OpenSSL cannot create a context: out of memory");
        ERR_clear_error();
        return NULL;
    }
    SSL_CTX_set_options(ctx, off | SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set1_cert_store(ctx, ca_store);
    if (tls_identity_load(ctx, identity, err) && ciphers_set(ctx, config, err))
        return ctx;
    ERR_clear_error();
    SSL_CTX_free(ctx);
    return NULL;
}

static void sessions_set(SSL_CTX *ctx, const struct config *config)
{
    static const unsigned char id[] = "slotwire";
    SSL_CTX_set_session_id_context(ctx, id, sizeof(id) - 1);
    /* One ticket is enough, because it can be reused. Each one costs a tenth of a handshake with a
     * client certificate. */
    SSL_CTX_set_num_tickets(ctx, config->tls_session_caching ? 1 : 0);
    if (!config->tls_session_caching) {
        SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
        SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET); /* TLS 1.2 ignores the number of tickets */
        return;
    }
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_SERVER);
    SSL_CTX_sess_set_cache_size(ctx, config->tls_session_cache_size);
    SSL_CTX_set_timeout(ctx, config->tls_session_cache_timeout_s);
    session_expiry_enforce(ctx);
}

/* If the file has no intermediate certificates, OpenSSL builds and verifies the chain from the CAs
 * in every handshake. This builds the same chain once; after a failure, OpenSSL still does. */
static void chain_prepare(SSL_CTX *ctx)
{
    STACK_OF(X509) *chain = NULL;
    if (SSL_CTX_get0_chain_certs(ctx, &chain) == 1 && chain == NULL)
        (void)SSL_CTX_build_cert_chain(ctx, 0);
    ERR_clear_error();
}

static SSL_CTX *server_new(const struct config *config, const struct tls_identity *identity,
                           X509_STORE *ca_store, int verify, char err[CONFIG_ERROR_SIZE])
{
    SSL_CTX *ctx = context_new(TLS_server_method(), config, identity, ca_store, err);
    if (ctx == NULL)
        return NULL;
    SSL_CTX_set_verify(ctx, verify, NULL);
    sessions_set(ctx, config);
    chain_prepare(ctx);
    tls_server_prepare(ctx);
    if (config->tls_prefer_server_ciphers)
        SSL_CTX_set_options(ctx, SSL_OP_CIPHER_SERVER_PREFERENCE);
    if (tls_dh_params_load(ctx, config->tls_dh_params_file, err))
        return ctx;
    SSL_CTX_free(ctx);
    return NULL;
}

/* Outgoing connections present the server certificate unless a client certificate is configured. */
static SSL_CTX *client_new(const struct config *config, const struct tls_identity *server,
                           X509_STORE *ca_store, char err[CONFIG_ERROR_SIZE])
{
    const struct tls_identity own = {"tls-client-cert-file",     config->tls_client_cert_file,
                                     "tls-client-key-file",      config->tls_client_key_file,
                                     "tls-client-key-file-pass", config->tls_client_key_file_pass};
    bool has_own = own.cert_file[0] != '\0' && own.key_file[0] != '\0';
    SSL_CTX *ctx = context_new(TLS_client_method(), config, has_own ? &own : server, ca_store, err);
    if (ctx == NULL)
        return NULL;
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
    if (has_own)
        tls_identity_warn(ctx, own.cert_directive);
    return ctx;
}

bool tls_is_used(const struct config *config)
{
    return config->tls_port != 0 || config->tls_replication || config->tls_cluster ||
           config->site_tls;
}

static const char *missing(const struct config *config)
{
    if (config->tls_cert_file[0] == '\0')
        return "TLS is enabled, but tls-cert-file is not set";
    if (config->tls_key_file[0] == '\0')
        return "TLS is enabled, but tls-key-file is not set";
    bool verifies =
        config->tls_auth_clients != TLS_AUTH_NO || config->tls_cluster || config->tls_replication;
    if (verifies && config->tls_ca_cert_file[0] == '\0' && config->tls_ca_cert_dir[0] == '\0')
        return "tls-ca-cert-file or tls-ca-cert-dir is required to verify peers, unless "
               "tls-auth-clients, tls-cluster and tls-replication are all set to no";
    if (config->site_tls && config->tls_ca_cert_file[0] == '\0' &&
        config->tls_ca_cert_dir[0] == '\0')
        return "site-tls requires tls-ca-cert-file or tls-ca-cert-dir";
    return NULL;
}

/* Returns false on error; the caller must free the contexts that were already created. */
static bool contexts_fill(const struct config *config, X509_STORE *ca_store,
                          struct tls_contexts *made, char err[CONFIG_ERROR_SIZE])
{
    static const int verify[] = {
        [TLS_AUTH_NO] = SSL_VERIFY_NONE,
        [TLS_AUTH_YES] = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
        [TLS_AUTH_OPTIONAL] = SSL_VERIFY_PEER,
    };
    const struct tls_identity identity = {"tls-cert-file",     config->tls_cert_file,
                                          "tls-key-file",      config->tls_key_file,
                                          "tls-key-file-pass", config->tls_key_file_pass};
    made->server = server_new(config, &identity, ca_store, verify[config->tls_auth_clients], err);
    if (made->server == NULL)
        return false;
    tls_identity_warn(made->server, identity.cert_directive);
    made->bus = server_new(config, &identity, ca_store, verify[TLS_AUTH_YES], err);
    if (made->bus != NULL)
        made->client = client_new(config, &identity, ca_store, err);
    if (made->client == NULL || !config->site_tls)
        return made->client != NULL;
    if ((made->site = client_new(config, &identity, ca_store, err)) == NULL)
        return false;
    if (tls_names_require(made->site, config->site_tls_name))
        return true;
    snprintf(err, CONFIG_ERROR_SIZE, "site-tls-name: expected names separated by spaces");
    return false;
}

static bool names_require(const struct tls_contexts *made, const char *names,
                          char err[CONFIG_ERROR_SIZE])
{
    if (tls_names_require(made->bus, names) && tls_names_require(made->client, names))
        return true;
    snprintf(err, CONFIG_ERROR_SIZE, "tls-expected-peer-name: expected names separated by spaces");
    return false;
}

static bool tickets_make(const struct config *config, struct tls_contexts *made,
                         char err[CONFIG_ERROR_SIZE])
{
    uint8_t trust[TICKET_TRUST_BYTES] = {0};
    if (!config->tls_session_caching)
        return true;
    /* The digest must describe the files that the contexts have loaded. */
    if (config->tls_ticket_peers[0] != '\0' &&
        (!tls_trust_digest(config, trust) || tls_files_stamp(config) != made->files_stamp))
        snprintf(err, CONFIG_ERROR_SIZE,
                 "tls-ticket-peers: a CA file is unreadable, or a file changed while it was read");
    else if (!(made->tickets = tls_tickets_attach(made->server, made->client, config, trust)))
        snprintf(err, CONFIG_ERROR_SIZE,
                 "cannot create session ticket keys: out of memory, or no random bytes");
    ERR_clear_error();
    return made->tickets != NULL;
}

bool tls_contexts_make(const struct config *config, struct tls_contexts *made,
                       char err[CONFIG_ERROR_SIZE])
{
    *made = (struct tls_contexts){0};
    err[0] = '\0';
    if (!tls_is_used(config))
        return true;
    const char *lack = missing(config);
    if (lack != NULL) {
        snprintf(err, CONFIG_ERROR_SIZE, "%s", lack);
        return false;
    }
    made->files_stamp = tls_files_stamp(config);
    X509_STORE *ca_store = tls_ca_load(config, err);
    bool done = ca_store != NULL && contexts_fill(config, ca_store, made, err) &&
                names_require(made, config->tls_expected_peer_name, err);
    X509_STORE_free(ca_store);
    done = done && tickets_make(config, made, err);
    if (!done)
        tls_contexts_free(made);
    return done;
}
