#include "tls_expiry.h"
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <time.h>
#include "tls_context.h"

static void earliest_update(const X509 *certificate, int64_t *earliest_s)
{
    struct tm time;
    if (certificate == NULL || ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &time) != 1)
        return;
    int64_t expiry_s = timegm(&time);
    if (expiry_s < *earliest_s)
        *earliest_s = expiry_s;
}

static void identity_scan(SSL_CTX *ctx, int64_t *earliest_s)
{
    STACK_OF(X509) *chain = NULL;
    earliest_update(SSL_CTX_get0_certificate(ctx), earliest_s);
    SSL_CTX_get0_chain_certs(ctx, &chain);
    for (int i = 0; i < sk_X509_num(chain); i++)
        earliest_update(sk_X509_value(chain, i), earliest_s);
}

/* Handshakes add the certificates of tls-ca-cert-dir to the store, so this works on a copy. */
static void store_scan(X509_STORE *store, int64_t *earliest_s)
{
    STACK_OF(X509) *certificates = X509_STORE_get1_all_certs(store);
    for (int i = 0; i < sk_X509_num(certificates); i++)
        earliest_update(sk_X509_value(certificates, i), earliest_s);
    sk_X509_pop_free(certificates, X509_free);
}

bool tls_expiry_get(enum tls_certificate_kind kind, int64_t *expiry_s)
{
    SSL_CTX *ctx = kind == TLS_CERTIFICATE_CLIENT ? tls_context_client() : tls_context_server();
    *expiry_s = INT64_MAX;
    if (ctx == NULL)
        return false;
    if (kind == TLS_CERTIFICATE_CA)
        store_scan(SSL_CTX_get_cert_store(ctx), expiry_s);
    else
        identity_scan(ctx, expiry_s);
    SSL_CTX_free(ctx);
    return *expiry_s != INT64_MAX;
}
