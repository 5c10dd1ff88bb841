/* Turns: how background work reaches keys that clients claim without a gap.
 *
 * Background work runs under slot locks, and retries when it finds a key claimed. Claims can
 * overlap or follow each other forever, so it also queues a turn: an exclusive claim of that key,
 * which never begins. The turn opens when the earlier claims have ended, and later claims wait for
 * it, including those of the key's slot and of the whole keyspace. Short commands pass it.
 *
 * A turn grants no access. Its user still locks the slot and checks each key, and must retry in
 * the next loop iteration after the turn has opened. The turn ends after an iteration in which its
 * user has not used it or has met another claim, and after TURN_ITERATIONS at the latest. There are
 * no turns while writes are paused.
 *
 * Owner: the lcore of ks, which has at most one turn for each user. Memory ordering: the lcore that
 * grants a turn sets its flag with release, and then wakes the owner, which loads it with acquire.
 */
#pragma once
#include "keyspace.h"

struct mailbox;

#define TURN_ITERATIONS 64

enum turn_user {
    TURN_EXPIRY,       /* the active pass of due.h */
    TURN_LOCAL_EXPIRY, /* of the keys that clients have written on a replica */
    TURN_HIDDEN_KEYS,  /* expired keys whose deletion a reply waits for */
    TURN_EVICTION,
    TURN_DEFRAG,
    TURN_OTHER, /* shared by finite jobs that retry in every iteration, such as an import */
    TURN_USERS
};

/* Enables turns for a handle whose owner calls ks_turns_run() in every loop iteration, and sleeps
 * on that mailbox. Other handles get no turns. Returns false when out of memory. */
bool ks_turns_start(struct ks *ks, struct mailbox *mailbox);
/* Ends and disables all turns. It may be called again. */
void ks_turns_stop(struct ks *ks);
/* Queues, opens and ends turns. Returns true if one is open or has just ended, in which case the
 * owner must not sleep. No lock may be held. */
bool ks_turns_run(struct ks *ks);

/* [locked] Returns true if no claim keeps the key from being changed, which counts as a use of an
 * open turn. Otherwise asks for a turn on the key, unless the user has asked for one already. */
bool ks_turn_allows(struct ks *ks, enum turn_user user, const struct key *key);
/* For a user that needs any key, and has found one: withdraws a request that is not queued yet, and
 * counts as a use of an open turn. */
void ks_turn_satisfy(struct ks *ks, enum turn_user user);

/* Returns the iterations that are left of the user's turn, including this one; 0: it is not open.
 */
unsigned ks_turn_left(const struct ks *ks, enum turn_user user);
/* Returns the slot and the hash of the key of an open turn. The name is empty. */
struct key ks_turn_key(const struct ks *ks, enum turn_user user);
