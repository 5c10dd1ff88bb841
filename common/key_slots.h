/* key_slot() for many keys of one length. It is part of keyhash.c. */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* Stores the slot of the len bytes at base + offsets[i] in slots[i], for each i below count.
 * The 16 bytes before each key must be readable. */
void key_slots(const uint8_t *base, const uint32_t *offsets, uint32_t count, size_t len,
               uint16_t *slots);
