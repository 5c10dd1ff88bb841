#include "bind_list.h"
#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>

#define WORD_SIZE 256 /* a host name */

/* Takes the next word of *bind without its '-', and spells a wildcard as an address. Returns false
 * at the end. */
static bool word_next(const char **bind, char word[WORD_SIZE], bool *optional)
{
    const char *at = *bind + strspn(*bind, " ");
    if (*at == '\0')
        return false;
    *optional = *at == '-';
    at += *optional;
    size_t len = strcspn(at, " ");
    *bind = at + len;
    snprintf(word, WORD_SIZE, "%.*s", (int)(len < WORD_SIZE ? len : WORD_SIZE - 1), at);
    if (strcmp(word, "*") == 0)
        strcpy(word, "0.0.0.0");
    else if (strcmp(word, "::*") == 0)
        strcpy(word, "::");
    return true;
}

/* Returns 0 or an error of getaddrinfo(). As in Redis, a host name stands for its IPv4 address. */
static int address_find(const char *word, bool resolve, char text[BIND_ADDRESS_SIZE])
{
    const struct addrinfo hints = {.ai_flags = resolve ? 0 : AI_NUMERICHOST,
                                   .ai_family = strchr(word, ':') ? AF_INET6 : AF_INET,
                                   .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    int error = getaddrinfo(word, NULL, &hints, &found);
    if (error != 0)
        return error;
    error = getnameinfo(found->ai_addr, found->ai_addrlen, text, BIND_ADDRESS_SIZE, NULL, 0,
                        NI_NUMERICHOST);
    freeaddrinfo(found);
    return error;
}

bool bind_list_parse(const char *bind, bool resolve, struct bind_list *list, char *err,
                     size_t err_size)
{
    char word[WORD_SIZE];
    bool optional;
    for (list->count = 0; word_next(&bind, word, &optional); list->count++) {
        if (list->count == BIND_ADDRESSES_MAX) {
            snprintf(err, err_size, "Too many bind addresses specified: the limit is %d",
                     BIND_ADDRESSES_MAX);
            return false;
        }
        list->at[list->count].optional = optional;
        int error = address_find(word, resolve, list->at[list->count].text);
        if (error != 0) {
            snprintf(err, err_size, "bind '%.100s' is not an address: %s", word,
                     resolve ? gai_strerror(error) : "host names are resolved only at startup");
            return false;
        }
    }
    return true;
}

bool bind_list_metrics(const char *bind, struct bind_list *list, char *err, size_t err_size)
{
    if (bind_list_parse(bind, false, list, err, err_size))
        return true;
    snprintf(err, err_size, "metrics-bind takes up to %d IP addresses, '*' or '::*', not '%.100s'",
             BIND_ADDRESSES_MAX, bind);
    return false;
}

/* Returns the loopback address of this family that the word includes, or NULL. */
static const char *loopback_of(const char *word, bool ip6)
{
    struct in_addr a4;
    struct in6_addr a6;
    if (strcmp(word, ip6 ? "::" : "0.0.0.0") == 0)
        return ip6 ? "::1" : "127.0.0.1";
    bool loopback = ip6 ? inet_pton(AF_INET6, word, &a6) == 1 && IN6_IS_ADDR_LOOPBACK(&a6)
                        : inet_pton(AF_INET, word, &a4) == 1 && ntohl(a4.s_addr) >> 24 == 127;
    return loopback ? word : NULL;
}

static void loopback_add(const char *bind, bool ip6, struct bind_list *list)
{
    char word[WORD_SIZE];
    bool optional;
    while (word_next(&bind, word, &optional)) {
        /* Here "*" covers both families. */
        const char *found = loopback_of(ip6 && bind[-1] == '*' ? "::" : word, ip6);
        if (found == NULL)
            continue;
        list->at[list->count] = (struct bind_address){.optional = optional};
        snprintf(list->at[list->count++].text, BIND_ADDRESS_SIZE, "%.*s", INET6_ADDRSTRLEN, found);
        return;
    }
}

void bind_list_loopbacks(const char *bind, struct bind_list *list)
{
    list->count = 0;
    loopback_add(bind, false, list);
    loopback_add(bind, true, list);
}

bool bind_address_is_skipped(const struct bind_address *address, int error)
{
    return error == EAFNOSUPPORT || error == EPROTONOSUPPORT ||
           (error == EADDRNOTAVAIL && address->optional);
}
