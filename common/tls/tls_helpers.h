/* Threads for what would hold an lcore up: the steps of a handshake, and the end of an SSL object.
 * They begin with the first work, and are at most TLS_HELPERS_MAX, and half of the CPUs. */
#pragma once
#include "mailbox.h"

#define TLS_HELPERS_MAX 8

/* Runs mail->run(mail, NULL) on the helper with the least to do; any thread. If there is no thread
 * to be had, here. */
void tls_helper_post(struct mail *mail);
/* The same, but not behind thousands of clients: on a thread of its own. */
void tls_helper_post_priority(struct mail *mail);
