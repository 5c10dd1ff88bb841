#include "tls_stream.h"
#include <openssl/err.h>
#include <stdlib.h>
#include <unistd.h>
#include "config.h"
#include "log.h"
#include "metrics.h"
#include "tls_helpers.h"
#include "tls_private.h"

/* ---- lifecycle ---- */

static void list_remove(struct tls_list *l, struct tls_stream *s)
{
    *(s->prev ? &s->prev->next : &l->first) = s->next;
    *(s->next ? &s->next->prev : &l->last) = s->prev;
    l->count--;
}

static void list_add(struct tls_list *l, struct tls_stream *s)
{
    s->next = NULL;
    s->prev = l->last;
    *(l->last ? &l->last->next : &l->first) = s;
    l->last = s;
    l->count++;
}

void tls_state_set(struct tls_stream *s, enum tls_state state)
{
    list_remove(&s->tls->lists[s->state], s);
    s->state = (uint8_t)state;
    s->since_us = tls_now_us(s->tls);
    list_add(&s->tls->lists[state], s);
}

/* Frees everything except the SSL object and the handshake, which refer to an OpenSSL context. */
static void parts_free(struct tls_stream *s)
{
    tls_plain_drop(s);
    if (s->part)
        tls_plain_release(s->tls, s->part);
    outbuf_clear(&s->stream.out);
    tls_seal_free(s->seal);
    tls_tickets_release(s->tickets);
}

static void stream_free(struct tls_stream *s)
{
    parts_free(s);
    tls_handshake_free(s);
    SSL_free(s->ssl);
    free(s);
}

/* Runs on a helper thread. Freeing an SSL object is slow: it has many small allocations, may lock
 * its context, and may drop the last reference to the context and its session cache. */
static void free_run(struct mail *mail, void *receiver)
{
    struct tls_stream *s = container_from(mail, struct tls_stream, mail);
    struct tls *t = s->tls;
    tls_handshake_free(s);
    SSL_free(s->ssl);
    free(s);
    atomic_fetch_sub_explicit(&t->helped, 1, memory_order_release);
}

void tls_enter(struct tls_stream *s)
{
    s->busy++;
}

void tls_leave(struct tls_stream *s)
{
    s->busy--;
    if (likely_true(s->state != TLS_GONE) || s->busy > 0 || s->in_flush || s->mail_out)
        return;
    list_remove(&s->tls->lists[TLS_GONE], s);
    parts_free(s);
    if (!s->ssl && !s->handshake) {
        free(s);
        return;
    }
    atomic_fetch_add_explicit(&s->tls->helped, 1, memory_order_relaxed);
    s->mail.run = free_run;
    tls_helper_post(&s->mail);
}

/* Detaches from below, if still attached, and closes or aborts it. With in_order, queued output is
 * delivered; unread input is discarded first, because TCP would otherwise send a reset. */
static void below_end(struct tls_stream *s, bool in_order)
{
    struct stream *below = s->below;
    struct slice chunk;
    s->below = NULL;
    if (!below)
        return;
    below->user = NULL;
    if (!in_order) {
        below->ops->abort(below);
        return;
    }
    while ((chunk = below->ops->peek(below)).len > 0)
        below->ops->consume(below, chunk.len);
    below->ops->kick(below);
    below->ops->close(below);
}

/* Marks the stream for freeing. A stream that a helper owns keeps its state until it returns; the
 * helper skips the step if it has not started it. */
static void gone(struct tls_stream *s)
{
    s->user_left = true;
    if (s->state == TLS_HELPED)
        atomic_store_explicit(&s->abandoned, true, memory_order_relaxed);
    else
        tls_state_set(s, TLS_GONE);
}

/* ---- closing ---- */

static void notify_run(struct mail *mail, void *receiver)
{
    struct tls_stream *s = container_from(mail, struct tls_stream, mail);
    tls_enter(s);
    s->mail_out = false;
    if (s->state == TLS_FAILED) {
        if (!s->user_left)
            s->stream.user_ops->ended(&s->stream, s->why);
        below_end(s, true);
        gone(s);
    } else if (s->state == TLS_OPEN && s->eof && !s->eof_notified) {
        s->eof_notified = true;
        if (s->stream.user_ops->eof)
            s->stream.user_ops->eof(&s->stream);
    }
    tls_leave(s);
}

