/* Floating addresses on their way from the configuration to an lcore's network, and what its
 * network hears of others that have them. */
#pragma once
#include "lcore.h"

/* Posted to the control thread, which frees it: somebody else says that he has one. */
struct address_conflict {
    struct mail mail; /* runs as lcore_config.address_claimed */
    struct node *node;
    struct ip_addr addr;
    uint8_t mac[6];
    bool probing; /* it is not in use here: the node has started and asks first */
};

/* While the lcore is built: what the configuration names is asked for. */
void addresses_begin(struct lcore *l);
/* Any thread: has the lcore follow the configuration as it is then. */
void addresses_follow(struct lcore *l);
/* Any thread, later: connections to addresses that have gone are reset, once mail that was posted
 * before has had its say: it may answer who asked for that through such an address. */
void addresses_disconnect_removed(struct lcore *l);
/* The lcore's background round: whatever has to be said about them. */
void addresses_cron(struct lcore *l);
