#include "local_stream.h"
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>
#include "check.h"
#include "kernel_socket.h"
#include "log.h"
#include "metrics.h"
#include "reserve.h"
#include "text_format.h"

#define EVENTS_MAX 128
#define VECTORS_MAX 64
/* A write exceeds its limit by this much to finish the queue. Otherwise the CRLF after a value of
 * 256 KB would wait for a write to every other client. */
#define TAIL_MAX_BYTES 4096
/* Shorter input is copied to a buffer of its own size, so that a waiting client holds little. */
#define COPY_MAX_BYTES 8192
/* The polling interval is the time since the last read or write, divided by this. */
#define POLL_BACKOFF 8
#define CONNECT_LOG_US 60000000
/* As in the node's own stack. A socket becomes writable only when a third of its send buffer is
 * free, which takes a remote reader longer than LOCAL_LINGER_US. */
#define LINGER_REMOTE_US 60000000

#define EVENTS_INPUT (EPOLLIN | EPOLLPRI | EPOLLRDHUP | EPOLLET)

struct local_stream {
    struct stream stream; /* first */
    struct local_streams *set;
    struct local_socket *socket; /* without `control` if the stream has opened it, and owns it */
    struct local_list in_set;    /* open or closed */
    struct local_list to_read;   /* reading or read_next */
    struct local_list to_write;
    uint8_t *buffer;      /* holds `input`; NULL: everything is consumed */
    struct slice input;   /* read and not yet consumed */
    uint64_t progress_us; /* the last write, or the close */
    uint32_t written;     /* bytes, wrapping around */
    bool readable;        /* the socket may have input for which no further event will come */
    bool read_to_eagain;  /* a short read does not prove that the socket is empty */
    bool read_short;      /* the user will read most of the next input with read_into() */
    bool buffer_is_whole; /* it has LOCAL_READ_BYTES */
    bool eof;
    bool blocked; /* the send buffer is full */
    bool watches_output;
    bool closed;     /* the user has left */
    bool connecting; /* also blocked */
    bool held;       /* inside accept() or ended(), whose caller frees an aborted stream */
    bool aborted;
    uint8_t traffic; /* enum traffic_class */
};

/* ---- lists ---- */

static void list_init(struct local_list *node)
{
    node->next = node->prev = node;
}

static bool list_is_empty(const struct local_list *node)
{
    return node->next == node;
}

static void list_remove(struct local_list *node)
{
    node->prev->next = node->next;
    node->next->prev = node->prev;
    list_init(node);
}

/* A node that is already in a list keeps its place. */
static void list_append(struct local_list *head, struct local_list *node)
{
    if (!list_is_empty(node))
        return;
    *node = (struct local_list){.next = head, .prev = head->prev};
    head->prev->next = node;
    head->prev = node;
}

static struct local_list *list_take(struct local_list *head)
{
    struct local_list *first = head->next;
    list_remove(first);
    return first;
}

/* ---- lifecycle ---- */

static uint8_t *buffer_take(struct local_streams *set)
{
    return set->spare_count > 0 ? set->spare[--set->spare_count] : malloc(LOCAL_READ_BYTES);
}

static void spares_free(struct local_streams *set)
{
    while (set->spare_count > 0)
        free(set->spare[--set->spare_count]);
}

static void input_drop(struct local_stream *ls)
{
    if (ls->buffer_is_whole && ls->set->spare_count < LOCAL_CALLS_MAX)
        ls->set->spare[ls->set->spare_count++] = ls->buffer;
    else
        free(ls->buffer);
    ls->buffer_is_whole = false;
    ls->buffer = NULL;
    ls->input = slice_from(NULL, 0);
}

/* The control thread closes the sockets that it has accepted. */
static void socket_release(struct local_socket *socket)
{
    if (socket->control != NULL) {
        mail_post(socket->control, &socket->released);
        return;
    }
    close(socket->fd);
    free(socket);
}

static void stream_release(struct local_stream *ls)
{
    struct local_socket *socket = ls->socket;
    ls->aborted = true;
    if (ls->held)
        return;
    (void)epoll_ctl(ls->set->epoll_fd, EPOLL_CTL_DEL, socket->fd, NULL);
    list_remove(&ls->in_set);
    list_remove(&ls->to_read);
    list_remove(&ls->to_write);
    ls->set->count--;
    input_drop(ls);
    outbuf_clear(&ls->stream.out);
    free(ls);
    socket_release(socket);
}

