/* What a user may do: the rules of ACL SETUSER, as in Redis 7.0, compiled for a quick look.
 *
 * A set of rules is made by one thread (rules_edit(), rules_set()) and never changes once it has
 * been published (users.h): any thread may look at it then, without a lock. Pure, but for memory
 * and the table of commands, which is set at start.
 *
 * A user has passwords, of which only the SHA-256 is kept, and selectors. The first of them is made
 * of the rules outside of parentheses. A command may run if one selector allows all of it: the
 * command, its keys and its channels. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "passwords.h"
#include "pattern_shape.h"
#include "slice.h"

/* ---- the commands that rules speak of ---- */

#define RULES_COMMANDS_MAX 512

/* In the order of their ids; subcommands follow their container. */
struct rules_command {
    const char *name;    /* "get", "config|set" */
    uint32_t categories; /* enum acl_category */
    uint16_t parent;     /* the container's id; of others their own */
};
/* At start, before the first rules. The rows stay the caller's, at their place. */
void rules_commands_set(const struct rules_command *rows, unsigned count);
const char *rules_command_name(unsigned command);

/* ---- compiled rules ---- */

enum rules_access { RULES_READ = 1, RULES_WRITE = 2 };

struct rules_pattern {
    uint8_t perms; /* enum rules_access; of keys */
    bool has_shape;
    struct pattern_shape shape;
    struct slice text; /* a glob */
};

struct rules_patterns {
    struct rules_pattern *at;
    uint32_t count;
};

/* "+select|0": only with this first argument. */
struct rules_first_arg {
    uint16_t command;
    char *text;
};

struct rules_selector {
    uint64_t commands[RULES_COMMANDS_MAX / 64]; /* a bit for each that is allowed */
    bool later_commands; /* also those that a later version brings: begun by +@all */
    bool all_keys, all_channels;
    struct rules_patterns keys, channels; /* empty when all are allowed */
    struct rules_first_arg *first_args;
    uint32_t first_arg_count;
};

/* The first selector once more, as far as a few steps decide on one key. Empty for who may do
 * everything: that is to be found out once, not decided for each command. */
struct rules_fast {
    uint64_t commands[RULES_COMMANDS_MAX / 64];
    bool all_keys;
    struct rules_patterns keys; /* the selector's own */
};

struct rules {
    struct rules_fast fast;
    bool enabled;
    bool any_password; /* nopass */
    /* Said by sanitize-payload and skip-sanitize-payload; kept, for payloads are always checked. */
    bool sanitizes, skips_sanitizing;
    bool open_channels; /* acl-pubsub-default allchannels: for selectors that are made */
    bool everything;    /* some selector has no limits: nothing needs to be looked at */
    struct password_hash *passwords;
    uint32_t password_count;
    struct rules_selector *selectors; /* [0] is there always */
    uint32_t selector_count;
    char *text; /* as ACL LIST has them behind the name; rules_set() on a new user gives the same */
};

/* ---- making them ---- */

/* A copy to change; from NULL: those of a new user, who may do nothing. open_channels: what
 * acl-pubsub-default says. */
struct rules *rules_edit(const struct rules *from, bool open_channels);
void rules_free(struct rules *rules);

enum rules_error {
    RULES_OK,
    RULES_SYNTAX,
    RULES_UNKNOWN,   /* command or category */
    RULES_KEYS_OPEN, /* a pattern after ~* */
    RULES_CHANNELS_OPEN,
    RULES_NO_PASSWORD, /* to be removed */
    RULES_BAD_HASH,
    RULES_SUB_ARGUMENT, /* a first argument of a subcommand */
    RULES_UNMATCHED,    /* "(" */
};
/* In Redis' words. */
const char *rules_error_text(enum rules_error fault);

/* Applies words one after the other, as ACL SETUSER gets them; what is in parentheses may be spread
 * over several. With a fault, rules are half changed, to be freed, and place says which words it is
 * about (count 0: those from there on, which never close their parenthesis). */
struct rules_place {
    uint32_t at, count;
};
enum rules_error rules_set(struct rules *rules, const struct slice *words, uint32_t count,
                           struct rules_place *place);
/* One that holds a password, or its hash: not to be shown. */
bool rules_word_is_secret(struct slice word);
/* Blanks and zero bytes, which neither names of users nor patterns may have. */
bool rules_has_space(struct slice text);

/* ---- printing them: allocated, the caller frees it ---- */

/* As ACL GETUSER: "-@all +get", "~a* %R~b*", "&news". */
char *rules_print_commands(const struct rules_selector *selector);
char *rules_print_keys(const struct rules_selector *selector);
char *rules_print_channels(const struct rules_selector *selector);

/* ---- asking them ---- */

/* False: nothing is known yet. rights as selector_allows_key(). */
static inline bool rules_fast_allow(const struct rules_fast *quick, unsigned command,
                                    struct slice key, unsigned perms)
{
    if (!(quick->commands[command / 64] >> (command % 64) & 1))
        return false;
    struct text_ends ends = text_ends_of(key);
    const struct rules_pattern *pattern = quick->keys.at, *end = pattern + quick->keys.count;
    for (; pattern != end; pattern++) {
        if (pattern_shape_matches(&pattern->shape, key, ends) && (pattern->perms & perms) == perms)
            return true;
    }
    return quick->all_keys;
}

static inline bool selector_has_command(const struct rules_selector *selector, unsigned command)
{
    return selector->commands[command / 64] >> (command % 64) & 1;
}
/* With its first argument, where only some of them are allowed; data NULL: it has none. */
bool selector_allows_command(const struct rules_selector *selector, unsigned command,
                             struct slice first_arg);
/* How patterns are matched. The results are the same; "fast-paths no" selects the glob matcher. */
enum rules_match { RULES_MATCH_COMPILED, RULES_MATCH_GLOB };
/* rights: all of them are needed; 0: any pattern will do. */
bool selector_allows_key(const struct rules_selector *selector, struct slice key, unsigned perms,
                         enum rules_match match);
/* is_pattern: of PSUBSCRIBE, which must be allowed by the letter. */
bool selector_allows_channel(const struct rules_selector *selector, struct slice channel,
                             bool is_pattern, enum rules_match match);
/* Some selector does. */
bool rules_allow_channel(const struct rules *rules, struct slice channel, bool is_pattern);
/* Any key may be read, as SORT's BY and GET need it. */
bool selector_reads_all_keys(const struct rules_selector *selector);
