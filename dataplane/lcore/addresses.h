/* Applies the configured floating IPs to an lcore's network interface, and reports address
 * conflicts to the control thread. */
#pragma once
#include "lcore.h"

/* Reports that another host uses a floating IP. The control thread receives and frees it. */
struct address_conflict {
    struct mail mail; /* runs as lcore_config.address_claimed */
    struct node *node;
    struct ip_addr addr;
    uint8_t mac[6];
    bool probing; /* the node is still probing the address at startup and does not use it yet */
};

/* Returns the floating IPs that the node uses, in the format of the directive. */
static inline const char *addresses_used(const struct config *config, bool is_primary)
{
    return is_primary || !config->floating_ip_follows_primary ? config->floating_ip : "";
}

/* Called while the lcore is created: starts probing the configured addresses for conflicts. */
void addresses_begin(struct lcore *l);
/* Makes the lcore apply the configuration that is current when it runs the mail. is_primary matters
 * only with floating-ip-follows-primary. Any thread. */
void addresses_follow(struct lcore *l, bool is_primary);
/* Makes the lcore announce its floating IPs again. Any thread. */
void addresses_announce(struct lcore *l);
/* Resets the connections to removed addresses. Call it after addresses_follow(), from any thread.
 * Mail posted earlier runs first, so a client that removed its own address can still get its
 * reply. */
void addresses_disconnect_removed(struct lcore *l);
/* Called by the lcore's cron: sends due probes and announcements, and has the control thread
 * activate the addresses when probing has finished. */
void addresses_cron(struct lcore *l);
