/* TCP over IPv4, as byte streams. A cut link holds the bytes until a retransmission succeeds, and
 * loses resets. Sockets are never freed, so a peer can always be inspected. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include "bus_pack.h"
#include "check.h"
#include "kernel.h"

#define CLIENT_PORT 6379
#define BUS_PORT 16379
#define OBSERVED_COMMAND_SIZE 256
#define RTO_MIN_NS (200 * MS)
#define RTO_MAX_NS (1600 * MS)

enum state { NEW, LISTENING, CONNECTING, OPEN, DEAD };

struct socket {
    struct file file;
    struct timer timer; /* the arrival of what it sends */
    struct socket *next, *peer;
    struct socket *backlog; /* a listener's first connection, or the one after this */
    enum state state;
    struct host *host, *peer_host;
    uint16_t port, peer_port;
    struct queue unsent, received;
    struct queue unframed;      /* sent, but not yet a whole bus message or observed command */
    struct bus_packer unpacker; /* of the bus messages that it sends */
    bool is_encrypted, has_sent_multi;
    void (*on_peer_send)(void *arg), *watcher;
    uint64_t rto_ns;
    uint64_t unacknowledged_ns; /* when the first packet without an answer arrived; 0: none */
    int error;
    bool fin_queued, fin_received, reset_queued, resets_on_close, closed;
};

uint64_t packets_dropped;
static const struct file_ops socket_ops;
static struct socket *sockets[HOSTS_MAX], *listeners[HOSTS_MAX];

/* ---- the wire ---- */

static bool reaches(const struct socket *s, const struct host *from, const struct host *to)
{
    if (to == NULL || to->off)
        return false;
    bool on_bus = s->port == BUS_PORT || s->peer_port == BUS_PORT;
    const unsigned *port_cut_to = on_bus ? from->bus_cut_to : from->client_cut_to;
    bool cut = from->cut_to[to->index] > 0 || port_cut_to[to->index] > 0;
    cut |= (to == s->host ? s->port : s->peer_port) == BUS_PORT &&
           from->bus_port_cut_to[to->index] > 0;
    packets_dropped += cut;
    return !cut;
}

static void transmit(struct socket *s)
{
    uint64_t latency_ns = tuning.latency_ns + s->host->extra_latency_ns;
    if (s->peer_host != NULL)
        latency_ns += s->host->latency_to_ns[s->peer_host->index];
    if (s->timer.place == 0)
        timer_arm(&s->timer, now_ns + latency_ns / 2 + os_below(latency_ns));
}

static void retransmit(struct socket *s)
{
    s->rto_ns = s->rto_ns == 0 ? RTO_MIN_NS : smaller(2 * s->rto_ns, RTO_MAX_NS);
    timer_arm(&s->timer, now_ns + s->rto_ns);
}

static void socket_die(struct socket *s, int error)
{
    s->state = DEAD;
    s->error = error;
    timer_cancel(&s->timer);
    queue_clear(&s->unsent);
    file_notify(&s->file, POLLIN | POLLOUT);
}

static struct socket *socket_new(struct host *host);

static void syn_arrives(struct socket *s)
{
    struct socket *listener = listeners[s->peer_host->index];
    while (listener != NULL && (listener->state != LISTENING || listener->port != s->peer_port))
        listener = listener->peer;
    if (listener == NULL) {
        socket_die(s, ECONNREFUSED);
        return;
    }
    struct socket *accepted = socket_new(s->peer_host), **last = &listener->backlog;
    accepted->state = s->state = OPEN;
    accepted->peer = s;
    accepted->peer_host = s->host;
    accepted->port = s->peer_port;
    accepted->peer_port = s->port;
    s->peer = accepted;
    while (*last != NULL)
        last = &(*last)->backlog;
    *last = accepted;
    file_notify(&listener->file, POLLIN);
    file_notify(&s->file, POLLOUT);
}

static void data_arrives(struct socket *s)
{
    struct socket *peer = s->peer;
    size_t len =
        smaller(queue_len(&s->unsent), tuning.socket_buffer_bytes - queue_len(&peer->received));
    if (len > 1 && tuning.splits_segments && os_below(4) == 0)
        len = 1 + os_below(len);
    if (len > 0) {
        text_append(&peer->received.bytes, s->unsent.bytes.data + s->unsent.taken, len);
        queue_take(&s->unsent, NULL, len);
        file_notify(&s->file, POLLOUT);
    }
    bool fin = s->fin_queued && queue_len(&s->unsent) == 0;
    peer->fin_received |= fin;
    if (len > 0 || fin)
        file_notify(&peer->file, POLLIN);
    if (len > 0 && queue_len(&s->unsent) > 0)
        transmit(s);
    if (fin)
        queue_clear(&s->unsent);
}

