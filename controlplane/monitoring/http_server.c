#include "http_server.h"
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>
#include "check.h"
#include "http_loopback.h"
#include "kernel_socket.h"
#include "log.h"
#include "reserve.h"

/* What an lcore sends in one loop iteration. A TAP port runs the receiving TCP in that call. */
#define STREAM_CHUNK_BYTES 4096

enum connection_state {
    CONNECTION_FREE,
    CONNECTION_READING,
    CONNECTION_WAITING, /* the request is complete */
    CONNECTION_WRITING,
    CONNECTION_CLOSING, /* loopback: closing with unread input would reset the connection */
};

/* Slots are never freed, so an epoll event for a replaced connection is merely spurious. */
struct connection {
    struct control_source source;
    struct http_server *server;
    enum connection_state state;
    int fd;                /* through the kernel; otherwise -1 */
    struct stream *stream; /* through the NIC; otherwise NULL */
    bool forbidden;        /* by protected mode */
    uint64_t serial;       /* order of acceptance */
    uint64_t deadline_us;  /* 0: the next round sets it */
    struct http_request request;
    const struct http_route *route;
    struct text response;
    size_t sent, received;
    uint8_t head[HTTP_HEAD_MAX];
};

struct http_server {
    struct http_router *router;
    int epoll_fd;
    struct http_loopback loopback;
    struct link_listener *listener;
    uint64_t serial, costly_due_us;
    unsigned open;
    struct connection connections[2 * HTTP_CONNECTIONS_MAX]; /* the loopback's come first */
};

/* ---- connection slots ---- */

static void connection_release(struct connection *c)
{
    if (c->fd >= 0) {
        (void)epoll_ctl(c->server->epoll_fd, EPOLL_CTL_DEL, c->fd, NULL);
        close(c->fd);
    }
    free(c->response.data);
    c->response = (struct text){0};
    c->fd = -1;
    c->stream = NULL;
    c->state = CONNECTION_FREE;
    c->server->open--;
}

static void connection_abort(struct connection *c)
{
    /* Without a reset, the kernel would keep the unsent part of the response. */
    if (c->stream != NULL)
        c->stream->ops->abort(c->stream);
    else if (c->state == CONNECTION_WRITING)
        kernel_socket_reset_on_close(c->fd, true);
    connection_release(c);
}

static void connection_drop(struct connection *c)
{
    c->server->router->dropped += c->state != CONNECTION_CLOSING;
    connection_abort(c);
}

static bool is_replaced_before(const struct connection *a, const struct connection *b)
{
    static const int rank[] = {[CONNECTION_FREE] = 0,
                               [CONNECTION_CLOSING] = 1,
                               [CONNECTION_READING] = 2,
                               [CONNECTION_WRITING] = 2,
                               [CONNECTION_WAITING] = 3};
    return rank[a->state] != rank[b->state] ? rank[a->state] < rank[b->state]
                                            : a->serial < b->serial;
}

/* Takes one of the HTTP_CONNECTIONS_MAX slots, and drops its connection if it has one. */
static struct connection *connection_open(struct http_server *server, struct connection *slots)
{
    struct connection *c = slots;
    for (unsigned i = 1; i < HTTP_CONNECTIONS_MAX; i++) {
        if (is_replaced_before(&slots[i], c))
            c = &slots[i];
    }
    if (c->state != CONNECTION_FREE)
        connection_drop(c);
    c->state = CONNECTION_READING;
    c->forbidden = false;
    c->serial = ++server->serial;
    c->deadline_us = c->sent = c->received = 0;
    server->open++;
    return c;
}

static void connection_enter(struct connection *c, enum connection_state state)
{
    struct epoll_event event = {.data.ptr = &c->source};
    if (c->state == CONNECTION_READING)
        c->deadline_us = 0;
    c->state = state;
    if (state != CONNECTION_WAITING)
        event.events = state == CONNECTION_WRITING ? EPOLLOUT : EPOLLIN;
    if (c->fd >= 0)
        (void)epoll_ctl(c->server->epoll_fd, EPOLL_CTL_MOD, c->fd, &event);
}

/* ---- responses ---- */

