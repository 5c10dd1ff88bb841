#include "test_tls.h"
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "check.h"
#include "metrics.h"

static void bytes_add(struct test_bytes *b, const void *data, size_t len)
{
    b->data = realloc(b->data, b->len + len + 1);
    CHECK(b->data);
    memcpy(b->data + b->len, data, len);
    b->len += len;
}

/* ---- the stream's user ---- */

static void user_read(struct test_tls *t)
{
    struct slice chunk;
    while (t->stream && !t->holds && (chunk = t->stream->ops->peek(t->stream)).len > 0) {
        size_t len = rng_below(&t->rng, 4) ? chunk.len : 1 + rng_below(&t->rng, chunk.len);
        bytes_add(&t->got, chunk.data, len);
        t->stream->ops->consume(t->stream, len);
    }
}

static void on_connected(struct stream *s)
{
    ((struct test_tls *)s->user)->connected = true;
}

static void on_readable(struct stream *s)
{
    user_read(s->user);
}

static void on_drained(struct stream *s)
{
    CHECK(s->user);
}

static void on_eof(struct stream *s)
{
    struct test_tls *t = s->user;
    CHECK(!t->eof);
    t->eof = true;
    user_read(t);
}

static void on_ended(struct stream *s, enum stream_end why)
{
    struct test_tls *t = s->user;
    char name[STREAM_NAME_SIZE];
    s->ops->name_peer(s, name);
    CHECK(strcmp(name, t->below->peer) == 0);
    t->ended = true;
    t->why = why;
    t->stream = NULL;
}

