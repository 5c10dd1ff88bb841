/* Predicts whether a kernel driver runs the XDP program natively. The rules come from the sources
 * of Linux 6.1 and 6.12, and of Amazon's ena 2.17; docs/reference/nics.md lists them. Pure, except
 * for shared_driver_read() and shared_driver_pins_program(), which need no capabilities. Any
 * thread. */
#pragma once
#include <stdint.h>
#include "port_device.h"

struct shared_driver {
    const char *interface;
    uint32_t mtu;
    bool multi_buffer; /* xdp_has_multi_buffer() */
    struct port_device_facts device;
};

enum shared_mode {
    SHARED_MODE_UNKNOWN, /* only an attempt can tell */
    SHARED_MODE_NATIVE,
    SHARED_MODE_REFUSED,  /* the driver refuses native XDP until the remedy is applied */
    SHARED_MODE_UNSAFE,   /* it would accept native XDP, but lose the node's packets */
    SHARED_MODE_BYPASSED, /* a container network can deliver packets past the native hook */
};

struct shared_forecast {
    enum shared_mode mode;
    char cause[320];  /* why the mode is generic, or "" */
    char remedy[320]; /* shell commands, or "" */
};

/* Borrows the name. */
struct shared_driver shared_driver_read(const char *interface, uint32_t mtu, bool multi_buffer);
struct shared_forecast shared_driver_forecast(const struct shared_driver *d);
/* Returns true if the node tries native XDP with this value of the directive xdp-mode. */
bool shared_forecast_tries_native(const struct shared_forecast *f, int xdp_mode);
/* Returns the largest MTU for native XDP, which is a cautious guess for an unknown driver. */
uint32_t shared_driver_mtu_max(const struct shared_driver *d);
/* Returns true if the driver refuses to remove a native program at this MTU. */
bool shared_driver_pins_program(const struct shared_driver *d);
/* Returns the number of RX queues that the driver adds when a native program is attached. */
unsigned shared_driver_added_queues(const struct shared_driver *d, unsigned cpu_count);
