#include "tls_reload.h"
#include <stdio.h>
#include "log.h"
#include "tls_context.h"
#include "tls_files.h"

/* Stricter than CONFIG SET, because no operator is there to see a warning. */
static bool contexts_make(const struct config *config, struct tls_contexts *made,
                          char err[CONFIG_ERROR_SIZE])
{
    if (!tls_contexts_make(config, made, err))
        return false;
    if (!tls_identity_is_current(made->server) || !tls_identity_is_current(made->client))
        snprintf(err, CONFIG_ERROR_SIZE, "a certificate has expired or is not valid yet");
    else if (tls_files_stamp(config) != made->files_stamp)
        snprintf(err, CONFIG_ERROR_SIZE, "a file changed while it was read");
    else
        return true;
    tls_contexts_free(made);
    return false;
}

void tls_reload_tick(struct tls_reload *r, const struct config *config, uint64_t now_us)
{
    uint64_t interval_us = (uint64_t)config->tls_auto_reload_interval_s * 1000000;
    if (interval_us == 0 || !tls_is_used(config) || now_us - r->checked_us < interval_us)
        return;
    r->checked_us = now_us;
    uint64_t stamp = tls_files_stamp(config);
    if (stamp == tls_contexts_files_stamp() || (stamp == r->failed_stamp && now_us < r->retry_us))
        return;
    struct tls_contexts made;
    char err[CONFIG_ERROR_SIZE];
    if (contexts_make(config, &made, err)) {
        tls_contexts_publish(&made);
        log_notice("Reloaded the TLS certificates and keys, because their files have changed");
        return;
    }
    r->failed_stamp = stamp;
    r->retry_us = now_us + TLS_RELOAD_RETRY_US;
    log_warning("Cannot reload the changed TLS files: %s. The previous ones stay in use", err);
}
