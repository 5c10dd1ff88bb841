/* The floating-ip directive. Its value is either a complete list, or +ADDRESS and -ADDRESS changes
 * that leave the other addresses alone, so that independent scripts can each move their own. */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "config_lease.h"
#include "config_table.h"
#include "networks.h"
#include "reserve.h"

#define TEXT_MAX 4096 /* maximum value length; ample for FLOATING_IP_MAX addresses */

struct list {
    int count;
    struct ip_addr host[FLOATING_IP_MAX];
    bool named[FLOATING_IP_MAX]; /* the address was set by CONFIG SET, not at startup */
};

/* Rejects an IPv4 address in IPv6 notation. */
static bool host_parse(const char *text, struct ip_addr *h)
{
    return ip_addr_parse(text, h, NULL) && !(ip_addr_is4(h) && strchr(text, ':'));
}

static const char *host_text(const struct ip_addr *h, char text[IP_ADDR_TEXT_SIZE])
{
    ip_addr_format(h, text);
    return text;
}

/* Rejects multicast, reserved, unspecified, loopback and IPv6 link-local addresses. */
static bool can_float(const struct ip_addr *h)
{
    static const struct ip_addr none, loopback = {.b = {[15] = 1}};
    if (ip_addr_is4(h))
        return h->b[12] != 0 && h->b[12] != 127 && h->b[12] < 224;
    bool link_local = h->b[0] == 0xfe && (h->b[1] & 0xc0) == 0x80;
    return h->b[0] != 0xff && !link_local && !ip_addr_equal(h, &none) &&
           !ip_addr_equal(h, &loopback);
}

static int list_find(const struct list *l, const struct ip_addr *h)
{
    for (int i = 0; i < l->count; i++) {
        if (ip_addr_equal(&l->host[i], h))
            return i;
    }
    return -1;
}

static void list_remove(struct list *l, int at)
{
    size_t after = (size_t)(--l->count - at);
    memmove(&l->host[at], &l->host[at + 1], after * sizeof(l->host[0]));
    memmove(&l->named[at], &l->named[at + 1], after * sizeof(l->named[0]));
}

/* Parses the current value. Only this file writes it, so it is valid. */
static struct list list_of(const struct config *config)
{
    struct list l = {0};
    char text[TEXT_MAX], *rest, *word;
    snprintf(text, sizeof(text), "%s", config->floating_ip);
    for (word = strtok_r(text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest))
        CHECK(l.count < FLOATING_IP_MAX && host_parse(word, &l.host[l.count++]));
    for (int i = 0; i < l.count; i++)
        l.named[i] = config->floating_named >> i & 1;
    return l;
}

static bool take_word(struct list *l, const char *word, bool booting, char err[CONFIG_ERROR_SIZE])
{
    char sign = word[0] == '+' || word[0] == '-' ? word[0] : '\0';
    const char *name = sign ? word + 1 : word;
    struct ip_addr h;
    if (strchr(name, '/') != NULL)
        return refuse(err,
                      "'%.64s' has a prefix length; floating-ip takes addresses without one, "
                      "because ip and ip6 define the subnets",
                      word);
    if (!host_parse(name, &h))
        return refuse(err, "'%.64s' is not an address; expected for example 10.77.0.9 or fd77::9",
                      word);
    if (!can_float(&h))
        return refuse(err,
                      "'%.64s' cannot be a floating IP: it is a multicast, loopback, link-local or "
                      "reserved address",
                      word);
    int at = list_find(l, &h);
    if (sign == '-') {
        if (at >= 0)
            list_remove(l, at);
        return true;
    }
    if (at >= 0 && sign != '+')
        return refuse(err, "'%.64s' is listed twice", word);
    if (at < 0 && l->count == FLOATING_IP_MAX)
        return refuse(err, "floating-ip takes at most %d addresses", FLOATING_IP_MAX);
    if (at < 0)
        at = l->count++;
    l->host[at] = h;
    l->named[at] = !booting;
    return true;
}

static void list_store(struct config *config, const struct list *l)
{
    char text[FLOATING_IP_MAX * (INET6_ADDRSTRLEN + 1) + 1] = "", one[INET6_ADDRSTRLEN];
    size_t len = 0;
    config->floating_named = 0;
    for (int i = 0; i < l->count; i++)
        config->floating_named |= (uint32_t)l->named[i] << i;
    for (int i = 0; i < l->count; i++)
        len += (size_t)snprintf(text + len, sizeof(text) - len, "%s%s", i > 0 ? " " : "",
                                host_text(&l->host[i], one));
    free(config->floating_ip);
    config->floating_ip = must_strdup(text);
}