static void stream_fail(struct local_stream *ls, enum stream_end why)
{
    ls->held = true;
    if (!ls->closed)
        ls->stream.user_ops->ended(&ls->stream, why);
    ls->held = false;
    stream_release(ls);
}

/* Ends the stream after a system call has failed with this errno. */
static void stream_fail_with(struct local_stream *ls, int error)
{
    enum stream_end why = STREAM_END_RESET;
    if (error == ECONNREFUSED)
        why = STREAM_END_REFUSED;
    else if (error == ETIMEDOUT)
        why = STREAM_END_TIMEOUT;
    else if (error == EPIPE) /* the peer's FIN came before its RST */
        why = STREAM_END_CLOSED;
    else if (error != ECONNRESET)
        why = STREAM_END_UNREACHABLE;
    stream_fail(ls, why);
}

/* Sets the events that epoll reports for the socket. Returns false if epoll_ctl() fails. */
static bool stream_watch(struct local_stream *ls, int operation, bool output)
{
    struct epoll_event event = {.events = EVENTS_INPUT | (output ? EPOLLOUT : 0u), .data.ptr = ls};
    ls->watches_output = output;
    if (epoll_ctl(ls->set->epoll_fd, operation, ls->socket->fd, &event) == 0)
        return true;
    log_warning("Closing a connection of %s: epoll_ctl failed: %s", ls->socket->name,
                strerror(errno));
    return false;
}

/* ---- input ---- */

static void read_schedule(struct local_stream *ls)
{
    struct local_streams *set = ls->set;
    if (ls->readable && ls->buffer == NULL && !ls->eof && !ls->closed && !ls->connecting)
        list_append(ls->traffic == TRAFFIC_CLIENTS ? &set->read_next : &set->nodes_reading,
                    &ls->to_read);
}

/* Makes the first len bytes of the set's buffer the stream's input. Returns false if out of memory.
 * The reserve keeps administration possible when the kernel refuses more memory. */
static bool input_keep(struct local_stream *ls, size_t len)
{
    struct local_streams *set = ls->set;
    uint8_t *replacement = len > COPY_MAX_BYTES ? buffer_take(set) : NULL;
    if (replacement != NULL) {
        ls->buffer = set->buffer;
        ls->buffer_is_whole = true;
        set->buffer = replacement;
    } else {
        ls->buffer = reserve_malloc(len);
        if (ls->buffer == NULL)
            return false;
        memcpy(ls->buffer, set->buffer, len);
    }
    ls->input = slice_from(ls->buffer, len);
    return true;
}

/* Returns the number of bytes read. The stream may have been freed. */
static size_t stream_read(struct local_stream *ls)
{
    size_t max = ls->read_short ? LOCAL_SHORT_READ_BYTES : LOCAL_READ_BYTES;
    ssize_t got = recv(ls->socket->fd, ls->set->buffer, max, MSG_DONTWAIT);
    if (got < 0) {
        if (errno == EAGAIN)
            ls->readable = false;
        else if (errno == EINTR)
            read_schedule(ls);
        else
            stream_fail_with(ls, errno);
        return 0;
    }
    if (got == 0) {
        ls->eof = true;
        ls->stream.user_ops->eof(&ls->stream);
    } else if (input_keep(ls, (size_t)got)) {
        ls->readable = (size_t)got == max || ls->read_to_eagain;
        ls->read_short = false;
        ls->stream.user_ops->readable(&ls->stream);
    } else {
        log_warning("Closing a connection of %s: no memory for %zd bytes of input",
                    ls->socket->name, got);
        stream_fail(ls, STREAM_END_ABORTED);
    }
    return (size_t)got;
}

/* ---- output ---- */

static void write_schedule(struct local_stream *ls)
{
    struct local_streams *set = ls->set;
    if ((ls->stream.out.len > 0 || ls->connecting) && !ls->blocked)
        list_append(ls->traffic == TRAFFIC_CLIENTS ? &set->writing : &set->nodes_writing,
                    &ls->to_write);
}

