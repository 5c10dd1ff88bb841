/* A question about all clients of the node (CLIENT LIST, CLIENT KILL): one mail that visits the
 * lcores in turn, ending where it began, while the asking session is parked. On each lcore it walks
 * the sessions in bounded pieces, one per round of the loop.
 *
 * One lcore works on it at a time, so its fields need no atomics: mail hands them over (mailbox.h).
 * The session is found again by its id: it may have ended meanwhile. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "mailbox.h"
#include "session.h"
#include "worker.h"

#define GATHER_PIECE 64 /* sessions per round */

/* A place in an lcore's list of sessions that outlives the sessions around it. */
struct session_walk {
    struct session_walk *link;
    struct session *next;
};

struct gather {
    struct mail mail;
    /* Every session that was there when the question was asked and is not closing. */
    void (*each)(struct gather *g, struct session *s);
    /* On the asker's lcore after all visits: writes to g->to. Not called when the session has
     * ended. */
    void (*reply)(struct gather *g, struct session *s);
    /* Always last: frees g and what it holds. */
    void (*free)(struct gather *g);
    /* NULL: the session is parked meanwhile. Else somebody waits for this call, which comes in the
     * place of the last two, from a later round of the loop. */
    void (*gathered)(struct gather *g);
    /* If not NULL, each() gets only the sessions with these IDs, which are looked up. The IDs are
     * distinct, and valid as long as g. Every lcore is visited even if id_count is 0. */
    const uint64_t *ids;
    uint32_t id_count;
    /* Otherwise, if peer.data is not NULL, each() may miss the sessions whose peer has another
     * address. The text is valid as long as g. */
    struct slice peer;
    /* Set by gather_start(). */
    uint64_t peer_id;  /* of the next session with that address on the current lcore; 0: none */
    bool peer_indexed; /* the lcore's index has all sessions below id_end */
    uint32_t ids_done; /* on the current lcore */
    struct worker *home, *at;
    struct reply *to; /* when reply() is called */
    uint64_t session_id;
    uint64_t id_end; /* clients from this id on came later */
    uint64_t round;  /* of the loop that did the last piece */
    struct session_walk walk;
    bool walking;
};

/* Takes g over. */
void gather_start(struct gather *g, struct session *s);
/* The same without a session that asks; g->gathered is set. */
void gather_start_unasked(struct gather *g, struct worker *w);
