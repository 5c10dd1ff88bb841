#include "loopback.h"
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define BACKLOG 65535 /* the kernel's bound is net.core.somaxconn */

/* ---- bind ---- */

/* Returns the loopback address of this family that a bind argument (without its leading '-')
 * includes, or "" if there is none. */
static const char *loopback_of(const char *word, bool ip6)
{
    struct in_addr a4;
    struct in6_addr a6;
    if (strcmp(word, "*") == 0 || strcmp(word, ip6 ? "::" : "0.0.0.0") == 0 ||
        (ip6 && strcmp(word, "::*") == 0))
        return ip6 ? "::1" : "127.0.0.1";
    if (ip6)
        return inet_pton(AF_INET6, word, &a6) == 1 && IN6_IS_ADDR_LOOPBACK(&a6) ? word : "";
    return inet_pton(AF_INET, word, &a4) == 1 && ntohl(a4.s_addr) >> 24 == IN_LOOPBACKNET ? word
                                                                                          : "";
}

static bool find(const char *bind, bool ip6, char address[LOOPBACK_TEXT_SIZE])
{
    address[0] = '\0';
    while (*bind != '\0' && address[0] == '\0') {
        char word[LOOPBACK_TEXT_SIZE];
        size_t len = strcspn(bind, " "), from = bind[0] == '-';
        if (len - from < sizeof(word)) {
            snprintf(word, sizeof(word), "%.*s", (int)(len - from), bind + from);
            snprintf(address, LOOPBACK_TEXT_SIZE, "%s", loopback_of(word, ip6));
        }
        bind += len + (bind[len] == ' ');
    }
    return address[0] != '\0';
}

unsigned loopback_addresses(const char *bind, char addresses[][LOOPBACK_TEXT_SIZE])
{
    unsigned count = find(bind, false, addresses[0]);
    return count + find(bind, true, addresses[count]);
}

/* ---- sockets ---- */

union address {
    struct sockaddr any;
    struct sockaddr_in ip4;
    struct sockaddr_in6 ip6;
};

static socklen_t address_from(const char *text, uint16_t port, union address *to)
{
    *to = (union address){.ip4 = {.sin_family = AF_INET, .sin_port = htons(port)}};
    if (inet_pton(AF_INET, text, &to->ip4.sin_addr) == 1)
        return sizeof(to->ip4);
    *to = (union address){.ip6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)}};
    return inet_pton(AF_INET6, text, &to->ip6.sin6_addr) == 1 ? sizeof(to->ip6) : 0;
}

int loopback_listen(const char *address, uint16_t port)
{
    union address to;
    const int one = 1;
    socklen_t len = address_from(address, port, &to);
    int fd = socket(to.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return -1;
    /* Accepted sockets inherit these options. */
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    if (bind(fd, &to.any, len) == 0 && listen(fd, BACKLOG) == 0)
        return fd;
    int why = errno;
    close(fd);
    errno = why;
    return -1;
}

void loopback_name_peer(int fd, char *text, size_t size)
{
    union address peer = {0};
    socklen_t len = sizeof(peer);
    char host[INET6_ADDRSTRLEN] = "?";
    (void)getpeername(fd, &peer.any, &len);
    bool ip6 = peer.any.sa_family == AF_INET6;
    (void)inet_ntop(ip6 ? AF_INET6 : AF_INET,
                    ip6 ? (const void *)&peer.ip6.sin6_addr : &peer.ip4.sin_addr, host,
                    sizeof(host));
    snprintf(text, size, ip6 ? "[%s]:%u" : "%s:%u", host,
             ntohs(ip6 ? peer.ip6.sin6_port : peer.ip4.sin_port));
}
