/* The TLS handshake. The owning lcore buffers the peer's records, a helper thread processes them
 * one step at a time, and the owner sends the step's output. */
#include <arpa/inet.h>
#include <ctype.h>
#include <openssl/err.h>
#include <stdlib.h>
#include "key_decoding.h"
#include "metrics.h"
#include "tls_helpers.h"
#include "tls_private.h"

#define RECORD_HANDSHAKE 22

/* ---- lifecycle ---- */

static bool is_address(const char *host)
{
    uint8_t address[16];
    return inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
}

struct tls_handshake *tls_handshake_new(SSL_CTX *ctx, const char *host)
{
    struct tls_handshake *h = calloc(1, sizeof(*h));
    if (!h)
        return NULL;
    h->ctx = ctx;
    h->out = (struct outbuf){.may_fail = true};
    if (host && !is_address(host) && !(h->host = strdup(host))) {
        free(h);
        return NULL;
    }
    return h;
}

void tls_handshake_free(struct tls_stream *s)
{
    struct tls_handshake *h = s->handshake;
    s->handshake = NULL;
    if (!h)
        return;
    SSL_CTX_free(h->ctx);
    outbuf_clear(&h->out);
    tls_names_free(h->names);
    free(h->host);
    free(h->in);
    free(h->sent.last);
    OPENSSL_cleanse(&h->secrets, sizeof(h->secrets));
    free(h);
}

void tls_handshake_trim(struct tls_stream *s)
{
    if (s->handshake->in_at == s->handshake->in_len)
        tls_handshake_free(s);
}

/* ---- on a helper thread ---- */

static bool ssl_make(struct tls_stream *s)
{
    struct tls_handshake *h = s->handshake;
    s->ssl = SSL_new(h->ctx);
    if (!s->ssl || !tls_bio_attach(s))
        return false;
    /* The peer may negotiate records so small that one write needs several; write all of them. */
    SSL_clear_mode(s->ssl, SSL_MODE_ENABLE_PARTIAL_WRITE);
    SSL_set_mode(s->ssl, SSL_MODE_RELEASE_BUFFERS);
    SSL_set_options(s->ssl, SSL_OP_NO_RENEGOTIATION);
    SSL_set_read_ahead(s->ssl, 1);
    if (s->is_server) {
        SSL_set_accept_state(s->ssl);
        return true;
    }
    SSL_set_connect_state(s->ssl);
    X509_VERIFY_PARAM *param = SSL_get0_param(s->ssl);
    if (h->address[0] != '\0' && X509_VERIFY_PARAM_get0_host(param, 0) == NULL &&
        X509_VERIFY_PARAM_set1_ip_asc(param, h->address) != 1)
        return false;
    return !h->host || SSL_set_tlsext_host_name(s->ssl, h->host) == 1;
}

/* Formats OpenSSL's error. For a rejected certificate that text is generic, so the verification
 * result is appended. */
static void failure_text(struct tls_stream *s)
{
    struct tls_handshake *h = s->handshake;
    long verified = SSL_get_verify_result(s->ssl);
    tls_error_text(h->why, sizeof(h->why));
    if (verified != X509_V_OK) {
        size_t len = strlen(h->why);
        snprintf(h->why + len, sizeof(h->why) - len, " (%s)",
                 X509_verify_cert_error_string(verified));
    }
}

static void on_secret(const SSL *ssl, const char *line)
{
    struct tls_stream *s = BIO_get_data(SSL_get_rbio(ssl));
    /* After the handshake, the callback reports key updates of a connection that kept its SSL
     * object. */
    if (s->handshake && s->handshake->may_seal)
        tls_secrets_take(&s->handshake->secrets, line);
}

void tls_server_prepare(SSL_CTX *ctx)
{
    SSL_CTX_set_keylog_callback(ctx, on_secret);
}

/* Counts the records that a step has written and keeps a copy of the last one. Returns false if
 * there is no memory for it, or if the output does not end with a whole record. */
static bool sent_note(struct tls_sent *sent, const struct outbuf *out, bool had_keys)
{
    uint8_t header[TLS_HEADER_BYTES];
    struct outbuf_cursor at;
    size_t end = 0, len = 0;
    while (end + sizeof(header) <= out->len) {
        outbuf_seek(out, &at, end);
        outbuf_copy(out, &at, header, sizeof(header));
        len = sizeof(header) + (size_t)(header[3] << 8 | header[4]);
        end += len;
        sent->all++;
        sent->with_own_keys += had_keys;
    }
    if (end != out->len)
        return false;
    if (len == 0)
        return true;
    free(sent->last);
    sent->last = malloc(len);
    sent->last_len = len;
    if (!sent->last)
        return false;
    outbuf_seek(out, &at, end - len);
    outbuf_copy(out, &at, sent->last, len);
    return true;
}

