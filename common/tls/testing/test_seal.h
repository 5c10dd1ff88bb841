/* Records of TLS 1.3 with the right keys and any content: what no honest peer sends, and OpenSSL's
 * own code cannot be made to. */
#pragma once
#include <openssl/ssl.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TEST_SEAL_SUITE "TLS_AES_128_GCM_SHA256"
#define TEST_SEAL_BYTES 22 /* what a record is longer than its content */

enum { TEST_RECORD_ALERT = 21, TEST_RECORD_HANDSHAKE, TEST_RECORD_DATA };

struct test_seal {
    uint8_t secret[32];
    uint64_t number; /* of the next record */
};

/* Before the handshake, on a context for TEST_SEAL_SUITE alone: begins s with what its side, server
 * or client, will say after the handshake. One at a time. */
void test_seal_watch(SSL_CTX *ctx, bool server, struct test_seal *s);
/* The record; room: len + TEST_SEAL_BYTES. */
void test_seal(struct test_seal *s, uint8_t type, const void *content, size_t len, uint8_t *record);
/* The peer has been told by a KeyUpdate. */
void test_seal_next_keys(struct test_seal *s);
