/* A node's session ticket keys: their rotation, and the text in which a replica receives them.
 *
 * A node encrypts only with its own current key. Each own key is the next one for a period, in
 * which replicas learn it, then the current one for a period, and then decrypts for a third.
 * Imported keys only decrypt. They keep their expiry time, also when they are passed on.
 *
 * The text is in lower-case hexadecimal: the trust digest (tls_trust.h), and for each key its
 * struct ticket_secret and its remaining seconds, in 4 bytes, big-endian.
 *
 * Pure: time and random bytes are arguments. tls_tickets.h adds the lock and OpenSSL. */
#pragma once
#include <stdint.h>
#include "slice.h"

#define TICKET_KEYS_MAX 16
#define TICKET_NAME_BYTES 16
#define TICKET_TRUST_BYTES 32

struct ticket_secret {
    uint8_t name[TICKET_NAME_BYTES], cipher_key[32], mac_key[32];
};

#define TICKET_ENTRY_BYTES (sizeof(struct ticket_secret) + 4)
#define TICKET_TEXT_MAX (2 * (TICKET_TRUST_BYTES + TICKET_KEYS_MAX * TICKET_ENTRY_BYTES))

enum { TICKET_NEXT, TICKET_CURRENT, TICKET_PREVIOUS, TICKET_IMPORTED };

struct ticket_keys {
    uint8_t trust[TICKET_TRUST_BYTES];
    uint32_t period_s;
    struct ticket_key {
        struct ticket_secret secret;
        uint32_t left_s; /* 0: the entry is unused, and erased */
    } keys[TICKET_KEYS_MAX];
};

/* Lets time pass, and erases the keys that expire. */
void ticket_keys_age(struct ticket_keys *k, uint64_t seconds);
/* Returns true while ticket_keys_rotate() must be called: twice for new or long unused keys. */
bool ticket_keys_are_due(const struct ticket_keys *k);
void ticket_keys_rotate(struct ticket_keys *k, const struct ticket_secret *fresh);
/* Returns the index of the key, or -1 if it is unknown or has expired. */
int ticket_keys_find(const struct ticket_keys *k, const uint8_t name[TICKET_NAME_BYTES]);

/* Writes the text with a terminating NUL. */
void ticket_keys_print(const struct ticket_keys *k, char text[TICKET_TEXT_MAX + 1]);
/* Adds the unknown keys of another node, for at most three periods. A full table keeps the imported
 * keys that expire last. Returns NULL, or the reason why nothing has changed. */
const char *ticket_keys_import(struct ticket_keys *k, struct slice text);
