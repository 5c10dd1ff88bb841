#include "site_admit.h"
#include <stdio.h>
#include "cluster_view.h"
#include "persistence_worker.h"
#include "site_slots.h"

enum { CLIENTS_READ, CLIENTS_REFUSE, CLIENTS_REDIRECT }; /* site-standby-clients */

#define REFUSED "MASTERDOWN This site is a standby, and site-standby-clients is set to 'refuse'."

static const char *read_refusal(const struct worker *w, unsigned slot)
{
    int64_t time_ms = site_slot_time_ms(&w->node->persistence->site, slot);
    if (time_ms == 0)
        return "TRYAGAIN The standby site has no complete copy of this slot yet";
    if (w->config->replica_max_lag_ms > 0 && w->now_ms - time_ms > w->config->replica_max_lag_ms)
        return "MASTERDOWN The data of this standby site may be older than 'replica-max-lag-ms' "
               "allows.";
    return NULL;
}

bool site_redirects_clients(const struct worker *w)
{
    return w->config->site_standby_clients == CLIENTS_REDIRECT;
}

bool site_admit_slot(const struct call *c, unsigned slot, bool writes, char text[SITE_TEXT_SIZE])
{
    const struct worker *w = c->worker;
    const struct site_view *site =
        atomic_load_explicit(&w->node->cluster->site, memory_order_acquire);
    const char *error;
    if (site_redirects_clients(w)) {
        if (site && site->active[0] &&
            snprintf(text, SITE_TEXT_SIZE, "MOVED %u %s", slot, site->active) < SITE_TEXT_SIZE)
            return false;
        error = "TRYAGAIN No site is known to be active";
    } else if (w->config->site_standby_clients == CLIENTS_REFUSE) {
        error = REFUSED;
    } else {
        error = writes ? SITE_READONLY : site && site->own_data ? NULL : read_refusal(w, slot);
    }
    if (error)
        snprintf(text, SITE_TEXT_SIZE, "%s", error);
    return !error;
}

const char *site_refusal(const struct call *c, uint32_t flags)
{
    if (c->worker->config->site_standby_clients == CLIENTS_REFUSE &&
        (c->command->role == ROLE_PING || flags & CMD_READONLY))
        return REFUSED;
    return flags & CMD_WRITE ? SITE_READONLY : NULL;
}
