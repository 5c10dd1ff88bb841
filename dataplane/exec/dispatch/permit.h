/* Whether a client's user may run a command (common/users/rules.h), for admission, EXEC, scripts
 * and those who wait.
 *
 * Owner: the lcore of the session. Without a lock: the rules are a published object. A client whose
 * user may do everything is looked at once for each version of the table; then it costs a
 * comparison. */
#pragma once
#include "check.h"
#include "command.h"
#include "session.h"
#include "users.h"

/* In the order in which they are told, when several selectors refuse for different reasons. */
enum permit {
    PERMIT_GIVEN,
    PERMIT_NO_COMMAND,
    PERMIT_NO_KEY,
    PERMIT_NO_CHANNEL,
};

/* By the rules alone; *at: the argument that is refused. */
enum permit rules_permit(const struct rules *rules, const struct command *cmd,
                         const struct slice *argv, uint32_t argc, uint32_t *at);

/* The slow half. Of a command with many arguments, which is about to run in pieces, it looks at the
 * keys when it is called again there (work.c, EXEC). */
enum permit permit_check_slow(struct call *c, uint32_t *at);

/* Nothing needs to be asked: its user may do everything. */
static inline bool session_is_unrestricted(const struct session *s)
{
    return s->users_version == atomic_load_explicit(&users_version, memory_order_acquire);
}

static inline unsigned permit_key_access(uint32_t key_flags)
{
    unsigned perms = key_flags & KEY_ACCESS ? RULES_READ : 0;
    return key_flags & (KEY_INSERT | KEY_DELETE | KEY_UPDATE) ? perms | RULES_WRITE : perms;
}

/* What limited users mostly do: a command on one key (CMD_ONE_KEY), which their first rules allow.
 * False: nothing is known yet. */
static inline bool permit_key_fast(const struct session *s, const struct command *cmd,
                                   struct slice key)
{
    const struct users_row *row = users_row_of(users_get(), s->user, s->users_version);
    uint32_t key_flags = cmd->keys[0].flags;
    if (!row || !(s->flags & SESSION_AUTHENTICATED))
        return false;
    /* What varies (SET with GET) needs both rights at most. */
    unsigned perms =
        key_flags & KEY_VARIABLE ? RULES_READ | RULES_WRITE : permit_key_access(key_flags);
    return rules_fast_allow(&row->rules->fast, cmd->id, key, perms);
}

static inline bool permit_check_fast(const struct call *c)
{
    const struct command *cmd = c->command;
    return cmd->flags & CMD_ONE_KEY && c->worker->config->fast_paths &&
           permit_key_fast(c->session, cmd, c->argv[cmd->keys[0].begin]);
}

static inline enum permit call_permit(struct call *c, uint32_t *at)
{
    return likely_true(session_is_unrestricted(c->session)) || permit_check_fast(c)
               ? PERMIT_GIVEN
               : permit_check_slow(c, at);
}

/* The error for its client, in Redis' words. */
#define PERMIT_TEXT_SIZE 192
const char *permit_text(enum permit permit, const struct command *cmd, char text[PERMIT_TEXT_SIZE]);

/* SORT with BY and GET: it may run, and read whatever key. */
bool call_may_read_all(const struct call *c);
