#include "machine_announce.h"
#include <stdlib.h>
#include "check.h"
#include "dpdk_announce.h"
#include "machine.h"

/* An announcement can be lost, or precede the failover. */
constexpr unsigned ANNOUNCEMENTS = 3;
constexpr uint64_t ANNOUNCEMENT_US = 250000;

static void announce(struct mail *mail, void *worker)
{
    struct lcore *l = container_from(worker, struct lcore, worker);
    if (!atomic_load_explicit(&l->stop, memory_order_relaxed))
        netif_announce(l->net);
    free(mail);
}

static uint32_t path_changes(const struct machine *m)
{
    struct port_bond bond;
    return dpdk_announce_requests() + (port_bond_get(m->port, &bond) ? bond.changes : 0);
}

void machine_announce_watch(void *machine, uint64_t now_us)
{
    struct machine *m = machine;
    struct machine_announce *seen = &m->announce;
    uint32_t changes = path_changes(m);
    if (changes != seen->path_changes)
        *seen = (struct machine_announce){.path_changes = changes, .left = ANNOUNCEMENTS};
    if (seen->left == 0 || now_us < seen->due_us)
        return;
    struct mail *mail = calloc(1, sizeof(*mail));
    if (mail == nullptr)
        return; /* the next call retries */
    seen->left--;
    seen->due_us = now_us + ANNOUNCEMENT_US;
    mail->run = announce;
    mail_post(&m->lcores[0]->worker.mailbox, mail);
}
