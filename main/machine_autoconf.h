/* The shell of the DHCP client and of IPv6 router discovery (controlplane/autoconf): delivers their
 * events, sends their packets through lcore 0, and applies their results to the lcores, the guard
 * and the configuration. Control thread, except where noted. */
#pragma once
#include <stdint.h>
#include <stdio.h>

struct machine;
struct netif_config;

/* Call it after the lcores are built. It sets m->autoconf, which free() releases, only if the
 * configuration enables one of the protocols. Returns false if there is no memory. */
bool machine_autoconf_begin(struct machine *m);
void machine_autoconf_tick(struct machine *m, uint64_t now_us);
/* Returns true if the node uses DHCP and has no lease. */
bool machine_autoconf_waits(const struct machine *m);
/* Writes the INFO fields of the enabled protocols. Any thread. */
void machine_autoconf_info(FILE *out, const struct machine *m);
