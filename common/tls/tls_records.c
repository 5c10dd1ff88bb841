/* Plain bytes into records and out of them, once the handshake is over. */
#include <openssl/err.h>
#include <stdlib.h>
#include "metrics.h"
#include "tls_private.h"

void tls_error_text(char *text, size_t size)
{
    unsigned long error = ERR_peek_last_error();
    const char *why = error ? ERR_reason_error_string(error) : NULL;
    snprintf(text, size, "%s", why ? why : "the peer closed the connection");
    ERR_clear_error();
}

/* ---- receiving ---- */

struct tls_plain *tls_plain_take(struct tls *t)
{
    struct tls_plain *plain = t->spare;
    if (likely_true(plain != NULL)) {
        t->spare = plain->next;
        t->spare_count--;
        return plain;
    }
    return malloc(sizeof(*plain));
}

void tls_plain_release(struct tls *t, struct tls_plain *plain)
{
    if (t->spare_count == TLS_SPARE_MAX) {
        free(plain);
        return;
    }
    plain->next = t->spare;
    t->spare = plain;
    t->spare_count++;
}

void tls_plain_drop(struct tls_stream *s)
{
    if (s->plain)
        tls_plain_release(s->tls, s->plain);
    s->plain = NULL;
}

/* A record without data: it is small, and may cost as much as a large one. What we say may have
 * waited for it. */
bool tls_count_empty_record(struct tls_stream *s)
{
    uint32_t now_s = (uint32_t)(tls_now_us(s->tls) / 1000000);
    if (now_s - s->empty_record_s > 1)
        s->empty_records = 0;
    s->empty_record_s = now_s;
    s->empty_records++;
    if (s->wrote) {
        s->wrote = false;
        s->below->ops->kick(s->below);
        /* Of what was taken at once, below does not tell. */
        s->answers = s->below->out.len > 0 ? (uint8_t)(s->answers + 1) : 0;
    }
    if (s->stream.out.len > 0)
        tls_flush_later(s);
    if (s->empty_records <= TLS_EMPTY_RECORDS_MAX && s->answers <= TLS_EMPTY_RECORDS_MAX)
        return true;
    metric_inc(tls_records_refused);
    tls_fail_because(s, "connection", "too many records without application data");
    return false;
}

/* False: there will be no more data, for now or ever. Errors that others have left on this thread
 * change nothing: OpenSSL's list of them is emptied for an end only, since that takes as long as a
 * tenth of a record. So it is not asked whether the peer has said goodbye or an alert: an alert
 * takes the object back to where handshakes begin. */
static bool read_failed(struct tls_stream *s)
{
    char why[160];
    if (SSL_want_read(s->ssl))
        return s->record_over && tls_count_empty_record(s);
    if (SSL_get_shutdown(s->ssl) & SSL_RECEIVED_SHUTDOWN && !SSL_in_init(s->ssl)) {
        s->eof = true;
        tls_notify_later(s);
        return false;
    }
    tls_error_text(why, sizeof(why));
    metric_inc(tls_records_refused);
    tls_fail_because(s, "connection", why);
    return false;
}

/* Everything that has come is read. */
static void check_end(struct tls_stream *s)
{
    if (likely_true(!s->below_eof || !tls_record_begun(s)))
        return;
    metric_inc(tls_records_refused);
    tls_fail_because(s, "connection", "the last record is truncated");
}

bool tls_receive(struct tls_stream *s)
{
    if (likely_false(s->plain != NULL))
        return true;
    if (likely_false(s->state != TLS_OPEN || s->eof))
        return false;
    if (tls_source(s).len == 0) {
        check_end(s);
        return false;
    }
    if (likely_true(s->seal != NULL)) {
        if (tls_sealed_receive(s)) {
            s->records++;
            return true;
        }
        if (s->state == TLS_OPEN)
            check_end(s);
        return false;
    }
    struct tls_plain *plain = tls_plain_take(s->tls);
    if (likely_false(!plain))
        return tls_fail_for_memory(s);
    size_t len = 0;
    do {
        s->record_over = false;
        if (likely_true(SSL_read_ex(s->ssl, plain->data, sizeof(plain->data), &len))) {
            plain->at = 0;
            plain->len = (uint32_t)len;
            s->plain = plain;
            s->empty_records = 0;
            s->records++;
            return true;
        }
    } while (read_failed(s) && tls_source(s).len > 0);
    tls_plain_release(s->tls, plain);
    if (s->state == TLS_OPEN)
        check_end(s);
    return false;
}

