/* COUNT TLS clients connect at the same time, send one PING each, and stay connected.
 *
 *   slotwire-tls-storm ADDRESS PORT CERT_DIR COUNT [SESSION_FILE]
 *
 * If SESSION_FILE exists, every client offers its session; otherwise the first client's session is
 * saved there. Prints "started", and after the last reply: the clients that were served, resumed
 * and disconnected, the seconds, and this program's CPU seconds. It then waits to be killed.
 *
 * Real clients have CPUs of their own. To keep this process from being the bottleneck, it prepares
 * each ClientHello before the start, and does not verify the server's certificate chain. */
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>
#include "check.h"

#define SILENCE_MS 30000

struct client {
    SSL *ssl;
    int fd;
    bool hello_sent, ping_sent;
};

struct storm {
    int epoll;
    unsigned served, resumed, failed;
};

static double seconds(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static int trust(X509_STORE_CTX *chain, void *arg)
{
    return 1;
}

static SSL_CTX *context_new(const char *dir)
{
    char certificate[4096], key[4096];
    snprintf(certificate, sizeof(certificate), "%s/client.crt", dir);
    snprintf(key, sizeof(key), "%s/client.key", dir);
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    if (!ctx || SSL_CTX_use_certificate_file(ctx, certificate, SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_use_PrivateKey_file(ctx, key, SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_set1_groups_list(ctx, "X25519:P-256") != 1)
        errx(1, "cannot load the client certificate in %s", dir);
    SSL_CTX_set_cert_verify_callback(ctx, trust, NULL);
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_read_ahead(ctx, 1);
    return ctx;
}

/* Leaves the ClientHello in a memory BIO. session may be NULL. */
static void client_prepare(struct client *c, SSL_CTX *ctx, SSL_SESSION *session)
{
    c->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (c->fd < 0 || !(c->ssl = SSL_new(ctx)) || SSL_set_session(c->ssl, session) != 1)
        err(1, "cannot create a client");
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    SSL_set_bio(c->ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    CHECK(SSL_connect(c->ssl) < 0 && SSL_want_read(c->ssl));
}

static void client_watch(const struct storm *s, struct client *c, int how, uint32_t events)
{
    CHECK(epoll_ctl(s->epoll, how, c->fd, &(struct epoll_event){events, {.ptr = c}}) == 0);
}

static void client_continue(struct storm *s, struct client *c)
{
    char reply[16] = "", *hello;
    if (!c->hello_sent) {
        long len = BIO_get_mem_data(SSL_get_wbio(c->ssl), &hello);
        if (send(c->fd, hello, (size_t)len, 0) != len || SSL_set_fd(c->ssl, c->fd) != 1)
            err(1, "cannot send a ClientHello");
        c->hello_sent = true;
        client_watch(s, c, EPOLL_CTL_MOD, EPOLLIN);
        return;
    }
    ERR_clear_error();
    int done = c->ping_sent ? 1 : SSL_write(c->ssl, "PING\r\n", 6);
    if ((c->ping_sent = done > 0))
        done = SSL_read(c->ssl, reply, sizeof(reply) - 1);
    if (SSL_get_error(c->ssl, done) == SSL_ERROR_WANT_READ)
        return;
    bool served = strcmp(reply, "+PONG\r\n") == 0;
    s->served += served;
    s->failed += !served;
    s->resumed += served && SSL_session_reused(c->ssl);
    client_watch(s, c, EPOLL_CTL_DEL, 0);
}

static void run(struct storm *s, struct client *clients, unsigned count,
                const struct sockaddr_in *to)
{
    struct epoll_event events[64];
    for (struct client *c = clients; c < clients + count; c++) {
        if (connect(c->fd, (const struct sockaddr *)to, sizeof(*to)) != 0 && errno != EINPROGRESS)
            err(1, "connect");
        client_watch(s, c, EPOLL_CTL_ADD, EPOLLOUT);
    }
    while (s->served + s->failed < count) {
        int ready = epoll_wait(s->epoll, events, count_of(events), SILENCE_MS);
        if (ready == 0)
            errx(1, "no response from the server after %u clients", s->served);
        for (int i = 0; i < ready; i++)
            client_continue(s, events[i].data.ptr);
    }
}

int main(int argc, char **argv)
{
    struct sockaddr_in to = {.sin_family = AF_INET};
    if (argc < 5 || argc > 6 || inet_pton(AF_INET, argv[1], &to.sin_addr) != 1 || atoi(argv[4]) < 1)
        errx(2, "usage: %s ADDRESS PORT CERT_DIR COUNT [SESSION_FILE]", argv[0]);
    to.sin_port = htons((uint16_t)atoi(argv[2]));
    unsigned count = (unsigned)atoi(argv[4]);
    struct storm s = {.epoll = epoll_create1(0)};
    struct client *clients = calloc(count, sizeof(*clients));
    SSL_CTX *ctx = context_new(argv[3]);
    BIO *file = argc == 6 ? BIO_new_file(argv[5], "r") : NULL;
    SSL_SESSION *session = file ? PEM_read_bio_SSL_SESSION(file, NULL, NULL, NULL) : NULL;
    if (!clients || (file && !session))
        errx(1, "out of memory, or the session file is invalid");
    for (unsigned i = 0; i < count; i++)
        client_prepare(&clients[i], ctx, session);
    signal(SIGPIPE, SIG_IGN);
    setlinebuf(stdout);
    puts("started");
    double wall = seconds(CLOCK_MONOTONIC), cpu = seconds(CLOCK_PROCESS_CPUTIME_ID);
    run(&s, clients, count, &to);
    wall = seconds(CLOCK_MONOTONIC) - wall;
    cpu = seconds(CLOCK_PROCESS_CPUTIME_ID) - cpu;
    if (argc == 6 && !file &&
        (!(file = BIO_new_file(argv[5], "w")) ||
         PEM_write_bio_SSL_SESSION(file, SSL_get0_session(clients[0].ssl)) != 1))
        err(1, "%s", argv[5]);
    BIO_free(file);
    printf("%u %u %u %.3f %.3f\n", s.served, s.resumed, s.failed, wall, cpu);
    for (;;)
        pause();
}