/* Passes the front of the queue to the kernel. Returns the result of send(). */
static ssize_t queue_send(int fd, const struct outbuf *out)
{
    const int flags = MSG_DONTWAIT | MSG_NOSIGNAL;
    const uint8_t *whole = outbuf_whole(out);
    size_t len = out->len <= LOCAL_BYTES_MAX + TAIL_MAX_BYTES ? out->len : LOCAL_BYTES_MAX;
    if (whole != NULL)
        return send(fd, whole, len, flags);
    struct iovec vectors[VECTORS_MAX];
    struct msghdr message = {.msg_iov = vectors};
    for (size_t at = 0; at < len && message.msg_iovlen < VECTORS_MAX;) {
        struct outbuf_cursor cursor;
        outbuf_seek(out, &cursor, at);
        struct slice block = outbuf_peek(out, &cursor);
        /* A short remainder of a block would cost a system call and a segment of its own. */
        size_t take = block.len < LOCAL_BYTES_MAX ? block.len : LOCAL_BYTES_MAX;
        vectors[message.msg_iovlen++] = (struct iovec){(void *)(uintptr_t)block.data, take};
        at += take;
    }
    return sendmsg(fd, &message, flags);
}

/* EPOLLOUT is watched only from here until the queue is empty, because a Unix socket reports it
 * after every read by the client. */
static void write_block(struct local_stream *ls)
{
    ls->blocked = true;
    if (!ls->watches_output && !stream_watch(ls, EPOLL_CTL_MOD, true))
        stream_fail(ls, STREAM_END_ABORTED);
}

static void write_done(struct local_stream *ls, size_t len)
{
    struct outbuf *out = &ls->stream.out;
    outbuf_drop(out, len);
    ls->written += (uint32_t)len;
    metric_add(net_output_bytes, len);
    ls->progress_us = ls->set->worker->now_us;
    write_schedule(ls);
    if (out->len == 0 && ls->closed)
        stream_release(ls);
    else if (out->len == 0 && ls->watches_output && !stream_watch(ls, EPOLL_CTL_MOD, false))
        stream_fail(ls, STREAM_END_ABORTED);
    else if (!ls->closed)
        ls->stream.user_ops->drained(&ls->stream);
}

/* The socket has become writable, or has an error. The stream may have been freed. */
static void connect_finish(struct local_stream *ls)
{
    struct local_socket *socket = ls->socket;
    int error = 0;
    (void)getsockopt(socket->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)});
    (void)kernel_socket_name_local(socket->fd, socket->name, sizeof(socket->name));
    /* If no server listens on an ephemeral port of this host, the socket can connect to itself. */
    if (error == 0 && strcmp(socket->name, socket->peer) == 0)
        error = ECONNREFUSED;
    if (error != 0) {
        stream_fail_with(ls, error);
        return;
    }
    if (!stream_watch(ls, EPOLL_CTL_MOD, false)) {
        stream_fail(ls, STREAM_END_ABORTED);
        return;
    }
    ls->connecting = false;
    read_schedule(ls);
    write_schedule(ls);
    ls->stream.user_ops->connected(&ls->stream);
}

/* Returns the number of bytes written. The stream may have been freed. */
static size_t stream_write(struct local_stream *ls)
{
    if (ls->connecting) {
        connect_finish(ls);
        return 0;
    }
    if (ls->stream.out.len == 0)
        return 0; /* the user has truncated the queue since the kick */
    ssize_t put = queue_send(ls->socket->fd, &ls->stream.out);
    if (put >= 0) {
        write_done(ls, (size_t)put);
        return (size_t)put;
    }
    if (errno == EAGAIN)
        write_block(ls);
    else if (errno == EINTR)
        write_schedule(ls);
    else
        stream_fail_with(ls, errno);
    return 0;
}

/* ---- stream operations ---- */

static struct local_stream *local_of(struct stream *s)
{
    return container_from(s, struct local_stream, stream);
}

static void on_kick(struct stream *s)
{
    write_schedule(local_of(s));
}

static struct slice on_peek(struct stream *s)
{
    return local_of(s)->input;
}

static void on_consume(struct stream *s, size_t len)
{
    struct local_stream *ls = local_of(s);
    CHECK(len <= ls->input.len);
    if (len < ls->input.len) {
        ls->input = slice_from(ls->input.data + len, ls->input.len - len);
        return;
    }
    input_drop(ls);
    read_schedule(ls);
}

