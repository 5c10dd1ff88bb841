/* Imports the input as the text of a primary's keys, and then as the entries of a well-formed text.
 * A refusal changes nothing, own keys never change, and the result can be passed on. */
#include <string.h>
#include "check.h"
#include "passwords.h"
#include "ticket_keys.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool import(struct ticket_keys *k, struct slice text)
{
    const struct ticket_keys before = *k;
    bool imported = ticket_keys_import(k, text) == NULL;
    size_t kept = imported ? TICKET_IMPORTED : TICKET_KEYS_MAX;
    CHECK(memcmp(k->keys, before.keys, kept * sizeof(k->keys[0])) == 0);
    for (int i = 0; i < TICKET_KEYS_MAX; i++) {
        CHECK(k->keys[i].left_s <= 3 * k->period_s);
        CHECK(k->keys[i].left_s == 0 || ticket_keys_find(k, k->keys[i].secret.name) == i);
    }
    return imported;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ticket_keys k = {.period_s = 100}, replica = k;
    char text[TICKET_TEXT_MAX + 1];
    for (uint8_t i = 1; ticket_keys_are_due(&k); i++)
        ticket_keys_rotate(&k, &(struct ticket_secret){.name = {i}});
    (void)import(&k, slice_from(data, size));
    size_t len = size / TICKET_ENTRY_BYTES % (TICKET_KEYS_MAX + 1) * TICKET_ENTRY_BYTES;
    hex_digits(k.trust, sizeof(k.trust), text);
    hex_digits(data, len, text + 2 * sizeof(k.trust));
    CHECK(import(&k, slice_from(text, 2 * (sizeof(k.trust) + len))));
    ticket_keys_print(&k, text);
    CHECK(import(&replica, slice_str(text)));
    CHECK(ticket_keys_find(&replica, k.keys[TICKET_NEXT].secret.name) >= TICKET_IMPORTED);
    if (size >= 2) {
        size_t text_len = strlen(text);
        text[data[0] * text_len / 256] = (char)data[1];
        (void)import(&replica, slice_from(text, text_len));
    }
    return 0;
}
