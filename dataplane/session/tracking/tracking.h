/* Client-side caching: clients keep what they have read, and are told when it is old (CLIENT
 * TRACKING). In its first mode a client hears of the keys that it has read, in the other (BCAST) of
 * all keys that begin with some prefix.
 *
 * Owner: the lcore of the client. What its clients have read stands in tables of its own; the
 * keyspace only knows which lcores to tell (ks_track()). So a key that one client of the lcore has
 * already read costs the next one no lock, and a write to a key that thousands keep costs its lcore
 * one mail for each other lcore, which then tells its clients in pieces.
 *
 * Nobody misses a change. A key stands in the lcore's table as long as the keyspace will tell of
 * its next change, or that mail is on its way; after mail to forget everything it counts only once
 * the keyspace was asked again. So whoever finds it there, and then reads an old value, gets the
 * mail's message behind his reply. Who does not find it calls ks_track() first, whose header has
 * the rest. A client hears of its own changes behind the reply to its command, as in Redis, and so
 * of all that changes while a command of it runs in pieces.
 *
 * Bounds: tracking-table-max-keys, with names of 1 KB on average, over which random keys count as
 * changed; bytes of mail that an lcore has not delivered, over which its clients are told to
 * forget everything; and the same for what waits for the end of a client's command. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "keyspace.h"
#include "session.h"
#include "slice.h"

struct tracking;

enum tracking_mode {
    TRACKING_BCAST = 1,
    TRACKING_OPTIN = 2,
    TRACKING_OPTOUT = 4,
    TRACKING_NOLOOP = 8,  /* hears nothing of its own changes */
    TRACKING_BROKEN = 16, /* the client that its messages go to has ended */
};

/* How a client tracks. */
struct tracking_state {
    uint8_t mode;      /* enum tracking_mode */
    uint64_t redirect; /* messages go to this client, on that lcore; 0: to itself */
    struct worker *redirect_to;
};

/* w->node->channels is set. */
struct tracking *tracking_new(struct worker *w);
/* No session of the worker is left. */
void tracking_free(struct tracking *t);

/* From now on, or in another way than before. Prefixes come on top of those that it has. */
void tracking_begin(struct session *s, const struct tracking_state *state);
/* Also when the session ends; may be called for one that does not track. */
void tracking_end(struct session *s);
/* Its command has replied, or waits for a key now: what has changed meanwhile is told. */
void tracking_catch_up(struct session *s);
/* NULL: it does not track. Valid until tracking_end(). */
const struct tracking_state *tracking_of(const struct session *s);

/* ---- prefixes (BCAST) ---- */
#define TRACKING_PREFIXES_MAX 256      /* of a client: each is compared with all */
#define TRACKING_PREFIX_BYTES_MAX 4096 /* of each */
/* Changes of keys that begin so are told to this lcore, as soon as all lcores have been visited;
 * who waits for that holds them before. The client has tracking_begin() behind it, the lcore need
 * not have one. */
void tracking_prefix_hold(struct worker *w, struct slice prefix);
void tracking_prefix_release(struct worker *w, struct slice prefix);
void tracking_prefix_add(struct session *s, struct slice prefix);
/* Calls each() for all of the client's. */
void tracking_prefixes(const struct session *s, void (*each)(void *arg, struct slice prefix),
                       void *arg);

/* ---- keys ---- */
/* What the client's next command reads is to be remembered. */
bool tracking_reads(const struct session *s);
/* Before it reads the key. */
void tracking_read(struct session *s, const struct key *key);
/* The same for one that has waited for a key: it was read for him somewhere, with ks_track_for()
 * for this lcore. s NULL: he has gone meanwhile. */
void tracking_read_for(struct worker *w, struct session *s, const struct key *key);
/* The lcore runs a command of s now, or (NULL) no longer: with NOLOOP what that changes is not told
 * to s. */
void tracking_set_noloop_client(struct worker *w, const struct session *s);

/* Hook of the keyspace (on_tracked); arg: the worker. */
void tracking_changed(void *arg, const struct key *key, uint64_t lcores);
/* All data has changed, or much of it: all clients are told to forget everything. Behind the
 * change. */
void tracking_flush(struct worker *w);

/* All keys of such slots count as changed: no change of them is seen here any more. Looks at the
 * cluster's slots in pieces, once no lcore still serves one of them. */
void tracking_drop_slots(struct worker *w, bool (*is_lost)(const struct worker *w, uint16_t slot));

/* Starts invalidating keys if more are tracked than tracking-table-max-keys allows. */
void tracking_enforce_limit(struct worker *w);

/* ---- INFO; any thread ---- */
struct tracking_totals {
    uint64_t clients, keys, items, prefixes;
};
struct tracking_totals tracking_totals(const struct node *node);
