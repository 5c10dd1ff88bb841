#include "dhcp_message.h"
#include <string.h>

enum {
    AT_XID = 4,
    AT_SECS = 8,
    AT_CIADDR = 12,
    AT_YIADDR = 16,
    AT_CHADDR = 28,
    AT_SNAME = 44,
    AT_FILE = 108,
    AT_COOKIE = 236,
    AT_OPTIONS = 240,
};

enum {
    OPTION_PAD = 0,
    OPTION_NETMASK = 1,
    OPTION_ROUTER = 3,
    OPTION_MTU = 26,
    OPTION_REQUESTED_ADDRESS = 50,
    OPTION_LEASE_TIME = 51,
    OPTION_OVERLOAD = 52,
    OPTION_TYPE = 53,
    OPTION_SERVER = 54,
    OPTION_PARAMETERS = 55,
    OPTION_MESSAGE_SIZE = 57,
    OPTION_RENEW_TIME = 58,
    OPTION_REBIND_TIME = 59,
    OPTION_CLIENT_ID = 61,
    OPTION_ROUTES = 121,
    OPTION_END = 255,
};

#define BOOTREQUEST 1
#define BOOTREPLY 2
#define ETHERNET 1
#define COOKIE 0x63825363u
#define MTU_MIN 576
#define MESSAGE_MAX 1500

static uint32_t number_get(const uint8_t *at, size_t len)
{
    uint32_t number = 0;
    for (size_t i = 0; i < len; i++)
        number = number << 8 | at[i];
    return number;
}

static void number_put(uint8_t *at, size_t len, uint32_t number)
{
    for (; len > 0; number >>= 8)
        at[--len] = (uint8_t)number;
}

/* ---- options ---- */

/* The fields that hold options, in the order of RFC 3396, 5. */
struct options {
    unsigned count;
    struct {
        const uint8_t *at;
        size_t len;
    } field[3];
};

struct value {
    size_t len;
    uint8_t bytes[MESSAGE_MAX];
};

static void field_add(struct options *o, const uint8_t *at, size_t len)
{
    o->field[o->count].at = at;
    o->field[o->count++].len = len;
}

/* Concatenates all instances of an option. Returns false if any option overruns its field. */
static bool option_get(const struct options *o, uint8_t code, struct value *value)
{
    value->len = 0;
    for (unsigned f = 0; f < o->count; f++) {
        const uint8_t *at = o->field[f].at, *end = at + o->field[f].len;
        while (at < end && *at != OPTION_END) {
            if (*at == OPTION_PAD) {
                at++;
                continue;
            }
            if (end - at < 2 || end - at - 2 < at[1])
                return false;
            if (*at == code) {
                memcpy(value->bytes + value->len, at + 2, at[1]);
                value->len += at[1];
            }
            at += 2 + at[1];
        }
    }
    return true;
}

/* Returns the option's value, or 0 if it is missing or does not have that length. */
static uint32_t option_number(const struct options *o, uint8_t code, size_t len)
{
    struct value value;
    return option_get(o, code, &value) && value.len == len ? number_get(value.bytes, len) : 0;
}

static bool options_find(const uint8_t *bytes, size_t len, struct options *o)
{
    struct value unused;
    o->count = 0;
    field_add(o, bytes + AT_OPTIONS, len - AT_OPTIONS);
    uint32_t overload = option_number(o, OPTION_OVERLOAD, 1);
    if (overload & 1)
        field_add(o, bytes + AT_FILE, AT_COOKIE - AT_FILE);
    if (overload & 2)
        field_add(o, bytes + AT_SNAME, AT_FILE - AT_SNAME);
    return option_get(o, OPTION_END, &unused);
}

/* ---- replies ---- */

static uint32_t mask_of(uint32_t prefix)
{
    return prefix == 0 ? 0 : UINT32_MAX << (32 - prefix);
}

