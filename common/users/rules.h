/* A user's permissions: the rules of ACL SETUSER, as in Redis 7.4, compiled for fast checks.
 *
 * One thread builds a rule set (rules_edit(), rules_set()). Once published (users.h) it is
 * immutable, and any thread may read it without a lock. Pure, except for memory allocation and the
 * command table, which is set at startup.
 *
 * A user has passwords, stored as SHA-256 hashes, and selectors. The first (root) selector consists
 * of the rules outside parentheses. A command may run if a single selector allows the command, all
 * of its keys, channels and databases. The database rules are those of Valkey 9.1. */
#pragma once
#include <stdint.h>
#include "passwords.h"
#include "pattern_shape.h"
#include "quota.h"
#include "slice.h"

/* ---- the command table ---- */

#define RULES_COMMANDS_MAX 576

/* Indexed by command id; subcommands directly follow their container. */
struct rules_command {
    const char *name;    /* "get", "config|set" */
    uint32_t categories; /* enum acl_category */
    uint16_t parent;     /* the container's id for a subcommand, otherwise the command's own id */
};
/* Sets the command table. Call at startup, before any rules are created. rows is not copied, and
 * must remain valid. */
void rules_commands_set(const struct rules_command *rows, unsigned count);
const char *rules_command_name(unsigned command);
uint32_t rules_command_categories(unsigned command);

/* ---- compiled rules ---- */

enum rules_access { RULES_READ = 1, RULES_WRITE = 2 };

struct rules_pattern {
    uint8_t perms; /* enum rules_access; key patterns only */
    bool has_shape;
    struct pattern_shape shape;
    struct slice text; /* a glob */
};

struct rules_patterns {
    struct rules_pattern *at;
    uint32_t count;
};

/* "+select|0": allows a command only with this first argument. */
struct rules_first_arg {
    uint16_t command;
    char *text;
};

struct rules_databases {
    bool restricted; /* false: all databases are allowed, and the list is empty */
    uint32_t count;
    uint32_t *at; /* ascending, without duplicates; may name databases that do not exist */
};

struct rules_selector {
    uint64_t commands[RULES_COMMANDS_MAX / 64]; /* bitmap of allowed commands */
    bool later_commands; /* also allows commands added by future versions; set by +@all */
    bool all_keys, all_channels;
    struct rules_patterns keys, channels; /* empty when all are allowed */
    struct rules_databases databases;
    struct rules_first_arg *first_args;
    uint32_t first_arg_count;
    /* The command rules since the last +@all or -@all, each after a space and in lower case. NULL
     * if there is none. */
    char *given;
};

/* A copy of the root selector's data for the single-key fast path. It is empty for an unrestricted
 * user, so that the slow path detects that case once instead of checking each command. It is also
 * empty if the selector restricts databases, so that other users do not pay for that check. */
struct rules_fast {
    uint64_t commands[RULES_COMMANDS_MAX / 64];
    bool all_keys;
    struct rules_patterns keys; /* shared with the selector */
};

struct rules {
    struct rules_fast fast;
    bool enabled;
    bool any_password; /* nopass */
    /* Set by skip-sanitize-payload. Stored only for printing, because payloads are always
     * validated. */
    bool skips_sanitizing;
    bool open_channels; /* acl-pubsub-default allchannels; applies to new selectors */
    bool everything;    /* a selector is unrestricted, so no checks are needed */
    struct password_hash *passwords;
    uint32_t password_count;
    struct rules_selector *selectors; /* [0], the root selector, always exists */
    uint32_t selector_count;
    /* As in ACL LIST after the name; applied to a new user, it gives the same permissions. */
    char *text;
    struct quota_limits limits;
    struct quota *quota; /* a reference, set by users_set(); NULL if there are no limits */
    /* Set by users_set(). It changes whenever the user's key patterns or databases do. */
    uint32_t keys_version;
};

/* ---- building ---- */

/* Returns a mutable copy of from or, if from is NULL, the rules of a new user without permissions.
 * open_channels is true for acl-pubsub-default allchannels. */
struct rules *rules_edit(const struct rules *from, bool open_channels);
void rules_free(struct rules *rules);

