/* The BIO between OpenSSL and the peer. It reads directly from the underlying stream's receive
 * buffers and writes to its send queue. On a helper thread it uses only the handshake's buffers. */
#include <openssl/bio.h>
#include <pthread.h>
#include "tls_private.h"

struct slice tls_source(const struct tls_stream *s)
{
    const struct tls_handshake *h = s->handshake;
    if (likely_true(!h))
        return s->below->ops->peek(s->below);
    if (!h->in)
        return slice_from(NULL, 0);
    return slice_from(h->in + h->in_at,
                      (s->state == TLS_HELPED ? h->in_whole : h->in_len) - h->in_at);
}

void tls_source_consume(struct tls_stream *s, size_t len)
{
    struct tls_handshake *h = s->handshake;
    if (likely_true(!h)) {
        s->below->ops->consume(s->below, len);
        return;
    }
    h->in_at += len;
    if (s->state != TLS_HELPED)
        tls_handshake_trim(s);
}

/* Returns how many of the len bytes belong to the current record's header or body, and sets
 * record_left once the header is complete. */
static size_t record_take(struct tls_stream *s, const uint8_t *data, size_t len)
{
    if (s->header_len == TLS_HEADER_BYTES) {
        size_t take = len < s->record_left ? len : s->record_left;
        s->record_left = (uint16_t)(s->record_left - take);
        return take;
    }
    size_t need = TLS_HEADER_BYTES - s->header_len, take = len < need ? len : need;
    memcpy(s->header + s->header_len, data, take);
    s->header_len = (uint8_t)(s->header_len + take);
    if (s->header_len == TLS_HEADER_BYTES)
        s->record_left = (uint16_t)(s->header[3] << 8 | s->header[4]);
    return take;
}

static int on_read(BIO *bio, char *data, size_t len, size_t *got)
{
    struct tls_stream *s = BIO_get_data(bio);
    struct slice chunk;
    size_t done = 0;
    BIO_clear_retry_flags(bio);
    while (done < len && !s->record_over && (chunk = tls_source(s)).len > 0) {
        size_t space = len - done;
        size_t take = record_take(s, chunk.data, chunk.len < space ? chunk.len : space);
        memcpy(data + done, chunk.data, take);
        tls_source_consume(s, take);
        done += take;
        s->record_over = s->header_len == TLS_HEADER_BYTES && s->record_left == 0;
    }
    if (s->record_over)
        s->header_len = 0;
    /* On a helper thread OpenSSL may read all buffered records, one per call. */
    if (s->state == TLS_HELPED)
        s->record_over = false;
    *got = done;
    if (done > 0)
        return 1;
    BIO_set_retry_read(bio);
    return 0;
}

static int on_write(BIO *bio, const char *data, size_t len, size_t *put)
{
    struct tls_stream *s = BIO_get_data(bio);
    outbuf_append(s->state == TLS_HELPED ? &s->handshake->out : &s->below->out, data, len);
    s->wrote = true;
    *put = len;
    return 1;
}

static long on_ctrl(BIO *bio, int what, long number, void *arg)
{
    return what == BIO_CTRL_FLUSH;
}

/* Returns NULL if there is no memory; the next call tries again. */
static const BIO_METHOD *method_get(void)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static BIO_METHOD *method;
    pthread_mutex_lock(&lock);
    if (!method && (method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "stream")) != NULL) {
        BIO_meth_set_read_ex(method, on_read);
        BIO_meth_set_write_ex(method, on_write);
        BIO_meth_set_ctrl(method, on_ctrl);
    }
    const BIO_METHOD *made = method;
    pthread_mutex_unlock(&lock);
    return made;
}

bool tls_bio_attach(struct tls_stream *s)
{
    const BIO_METHOD *method = method_get();
    BIO *bio = method ? BIO_new(method) : NULL;
    if (!bio)
        return false;
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    return true;
}
