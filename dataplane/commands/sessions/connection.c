#include "families.h"
#include "acl_log.h"
#include "aggregate.h"
#include "blocking.h"
#include "client_attr.h"
#include "monitor.h"
#include "meter.h"
#include "numbers.h"
#include "session.h"
#include "subscribe.h"
#include "version.h"

void cmd_ping(struct call *c)
{
    if (c->argc > 2) {
        command_reply_arity(c);
        return;
    }
    if (c->session->flags & SESSION_PUBSUB && c->reply->protocol == 2) {
        reply_array(c->reply, 2);
        reply_bulk_str(c->reply, "pong");
        reply_bulk(c->reply, c->argc == 2 ? c->argv[1] : slice_from(NULL, 0));
        return;
    }
    if (c->argc == 2)
        reply_bulk(c->reply, c->argv[1]);
    else
        reply_status(c->reply, "PONG");
}

void cmd_echo(struct call *c)
{
    reply_bulk(c->reply, c->argv[1]);
}

void cmd_select(struct call *c)
{
    int64_t index;
    if (!arg_range(c, c->argv[1], INT32_MIN, INT32_MAX, NULL, &index))
        return;
    if (index != 0 && c->worker->node->cluster && c->worker->config->cluster_databases == 1)
        reply_error(c->reply, REPLY_NO_SELECT);
    else if (index < 0 || index >= ks_databases(c->ks->shared))
        reply_error(c->reply, REPLY_NO_DATABASE);
    else {
        c->session->database = (uint16_t)index;
        c->session->flags |= SESSION_KNOWS_DATABASES;
        reply_ok(c->reply);
    }
}

void cmd_quit(struct call *c)
{
    reply_ok(c->reply);
    session_close(c->session, true);
}

void cmd_reset(struct call *c)
{
    if (c->session->flags & SESSION_REPLICA) {
        reply_error(c->reply, "ERR can only reset normal client connections");
        return;
    }
    uint32_t budget;
    if (call_is_long(c, subscriptions_all(c->session)))
        return;
    do {
        budget = (WORK_SLICE + 1) / 2;
    } while (!subscriptions_drop_some(c->session, &budget) && call_pace(c, WORK_SLICE));
    session_reset(c->session);
    c->ks->keeps_clocks = false; /* NO-TOUCH has ended, and command_execute() sees none */
    session_reply_mode_apply(c->session);
    reply_status(c->reply, "RESET");
}

/* ---- passwords ---- */

/* Returns the user if the password is right. Otherwise logs the failure, replies with an error and
 * returns NULL. */
static const struct users_row *login_check(struct call *c, const struct users *users,
                                           struct slice user, struct slice password)
{
    const struct users_row *row = users_authenticate(users, user, password);
    if (!row) {
        acl_log_wrong_password(c, user);
        reply_error(c->reply, "WRONGPASS invalid username-password pair or user is disabled.");
    }
    return row;
}

/* Returns false after an error reply if the user has reached its connection limit. The client is
 * then closed, because it would otherwise still count against maxclients. */
static bool log_in(struct call *c, const struct users *users, const struct users_row *row)
{
    size_t pending_bytes = c->reply->out != c->session->reply.out ? c->reply->out->len : 0;
    if (session_log_in(c->session, users, row, pending_bytes))
        return true;
    reply_error(c->reply, REPLY_USER_FULL);
    session_close(c->session, true);
    return false;
}

void cmd_auth(struct call *c)
{
    struct slice user = slice_str(USERS_DEFAULT);
    if (c->argc > 3) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (c->argc == 2 && users_get()->rows[0].rules->any_password) {
        reply_error(c->reply, "ERR AUTH <password> called without any password configured for the "
                              "default user. Are you sure your configuration is correct?");
        return;
    }
    if (c->argc == 3)
        user = c->argv[1];
    const struct users *users = users_get();
    const struct users_row *row = login_check(c, users, user, c->argv[c->argc - 1]);
    if (row && log_in(c, users, row))
        reply_ok(c->reply);
}

/* ---- HELLO ---- */

