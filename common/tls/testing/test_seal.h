/* Builds correctly encrypted TLS 1.3 records with arbitrary content, including invalid records that
 * OpenSSL cannot be made to send. */
#pragma once
#include <openssl/ssl.h>
#include <stddef.h>
#include <stdint.h>

#define TEST_SEAL_SUITE "TLS_AES_128_GCM_SHA256"
#define TEST_SEAL_BYTES 22 /* record overhead: header, content type and tag */

enum { TEST_RECORD_ALERT = 21, TEST_RECORD_HANDSHAKE, TEST_RECORD_DATA };

struct test_seal {
    uint8_t secret[32];
    uint64_t number; /* sequence number of the next record */
};

/* Captures into s the traffic secret with which the server or client side will send. Call before
 * the handshake, on a context limited to TEST_SEAL_SUITE. Only one capture can be active. */
void test_seal_watch(SSL_CTX *ctx, bool server, struct test_seal *s);
/* Encrypts one record. record must hold len + TEST_SEAL_BYTES bytes. */
void test_seal(struct test_seal *s, uint8_t type, const void *content, size_t len, uint8_t *record);
/* Derives the next keys. Call after sending a KeyUpdate. */
void test_seal_next_keys(struct test_seal *s);
