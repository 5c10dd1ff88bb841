#include "http_loopback.h"
#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>
#include "check.h"
#include "kernel_socket.h"
#include "log.h"
#include "startup_retry.h"

#define RETRY_US 100000
/* Fewer than the server has slots, so that a request is read before its connection is replaced. */
#define ACCEPT_BURST 4

static void listener_ready(struct control_source *source, uint32_t events)
{
    struct http_listener *listener = container_from(source, struct http_listener, source);
    for (unsigned i = 0; i < ACCEPT_BURST; i++) {
        int fd = accept4(listener->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd >= 0) {
            listener->owner->accepted(listener->owner->arg, fd);
            continue;
        }
        /* Without descriptors or memory the socket stays readable, and the thread would spin. */
        if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) {
            (void)epoll_ctl(listener->owner->epoll_fd, EPOLL_CTL_DEL, listener->fd, NULL);
            listener->watched = false;
        }
        return;
    }
}

void http_loopback_open(struct http_loopback *l, const struct bind_list *addresses)
{
    static const struct bind_list loopback = {2, {{"127.0.0.1", false}, {"::1", true}}};
    if (addresses->count == 0)
        addresses = &loopback;
    l->count = addresses->count;
    for (unsigned i = 0; i < l->count; i++) {
        l->listeners[i] = (struct http_listener){
            .source.ready = listener_ready, .owner = l, .address = addresses->at[i], .fd = -1};
    }
}

static void listener_retry(struct http_loopback *l, struct http_listener *listener, uint64_t now_us)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = &listener->source};
    if (listener->fd < 0)
        listener->fd = kernel_socket_listen(listener->address.text, l->port);
    if (listener->fd >= 0) {
        listener->watched = epoll_ctl(l->epoll_fd, EPOLL_CTL_ADD, listener->fd, &event) == 0;
        return;
    }
    int error = errno;
    listener->given_up = error != EADDRINUSE || now_us >= l->give_up_us;
    if (listener->given_up && !bind_address_is_skipped(&listener->address, error))
        log_warning("metrics-port: cannot listen on port %u of %s: %s. Nodes on one machine need "
                    "different ports, or different loopback addresses in bind",
                    l->port, listener->address.text, strerror(error));
}

uint64_t http_loopback_round(struct http_loopback *l, uint64_t now_us)
{
    bool retries = now_us >= l->retry_us, pending = false;
    if (l->give_up_us == 0)
        l->give_up_us = now_us + STARTUP_RETRY_MS * 1000;
    for (unsigned i = 0; i < l->count; i++) {
        struct http_listener *listener = &l->listeners[i];
        if (retries && !listener->watched && !listener->given_up) {
            l->retry_us = now_us + RETRY_US;
            listener_retry(l, listener, now_us);
        }
        pending |= !listener->watched && !listener->given_up;
    }
    return pending ? l->retry_us : UINT64_MAX;
}

void http_loopback_close(struct http_loopback *l)
{
    for (unsigned i = 0; i < l->count; i++) {
        if (l->listeners[i].watched)
            (void)epoll_ctl(l->epoll_fd, EPOLL_CTL_DEL, l->listeners[i].fd, NULL);
        if (l->listeners[i].fd >= 0)
            close(l->listeners[i].fd);
    }
    l->count = 0;
}