/* 0: not given. */
static bool hello_protocol(struct call *c, int64_t *protocol)
{
    if (c->argc < 2)
        return true;
    if (!parse_i64(c->argv[1], protocol)) {
        reply_error(c->reply, "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (*protocol < 2 || *protocol > 3) {
        reply_error(c->reply, "NOPROTO unsupported protocol version");
        return false;
    }
    return true;
}

struct hello_options {
    const struct slice *login; /* user and password; NULL if not given */
    const struct slice *name;  /* NULL if not given */
};

static bool hello_is_logged_in(struct call *c)
{
    if (!session_needs_auth(c->session))
        return true;
    reply_error(c->reply,
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
                "HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client "
                "and select the RESP protocol version at the same time");
    return false;
}

/* Applies all of the options, or none of them and replies with an error. */
static bool hello_apply(struct call *c, struct hello_options options)
{
    const struct users *users = users_get();
    const struct users_row *row = NULL;
    if (options.login && !(row = login_check(c, users, options.login[0], options.login[1])))
        return false;
    if (options.name && !client_attr_accept(c, CLIENT_NAME, CLIENT_NAMES, *options.name))
        return false;
    return !row || log_in(c, users, row);
}

/* An unknown word after AUTH may be a part of the password. */
static void hello_reply_syntax(struct call *c, uint32_t at)
{
    struct slice word = c->argv[at];
    bool is_option = slice_equal_word(word, "auth") || slice_equal_word(word, "setname");
    for (uint32_t i = 2; i < at && !is_option; i++) {
        if (slice_equal_word(c->argv[i], "auth"))
            word = slice_str("(redacted)");
    }
    reply_errorf(c->reply, "ERR Syntax error in HELLO option '%.*s'",
                 word.len < 128 ? (int)word.len : 128, (const char *)word.data);
}

static bool hello_options(struct call *c)
{
    struct hello_options options = {0};
    for (uint32_t i = 2; i < c->argc; i++) {
        uint32_t left = c->argc - 1 - i;
        if (slice_equal_word(c->argv[i], "auth") && left >= 2) {
            options.login = &c->argv[i + 1];
            i += 2;
        } else if (slice_equal_word(c->argv[i], "setname") && left >= 1) {
            options.name = &c->argv[++i];
            if (!client_attr_check(c, CLIENT_NAMES, *options.name))
                return false;
        } else {
            hello_reply_syntax(c, i);
            return false;
        }
    }
    return (options.login || hello_is_logged_in(c)) && hello_apply(c, options);
}

static void hello_reply(struct call *c)
{
    struct reply *r = c->reply;
    const char *zone = c->worker->config->availability_zone;
    reply_map(r, *zone ? 8 : 7);
    reply_bulk_str(r, "server");
    reply_bulk_str(r, "redis");
    reply_bulk_str(r, "version");
    reply_bulk_str(r, VERSION_OF_REDIS);
    reply_bulk_str(r, "proto");
    reply_i64(r, r->protocol);
    reply_bulk_str(r, "id");
    reply_i64(r, (int64_t)c->session->id);
    reply_bulk_str(r, "mode");
    reply_bulk_str(r, c->worker->node->cluster != NULL ? "cluster" : "standalone");
    reply_bulk_str(r, "role");
    reply_bulk_str(r, repl_is_replica(&c->worker->node->repl) ? "replica" : "master");
    reply_bulk_str(r, "modules");
    reply_array(r, 0);
    if (*zone) {
        reply_bulk_str(r, "availability_zone");
        reply_bulk_str(r, zone);
    }
}

void cmd_hello(struct call *c)
{
    int64_t protocol = 0;
    if (!hello_protocol(c, &protocol) || !hello_options(c))
        return;
    if (protocol)
        c->reply->protocol = (uint8_t)protocol;
    hello_reply(c);
}

void cmd_monitor(struct call *c)
{
    if (!call_may_block(c)) {
        reply_error(c->reply, "ERR MONITOR isn't allowed for DENY BLOCKING client");
        return;
    }
    monitor_add(c->session);
    reply_ok(c->reply);
}