bool floating_ip_set(struct config *config, const struct slice *words, int word_count, bool booting,
                     char err[CONFIG_ERROR_SIZE])
{
    char text[TEXT_MAX], *rest, *word;
    size_t len = 0;
    for (int i = 0; i < word_count; i++) {
        if (words[i].len > 0 && memchr(words[i].data, '\0', words[i].len))
            return refuse(err, "floating-ip must not contain a NUL byte");
        if (words[i].len >= sizeof(text) - len - 1)
            return refuse(err, "floating-ip takes at most %d addresses", FLOATING_IP_MAX);
        len += (size_t)snprintf(text + len, sizeof(text) - len, "%.*s ", (int)words[i].len,
                                (const char *)words[i].data);
    }
    struct list l = {0};
    bool changes = false;
    int count = 0;
    for (word = strtok_r(text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        bool has_sign = word[0] == '+' || word[0] == '-';
        if (count++ == 0 && has_sign) {
            changes = true;
            l = list_of(config);
        }
        if (has_sign != changes)
            return refuse(err, "floating-ip takes either a complete list or changes (+ADDRESS, "
                               "-ADDRESS), not both");
        if (!take_word(&l, word, booting, err))
            return false;
    }
    list_store(config, &l);
    return true;
}

bool config_floating_named(const struct config *config, const char *address)
{
    struct list l = list_of(config);
    struct ip_addr h;
    int at = host_parse(address, &h) ? list_find(&l, &h) : -1;
    return at >= 0 && l.named[at];
}

/* The subnet of ip or ip6, such as "10.77.0.1/24". Invalid values are skipped here and rejected by
 * main/machine.c. */
struct subnet {
    struct ip_addr own;
    int prefix;
};

static bool subnet_parse(const char *text, struct subnet *n)
{
    char host[INET6_ADDRSTRLEN];
    size_t len = strcspn(text, "/");
    if (len >= sizeof(host) || text[len] == '\0')
        return false;
    memcpy(host, text, len);
    host[len] = '\0';
    n->prefix = atoi(text + len + 1);
    return host_parse(host, &n->own);
}

/* Returns true for the network or broadcast address of an IPv4 subnet (RFC 1122, 3.2.1.3). A /31 or
 * /32 has neither (RFC 3021). */
static bool is_network_or_broadcast(const struct subnet *n, const struct ip_addr *h)
{
    if (!ip_addr_is4(h) || n->prefix < 1 || n->prefix > 30)
        return false;
    uint32_t own = ntohl(n->own.w[3]), a = ntohl(h->w[3]), mask = UINT32_MAX << (32 - n->prefix);
    return ((own ^ a) & mask) == 0 && ((a & ~mask) == 0 || (a & ~mask) == ~mask);
}

static bool is_in_use(const struct ip_addr *h)
{
    struct list current = list_of(config_get());
    return list_find(&current, h) >= 0;
}

static bool host_fits(const struct config *config, const struct ip_addr *h,
                      char err[CONFIG_ERROR_SIZE])
{
    const char *directive = ip_addr_is4(h) ? "ip" : "ip6";
    const char *own = ip_addr_is4(h) ? config->ip : config->ip6;
    const char *gateway = ip_addr_is4(h) ? config->gateway : config->gateway6;
    char text[INET6_ADDRSTRLEN], leased[CONFIG_IP_SIZE];
    struct subnet n;
    struct ip_addr other;
    host_text(h, text);
    if (own[0] == '\0')
        return refuse(err, "floating-ip %s needs %s, the node's permanent address", text,
                      directive);
    if (host_parse(gateway, &other) && ip_addr_equal(&other, h))
        return refuse(err, "floating-ip %s is the gateway's address", text);
    if (!subnet_parse(ip_addr_is4(h) ? config_ip(config, leased) : own, &n))
        return true;
    /* A lease that arrived after the address must not make every CONFIG SET fail. */
    if (ip_addr_is4(h) && config_uses_dhcp(config) && is_in_use(h))
        return true;
    if (ip_addr_equal(&n.own, h))
        return refuse(err, "floating-ip %s is the node's own address", text);
    if (is_network_or_broadcast(&n, h))
        return refuse(err, "floating-ip %s is the subnet's network or broadcast address", text);
    return true;
}

bool floating_ip_fits(const struct config *config, const struct networks *networks,
                      char err[CONFIG_ERROR_SIZE])
{
    struct list l = list_of(config);
    for (int i = 0; i < l.count; i++) {
        /* networks_parse() has checked the addresses of the further networks. */
        if (networks_find(networks, &l.host[i]) == 0 && !host_fits(config, &l.host[i], err))
            return false;
    }
    return true;
}