/* As in Linux, a reset after the peer's FIN is reported as a broken pipe. */
static void reset_arrives(struct socket *s)
{
    socket_die(s, s->fin_received ? EPIPE : ECONNRESET);
}

/* A reset takes the same path as the FIN that its sender has sent before, and cannot overtake it.
 */
static void fin_precedes_reset(struct socket *s)
{
    if (s->state == OPEN && s->fin_queued && s->peer->state == OPEN &&
        reaches(s, s->host, s->peer_host))
        data_arrives(s);
}

/* Returns true if the sender only repeats its first unacknowledged segment. */
static bool awaits_acknowledgement(struct socket *s, bool is_answered)
{
    if (is_answered || s->unacknowledged_ns == 0)
        s->unacknowledged_ns = is_answered ? 0 : now_ns;
    return tuning.needs_acks && !is_answered && now_ns - s->unacknowledged_ns > RTO_MIN_NS;
}

static void packet_arrives(struct timer *timer)
{
    struct socket *s = container_from(timer, struct socket, timer), *peer = s->peer;
    bool arrives = reaches(s, s->host, s->peer_host);
    bool answered = arrives && reaches(s, s->peer_host, s->host);
    if (s->reset_queued) {
        if (arrives && peer->state == OPEN)
            reset_arrives(peer);
        return;
    }
    bool unwanted =
        peer != NULL && (peer->state == DEAD || (peer->closed && queue_len(&s->unsent) > 0));
    if (!arrives || awaits_acknowledgement(s, answered) ||
        (!answered && (unwanted || s->state == CONNECTING))) {
        retransmit(s);
        return;
    }
    s->rto_ns = 0;
    if (s->state == CONNECTING) {
        syn_arrives(s);
    } else if (unwanted) {
        fin_precedes_reset(peer);
        reset_arrives(s);
    } else {
        data_arrives(s);
    }
}

static struct socket *socket_new(struct host *host)
{
    struct socket *s = calloc(1, sizeof(*s));
    s->timer.fire = packet_arrives;
    s->host = host;
    s->next = sockets[host->index];
    sockets[host->index] = s;
    return s;
}

void sockets_forget(const struct host *host)
{
    for (struct socket *s = sockets[host->index]; s != NULL; s = s->next)
        socket_die(s, ECONNRESET);
    sockets[host->index] = listeners[host->index] = NULL;
}

/* ---- the descriptor ---- */

static int error_take(struct socket *s)
{
    int error = s->error;
    s->error = 0;
    return error;
}

static ssize_t socket_read(struct file *f, void *to, size_t len)
{
    struct socket *s = (struct socket *)f;
    if (queue_len(&s->received) > 0) {
        if (s->peer->state == OPEN && queue_len(&s->peer->unsent) > 0)
            transmit(s->peer);
        return (ssize_t)queue_take(&s->received, to, len);
    }
    if (s->error != 0 && !s->fin_received)
        return refuse(error_take(s));
    return s->fin_received || s->state == DEAD ? 0 : refuse(EAGAIN);
}

void (*on_bus_message)(const struct host *from, const struct host *to, const uint8_t *message,
                       size_t len);

static void bus_report(struct socket *s, struct slice message)
{
    static uint8_t frame[BUS_PACKED_FRAME_MAX];
    enum bus_reason why;
    if (bus_is_packed(message.data)) {
        size_t len = bus_unpacked_length(&s->unpacker, message, &why);
        CHECK(len > 0 && bus_unpack(&s->unpacker, message, frame));
        message = slice_from(frame, len);
    }
    on_bus_message(s->host, s->peer_host, message.data, message.len);
}

static void bus_tap(struct socket *s, const void *bytes, size_t len)
{
    text_append(&s->unframed.bytes, bytes, len);
    while (queue_len(&s->unframed) >= BUS_LIGHT_SIZE) {
        const uint8_t *message = (uint8_t *)s->unframed.bytes.data + s->unframed.taken;
        len = bus_load32(message + BUS_AT_TOTLEN);
        s->is_encrypted = bus_is_packed(message) && memcmp(message, BUS_PACKED_SIGNATURE, 4) != 0 &&
                          memcmp(message, BUS_SHORT_SIGNATURE, 4) != 0;
        if (s->is_encrypted || len > queue_len(&s->unframed))
            return;
        bus_report(s, slice_from(message, len));
        queue_take(&s->unframed, NULL, len);
    }
}

