/* Records of TLS 1.3 (RFC 8446, 5) once a server's handshake is over: OpenSSL's ciphers without its
 * SSL object, which holds 20 to 30 KB for as long as a connection lives, and takes twice as long
 * for a record. Only for AES-GCM; the secrets come from the handshake by OpenSSL's key log.
 *
 * Owner: any one thread at a time. */
#pragma once
#include <openssl/types.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TLS_SECRET_MAX 48
#define TLS_SEAL_HEADER 5
#define TLS_SEAL_BYTES 22               /* what a record is longer than its content */
#define TLS_SEALED_MAX (16384 + 1 + 16) /* without its header: content, type, tag */

enum tls_record_type { TLS_RECORD_ALERT = 21, TLS_RECORD_HANDSHAKE = 22, TLS_RECORD_DATA = 23 };

/* What OpenSSL says of TLS alerts, as far as they are sent here (RFC 8446, 6). */
enum tls_alert {
    TLS_ALERT_CLOSE = 0,
    TLS_ALERT_UNEXPECTED = 10,
    TLS_ALERT_BAD_RECORD_MAC = 20,
    TLS_ALERT_TOO_LONG = 22,
    TLS_ALERT_PARAMETER = 47,
};

struct tls_secrets {
    uint8_t peer[TLS_SECRET_MAX], own[TLS_SECRET_MAX];
    uint8_t peer_len, own_len; /* 0: not known yet */
};

/* A line of OpenSSL's key log, of a server's handshake. */
void tls_secrets_take(struct tls_secrets *secrets, const char *line);

struct tls_seal;

/* The records that OpenSSL has written during a handshake. */
struct tls_sent {
    uint32_t all;
    uint32_t with_own_keys; /* inferred: those of the steps after the one that logged the secret */
    uint8_t *last;          /* a copy of the last record, with its header */
    size_t last_len;
};

/* Continues with record number sent->with_own_keys, after verifying it against sent->last. Returns
 * NULL if that fails, if the handshake has agreed on something else (another version or cipher,
 * shorter records), or if there is no memory. The SSL object is unchanged and can carry on. */
struct tls_seal *tls_seal_new(const SSL *ssl, const struct tls_secrets *secrets,
                              const struct tls_sent *sent);
void tls_seal_free(struct tls_seal *seal);

/* One record with len (<= 16384) bytes into to, where there is room for TLS_SEAL_BYTES more; its
 * length. */
size_t tls_seal_write(struct tls_seal *seal, enum tls_record_type type, const void *data,
                      size_t len, uint8_t *to);
/* A whole record of len bytes with its header; to has room for len, and may be its content's own
 * place (record + TLS_SEAL_HEADER). Returns the type, and *text_len bytes in to; -1: it is not
 * what the peer has sent. */
int tls_seal_read(struct tls_seal *seal, const uint8_t *record, size_t len, uint8_t *to,
                  size_t *text_len);
/* The next keys, after a KeyUpdate. Return false if there is no memory: the connection must end. */
bool tls_seal_next_peer(struct tls_seal *seal);
bool tls_seal_next_own(struct tls_seal *seal);