static size_t on_read_into(struct stream *s, uint8_t *to, size_t max)
{
    struct local_stream *ls = local_of(s);
    ls->read_short |= max >= LOCAL_READ_BYTES / 2;
    if (ls->buffer != NULL || !ls->readable || ls->eof || ls->connecting)
        return 0;
    ssize_t got = recv(ls->socket->fd, to, max, MSG_DONTWAIT);
    bool emptied = got < 0 ? errno == EAGAIN : got > 0 && (size_t)got < max && !ls->read_to_eagain;
    if (emptied) {
        ls->readable = false;
        list_remove(&ls->to_read);
    }
    return got > 0 ? (size_t)got : 0;
}

static void on_close(struct stream *s)
{
    struct local_stream *ls = local_of(s);
    if (s->out.len == 0 || ls->connecting) {
        stream_release(ls);
        return;
    }
    s->user = NULL;
    ls->closed = true;
    ls->progress_us = ls->set->worker->now_us;
    input_drop(ls);
    list_remove(&ls->to_read);
    list_remove(&ls->in_set);
    list_append(&ls->set->closed, &ls->in_set);
    write_schedule(ls);
}

/* Without a reset, the kernel would still deliver what it has accepted, such as the RESTORE of a
 * MIGRATE that has timed out. Accepted sockets end with a FIN, as in Redis, and because a reset of
 * the bus signals a crash. */
static void on_abort(struct stream *s)
{
    struct local_stream *ls = local_of(s);
    if (ls->socket->control == NULL)
        kernel_socket_reset_on_close(ls->socket->fd, true);
    stream_release(ls);
}

/* Redis names both ends of a Unix socket connection "PATH:0". */
static void on_name_local(const struct stream *s, char *buf)
{
    const struct local_socket *socket = ((const struct local_stream *)s)->socket;
    text_format(buf, STREAM_NAME_SIZE, s->kind == STREAM_UNIX ? "%s:0" : "%s", socket->name);
}

static void on_name_peer(const struct stream *s, char *buf)
{
    if (s->kind == STREAM_UNIX)
        on_name_local(s, buf);
    else
        text_format(buf, STREAM_NAME_SIZE, "%s", ((const struct local_stream *)s)->socket->peer);
}

static uint32_t on_send_position(const struct stream *s)
{
    return ((const struct local_stream *)s)->written;
}

static int64_t dscp_of(const struct config *config, enum traffic_class traffic)
{
    if (traffic == TRAFFIC_CLIENTS)
        return config->dscp_clients;
    return traffic == TRAFFIC_BUS ? config->dscp_cluster_bus : config->dscp_replication;
}

/* The stream changes its lists when it is next scheduled. */
static bool on_classify(struct stream *s, enum traffic_class traffic)
{
    struct local_stream *ls = local_of(s);
    const struct config *config = ls->set->worker->config;
    if (s->kind != STREAM_UNIX && dscp_of(config, traffic) != dscp_of(config, ls->traffic))
        kernel_socket_dscp(ls->socket->fd, (unsigned)dscp_of(config, traffic));
    /* Migration and the bus measure their backlog in `out`, and cannot see the kernel's. */
    if (s->kind != STREAM_UNIX && traffic != TRAFFIC_CLIENTS && traffic != ls->traffic)
        kernel_socket_limit_unsent(ls->socket->fd, LOCAL_BYTES_MAX);
    ls->traffic = (uint8_t)traffic;
    return true;
}

static void on_set_congestion(struct stream *s, enum congestion_control algorithm)
{
    static const char *const names[] = {
        [CONGESTION_CUBIC] = "cubic", [CONGESTION_NEWRENO] = "reno", [CONGESTION_BBR] = "bbr"};
    static thread_local bool warned;
    if (s->kind == STREAM_UNIX ||
        kernel_socket_congestion(local_of(s)->socket->fd, names[algorithm]) || warned)
        return;
    warned = true;
    log_warning("Cannot use the congestion control %s for a standby: %s. Using the kernel's "
                "default. Load its module and add it to net.ipv4.tcp_allowed_congestion_control, "
                "or change site-congestion-control",
                names[algorithm], strerror(errno));
}

