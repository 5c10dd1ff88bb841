/* Keeps a TLS session from being resumed after any certificate of the peer's chain has expired.
 *
 * A resumed handshake verifies no certificate, and a session does not store the verified chain. The
 * full handshake therefore records the earliest expiry in the session, and shortens the session's
 * timeout accordingly. OpenSSL enforces that timeout for session IDs and for tickets. The record is
 * the application data of the ticket: Unix seconds, as a big-endian 64-bit integer.
 *
 * Any thread. */
#pragma once
#include <openssl/ssl.h>

/* OpenSSL 3.3 adds these functions, and 3.4 deprecates their predecessors. */
#if OPENSSL_VERSION_NUMBER < 0x30300000
#define SSL_SESSION_get_time_ex SSL_SESSION_get_time
#define SSL_SESSION_set_time_ex SSL_SESSION_set_time
#endif

/* Installs the verification and ticket callbacks of a server context. */
void session_expiry_enforce(SSL_CTX *server);
/* Shortens the timeout again, because a new ticket restarts it. A ticket callback that replaces
 * that of session_expiry_enforce() must call this. */
void session_expiry_apply(SSL_SESSION *session);
/* Returns true if the session has a certificate, but no record: an older node issued its ticket. */
bool session_expiry_is_unknown(SSL_SESSION *session);