enum rules_error {
    RULES_OK,
    RULES_SYNTAX,
    RULES_UNKNOWN,   /* command or category */
    RULES_KEYS_OPEN, /* a pattern after ~* */
    RULES_CHANNELS_OPEN,
    RULES_NO_PASSWORD, /* the password to remove does not exist */
    RULES_BAD_HASH,
    RULES_SUB_ARGUMENT, /* a first argument of a subcommand */
    RULES_UNMATCHED,    /* "(" */
    RULES_DATABASE_RANGE,
    RULES_BAD_LIMIT,
};
/* Returns Redis's error text. */
const char *rules_error_text(enum rules_error fault);

/* rules_set() applies ACL SETUSER arguments in order; a selector in parentheses may span several
 * words. On error the rules are partially modified and must be freed, and place identifies the
 * offending words. A count of 0 means that the parenthesis opened in word at is never closed. */
struct rules_place {
    uint32_t at, count;
};
enum rules_error rules_set(struct rules *rules, const struct slice *words, uint32_t count,
                           struct rules_place *place);
/* Returns true if word contains a password or a password hash, which must not be displayed. */
bool rules_word_is_secret(struct slice word);
/* Returns true if text contains whitespace or NUL, which usernames and patterns must not. */
bool rules_has_space(struct slice text);

/* ---- printing; the caller frees the result ---- */

/* Formatted as in ACL GETUSER: "-@all +get", "~a* %R~b*", "&news". */
char *rules_print_commands(const struct rules_selector *selector);
char *rules_print_keys(const struct rules_selector *selector);
char *rules_print_channels(const struct rules_selector *selector);
/* "alldbs", "db=0,2", or "" if no database is allowed. */
char *rules_print_databases(const struct rules_selector *selector);
/* The rules that set the limits, or "" if there are none. */
char *rules_print_limits(const struct rules *rules);

/* ---- permission checks ---- */

/* Returns true if the root selector allows command on key. False is inconclusive: the caller must
 * run the full check. perms is as for selector_allows_key(). */
static inline bool rules_fast_allow(const struct rules_fast *fast, unsigned command,
                                    struct slice key, unsigned perms)
{
    if (!(fast->commands[command / 64] >> (command % 64) & 1))
        return false;
    struct text_ends ends = text_ends_of(key);
    const struct rules_pattern *pattern = fast->keys.at, *end = pattern + fast->keys.count;
    for (; pattern != end; pattern++) {
        if (pattern_shape_matches(&pattern->shape, key, ends) && (pattern->perms & perms) == perms)
            return true;
    }
    return fast->all_keys;
}

static inline bool selector_has_command(const struct rules_selector *selector, unsigned command)
{
    return selector->commands[command / 64] >> (command % 64) & 1;
}
/* Also applies first-argument rules. first_arg.data is NULL if the command has no argument. */
bool selector_allows_command(const struct rules_selector *selector, unsigned command,
                             struct slice first_arg);
/* How patterns are matched. The results are the same; "fast-paths no" selects the glob matcher. */
enum rules_match { RULES_MATCH_COMPILED, RULES_MATCH_GLOB };
/* Returns true if a pattern matches key and grants all of perms. If perms is 0, any match
 * suffices. */
bool selector_allows_key(const struct rules_selector *selector, struct slice key, unsigned perms,
                         enum rules_match match);
/* is_pattern: channel is a PSUBSCRIBE pattern, which must equal an allowed pattern literally. */
bool selector_allows_channel(const struct rules_selector *selector, struct slice channel,
                             bool is_pattern, enum rules_match match);
bool selector_allows_database(const struct rules_selector *selector, uint32_t database);
/* Returns true if the databases 0 to count - 1 are all allowed. count is at least 1. */
bool selector_allows_all_databases(const struct rules_selector *selector, uint32_t count);
/* Returns true if any selector allows the channel. */
bool rules_allow_channel(const struct rules *rules, struct slice channel, bool is_pattern);
/* Returns true if a single selector allows the database and reading the key. */
bool rules_allow_reading(const struct rules *rules, uint32_t database, struct slice key,
                         enum rules_match match);
/* Returns true if the selectors of both have the same key patterns and databases, in order. */
bool rules_have_same_keys(const struct rules *a, const struct rules *b);
/* Returns true if every key may be read, as the BY and GET options of SORT require. */
bool selector_reads_all_keys(const struct rules_selector *selector);