/* Replaces the SSL object with a tls_seal after the handshake, if possible. The shutdown flag keeps
 * SSL_free() from removing the session from the cache. */
static void seal(struct tls_stream *s)
{
    struct tls_handshake *h = s->handshake;
    s->seal = h->may_seal ? tls_seal_new(s->ssl, &h->secrets, &h->sent) : NULL;
    OPENSSL_cleanse(&h->secrets, sizeof(h->secrets));
    if (!s->seal)
        return;
    SSL_set_shutdown(s->ssl, SSL_SENT_SHUTDOWN);
    SSL_free(s->ssl);
    s->ssl = NULL;
}

/* Without the names, the client would silently run as another user, so the handshake fails. */
static void names_read(struct tls_stream *s)
{
    struct tls_handshake *h = s->handshake;
    if (!h->identified || (h->names = tls_names_new(s->ssl, h->name_field)) != NULL)
        return;
    h->step = STEP_FAILED;
    snprintf(h->why, sizeof(h->why), "out of memory");
}

static void step(struct tls_stream *s)
{
    struct tls_handshake *h = s->handshake;
    bool has_keys = h->secrets.own_len > 0;
    ERR_clear_error();
    if (!s->ssl && !ssl_make(s)) {
        h->step = STEP_FAILED;
        snprintf(h->why, sizeof(h->why), "out of memory");
        ERR_clear_error();
        return;
    }
    int done = SSL_do_handshake(s->ssl);
    key_decoding_resume(); /* after a fatal error within a ticket */
    if (done == 1) {
        h->step = STEP_DONE;
        h->resumed = SSL_session_reused(s->ssl) && !s->secret_use; /* a PSK counts as reuse */
        s->tickets = tls_tickets_for_peer(s->ssl);
        names_read(s);
    } else if (SSL_get_error(s->ssl, done) == SSL_ERROR_WANT_READ) {
        h->step = STEP_MORE;
    } else {
        h->step = STEP_FAILED;
        failure_text(s);
    }
    SSL_CTX_free(h->ctx); /* the SSL object holds its own reference */
    h->ctx = NULL;
    if (h->may_seal)
        h->may_seal = sent_note(&h->sent, &h->out, has_keys);
    if (h->step == STEP_DONE)
        seal(s);
    ERR_clear_error();
}

static void step_back(struct mail *mail, void *receiver);

static void step_run(struct mail *mail, void *receiver)
{
    struct tls_stream *s = container_from(mail, struct tls_stream, mail);
    struct tls *t = s->tls;
    if (likely_true(!atomic_load_explicit(&s->abandoned, memory_order_relaxed)))
        step(s);
    s->mail.run = step_back;
    mail_post(t->options.home, &s->mail);
    atomic_fetch_sub_explicit(&t->helped, 1, memory_order_release);
}

/* ---- on the owning lcore ---- */

void tls_handshake_fail(struct tls_stream *s, const char *why)
{
    metric_inc(tls_handshakes_failed);
    tls_fail_because(s, "handshake", why);
}

void tls_step_begin(struct tls_stream *s)
{
    if (s->handshake->steps++ == TLS_STEPS_MAX) {
        tls_handshake_fail(s, "the peer split the handshake into too many parts");
        return;
    }
    if (s == s->tls->lists[TLS_ANSWERED].first)
        s->tls->oldest_replied_us = tls_now_us(s->tls);
    s->tls->client_steps += !s->prioritized;
    tls_state_set(s, TLS_HELPED);
    s->mail_out = true;
    s->mail.run = step_run;
    atomic_fetch_add_explicit(&s->tls->helped, 1, memory_order_relaxed);
    (s->prioritized ? tls_helper_post_priority : tls_helper_post)(&s->mail);
}

/* Waits for the peer's next flight. Above TLS_ANSWERED_MAX, the longest-waiting handshake fails. */
static void answered(struct tls_stream *s)
{
    const struct tls_list *all = &s->tls->lists[TLS_ANSWERED];
    tls_state_set(s, TLS_ANSWERED);
    if (all->count > TLS_ANSWERED_MAX) {
        struct tls_stream *oldest = all->first;
        tls_enter(oldest);
        tls_handshake_fail(oldest, "too many unfinished handshakes, and this one is the oldest");
        tls_leave(oldest);
    }
    if (s->state == TLS_ANSWERED)
        tls_handshake_continue(s);
}

