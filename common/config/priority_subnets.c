#include "priority_subnets.h"
#include "config_table.h"
#include "networks.h"

#define SEPARATORS " \t,"

/* Returns the next word and advances *list past it. The word is empty at the end of the list. */
static struct slice word_next(const char **list)
{
    *list += strspn(*list, SEPARATORS);
    struct slice word = slice_from(*list, strcspn(*list, SEPARATORS));
    *list += word.len;
    return word;
}

static bool subnet_parse(struct slice word, struct ip_prefix *subnet)
{
    char text[IP_ADDR_TEXT_SIZE + sizeof("/128")];
    if (word.len >= sizeof(text))
        return false;
    memcpy(text, word.data, word.len);
    text[word.len] = '\0';
    if (!ip_addr_parse(text, &subnet->addr, &subnet->bits))
        return false;
    subnet->bits += ip_addr_is4(&subnet->addr) ? 96 : 0;
    return true;
}

static bool list_validate(const char *directive, const char *list, bool takes_unix,
                          char err[CONFIG_ERROR_SIZE])
{
    struct ip_prefix subnet;
    unsigned count = 0;
    bool empty = list[0] == '\0';
    for (struct slice word; (word = word_next(&list)).len > 0; count++) {
        bool is_unix = takes_unix && slice_equal_word(word, "unix");
        if (!is_unix && !subnet_parse(word, &subnet))
            return refuse(err, "%s: '%.*s' is not an address%s", directive,
                          word.len < 64 ? (int)word.len : 64, (const char *)word.data,
                          takes_unix ? ", a CIDR subnet or unix" : " or a CIDR subnet");
    }
    if (empty || (count > 0 && count <= PRIORITY_SUBNETS_MAX))
        return true;
    return refuse(err, "%s takes 1 to %d subnets, or an empty string", directive,
                  PRIORITY_SUBNETS_MAX);
}

bool priority_subnets_validate(const char *list, char err[CONFIG_ERROR_SIZE])
{
    return list_validate("priority-subnets", list, true, err);
}

bool metrics_allow_validate(const char *list, char err[CONFIG_ERROR_SIZE])
{
    return list_validate("metrics-allow", list, false, err);
}

bool priority_subnets_include(const char *list, const char *peer)
{
    struct ip_addr address;
    struct ip_prefix subnet;
    uint16_t port;
    if (list[0] == '\0' || (peer != NULL && !ip_endpoint_parse(peer, &address, &port)))
        return false;
    for (struct slice word; (word = word_next(&list)).len > 0;) {
        if (peer == NULL && slice_equal_word(word, "unix"))
            return true;
        if (peer != NULL && subnet_parse(word, &subnet) &&
            ip_addr_is4(&subnet.addr) == ip_addr_is4(&address) &&
            ip_addr_prefix_equal(&address, &subnet.addr, subnet.bits))
            return true;
    }
    return false;
}
