/* What the running kernel supports. It needs no DPDK, so `slotwire doctor` can use it. Any thread.
 */
#pragma once
#include <linux/if_xdp.h>

/* Linux 6.6 has added packets that span several frames. Older headers lack these names. */
#ifndef XDP_USE_SG
#define XDP_USE_SG (1 << 4)
#define XDP_PKT_CONTD (1 << 0)
#endif

/* Returns true if an AF_XDP socket can receive a packet in several frames. It probes, because a
 * distribution may have backported the feature. The only probe needs CAP_NET_RAW, which a node on
 * such a port has. For `slotwire doctor` run by an ordinary user, the kernel's version decides. */
bool xdp_has_multi_buffer(void);
/* For the facts that no probe can show. A distribution's kernel may have later changes too. */
bool linux_is_at_least(int wanted_major, int wanted_minor);