static const struct stream_user_ops user_ops = {
    .connected = on_connected,
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

/* ---- the transport ---- */

static bool below_is_over(const struct test_tls *t)
{
    return t->below->closed || t->below->aborted;
}

static size_t some(struct test_tls *t, size_t len)
{
    size_t max = len < t->chunk_max ? len : t->chunk_max;
    return max ? 1 + rng_below(&t->rng, max) : 0;
}

static void carry_to_peer(struct test_tls *t)
{
    struct outbuf *out = &t->below->stream.out;
    size_t len = some(t, out->len);
    if (out->len > t->ahead_max)
        t->ahead_max = out->len;
    if (len == 0)
        return;
    uint8_t *bytes = malloc(len);
    CHECK(bytes);
    outbuf_take(out, bytes, len);
    CHECK(BIO_write(t->peer_in, bytes, (int)len) == (int)len);
    free(bytes);
    if (!below_is_over(t))
        t->below->stream.user_ops->drained(&t->below->stream);
}

static void push_damaged(struct test_tls *t, uint8_t *bytes, size_t len)
{
    size_t at = rng_below(&t->rng, len);
    switch (rng_below(&t->rng, 4)) {
    case 0:
        bytes[at] ^= (uint8_t)(1 + rng_below(&t->rng, 255));
        break;
    case 1:
        len = at;
        break;
    case 2:
        test_stream_push(t->below, bytes, len);
        break;
    case 3:
        test_stream_push(t->below, bytes + at, len - at);
        break;
    }
    test_stream_push(t->below, bytes, len);
}

static void carry_to_us(struct test_tls *t)
{
    size_t len = some(t, BIO_ctrl_pending(t->peer_out));
    if (len == 0)
        return;
    uint8_t *bytes = malloc(len);
    CHECK(bytes && BIO_read(t->peer_out, bytes, (int)len) == (int)len);
    if (t->damage && rng_below(&t->rng, t->damage) == 0)
        push_damaged(t, bytes, len);
    else
        test_stream_push(t->below, bytes, len);
    free(bytes);
}

static void peer_read(struct test_tls *t)
{
    uint8_t bytes[16384];
    size_t len;
    ERR_clear_error();
    if (!t->peer_ready && !t->peer_failed) {
        int done = SSL_do_handshake(t->peer);
        t->peer_ready = done == 1;
        t->peer_failed = done != 1 && SSL_get_error(t->peer, done) != SSL_ERROR_WANT_READ;
    }
    if (t->peer_failed || t->peer_eof)
        return;
    while (SSL_read_ex(t->peer, bytes, sizeof(bytes), &len))
        bytes_add(&t->peer_got, bytes, len);
    int error = SSL_get_error(t->peer, 0);
    t->peer_eof = error == SSL_ERROR_ZERO_RETURN;
    t->peer_failed = !t->peer_eof && error != SSL_ERROR_WANT_READ;
}

void test_tls_step(struct test_tls *t)
{
    mailbox_run(&t->home, NULL, 100);
    tls_flush(t->tls);
    carry_to_peer(t);
    if (t->peer)
        peer_read(t);
    carry_to_us(t);
    t->now_us += 10;
}

static bool steps(struct test_tls *t, const bool *done, const size_t *len, size_t bytes)
{
    for (unsigned i = 0; i < 200000 + bytes; i++) {
        if (done ? *done : len && *len >= bytes)
            return true;
        test_tls_step(t);
        /* Nothing is in transit: let the helper threads run. */
        if (t->below->stream.out.len == 0 && BIO_ctrl_pending(t->peer_out) == 0)
            usleep(100);
    }
    return false;
}

bool test_tls_until(struct test_tls *t, const bool *done)
{
    return steps(t, done, NULL, 0);
}

bool test_tls_until_bytes(struct test_tls *t, const size_t *len, size_t bytes)
{
    return steps(t, NULL, len, bytes);
}

void test_tls_peer_send(struct test_tls *t, const void *data, size_t len)
{
    size_t put;
    CHECK(len == 0 || (SSL_write_ex(t->peer, data, len, &put) && put == len));
}

void test_tls_send(struct test_tls *t, const void *data, size_t len)
{
    outbuf_append(&t->stream->out, data, len);
    t->stream->ops->kick(t->stream);
}

/* ---- lifecycle ---- */

const struct config *test_tls_config;

void test_tls_begin(struct test_tls *t, uint64_t seed, bool server, SSL_CTX *ours, SSL_CTX *peers)
{
    *t = (struct test_tls){.now_us = 1000000, .chunk_max = 20000};
    rng_seed(&t->rng, seed);
    CHECK(mailbox_init(&t->home));
    t->tls = tls_new(&(struct tls_options){.home = &t->home,
                                           .now_us = &t->now_us,
                                           .config = test_tls_config ? &test_tls_config : NULL});
    t->below = test_stream_new("10.0.0.9:4711");
    if (server)
        tls_server_prepare(ours);
    t->stream = server ? tls_accept(t->tls, &t->below->stream, ours)
                       : tls_connect(t->tls, &t->below->stream, ours, "node.example");
    t->stream->user = t;
    t->stream->user_ops = &user_ops;
    t->peer_in = BIO_new(BIO_s_mem());
    t->peer_out = BIO_new(BIO_s_mem());
    if (peers) {
        t->peer = SSL_new(peers);
        SSL_set_bio(t->peer, t->peer_in, t->peer_out);
        (server ? SSL_set_connect_state : SSL_set_accept_state)(t->peer);
        SSL_CTX_free(peers);
    }
    if (!server)
        t->below->stream.user_ops->connected(&t->below->stream);
}

void test_tls_end(struct test_tls *t)
{
    if (!below_is_over(t) && t->below->stream.user)
        test_stream_reset(t->below);
    mailbox_run(&t->home, NULL, 100);
    tls_free(t->tls);
    if (t->peer) {
        SSL_free(t->peer);
    } else {
        BIO_free(t->peer_in);
        BIO_free(t->peer_out);
    }
    test_stream_free(t->below);
    mailbox_fini(&t->home);
    free(t->got.data);
    free(t->peer_got.data);
}

/* ---- contexts ---- */

SSL_CTX *test_context(bool server, const struct test_certificate *own,
                      const struct test_certificate *authority, int verify, int version)
{
    SSL_CTX *ctx = SSL_CTX_new(server ? TLS_server_method() : TLS_client_method());
    CHECK(ctx);
    if (own)
        CHECK(SSL_CTX_use_certificate(ctx, own->x509) == 1 &&
              SSL_CTX_use_PrivateKey(ctx, own->key) == 1);
    if (authority)
        CHECK(X509_STORE_add_cert(SSL_CTX_get_cert_store(ctx), authority->x509) == 1);
    SSL_CTX_set_verify(ctx, verify, NULL);
    CHECK(SSL_CTX_set_min_proto_version(ctx, version) == 1 &&
          SSL_CTX_set_max_proto_version(ctx, version) == 1);
    return ctx;
}

struct test_certificates test_certificates;

int test_tls_set_up(void **state)
{
    struct test_certificates *c = &test_certificates;
    metrics_attach(0);
    c->authority = test_certificate_new("authority", NULL, -60, 86400);
    c->server = test_certificate_new("node.example", &c->authority, -60, 86400);
    c->client = test_certificate_new("client", &c->authority, -60, 86400);
    return 0;
}

int test_tls_tear_down(void **state)
{
    test_certificate_free(&test_certificates.client);
    test_certificate_free(&test_certificates.server);
    test_certificate_free(&test_certificates.authority);
    return 0;
}

SSL_CTX *test_server_context(int verify, int version)
{
    return test_context(true, &test_certificates.server, &test_certificates.authority, verify,
                        version);
}

SSL_CTX *test_client_context(const struct test_certificate *own, int version)
{
    return test_context(false, own, &test_certificates.authority, SSL_VERIFY_PEER, version);
}

void test_tls_begin_open(struct test_tls *t, uint64_t seed, int version)
{
    test_tls_begin(t, seed, true, test_server_context(SSL_VERIFY_NONE, version),
                   test_client_context(NULL, version));
    CHECK(test_tls_until(t, &t->peer_ready));
    test_tls_peer_send(t, "PING\r\n", 6);
    CHECK(test_tls_until_bytes(t, &t->got.len, 6));
}
