#include "session_expiry.h"
#include <endian.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

static bool record_read(SSL_SESSION *session, int64_t *expiry_s)
{
    uint64_t record;
    void *data;
    size_t len;
    if (SSL_SESSION_get0_ticket_appdata(session, &data, &len) != 1 || len != sizeof(record))
        return false;
    memcpy(&record, data, sizeof(record));
    *expiry_s = (int64_t)be64toh(record);
    return true;
}

static bool record_write(SSL_SESSION *session, const STACK_OF(X509) * chain)
{
    int64_t earliest_s = INT64_MAX;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        struct tm date;
        if (ASN1_TIME_to_tm(X509_get0_notAfter(sk_X509_value(chain, i)), &date) != 1)
            return false;
        int64_t expiry_s = timegm(&date);
        earliest_s = expiry_s < earliest_s ? expiry_s : earliest_s;
    }
    uint64_t record = htobe64((uint64_t)earliest_s);
    return SSL_SESSION_set1_ticket_appdata(session, &record, sizeof(record)) == 1;
}

bool session_expiry_is_unknown(SSL_SESSION *session)
{
    int64_t expiry_s;
    return SSL_SESSION_get0_peer(session) != NULL && !record_read(session, &expiry_s);
}

void session_expiry_apply(SSL_SESSION *session)
{
    int64_t expiry_s, start_s = SSL_SESSION_get_time_ex(session);
    if (!record_read(session, &expiry_s) || start_s + SSL_SESSION_get_timeout(session) < expiry_s)
        return;
    /* OpenSSL accepts a session during the second in which it ends, but not a certificate. */
    int64_t last_s = expiry_s - 1;
    /* A handshake can outlast the certificate, and OpenSSL reads a timeout of 0 as 3 seconds. */
    if (start_s >= last_s)
        start_s = last_s - 1;
    SSL_SESSION_set_time_ex(session, start_s);
    SSL_SESSION_set_timeout(session, last_s - start_s);
}

static int on_verify(X509_STORE_CTX *store, void *arg)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    if (X509_verify_cert(store) <= 0)
        return 0;
    if (!record_write(SSL_get0_session(ssl), X509_STORE_CTX_get0_chain(store))) {
        X509_STORE_CTX_set_error(store, X509_V_ERR_APPLICATION_VERIFICATION);
        return 0;
    }
    session_expiry_apply(SSL_get0_session(ssl));
    return 1;
}

static int on_ticket_write(SSL *ssl, void *arg)
{
    session_expiry_apply(SSL_get0_session(ssl));
    return 1;
}

void session_expiry_enforce(SSL_CTX *server)
{
    SSL_CTX_set_cert_verify_callback(server, on_verify, NULL);
    (void)SSL_CTX_set_session_ticket_cb(server, on_ticket_write, NULL, NULL); /* cannot fail */
}
