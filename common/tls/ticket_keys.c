#include "ticket_keys.h"
#include <arpa/inet.h>
#include <openssl/crypto.h>
#include <string.h>
#include "passwords.h"

static_assert(sizeof(struct ticket_key) == TICKET_ENTRY_BYTES, "an entry has no padding");

void ticket_keys_age(struct ticket_keys *k, uint64_t seconds)
{
    for (int i = 0; i < TICKET_KEYS_MAX; i++) {
        if (k->keys[i].left_s > seconds)
            k->keys[i].left_s -= (uint32_t)seconds;
        else
            k->keys[i] = (struct ticket_key){0};
    }
}

bool ticket_keys_are_due(const struct ticket_keys *k)
{
    return k->keys[TICKET_CURRENT].left_s <= k->period_s;
}

void ticket_keys_rotate(struct ticket_keys *k, const struct ticket_secret *fresh)
{
    struct ticket_key *current = &k->keys[TICKET_CURRENT];
    k->keys[TICKET_PREVIOUS] = *current;
    *current = k->keys[TICKET_NEXT];
    if (current->left_s > 2 * k->period_s) /* it has skipped its period as the next key */
        current->left_s = 2 * k->period_s;
    k->keys[TICKET_NEXT] = (struct ticket_key){*fresh, 3 * k->period_s};
}

int ticket_keys_find(const struct ticket_keys *k, const uint8_t name[TICKET_NAME_BYTES])
{
    for (int i = 0; i < TICKET_KEYS_MAX; i++) {
        if (k->keys[i].left_s > 0 && memcmp(k->keys[i].secret.name, name, TICKET_NAME_BYTES) == 0)
            return i;
    }
    return -1;
}

/* ---- the text ---- */

static char *hex_put(char *text, const void *bytes, size_t count)
{
    hex_digits(bytes, count, text);
    return text + 2 * count;
}

void ticket_keys_print(const struct ticket_keys *k, char text[TICKET_TEXT_MAX + 1])
{
    char *at = hex_put(text, k->trust, sizeof(k->trust));
    for (int i = 0; i < TICKET_KEYS_MAX; i++) {
        uint32_t left = htonl(k->keys[i].left_s);
        if (left == 0)
            continue;
        at = hex_put(at, &k->keys[i].secret, sizeof(k->keys[i].secret));
        at = hex_put(at, &left, sizeof(left));
    }
    *at = '\0';
}

/* Returns -1 for any other character. */
static int digit_value(uint8_t c)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

static void hex_get(const uint8_t *digits, void *bytes, size_t count)
{
    for (uint8_t *to = bytes; count > 0; count--, digits += 2)
        *to++ = (uint8_t)(digit_value(digits[0]) * 16 + digit_value(digits[1]));
}

static bool is_well_formed(struct slice text)
{
    if (text.len < 2 * TICKET_TRUST_BYTES || text.len > TICKET_TEXT_MAX ||
        (text.len - 2 * TICKET_TRUST_BYTES) % (2 * TICKET_ENTRY_BYTES) != 0)
        return false;
    for (size_t i = 0; i < text.len; i++) {
        if (digit_value(text.data[i]) < 0)
            return false;
    }
    return true;
}

static void key_add(struct ticket_keys *k, const struct ticket_key *key)
{
    struct ticket_key *soonest = &k->keys[TICKET_IMPORTED];
    for (int i = TICKET_IMPORTED + 1; i < TICKET_KEYS_MAX; i++) {
        if (k->keys[i].left_s < soonest->left_s)
            soonest = &k->keys[i];
    }
    if (key->left_s > soonest->left_s && ticket_keys_find(k, key->secret.name) < 0)
        *soonest = *key;
}

const char *ticket_keys_import(struct ticket_keys *k, struct slice text)
{
    uint8_t trust[TICKET_TRUST_BYTES];
    struct ticket_key key;
    if (!is_well_formed(text))
        return "the reply is malformed";
    hex_get(text.data, trust, sizeof(trust));
    if (memcmp(trust, k->trust, sizeof(trust)) != 0)
        return "its CA files, CRLs, tls-auth-clients or tls-ticket-peers differ from this node's";
    for (size_t at = 2 * sizeof(trust); at < text.len; at += 2 * sizeof(key)) {
        hex_get(text.data + at, &key, sizeof(key));
        key.left_s = ntohl(key.left_s) < 3 * k->period_s ? ntohl(key.left_s) : 3 * k->period_s;
        key_add(k, &key);
    }
    OPENSSL_cleanse(&key, sizeof(key));
    return NULL;
}
