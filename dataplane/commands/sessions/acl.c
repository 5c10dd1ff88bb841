/* The ACL subcommands. Queries run on the lcore; changes to users run on the control thread. */
#include <stdio.h>
#include <stdlib.h>
#include "acl_log.h"
#include "admin_ask.h"
#include "aggregate.h"
#include "families.h"
#include "numbers.h"
#include "permit.h"
#include "rng.h"

#define GENPASS_BITS 256
#define GENPASS_BITS_MAX 4096
#define LOG_ENTRIES 10
#define ARGS_MAX 1024
#define BYTES_MAX 65536

/* ---- changing users ---- */

/* Limits the size of a request so that it cannot stall the control thread. Returns false after an
 * error reply. */
static bool request_fits(struct call *c)
{
    size_t bytes = 0;
    for (uint32_t i = 2; i < c->argc && c->argc <= ARGS_MAX; i++)
        bytes += c->argv[i].len;
    if (c->argc <= ARGS_MAX && bytes <= BYTES_MAX)
        return true;
    reply_errorf(c->reply, "ERR ACL command too large: the limit is %d arguments and %d bytes",
                 ARGS_MAX, BYTES_MAX);
    return false;
}

void cmd_acl_setuser(struct call *c)
{
    if (!request_fits(c))
        return;
    if (c->argv[2].len == 0 || rules_has_space(c->argv[2]))
        reply_error(c->reply, "ERR Usernames can't contain spaces or null characters");
    else
        admin_ask(c, ADMIN_USER_SET, c->argv + 2, c->argc - 2);
}

void cmd_acl_deluser(struct call *c)
{
    for (uint32_t i = 2; i < c->argc; i++) {
        if (slice_equal(c->argv[i], slice_str(USERS_DEFAULT))) {
            reply_error(c->reply, "ERR The 'default' user cannot be removed");
            return;
        }
    }
    if (request_fits(c))
        admin_ask(c, ADMIN_USERS_DELETE, c->argv + 2, c->argc - 2);
}

static void request_acl_file(struct call *c, enum admin_kind kind)
{
    if (c->worker->config->aclfile[0] == '\0')
        reply_error(c->reply,
                    "ERR This Redis instance is not configured to use an ACL file. You may want to "
                    "specify users via the ACL SETUSER command and then issue a CONFIG REWRITE "
                    "(assuming you have a Redis configuration file set) in order to store users in "
                    "the Redis configuration.");
    else
        admin_ask(c, kind, NULL, 0);
}

void cmd_acl_load(struct call *c)
{
    request_acl_file(c, ADMIN_USERS_LOAD);
}

void cmd_acl_save(struct call *c)
{
    request_acl_file(c, ADMIN_USERS_SAVE);
}

/* ---- listing users ---- */

void cmd_acl_whoami(struct call *c)
{
    reply_bulk(c->reply, session_user_name(c->session));
}

void cmd_acl_users(struct call *c)
{
    const struct users *users = users_get();
    reply_array(c->reply, users->count);
    for (uint32_t i = 0; i < users->count; i++)
        reply_bulk(c->reply, users->rows[users->by_name[i]].name);
}

void cmd_acl_list(struct call *c)
{
    const struct users *users = users_get();
    reply_array(c->reply, users->count);
    for (uint32_t i = 0; i < users->count; i++) {
        const struct users_row *row = &users->rows[users->by_name[i]];
        struct slice text = slice_str(row->rules->text);
        reply_bulk_begin(c->reply, 6 + row->name.len + text.len);
        reply_raw(c->reply, slice_str("user "));
        reply_raw(c->reply, row->name);
        reply_raw(c->reply, slice_str(" "));
        reply_raw(c->reply, text);
        reply_bulk_end(c->reply);
    }
}

/* Frees text. */
static void reply_text(struct reply *r, const char *name, char *text)
{
    reply_bulk_str(r, name);
    reply_bulk_str(r, text);
    free(text);
}

static bool restricts_databases(const struct rules *rules)
{
    for (uint32_t i = 0; i < rules->selector_count; i++) {
        if (rules->selectors[i].databases.restricted)
            return true;
    }
    return false;
}

