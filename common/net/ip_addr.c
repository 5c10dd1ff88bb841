#include "ip_addr.h"
#include <arpa/inet.h>
#include "numbers.h"

bool ip_addr_prefix_equal(const struct ip_addr *a, const struct ip_addr *b, unsigned bits)
{
    unsigned bytes = bits / 8, rest = bits % 8;
    if (memcmp(a->b, b->b, bytes) != 0)
        return false;
    return rest == 0 || (a->b[bytes] ^ b->b[bytes]) >> (8 - rest) == 0;
}

void ip_addr_format(const struct ip_addr *a, char *buf)
{
    if (!ip_addr_is4(a)) {
        inet_ntop(AF_INET6, a->b, buf, IP_ADDR_TEXT_SIZE);
        return;
    }
    /* Several times faster than inet_ntop(), which calls sprintf(). */
    const uint8_t *octets = (const uint8_t *)&a->w[3];
    for (unsigned i = 0; i < sizeof(a->w[3]); i++) {
        buf += format_u64(buf, octets[i]);
        *buf++ = '.';
    }
    buf[-1] = '\0';
}

/* Decimal digits only, at most three, no sign, no leading zero. */
static bool parse_prefix(const char *text, unsigned max, unsigned *prefix)
{
    unsigned value = 0, digits = 0;
    for (; *text >= '0' && *text <= '9' && digits < 3; text++, digits++)
        value = value * 10 + (unsigned)(*text - '0');
    if (*text != '\0' || digits == 0 || value > max || (digits > 1 && text[-(int)digits] == '0'))
        return false;
    *prefix = value;
    return true;
}

bool ip_addr_parse(const char *text, struct ip_addr *a, unsigned *prefix)
{
    char host[IP_ADDR_TEXT_SIZE];
    const char *slash = strchr(text, '/');
    size_t len = slash ? (size_t)(slash - text) : strlen(text);
    if (len >= sizeof host || (slash && prefix == NULL))
        return false;
    memcpy(host, text, len);
    host[len] = '\0';

    uint32_t be;
    if (inet_pton(AF_INET, host, &be) == 1)
        *a = ip_addr_from4(be);
    else if (inet_pton(AF_INET6, host, a->b) != 1)
        return false;
    unsigned max = ip_addr_is4(a) ? 32 : 128;
    if (prefix == NULL)
        return true;
    *prefix = max;
    return slash == NULL || parse_prefix(slash + 1, max, prefix);
}

bool ip_endpoint_parse(const char *text, struct ip_addr *a, uint16_t *port)
{
    char host[IP_ADDR_TEXT_SIZE];
    const char *colon = strrchr(text, ':');
    bool bracketed = text[0] == '[';
    size_t len = strcspn(text + bracketed, bracketed ? "%]" : ":");
    uint64_t number;
    if (len >= sizeof(host) || colon == NULL || !parse_u64(slice_str(colon + 1), &number) ||
        number > UINT16_MAX)
        return false;
    memcpy(host, text + bracketed, len);
    host[len] = '\0';
    *port = (uint16_t)number;
    return ip_addr_parse(host, a, NULL);
}
