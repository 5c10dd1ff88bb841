#include "test_seal.h"
#include <openssl/core_names.h>
#include <openssl/kdf.h>
#include <string.h>
#include "check.h"

static struct test_seal *watching;
static const char *label;

static void on_secret(const SSL *ssl, const char *line)
{
    size_t len;
    if (strncmp(line, label, strlen(label)) != 0)
        return;
    CHECK(OPENSSL_hexstr2buf_ex(watching->secret, sizeof(watching->secret), &len,
                                strrchr(line, ' ') + 1, '\0') == 1);
    CHECK(len == sizeof(watching->secret));
    watching->number = 0;
}

void test_seal_watch(SSL_CTX *ctx, bool server, struct test_seal *s)
{
    watching = s;
    label = server ? "SERVER_TRAFFIC_SECRET_0 " : "CLIENT_TRAFFIC_SECRET_0 ";
    SSL_CTX_set_keylog_callback(ctx, on_secret);
}

/* HKDF-Expand-Label (RFC 8446, 7.1). */
static void expand(const struct test_seal *s, const char *what, uint8_t *out, size_t len)
{
    int mode = EVP_KDF_HKDF_MODE_EXPAND_ONLY;
    EVP_KDF *kdf = EVP_KDF_fetch(NULL, "TLS13-KDF", NULL);
    EVP_KDF_CTX *ctx = EVP_KDF_CTX_new(kdf);
    char digest[] = "SHA256", prefix[] = "tls13 ";
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_int(OSSL_KDF_PARAM_MODE, &mode),
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest, 0),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *)(uintptr_t)s->secret,
                                          sizeof(s->secret)),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_PREFIX, prefix, strlen(prefix)),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_LABEL, (void *)(uintptr_t)what,
                                          strlen(what)),
        OSSL_PARAM_construct_end()};
    CHECK(EVP_KDF_derive(ctx, out, len, params) == 1);
    EVP_KDF_CTX_free(ctx);
    EVP_KDF_free(kdf);
}

void test_seal_next_keys(struct test_seal *s)
{
    uint8_t next[sizeof(s->secret)];
    expand(s, "traffic upd", next, sizeof(next));
    memcpy(s->secret, next, sizeof(next));
    s->number = 0;
}

void test_seal(struct test_seal *s, uint8_t type, const void *content, size_t len, uint8_t *record)
{
    uint8_t key[16], iv[12];
    size_t body = len + 1 + 16;
    int put;
    expand(s, "key", key, sizeof(key));
    expand(s, "iv", iv, sizeof(iv));
    for (size_t i = 0; i < 8; i++)
        iv[4 + i] ^= (uint8_t)(s->number >> (56 - 8 * i));
    s->number++;
    memcpy(record, (uint8_t[]){TEST_RECORD_DATA, 3, 3, (uint8_t)(body >> 8), (uint8_t)body}, 5);
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    CHECK(EVP_EncryptInit_ex(ctx, EVP_aes_128_gcm(), NULL, key, iv) == 1);
    CHECK(EVP_EncryptUpdate(ctx, NULL, &put, record, 5) == 1);
    CHECK(len == 0 || EVP_EncryptUpdate(ctx, record + 5, &put, content, (int)len) == 1);
    CHECK(EVP_EncryptUpdate(ctx, record + 5 + len, &put, &type, 1) == 1);
    CHECK(EVP_EncryptFinal_ex(ctx, record + 5 + len + 1, &put) == 1);
    CHECK(EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_GET_TAG, 16, record + 5 + len + 1) == 1);
    EVP_CIPHER_CTX_free(ctx);
}