static bool is_unicast(uint32_t address)
{
    uint32_t first = address >> 24;
    return first != 0 && first != 127 && first < 224;
}

static bool is_gateway(const struct dhcp_settings *s, uint32_t address)
{
    return is_unicast(address) && address != s->address;
}

static void route_add(struct dhcp_settings *s, struct dhcp_route route)
{
    if (route.gateway == s->address) /* another notation for an on-link route */
        route.gateway = 0;
    if (route.gateway != 0 && !is_gateway(s, route.gateway))
        return;
    if (route.prefix == 0 && route.gateway != 0)
        s->gateway = s->gateway != 0 ? s->gateway : route.gateway;
    else if (s->route_count < DHCP_ROUTES_MAX)
        s->routes[s->route_count++] = route;
    else
        s->routes_dropped++;
}

/* Reads classless static routes. Returns false, and leaves s unchanged, if there is no valid
 * option. */
static bool routes_read(const struct options *o, struct dhcp_settings *s)
{
    struct value value;
    struct dhcp_settings with = *s;
    if (!option_get(o, OPTION_ROUTES, &value) || value.len == 0)
        return false;
    for (size_t at = 0; at < value.len;) {
        uint32_t prefix = value.bytes[at++];
        size_t octets = (prefix + 7) / 8;
        uint8_t destination[4] = {0};
        if (prefix > 32 || value.len - at < octets + 4)
            return false;
        memcpy(destination, value.bytes + at, octets);
        route_add(&with,
                  (struct dhcp_route){.destination = number_get(destination, 4) & mask_of(prefix),
                                      .gateway = number_get(value.bytes + at + octets, 4),
                                      .prefix = prefix});
        at += octets + 4;
    }
    *s = with;
    return true;
}

static void router_read(const struct options *o, struct dhcp_settings *s)
{
    struct value value;
    if (!option_get(o, OPTION_ROUTER, &value) || value.len % 4 != 0)
        return;
    for (size_t at = 0; at < value.len && s->gateway == 0; at += 4) {
        if (is_gateway(s, number_get(value.bytes + at, 4)))
            s->gateway = number_get(value.bytes + at, 4);
    }
}

static const char *settings_read(const struct options *o, struct dhcp_settings *s)
{
    uint32_t mask = option_number(o, OPTION_NETMASK, 4);
    if (mask == 0) /* the address class applies */
        mask = mask_of(s->address >> 31 == 0 ? 8 : s->address >> 30 == 2 ? 16 : 24);
    s->prefix = (uint32_t)__builtin_popcount(mask);
    if (mask != mask_of(s->prefix))
        return "the netmask is not contiguous";
    uint32_t host = s->address & ~mask;
    if (!is_unicast(s->address) || (s->prefix < 31 && (host == 0 || host == ~mask)))
        return "the address is not a valid host address";
    uint32_t mtu = option_number(o, OPTION_MTU, 2);
    s->mtu = mtu >= MTU_MIN ? mtu : 0;
    if (!routes_read(o, s)) /* the routes replace the router option (RFC 3442) */
        router_read(o, s);
    return NULL;
}

/* The defaults of T1 and T2 are those of RFC 2131, 4.4.5. */
static bool times_read(const struct options *o, struct dhcp_reply *r)
{
    r->lease_s = option_number(o, OPTION_LEASE_TIME, 4);
    r->renew_s = option_number(o, OPTION_RENEW_TIME, 4);
    r->rebind_s = option_number(o, OPTION_REBIND_TIME, 4);
    if (r->rebind_s < 2 || r->rebind_s >= r->lease_s)
        r->rebind_s = (uint32_t)((uint64_t)r->lease_s * 7 / 8);
    if (r->renew_s == 0 || r->renew_s >= r->rebind_s)
        r->renew_s = r->lease_s / 2 < r->rebind_s ? r->lease_s / 2 : r->rebind_s / 2;
    return r->lease_s >= DHCP_LEASE_MIN_S;
}