void tls_notify_later(struct tls_stream *s)
{
    if (s->mail_out)
        return;
    s->mail_out = true;
    s->mail.run = notify_run;
    mail_post(s->tls->options.home, &s->mail);
}

void tls_fail(struct tls_stream *s, enum stream_end why)
{
    s->why = (uint8_t)why;
    tls_state_set(s, TLS_FAILED);
    tls_notify_later(s);
}

void tls_fail_because(struct tls_stream *s, const char *what, const char *why)
{
    struct tls *t = s->tls;
    char peer[STREAM_NAME_SIZE];
    uint64_t now_us = tls_now_us(t);
    if (now_us - t->logged_us >= 1000000) {
        t->logged_us = now_us;
        t->logged = 0;
    }
    if (t->logged++ < TLS_LOG_LINES_MAX) {
        s->below->ops->name_peer(s->below, peer);
        log_notice("TLS %s with %s failed: %s%s", what, peer, why,
                   s->secret_use && s->handshake ? ". Compare cluster-secret-file on both sides"
                                                 : "");
    }
    tls_fail(s, STREAM_END_ABORTED);
}

bool tls_fail_for_memory(struct tls_stream *s)
{
    ERR_clear_error();
    tls_fail_because(s, "connection", "out of memory");
    return false;
}

void tls_finish(struct tls_stream *s)
{
    ERR_clear_error();
    if (s->seal)
        tls_sealed_close_notify(s);
    else if (s->ssl)
        (void)SSL_shutdown(s->ssl);
    below_end(s, true);
    gone(s);
}

/* ---- callbacks from below ---- */

static void below_connected(struct stream *below)
{
    struct tls_stream *s = below->user;
    tls_enter(s);
    tls_handshake_continue(s);
    tls_leave(s);
}

/* Discards input that will not be read. */
static void below_drop(struct tls_stream *s)
{
    struct slice chunk;
    while ((chunk = s->below->ops->peek(s->below)).len > 0)
        s->below->ops->consume(s->below, chunk.len);
}

static void below_readable(struct stream *below)
{
    struct tls_stream *s = below->user;
    tls_enter(s);
    if (likely_true(s->state == TLS_OPEN)) {
        if (tls_receive(s))
            s->stream.user_ops->readable(&s->stream);
    } else if (s->state == TLS_HELLO || s->state == TLS_ANSWERED) {
        tls_handshake_continue(s);
    } else if (s->state != TLS_HELPED && !tls_is_waiting(s)) {
        below_drop(s);
    }
    tls_leave(s);
}

static void below_drained(struct stream *below)
{
    struct tls_stream *s = below->user;
    s->answers = 0;
    if (s->stream.out.len > 0)
        tls_flush_later(s);
}

static void below_eof(struct stream *below)
{
    struct tls_stream *s = below->user;
    tls_enter(s);
    s->below_eof = true;
    if (s->state == TLS_HELLO || s->state == TLS_ANSWERED) {
        tls_handshake_continue(s);
    } else if (tls_is_waiting(s)) {
        tls_handshake_fail(s, "the peer closed the connection while other handshakes ran");
    } else if (s->state == TLS_OPEN) {
        (void)tls_receive(s);
        if (s->state == TLS_OPEN && !s->eof_notified) {
            s->eof_notified = true;
            if (s->stream.user_ops->eof)
                s->stream.user_ops->eof(&s->stream);
        }
    }
    tls_leave(s);
}

static void below_ended(struct stream *below, enum stream_end why)
{
    struct tls_stream *s = below->user;
    tls_enter(s);
    if (!s->user_left)
        s->stream.user_ops->ended(&s->stream, s->state == TLS_FAILED ? s->why : why);
    s->below = NULL;
    gone(s);
    tls_leave(s);
}

static const struct stream_user_ops below_user_ops = {
    .connected = below_connected,
    .readable = below_readable,
    .drained = below_drained,
    .eof = below_eof,
    .ended = below_ended,
};

/* ---- stream operations ---- */

static void on_kick(struct stream *stream)
{
    tls_flush_later(tls_of(stream));
}

static struct slice on_peek(struct stream *stream)
{
    struct tls_stream *s = tls_of(stream);
    if (!tls_receive(s))
        return slice_from(NULL, 0);
    return slice_from(s->plain->data + s->plain->at, s->plain->len - s->plain->at);
}

