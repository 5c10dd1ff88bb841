/* One declarative table of commands: COMMAND, dispatch, key extraction, help and docs are generated
 * from it. Rows stand in one *.def file per family, handlers in the file of the same name.
 *
 *   COMMAND(.name = "get", .handler = cmd_get, .arity = 2,
 *           .flags = CMD_READONLY | CMD_FAST | CMD_LOCK_NONE, .acl = ACL_READ | ACL_STRING |
 * ACL_FAST, .keys = {{.flags = KEY_RO | KEY_ACCESS, .begin = 1}}, .group = "string", .since =
 * "1.0.0", .complexity = "O(1)", .summary = "Get the value of a key", .args = ARGS(ARG("key",
 * "key", .key_spec = 1)))
 *
 * and where needed .subcommands = SUBCOMMANDS(SUB(.name = "list", …) SUB(…)) (no commas between),
 * .tips = TIPS("nondeterministic_output"), ARG("x", "block", .children = ARGS(…)). A key range with
 * step 0 means step 1. families.h, generated, declares every handler, .find_keys and
 * .any_key that a row names: <family>.c includes it. */
#pragma once
#include <stdint.h>
#include "categories.h"
#include "keyspace.h"
#include "reply.h"
#include "slice.h"
#include "worker.h"

struct block_wait;
struct claim;
struct session;
struct command;
struct work;

/* The result of one attempt to run a call. */
enum call_verdict {
    CALL_DONE,
    /* It has had no effect. Its client is parked (park.h), and the handler is called again: */
    CALL_NEEDS_CLAIM, /* under a claim (work.h), because it is long or has met another claim */
    CALL_NEEDS_WHOLE, /* under a claim on the whole keyspace */
    CALL_WAITS,       /* when one of its keys is ready (blocking.h) */
    /* It has begun and has parked its client. The code that finishes it also accounts for it. */
    CALL_PARKED,
    /* For the code that holds the call's locks, which turns them into one of the above. */
    CALL_FINDS,     /* run it again immediately, with the slots that it has found locked */
    CALL_CONTINUES, /* it has begun on its own fiber and is long: work_take_over() */
};

/* Slots of all keys that a command needs, some of which it has found in a value (CALL_FINDS): for
 * its second run, which sees whether it still holds what it needs. One per lcore. */
struct slots_found {
    unsigned count;
    uint16_t slots[KS_LOCK_MANY_MAX];
};

/* One of several commands that count as one cannot wait, and its reply is a part. */
enum call_nested { NESTED_NOT, NESTED_IN_EXEC, NESTED_IN_SCRIPT };

/* Of a client with CLIENT TRACKING: call_tracking.h. */
enum call_tracks {
    CALL_REMEMBERS = 1, /* keys that it reads */
    CALL_SPARES = 2,    /* its client hears nothing of what it changes */
};

/* One command being executed. Everything in it is borrowed for the time of the call. */
struct call {
    struct worker *worker;
    struct session *session;
    struct ks *ks;
    struct reply *reply;
    const struct command *command; /* the subcommand where there is one */
    const struct slice *argv;
    uint32_t argc;
    uint16_t database; /* of its keys */
    bool asking;       /* ASKING came before it; remembered, since the command may have to wait */
    uint8_t tracks;    /* enum call_tracks; the same */
    const struct key *first_key; /* hashed already, and all keys are in its slot; or NULL */
    struct key *keys;            /* hashed keys in order of appearance */
    uint32_t key_count;
    /* How it runs, for exec/ alone: handlers say and ask by handler.h. */
    bool held;           /* its keys are: by EXEC's locks, or a claim */
    uint8_t nested;      /* enum call_nested */
    bool found;          /* the second run of one that has said CALL_FINDS */
    bool paced;          /* runs in pieces: call_pace() may let others run */
    uint8_t verdict;     /* enum call_verdict */
    bool waits_for_slot; /* has met a claim in other_slot, on a key that is not in keys */
    uint16_t other_slot;
    struct work *work; /* under a claim: nothing to lock around the handler */
    /* Of a command that has waited and is called again (blocking.h): session may be NULL. */
    const struct key *ready;
    struct block_wait *wait;
    uint64_t repl_seq; /* without a session: the bundle of its last log record; 0: none */
};

typedef void (*command_fn)(struct call *c);