static void reply_selector(struct reply *r, const struct rules_selector *selector,
                           bool with_databases)
{
    reply_text(r, "commands", rules_print_commands(selector));
    reply_text(r, "keys", rules_print_keys(selector));
    reply_text(r, "channels", rules_print_channels(selector));
    if (with_databases)
        reply_text(r, "databases", rules_print_databases(selector));
}

static void reply_flags(struct reply *r, const struct rules *rules)
{
    reply_bulk_str(r, "flags");
    reply_set(r, 2ull + rules->any_password);
    reply_bulk_str(r, rules->enabled ? "on" : "off");
    if (rules->any_password)
        reply_bulk_str(r, "nopass");
    reply_bulk_str(r, rules->skips_sanitizing ? "skip-sanitize-payload" : "sanitize-payload");
}

void cmd_acl_getuser(struct call *c)
{
    const struct users_row *row = users_find(users_get(), c->argv[2]);
    if (!row) {
        reply_null(c->reply);
        return;
    }
    const struct rules *rules = row->rules;
    /* A user that Redis could have gets exactly the fields of Redis. */
    bool with_databases = restricts_databases(rules);
    reply_map(c->reply, 6ull + with_databases + (rules->quota != NULL));
    reply_flags(c->reply, rules);
    reply_bulk_str(c->reply, "passwords");
    reply_array(c->reply, rules->password_count);
    for (uint32_t i = 0; i < rules->password_count; i++) {
        char digits[PASSWORD_HASH_DIGITS];
        password_hash_print(&rules->passwords[i], digits);
        reply_bulk(c->reply, slice_from(digits, sizeof(digits)));
    }
    reply_selector(c->reply, &rules->selectors[0], with_databases);
    reply_bulk_str(c->reply, "selectors");
    reply_array(c->reply, rules->selector_count - 1);
    for (uint32_t i = 1; i < rules->selector_count; i++) {
        reply_map(c->reply, 3ull + with_databases);
        reply_selector(c->reply, &rules->selectors[i], with_databases);
    }
    if (rules->quota)
        reply_text(c->reply, "limits", rules_print_limits(rules));
}

/* ---- permissions ---- */

void cmd_acl_cat(struct call *c)
{
    struct reply_deferred names;
    uint64_t count = 0;
    if (c->argc > 3) {
        command_reply_unknown_sub(c);
        return;
    }
    if (c->argc == 2) {
        reply_array(c->reply, ACL_CATEGORIES);
        for (unsigned i = 0; i < ACL_CATEGORIES; i++)
            reply_bulk_str(c->reply, acl_category_names[i]);
        return;
    }
    uint32_t category = acl_category_find(c->argv[2]);
    if (category == 0) {
        reply_errorf(c->reply, "ERR Unknown category '%.*s'",
                     c->argv[2].len < 128 ? (int)c->argv[2].len : 128,
                     (const char *)c->argv[2].data);
        return;
    }
    reply_defer_begin(c->reply, &names);
    for (unsigned i = 0; i < command_count(); i++) {
        const struct command *cmd = command_at(i), *sub = cmd->subcommands;
        for (; cmd; cmd = sub && sub->name ? sub++ : NULL) {
            if (!(cmd->acl & category))
                continue;
            reply_bulk_str(c->reply, cmd->full_name);
            count++;
        }
    }
    reply_defer_end(c->reply, &names, '*', count);
}

static void reply_permit(struct call *c, enum permit permit, const struct command *cmd,
                         struct slice refused)
{
    char text[PERMIT_USER_SIZE + 384], user[PERMIT_USER_SIZE];
    permit_user_text(c->argv[2], user);
    int len = refused.len < 256 ? (int)refused.len : 256;
    if (permit == PERMIT_GIVEN)
        reply_ok(c->reply);
    else if (permit == PERMIT_NO_DATABASE)
        snprintf(text, sizeof(text), "%s has no permissions to access database %.*s", user, len,
                 (const char *)refused.data);
    else if (permit == PERMIT_NO_COMMAND)
        snprintf(text, sizeof(text), "%s has no permissions to run the '%s' command", user,
                 cmd->full_name);
    else
        snprintf(text, sizeof(text), "%s has no permissions to access the '%.*s' %s", user, len,
                 (const char *)refused.data, permit == PERMIT_NO_KEY ? "key" : "channel");
    if (permit != PERMIT_GIVEN)
        reply_bulk_str(c->reply, text);
}