/* Returns the length of the RESP array at the start of the bytes, or 0 if it is incomplete. */
static size_t command_decode(const char *bytes, size_t len, char words[OBSERVED_COMMAND_SIZE])
{
    const char *end = bytes + len, *line_end = memchr(bytes, '\n', len);
    if (line_end == NULL)
        return 0;
    words[0] = '\0';
    for (long left = atol(bytes + 1); left > 0; left--) {
        const char *header = line_end + 1;
        const char *header_end = memchr(header, '\n', (size_t)(end - header));
        if (header_end == NULL)
            return 0;
        int word_len = atoi(header + 1);
        line_end = header_end + word_len + strlen("\r\n");
        if (line_end >= end)
            return 0;
        size_t used = strlen(words);
        snprintf(words + used, OBSERVED_COMMAND_SIZE - used, "%s%.*s", used > 0 ? " " : "",
                 word_len, header_end + 1);
    }
    return (size_t)(line_end + 1 - bytes);
}

static void command_tap(struct socket *s, const void *bytes, size_t len)
{
    char words[OBSERVED_COMMAND_SIZE];
    struct queue *sent = &s->unframed;
    text_append(&sent->bytes, bytes, len);
    while ((len = command_decode(sent->bytes.data + sent->taken, queue_len(sent), words)) > 0) {
        queue_take(sent, NULL, len);
        s->has_sent_multi |= strcmp(words, "MULTI") == 0;
        if (!s->has_sent_multi)
            current->process->on_command(current->process, s->peer_host, words);
    }
}

static ssize_t socket_write(struct file *f, const void *from, size_t len)
{
    struct socket *s = (struct socket *)f;
    if (s->state == DEAD || s->fin_queued)
        return refuse(s->error != 0 ? error_take(s) : EPIPE);
    len = smaller(len, tuning.socket_buffer_bytes - queue_len(&s->unsent));
    if (len == 0 || s->state != OPEN)
        return refuse(EAGAIN);
    if (s->peer->on_peer_send != NULL && !s->peer->closed)
        s->peer->on_peer_send(s->peer->watcher);
    if (on_bus_message != NULL && !s->is_encrypted &&
        (s->port == BUS_PORT || s->peer_port == BUS_PORT))
        bus_tap(s, from, len);
    if (current->process->on_command != NULL && s->peer_port == CLIENT_PORT)
        command_tap(s, from, len);
    text_append(&s->unsent.bytes, from, len);
    transmit(s);
    return (ssize_t)len;
}

static short socket_poll(struct file *f)
{
    const struct socket *s = (struct socket *)f;
    if (s->state == LISTENING)
        return s->backlog != NULL ? POLLIN : 0;
    if (s->state == DEAD)
        return POLLIN | POLLOUT | POLLRDHUP | POLLHUP | (s->error != 0 ? POLLERR : 0);
    bool room = s->state == OPEN && queue_len(&s->unsent) < tuning.socket_buffer_bytes * 2 / 3;
    return (short)((queue_len(&s->received) > 0 ? POLLIN : 0) |
                   (s->fin_received ? POLLIN | POLLRDHUP : 0) | (room ? POLLOUT : 0));
}

static void socket_close(struct file *f)
{
    struct socket *s = (struct socket *)f;
    bool open = s->state == OPEN;
    for (struct socket *waiting = s->state == LISTENING ? s->backlog : NULL; waiting != NULL;
         waiting = waiting->backlog) {
        waiting->resets_on_close = true;
        socket_close(&waiting->file);
    }
    s->reset_queued = open && (s->resets_on_close || queue_len(&s->received) > 0);
    if (s->reset_queued)
        fin_precedes_reset(s);
    s->closed = s->fin_queued = true;
    queue_clear(&s->received);
    if (!open || s->reset_queued)
        socket_die(s, 0);
    if (open)
        transmit(s);
}

static const struct file_ops socket_ops = {socket_read, socket_write, socket_poll,
                                           .close = socket_close};

static struct socket *socket_get(int fd)
{
    system_call();
    struct socket *s = (struct socket *)file_get(fd, &socket_ops);
    CHECK(s != NULL);
    return s;
}

