/* TLS clients on the kernel's TCP. Each performs a full handshake and one PING.
 *
 *   slotwire-tls-load ADDRESS PORT CERT_DIR new|hold COUNT CONCURRENCY
 *
 * With "new", each client disconnects after its reply; with "hold", they stay connected until the
 * process is killed. CERT_DIR is the output of tests/lib/certificates. Prints "done COUNT SECONDS"
 * after the last reply. The key exchange is fixed to X25519, OpenSSL's default: the group that some
 * systems configure takes ten times as long as the rest of the handshake. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include "check.h"
#include "clock.h"

#define EVENTS_MAX 64
#define SILENCE_MS 20000 /* timeout for any response */

struct client {
    SSL *ssl;
    int fd;
    bool ping_sent;
};

struct load {
    struct sockaddr_in to;
    SSL_CTX *ctx;
    int epoll;
    bool hold;
    unsigned long begun, done, count;
};

static void give_up(const char *what)
{
    unsigned long error = ERR_peek_last_error();
    fprintf(stderr, "%s: %s\n", what, error ? ERR_reason_error_string(error) : strerror(errno));
    exit(1);
}

static SSL_CTX *context_new(const char *dir)
{
    char ca[4096], certificate[4096], key[4096];
    snprintf(ca, sizeof(ca), "%s/ca.crt", dir);
    snprintf(certificate, sizeof(certificate), "%s/client.crt", dir);
    snprintf(key, sizeof(key), "%s/client.key", dir);
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    if (!ctx || SSL_CTX_load_verify_locations(ctx, ca, NULL) != 1 ||
        SSL_CTX_use_certificate_file(ctx, certificate, SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_use_PrivateKey_file(ctx, key, SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_set1_groups_list(ctx, "X25519:P-256") != 1)
        give_up(dir);
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
    return ctx;
}

static void client_watch(const struct load *l, struct client *c, int how, uint32_t events)
{
    struct epoll_event e = {.events = events, .data.ptr = c};
    CHECK(epoll_ctl(l->epoll, how, c->fd, &e) == 0);
}

static void client_begin(struct load *l)
{
    struct client *c = calloc(1, sizeof(*c));
    /* Close with a reset, so that TIME-WAIT does not exhaust the source ports. */
    struct linger reset = {.l_onoff = 1};
    int on = 1;
    CHECK(c);
    c->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    c->ssl = SSL_new(l->ctx);
    if (c->fd < 0 || !c->ssl || SSL_set_fd(c->ssl, c->fd) != 1)
        give_up("cannot create a connection");
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
    SSL_set_connect_state(c->ssl);
    if (connect(c->fd, (struct sockaddr *)&l->to, sizeof(l->to)) != 0 && errno != EINPROGRESS)
        give_up("connect");
    client_watch(l, c, EPOLL_CTL_ADD, EPOLLOUT);
    l->begun++;
}

static void client_end(struct load *l, struct client *c)
{
    l->done++;
    if (l->hold) {
        client_watch(l, c, EPOLL_CTL_DEL, 0);
    } else {
        SSL_free(c->ssl);
        close(c->fd);
        free(c);
    }
    if (l->begun < l->count)
        client_begin(l);
}

static void client_continue(struct load *l, struct client *c)
{
    static const char pong[] = "+PONG\r\n";
    char reply[sizeof(pong)];
    int done = SSL_do_handshake(c->ssl);
    if (done == 1 && !c->ping_sent) {
        CHECK(SSL_write(c->ssl, "PING\r\n", 6) == 6);
        c->ping_sent = true;
    }
    if (done == 1)
        done = SSL_read(c->ssl, reply, sizeof(reply));
    if (done > 0) {
        if (done != (int)sizeof(pong) - 1 || memcmp(reply, pong, (size_t)done) != 0)
            give_up("the reply is not PONG");
        client_end(l, c);
    } else if (SSL_get_error(c->ssl, done) == SSL_ERROR_WANT_READ) {
        client_watch(l, c, EPOLL_CTL_MOD, EPOLLIN);
    } else {
        give_up("a connection failed");
    }
}

static void run(struct load *l, unsigned long concurrency)
{
    struct epoll_event events[EVENTS_MAX];
    while (l->begun < l->count && l->begun < concurrency)
        client_begin(l);
    while (l->done < l->count) {
        int ready = epoll_wait(l->epoll, events, EVENTS_MAX, SILENCE_MS);
        if (ready == 0 || (ready < 0 && errno != EINTR))
            give_up("no response from the server");
        for (int i = 0; i < ready; i++) {
            ERR_clear_error();
            client_continue(l, events[i].data.ptr);
        }
    }
}

int main(int argc, char **argv)
{
    if (argc != 7 || (strcmp(argv[4], "new") != 0 && strcmp(argv[4], "hold") != 0)) {
        fprintf(stderr, "usage: %s ADDRESS PORT CERT_DIR new|hold COUNT CONCURRENCY\n", argv[0]);
        return 2;
    }
    struct load l = {.to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(argv[2]))},
                     .ctx = context_new(argv[3]),
                     .epoll = epoll_create1(EPOLL_CLOEXEC),
                     .hold = argv[4][0] == 'h',
                     .count = strtoul(argv[5], NULL, 10)};
    unsigned long concurrency = strtoul(argv[6], NULL, 10), most = l.hold ? l.count : concurrency;
    struct rlimit now, files = {.rlim_cur = most + 100, .rlim_max = most + 100};
    CHECK(getrlimit(RLIMIT_NOFILE, &now) == 0);
    if (now.rlim_cur < files.rlim_cur && setrlimit(RLIMIT_NOFILE, &files) != 0)
        give_up("cannot raise the open file limit");
    if (inet_pton(AF_INET, argv[1], &l.to.sin_addr) != 1)
        give_up(argv[1]);
    clock_init();
    uint64_t since_us = clock_now_us();
    run(&l, concurrency);
    printf("done %lu %.3f\n", l.done, (double)(clock_now_us() - since_us) / 1e6);
    fflush(stdout);
    while (l.hold)
        pause();
    SSL_CTX_free(l.ctx);
    return 0;
}
