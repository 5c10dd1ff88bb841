/* Header parsing, checksums and the RSS hash. They share no code with the node or with DPDK, so
 * that a defect there cannot cancel itself out. */
#include <netinet/in.h>
#include <string.h>
#include "mock_nic.h"

struct mock_headers mock_headers_parse(const uint8_t *frame, uint32_t len)
{
    struct mock_headers h = {0};
    uint32_t l3 = len >= 18 && mock_get16(frame + 12) == RTE_ETHER_TYPE_VLAN ? 18 : 14;
    if (len < l3 + 20)
        return h;
    const uint8_t *ip = frame + l3;
    h.ip4 = mock_get16(ip - 2) == RTE_ETHER_TYPE_IPV4;
    h.ip6 = mock_get16(ip - 2) == RTE_ETHER_TYPE_IPV6 && len >= l3 + 40;
    if (!h.ip4 && !h.ip6)
        return h;
    h.l3 = l3;
    h.end = l3 + (h.ip4 ? mock_get16(ip + 2) : 40u + mock_get16(ip + 4));
    uint32_t l4 = l3 + (h.ip4 ? (ip[0] & 15) * 4u : 40);
    bool is_tcp =
        h.ip4 ? ip[9] == IPPROTO_TCP && (mock_get16(ip + 6) & 0x3fff) == 0 : ip[6] == IPPROTO_TCP;
    if (is_tcp && l4 + 20 <= h.end && h.end <= len) {
        h.tcp = l4;
        h.payload = l4 + (frame[l4 + 12] >> 4) * 4u;
    }
    return h;
}

static uint16_t fold(uint64_t sum)
{
    while (sum >> 16 != 0)
        sum = (sum & 0xffff) + (sum >> 16);
    return (uint16_t)sum;
}

uint16_t mock_sum(const uint8_t *bytes, uint32_t len, uint32_t sum)
{
    uint64_t native = 0, word;
    uint32_t at = 0;
    for (; at + sizeof(word) <= len; at += (uint32_t)sizeof(word)) {
        memcpy(&word, bytes + at, sizeof(word));
        native += (word >> 32) + (uint32_t)word;
    }
    word = 0;
    memcpy(&word, bytes + at, len - at);
    native += (word >> 32) + (uint32_t)word;
    return fold((uint64_t)ntohs(fold(native)) + sum);
}

uint16_t mock_pseudo_sum(const uint8_t *frame, const struct mock_headers *h)
{
    return mock_sum(frame + h->l3 + (h->ip4 ? 12 : 8), h->ip4 ? 8 : 32, IPPROTO_TCP);
}

uint32_t mock_toeplitz(const uint8_t *frame, const struct mock_headers *h, const uint8_t *key)
{
    uint8_t tuple[36];
    uint32_t len = h->ip4 ? 8 : 32, hash = 0;
    uint32_t window = (uint32_t)mock_get16(key) << 16 | mock_get16(key + 2);
    memcpy(tuple, frame + h->l3 + (h->ip4 ? 12 : 8), len);
    memcpy(tuple + len, frame + h->tcp, 4);
    for (uint32_t i = 0; i < len + 4; i++) {
        unsigned input = tuple[i], next = key[i + 4];
        for (int bit = 7; bit >= 0; bit--) {
            hash ^= input >> bit & 1 ? window : 0;
            window = window << 1 | (next >> bit & 1);
        }
    }
    return hash;
}

bool mock_wire_loses(const struct mock_nic *nic, const uint8_t *frame, uint32_t len)
{
    const struct mock_profile *is = &nic->is;
    return is->link_down || (is->wire_mtu != 0 && len > is->wire_mtu + 18) ||
           (is->drop_ip6 && mock_headers_parse(frame, len).ip6);
}