static void step_finish(struct tls_stream *s)
{
    struct tls_handshake *h = s->handshake;
    tls_enter(s);
    s->mail_out = false;
    if (!s->below) {
        tls_state_set(s, TLS_GONE);
        tls_leave(s);
        return;
    }
    outbuf_splice(&s->below->out, &h->out);
    s->wrote = false;
    s->below->ops->kick(s->below);
    if (s->below->out.failed)
        tls_handshake_fail(s, "out of memory");
    else if (h->step == STEP_DONE)
        tls_opened(s);
    else if (h->step == STEP_MORE)
        answered(s);
    else
        tls_handshake_fail(s, h->why);
    tls_leave(s);
}

static void step_back(struct mail *mail, void *receiver)
{
    struct tls_stream *s = container_from(mail, struct tls_stream, mail);
    struct tls *t = s->tls;
    t->client_steps -= !s->prioritized;
    step_finish(s);
    tls_admission_run(t);
}

/* Returns false if there is no memory. */
static bool collect(struct tls_handshake *h, struct slice chunk)
{
    if (h->in_at > 0) {
        h->in_len -= h->in_at;
        h->in_whole -= h->in_at;
        memmove(h->in, h->in + h->in_at, h->in_len);
        h->in_at = 0;
    }
    if (h->in_len + chunk.len > h->in_size) {
        size_t size = (h->in_len + chunk.len) * 2;
        uint8_t *in = realloc(h->in, size);
        if (!in)
            return false;
        h->in = in;
        h->in_size = size;
    }
    memcpy(h->in + h->in_len, chunk.data, chunk.len);
    h->in_len += chunk.len;
    return true;
}

/* Rejects a client that sends plain text, such as RESP or HTTP, to a TLS port. */
static void refuse_plain(struct tls_stream *s)
{
    static const char text[] = "-ERR this port is for TLS: redis-cli --tls\r\n";
    metric_inc(tls_plain_text);
    outbuf_append(&s->below->out, text, sizeof(text) - 1);
    tls_fail_because(s, "handshake", "the peer sent plain text to a TLS port");
}

/* Fails the stream and returns false if its first bytes are not a TLS handshake record. */
static bool first_bytes_check(struct tls_stream *s)
{
    const struct tls_handshake *h = s->handshake;
    bool begins =
        h->in_len == 0 || (h->in[0] == RECORD_HANDSHAKE && (h->in_len < 2 || h->in[1] == 3));
    if (begins)
        return true;
    if (s->is_server && (isprint(h->in[0]) || isspace(h->in[0])))
        refuse_plain(s);
    else
        tls_handshake_fail(s, "the peer sent data that is not a TLS handshake");
    return false;
}

/* Advances in_whole past the complete records. Fails the stream and returns false if a record is
 * too long. */
static bool records_measure(struct tls_stream *s)
{
    struct tls_handshake *h = s->handshake;
    while (h->in_len - h->in_whole >= TLS_HEADER_BYTES) {
        const uint8_t *header = h->in + h->in_whole;
        size_t len = (size_t)(header[3] << 8 | header[4]);
        if (len > TLS_CIPHERED_MAX) {
            metric_inc(tls_records_refused);
            tls_handshake_fail(s, "a record exceeds the maximum length");
            return false;
        }
        if (h->in_len - h->in_whole < TLS_HEADER_BYTES + len)
            break;
        h->in_whole += TLS_HEADER_BYTES + len;
    }
    return true;
}

void tls_handshake_continue(struct tls_stream *s)
{
    struct tls_handshake *h = s->handshake;
    struct slice chunk;
    if (s->state == TLS_CONNECTING) {
        tls_step_begin(s);
        return;
    }
    /* Any amount of application data may follow the handshake, so bound the buffer. */
    while (h->in_len - h->in_at < TLS_HELLO_BYTES &&
           (chunk = s->below->ops->peek(s->below)).len > 0) {
        if (!collect(h, chunk)) {
            tls_handshake_fail(s, "out of memory");
            return;
        }
        s->below->ops->consume(s->below, chunk.len);
    }
    if ((h->steps == 0 && !first_bytes_check(s)) || !records_measure(s))
        return;
    bool has_record = h->in_whole > h->in_at;
    if (has_record && (h->steps > 0 || s->prioritized))
        tls_step_begin(s);
    else if (has_record && !s->below_eof)
        tls_admission_request(s);
    else if (s->below_eof && h->steps == 0 && h->in_len == 0)
        tls_fail(s, STREAM_END_CLOSED); /* only a port probe, so not logged */
    else if (s->below_eof)
        tls_handshake_fail(s, "the peer closed the connection");
}