static void on_consume(struct stream *stream, size_t len)
{
    struct tls_stream *s = tls_of(stream);
    if (len == 0)
        return;
    CHECK(s->plain && len <= s->plain->len - s->plain->at);
    s->plain->at += (uint32_t)len;
    if (s->plain->at == s->plain->len)
        tls_plain_drop(s);
}

/* Data queued during the handshake is still sent once the handshake completes. */
static void on_close(struct stream *stream)
{
    struct tls_stream *s = tls_of(stream);
    tls_enter(s);
    s->user_left = true;
    tls_plain_drop(s);
    if (s->state == TLS_OPEN)
        tls_state_set(s, TLS_CLOSING);
    if (s->state == TLS_FAILED || s->state == TLS_GONE) {
        /* The pending notification mail frees the stream. */
    } else if (s->stream.out.len > 0) {
        tls_flush_later(s);
    } else if (s->state == TLS_CLOSING) {
        tls_finish(s);
    } else {
        below_end(s, true);
        gone(s);
    }
    tls_leave(s);
}

static void on_abort(struct stream *stream)
{
    struct tls_stream *s = tls_of(stream);
    tls_enter(s);
    below_end(s, false);
    gone(s);
    tls_leave(s);
}

static void on_name_peer(const struct stream *stream, char *buf)
{
    const struct stream *below = ((const struct tls_stream *)stream)->below;
    below->ops->name_peer(below, buf);
}

static void on_name_local(const struct stream *stream, char *buf)
{
    const struct stream *below = ((const struct tls_stream *)stream)->below;
    below->ops->name_local(below, buf);
}

static bool on_classify(struct stream *stream, enum traffic_class traffic)
{
    return stream_classify(((struct tls_stream *)stream)->below, traffic);
}

static void on_set_congestion(struct stream *stream, enum congestion_control algorithm)
{
    stream_set_congestion(tls_of(stream)->below, algorithm);
}

static void on_throttle(struct stream *stream, bool throttled)
{
    stream_throttle(((struct tls_stream *)stream)->below, throttled);
}

static size_t on_unsent(const struct stream *stream)
{
    return stream->out.len;
}

static uint32_t on_send_position(const struct stream *stream)
{
    return ((const struct tls_stream *)stream)->encrypted;
}

/* Includes a partial record, which the peer can leave incomplete indefinitely. */
static size_t on_held_bytes(const struct stream *stream)
{
    const struct tls_stream *s = (const struct tls_stream *)stream;
    size_t records = (s->part != NULL) + (s->plain != NULL);
    bool openssl_has_one = s->state == TLS_OPEN && s->ssl != NULL && s->record_left > 0;
    return records * sizeof(struct tls_plain) + (openssl_has_one ? TLS_CIPHERED_MAX : 0) +
           (s->below ? s->below->out.len : 0);
}

static const struct stream_ops tls_stream_ops = {
    .kick = on_kick,
    .peek = on_peek,
    .consume = on_consume,
    .close = on_close,
    .abort = on_abort,
    .name_peer = on_name_peer,
    .name_local = on_name_local,
    .unsent = on_unsent,
    .send_position = on_send_position,
    .held_bytes = on_held_bytes,
    .throttle = on_throttle,
    .classify = on_classify,
    .set_congestion = on_set_congestion,
};

/* ---- opening ---- */

void tls_opened(struct tls_stream *s)
{
    metric_inc(tls_handshakes);
    metric_add(tls_handshakes_resumed, s->handshake->resumed);
    if (s->handshake->identified && !s->user_left)
        s->handshake->identified(&s->stream, s->handshake->names);
    tls_handshake_trim(s);
    tls_state_set(s, s->user_left ? TLS_CLOSING : TLS_OPEN);
    if (s->stream.out.len > 0 || s->user_left)
        tls_flush_later(s);
    if (s->state == TLS_OPEN && !s->is_server && s->stream.user_ops->connected)
        s->stream.user_ops->connected(&s->stream);
    if (s->state == TLS_OPEN && tls_receive(s))
        s->stream.user_ops->readable(&s->stream);
    if (s->state == TLS_OPEN && s->below_eof)
        below_eof(s->below);
}