static void socket_write(struct connection *c)
{
    ssize_t len = send(c->fd, c->response.data + c->sent, c->response.len - c->sent, MSG_NOSIGNAL);
    if (len < 0 && errno != EAGAIN && errno != EINTR) {
        connection_release(c);
        return;
    }
    c->sent += len > 0 ? (size_t)len : 0;
    if (c->sent < c->response.len)
        return;
    (void)shutdown(c->fd, SHUT_WR);
    connection_enter(c, CONNECTION_CLOSING);
}

/* Keeps one buffer queued, because a link reports progress only while its queue is not empty. */
static void stream_write(struct connection *c)
{
    struct stream *s = c->stream;
    while (c->sent < c->response.len && s->out.len == 0) {
        size_t left = c->response.len - c->sent;
        size_t len = left < STREAM_CHUNK_BYTES ? left : STREAM_CHUNK_BYTES;
        CHECK(link_send(s, c->response.data + c->sent, len));
        c->sent += len;
    }
    if (s->out.len > 0)
        return;
    s->ops->close(s);
    connection_release(c);
}

static void response_send(struct connection *c)
{
    connection_enter(c, CONNECTION_WRITING);
    if (c->stream != NULL)
        stream_write(c);
    else
        socket_write(c);
}

static void request_serve(struct connection *c)
{
    http_router_serve(c->server->router, c->route, &c->request, &c->response);
    response_send(c);
}

/* Called after new input. May release the connection. */
static void request_parse(struct connection *c)
{
    struct http_router *router = c->server->router;
    enum http_status status = http_request_parse(slice_from(c->head, c->received), &c->request);
    if (status == HTTP_INCOMPLETE)
        return;
    if (c->forbidden)
        status = HTTP_FORBIDDEN;
    if (status == HTTP_OK && (c->route = http_router_find(router, c->request.path)) == NULL)
        status = HTTP_NOT_FOUND;
    if (status != HTTP_OK) {
        http_router_reject(router, status, c->request.is_head, &c->response);
        response_send(c);
    } else if (c->route->costly) {
        connection_enter(c, CONNECTION_WAITING);
    } else {
        request_serve(c);
    }
}

/* ---- clients on kernel sockets ---- */

static void socket_read(struct connection *c)
{
    size_t at = c->state == CONNECTION_READING ? c->received : 0;
    ssize_t len = recv(c->fd, c->head + at, sizeof(c->head) - at, 0);
    if (len == 0 || (len < 0 && errno != EAGAIN && errno != EINTR)) {
        connection_release(c);
    } else if (len > 0 && c->state == CONNECTION_READING) {
        c->received += (size_t)len;
        request_parse(c);
    }
}

static void socket_ready(struct control_source *source, uint32_t events)
{
    struct connection *c = container_from(source, struct connection, source);
    if (c->state == CONNECTION_READING || c->state == CONNECTION_CLOSING)
        socket_read(c);
    else if (c->state == CONNECTION_WRITING)
        socket_write(c);
    else if (c->state == CONNECTION_WAITING && (events & (EPOLLERR | EPOLLHUP)))
        connection_release(c);
}

static void socket_accepted(void *arg, int fd)
{
    struct http_server *server = arg;
    bool local = kernel_socket_peer_is_loopback(fd);
    struct connection *c =
        connection_open(server, server->connections + (local ? 0 : HTTP_CONNECTIONS_MAX));
    char peer[STREAM_NAME_SIZE];
    (void)kernel_socket_name_peer(fd, peer, sizeof(peer));
    c->forbidden = !local && !server->router->admits(server->router->arg, peer, NULL);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = &c->source};
    c->fd = fd;
    if (epoll_ctl(server->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0)
        connection_drop(c);
}

/* ---- clients of the NIC ---- */

static void stream_readable(struct stream *s)
{
    struct connection *c = s->user;
    if (c->state != CONNECTION_READING)
        return;
    struct slice input = s->ops->peek(s);
    size_t space = sizeof(c->head) - c->received, len = input.len < space ? input.len : space;
    memcpy(c->head + c->received, input.data, len);
    c->received += len;
    s->ops->consume(s, input.len);
    request_parse(c);
}

static void stream_drained(struct stream *s)
{
    stream_write(s->user);
}

