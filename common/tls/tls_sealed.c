/* Record processing for a stream whose SSL object was replaced by a tls_seal: application data,
 * alerts and KeyUpdate messages. */
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <string.h>
#include "metrics.h"
#include "tls_private.h"
#include "tls_seal.h"

/* KeyUpdate (RFC 8446, 4.6.3): the message type, a 3-byte length and request_update. */
#define KEY_UPDATE 24
#define KEY_UPDATE_BYTES 5
#define ALERT_USER_CANCELED 90

static void send_record(struct tls_stream *s, enum tls_record_type type, const void *data,
                        size_t len)
{
    uint8_t record[16 + TLS_SEAL_BYTES];
    CHECK(len <= 16);
    outbuf_append(&s->below->out, record, tls_seal_write(s->seal, type, data, len, record));
}

static void alert(struct tls_stream *s, bool fatal, enum tls_alert what)
{
    uint8_t message[2] = {fatal ? 2 : 1, (uint8_t)what};
    send_record(s, TLS_RECORD_ALERT, message, sizeof(message));
}

void tls_sealed_close_notify(struct tls_stream *s)
{
    alert(s, false, TLS_ALERT_CLOSE);
}

static bool refuse(struct tls_stream *s, enum tls_alert what, const char *why)
{
    alert(s, true, what);
    ERR_clear_error(); /* the cipher may have queued an error */
    metric_inc(tls_records_refused);
    tls_fail_because(s, "connection", why);
    return false;
}

/* ---- sending ---- */

static bool own_update(struct tls_stream *s, bool request_update)
{
    const uint8_t message[KEY_UPDATE_BYTES] = {KEY_UPDATE, 0, 0, 1, request_update};
    send_record(s, TLS_RECORD_HANDSHAKE, message, sizeof(message));
    s->owes_update = false;
    return tls_seal_next_own(s->seal);
}

bool tls_sealed_key_update(struct tls_stream *s)
{
    return own_update(s, true);
}

bool tls_sealed_send(struct tls_stream *s, const uint8_t *data, size_t len)
{
    if (likely_false(s->owes_update) && !own_update(s, false))
        return false;
    struct outbuf *out = &s->below->out;
    uint8_t *to = outbuf_reserve_exact(out, len + TLS_SEAL_BYTES);
    if (likely_false(!to))
        return false;
    outbuf_commit(out, tls_seal_write(s->seal, TLS_RECORD_DATA, data, len, to));
    return true;
}

/* ---- receiving ---- */

static size_t body_len(const uint8_t *header)
{
    return (size_t)(header[3] << 8 | header[4]);
}

/* Appends received bytes of the next record to s->part. Returns false if the record is incomplete
 * or the stream has failed. */
static bool collect(struct tls_stream *s)
{
    struct slice chunk;
    if (!s->part) {
        s->part = tls_plain_take(s->tls);
        if (likely_false(!s->part))
            return tls_fail_for_memory(s);
        s->part->len = 0;
    }
    struct tls_plain *part = s->part;
    while ((chunk = tls_source(s)).len > 0) {
        size_t header = TLS_SEAL_HEADER;
        size_t need = part->len < header ? header : header + body_len(part->data);
        size_t take = need - part->len < chunk.len ? need - part->len : chunk.len;
        memcpy(part->data + part->len, chunk.data, take);
        tls_source_consume(s, take);
        part->len += (uint32_t)take;
        if (part->len == header && part->data[0] != TLS_RECORD_DATA)
            return refuse(s, TLS_ALERT_UNEXPECTED, "a record is not encrypted");
        if (part->len == header && body_len(part->data) > TLS_SEALED_MAX)
            return refuse(s, TLS_ALERT_TOO_LONG, "a record exceeds the maximum length");
        if (part->len >= header && part->len == header + body_len(part->data))
            return true;
    }
    return false;
}

/* Processes a fragment of a KeyUpdate. The message may span consecutive records (RFC 8446, 5.1) and
 * must end its last record. All requests share one reply, sent before the next data, so no output
 * accumulates for a peer that does not read. */
static bool update_take(struct tls_stream *s, const uint8_t *chunk, size_t len)
{
    static const uint8_t begin[] = {KEY_UPDATE, 0, 0, 1};
    static_assert(sizeof(s->header) == KEY_UPDATE_BYTES, "a KeyUpdate is reassembled in header");
    if (len == 0 || len > sizeof(s->header) - s->header_len)
        return refuse(s, TLS_ALERT_UNEXPECTED, "unexpected handshake message");
    memcpy(s->header + s->header_len, chunk, len);
    s->header_len = (uint8_t)(s->header_len + len);
    if (s->header_len < sizeof(s->header))
        return tls_count_empty_record(s);
    s->header_len = 0;
    if (memcmp(s->header, begin, sizeof(begin)) != 0)
        return refuse(s, TLS_ALERT_UNEXPECTED, "unexpected handshake message");
    uint8_t request_update = s->header[sizeof(begin)];
    if (request_update > 1)
        return refuse(s, TLS_ALERT_PARAMETER, "invalid request_update value in a KeyUpdate");
    if (!tls_seal_next_peer(s->seal))
        return tls_fail_for_memory(s);
    s->owes_update |= request_update;
    return tls_count_empty_record(s);
}

static bool alert_take(struct tls_stream *s, const uint8_t *message, size_t len)
{
    if (len != 2)
        return refuse(s, TLS_ALERT_UNEXPECTED, "malformed alert");
    if (message[1] == ALERT_USER_CANCELED)
        return tls_count_empty_record(s);
    if (message[1] == TLS_ALERT_CLOSE) {
        s->eof = true;
        tls_notify_later(s);
        return false;
    }
    metric_inc(tls_records_refused);
    tls_fail_because(s, "connection", SSL_alert_desc_string_long(message[1]));
    return false;
}

/* Processes a record that delivers no application data. Returns false at EOF or on failure. */
static bool other_take(struct tls_stream *s, int type, const uint8_t *message, size_t len)
{
    if (type < 0)
        return refuse(s, TLS_ALERT_BAD_RECORD_MAC,
                      "a record failed authentication (bad record MAC)");
    if (type != TLS_RECORD_HANDSHAKE && s->header_len > 0)
        return refuse(s, TLS_ALERT_UNEXPECTED, "another record interrupted a fragmented KeyUpdate");
    if (type == TLS_RECORD_DATA)
        return tls_count_empty_record(s);
    if (type == TLS_RECORD_HANDSHAKE)
        return update_take(s, message, len);
    if (type == TLS_RECORD_ALERT)
        return alert_take(s, message, len);
    return refuse(s, TLS_ALERT_UNEXPECTED, "unknown record type");
}

bool tls_sealed_receive(struct tls_stream *s)
{
    do {
        if (!collect(s))
            return false;
        struct tls_plain *plain = s->part;
        uint8_t *text = plain->data + TLS_SEAL_HEADER;
        size_t len = 0;
        int type = tls_seal_read(s->seal, plain->data, plain->len, text, &len);
        s->part = NULL;
        if (likely_true(type == TLS_RECORD_DATA && len > 0 && s->header_len == 0)) {
            plain->at = TLS_SEAL_HEADER;
            plain->len = TLS_SEAL_HEADER + (uint32_t)len;
            s->plain = plain;
            s->empty_records = 0;
            return true;
        }
        bool more = other_take(s, type, text, len);
        tls_plain_release(s->tls, plain);
        if (!more)
            return false;
    } while (tls_source(s).len > 0);
    return false;
}