static struct stream *stream_new(struct tls *t, struct stream *below, SSL_CTX *ctx,
                                 const char *host, bool is_server)
{
    struct tls_stream *s = calloc(1, sizeof(*s));
    if (!s || !(s->handshake = tls_handshake_new(ctx, host))) {
        free(s);
        SSL_CTX_free(ctx);
        return NULL;
    }
    s->handshake->may_seal = is_server && (!t->options.config || (*t->options.config)->fast_paths);
    s->stream = (struct stream){.ops = &tls_stream_ops, .kind = below->kind, .tls = true};
    outbuf_init(&s->stream.out);
    s->tls = t;
    s->below = below;
    s->is_server = is_server;
    s->prioritized = !is_server;
    s->state = is_server ? TLS_HELLO : TLS_CONNECTING;
    s->since_us = tls_now_us(t);
    list_add(&t->lists[s->state], s);
    below->out.may_fail = true; /* checked after each record and handshake step */
    below->user = s;
    below->user_ops = &below_user_ops;
    return &s->stream;
}

struct stream *tls_accept(struct tls *t, struct stream *below, SSL_CTX *ctx)
{
    return stream_new(t, below, ctx, NULL, true);
}

struct stream *tls_connect(struct tls *t, struct stream *below, SSL_CTX *ctx, const char *host)
{
    return stream_new(t, below, ctx, host, false);
}

void tls_expect_address(struct stream *s, const struct ip_addr *address)
{
    ip_addr_format(address, tls_of(s)->handshake->address);
}

void tls_prioritize(struct stream *s)
{
    tls_of(s)->prioritized = true;
}

void tls_prefer(struct stream *s)
{
    tls_of(s)->preferred = true;
}

void tls_identify(struct stream *s, enum tls_name_field field,
                  void (*identified)(struct stream *s, const struct tls_names *names))
{
    tls_of(s)->handshake->name_field = field;
    tls_of(s)->handshake->identified = identified;
}

struct tls_tickets *tls_peer_tickets(struct stream *s)
{
    /* With nested TLS, the certificates can belong to a lower layer. */
    for (; s->ops == &tls_stream_ops && tls_of(s)->state == TLS_OPEN; s = tls_of(s)->below) {
        if (tls_of(s)->tickets != NULL)
            return tls_of(s)->tickets;
    }
    return NULL;
}

static void turn_run(struct mail *mail, void *receiver)
{
    container_from(mail, struct tls, turn)->turn_out = false;
}

struct tls *tls_new(const struct tls_options *options)
{
    struct tls *t = calloc(1, sizeof(*t));
    if (!t)
        return NULL;
    t->options = *options;
    t->turn.run = turn_run;
    t->key_records = TLS_KEY_RECORDS;
    return t;
}

void tls_free(struct tls *t)
{
    if (!t)
        return;
    while (atomic_load_explicit(&t->helped, memory_order_acquire) > 0)
        usleep(100);
    for (unsigned i = 0; i < TLS_STATES; i++) {
        while (t->lists[i].first) {
            struct tls_stream *s = t->lists[i].first;
            list_remove(&t->lists[i], s);
            stream_free(s);
        }
    }
    while (t->spare) {
        struct tls_plain *plain = t->spare;
        t->spare = plain->next;
        free(plain);
    }
    free(t);
}

/* ---- timeouts ---- */

#define TICK_MAX 256

static void expire(struct tls *t, enum tls_state state, uint64_t limit_us, const char *what)
{
    struct tls_stream *s;
    for (unsigned i = 0; i < TICK_MAX && (s = t->lists[state].first) != NULL; i++) {
        if (tls_now_us(t) - s->since_us < limit_us)
            return;
        tls_enter(s);
        if (what) {
            tls_handshake_fail(s, what);
        } else {
            below_end(s, false);
            gone(s);
        }
        tls_leave(s);
    }
}

void tls_tick(struct tls *t)
{
    expire(t, TLS_HELLO, TLS_HANDSHAKE_US, "timed out waiting for the ClientHello");
    expire(t, TLS_ANSWERED, TLS_HANDSHAKE_US,
           "timed out waiting for the peer's next handshake message");
    expire(t, TLS_CLOSING, TLS_CLOSING_US, NULL);
    expire(t, TLS_WAITING_REFUSED, TLS_HANDSHAKE_US, NULL);
    tls_admission_run(t);
}
