/* A client: its stream, protocol state, name and flags, transaction, subscriptions.
 *
 * Owner: the lcore that its stream lives on; other lcores reach it by mail and id only. An idle
 * session is at most 160 bytes; what a client rarely needs (transaction, subscriptions, name, query
 * buffer) hangs off it and is freed when empty. A session that ends during a burst is marked
 * closing and freed by session_reap() after the burst, so that handlers may end any session at any
 * time. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "chain_table.h"
#include "parse.h"
#include "reply.h"
#include "stream.h"
#include "worker.h"

struct park_reason;
struct transaction;
struct subscriptions;

enum session_flags {
    SESSION_AUTHENTICATED = 1 << 0,
    SESSION_CLOSE_AFTER_REPLY = 1 << 1, /* QUIT, protocol errors: flush, then close */
    SESSION_CLOSING = 1 << 2,           /* the stream is gone or going: execute nothing more */
    SESSION_PARKED = 1 << 3,            /* waits (park.h): its input stays unparsed */
    SESSION_REPLY_OFF = 1 << 5,
    SESSION_REPLY_SKIP_NEXT = 1 << 6,
    SESSION_REPLY_SKIP = 1 << 7,
    SESSION_NO_EVICT = 1 << 8,
    SESSION_MULTI = 1 << 9,
    SESSION_MULTI_FAILED = 1 << 10, /* a queued command was refused: EXEC aborts */
    SESSION_PUBSUB = 1 << 11,       /* has subscriptions: with RESP2 few commands are allowed */
    SESSION_READABLE = 1 << 12,     /* in the lcore's list of streams with bytes to parse */
    SESSION_UNIX = 1 << 13,
    SESSION_EOF = 1 << 14,
    SESSION_NO_TOUCH = 1 << 15,
    SESSION_PRIORITY = 1 << 16,   /* was in priority-subnets when it connected */
    SESSION_QUERY_KEPT = 1 << 19, /* kept_args has the query buffer, till session_input_done() */
    SESSION_ASKING = 1 << 17,     /* ASKING was the last command, or came before MULTI */
    SESSION_QUERY_LONG = 1 << 20, /* the query buffer is larger than QUERY_LONG_BYTES */
    SESSION_READONLY = 1 << 18,   /* READONLY: reads of our primary's slots are served here */
    SESSION_METERED = 1 << 21,    /* its user's limits apply to each command: meter.h */
    SESSION_MONITOR = 1 << 22,
    SESSION_WROTE = 1 << 23,    /* something for the replication log */
    SESSION_REPLCONF = 1 << 24, /* has a replica_link (replication/primary/replica_link.h) */
    SESSION_REPLICA = 1 << 25,  /* said PSYNC or SYNC: gets the log's bytes, and no reply */
    SESSION_PRIMARY = 1 << 26,  /* what our primary sends is executed in its name, unanswered */
    SESSION_KNOWS_DATABASES = 1 << 27, /* has sent SELECT, or asked for their number */
    SESSION_HEARS_MOVES =
        1 << 28,               /* CLIENT MAINT_NOTIFICATIONS ON: sessions/maint_notifications.c */
    SESSION_TRACKS = 1 << 29,  /* CLIENT TRACKING ON: tracking.h */
    SESSION_CACHING = 1 << 30, /* CLIENT CACHING came before this command, or MULTI */
};

/* CLIENT CAPA REDIRECT. It is a session flag too, but does not fit into an enum. */
#define SESSION_REDIRECTS (UINT32_C(1) << 31)

#define SESSION_NO_COMMAND UINT16_MAX
#define QUERY_LONG_BYTES (64 * 1024)
#define SESSION_TIME_MASK ((UINT64_C(1) << 48) - 1) /* nine years of microseconds */

/* What a client has sent that is not executed yet, and how far it was parsed. */
struct session_input {
    bool shared;
    struct resp_parser parser;
    /* Query buffer: only while a command is unfinished, or its bytes lie in several pieces. */
    uint8_t *query;
    size_t query_len, query_size;
    size_t query_pos; /* bytes at its front that were parsed already */
};

