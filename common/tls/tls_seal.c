#include "tls_seal.h"
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/ssl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "log.h"

#define TAG_BYTES 16
#define IV_BYTES 12

/* The cipher state of one direction. */
struct direction {
    EVP_CIPHER_CTX *cipher;
    uint64_t number; /* sequence number of the next record */
    uint8_t iv[IV_BYTES];
    uint8_t secret[TLS_SECRET_MAX];
};

struct tls_seal {
    const EVP_CIPHER *cipher;
    const EVP_MD *digest;
    struct direction peer, own;
};

/* ---- keys ---- */

static uint8_t secret_take(uint8_t secret[TLS_SECRET_MAX], const char *line, const char *label)
{
    size_t len = 0;
    if (strncmp(line, label, strlen(label)) != 0 ||
        OPENSSL_hexstr2buf_ex(secret, TLS_SECRET_MAX, &len, strrchr(line, ' ') + 1, '\0') != 1)
        return 0;
    return (uint8_t)len;
}

void tls_secrets_take(struct tls_secrets *s, const char *line)
{
    uint8_t peer = secret_take(s->peer, line, "CLIENT_TRAFFIC_SECRET_0 ");
    uint8_t own = secret_take(s->own, line, "SERVER_TRAFFIC_SECRET_0 ");
    s->peer_len = peer ? peer : s->peer_len;
    s->own_len = own ? own : s->own_len;
}

/* HKDF-Expand-Label (RFC 8446, 7.1) for no more than a digest's length. Returns false if
 * OpenSSL has no memory. */
static bool expand(const struct tls_seal *s, const uint8_t *secret, const char *label, uint8_t *to,
                   size_t len)
{
    static const char prefix[] = "tls13 ";
    uint8_t info[32], out[EVP_MAX_MD_SIZE];
    size_t label_len = strlen(prefix) + strlen(label), at = 3 + label_len;
    info[0] = 0;
    info[1] = (uint8_t)len;
    info[2] = (uint8_t)label_len;
    memcpy(info + 3, prefix, strlen(prefix));
    memcpy(info + 3 + strlen(prefix), label, strlen(label));
    info[at++] = 0; /* no context */
    info[at++] = 1; /* the first block */
    if (!HMAC(s->digest, secret, EVP_MD_get_size(s->digest), info, at, out, NULL))
        return false;
    memcpy(to, out, len);
    OPENSSL_cleanse(out, sizeof(out));
    return true;
}

static bool direction_key(struct tls_seal *s, struct direction *w, int encrypts)
{
    uint8_t key[32];
    bool done = expand(s, w->secret, "key", key, (size_t)EVP_CIPHER_get_key_length(s->cipher)) &&
                expand(s, w->secret, "iv", w->iv, IV_BYTES) &&
                EVP_CipherInit_ex(w->cipher, NULL, NULL, key, NULL, encrypts) == 1;
    OPENSSL_cleanse(key, sizeof(key));
    if (done) /* the old key must never see a number twice */
        w->number = 0;
    return done;
}

static bool direction_next(struct tls_seal *s, struct direction *w, int encrypts)
{
    return expand(s, w->secret, "traffic upd", w->secret, (size_t)EVP_MD_get_size(s->digest)) &&
           direction_key(s, w, encrypts);
}

bool tls_seal_next_peer(struct tls_seal *s)
{
    return direction_next(s, &s->peer, 0);
}

bool tls_seal_next_own(struct tls_seal *s)
{
    return direction_next(s, &s->own, 1);
}

/* ---- lifecycle ---- */

static bool direction_begin(struct tls_seal *s, struct direction *w, const uint8_t *secret,
                            int encrypts)
{
    memcpy(w->secret, secret, TLS_SECRET_MAX);
    w->cipher = EVP_CIPHER_CTX_new();
    return w->cipher && EVP_CipherInit_ex(w->cipher, s->cipher, NULL, NULL, NULL, encrypts) == 1 &&
           direction_key(s, w, encrypts);
}

/* Returns true if the negotiated parameters are supported, and sets cipher and digest. */
static bool is_supported(struct tls_seal *s, const SSL *ssl, const struct tls_secrets *secrets)
{
    const SSL_CIPHER *cipher = SSL_get_current_cipher(ssl);
    if (SSL_version(ssl) != TLS1_3_VERSION || !cipher || SSL_has_pending(ssl) ||
        SSL_SESSION_get_max_fragment_length(SSL_get0_session(ssl)) != 0)
        return false;
    switch (SSL_CIPHER_get_protocol_id(cipher)) {
    case 0x1301:
        s->cipher = EVP_aes_128_gcm();
        s->digest = EVP_sha256();
        break;
    case 0x1302:
        s->cipher = EVP_aes_256_gcm();
        s->digest = EVP_sha384();
        break;
    default:
        return false;
    }
    return secrets->peer_len == EVP_MD_get_size(s->digest) && secrets->own_len == secrets->peer_len;
}

/* Finds the number of the next record by decrypting OpenSSL's last one as the client would. If no
 * number opens it, it was written with the handshake's keys, and ours are unused. Returns false if
 * there is no memory. */
