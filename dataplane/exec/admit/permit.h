/* ACL checks: whether a client's user may run a command (common/users/rules.h). Used by admission,
 * EXEC, scripts and blocked clients.
 *
 * Owner: the lcore of the session. No lock is needed, because the rules are published by RCU. A
 * client with an unrestricted user is checked once per version of the user table; after that, a
 * check is one comparison. */
#pragma once
#include "check.h"
#include "command.h"
#include "session.h"
#include "users.h"

/* If several selectors deny a command for different reasons, the highest value is reported. */
enum permit {
    PERMIT_GIVEN,
    PERMIT_NO_DATABASE,
    PERMIT_NO_COMMAND,
    PERMIT_NO_KEY,
    PERMIT_NO_CHANNEL,
};

struct permit_request {
    const struct command *command;
    const struct slice *argv;
    uint32_t argc;
    uint16_t database;   /* that is selected when the command runs */
    const struct ks *ks; /* for the number of databases */
};

/* Checks a command against rules, without a session. *at is set to the index of the denied
 * argument, or to 0 if the denial concerns no argument. */
enum permit rules_permit(const struct rules *rules, const struct permit_request *request,
                         uint32_t *at);
/* The same for a call. A command that is being queued is checked in the database that the
 * transaction will have selected. */
enum permit rules_permit_call(const struct rules *rules, const struct call *c, uint32_t *at);

/* The slow path of call_permit(). Outside a transaction, the keys of a command with many arguments
 * are not checked until the function is called again from the time-sliced execution (work.c). */
enum permit permit_check_slow(struct call *c, uint32_t *at);

/* Returns true if the session's user is known to have all permissions in the current user table. */
static inline bool session_is_unrestricted(const struct session *s)
{
    return s->users_version == atomic_load_explicit(&users_version, memory_order_acquire);
}

static inline unsigned permit_key_access(uint32_t key_flags)
{
    unsigned perms = key_flags & KEY_ACCESS ? RULES_READ : 0;
    return key_flags & (KEY_INSERT | KEY_DELETE | KEY_UPDATE) ? perms | RULES_WRITE : perms;
}

/* The fast path for restricted users: returns true if the first selector allows this command, whose
 * only key is that of its first key specification. False is not a denial; the full check must
 * follow. */
static inline bool permit_key_fast(const struct rules_fast *rules, const struct command *cmd,
                                   struct slice key)
{
    uint32_t key_flags = cmd->keys[0].flags;
    /* A command with variable flags (SET with GET) needs at most both permissions. */
    unsigned perms =
        key_flags & KEY_VARIABLE ? RULES_READ | RULES_WRITE : permit_key_access(key_flags);
    return rules_fast_allow(rules, cmd->id, key, perms);
}

static inline bool permit_check_fast(const struct call *c)
{
    const struct command *cmd = c->command;
    const struct session *s = c->session;
    if (!(cmd->flags & CMD_ONE_KEY) || !c->worker->config->fast_paths ||
        !(s->flags & SESSION_AUTHENTICATED))
        return false;
    const struct users_row *row = users_row_of(users_get(), s->user, s->users_version);
    return row && permit_key_fast(&row->rules->fast, cmd, c->argv[cmd->keys[0].begin]);
}

static inline enum permit call_permit(struct call *c, uint32_t *at)
{
    return likely_true(session_is_unrestricted(c->session)) || permit_check_fast(c)
               ? PERMIT_GIVEN
               : permit_check_slow(c, at);
}

/* Formats "User NAME", as errors name a user. A long name is truncated. */
#define PERMIT_USER_SIZE 264
void permit_user_text(struct slice name, char text[PERMIT_USER_SIZE]);
/* Formats the NOPERM error for a denied call, with the wording of Redis. */
#define PERMIT_TEXT_SIZE (PERMIT_USER_SIZE + 128)
const char *permit_text(enum permit permit, const struct call *c, char text[PERMIT_TEXT_SIZE]);
/* Returns the error for a denied call of a script. It is valid until the thread calls again. */
const char *permit_script_text(enum permit permit, const struct call *c);

/* For SORT with BY or GET: returns true if one selector allows the command and reading all keys. */
bool call_may_read_all(const struct call *c);
