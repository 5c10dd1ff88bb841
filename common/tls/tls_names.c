#include "tls_names.h"
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

/* These three functions return false when out of memory. */
static bool name_add(struct tls_names *to, const unsigned char *text, int len)
{
    if (len <= 0 || to->count == TLS_NAMES_MAX)
        return true;
    void *copy = malloc((size_t)len);
    if (!copy)
        return false;
    memcpy(copy, text, (size_t)len);
    to->names[to->count].data = copy;
    to->names[to->count++].len = (size_t)len;
    return true;
}

static bool common_name_add(struct tls_names *to, const X509 *cert)
{
    const X509_NAME *subject = X509_get_subject_name(cert);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at < 0)
        return true;
    const ASN1_STRING *name = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
    unsigned char *text = NULL;
    int len = ASN1_STRING_to_UTF8(&text, name);
    bool added = name_add(to, text, len);
    OPENSSL_free(text);
    return added;
}

static bool uris_add(struct tls_names *to, const X509 *cert)
{
    GENERAL_NAMES *all = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    bool added = true;
    for (int i = 0; added && i < sk_GENERAL_NAME_num(all); i++) {
        int type;
        const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(all, i), &type);
        if (type == GEN_URI)
            added = name_add(to, ASN1_STRING_get0_data(value), ASN1_STRING_length(value));
    }
    GENERAL_NAMES_free(all);
    return added;
}

struct tls_names *tls_names_new(const SSL *ssl, enum tls_name_field field)
{
    struct tls_names *names = calloc(1, sizeof(*names));
    const X509 *cert = SSL_get0_peer_certificate(ssl);
    if (!names || !cert || SSL_get_verify_result(ssl) != X509_V_OK || field == TLS_NAME_OFF)
        return names;
    if (field == TLS_NAME_CN ? common_name_add(names, cert) : uris_add(names, cert))
        return names;
    tls_names_free(names);
    return NULL;
}

void tls_names_free(struct tls_names *names)
{
    for (uint32_t i = 0; names && i < names->count; i++)
        free((void *)(uintptr_t)names->names[i].data);
    free(names);
}

bool tls_names_require(SSL_CTX *ctx, const char *names)
{
    static const unsigned char session_context[] = "slotwire peers";
    X509_VERIFY_PARAM *param = SSL_CTX_get0_param(ctx);
    if (names[0] == '\0')
        return true;
    if (strpbrk(names, "\t\r\n,") != NULL)
        return false;
    while (*(names += strspn(names, " ")) != '\0') {
        size_t len = strcspn(names, " ");
        if (X509_VERIFY_PARAM_add1_host(param, names, len) != 1)
            return false;
        names += len;
    }
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    /* Resumption skips the verification, so issue no sessions, and accept none of a client's. */
    SSL_CTX_set_num_tickets(ctx, 0);
    SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET);
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_session_id_context(ctx, session_context, sizeof(session_context) - 1);
    return X509_VERIFY_PARAM_get0_host(param, 0) != NULL;
}
