/* Mail between the lcores' network stacks (net/autoconf.h) and the DHCP and router discovery state
 * machines on the control thread. */
#pragma once
#include "autoconf.h"
#include "lcore.h"

/* A received packet. The control thread frees it. */
struct autoconf_mail {
    struct mail mail;
    struct node *node;
    struct autoconf_packet packet;
};

/* Enables the protocols that the configuration selects. received() then runs on the control thread
 * for each struct autoconf_mail. Call it before the lcore runs. Returns false if there is no
 * memory. */
bool autoconf_mail_begin(struct lcore *l, void (*received)(struct mail *mail, void *control));
/* Makes the lcore send a packet. Without memory, the packet is lost. Any thread. */
void autoconf_mail_send(struct lcore *l, const struct autoconf_packet *packet);
/* Makes the lcore apply the settings, and reset the connections of a removed address. Returns
 * false if there is no memory. Any thread. */
bool autoconf_mail_apply(struct lcore *l, const struct autoconf_settings *settings);
