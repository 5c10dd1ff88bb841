/* DELEX and DELIFEQ, which delete a string only if it meets a condition, and DIGEST, which returns
 * a hash of the value for comparing large strings. */
#include "families.h"
#include "notify.h"
#include "propagate.h"
#include "string_match.h"
#include "string_value.h"

static void delete_it(struct call *c)
{
    const struct key *key = &c->keys[0];
    bool deleted = ks_delete(c->ks, key);
    if (deleted) {
        call_says(c, SAY("DEL"), key->name);
        call_notify_del(c, key);
    }
    reply_i64(c->reply, deleted);
}

static void delete_if(struct call *c, const struct entry *e, unsigned flag, struct slice wanted)
{
    enum string_match match = string_match(c, e, flag, wanted);
    if (e && match == STRING_MATCHES)
        delete_it(c);
    else if (match != STRING_MATCH_FAILED)
        reply_i64(c->reply, 0);
}

void cmd_delifeq(struct call *c)
{
    delete_if(c, ks_find(c->ks, &c->keys[0], 0), SET_IFEQ, c->argv[2]);
}

void cmd_delex(struct call *c)
{
    struct set_options options;
    if (c->argc == 2) {
        delete_it(c);
        return;
    }
    if (c->argc != 4) {
        command_reply_arity(c);
        return;
    }
    if (!set_options_parse(c->argv, c->argc, 2, SYNTAX_SET, &options) ||
        !(options.flags & SET_MATCHES)) {
        reply_error(c->reply, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
        return;
    }
    const struct entry *e = ks_find(c->ks, &c->keys[0], 0);
    if (e && entry_type(e) != OBJ_STRING)
        reply_error(c->reply, "ERR Key should be of string type if conditions are specified");
    else
        delete_if(c, e, options.flags, options.match);
}

void cmd_digest(struct call *c)
{
    const struct entry *e = ks_get(c->ks, &c->keys[0], 0);
    char text[STRING_DIGEST_LEN + 1];
    if (!string_check_type(c, e))
        return;
    if (!e)
        reply_null(c->reply);
    else if (string_digest(c, e, text))
        reply_bulk_str(c->reply, text);
}