const char *dhcp_reply_parse(const uint8_t *bytes, size_t len, struct dhcp_reply *r)
{
    struct options o;
    memset(r, 0, sizeof(*r));
    if (len < AT_OPTIONS || len > MESSAGE_MAX || bytes[0] != BOOTREPLY || bytes[1] != ETHERNET ||
        bytes[2] != sizeof(r->client_mac) || number_get(bytes + AT_COOKIE, 4) != COOKIE)
        return "the header is invalid";
    if (!options_find(bytes, len, &o))
        return "an option is truncated";
    uint32_t type = option_number(&o, OPTION_TYPE, 1);
    if (type != DHCP_OFFER && type != DHCP_ACK && type != DHCP_NAK)
        return "the message type is missing or unexpected";
    r->type = (enum dhcp_type)type;
    r->xid = number_get(bytes + AT_XID, 4);
    memcpy(r->client_mac, bytes + AT_CHADDR, sizeof(r->client_mac));
    r->server = option_number(&o, OPTION_SERVER, 4);
    if (r->type == DHCP_NAK)
        return NULL;
    if (r->server == 0)
        return "the server identifier is missing";
    if (!times_read(&o, r))
        return "the lease time is missing or too short";
    r->settings.address = number_get(bytes + AT_YIADDR, 4);
    return settings_read(&o, &r->settings);
}

/* ---- requests ---- */

static uint8_t *option_put(uint8_t *at, uint8_t code, const uint8_t *value, uint8_t len)
{
    at[0] = code;
    at[1] = len;
    memcpy(at + 2, value, len);
    return at + 2 + len;
}

/* Omits the option if the number is 0. */
static uint8_t *option_put_number(uint8_t *at, uint8_t code, uint8_t len, uint32_t number)
{
    uint8_t value[4];
    number_put(value, len, number);
    return number == 0 ? at : option_put(at, code, value, len);
}

void dhcp_request_write(const struct dhcp_request *r, uint8_t bytes[DHCP_REQUEST_SIZE])
{
    /* RFC 3442 requires the routes before the router. */
    static const uint8_t wanted[] = {OPTION_NETMASK,    OPTION_ROUTES,     OPTION_ROUTER,
                                     OPTION_MTU,        OPTION_LEASE_TIME, OPTION_RENEW_TIME,
                                     OPTION_REBIND_TIME};
    uint8_t id[1 + sizeof(r->mac)] = {ETHERNET};
    memcpy(id + 1, r->mac, sizeof(r->mac));
    memset(bytes, 0, DHCP_REQUEST_SIZE);
    bytes[0] = BOOTREQUEST;
    bytes[1] = ETHERNET;
    bytes[2] = sizeof(r->mac);
    number_put(bytes + AT_XID, 4, r->xid);
    number_put(bytes + AT_SECS, 2, r->elapsed_s);
    number_put(bytes + AT_CIADDR, 4, r->client_address);
    memcpy(bytes + AT_CHADDR, r->mac, sizeof(r->mac));
    number_put(bytes + AT_COOKIE, 4, COOKIE);
    uint8_t *at = option_put_number(bytes + AT_OPTIONS, OPTION_TYPE, 1, r->type);
    at = option_put(at, OPTION_CLIENT_ID, id, sizeof(id));
    at = option_put_number(at, OPTION_REQUESTED_ADDRESS, 4, r->requested_address);
    at = option_put_number(at, OPTION_SERVER, 4, r->server);
    if (r->type != DHCP_DECLINE) {
        uint32_t size = r->mtu < MESSAGE_MAX ? r->mtu : MESSAGE_MAX;
        at = option_put_number(at, OPTION_MESSAGE_SIZE, 2, size);
        at = option_put(at, OPTION_PARAMETERS, wanted, sizeof(wanted));
    }
    *at = OPTION_END;
}
