/* When the certificates of the published TLS contexts (tls_context.h) expire. Any thread. */
#pragma once
#include <stdint.h>

enum tls_certificate_kind {
    TLS_CERTIFICATE_SERVER, /* tls-cert-file, with its chain */
    TLS_CERTIFICATE_CLIENT, /* presented on outgoing connections, with its chain */
    TLS_CERTIFICATE_CA,     /* tls-ca-cert-file, and those of tls-ca-cert-dir that were needed */
    TLS_CERTIFICATE_KINDS,
};

/* Stores the earliest expiry time of this kind, in Unix seconds. Returns false if there is no such
 * certificate. */
bool tls_expiry_get(enum tls_certificate_kind kind, int64_t *expiry_s);
