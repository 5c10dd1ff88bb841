#include "engine_tls.h"
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <rte_mbuf.h>
#include "check.h"
#include "net_wire.h"
#include "tcp_options.h"

#define TCP_AT (WIRE_ETH_LEN + 20)
#define HEADER_BYTES (TCP_AT + 20 + TCP_OPTION_TS_LEN) /* all segments except the SYN */
#define SEGMENT_BYTES 1400                             /* handshake bytes per segment */
#define TEXT_BYTES 16384
#define FLAG_SYN 2
#define FLAG_ENDS 5 /* FIN, RST */
#define FLAG_ACK 16

struct tls_client {
    SSL *ssl;
    BIO *in, *out;
    uint32_t seq, ack;   /* next byte to send, and next byte expected */
    uint32_t text_ack;   /* ack in the client's plaintext sequence space */
    uint32_t hash, echo; /* echo is the node's last timestamp, in network byte order */
    bool open, due;
    uint8_t header[HEADER_BYTES];   /* template for segments to the node */
    uint8_t connected[TCP_AT + 60]; /* the node's SYN-ACK, held until TLS is established */
};

struct engine_tls {
    struct clients_options options;
    SSL_CTX *ctx;
    /* Clients with handshake data or an ACK to send. */
    struct tls_client **due;
    uint32_t due_count;
    struct rte_mbuf text; /* plaintext frame for a client */
    uint8_t bytes[TCP_AT + 60 + TEXT_BYTES];
    struct tls_client *clients[CLIENTS_MAX]; /* by address and port */
};

struct engine_tls *engine_tls_new(const struct clients_options *options)
{
    struct engine_tls *t = calloc(1, sizeof(*t));
    if (t == NULL)
        return NULL;
    t->options = *options;
    t->due = calloc(options->connections, sizeof(struct tls_client *));
    t->ctx = SSL_CTX_new(TLS_client_method());
    if (t->due == NULL || t->ctx == NULL ||
        SSL_CTX_set_min_proto_version(t->ctx, TLS1_3_VERSION) != 1) {
        engine_tls_free(t);
        return NULL;
    }
    t->text.buf_addr = t->bytes;
    return t;
}

void engine_tls_free(struct engine_tls *t)
{
    if (t == NULL)
        return;
    for (uint32_t i = 0; i < CLIENTS_MAX; i++) {
        if (t->clients[i] == NULL)
            continue;
        SSL_free(t->clients[i]->ssl);
        free(t->clients[i]);
    }
    SSL_CTX_free(t->ctx);
    free(t->due);
    free(t);
}

static struct tls_client **place(struct engine_tls *t, uint32_t ip, uint16_t port)
{
    uint32_t number =
        (wire32(ip) - t->options.ip) * CLIENTS_PORTS + (uint32_t)wire16(port) - t->options.port;
    CHECK(number < CLIENTS_MAX);
    return &t->clients[number];
}

static void due_set(struct engine_tls *t, struct tls_client *c)
{
    if (!c->due)
        t->due[t->due_count++] = c;
    c->due = true;
}

/* ---- to the node ---- */

static void header_fill(const struct tls_client *c, struct rte_mbuf *m, uint32_t len)
{
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    struct wire_ip4 *ip = (struct wire_ip4 *)(frame + WIRE_ETH_LEN);
    struct wire_tcp *tcp = (struct wire_tcp *)(frame + TCP_AT);
    ip->total_len = wire16((uint16_t)(HEADER_BYTES - WIRE_ETH_LEN + len));
    tcp->seq = wire32(c->seq);
    tcp->ack = wire32(c->ack);
    memcpy(frame + HEADER_BYTES - 4, &c->echo, 4);
    m->data_len = (uint16_t)(HEADER_BYTES + len);
    m->pkt_len = m->data_len;
}

uint32_t engine_tls_ready(const struct engine_tls *t)
{
    return t->due_count;
}

void engine_tls_write(struct engine_tls *t, struct rte_mbuf *m)
{
    struct tls_client *c = t->due[t->due_count - 1];
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    int len = BIO_read(c->out, frame + HEADER_BYTES, SEGMENT_BYTES);
    len = len < 0 ? 0 : len;
    memcpy(frame, c->header, HEADER_BYTES);
    header_fill(c, m, (uint32_t)len);
    m->hash.rss = c->hash;
    m->ol_flags =
        RTE_MBUF_F_RX_IP_CKSUM_GOOD | RTE_MBUF_F_RX_L4_CKSUM_GOOD | RTE_MBUF_F_RX_RSS_HASH;
    c->seq += (uint32_t)len;
    if (BIO_ctrl_pending(c->out) > 0)
        return;
    c->due = false;
    t->due_count--;
}

static void client_begin(struct engine_tls *t, struct tls_client **at, const struct rte_mbuf *m)
{
    const uint8_t *frame = rte_pktmbuf_mtod(m, const uint8_t *);
    struct tls_client *c = calloc(1, sizeof(*c));
    CHECK(c);
    *at = c;
    c->ssl = SSL_new(t->ctx);
    c->in = BIO_new(BIO_s_mem());
    c->out = BIO_new(BIO_s_mem());
    CHECK(c->ssl && c->in && c->out);
    SSL_set_bio(c->ssl, c->in, c->out);
    SSL_set_connect_state(c->ssl);
    memcpy(c->header, frame, TCP_AT + 20);
    struct wire_tcp *tcp = (struct wire_tcp *)(c->header + TCP_AT);
    tcp->offset = (20 + TCP_OPTION_TS_LEN) / 4 << 4;
    tcp->flags = FLAG_ACK;
    tcp_options_put_ts(c->header + TCP_AT + 20, 1, 0);
    c->seq = wire32(tcp->seq) + 1;
    c->hash = m->hash.rss;
}

