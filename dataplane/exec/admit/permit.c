#include "permit.h"
#include <stdio.h>
#include <stdlib.h>
#include "handler.h"
#include "hot.h"
#include "numbers.h"
#include "reserve.h"
#include "transaction.h"

/* A command being checked. Its keys are extracted when the first selector needs them. */
struct permit_query {
    const struct command *command;
    const struct slice *argv;
    uint32_t argc;
    uint16_t database;
    const struct ks *ks;
    struct call *paced; /* yields between keys; NULL: never yields */
    bool keys_later;    /* skip the keys; they are checked later */
    bool has_keys;      /* the keys have been extracted */
    uint32_t key_count;
    uint32_t inline_at[COMMAND_KEYS_INLINE], *at;
    uint16_t inline_flags[COMMAND_KEYS_INLINE], *flags;
};

/* Leaves the tables of keys uninitialised, because most checks do not use them. */
static void permit_query_init(struct permit_query *a, struct permit_request request)
{
    a->command = request.command;
    a->argv = request.argv;
    a->argc = request.argc;
    a->database = request.database;
    a->ks = request.ks;
    a->paced = NULL;
    a->keys_later = a->has_keys = false;
    a->key_count = 0;
}

static struct permit_request request_of(const struct call *c)
{
    const struct session *s = c->session;
    /* As in Valkey, a transaction that can only abort forgets its SELECTs. */
    bool queues =
        (s->flags & (SESSION_MULTI | SESSION_MULTI_FAILED)) == SESSION_MULTI && !c->nested;
    return (struct permit_request){c->command, c->argv, c->argc,
                                   queues ? s->transaction->database : c->database, c->ks};
}

static void find_keys(struct permit_query *a)
{
    int count = a->command->keys[0].begin != 0
                    ? command_keys(a->command, a->argv, a->argc, a->inline_at, COMMAND_KEYS_INLINE)
                    : 0;
    a->has_keys = true;
    a->at = a->inline_at;
    a->flags = a->inline_flags;
    if (count <= 0)
        return; /* the handler reports an invalid key count */
    if (count > COMMAND_KEYS_INLINE) {
        a->at = must_malloc((size_t)count * sizeof(*a->at));
        a->flags = must_malloc((size_t)count * sizeof(*a->flags));
        command_keys(a->command, a->argv, a->argc, a->at, (uint32_t)count);
    }
    a->key_count = (uint32_t)count;
    command_keys_flags(a->command, a->argv, a->argc, a->at, a->key_count, a->flags);
}

static void permit_query_free(struct permit_query *a)
{
    if (likely_true(!a->has_keys || a->at == a->inline_at))
        return;
    free(a->at);
    free(a->flags);
}

static enum rules_match match_method(void)
{
    return config_get()->fast_paths ? RULES_MATCH_COMPILED : RULES_MATCH_GLOB;
}

static bool allows_keys(const struct rules_selector *selector, struct permit_query *a, uint32_t *at)
{
    const struct key_spec *spec = &a->command->keys[0];
    if (selector->all_keys || a->keys_later)
        return true;
    enum rules_match match = match_method();
    if (likely_true(a->command->flags & CMD_ONE_KEY && !(spec->flags & KEY_VARIABLE))) {
        *at = (uint32_t)spec->begin;
        return selector_allows_key(selector, a->argv[*at], permit_key_access(spec->flags), match);
    }
    if (!a->has_keys)
        find_keys(a);
    for (uint32_t i = 0; i < a->key_count; i++) {
        if (a->paced)
            call_pace(a->paced, 1);
        *at = a->at[i];
        if (!selector_allows_key(selector, a->argv[*at], permit_key_access(a->flags[i]), match))
            return false;
    }
    return true;
}

static bool allows_channels(const struct rules_selector *selector, const struct permit_query *a,
                            uint32_t *at)
{
    uint32_t end = a->command->channels == CHANNELS_FIRST ? 2 : a->argc;
    for (*at = 1; *at < end; (*at)++) {
        if (!selector_allows_channel(selector, a->argv[*at],
                                     a->command->channels == CHANNELS_PATTERNS, match_method()))
            return false;
    }
    return true;
}

/* Returns the database that an argument names, or -1 if the handler will reject the argument.
 * redis.acl_check_cmd() may omit arguments. */
static int64_t database_at(const struct permit_query *a, uint32_t at)
{
    int64_t number;
    bool valid = at < a->argc && parse_i64(a->argv[at], &number) && number >= 0 &&
                 number < ks_databases(a->ks->shared);
    return valid ? number : -1;
}

static bool allows_database_at(const struct rules_selector *selector, const struct permit_query *a,
                               uint32_t at)
{
    int64_t database = database_at(a, at);
    return database < 0 || selector_allows_database(selector, (uint32_t)database);
}

