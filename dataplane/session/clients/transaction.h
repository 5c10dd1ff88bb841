/* What MULTI and WATCH hang off a session: queued commands with copies of their arguments, watched
 * keys.
 *
 * Owner: the session's lcore. dirty alone is written by whoever changes a watched key, under its
 * slot's lock; EXEC reads it while holding that lock. Bound: queued bytes count against
 * client-query-buffer-limit. A long queue, or many watched keys, are freed in pieces by
 * session_reap(). */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "chain_table.h"
#include "database_index.h"
#include "keyspace.h"
#include "session.h"
#include "slice.h"

struct session;
struct command;

struct queued_command {
    struct queued_command *next;
    const struct command *command;
    struct kept_args args; /* owns no memory if the arguments are in copied[] */
    struct slice *argv;
    uint32_t argc;
    uint16_t database;     /* that it will run in */
    struct slice copied[]; /* a short command's arguments, followed by their bytes */
};

struct watched_key {
    struct chain_node node; /* in transaction->watched_table */
    struct ks_watch watch;
    struct key key;           /* its name, like that of watch, is name[] */
    struct watched_key *next; /* of the session */
    struct database_member in_database;
    uint16_t database;
    uint8_t name[];
};

struct transaction {
    struct worker *worker;
    struct queued_command *first, **end; /* where the next one goes */
    struct queued_command *taken;        /* the last one whose bytes are a query buffer */
    uint32_t count;                      /* that were queued */
    uint32_t command_flags;              /* of all queued commands, or'ed */
    uint32_t common_flags;               /* the same, and'ed */
    uint16_t database;                   /* behind what is queued */
    uint64_t arg_count;                  /* of all queued commands */
    size_t queue_bytes;
    size_t watched_bytes; /* of the watched keys, with their names */
    struct watched_key *watched;
    struct chain_table watched_table; /* the same, by hash */
    _Atomic(bool) dirty;              /* a watched key changed */
    struct transaction *trash_next;
};

/* MULTI: from now on commands are queued. */
void transaction_begin(struct session *s);
/* A SELECT was queued that will succeed. */
void transaction_select(struct session *s, uint16_t database);
/* Queues a copy, or the query buffer when it is large; nothing when EXEC can only fail. False: the
 * client's limit is exceeded, the session was closed. */
bool transaction_queue(struct session *s, const struct command *cmd, uint32_t command_flags,
                       const struct slice *argv, uint32_t argc);
/* WATCH of one key; outside of any lock. */
void transaction_watch(struct session *s, const struct key *key);
/* UNWATCH for at most budget keys; also while their slots are held. False: none is left. */
bool transaction_unwatch_some(struct session *s, uint32_t budget);
/* Databases lie elsewhere: the lcore's clients watch the keys that have these names now. */
void transactions_follow_databases(struct worker *w);
/* Frees the first queued command, which has run. */
void transaction_shift(struct session *s);
/* Forgets queue and watched keys: DISCARD, after EXEC, the session's end. Takes no longer for long
 * ones. */
void transaction_discard(struct session *s);
size_t transaction_mem_bytes(const struct session *s);
