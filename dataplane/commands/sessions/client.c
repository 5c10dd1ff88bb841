/* The CLIENT subcommands that affect the calling connection, and CLIENT PAUSE. */
#include <stdckdint.h>
#include <stdlib.h>
#include "blocking.h"
#include "check.h"
#include "client_attr.h"
#include "families.h"
#include "numbers.h"
#include "park.h"
#include "reserve.h"
#include "visit.h"
#include "work.h"

bool client_attr_check(struct call *c, struct slice what, struct slice word)
{
    for (size_t i = 0; i < word.len; i++) {
        if (word.data[i] < '!' || word.data[i] > '~') {
            reply_errorf(c->reply,
                         "ERR %.*s cannot contain spaces, newlines or special characters.",
                         (int)what.len, (const char *)what.data);
            return false;
        }
    }
    return true;
}

bool client_attr_accept(struct call *c, enum client_attr which, struct slice what,
                        struct slice word)
{
    if (!client_attr_check(c, what, word))
        return false;
    if (client_attr_set(c->session, which, word))
        return true;
    reply_error(c->reply, REPLY_OOM);
    return false;
}

void cmd_client_setname(struct call *c)
{
    if (client_attr_accept(c, CLIENT_NAME, CLIENT_NAMES, c->argv[2]))
        reply_ok(c->reply);
}

void cmd_client_getname(struct call *c)
{
    const char *name = client_attr(c->session, CLIENT_NAME);
    if (*name)
        reply_bulk_str(c->reply, name);
    else
        reply_null(c->reply);
}

void cmd_client_setinfo(struct call *c)
{
    struct slice what = c->argv[2], word = c->argv[3];
    bool is_name = slice_equal_word(what, "lib-name");
    if (!is_name && !slice_equal_word(what, "lib-ver")) {
        reply_errorf(c->reply, "ERR Unrecognized option '%.*s'",
                     what.len < 128 ? (int)what.len : 128, (const char *)what.data);
    } else if (client_attr_accept(c, is_name ? CLIENT_LIB_NAME : CLIENT_LIB_VERSION, what, word)) {
        reply_ok(c->reply);
    }
}

/* Unknown capabilities are ignored, so that a client can announce those of later servers. RESET
 * keeps the capabilities. */
void cmd_client_capa(struct call *c)
{
    if (call_is_long(c, c->argc))
        return;
    for (uint32_t i = 2; i < c->argc; i++) {
        if (slice_equal_word(c->argv[i], "redirect"))
            c->session->flags |= SESSION_REDIRECTS;
        call_pace(c, 1);
    }
    reply_ok(c->reply);
}

void cmd_client_id(struct call *c)
{
    reply_i64(c->reply, (int64_t)c->session->id);
}