/* As in Valkey, the error for an invalid argument takes precedence over a denial. */
static bool allows_database_arguments(const struct rules_selector *selector,
                                      const struct permit_query *a, uint32_t *at)
{
    uint32_t denied = 0;
    for (uint32_t i = 1; i < a->argc; i++) {
        if (database_at(a, i) < 0)
            return true;
        if (denied == 0 && !allows_database_at(selector, a, i))
            denied = i;
    }
    *at = denied;
    return denied == 0;
}

static bool accesses_keyspace(const struct command *cmd)
{
    return cmd->acl & (ACL_KEYSPACE | ACL_READ | ACL_WRITE) ||
           (cmd->keys[0].begin != 0 && !(cmd->keys[0].flags & KEY_NOT_KEY));
}

static hot_noinline bool allows_databases(const struct rules_selector *selector,
                                          const struct permit_query *a, uint32_t *at)
{
    switch ((enum command_databases)a->command->databases) {
    case DATABASES_DEFAULT:
        if (!accesses_keyspace(a->command))
            return true;
        break;
    case DATABASES_SELECTED:
        break;
    case DATABASES_ARGUMENTS:
        return allows_database_arguments(selector, a, at);
    case DATABASES_SECOND:
        if (allows_database_at(selector, a, 2))
            break;
        *at = 2;
        return false;
    case DATABASES_OPTION:
        for (uint32_t i = 3; i < a->argc; i++) {
            if (slice_equal_word(a->argv[i], "db") && !allows_database_at(selector, a, i + 1))
                return false;
        }
        break;
    case DATABASES_ALL:
        return selector_allows_all_databases(selector, ks_databases(a->ks->shared));
    }
    return selector_allows_database(selector, a->database);
}

static enum permit selector_permit(const struct rules_selector *selector, struct permit_query *a,
                                   uint32_t *at)
{
    const struct command *cmd = a->command;
    *at = 0;
    if (likely_false(selector->databases.restricted) && !allows_databases(selector, a, at))
        return PERMIT_NO_DATABASE;
    /* Only administrative commands can have a prerequisite that the bitmap does not show. */
    bool is_allowed = selector_has_command(selector, cmd->id) && !(cmd->flags & CMD_ADMIN);
    if (!is_allowed && !(cmd->flags & CMD_NO_AUTH) &&
        !selector_allows_command(selector, cmd->id, a->argc > 1 ? a->argv[1] : slice_from(NULL, 0)))
        return PERMIT_NO_COMMAND;
    if (!allows_keys(selector, a, at))
        return PERMIT_NO_KEY;
    if (likely_false(cmd->channels != CHANNELS_NONE) && !allows_channels(selector, a, at))
        return PERMIT_NO_CHANNEL;
    return PERMIT_GIVEN;
}

/* Returns the first selector that allows the command. Otherwise returns NULL and sets *why and *at
 * to the denial that got furthest: the highest enum permit, then the highest argument index. */
static const struct rules_selector *selector_find(const struct rules *rules, struct permit_query *a,
                                                  enum permit *why, uint32_t *at)
{
    *why = PERMIT_NO_COMMAND;
    *at = 0;
    for (uint32_t i = 0; i < rules->selector_count; i++) {
        uint32_t here;
        enum permit permit = selector_permit(&rules->selectors[i], a, &here);
        if (permit == PERMIT_GIVEN)
            return &rules->selectors[i];
        if (i == 0 || permit > *why || (permit == *why && here > *at)) {
            *why = permit;
            *at = here;
        }
    }
    return NULL;
}

enum permit rules_permit(const struct rules *rules, const struct permit_request *request,
                         uint32_t *at)
{
    struct permit_query a;
    enum permit why;
    permit_query_init(&a, *request);
    bool given = selector_find(rules, &a, &why, at) != NULL;
    permit_query_free(&a);
    return given ? PERMIT_GIVEN : why;
}

enum permit rules_permit_call(const struct rules *rules, const struct call *c, uint32_t *at)
{
    struct permit_request request = request_of(c);
    return rules_permit(rules, &request, at);
}

/* Checks a copy of the rules, because published rules may be freed when the fiber yields. */
static enum permit check_time_sliced(struct call *c, const struct rules *rules, uint32_t *at)
{
    struct rules *copy = rules_edit(rules, false);
    struct permit_query a;
    permit_query_init(&a, request_of(c));
    a.paced = c;
    enum permit why;
    bool given = selector_find(copy, &a, &why, at) != NULL;
    permit_query_free(&a);
    rules_free(copy);
    return given ? PERMIT_GIVEN : why;
}

/* As permit_key_fast(), for a command such as MGET, MSET or DEL, whose keys continue to its last
 * argument. False is not a denial. */
