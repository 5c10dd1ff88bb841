/* The names in a peer's certificate, for tls-auth-clients-user and tls-expected-peer-name. Any
 * thread. */
#pragma once
#include <openssl/types.h>
#include <stdint.h>
#include "slice.h"

/* In the order of the directive's values. */
enum tls_name_field { TLS_NAME_OFF, TLS_NAME_CN, TLS_NAME_URI };

#define TLS_NAMES_MAX 64 /* further URIs are ignored */

/* Names are binary strings. One with a zero byte keeps its full length, so that it never equals its
 * prefix. */
struct tls_names {
    uint32_t count;
    struct slice names[TLS_NAMES_MAX]; /* each is allocated */
};

/* Returns the first common name of the subject in UTF-8, or the URIs of subjectAltName in their
 * order. The result is empty unless the peer has presented a certificate that passed verification,
 * in this handshake or in the one that it resumes. Returns NULL when out of memory. */
struct tls_names *tls_names_new(const SSL *ssl, enum tls_name_field field);
void tls_names_free(struct tls_names *names);

/* Makes the context require one of these space-separated DNS names in the peer's certificate. An
 * empty list changes nothing. Returns false if the list is invalid, or if there is no memory. */
bool tls_names_require(SSL_CTX *ctx, const char *names);
