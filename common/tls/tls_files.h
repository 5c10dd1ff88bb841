/* Loads the files named by the tls-* directives into OpenSSL. On failure the functions return false
 * or NULL, and err is a message that starts with the directive at fault. */
#pragma once
#include <openssl/types.h>
#include <stdint.h>
#include "config.h"

/* A certificate chain and its private key, with the names of their directives for error
 * messages. */
struct tls_identity {
    const char *cert_directive, *cert_file;
    const char *key_directive, *key_file;
    const char *pass_directive, *pass;
};

bool tls_identity_load(SSL_CTX *ctx, const struct tls_identity *identity,
                       char err[CONFIG_ERROR_SIZE]);
/* Returns false if the certificate is expired or not yet valid. */
bool tls_identity_is_current(const SSL_CTX *ctx);
/* Logs a warning if the certificate is expired or not yet valid. */
void tls_identity_warn(const SSL_CTX *ctx, const char *directive);
/* Returns a store of CAs and CRLs, which the caller owns and may share between contexts. */
X509_STORE *tls_ca_load(const struct config *config, char err[CONFIG_ERROR_SIZE]);
bool tls_dh_params_load(SSL_CTX *ctx, const char *path, char err[CONFIG_ERROR_SIZE]);
/* Returns a value that changes when one of the configured files is written or replaced, also behind
 * a symbolic link, or when the contents of tls-ca-cert-dir change. */
uint64_t tls_files_stamp(const struct config *config);