static bool next_number_find(const struct tls_seal *s, const struct tls_sent *sent, uint64_t *next)
{
    struct tls_seal client = {.cipher = s->cipher, .digest = s->digest};
    uint8_t *text = malloc(sent->last_len);
    bool ready = text && direction_begin(&client, &client.peer, s->own.secret, 0);
    *next = 0;
    for (uint64_t number = 0; ready && number < sent->all && *next == 0; number++) {
        size_t len;
        client.peer.number = number;
        if (tls_seal_read(&client, sent->last, sent->last_len, text, &len) >= 0)
            *next = number + 1;
    }
    EVP_CIPHER_CTX_free(client.peer.cipher);
    OPENSSL_cleanse(&client, sizeof(client));
    free(text);
    return ready;
}

/* A number that is used twice with one key reveals both records, so the count must be proved. */
static bool number_verify(const struct tls_seal *s, const struct tls_sent *sent)
{
    static atomic_flag logged = ATOMIC_FLAG_INIT;
    uint64_t next;
    if (!sent->last || !next_number_find(s, sent, &next))
        return false;
    if (next == sent->with_own_keys)
        return true;
    if (!atomic_flag_test_and_set_explicit(&logged, memory_order_relaxed))
        log_warning("%s numbers TLS 1.3 records in an unexpected way. Affected connections use "
                    "OpenSSL's record layer, which is safe but needs more memory and CPU time",
                    OpenSSL_version(OPENSSL_VERSION));
    return false;
}

struct tls_seal *tls_seal_new(const SSL *ssl, const struct tls_secrets *secrets,
                              const struct tls_sent *sent)
{
    struct tls_seal *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    if (!is_supported(s, ssl, secrets) || !direction_begin(s, &s->peer, secrets->peer, 0) ||
        !direction_begin(s, &s->own, secrets->own, 1) || !number_verify(s, sent)) {
        tls_seal_free(s);
        return NULL;
    }
    s->own.number = sent->with_own_keys;
    return s;
}

void tls_seal_free(struct tls_seal *s)
{
    if (!s)
        return;
    EVP_CIPHER_CTX_free(s->peer.cipher);
    EVP_CIPHER_CTX_free(s->own.cipher);
    OPENSSL_cleanse(s, sizeof(*s));
    free(s);
}

/* ---- records ---- */

/* Sets the nonce of the next record and passes its header as additional authenticated data. */
static void record_begin(struct direction *w, int encrypts, const uint8_t *header)
{
    uint8_t nonce[IV_BYTES];
    uint64_t tail;
    int none;
    memcpy(nonce, w->iv, IV_BYTES);
    memcpy(&tail, nonce + IV_BYTES - sizeof(tail), sizeof(tail));
    tail ^= __builtin_bswap64(w->number++);
    memcpy(nonce + IV_BYTES - sizeof(tail), &tail, sizeof(tail));
    CHECK(EVP_CipherInit_ex(w->cipher, NULL, NULL, NULL, nonce, encrypts) == 1 &&
          EVP_CipherUpdate(w->cipher, NULL, &none, header, TLS_SEAL_HEADER) == 1);
}

size_t tls_seal_write(struct tls_seal *s, enum tls_record_type type, const void *data, size_t len,
                      uint8_t *to)
{
    EVP_CIPHER_CTX *cipher = s->own.cipher;
    size_t body = len + 1 + TAG_BYTES;
    uint8_t last = (uint8_t)type, *at = to + TLS_SEAL_HEADER;
    int put;
    to[0] = TLS_RECORD_DATA;
    to[1] = to[2] = 3;
    to[3] = (uint8_t)(body >> 8);
    to[4] = (uint8_t)body;
    record_begin(&s->own, 1, to);
    CHECK((len == 0 || EVP_CipherUpdate(cipher, at, &put, data, (int)len) == 1) &&
          EVP_CipherUpdate(cipher, at + len, &put, &last, 1) == 1 &&
          EVP_CipherFinal_ex(cipher, at + len + 1, &put) == 1 &&
          EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, at + len + 1) == 1);
    return TLS_SEAL_HEADER + body;
}

int tls_seal_read(struct tls_seal *s, const uint8_t *record, size_t len, uint8_t *to,
                  size_t *text_len)
{
    EVP_CIPHER_CTX *cipher = s->peer.cipher;
    uint8_t tag[TAG_BYTES];
    int put;
    if (len < TLS_SEAL_HEADER + 1 + TAG_BYTES)
        return -1;
    size_t text = len - TLS_SEAL_HEADER - TAG_BYTES;
    memcpy(tag, record + len - TAG_BYTES, TAG_BYTES);
    record_begin(&s->peer, 0, record);
    if (EVP_CipherUpdate(cipher, to, &put, record + TLS_SEAL_HEADER, (int)text) != 1 ||
        EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, tag) != 1 ||
        EVP_CipherFinal_ex(cipher, to + text, &put) != 1)
        return -1;
    while (text > 0 && to[text - 1] == 0)
        text--;
    if (text == 0)
        return 0; /* only padding: no type */
    *text_len = text - 1;
    return to[text - 1];
}
