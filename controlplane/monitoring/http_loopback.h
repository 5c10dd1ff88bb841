/* The listening sockets of metrics-port in the kernel: on the addresses of metrics-bind, or else on
 * the loopback, or with `nic kernel` on the addresses of bind. Owner: the control thread. */
#pragma once
#include <stdint.h>
#include "acceptor.h"
#include "bind_list.h"

struct http_loopback {
    /* Set by the caller. accepted() takes ownership of a non-blocking socket. */
    int epoll_fd;
    uint16_t port;
    void (*accepted)(void *arg, int fd);
    void *arg;

    struct http_listener {
        struct control_source source;
        struct http_loopback *owner;
        struct bind_address address;
        int fd;        /* -1: not open */
        bool watched;  /* in the epoll set */
        bool given_up; /* the address is not available */
    } listeners[BIND_ADDRESSES_MAX];
    unsigned count;
    uint64_t retry_us, give_up_us;
};

/* Selects these addresses, or 127.0.0.1 and ::1 if there are none. The first round opens the
 * sockets. */
void http_loopback_open(struct http_loopback *l, const struct bind_list *addresses);
/* Retries a busy port for STARTUP_RETRY_MS, since a killed node may still hold it, and resumes
 * accepting after a lack of file descriptors. Returns when the next call is due, or UINT64_MAX. */
uint64_t http_loopback_round(struct http_loopback *l, uint64_t now_us);
void http_loopback_close(struct http_loopback *l);
