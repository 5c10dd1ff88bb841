/* Whether a parsed command may run now, in Redis' order: it exists, its arguments are as many as it
 * takes, the client is authenticated, it is allowed inside MULTI and among subscriptions, memory
 * suffices, no pause holds it back; inside MULTI it is queued. Private to dispatch. */
#pragma once
#include "command.h"

enum admit_result {
    ADMIT_RUN,
    ADMIT_TRACKED, /* the same, of a client with CLIENT TRACKING (call_tracking.h) */
    ADMIT_LONG,    /* it may run, in pieces */
    ADMIT_DONE, /* refused or queued (the reply is written), or it is held back (SESSION_PAUSED) */
};

/* The data is a primary's, which alone changes it. */
bool admit_only_reads(const struct call *c);
/* The link to the primary is down, and replica-serve-stale-data is no. */
bool admit_is_stale(const struct call *c);
/* False: it would change what is a primary's, and is answered so. */
#define ADMIT_LOADING "LOADING Redis is loading the dataset in memory"
#define ADMIT_READONLY "READONLY You can't write against a read only replica."
bool admit_may_write(const struct call *c);
/* What it is told otherwise. */
const char *admit_write_refusal(const struct call *c);
/* A primary that loads its append-only file anew, and until then follows that. */
bool admit_reloads(struct node *node);

/* As many as min-replicas-to-write says. */
bool admit_has_replicas(const struct call *c);
/* More is in use than maxmemory and eviction cannot help, or the kernel refuses more. While
 * keys can be evicted, admit() has made a script wait for its share of the eviction. */
bool admit_is_oom(const struct call *c);

/* The same for a command of a script that has changed nothing so far (after that nothing may stop
 * it): the refusal, NULL: it may run. */
const char *admit_within(const struct call *c, bool allows_oom);

/* Resolves a subcommand: c->command becomes it. */
enum admit_result admit(struct call *c);