static const struct stream_ops local_stream_ops = {
    .kick = on_kick,
    .peek = on_peek,
    .consume = on_consume,
    .close = on_close,
    .abort = on_abort,
    .name_peer = on_name_peer,
    .name_local = on_name_local,
    .send_position = on_send_position,
    .read_into = on_read_into,
    .classify = on_classify,
    .set_congestion = on_set_congestion,
};

/* ---- the set ---- */

bool local_streams_init(struct local_streams *set, struct worker *w, int epoll_fd)
{
    *set = (struct local_streams){
        .epoll_fd = epoll_fd, .worker = w, .buffer = malloc(LOCAL_READ_BYTES)};
    list_init(&set->open);
    list_init(&set->closed);
    list_init(&set->reading);
    list_init(&set->read_next);
    list_init(&set->writing);
    list_init(&set->nodes_reading);
    list_init(&set->nodes_writing);
    return set->buffer != NULL;
}

void local_streams_fini(struct local_streams *set)
{
    while (set->count > 0) {
        struct local_list *list = list_is_empty(&set->open) ? &set->closed : &set->open;
        stream_fail(container_from(list->next, struct local_stream, in_set), STREAM_END_ABORTED);
    }
    spares_free(set);
    free(set->buffer);
    set->buffer = NULL;
}

/* Returns NULL, and releases the socket, if memory is lacking. */
static struct local_stream *stream_new(struct local_streams *set, struct local_socket *socket)
{
    struct local_stream *ls = calloc(1, sizeof(*ls));
    if (ls == NULL) {
        socket_release(socket);
        return NULL;
    }
    ls->stream.ops = &local_stream_ops;
    ls->stream.kind = socket->peer[0] == '\0' ? STREAM_UNIX
                      : socket->loopback      ? STREAM_LOOPBACK
                                              : STREAM_KERNEL;
    outbuf_init(&ls->stream.out);
    ls->set = set;
    ls->socket = socket;
    ls->blocked = ls->connecting = socket->control == NULL;
    list_init(&ls->in_set);
    list_init(&ls->to_read);
    list_init(&ls->to_write);
    list_append(&set->open, &ls->in_set);
    set->active_us = set->worker->now_us;
    if (set->count++ == 0)
        set->polled_us = set->sweep_us = set->served_us = set->worker->now_us;
    if (ls->stream.kind != STREAM_UNIX && set->worker->config->dscp_clients != 0)
        kernel_socket_dscp(socket->fd, (unsigned)set->worker->config->dscp_clients);
    if (stream_watch(ls, EPOLL_CTL_ADD, ls->connecting))
        return ls;
    stream_release(ls);
    return NULL;
}

void local_streams_add(struct local_streams *set, struct local_socket *socket,
                       local_accept_fn accept, void *arg)
{
    lag_forwarded(&set->worker->lag, set->worker->now_us, socket->accepted_us);
    struct local_stream *ls = stream_new(set, socket);
    if (ls == NULL)
        return;
    ls->held = true;
    bool accepted = accept(arg, &ls->stream);
    ls->held = false;
    if (ls->aborted || (!accepted && !ls->closed))
        stream_release(ls);
}

/* A missing route is the user's to report, as with the node's own stack. */
static void connect_log(struct local_streams *set, const char *peer, int error)
{
    if (error == ENETUNREACH || error == EHOSTUNREACH ||
        set->worker->now_us < set->connect_log_due_us)
        return;
    set->connect_log_due_us = set->worker->now_us + CONNECT_LOG_US;
    log_warning("Cannot connect to %s: %s%s", peer, strerror(error),
                error == EMFILE ? "; raise 'ulimit -n'" : "");
}

struct stream *local_streams_connect(struct local_streams *set, const struct ip_addr *address,
                                     uint16_t port)
{
    const struct config *config = set->worker->config;
    struct local_socket *socket = calloc(1, sizeof(*socket));
    struct ip_addr source, shown = *address;
    char host[IP_ADDR_TEXT_SIZE];
    if (socket == NULL)
        return NULL;
    (void)kernel_socket_scope_take(shown.b);
    ip_addr_format(&shown, host);
    text_format(socket->peer, sizeof(socket->peer), ip_addr_is4(address) ? "%s:%u" : "[%s]:%u",
                host, port);
    bool has_source = ip_addr_parse(config->bind_source_addr, &source, NULL);
    socket->fd = kernel_socket_connect(address, port, has_source ? &source : NULL);
    if (socket->fd < 0) {
        connect_log(set, socket->peer, errno);
        free(socket);
        return NULL;
    }
    kernel_socket_keepalive(socket->fd, (unsigned)config->tcp_keepalive_s);
    struct local_stream *ls = stream_new(set, socket);
    return ls != NULL ? &ls->stream : NULL;
}

