#include "ip6_headers.h"
#include <netinet/in.h>
#include <string.h>
#include <rte_mbuf.h>

#define FIXED_HEADER_LEN 40
#define FIXED_NEXT_HEADER_AT 6

static enum ip6_walk fail(struct ip6_headers *h, enum ip6_walk result, enum icmp_problem problem,
                          uint32_t at)
{
    h->problem = problem;
    h->problem_at = at;
    return result;
}

/* Checks the options of the header at offset `at`. The two highest bits of an option's type say
 * what a node that does not know it must do (RFC 8200, 4.2); 0 means to skip it. */
static bool options_allow(const uint8_t *options, unsigned len, uint32_t at, struct ip6_headers *h)
{
    static const enum icmp_problem by_action[4] = {
        [2] = ICMP_PROBLEM_OPTION_MULTICAST, [3] = ICMP_PROBLEM_OPTION};
    for (unsigned i = 2; i < len;) {
        if (options[i] == 0) {
            i++;
            continue;
        }
        if (i + 2 > len || i + 2 + options[i + 1] > len)
            return false;
        if (options[i] >> 6 != 0) {
            fail(h, IP6_WALK_OPTIONS, by_action[options[i] >> 6], at + i);
            return false;
        }
        i += 2u + options[i + 1];
    }
    return true;
}

static enum ip6_walk walk_fragment(const uint8_t *header, struct ip6_headers *h)
{
    uint16_t word;
    uint32_t id;
    memcpy(&word, header + 2, 2);
    memcpy(&id, header + 4, 4);
    word = __builtin_bswap16(word);
    h->fragment_offset = word & 0xfff8;
    h->fragment_more = word & 1;
    h->fragment_id = __builtin_bswap32(id);
    return h->fragment_offset == 0 && !h->fragment_more ? IP6_WALK_UPPER : IP6_WALK_FRAGMENT;
}

bool ip6_is_extension(uint8_t proto)
{
    return proto == IPPROTO_HOPOPTS || proto == IPPROTO_ROUTING || proto == IPPROTO_DSTOPTS ||
           proto == IPPROTO_FRAGMENT;
}

enum ip6_walk ip6_headers_walk(const struct rte_mbuf *m, uint32_t at, uint8_t next,
                               struct ip6_headers *h)
{
    uint8_t copy[IP6_HEADERS_BYTES_MAX];
    uint32_t first = at;
    *h = (struct ip6_headers){
        .proto = next, .at = at, .proto_at = at - FIXED_HEADER_LEN + FIXED_NEXT_HEADER_AT};
    for (unsigned count = 0; ip6_is_extension(h->proto); count++) {
        const uint8_t *header = rte_pktmbuf_read(m, h->at, 8, copy);
        if (header == NULL || count == IP6_HEADERS_MAX)
            return IP6_WALK_BAD;
        if (h->proto == IPPROTO_HOPOPTS && count > 0)
            return fail(h, IP6_WALK_BAD, ICMP_PROBLEM_PROTOCOL, h->proto_at);
        unsigned len = h->proto == IPPROTO_FRAGMENT ? 8 : (header[1] + 1u) * 8;
        if (h->at + len - first > IP6_HEADERS_BYTES_MAX)
            return IP6_WALK_BAD;
        header = rte_pktmbuf_read(m, h->at, len, copy);
        if (header == NULL)
            return IP6_WALK_BAD;
        uint8_t kind = h->proto;
        h->proto = header[0];
        h->proto_at = h->at;
        h->at += len;
        if (kind == IPPROTO_FRAGMENT) {
            if (walk_fragment(header, h) == IP6_WALK_FRAGMENT)
                return IP6_WALK_FRAGMENT;
        } else if (kind == IPPROTO_ROUTING) {
            if (header[3] != 0) /* segments left: we do not forward */
                return fail(h, IP6_WALK_OPTIONS, ICMP_PROBLEM_FIELD, h->proto_at + 2);
        } else if (!options_allow(header, len, h->proto_at, h)) {
            return IP6_WALK_OPTIONS;
        }
    }
    return IP6_WALK_UPPER;
}
