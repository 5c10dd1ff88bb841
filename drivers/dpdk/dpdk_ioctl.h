/* Lets DPDK's TAP and af_packet drivers open an interface without CAP_NET_ADMIN. They always set
 * its MTU, MAC address and flags, and fail if the kernel refuses, even when the interface needs no
 * change. The linker routes the program's ioctl() calls through this module (--wrap). */
#pragma once

/* From now on, such a request for this interface succeeds without effect if the kernel denies it.
 * Control thread, before the port is opened. */
void dpdk_ioctl_assume_configured(const char *interface);
/* From now on, such a request for this member of the bond succeeds without reaching the kernel. The
 * bonding driver would otherwise overwrite the interface's MAC address, MTU and promiscuous flag.
 * "" ends the protection. Control thread, while the bond is stopped. */
void dpdk_ioctl_protect(int member, const char *interface);
