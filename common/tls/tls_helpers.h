/* Helper threads for work that would stall an lcore: handshake steps and freeing SSL objects. They
 * start on demand, up to TLS_HELPERS_MAX or half of the CPUs, plus one for priority work. */
#pragma once
#include "mailbox.h"

#define TLS_HELPERS_MAX 8

/* Runs mail->run(mail, NULL) on the least loaded helper, or on the calling thread if no helper can
 * be started. Any thread. */
void tls_helper_post(struct mail *mail);
/* Like tls_helper_post(), but uses a dedicated thread so that the work does not queue after
 * thousands of client handshakes. */
void tls_helper_post_priority(struct mail *mail);
