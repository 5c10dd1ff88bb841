/* Serves the CLUSTER subcommands whose cost grows with the cluster, so that a storm of reconnecting
 * clients cannot delay an election: SLOTS, SHARDS, NODES, INFO and LINKS.
 *
 * There is one entry for each subcommand, protocol and kind of client. All requests for an entry
 * share one text, which is never older than the request:
 *
 * - SLOTS, SHARDS and NODES are kept. After any step of the state machine, the text is used again
 *   only if its fingerprint (cluster_fingerprint.h) is unchanged. Between steps it is marked as
 *   current, and the lcores reuse it without a request (exec/admin/kept_replies.h).
 * - INFO and LINKS also show counters outside the state, so their text serves only the requests
 *   that were waiting when it was built.
 *
 * Checking or building a text is followed by a pause of three times its duration, up to 20 ms, in
 * which requests wait. That work therefore takes at most a quarter of the control thread's time.
 *
 * Owner: the control thread. Bounds: a client has one request at a time, and a text is dropped when
 * it has not been used for 10 to 20 s. */
#pragma once
#include "admin_mail.h"
#include "cluster_fingerprint.h"
#include "cluster_view.h"

#define REPLY_CACHE_REQUEST UINT64_MAX /* the ID of the admin events that build a text */
#define REPLY_CACHE_COMMANDS 5
#define REPLY_CACHE_ENTRIES (REPLY_CACHE_COMMANDS * 2 * CLUSTER_ASKERS)

struct cluster_shell;

struct reply_cache {
    struct reply_cache_entry {
        struct admin_text *text; /* may be NULL */
        struct cluster_fingerprint fingerprint;
        bool used;                          /* since the last sweep */
        struct admin_request *first, *last; /* waiting */
    } entries[REPLY_CACHE_ENTRIES];
    bool any_current; /* a text has been checked or built since the last step */
    unsigned waiting_entries;
    unsigned turn; /* the entry that was served last */
    uint64_t pause_until_us, sweep_us;
    struct admin_text *built; /* the reply to REPLY_CACHE_REQUEST, during its step */
};

/* Takes the request and answers it now or in a later round. Returns false, without taking it, if it
 * is another subcommand. Not from within a step. */
bool reply_cache_serve(struct cluster_shell *s, struct admin_request *request);
/* Marks all texts as no longer current. Call it before each step. */
void reply_cache_expire(struct reply_cache *cache);
/* Serves one entry that has waiting requests, unless it pauses. Not from within a step. */
void reply_cache_round(struct cluster_shell *s, uint64_t now_us);
/* Returns the time at which waiting requests need a round, or UINT64_MAX. */
uint64_t reply_cache_next_us(const struct reply_cache *cache);
/* Frees the texts and the waiting requests. */
void reply_cache_clear(struct reply_cache *cache);
