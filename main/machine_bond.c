#include "machine_bond.h"
#include <inttypes.h>
#include "machine.h"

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