/* Calls no user, so that no stream is freed while later events still point to it. */
static void event_note(struct local_stream *ls, uint32_t events)
{
    if (events & ~(uint32_t)EPOLLOUT) {
        ls->readable = true;
        /* A read stops before the end of file, an error or urgent data. */
        ls->read_to_eagain |= (events & ~(uint32_t)(EPOLLIN | EPOLLOUT)) != 0;
        read_schedule(ls);
    }
    if (ls->blocked && events & (EPOLLOUT | EPOLLHUP | EPOLLERR)) {
        ls->blocked = false;
        write_schedule(ls);
    }
}

static void set_poll(struct local_streams *set)
{
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(set->epoll_fd, events, EVENTS_MAX, 0);
    set->polled_us = set->worker->now_us;
    if (set->sweep_events == 0)
        set->sweep_us = set->polled_us;
    /* epoll reports sockets in the order in which they became ready. */
    bool complete = count < EVENTS_MAX || set->sweep_events + EVENTS_MAX > set->count;
    set->sweep_events = complete ? 0 : set->sweep_events + EVENTS_MAX;
    for (int i = 0; i < count; i++) {
        if (events[i].data.ptr != NULL)
            event_note(events[i].data.ptr, events[i].events);
    }
    while (!list_is_empty(&set->read_next))
        list_append(&set->reading, list_take(&set->read_next));
}

static bool poll_is_due(const struct local_streams *set)
{
    uint64_t now_us = set->worker->now_us, since_us = now_us - set->polled_us;
    if (!list_is_empty(&set->read_next) || set->sweep_events > 0)
        return true;
    return since_us >= LOCAL_POLL_MAX_US ||
           (!set->sleep_follows && since_us >= (now_us - set->active_us) / POLL_BACKOFF);
}

/* Reads the streams of the list within one budget. Returns true if it has read any. */
static bool list_read(struct local_list *list)
{
    unsigned calls = 0;
    for (size_t bytes = 0;
         !list_is_empty(list) && calls < LOCAL_CALLS_MAX && bytes < LOCAL_BYTES_MAX; calls++)
        bytes += stream_read(container_from(list_take(list), struct local_stream, to_read));
    return calls > 0;
}

static bool list_write(struct local_list *list)
{
    unsigned calls = 0;
    for (size_t bytes = 0;
         !list_is_empty(list) && calls < LOCAL_CALLS_MAX && bytes < LOCAL_BYTES_MAX; calls++)
        bytes += stream_write(container_from(list_take(list), struct local_stream, to_write));
    return calls > 0;
}

bool local_streams_receive(struct local_streams *set)
{
    /* Every client of one poll is read before any client is read again. */
    if (list_is_empty(&set->reading) && poll_is_due(set))
        set_poll(set);
    bool work = list_read(&set->nodes_reading);
    work |= list_read(&set->reading);
    if (list_is_empty(&set->reading) && set->sweep_events == 0)
        set->served_us = set->sweep_us;
    if (work)
        set->active_us = set->worker->now_us;
    return work;
}

bool local_streams_send(struct local_streams *set)
{
    bool work = list_write(&set->nodes_writing);
    work |= list_write(&set->writing);
    if (work)
        set->active_us = set->worker->now_us;
    return work;
}

void local_streams_cron(struct local_streams *set)
{
    uint64_t linger_us = set->worker->config->kernel_sockets ? LINGER_REMOTE_US : LOCAL_LINGER_US;
    for (struct local_list *node = set->closed.next, *next; node != &set->closed; node = next) {
        struct local_stream *ls = container_from(node, struct local_stream, in_set);
        next = node->next;
        if (set->worker->now_us - ls->progress_us > linger_us)
            stream_release(ls);
    }
    spares_free(set);
}
