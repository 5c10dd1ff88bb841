/* Fuzzes the peer's input: raw bytes instead of a handshake or, after a handshake, correctly keyed
 * records with arbitrary content that arrive whole, fragmented or corrupted. Meanwhile the user
 * sends, stalls, closes or aborts. Checks that the user receives only a prefix of the data sent,
 * that the peer can decrypt the output while the stream is open, and that nothing leaks. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "metrics.h"
#include "test_seal.h"
#include "test_tls.h"
#include "tls_helpers.h"
#include "tls_private.h"

#define CONTENT_MAX 512

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct fuzz {
    const uint8_t *data, *end;
    struct test_tls t;
    struct test_seal seal;
    size_t chunk; /* bytes per delivery; 0: all */
    bool eof;     /* the peer has sent EOF */
    uint8_t *sealed;
    size_t sealed_len; /* application data sent so far */
};

/* Runs helper work inline, so that runs are deterministic. */
void tls_helper_post(struct mail *mail)
{
    mail->run(mail, NULL);
}

void tls_helper_post_priority(struct mail *mail)
{
    tls_helper_post(mail);
}

static uint8_t next(struct fuzz *f)
{
    return f->data < f->end ? *f->data++ : 0;
}

static struct slice next_bytes(struct fuzz *f, size_t max)
{
    size_t left = (size_t)(f->end - f->data), len = (size_t)next(f) * max / 255;
    if (left > 0)
        left--;
    len = len < left ? len : left;
    f->data += len;
    return slice_from(f->data - len, len);
}

static void arrive(struct fuzz *f, const uint8_t *bytes, size_t len)
{
    while (len > 0 && !f->eof) {
        size_t now = f->chunk > 0 && f->chunk < len ? f->chunk : len;
        test_stream_push(f->t.below, bytes, now);
        bytes += now;
        len -= now;
    }
}

/* An odd damage corrupts one byte; an even, nonzero one truncates the record. */
static void send_record(struct fuzz *f, uint8_t type, struct slice content, uint8_t damage)
{
    uint8_t record[CONTENT_MAX + TEST_SEAL_BYTES];
    size_t len = content.len + TEST_SEAL_BYTES;
    test_seal(&f->seal, type, content.data, content.len, record);
    if (damage % 2 == 1)
        record[damage % len] ^= damage;
    else if (damage > 0)
        len = damage % len;
    if (type == TEST_RECORD_DATA && damage == 0 && content.len > 0) {
        memcpy(f->sealed + f->sealed_len, content.data, content.len);
        f->sealed_len += content.len;
    }
    arrive(f, record, len);
}

static void keys_change(struct fuzz *f)
{
    uint8_t update[] = {24, 0, 0, 1, next(f) % 2};
    send_record(f, TEST_RECORD_HANDSHAKE, slice_from(update, sizeof(update)), 0);
    test_seal_next_keys(&f->seal);
}

static void user_ends(struct fuzz *f, bool in_order)
{
    struct stream *s = f->t.stream;
    f->t.stream = NULL;
    if (s && in_order)
        s->ops->close(s);
    else if (s)
        s->ops->abort(s);
}

static void user_acts(struct fuzz *f)
{
    struct stream *s = f->t.stream;
    if (!s)
        return;
    uint8_t what = next(f) % 8;
    if (what < 4) {
        struct slice text = next_bytes(f, 4 * CONTENT_MAX);
        test_tls_send(&f->t, text.data, text.len);
    } else if (what < 6) {
        f->t.holds = !f->t.holds;
        if (!f->t.holds)
            s->user_ops->readable(s);
    } else {
        user_ends(f, what == 6);
    }
}

static void peer_leaves(struct fuzz *f)
{
    if (f->eof || next(f) % 4 != 0)
        return;
    test_stream_eof(f->t.below);
    f->eof = true;
}

static void act(struct fuzz *f)
{
    uint8_t what = next(f) % 16;
    if (what < 4)
        send_record(f, TEST_RECORD_DATA, next_bytes(f, CONTENT_MAX), 0);
    else if (what < 7)
        send_record(f, (uint8_t)(20 + what % 3), next_bytes(f, 20), 0);
    else if (what == 7)
        send_record(f, next(f), next_bytes(f, CONTENT_MAX), next(f));
    else if (what == 8)
        keys_change(f);
    else if (what == 9)
        f->chunk = next(f);
    else if (what < 12)
        user_acts(f);
    else if (what == 12)
        peer_leaves(f);
    else if (what == 13)
        f->t.now_us += (uint64_t)next(f) * 1000000;
    tls_tick(f->t.tls);
    test_tls_step(&f->t);
    CHECK(!f->t.peer_failed || !f->t.stream);
}

static void begin(struct fuzz *f, bool server, bool honest)
{
    static SSL_CTX *contexts[2];
    if (!contexts[0]) {
        test_tls_set_up(NULL);
        contexts[0] = test_client_context(&test_certificates.client, TLS1_3_VERSION);
        contexts[1] = test_server_context(SSL_VERIFY_PEER, TLS1_3_VERSION);
        CHECK(SSL_CTX_set_ciphersuites(contexts[0], TEST_SEAL_SUITE) == 1);
        CHECK(SSL_CTX_set_num_tickets(contexts[1], 0) == 1); /* they would be the first records */
    }
    SSL_CTX *ours = contexts[server], *peers = contexts[!server];
    uint64_t before = metric_sum(METRIC_tls_handshakes);
    SSL_CTX_set_keylog_callback(ours, NULL);
    test_seal_watch(peers, !server, &f->seal);
    SSL_CTX_up_ref(ours);
    if (honest)
        SSL_CTX_up_ref(peers);
    test_tls_begin(&f->t, 1, server, ours, honest ? peers : NULL);
    if (!honest)
        return;
    CHECK(test_tls_until(&f->t, &f->t.peer_ready));
    for (int i = 0; i < 100 && metric_sum(METRIC_tls_handshakes) == before; i++)
        test_tls_step(&f->t);
    CHECK(metric_sum(METRIC_tls_handshakes) == before + 1);
    CHECK(server == (tls_of(f->t.stream)->seal != NULL));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz f = {.data = data, .end = data + size};
    uint8_t how = next(&f);
    f.sealed = malloc(size + 1);
    CHECK(f.sealed);
    begin(&f, how & 1, how & 14);
    if (!(how & 14)) {
        f.chunk = next(&f);
        arrive(&f, f.data, (size_t)(f.end - f.data));
        f.data = f.end;
        test_tls_step(&f.t);
    }
    while (f.data < f.end)
        act(&f);
    test_tls_step(&f.t);
    CHECK(f.t.got.len <= f.sealed_len);
    CHECK(f.t.got.len == 0 || memcmp(f.t.got.data, f.sealed, f.t.got.len) == 0);
    test_tls_end(&f.t);
    free(f.sealed);
    return 0;
}