void cmd_client_no_evict(struct call *c)
{
    if (slice_equal_word(c->argv[2], "on")) {
        c->session->flags |= SESSION_NO_EVICT;
    } else if (slice_equal_word(c->argv[2], "off")) {
        c->session->flags &= ~(uint32_t)SESSION_NO_EVICT;
    } else {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    reply_ok(c->reply);
}

/* TOUCH still updates the access time, even with NO-TOUCH (commands/keys/generic.c). */
void cmd_client_no_touch(struct call *c)
{
    bool on = slice_equal_word(c->argv[2], "on");
    if (!on && !slice_equal_word(c->argv[2], "off")) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (on)
        c->session->flags |= SESSION_NO_TOUCH;
    else
        c->session->flags &= ~(uint32_t)SESSION_NO_TOUCH;
    c->ks->keeps_clocks = on; /* for the remaining commands of a transaction */
    reply_ok(c->reply);
}

void cmd_client_reply(struct call *c)
{
    struct session *s = c->session;
    if (slice_equal_word(c->argv[2], "on")) {
        s->flags &= ~(uint32_t)(SESSION_REPLY_OFF | SESSION_REPLY_SKIP | SESSION_REPLY_SKIP_NEXT);
        if (!call_is_nested(c)) /* EXEC's reply is sent or suppressed as a whole */
            session_reply_mode_apply(s);
        reply_ok(c->reply);
    } else if (slice_equal_word(c->argv[2], "off")) {
        s->flags |= SESSION_REPLY_OFF;
        session_reply_mode_apply(s);
    } else if (slice_equal_word(c->argv[2], "skip")) {
        if (!(s->flags & SESSION_REPLY_OFF))
            s->flags |= SESSION_REPLY_SKIP_NEXT;
    } else {
        reply_error(c->reply, REPLY_SYNTAX);
    }
}

/* ---- PAUSE ---- */

/* The reply to CLIENT UNPAUSE follows the release of the postponed commands on every lcore. */
struct unpause_wait {
    uint64_t session_id;
};

static void unpause_reply(struct worker *w, void *arg)
{
    struct unpause_wait *wait = arg;
    struct session *s = session_parked_on(w, wait->session_id, wait);
    if (s) {
        reply_ok(&s->reply);
        session_unpark(s);
    }
    free(wait);
}

void cmd_client_pause(struct call *c)
{
    int64_t timeout_ms;
    uint64_t duration_us;
    bool all = true;
    if (c->argc > 4) {
        command_reply_unknown_sub(c);
        return;
    }
    if (c->argc == 4 && slice_equal_word(c->argv[3], "write")) {
        all = false;
    } else if (c->argc == 4 && !slice_equal_word(c->argv[3], "all")) {
        reply_error(c->reply, "ERR CLIENT PAUSE mode must be WRITE or ALL");
        return;
    }
    if (!call_timeout_ms(c, c->argv[2], &timeout_ms))
        return;
    const char *busy = work_busy(c->worker->node);
    if (busy) {
        reply_error(c->reply, busy);
        return;
    }
    /* It waits for long writes before it has any effect, so that BUSY can still refuse it. */
    if (call_needs_whole(c))
        return;
    if (ckd_mul(&duration_us, (uint64_t)timeout_ms, 1000))
        duration_us = UINT64_MAX;
    call_pause_clients(c, duration_us, all);
    reply_ok(c->reply);
}

/* EXEC does not wait for the other lcores. */
void cmd_client_unpause(struct call *c)
{
    call_unpause_clients(c);
    if (call_is_nested(c) || c->worker->node->lcore_count == 1) {
        sessions_readmit_paused(c->worker);
        reply_ok(c->reply);
        return;
    }
    struct unpause_wait *wait = must_malloc(sizeof(*wait));
    wait->session_id = c->session->id;
    session_park(c->session, &park_for_mail, wait);
    workers_visit(c->worker, sessions_readmit_paused, unpause_reply, wait);
}

void cmd_client_help(struct call *c)
{
    static const char *const lines[] = {
        "CACHING (YES|NO)",
        "    Track (YES) or do not track (NO) the keys that the next command reads. Requires",
        "    TRACKING with OPTIN or OPTOUT.",
        "CAPA <capability> [<capability> ...]",
        "    Announce what this client can handle. With REDIRECT, a standalone replica redirects",
        "    the client to its primary.",
        "GETNAME",
        "    Return the name of this connection.",
        "GETREDIR",
        "    Return the ID of the client that receives this connection's invalidation messages.",
        "ID",
        "    Return the ID of this connection.",
        "INFO",
        "    Return details of this connection.",
        "KILL <ip:port>",
        "    Close the connection from <ip:port>.",
        "KILL <option> <value> [<option> <value> [...]]",
        "    Close the connections that match all given filters:",
        "    * ADDR (<ip:port>|<unixsocket>:0)",
        "      The remote address.",
        "    * ID <client-id>",
        "      The client ID.",
        "    * LADDR (<ip:port>|<unixsocket>:0)",
        "      The local address.",
        "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
        "      The client type.",
        "    * USER <username>",
        "      The authenticated user.",
        "    * SKIPME (YES|NO)",
        "      Exclude this connection (default: yes).",
        "    * MAXAGE <seconds>, IDLE <seconds>",
        "      Connected, or idle, for at least <seconds>.",
        "    * NAME, LIB-NAME, LIB-VER, FLAGS, CAPA, DB, IP",
        "      The value that CLIENT LIST shows.",
        "    The prefix NOT- inverts any filter except SKIPME, MAXAGE and IDLE.",
        "LIST [options ...]",
        "    Return details of the connections that match all given filters:",
        "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
        "      The client type.",
        "    * ID <client-id> [<client-id> [...]]",
        "      The client IDs.",
        "    * Any other filter of KILL.",
        "MAINT_NOTIFICATIONS (ON|OFF) [MOVING-ENDPOINT-TYPE <type>]",
        "    Enable or disable failover notifications. Requires cluster mode and RESP3.",
        "NO-EVICT (ON|OFF)",
        "    Protect this connection from client eviction (maxmemory-clients).",
        "NO-TOUCH (ON|OFF)",
        "    With ON, commands of this connection do not update the LRU/LFU data of keys.",
        "PAUSE <timeout> [WRITE|ALL]",
        "    Suspend all commands, or only writes, for <timeout> milliseconds.",
        "REPLY (ON|OFF|SKIP)",
        "    Enable or disable replies on this connection, or skip the next reply.",
        "SETINFO (LIB-NAME|LIB-VER) <value>",
        "    Set the client library name or version of this connection.",
        "SETNAME <name>",
        "    Set the name of this connection.",
        "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
        "         [OPTIN] [OPTOUT] [NOLOOP]",
        "    Enable or disable invalidation messages for client-side caching.",
        "TRACKINGINFO",
        "    Return the tracking settings of this connection.",
        "UNBLOCK <clientid> [TIMEOUT|ERROR]",
        "    Unblock a client that waits in a blocking command.",
        "UNPAUSE",
        "    Resume the clients that PAUSE has suspended.",
        NULL,
    };
    command_reply_help(c, lines);
}
