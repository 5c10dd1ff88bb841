/* Keeps the record's addresses current while the other sites replace their nodes. An active site is
 * fenced only by a site that it polls, so a standby also keeps the addresses of its source's other
 * standbys, for the time after its own promotion. Pure. */
#pragma once
#include "site_remote.h"

#define SITE_OTHERS_MAX 16

/* The record does not say to which site an address belongs. This has, for each site, the addresses
 * that its last answer has confirmed. All zero is empty. */
struct site_addresses {
    struct site_confirmed {
        char id[NODE_ID_SIZE], peers[SITE_PEERS_SIZE];
    } sites[SITE_OTHERS_MAX];
    unsigned added;
};

/* Removes from peers what remote's site no longer confirms. Adds some of its working nodes, and all
 * of `others`, which is a list like peers. Returns false if those nodes did not fit. */
bool site_addresses_renew(struct site_addresses *known, const struct site_remote *remote,
                          const char *others, char peers[SITE_PEERS_SIZE]);
/* Appends a list, as far as it fits. */
void site_addresses_append(char peers[SITE_PEERS_SIZE], const char *more);
/* Removes the addresses of remote's site. */
void site_addresses_remove(char peers[SITE_PEERS_SIZE], const struct site_remote *remote);