enum command_flags {
    /* Redis' flags, as COMMAND INFO shows them. */
    CMD_WRITE = 1 << 0,
    CMD_READONLY = 1 << 1,
    CMD_DENYOOM = 1 << 2,
    CMD_ADMIN = 1 << 3,
    CMD_PUBSUB = 1 << 4,
    CMD_NOSCRIPT = 1 << 5,
    CMD_BLOCKING = 1 << 6,
    CMD_LOADING = 1 << 7,
    CMD_STALE = 1 << 8,
    CMD_SKIP_MONITOR = 1 << 9,
    CMD_SKIP_SLOWLOG = 1 << 10,
    CMD_ASKING = 1 << 11,
    CMD_FAST = 1 << 12,
    CMD_NO_AUTH = 1 << 13,
    CMD_MAY_REPLICATE = 1 << 14,
    CMD_NO_MANDATORY_KEYS = 1 << 15,
    CMD_PROTECTED = 1 << 16,
    CMD_NO_ASYNC_LOADING = 1 << 17,
    CMD_NO_MULTI = 1 << 18,
    CMD_MOVABLE_KEYS = 1 << 19,
    CMD_ALLOW_BUSY = 1 << 20,
    /* How dispatch locks around the handler (outside EXEC, which holds everything already). Exactly
     * one of these for commands with keys. */
    CMD_LOCK_NONE = 1 << 24, /* lock-free reader: ks_get(), call_get_all() */
    CMD_LOCK_KEYS =
        1 << 25, /* all slots of its keys, by dispatch: one ks_lock() or ks_lock_many() */
    CMD_LOCK_SELF = 1 << 26, /* the handler calls call_enter(), after preparing (hot writes) */
    CMD_LOCK_ALL = 1 << 27,  /* the whole keyspace */
    /* Answered by the control thread: the connection is parked until the reply comes by mail. EXEC
     * and scripts wait for each of them on their fiber, unless the row has NESTING_REFUSED. */
    CMD_PARKS = 1 << 28,
    /* For dispatch alone. */
    CMD_ONE_KEY = 1 << 29,    /* set at start: exactly one key, at a fixed index */
    CMD_EXEC = 1 << 30,       /* EXEC */
    CMD_NOT_QUEUED = 1 << 21, /* runs inside MULTI at once: MULTI, WATCH */
    CMD_ENDS_MULTI = 1 << 22, /* and so do DISCARD, QUIT and RESET, even when memory is short */
    CMD_SUBSCRIBER = 1 << 23, /* allowed to RESP2 clients that have subscriptions */
    /* Beside CMD_LOADING: only here, so COMMAND INFO, which has Redis' flags, does not tell. */
    CMD_LOADING_UNSAID = 1u << 31,
};

enum key_spec_flags {
    KEY_RO = 1 << 0,
    KEY_RW = 1 << 1,
    KEY_OW = 1 << 2,
    KEY_RM = 1 << 3,
    KEY_ACCESS = 1 << 4,
    KEY_UPDATE = 1 << 5,
    KEY_INSERT = 1 << 6,
    KEY_DELETE = 1 << 7,
    KEY_NOT_KEY = 1 << 8,
    KEY_INCOMPLETE = 1 << 9,
    KEY_VARIABLE = 1 << 10,
};

/* Where keys stand: begin_search by index or keyword, find_keys by range or key count (as Redis 7's
 * key specifications). An unused spec has begin 0. */
struct key_spec {
    uint16_t flags;
    /* Index of the first key (or of the first argument to look for keyword at), or UNKNOWN: only
     * find_keys can tell, or nobody. */
    int16_t begin;
#define KEY_BEGIN_UNKNOWN INT16_MIN
    const char *keyword;       /* NULL: by index */
    int16_t last, step, limit; /* range: last relative to the first (negative: from the end) */
    int16_t keynum_index, keynum_first, keynum_step; /* used instead when keynum_step > 0 */
    const char *notes;
};
#define KEY_SPECS_MAX 3

/* What COMMAND DOCS says of an argument; arguments end with .name NULL. */
struct command_arg {
    const char *name;
    const char *type; /* "key", "string", "integer", "double", "pattern", "unix-time", "pure-token",
                         "oneof", "block" */
    const char *token, *since;
    uint8_t flags;    /* enum command_arg_flags */
    uint8_t key_spec; /* 1 + index of the key spec, 0: none */
    const struct command_arg *children;
};
enum command_arg_flags { ARG_OPTIONAL = 1, ARG_MULTIPLE = 2, ARG_MULTIPLE_TOKEN = 4 };

/* What a command in pieces works under, when its keys are not those of its arguments (EXEC). */
struct command_claims {
    /* Of all that it looks at or changes; *whole: the whole keyspace. NULL: out of memory. */
    struct claim *(*make)(struct call *c, bool *whole);
    /* claim_note_slot() for every key. False: out of memory. */
    bool (*note_slots)(struct call *c, struct claim *claim);
};

