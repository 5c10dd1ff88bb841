#include "kernel_socket.h"
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define BACKLOG 65535 /* the kernel lowers it to net.core.somaxconn */
#define KEEPALIVE_PROBES 3
#define KEEPALIVE_MAX_S 32767 /* the kernel refuses more */

union address {
    struct sockaddr any;
    struct sockaddr_in ip4;
    struct sockaddr_in6 ip6;
};

static void option_set(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof(value));
}

static int socket_new(int family)
{
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0)
        option_set(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    return fd;
}

static int socket_fail(int fd, int error)
{
    if (fd >= 0)
        close(fd);
    errno = error;
    return -1;
}

int kernel_socket_listen(const char *address, uint16_t port)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
                                   .ai_socktype = SOCK_STREAM};
    struct addrinfo *at;
    char service[8];
    snprintf(service, sizeof(service), "%u", port);
    if (getaddrinfo(address, service, &hints, &at) != 0)
        return socket_fail(-1, EINVAL);
    int fd = socket_new(at->ai_family);
    if (fd >= 0)
        option_set(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    if (fd >= 0 && at->ai_family == AF_INET6)
        option_set(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    bool listens =
        fd >= 0 && bind(fd, at->ai_addr, at->ai_addrlen) == 0 && listen(fd, BACKLOG) == 0;
    int error = errno;
    freeaddrinfo(at);
    return listens ? fd : socket_fail(fd, error);
}

static bool is_link_local(const uint8_t address[16])
{
    return memcmp(address, "\xfe\x80\0\0", 4) == 0;
}

void kernel_socket_scope_put(uint8_t address[16], uint32_t scope)
{
    if (is_link_local(address) && scope != 0)
        memcpy(address + 4, &scope, sizeof(scope));
}

uint32_t kernel_socket_scope_take(uint8_t address[16])
{
    uint32_t scope = 0;
    if (is_link_local(address)) {
        memcpy(&scope, address + 4, sizeof(scope));
        memset(address + 4, 0, sizeof(scope));
    }
    return scope;
}

static socklen_t address_from(const struct ip_addr *ip, uint16_t port, union address *to)
{
    if (ip_addr_is4(ip)) {
        to->ip4 = (struct sockaddr_in){
            .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = ip->w[3]};
        return sizeof(to->ip4);
    }
    to->ip6 = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(port)};
    memcpy(&to->ip6.sin6_addr, ip->b, sizeof(ip->b));
    to->ip6.sin6_scope_id = kernel_socket_scope_take(to->ip6.sin6_addr.s6_addr);
    return sizeof(to->ip6);
}

static _Atomic(uint64_t) unavailable_files; /* relaxed: it is only reported */

void kernel_socket_unavailable_set(uint64_t files)
{
    atomic_store_explicit(&unavailable_files, files, memory_order_relaxed);
}

int64_t kernel_socket_clients_max(int64_t maxclients)
{
    struct rlimit files;
    uint64_t unavailable = atomic_load_explicit(&unavailable_files, memory_order_relaxed);
    if (getrlimit(RLIMIT_NOFILE, &files) != 0 ||
        files.rlim_cur >= (uint64_t)maxclients + unavailable)
        return maxclients;
    return files.rlim_cur > unavailable ? (int64_t)(files.rlim_cur - unavailable) : 0;
}

/* The kernel hands out the lowest free descriptor, so all below fd are in use. */
static bool is_reserved(int fd)
{
    struct rlimit files;
    return getrlimit(RLIMIT_NOFILE, &files) == 0 &&
           (rlim_t)fd + KERNEL_SOCKET_FILES_RESERVED >= files.rlim_cur;
}

int kernel_socket_connect(const struct ip_addr *address, uint16_t port,
                          const struct ip_addr *source)
{
    union address to, from;
    socklen_t len = address_from(address, port, &to);
    int fd = socket_new(to.any.sa_family);
    if (fd < 0)
        return -1;
    if (is_reserved(fd))
        return socket_fail(fd, EMFILE);
    if (source != NULL && address_from(source, 0, &from) == len) {
        option_set(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1);
        if (bind(fd, &from.any, len) != 0)
            return socket_fail(fd, errno);
    }
    return connect(fd, &to.any, len) == 0 || errno == EINPROGRESS ? fd : socket_fail(fd, errno);
}

