/* tls-auto-reload-interval: replaces the published contexts (tls_context.h) when their files have
 * changed. The previous contexts stay in use while the new files are unusable, as they are between
 * the renewal of a certificate and that of its key.
 *
 * Owner: the control thread. */
#pragma once
#include <stdint.h>
#include "config.h"

/* Unusable files are retried at this interval while they stay unchanged, because a certificate may
 * become valid later. Each attempt logs a warning. */
#define TLS_RELOAD_RETRY_US 60000000

/* Initially zero. */
struct tls_reload {
    uint64_t checked_us;
    uint64_t failed_stamp, retry_us; /* of the last failed attempt */
};

/* Call several times per second. */
void tls_reload_tick(struct tls_reload *r, const struct config *config, uint64_t now_us);
