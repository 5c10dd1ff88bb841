/* The TLS 1.3 record layer (RFC 8446, 5) for server connections after the handshake. It uses
 * OpenSSL's ciphers without the SSL object, which holds 20 to 30 KB for the life of a connection
 * and takes twice as long per record. AES-GCM only; the traffic secrets come from OpenSSL's key log
 * callback.
 *
 * Owner: any one thread at a time. */
#pragma once
#include <openssl/types.h>
#include <stddef.h>
#include <stdint.h>

#define TLS_SECRET_MAX 48
#define TLS_SEAL_HEADER 5
#define TLS_SEAL_BYTES 22               /* record overhead: header, content type and tag */
#define TLS_SEALED_MAX (16384 + 1 + 16) /* without its header: content, type, tag */

enum tls_record_type { TLS_RECORD_ALERT = 21, TLS_RECORD_HANDSHAKE = 22, TLS_RECORD_DATA = 23 };

/* The alerts that this record layer sends (RFC 8446, 6). */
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

/* Stores the traffic secret, if any, from one key log line of a server handshake. */
void tls_secrets_take(struct tls_secrets *secrets, const char *line);

struct tls_seal;

/* The records that OpenSSL has written during a handshake. */
struct tls_sent {
    uint32_t all;
    uint32_t with_own_keys; /* inferred: those of the steps after the one that logged the secret */
    uint8_t *last;          /* a copy of the last record, with its header */
    size_t last_len;
};

/* Creates a record layer that continues with record number sent->with_own_keys, after verifying it
 * against sent->last. Returns NULL if that fails, if the handshake negotiated another version,
 * another cipher or a maximum fragment length, or if there is no memory. The SSL object is
 * unchanged and remains usable. */
struct tls_seal *tls_seal_new(const SSL *ssl, const struct tls_secrets *secrets,
                              const struct tls_sent *sent);
void tls_seal_free(struct tls_seal *seal);

/* Encrypts len (<= 16384) bytes as one record into to, which must hold len + TLS_SEAL_BYTES.
 * Returns the record's length. */
size_t tls_seal_write(struct tls_seal *seal, enum tls_record_type type, const void *data,
                      size_t len, uint8_t *to);
/* Decrypts a complete record of len bytes, including its header. to must hold len bytes, or be
 * record + TLS_SEAL_HEADER to decrypt in place. Returns the content type, with *text_len bytes in
 * to; 0 if the record has only padding; or -1 if authentication fails. */
int tls_seal_read(struct tls_seal *seal, const uint8_t *record, size_t len, uint8_t *to,
                  size_t *text_len);
/* Derive the next keys after a KeyUpdate. Return false if there is no memory: the connection must
 * be closed. */
bool tls_seal_next_peer(struct tls_seal *seal);
bool tls_seal_next_own(struct tls_seal *seal);