/* Commands that are let in, or refused, by rules of their own. */
enum command_role {
    ROLE_NONE,
    ROLE_GET,
    ROLE_SET,
    ROLE_PING,
    ROLE_REPLICAOF,
    ROLE_ASKING,
    ROLE_SELECT,
    ROLE_PUBLISH,
    ROLE_EVALSHA,
    ROLE_FCALL,
    ROLE_CLIENT_REPLY,
};

/* What the pipeline may assume about a command (pipeline.h). command_table_set() derives these from
 * the row, and the prefetch keeps those that hold for a request. */
enum command_traits {
    /* A *simple* command has exactly one key, and affects nothing else that admission checks. */
    TRAIT_READS_KEY = 1 << 0,
    TRAIT_WRITES_KEY = 1 << 1,
    TRAITS_SIMPLE = TRAIT_READS_KEY | TRAIT_WRITES_KEY,
    TRAIT_SHORT = 1 << 2, /* it may join a timing group, if its request is small */
    /* string_rows.h has a specialised handler. */
    TRAIT_GET = 1 << 3,
    TRAIT_SET = 1 << 4,
    TRAITS_ALL = (1 << 5) - 1,
};

/* Which arguments are channels that a user must be allowed. */
enum command_channels {
    CHANNELS_NONE,
    CHANNELS_FIRST,    /* the first one: something is published there */
    CHANNELS_ALL,      /* all: they are subscribed to */
    CHANNELS_PATTERNS, /* all, and they are patterns */
};

/* Which databases a user must be allowed. */
enum command_databases {
    DATABASES_DEFAULT,   /* the selected one, if it has keys or is in @keyspace, @read or @write */
    DATABASES_SELECTED,  /* the selected one */
    DATABASES_ARGUMENTS, /* those that its arguments name, but not the selected one */
    DATABASES_SECOND,    /* the selected one, and the second argument */
    DATABASES_OPTION,    /* the selected one, and the value of each DB option after two keys */
    DATABASES_ALL,
};

/* When a script may roll back a command's changes to a large aggregate from an undo log
 * (types/undo_log.h). The command may delete, replace or rename the value, and change it through
 * the functions that record steps. */
enum command_undo_log {
    UNDO_LOG_ALWAYS,
    UNDO_LOG_NEVER,        /* always correct */
    UNDO_LOG_UP_TO_HALF,   /* a count of most elements rebuilds the value from the others */
    UNDO_LOG_WITHOUT_IDMP, /* unless an option changes a stream's idempotent IDs */
};

/* What a command's reply may show, and therefore waits for in the reply gate (gate.h). */
enum command_reveals {
    REVEALS_DEFAULT,   /* its keys, or any change if it has none */
    REVEALS_NOTHING,   /* exempt: it is answered while the disk or a replica stalls */
    REVEALS_FUNCTIONS, /* the function libraries */
    REVEALS_SCRIPTS,   /* the script cache, which only synchronous replication logs */
};

/* How a command runs inside a transaction or a script. CMD_NO_MULTI and CMD_NOSCRIPT also apply;
 * COMMAND INFO shows those, so they must equal Redis's flags. */
enum command_nesting {
    NESTING_ALLOWED,
    NESTING_REFUSED, /* it takes a claim of its own, which would wait for the enclosing one */
    NESTING_BATCHED, /* EXEC sends consecutive ones to the control thread together (admin_ask.h) */
};

struct command_stats;

struct command {
    const char *name;
    command_fn handler; /* NULL for containers without one of their own */
    int16_t arity;      /* as Redis counts: the name included, negative: at least */
    uint16_t id;        /* set at start: index of its statistics */
    uint32_t flags;
    uint32_t acl;
    uint8_t role;      /* enum command_role */
    uint8_t channels;  /* enum command_channels */
    uint8_t databases; /* enum command_databases */
    uint8_t undo_log;  /* enum command_undo_log */
    uint8_t reveals;   /* enum command_reveals */
    uint8_t nesting;   /* enum command_nesting */
    uint8_t traits;    /* set at start: enum command_traits */
    struct key_spec keys[KEY_SPECS_MAX];
    /* As command_keys(), where the specifications cannot describe it; NULL: they can. All keys are
     * then written. */
    int (*find_keys)(const struct slice *argv, uint32_t argc, uint32_t *out, uint32_t max);
    /* Whether it looks at keys that are not among its arguments, for which it needs a claim of the
     * whole keyspace; NULL: never. */
    bool (*any_key)(const struct slice *argv, uint32_t argc);
    /* Of one that reaches into another database (MOVE): moves its keys there, behind
     * command_keys_find(). Room for one more key is there. NULL: none does. */
    void (*other_database)(struct call *c);
    const struct command_claims *claims; /* NULL: it claims the keys that its arguments name */
    /* Of one with CMD_LOCK_ALL: its keys are enough this time, and it is short. NULL: never. */
    bool (*keys_suffice)(struct call *c);
    /* What counts instead of flags when it is admitted: scripts say what they do. NULL: flags. */
    uint32_t (*flags_now)(const struct call *c);
    /* From so many arguments on it may read all bytes of a string; 0: never, or see ACL_BITMAP. */
    uint8_t looks_through;
    const char *group, *since, *complexity, *summary;
    const char *const *tips; /* NULL-terminated */
    const struct command_arg *args;
    const struct command *subcommands; /* ends with .name NULL */
    const char *full_name;             /* set at start: "get", "client|list" */
};