void engine_tls_seal(struct engine_tls *t, struct rte_mbuf *m)
{
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    const struct wire_ip4 *ip = (const struct wire_ip4 *)(frame + WIRE_ETH_LEN);
    const struct wire_tcp *tcp = (const struct wire_tcp *)(frame + TCP_AT);
    if (((const struct wire_eth *)frame)->type != wire16(WIRE_TYPE_IP4))
        return;
    struct tls_client **at = place(t, ip->src, tcp->src), *c = *at;
    if (tcp->flags & FLAG_SYN) {
        client_begin(t, at, m);
        return;
    }
    int len = m->data_len - HEADER_BYTES;
    if (len > 0) {
        CHECK(SSL_write(c->ssl, frame + HEADER_BYTES, len) == len);
        len = BIO_read(c->out, frame + HEADER_BYTES, len + ENGINE_TLS_BYTES);
        CHECK(len > 0 && BIO_ctrl_pending(c->out) == 0);
    }
    header_fill(c, m, (uint32_t)len);
    c->seq += (uint32_t)len;
}

/* ---- from the node ---- */

/* Passes the frame in t->bytes, with len bytes of plaintext after the header, to the clients. */
static bool plaintext_deliver(struct engine_tls *t, struct clients *clients, uint32_t header,
                              uint32_t len)
{
    struct wire_ip4 *ip = (struct wire_ip4 *)(t->bytes + WIRE_ETH_LEN);
    ip->total_len = wire16((uint16_t)(header - WIRE_ETH_LEN + len));
    t->text.data_len = (uint16_t)(header + len);
    return clients_take(clients, &t->text);
}

static bool handshake_continue(struct engine_tls *t, struct clients *clients, struct tls_client *c)
{
    int done = SSL_do_handshake(c->ssl);
    if (done != 1 && SSL_get_error(c->ssl, done) != SSL_ERROR_WANT_READ) {
        fprintf(stderr, "TLS handshake failed: %s\n",
                ERR_reason_error_string(ERR_peek_last_error()));
        return false;
    }
    due_set(t, c);
    if (done != 1)
        return true;
    c->open = true;
    memcpy(t->bytes, c->connected, sizeof(c->connected));
    const struct wire_tcp *tcp = (const struct wire_tcp *)(t->bytes + TCP_AT);
    return plaintext_deliver(t, clients, TCP_AT + (tcp->offset >> 4) * 4u, 0);
}

/* Feeds a segment's new bytes to OpenSSL. */
static void collect(struct tls_client *c, const struct rte_mbuf *m, uint32_t at, uint32_t len)
{
    uint8_t bytes[65536];
    const void *data = rte_pktmbuf_read(m, at, len, bytes);
    CHECK(data && BIO_write(c->in, data, (int)len) == (int)len);
    c->ack += len;
}

static bool text_take(struct engine_tls *t, struct clients *clients, struct tls_client *c,
                      const uint8_t *frame)
{
    uint32_t header = TCP_AT + (((const struct wire_tcp *)(frame + TCP_AT))->offset >> 4) * 4u;
    struct wire_tcp *tcp = (struct wire_tcp *)(t->bytes + TCP_AT);
    int len;
    bool some = false;
    memcpy(t->bytes, frame, header);
    while ((len = SSL_read(c->ssl, t->bytes + header, TEXT_BYTES)) > 0) {
        tcp->seq = wire32(c->text_ack);
        c->text_ack += (uint32_t)len;
        some = true;
        if (!plaintext_deliver(t, clients, header, (uint32_t)len))
            return false;
    }
    if (!some)
        due_set(t, c);
    return SSL_get_error(c->ssl, len) == SSL_ERROR_WANT_READ;
}

bool engine_tls_take(struct engine_tls *t, struct clients *clients, const struct rte_mbuf *m)
{
    const uint8_t *frame = rte_pktmbuf_mtod(m, const uint8_t *);
    const struct wire_ip4 *ip = (const struct wire_ip4 *)(frame + WIRE_ETH_LEN);
    const struct wire_tcp *tcp = (const struct wire_tcp *)(frame + TCP_AT);
    if (((const struct wire_eth *)frame)->type != wire16(WIRE_TYPE_IP4))
        return clients_take(clients, m);
    struct tls_client *c = *place(t, ip->dst, tcp->dst);
    uint32_t header = TCP_AT + (tcp->offset >> 4) * 4u;
    if (c == NULL || tcp->flags & FLAG_ENDS)
        return clients_take(clients, m);
    if (tcp->flags & FLAG_SYN) {
        struct tcp_options o = {0};
        tcp_options_parse((const uint8_t *)(tcp + 1), header - TCP_AT - 20, true, &o);
        memcpy(c->connected, frame, header);
        c->ack = c->text_ack = wire32(tcp->seq) + 1;
        c->echo = wire32(o.ts_val);
        return handshake_continue(t, clients, c);
    }
    uint32_t len = wire16(ip->total_len) + WIRE_ETH_LEN - header, known = c->ack - wire32(tcp->seq);
    memcpy(&c->echo, frame + TCP_AT + 24, 4);
    if (known >= len) {
        /* Acknowledge a retransmission, or the node repeats it while the client has no request to
         * send. */
        if (len > 0)
            due_set(t, c);
        return true;
    }
    collect(c, m, header + known, len - known);
    return c->open ? text_take(t, clients, c, frame) : handshake_continue(t, clients, c);
}