struct session {
    struct stream *stream; /* NULL once it has ended */
    struct worker *worker;
    struct reply reply;
    /* Its own only while there is something unfinished; else the worker's, which all others share:
     * whoever parses leaves that as new (session_input_parsed()). */
    struct session_input *input;
    uint32_t flags; /* enum session_flags */
    /* Non-zero while changes of the send queue must be checked. Low 30 bits: when it exceeded the
     * soft limit, in monotonic seconds (0: it is below). Then: held_replies.h, client_memory.h. */
    uint32_t output_watch;
    union {
        struct chain_node by_id; /* in the table of ids: its hash is the id */
        struct {
            struct chain_node *by_id_next;
            uint64_t id;
        };
    };
    struct session *next, *prev; /* all sessions of the worker */
    union {
        struct session *closing_next;
        uint64_t full_targets; /* backlog.h; before it closes */
    };
    uint32_t created_s;           /* monotonic */
    uint32_t repl_seq;            /* SESSION_WROTE: the low half of its last bundle's number */
    uint64_t last_active_us : 48; /* session_active_us() */
    uint64_t database : 16;       /* SELECT */
    /* Its user: his row in the table of common/users/users.h, and a version of that under which he
     * was seen, with USERS_LIMITED unless he may do everything. */
    uint32_t users_version;
    uint16_t user;
    uint16_t last_command;      /* its id; SESSION_NO_COMMAND: none yet */
    struct client_names *names; /* client_names.h */
    struct transaction *transaction;
    struct subscriptions *subscriptions;
    union {
        void *parked; /* what it waits for: owned by the command that parked it */
        struct session *held_next;
    };
    const struct park_reason *park_reason; /* park.h; NULL: not parked */
};

/* It comes from this machine, through the kernel. */
static inline bool session_is_local(const struct session *s)
{
    return (s->flags & SESSION_UNIX) || (s->stream && s->stream->kind == STREAM_LOOPBACK);
}

/* When its client was heard last; w->now_us counts on. */
static inline uint64_t session_active_us(const struct session *s)
{
    uint64_t now_us = s->worker->now_us;
    return now_us - ((now_us - s->last_active_us) & SESSION_TIME_MASK);
}

/* ---- session.c ---- */
struct session_list; /* all sessions of a worker */
struct session_list *session_list_new(void);
/* The transport is gone: frees what is left of the sessions without touching their streams. */
void session_list_free(struct session_list *l);

/* Returns true if the peer of an accepted stream is in priority-subnets. */
bool stream_has_priority(const struct stream *stream, const struct config *config);
/* For an accepted stream: sets its user and user_ops. When bytes arrive, or a wait ends with bytes
 * unparsed, upcalls.session_wake() is called. NULL: maxclients is reached
 * ("-ERR max number of clients reached" was queued and the stream closed). */
struct session *session_new(struct worker *w, struct stream *stream);
/* For our primary, whatever maxclients says; its replies are dropped. Nothing is parsed from the
 * stream: who made the session executes its commands. */
struct session *session_new_primary(struct worker *w, struct stream *stream);
/* Ends it: after what is queued was sent (after_reply) or at once. Any time, also on itself:
 * nothing more is executed or replied, the stream itself is closed or aborted by session_reap(). */
void session_close(struct session *s, bool after_reply);
/* Lets go on who was held in this round. Frees sessions that are closing, but for those in the
 * lcore's parse list (SESSION_READABLE), and those with many subscriptions, which come later; once
 * per loop, after the burst. True: there is more to free. */
bool session_reap(struct worker *w);
/* Sends what replies have queued; checks output limits (soft and hard): a client over them is
 * closed, counted and logged. After each burst for every session that executed. */
void session_flush(struct session *s);
/* The same after queueing a message of that length which is not a reply. Backpressure cannot slow
 * such messages down, so they do not count towards the user's byte rate. */
void session_flush_push(struct session *s, size_t bytes);
/* Idle timeout, soft limits, paused clients whose time has come, the sum of their memory: a
 * background round over some sessions, in turn, at least budget, more when there are many; hz times
 * a second. Begins it with a piece of some 50 us; true: session_cron_go_on(), in the next loop. */
bool session_cron(struct worker *w, uint32_t budget);
/* The next piece of that round; true: there is more. */
bool session_cron_go_on(struct worker *w);
/* After SESSION_REPLY_OFF or _SKIP changed. */
void session_reply_mode_apply(struct session *s);
/* A command's reply is complete: CLIENT REPLY SKIP silences the one after it. Not for a parked
 * client: session_unpark() does it. */