static inline uint32_t call_flags(const struct call *c)
{
    const struct command *command = c->command;
    return likely_true(!command->flags_now) ? command->flags : command->flags_now(c);
}

/* ---- lookup.c ---- */
/* Numbers the commands and builds the lookup. They stay the caller's, at their place. */
void command_table_set(struct command *commands, unsigned count);
/* Case-insensitive; NULL: unknown. Safe on every lcore after command_table_set(). */
const struct command *command_lookup(struct slice name);
const struct command *command_sub_lookup(const struct command *parent, struct slice name);
/* rename-command, between command_table_set() and the lcores' start: command_lookup() knows from no
 * longer. to may be empty. NULL: done; else why not, in Redis' words. */
#define COMMAND_RENAMES_MAX 256
#define COMMAND_NAME_MAX 128
const char *command_rename(struct slice from, struct slice to);
/* What command_lookup() does not find: by its new name, or (original) the one that our primary and
 * the append-only file use. *name becomes the original one, for whoever the command is told to. */
const struct command *command_lookup_renamed(struct slice *name, bool original);
/* By the name that clients call it by; NULL: none does. */
const struct command *command_lookup_called(struct slice name);
/* A top-level one that no client can call: it was renamed to "". */
bool command_is_hidden(const struct command *cmd);
/* All top-level commands, in the order of the table; how many. */
const struct command *command_at(unsigned index);
unsigned command_count(void);
/* Ids in use, subcommands included: how many statistics there are. After command_table_set(). */
unsigned command_id_count(void);
/* Ids follow the table, with each command before its subcommands. Returns NULL for a subcommand
 * that exists only in ACL rules. */
const struct command *command_by_id(unsigned id);

/* ---- keys.c ---- */
#define COMMAND_KEYS_INLINE 16
/* Indexes into argv of the command's keys; how many, -1: the arguments are malformed ("numkeys" out
 * of range). Writes at most max; call again with more room when the result is larger. */
int command_keys(const struct command *cmd, const struct slice *argv, uint32_t argc, uint32_t *out,
                 uint32_t max);
/* For the first count of them, in the same order: whether the command may change the key. */
void command_keys_written(const struct command *cmd, const struct slice *argv, uint32_t argc,
                          bool *written, uint32_t count);
/* What the command does to keys that command_keys() has found: enum key_spec_flags of each. */
void command_keys_flags(const struct command *cmd, const struct slice *argv, uint32_t argc,
                        const uint32_t *at, uint32_t count, uint16_t *flags);

/* ---- calls ---- */
/* The key of that name that the call means. */
static inline struct key call_key(const struct call *c, struct slice name)
{
    return key_in(c->ks->databases[c->database], name);
}
/* One of several commands that count as one, while all that they need is held by outer. */
static inline struct call call_within(const struct call *outer, const struct command *command,
                                      const struct slice *argv, uint32_t argc, uint16_t database)
{
    return (struct call){.worker = outer->worker,
                         .session = outer->session,
                         .ks = outer->ks,
                         .reply = outer->reply,
                         .command = command,
                         .argv = argv,
                         .argc = argc,
                         .database = database,
                         .asking = outer->asking,
                         .tracks = outer->tracks,
                         .held = true,
                         .nested = NESTED_IN_EXEC,
                         .paced = outer->paced,
                         .work = outer->work};
}

static inline bool command_arity_fits(const struct command *cmd, uint32_t argc)
{
    return cmd->arity >= 0 ? argc == (uint32_t)cmd->arity : argc >= (uint32_t)-cmd->arity;
}

/* ---- command_errors.c ---- */
/* Formats the error for an unknown command, or for an unknown subcommand of c->command. */
#define COMMAND_UNKNOWN_SIZE 384
void command_unknown_text(const struct call *c, char text[COMMAND_UNKNOWN_SIZE]);
/* "ERR wrong number of arguments for 'get' command", "ERR unknown subcommand …" and the like. */
void command_reply_arity(struct call *c);
void command_reply_unknown_sub(struct call *c);
/* Replies to X HELP from the table's subcommands. */
void command_reply_help(struct call *c, const char *const *lines);