/* ---- the ends ---- */

static bool end_get(int fd, bool peer, struct ip_addr *ip, uint16_t *port)
{
    union address end = {0};
    socklen_t len = sizeof(end);
    if ((peer ? getpeername(fd, &end.any, &len) : getsockname(fd, &end.any, &len)) != 0)
        return false;
    if (end.any.sa_family == AF_INET6) {
        memcpy(ip->b, &end.ip6.sin6_addr, sizeof(ip->b));
        *port = ntohs(end.ip6.sin6_port);
        return true;
    }
    *ip = ip_addr_from4(end.ip4.sin_addr.s_addr);
    *port = ntohs(end.ip4.sin_port);
    return end.any.sa_family == AF_INET;
}

static bool end_name(int fd, bool peer, char *text, size_t size)
{
    struct ip_addr ip;
    uint16_t port;
    char host[IP_ADDR_TEXT_SIZE];
    if (!end_get(fd, peer, &ip, &port)) {
        snprintf(text, size, "?:0");
        return false;
    }
    ip_addr_format(&ip, host);
    snprintf(text, size, ip_addr_is4(&ip) ? "%s:%u" : "[%s]:%u", host, port);
    return true;
}

bool kernel_socket_name_local(int fd, char *text, size_t size)
{
    return end_name(fd, false, text, size);
}

bool kernel_socket_name_peer(int fd, char *text, size_t size)
{
    return end_name(fd, true, text, size);
}

bool kernel_socket_peer_is_loopback(int fd)
{
    struct ip_addr ip;
    uint16_t port;
    return end_get(fd, true, &ip, &port) && ip_addr_is_loopback(&ip);
}

/* The kernel reaches such an address from that same address. A bind() would prove nothing with
 * ip_nonlocal_bind, and getifaddrs() can wait for the RTNL lock. */
bool kernel_socket_is_own_address(const struct ip_addr *address)
{
    constexpr uint16_t DISCARD_PORT = 9;
    union address to;
    struct ip_addr source;
    uint16_t port;
    socklen_t len = address_from(address, DISCARD_PORT, &to);
    int fd = socket(to.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    bool is_own = connect(fd, &to.any, len) == 0 && end_get(fd, false, &source, &port) &&
                  ip_addr_equal(&source, address);
    close(fd);
    return is_own;
}

/* ---- options ---- */

uint32_t kernel_socket_age_ms(int fd)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);
    (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len);
    return info.tcpi_last_data_sent;
}

void kernel_socket_keepalive(int fd, unsigned idle_s)
{
    if (idle_s == 0)
        return;
    int seconds = idle_s < KEEPALIVE_MAX_S ? (int)idle_s : KEEPALIVE_MAX_S;
    option_set(fd, IPPROTO_TCP, TCP_KEEPIDLE, seconds);
    option_set(fd, IPPROTO_TCP, TCP_KEEPINTVL, (seconds + KEEPALIVE_PROBES - 1) / KEEPALIVE_PROBES);
    option_set(fd, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES);
    option_set(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
}

/* The option of the other family has no effect. */
void kernel_socket_dscp(int fd, unsigned dscp)
{
    option_set(fd, IPPROTO_IP, IP_TOS, (int)dscp << 2);
    option_set(fd, IPPROTO_IPV6, IPV6_TCLASS, (int)dscp << 2);
}

bool kernel_socket_congestion(int fd, const char *name)
{
    return setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name, (socklen_t)strlen(name)) == 0;
}

void kernel_socket_limit_unsent(int fd, int bytes)
{
    option_set(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, bytes);
}

void kernel_socket_reset_on_close(int fd, bool on)
{
    const struct linger linger = {.l_onoff = on};
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger));
}