void cmd_acl_dryrun(struct call *c)
{
    const struct users_row *row = users_find(users_get(), c->argv[2]);
    const struct command *cmd = command_lookup_called(c->argv[3]);
    const struct slice *argv = c->argv + 3;
    uint32_t argc = c->argc - 3, at;
    if (cmd && cmd->subcommands && argc > 1)
        cmd = command_sub_lookup(cmd, argv[1]);
    if (!row)
        reply_errorf(c->reply, "ERR User '%.*s' not found",
                     c->argv[2].len < 128 ? (int)c->argv[2].len : 128,
                     (const char *)c->argv[2].data);
    else if (!cmd)
        reply_errorf(c->reply, "ERR Command '%.*s' not found",
                     argv[0].len < 128 ? (int)argv[0].len : 128, (const char *)argv[0].data);
    else if (!command_arity_fits(cmd, argc))
        reply_errorf(c->reply, "ERR wrong number of arguments for '%s' command", cmd->full_name);
    else {
        struct permit_request request = {cmd, argv, argc, c->database, c->ks};
        enum permit permit = rules_permit(row->rules, &request, &at);
        reply_permit(c, permit, cmd, argv[at]);
    }
}

void cmd_acl_log(struct call *c)
{
    int64_t count = LOG_ENTRIES;
    if (c->argc > 3) {
        command_reply_unknown_sub(c);
        return;
    }
    if (c->argc == 3 && slice_equal_word(c->argv[2], "reset")) {
        acl_log_reset(c->worker);
        reply_ok(c->reply);
        return;
    }
    if (c->argc == 3 && !arg_i64(c, c->argv[2], &count))
        return;
    acl_log_reply(c, count > 0 ? (uint64_t)count : 0);
}

/* ---- GENPASS, HELP ---- */

void cmd_acl_genpass(struct call *c)
{
    uint8_t secret[GENPASS_BITS_MAX / 8];
    char digits[GENPASS_BITS_MAX / 4];
    int64_t bits = GENPASS_BITS;
    if (c->argc > 3) {
        command_reply_unknown_sub(c);
        return;
    }
    if (c->argc == 3 && !arg_i64(c, c->argv[2], &bits))
        return;
    if (bits <= 0 || bits > GENPASS_BITS_MAX) {
        reply_errorf(c->reply,
                     "ERR ACL GENPASS argument must be the number of bits for the output password, "
                     "a positive number up to %d",
                     GENPASS_BITS_MAX);
        return;
    }
    random_secret(secret, sizeof(secret));
    hex_digits(secret, sizeof(secret), digits);
    reply_bulk(c->reply, slice_from(digits, (size_t)(bits + 3) / 4));
}

void cmd_acl_help(struct call *c)
{
    static const char *const lines[] = {
        "CAT [<category>]",
        "    List the command categories, or the commands in <category>.",
        "DELUSER <username> [<username> ...]",
        "    Delete the given users.",
        "DRYRUN <username> <command> [<arg> ...]",
        "    Check whether the user may run the command, without running it.",
        "GETUSER <username>",
        "    Return the rules of the user.",
        "GENPASS [<bits>]",
        "    Generate a random password of <bits> bits (default: 256).",
        "LIST",
        "    List all users and their rules, in the format of the ACL file.",
        "LOAD",
        "    Reload all users from the ACL file (aclfile).",
        "LOG [<count> | RESET]",
        "    Return or clear the log of denied commands and failed logins.",
        "SAVE",
        "    Write all users to the ACL file (aclfile).",
        "SETUSER <username> <attribute> [<attribute> ...]",
        "    Create a user or change its rules.",
        "USERS",
        "    List the names of all users.",
        "WHOAMI",
        "    Return the user name of this connection.",
        NULL};
    command_reply_help(c, lines);
}
