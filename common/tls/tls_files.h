/* What the tls-* directives name, read into a context of OpenSSL. False: err is a
 * sentence that begins with the directive at fault. */
#pragma once
#include <openssl/types.h>
#include <stdbool.h>
#include "config.h"

/* A certificate (with those between it and its authority) and its key, with the names of their
 * directives. */
struct tls_identity {
    const char *cert_directive, *cert_file;
    const char *key_directive, *key_file;
    const char *pass_directive, *pass;
};

bool tls_identity_load(SSL_CTX *ctx, const struct tls_identity *identity,
                       char err[CONFIG_ERROR_SIZE]);
/* In the log, when the certificate is not valid today. */
void tls_identity_warn(const SSL_CTX *ctx, const char *directive);
/* The caller's, for any number of contexts; NULL: err. */
X509_STORE *tls_ca_load(const struct config *config, char err[CONFIG_ERROR_SIZE]);
bool tls_dh_params_load(SSL_CTX *ctx, const char *path, char err[CONFIG_ERROR_SIZE]);
