/* Finds the standbys of an active site. The addresses that the site polls may also belong to
 * replaced nodes and detached copies, so each of them is queried. */
#pragma once
#include "site_client.h"
#include "slot_moves.h"

struct found_standby {
    char name[CLIENT_NAME_SIZE]; /* of one of its nodes */
    char id[NODE_ID_SIZE];
    bool halted, current;
    bool has_lost_data; /* it has halted because the active site has lost data */
    bool has_saved;     /* it has saved a copy, and so may have followed a loss */
    uint64_t rank;      /* as a copy to recover from; 0 unless its role is standby or halted */
};

struct standbys {
    bool expected; /* the surveyed cluster is an active site */
    /* A node of a site that is active too, but has an earlier generation. Empty if there is none.
     */
    char rival[CLIENT_NAME_SIZE];
    /* The same with a later generation. It must poll this site, which no detached copy does. */
    char successor[CLIENT_NAME_SIZE];
    unsigned count;
    /* The sites that name it as their source: those with lost data first, then complete ones,
     * each by the time of their data. */
    struct found_standby list[PEERS_MAX];
};

/* Needs the reports of the members. Prints a warning for each address that does not answer. */
void standby_search(const struct survey *active, struct standbys *found);
/* Returns NULL if none has halted. */
const struct found_standby *standbys_first_halted(const struct standbys *found);

/* Returns true if check() passes for all standbys that answer. If none does, the active site must
 * confirm that they are current. Needs recent reports of its primaries. */
bool standbys_check(struct site *active, bool (*check)(struct site *standby));
/* Waits briefly until the standby has the active site's present state, or has found a loss. Returns
 * true in the second case, which precedes the halt by the time for a failover. */
bool standby_finds_loss(const struct survey *active, const struct found_standby *standby);
/* Adds the slots that a halted standby has recorded as lost, and prints its error. Earlier
 * versions record none. Returns false if the standby has not checked all slots, or does not answer.
 */
bool standby_losses_read(const struct survey *active, const struct found_standby *standby,
                         struct hash_slot_set *lost);
