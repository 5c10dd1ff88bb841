/* Computes the RSS hash of a received TCP packet in software. */
#pragma once
#include <stdint.h>
#include "port.h"

struct rte_mbuf;

/* Returns false if TCP RSS does not apply: another protocol, a fragment or a truncated frame. key
 * must be 4-byte aligned. */
bool rss_hash_of(const struct rte_mbuf *frame, const uint8_t key[RSS_KEY_SIZE], uint32_t *hash);
