/* Keeps OpenSSL from decoding the public key of the client certificate in a session ticket.
 *
 * OpenSSL parses that certificate whenever it reads or writes a ticket, and never uses the key.
 * Version 3.0 builds a new decoder each time, which is half the cost of a resumed handshake. While
 * the thread's default library context has no algorithms, it treats the key like one of an unknown
 * type: it keeps the bytes, and the certificate's other fields stay readable.
 *
 * Any thread. The SSL_CTX must have an explicit library context, so that its own algorithms stay
 * available between suspend and resume. */
#pragma once
#include <openssl/types.h>

struct key_decoding {
    OSSL_LIB_CTX *empty;
    OSSL_PROVIDER *provider; /* NULL: suspending does nothing */
};

/* With another version than 3.0, or without memory, keys are decoded as usual. */
void key_decoding_init(struct key_decoding *d);
void key_decoding_fini(struct key_decoding *d);
/* Both act on the calling thread, and may be repeated. */
void key_decoding_suspend(const struct key_decoding *d);
void key_decoding_resume(void);