/* ---- sending ---- */

/* The owner may be about to sleep. */
static void flush_awaits(struct tls *t)
{
    if (t->options.waits)
        *t->options.waits = true;
    if (!t->turn_out) {
        t->turn_out = true;
        mail_post(t->options.home, &t->turn);
    }
}

void tls_flush_later(struct tls_stream *s)
{
    struct tls *t = s->tls;
    if (s->in_flush || (s->state != TLS_OPEN && s->state != TLS_CLOSING))
        return;
    s->in_flush = true;
    s->flush_next = NULL;
    if (t->flush_first)
        t->flush_last->flush_next = s;
    else
        t->flush_first = s;
    t->flush_last = s;
    flush_awaits(t);
}

/* TLS 1.2 has no way to do it. */
static bool keys_renew(struct tls_stream *s)
{
    s->records = 0;
    if (s->seal)
        return tls_sealed_key_update(s);
    if (SSL_key_update(s->ssl, SSL_KEY_UPDATE_REQUESTED) != 1 || SSL_do_handshake(s->ssl) != 1)
        ERR_clear_error();
    return true;
}

/* One record. Replies that lie in several pieces are gathered; a large value is read where it is.
 */
static bool record_send(struct tls_stream *s, size_t len)
{
    struct outbuf *out = &s->stream.out;
    struct outbuf_cursor at;
    outbuf_cursor_reset(out, &at);
    struct slice piece = outbuf_peek(out, &at);
    const uint8_t *data = piece.data;
    if (piece.len < len) {
        outbuf_copy(out, &at, s->tls->gathered, len);
        data = s->tls->gathered;
    }
    if (likely_true(s->seal != NULL)) {
        if (likely_false(!tls_sealed_send(s, data, len)))
            return false;
    } else {
        size_t put;
        if (!SSL_write_ex(s->ssl, data, len, &put) || s->below->out.failed)
            return false;
        CHECK(put == len);
    }
    outbuf_drop(out, len);
    if (likely_false(++s->records >= s->tls->key_records))
        return keys_renew(s);
    return true;
}

/* What it has cost, in bytes. */
static size_t send_some(struct tls_stream *s)
{
    const struct outbuf *out = &s->stream.out;
    size_t sent = 0, max = s->seal ? TLS_SEALED_DATA_MAX : TLS_PLAIN_MAX;
    while (out->len > 0 && stream_unsent_bytes(s->below) < TLS_AHEAD_BYTES &&
           s->below->out.len < TLS_IN_FLIGHT_BYTES) {
        size_t len = out->len < max ? out->len : max;
        if (likely_false(!record_send(s, len))) {
            if (s->seal || s->below->out.failed) {
                tls_fail_for_memory(s);
                return sent;
            }
            /* Half a message of the handshake's kind is here, a ticket say; the rest comes first.
             */
            if (SSL_want_read(s->ssl))
                break;
            char why[160];
            tls_error_text(why, sizeof(why));
            tls_fail_because(s, "connection", why);
            return sent;
        }
        sent += len + TLS_RECORD_COST;
    }
    if (sent > 0) {
        s->empty_records = 0; /* a subscriber may never send anything but key updates */
        s->wrote = false;
        s->below->ops->kick(s->below);
    }
    return sent;
}

static size_t flush_one(struct tls_stream *s)
{
    size_t sent = 0;
    tls_enter(s);
    if (s->state == TLS_OPEN || s->state == TLS_CLOSING)
        sent = send_some(s);
    if (s->state == TLS_CLOSING && s->stream.out.len == 0)
        tls_finish(s);
    else if (s->state == TLS_CLOSING && sent > 0)
        tls_state_set(s, TLS_CLOSING); /* it goes on: the time it has begins anew */
    else if (s->state == TLS_OPEN && sent > 0 && s->stream.user_ops->drained)
        s->stream.user_ops->drained(&s->stream);
    tls_leave(s);
    return sent;
}

void tls_flush(struct tls *t)
{
    size_t sent = 0;
    while (t->flush_first && sent < TLS_FLUSH_BYTES) {
        struct tls_stream *s = t->flush_first;
        t->flush_first = s->flush_next;
        s->in_flush = false;
        sent += flush_one(s);
    }
    if (t->flush_first)
        flush_awaits(t);
    else if (t->options.waits)
        *t->options.waits = false;
}