void session_reply_mode_advance(struct session *s);
/* Returns the numbers of clients with subscriptions and with watched keys, on all lcores. */
struct session_totals {
    uint32_t subscribers, watchers;
};
struct session_totals session_totals(const struct node *node);
struct session *session_by_id(struct worker *w, uint64_t id);
void session_each(struct worker *w, void (*each)(void *arg, struct session *s), void *arg);
uint32_t session_count(const struct worker *w);
/* Memory of one client as CLIENT LIST's tot-mem counts it. */
size_t session_mem_bytes(const struct session *s);
enum client_class session_class(const struct session *s);
/* What that says of its state: letters. */
#define SESSION_FLAGS_TEXT_SIZE 16
void session_flags_text(const struct session *s, char to[SESSION_FLAGS_TEXT_SIZE]);
/* One line of CLIENT LIST / INFO, without the newline, allocated. */
char *session_describe(const struct session *s);
/* The same for the log: hide-user-data-from-log redacts the names of the client and its user. */
char *session_describe_for_log(const struct session *s);

/* Everything a client can set goes back to what it was when it connected (RESET). */
void session_reset(struct session *s);

/* Invariants of all sessions of a worker, for tests and fuzzers: between bursts. */
void session_validate(const struct worker *w);

/* Its last command is in this bundle of the replication log. */
static inline void session_wrote(struct session *s, uint64_t seq)
{
    s->flags |= SESSION_WROTE;
    s->repl_seq = (uint32_t)seq;
}

/* ---- session_user.c ---- */
struct users;
struct users_row;
/* Who it is, until the next quiescent state: "default" until it says another name. NULL: he was
 * deleted, and the session ends. */
const struct users_row *session_user(const struct session *s);
/* His name, "default" for one who is gone. */
struct slice session_user_name(const struct session *s);
/* Makes row the client's user. users is the table that contains row, which may have been replaced
 * since. Returns false if the user has reached its connection limit; the caller then replies with
 * REPLY_USER_FULL (meter.h) and closes the client. pending_bytes is the length of the replies that
 * a time-sliced EXEC has built, but not queued yet. */
bool session_log_in(struct session *s, const struct users *users, const struct users_row *row,
                    size_t pending_bytes);
/* As a new client: the default user, who may have to say a password. */
void session_log_out(struct session *s);
/* Clients that have not said who they are may go on as the default user. */
bool session_default_is_open(void);
/* He has a password, or is off, and this client has not said who it is. */
static inline bool session_needs_auth(const struct session *s)
{
    return !(s->flags & SESSION_AUTHENTICATED) && !session_default_is_open();
}

/* ---- session_limits.c ---- */
/* What the parser must refuse. */
struct resp_limits session_parse_limits(const struct session *s);
/* "-ERR Protocol error: what", then closes; counted and logged. */
void session_protocol_error(struct session *s, const char *what);

/* ---- session_input.c: what lcore/'s batch uses ---- */
/* Before parsing: makes the unparsed bytes contiguous where a command is split. The bytes to parse,
 * or an empty slice. Stable until session_input_done(). */
struct slice session_input_begin(struct session *s);
/* After the last resp_parse() of these bytes, before those of another session are parsed. again:
 * what was parsed last is of no use, its bytes will come once more. */
void session_input_parsed(struct session *s, bool again);
/* The same later, when some of its parsed commands are put off. */
void session_input_put_off(struct session *s);
/* used bytes were parsed (and their commands executed); the rest is kept for the next piece. False:
 * the session is closing: its query buffer limit is exceeded, or the peer has sent everything. */
bool session_input_done(struct session *s, size_t used);
/* Arguments that outlive the execution of their command: queued, or run in pieces. Those of a long
 * command are not copied: they take the query buffer and the parser's table along. */
struct kept_args {
    struct slice *argv;
    uint8_t *bytes;    /* the query buffer; NULL: they lie behind argv */
    struct lent *lent; /* frees bytes, once values may stay in them */
    size_t size;       /* memory held */
};
/* A copy. False: out of memory. */
bool kept_args_copy(const struct slice *argv, uint32_t argc, struct kept_args *kept);
void kept_args_free(struct kept_args *kept);
/* The same for the command being executed: what is kept may be the query buffer, which the burst
 * goes on with, so it must not be freed before session_input_done() but by session_args_return().
 */
bool session_args_keep(struct session *s, const struct slice *argv, uint32_t argc,
                       struct kept_args *kept);
/* Frees it at any time. A buffer that the session still parses becomes the session's again. */
void session_args_return(struct session *s, struct kept_args *kept);
/* True when bytes that were not parsed yet are waiting. */
bool session_input_pending(const struct session *s);
