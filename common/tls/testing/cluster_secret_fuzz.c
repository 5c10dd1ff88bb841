/* Uses the input as cluster-secret-file, as tls-expected-peer-name, and as the PSK identity of a
 * peer that lacks the key. */
#include <string.h>
#include "check.h"
#include "metrics.h"
#include "test_psk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void file_check(struct slice text)
{
    struct secret_list list;
    if (secret_list_parse(text, &list) != NULL)
        return;
    CHECK(list.count >= 1 && list.count <= SECRETS_MAX);
    for (unsigned i = 0; i < list.count; i++)
        CHECK(list.secrets[i].id == SECRET_NONE ? memmem(text.data, text.len, "none", 4) != NULL
                                                : text.len >= SECRET_LENGTH_MIN);
}

static void names_check(struct slice text)
{
    char *names = strndup((const char *)text.data, text.len);
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());
    if (tls_names_require(ctx, names) && names[0] != '\0')
        CHECK(strstr(names, X509_VERIFY_PARAM_get0_host(SSL_CTX_get0_param(ctx), 0)) != NULL);
    SSL_CTX_free(ctx);
    free(names);
}

static void on_ended(struct stream *s, enum stream_end why)
{
    *(bool *)s->user = true;
}

static void identity_check(struct slice identity)
{
    static const struct stream_user_ops ops = {.ended = on_ended};
    static const uint8_t zeros[SECRET_KEY_BYTES];
    static const uint64_t now_us = 1;
    struct mailbox home;
    bool ended = false;
    CHECK(mailbox_init(&home));
    struct tls *t = tls_new(&(struct tls_options){.home = &home, .now_us = &now_us});
    struct test_stream *below = test_stream_new("10.0.0.9:4711");
    struct stream *s = cluster_secret_accept(t, &below->stream, SECRET_FOR_BUS);
    s->user = &ended;
    s->user_ops = &ops;
    SSL *peer = test_psk_client(identity, zeros);
    test_psk_exchange(t, below, peer, NULL);
    CHECK(ended && !SSL_is_init_finished(peer));
    SSL_free(peer);
    tls_free(t);
    test_stream_free(below);
    mailbox_fini(&home);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (cluster_secret_outgoing() == SECRET_NONE) {
        metrics_attach(0);
        (void)test_psk_publish("0123456789abcdef0123456789abcdef\nnone\n");
    }
    file_check(slice_from(data, size));
    if (size > 0 && size <= SECRET_FILE_MAX) {
        names_check(slice_from(data, size));
        identity_check(slice_from(data, size));
    }
    return 0;
}