static void stream_eof(struct stream *s)
{
    struct connection *c = s->user;
    if (c->state == CONNECTION_READING)
        connection_abort(c);
}

static void stream_ended(struct stream *s, enum stream_end why)
{
    connection_release(s->user);
}

static const struct stream_user_ops stream_user_ops = {
    .readable = stream_readable,
    .drained = stream_drained,
    .eof = stream_eof,
    .ended = stream_ended,
};

/* A rejected client takes no slot, so it cannot displace an admitted one. */
static void stream_forbid(struct http_router *router, struct stream *s)
{
    struct text response = {0};
    http_router_reject(router, HTTP_FORBIDDEN, false, &response);
    (void)link_send(s, response.data, response.len);
    free(response.data);
    s->ops->close(s);
}

static bool stream_accepted(void *arg, struct stream *s)
{
    struct http_server *server = arg;
    link_pace(s);
    char peer[STREAM_NAME_SIZE];
    s->ops->name_peer(s, peer);
    if (!server->router->admits(server->router->arg, peer, s)) {
        stream_forbid(server->router, s);
        return true;
    }
    struct connection *c = connection_open(server, server->connections + HTTP_CONNECTIONS_MAX);
    c->stream = s;
    s->user = c;
    s->user_ops = &stream_user_ops;
    return true;
}

/* ---- the server ---- */

struct http_server *http_server_new(const struct http_server_options *options)
{
    struct http_server *server = must_calloc(1, sizeof(*server));
    server->router = options->router;
    server->epoll_fd = options->epoll_fd;
    for (size_t i = 0; i < count_of(server->connections); i++) {
        server->connections[i].source.ready = socket_ready;
        server->connections[i].server = server;
        server->connections[i].fd = -1;
    }
    server->loopback = (struct http_loopback){.epoll_fd = options->epoll_fd,
                                              .port = options->port,
                                              .accepted = socket_accepted,
                                              .arg = server};
    http_loopback_open(&server->loopback, options->addresses);
    if (options->links == NULL)
        return server;
    server->listener = links_listen(options->links, options->port, stream_accepted, server);
    if (server->listener == NULL)
        log_warning("metrics-port: cannot listen on port %u of the node's addresses: out of memory",
                    options->port);
    return server;
}

static struct connection *oldest_waiting(struct http_server *server)
{
    struct connection *oldest = NULL;
    for (size_t i = 0; i < count_of(server->connections); i++) {
        struct connection *c = &server->connections[i];
        if (c->state == CONNECTION_WAITING && (oldest == NULL || c->serial < oldest->serial))
            oldest = c;
    }
    return oldest;
}

/* Drops the connection at its deadline. Returns the time at which it next needs a round. */
static uint64_t connection_round(struct connection *c, uint64_t now_us)
{
    if (c->state == CONNECTION_FREE)
        return UINT64_MAX;
    if (c->deadline_us == 0)
        c->deadline_us =
            now_us + (c->state == CONNECTION_READING ? HTTP_REQUEST_US : HTTP_RESPONSE_US);
    if (now_us < c->deadline_us)
        return c->state == CONNECTION_WAITING ? c->server->costly_due_us : c->deadline_us;
    connection_drop(c);
    return UINT64_MAX;
}

uint64_t http_server_round(struct http_server *server, uint64_t now_us)
{
    uint64_t due_us = http_loopback_round(&server->loopback, now_us);
    if (server->open == 0)
        return due_us;
    struct connection *next = now_us >= server->costly_due_us ? oldest_waiting(server) : NULL;
    if (next != NULL) {
        server->costly_due_us = now_us + HTTP_COSTLY_INTERVAL_US;
        request_serve(next);
    }
    for (size_t i = 0; i < count_of(server->connections); i++) {
        uint64_t own_us = connection_round(&server->connections[i], now_us);
        due_us = own_us < due_us ? own_us : due_us;
    }
    return due_us;
}

void http_server_free(struct http_server *server)
{
    if (server == NULL)
        return;
    for (size_t i = 0; i < count_of(server->connections); i++) {
        if (server->connections[i].state != CONNECTION_FREE)
            connection_abort(&server->connections[i]);
    }
    if (server->listener != NULL)
        links_unlisten(server->listener);
    http_loopback_close(&server->loopback);
    free(server);
}
