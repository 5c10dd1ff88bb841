#include "test_psk.h"
#include <openssl/err.h>
#include <sys/mman.h>
#include <unistd.h>
#include "tls_private.h"

static struct slice offered_identity;
static const uint8_t *offered_key;

struct secret test_psk_publish(const char *text)
{
    char path[32], err[CONFIG_ERROR_SIZE];
    struct secret_list list;
    int fd = memfd_create("secret", 0);
    CHECK(write(fd, text, strlen(text)) == (ssize_t)strlen(text));
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    CHECK(cluster_secret_load(&(struct config){.cluster_secret_file = path}, &list, err));
    close(fd);
    struct secret first = list.secrets[0];
    cluster_secret_publish(&list);
    return first;
}

static int offer(SSL *ssl, const EVP_MD *digest, const unsigned char **identity, size_t *len,
                 SSL_SESSION **session)
{
    *identity = offered_identity.data;
    *len = offered_identity.len;
    *session = SSL_SESSION_new();
    return SSL_SESSION_set1_master_key(*session, offered_key, SECRET_KEY_BYTES) &&
           SSL_SESSION_set_cipher(*session, SSL_CIPHER_find(ssl, (const uint8_t *)"\x13\x01")) &&
           SSL_SESSION_set_protocol_version(*session, TLS1_3_VERSION);
}

SSL *test_psk_peer(SSL_CTX *ctx, bool server)
{
    SSL *ssl = SSL_new(ctx);
    SSL_CTX_free(ctx);
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    (server ? SSL_set_accept_state : SSL_set_connect_state)(ssl);
    return ssl;
}

SSL *test_psk_client(struct slice identity, const uint8_t key[SECRET_KEY_BYTES])
{
    SSL *ssl = test_psk_peer(SSL_CTX_new(TLS_client_method()), false);
    offered_identity = identity;
    offered_key = key;
    SSL_set_psk_use_session_callback(ssl, offer);
    return ssl;
}

void test_psk_settle(struct tls *t)
{
    while (mailbox_run(t->options.home, NULL, 100) > 0 || t->lists[TLS_HELPED].count > 0)
        usleep(50);
    tls_flush(t);
}

void test_psk_exchange(struct tls *t, struct test_stream *below, SSL *peer, struct outbuf *sent)
{
    uint8_t bytes[8192];
    for (unsigned flight = 0; flight < 3; flight++) {
        (void)SSL_do_handshake(peer);
        for (int len; (len = BIO_read(SSL_get_wbio(peer), bytes, sizeof(bytes))) > 0;) {
            if (sent != NULL)
                outbuf_append(sent, bytes, (size_t)len);
            test_stream_push(below, bytes, (size_t)len);
        }
        test_psk_settle(t);
        size_t reply_len;
        char *reply = test_stream_take(below, &reply_len);
        BIO_write(SSL_get_rbio(peer), reply, (int)reply_len);
        free(reply);
    }
    ERR_clear_error();
}
