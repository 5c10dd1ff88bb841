/* Encrypts and decrypts application data after the handshake. */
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

/* Records without data are limited because each can cost as much CPU as a large one. Pending output
 * may have been waiting for this record, so a flush is scheduled. */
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
        /* below does not call drained() for data that it sends immediately. */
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

/* Handles a failed SSL_read_ex(). Returns true if it consumed a record without data and reading may
 * continue; false if input is incomplete, at EOF or on failure.
 *
 * SSL_get_error() is avoided: it needs the thread's error queue to be cleared before every read,
 * which costs a tenth of a record. close_notify is instead distinguished from a fatal alert by
 * SSL_in_init(), which is true after a fatal alert. */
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

/* Call when all input is consumed. Fails the stream if EOF arrived in the middle of a record. */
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

/* Signals a pending flush, and posts mail so that the owner does not go to sleep. */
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

/* Starts a key update; TLS 1.2 has none, so the error is ignored. Returns false if the connection
 * must be closed. */
static bool keys_renew(struct tls_stream *s)
{
    s->records = 0;
    if (s->seal)
        return tls_sealed_key_update(s);
    if (SSL_key_update(s->ssl, SSL_KEY_UPDATE_REQUESTED) != 1 || SSL_do_handshake(s->ssl) != 1)
        ERR_clear_error();
    return true;
}

/* Encrypts len bytes of the user's queue as one record. Contiguous data is read in place; otherwise
 * it is gathered first. Returns false on failure. */
static bool record_send(struct tls_stream *s, size_t len)
{
    struct outbuf *out = &s->stream.out;
    struct outbuf_cursor at;
    outbuf_cursor_reset(out, &at);
    struct slice chunk = outbuf_peek(out, &at);
    const uint8_t *data = chunk.data;
    if (chunk.len < len) {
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
    s->encrypted += (uint32_t)len;
    if (likely_false(++s->records >= s->tls->key_records))
        return keys_renew(s);
    return true;
}

/* Encrypts queued data until below applies backpressure. Returns the cost in bytes, including
 * TLS_RECORD_COST per record. */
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
            /* OpenSSL has part of a post-handshake message, such as a ticket, and needs the rest
             * before it can write. */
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
        tls_state_set(s, TLS_CLOSING); /* progress restarts the timeout */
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