/* ---- system calls ---- */

int os_socket(int family, int type, int protocol)
{
    if (family != AF_INET)
        return refuse(EAFNOSUPPORT);
    struct process *p = current->process;
    return file_install(p, &socket_new(p->host)->file, &socket_ops, type & SOCK_NONBLOCK);
}

int os_bind(int fd, const struct sockaddr_in *address, socklen_t len)
{
    socket_get(fd)->port = ntohs(address->sin_port);
    return 0;
}

int os_listen(int fd, int backlog)
{
    struct socket *s = socket_get(fd);
    s->state = LISTENING;
    s->peer = listeners[s->host->index];
    listeners[s->host->index] = s;
    return 0;
}

int os_connect(int fd, const struct sockaddr_in *address, socklen_t len)
{
    static uint16_t ports;
    struct socket *s = socket_get(fd);
    CHECK(s->file.flags & O_NONBLOCK);
    s->state = CONNECTING;
    s->port = 32768 + ports++ % 28000;
    for (struct host *h = hosts; h < hosts + HOSTS_MAX; h++)
        if (inet_addr(h->ip) == address->sin_addr.s_addr)
            s->peer_host = h;
    s->peer_port = ntohs(address->sin_port);
    transmit(s);
    return refuse(EINPROGRESS);
}

static int address_store(const struct host *host, uint16_t port, struct sockaddr_in *to,
                         socklen_t *len)
{
    if (to != NULL) {
        *to = (struct sockaddr_in){AF_INET, htons(port), {inet_addr(host->ip)}, {0}};
        *len = sizeof(*to);
    }
    return 0;
}

int os_accept4(int fd, struct sockaddr_in *address, socklen_t *len, int flags)
{
    struct socket *listener = socket_get(fd), *s = listener->backlog;
    if (s == NULL)
        return refuse(EAGAIN);
    listener->backlog = s->backlog;
    address_store(s->peer_host, s->peer_port, address, len);
    return file_install(current->process, &s->file, &socket_ops, flags & SOCK_NONBLOCK);
}

int os_getsockname(int fd, struct sockaddr_in *address, socklen_t *len)
{
    struct socket *s = socket_get(fd);
    return address_store(s->host, s->port, address, len);
}

int os_getpeername(int fd, struct sockaddr_in *address, socklen_t *len)
{
    struct socket *s = socket_get(fd);
    return s->state == OPEN ? address_store(s->peer_host, s->peer_port, address, len)
                            : refuse(ENOTCONN);
}

int os_setsockopt(int fd, int level, int name, const struct linger *value, socklen_t len)
{
    if (level == SOL_SOCKET && name == SO_LINGER)
        socket_get(fd)->resets_on_close = value->l_onoff;
    return 0;
}

int os_getsockopt(int fd, int level, int name, int *value, socklen_t *len)
{
    CHECK(level == SOL_SOCKET && name == SO_ERROR);
    *value = error_take(socket_get(fd));
    return 0;
}

int os_shutdown(int fd, int how)
{
    struct socket *s = socket_get(fd);
    if (s->state != OPEN)
        return refuse(ENOTCONN);
    s->fin_queued = true;
    s->fin_received |= how == SHUT_RDWR;
    transmit(s);
    return 0;
}

ssize_t os_recv(int fd, void *to, size_t len, int flags)
{
    CHECK(!(flags & MSG_PEEK));
    return socket_read(&socket_get(fd)->file, to, len);
}

ssize_t os_send(int fd, const void *from, size_t len, int flags)
{
    return os_write(fd, from, len);
}

ssize_t os_sendmsg(int fd, const struct msghdr *message, int flags)
{
    return os_writev(fd, message->msg_iov, (int)message->msg_iovlen);
}

int tcp_connect(const struct host *to, uint16_t port, uint64_t timeout_ns)
{
    struct sockaddr_in address;
    socklen_t len;
    int fd = os_socket(AF_INET, SOCK_NONBLOCK, 0);
    address_store(to, port, &address, &len);
    os_connect(fd, &address, len);
    if (fd_await(fd, POLLOUT, now_ns + timeout_ns) && socket_get(fd)->state == OPEN)
        return fd;
    os_close(fd);
    return -1;
}

void tcp_watch(int fd, void (*on_send)(void *arg), void *arg)
{
    struct socket *s = socket_get(fd);
    s->on_peer_send = on_send;
    s->watcher = arg;
}
