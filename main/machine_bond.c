#include "machine_bond.h"
#include <inttypes.h>
#include <stdlib.h>
#include "check.h"
#include "machine.h"

/* An announcement can be lost, or precede the failover. */
#define ANNOUNCEMENTS 3
#define ANNOUNCEMENT_US 250000

static void announce(struct mail *mail, void *worker)
{
    struct lcore *l = container_from(worker, struct lcore, worker);
    if (!atomic_load_explicit(&l->stop, memory_order_relaxed))
        netif_announce(l->net);
    free(mail);
}

void machine_bond_watch(void *machine, uint64_t now_us)
{
    struct machine *m = machine;
    struct machine_bond *seen = &m->bond;
    struct port_bond bond;
    if (!port_bond_get(m->port, &bond))
        return;
    if (bond.changes != seen->changes)
        *seen = (struct machine_bond){.changes = bond.changes, .announcements_left = ANNOUNCEMENTS};
    if (seen->announcements_left == 0 || now_us < seen->announcement_due_us)
        return;
    struct mail *mail = calloc(1, sizeof(*mail));
    if (mail == NULL)
        return; /* the next call retries */
    seen->announcements_left--;
    seen->announcement_due_us = now_us + ANNOUNCEMENT_US;
    mail->run = announce;
    mail_post(&m->lcores[0]->worker.mailbox, mail);
}

void machine_bond_info(const struct machine *m, FILE *out)
{
    struct port_bond bond;
    if (!port_bond_get(m->port, &bond))
        return;
    fprintf(out, "bond_mode:%s\r\nbond_degraded:%d\r\nbond_changes:%u\r\n",
            port_bond_mode_name(bond.mode), bond.degraded, bond.changes);
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        const struct port_member *member = &bond.member[i];
        fprintf(out,
                "bond_member%d:port=%s,state=%s,speed_mbps=%u,rx_packets=%" PRIu64
                ",tx_packets=%" PRIu64 "\r\n",
                i, member->name, port_member_state_name(member->state), member->speed_mbps,
                member->rx_packets, member->tx_packets);
    }
}
