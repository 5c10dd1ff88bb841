/* The listening sockets of metrics-port on the kernel's loopback. Owner: the control thread. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "acceptor.h"
#include "loopback.h"

struct http_loopback {
    /* Set by the caller. accepted() takes ownership of a non-blocking socket. */
    int epoll_fd;
    uint16_t port;
    void (*accepted)(void *arg, int fd);
    void *arg;

    struct http_listener {
        struct control_source source;
        struct http_loopback *owner;
        char address[LOOPBACK_TEXT_SIZE];
        int fd;        /* -1: not open */
        bool watched;  /* in the epoll set */
        bool given_up; /* the address is not available */
    } listeners[LOOPBACK_ADDRESSES_MAX];
    unsigned count;
    bool is_default; /* bind names no loopback address */
    uint64_t retry_us, give_up_us;
};

/* Selects the loopback addresses in bind, or 127.0.0.1 and ::1 if it has none. The first round
 * opens the sockets. */
void http_loopback_open(struct http_loopback *l, const char *bind);
/* Retries a busy port for STARTUP_RETRY_MS, since a killed node may still hold it, and resumes
 * accepting after a lack of file descriptors. Returns when the next call is due, or UINT64_MAX. */
uint64_t http_loopback_round(struct http_loopback *l, uint64_t now_us);
void http_loopback_close(struct http_loopback *l);