static bool allows_key_list_fast(const struct call *c, const struct rules_fast *rules)
{
    const struct command *cmd = c->command;
    const struct key_spec *spec = &cmd->keys[0];
    if (spec->last != -1 || spec->begin <= 0 || (uint32_t)spec->begin >= c->argc || spec->keyword ||
        spec->limit > 1 || spec->keynum_step > 0 || spec->flags & (KEY_VARIABLE | KEY_NOT_KEY) ||
        cmd->keys[1].begin != 0 || cmd->find_keys || cmd->channels != CHANNELS_NONE ||
        c->argc > WORK_ARGS_MAX || !c->worker->config->fast_paths)
        return false;
    unsigned id = cmd->id, perms = permit_key_access(spec->flags);
    uint32_t step = spec->step > 0 ? (uint32_t)spec->step : 1;
    for (uint32_t i = (uint32_t)spec->begin; i < c->argc; i += step) {
        if (!rules_fast_allow(rules, id, c->argv[i], perms))
            return false;
    }
    return true;
}

static enum permit check_rules(struct call *c, const struct rules *rules, uint32_t *at)
{
    if (allows_key_list_fast(c, &rules->fast))
        return PERMIT_GIVEN;
    if (likely_true(c->argc <= WORK_ARGS_MAX || c->command->keys[0].begin == 0 ||
                    c->command->flags & (CMD_ONE_KEY | CMD_PARKS)))
        return rules_permit_call(rules, c, at);
    if (c->paced)
        return check_time_sliced(c, rules, at);
    /* A denial must abort the transaction. During EXEC, the other commands would still run. */
    if (c->nested || c->session->flags & SESSION_MULTI)
        return rules_permit_call(rules, c, at);
    enum permit why;
    struct permit_query a;
    permit_query_init(&a, request_of(c));
    a.keys_later = true;
    return selector_find(rules, &a, &why, at) ? PERMIT_GIVEN : why;
}

enum permit permit_check_slow(struct call *c, uint32_t *at)
{
    struct session *s = c->session;
    const struct users *users = users_get();
    const struct users_row *row = users_row_of(users, s->user, s->users_version);
    bool from_primary = (s->flags & SESSION_PRIMARY) != 0;
    *at = 0;
    if (likely_true(row && !row->rules->everything && !from_primary))
        return check_rules(c, row->rules, at);
    if (!row && !from_primary)
        return PERMIT_NO_COMMAND;
    if (from_primary || !session_needs_auth(s))
        s->users_version = users->version;
    return PERMIT_GIVEN;
}

void permit_user_text(struct slice name, char text[PERMIT_USER_SIZE])
{
    snprintf(text, PERMIT_USER_SIZE, "User %.*s", name.len < 256 ? (int)name.len : 256,
             (const char *)name.data);
}

/* Formats the wording of Redis 7.2, which is the same for clients and scripts after the prefix. */
static const char *refusal_text(const char *prefix, enum permit permit, const struct call *c,
                                char text[PERMIT_TEXT_SIZE])
{
    char user[PERMIT_USER_SIZE];
    permit_user_text(session_user_name(c->session), user);
    if (permit == PERMIT_NO_COMMAND)
        snprintf(text, PERMIT_TEXT_SIZE, "%.32s %s has no permissions to run the '%.48s' command",
                 prefix, user, c->command->full_name);
    else if (permit == PERMIT_NO_DATABASE)
        snprintf(text, PERMIT_TEXT_SIZE, "%s No permissions to access database", prefix);
    else
        snprintf(text, PERMIT_TEXT_SIZE, "%s No permissions to access a %s", prefix,
                 permit == PERMIT_NO_KEY ? "key" : "channel");
    return text;
}

const char *permit_script_text(enum permit permit, const struct call *c)
{
    /* A buffer on the caller's stack would add a stack canary to every redis.call(). */
    static thread_local char text[PERMIT_TEXT_SIZE];
    return refusal_text("ERR ACL failure in script:", permit, c, text);
}

const char *permit_text(enum permit permit, const struct call *c, char text[PERMIT_TEXT_SIZE])
{
    return refusal_text("NOPERM", permit, c, text);
}

bool call_may_read_all(const struct call *c)
{
    const struct users_row *row = session_user(c->session);
    struct permit_query a;
    permit_query_init(&a, request_of(c));
    bool may = session_is_unrestricted(c->session) || (row && row->rules->everything);
    for (uint32_t i = 0; row && i < row->rules->selector_count && !may; i++) {
        const struct rules_selector *selector = &row->rules->selectors[i];
        uint32_t at;
        may =
            selector_reads_all_keys(selector) && selector_permit(selector, &a, &at) == PERMIT_GIVEN;
    }
    permit_query_free(&a);
    return may || c->session->flags & SESSION_PRIMARY;
}
