/* Client-side caching (CLIENT TRACKING): clients cache values and receive an invalidation when a
 * key changes. In the default mode a client is notified about the keys that it has read. In BCAST
 * mode it is notified about all keys with certain prefixes.
 *
 * Owner: the client's lcore, which records its clients' reads in its own tables. The keyspace only
 * records which lcores to notify (ks_track()). Reading a key that the lcore already tracks
 * therefore takes no lock, and a write to a key that thousands of clients cache costs the writer
 * one mail per lcore. Each lcore then notifies its clients incrementally.
 *
 * No change is missed. While a key is in the lcore's table, either the keyspace will report its
 * next change or that mail is in flight. After an "invalidate everything" mail, a key in the table
 * counts only once it has been registered with the keyspace again. So a client that finds the key
 * in the table and then reads an old value gets the invalidation after its reply. If the key is not
 * in the table, ks_track() is called before the read; keyspace.h has that half of the argument. As
 * in Redis, a client's own changes are reported after the reply to its command. So are all changes
 * made while its command runs in time slices.
 *
 * Keys are identified by slot and ks_fingerprint(). If clients of an lcore read two names that
 * collide, a change of either sends those clients an invalidation of all keys.
 *
 * BCAST names only keys that the client's user may read at the time of delivery. The client may
 * have cached other keys under earlier permissions, so the first change that is withheld after a
 * change of permissions invalidates all keys. A redirect target that may not read the key gets that
 * message instead of the name.
 *
 * Bounds:
 * - tracking-table-max-keys keys, with names of 1 KB on average. Above that, random keys are
 *   invalidated.
 * - The bytes of undelivered mail per lcore. Above that, its clients are sent an invalidation of
 *   all keys.
 * - The bytes held for a client until its command ends, with the same effect. */
#pragma once
#include <stdint.h>
#include "keyspace.h"
#include "session.h"
#include "slice.h"

struct tracking;

enum tracking_mode {
    TRACKING_BCAST = 1,
    TRACKING_OPTIN = 2,
    TRACKING_OPTOUT = 4,
    TRACKING_NOLOOP = 8,  /* the client is not notified of its own changes */
    TRACKING_BROKEN = 16, /* the redirect target has disconnected */
};

/* A client's tracking options. */
struct tracking_state {
    uint8_t mode;      /* enum tracking_mode */
    uint64_t redirect; /* id of the redirect target, on lcore redirect_to; 0: none */
    struct worker *redirect_to;
};

/* w->node->channels must be set. */
struct tracking *tracking_new(struct worker *w);
/* The worker must have no sessions left. */
void tracking_free(struct tracking *t);

/* Enables tracking or changes its options. Existing prefixes are kept. */
void tracking_begin(struct session *s, const struct tracking_state *state);
/* Disables tracking, if it is enabled. Also called when the session ends. */
void tracking_end(struct session *s);
/* Called when the client logs in as a different user. */
void tracking_user_changed(struct session *s);
/* Sends the invalidations that were held during the client's command. Called when the command has
 * replied or has blocked. */
void tracking_catch_up(struct session *s);
/* Returns the client's options, valid until tracking_end(), or NULL if tracking is off. */
const struct tracking_state *tracking_of(const struct session *s);

/* ---- prefixes (BCAST) ---- */
#define TRACKING_PREFIXES_MAX 256      /* per client; prefixes are compared pairwise */
#define TRACKING_PREFIX_BYTES_MAX 4096 /* per prefix */
/* tracking_prefix_hold() registers this lcore for changes of keys with the prefix. The registration
 * is only certain to be in effect after all lcores have been visited, so take it before that visit;
 * it needs no tracking client. tracking_prefix_add() adds a prefix to a client after
 * tracking_begin(), and takes its own hold. */
void tracking_prefix_hold(struct worker *w, struct slice prefix);
void tracking_prefix_release(struct worker *w, struct slice prefix);
void tracking_prefix_add(struct session *s, struct slice prefix);
/* Returns the memory of the client's prefixes, as if it shared none with other clients. */
size_t tracking_prefixes_mem_bytes(const struct session *s);
/* Calls each() for every prefix of the client. */
void tracking_prefixes(const struct session *s, void (*each)(void *arg, struct slice prefix),
                       void *arg);

/* ---- keys ---- */
/* Returns true if the reads of the client's next command must be tracked. */
bool tracking_reads(const struct session *s);
/* Registers the key for the client. Call it before the read. Closes the client when out of
 * memory. */
void tracking_read(struct session *s, const struct key *key);
/* The same for a blocked client whose read ran on any lcore, after ks_track_for() for this one. s
 * is NULL if the client has disconnected since. */
void tracking_read_for(struct worker *w, struct session *s, const struct key *key);
/* Sets the client whose command the lcore is running, or NULL. If the client has NOLOOP, it is not
 * notified of that command's changes. */
void tracking_set_noloop_client(struct worker *w, const struct session *s);

/* The keyspace's on_tracked and on_track_dropped hooks. arg is the worker. */
void tracking_changed(void *arg, const struct key *key, uint64_t lcores);
void tracking_dropped(void *arg, uint16_t slot, uint64_t fingerprint, uint64_t lcores);
/* Invalidates all keys for all clients. Call it after a change to most or all of the data. */
void tracking_flush(struct worker *w);

/* Invalidates all keys in the slots for which is_lost() returns true, because this node no longer
 * sees their changes. The slots are scanned incrementally after a grace period, when no lcore
 * serves them any more. */
void tracking_drop_slots(struct worker *w, bool (*is_lost)(const struct worker *w, uint16_t slot));

/* Starts invalidating keys if more are tracked than tracking-table-max-keys allows. */
void tracking_enforce_limit(struct worker *w);

/* ---- INFO; any thread ---- */
struct tracking_totals {
    uint64_t clients, keys, items, prefixes;
};
struct tracking_totals tracking_totals(const struct node *node);
