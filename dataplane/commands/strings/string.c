/* Strings as a whole: the GET and SET families. What edits a string in part stands in
 * string_edit.c. */
#include "families.h"
#include "hot.h"
#include "keyhash.h"
#include "notify.h"
#include "prefetch.h"
#include "propagate.h"
#include "repeated_lookups.h"
#include "string_match.h"
#include "string_value.h"

/* ---- reading ---- */

/* The value (NULL: none, or a string) is to be replied in pieces: return. */
static bool old_is_long(struct call *c, const struct entry *old)
{
    if (!old || !string_reply_is_long(c, old, entry_string_len(old)))
        return false;
    if (c->command->flags & CMD_WRITE)
        lookups_undo_hit();
    return true;
}

static void reply_old(struct call *c, const struct entry *old)
{
    if (old)
        string_reply(c, old);
    else
        reply_null(c->reply);
}

void cmd_get(struct call *c)
{
    const struct entry *e = ks_get(c->ks, &c->keys[0], 0);
    struct slice value;
    if (e && likely_true(entry_string_inside(e, &value)))
        reply_bulk(c->reply, value);
    else if (string_check_type(c, e) && !old_is_long(c, e))
        reply_old(c, e);
}

static void strlen_read(struct call *c, const struct entry *e, void *arg)
{
    reply_i64(c->reply, e ? (int64_t)entry_string_len(e) : 0);
}

void cmd_strlen(struct call *c)
{
    string_read(c, strlen_read, NULL);
}

/* Replies with the value of each entry that is a string, and with null for the others. */
static void reply_strings(struct call *c, const struct entry *const *entries, uint32_t count)
{
    struct reply_bulks bulks;
    bool paced = call_is_time_sliced(c);
    reply_bulks_begin(&bulks, c->reply);
    for (uint32_t i = 0; i < count; i++) {
        const struct entry *e = entries[i];
        struct slice value;
        bool inside = e && entry_string_inside(e, &value);
        if (inside && value.len > KS_VALUE_PREFETCHED && i + KS_VALUES_AHEAD < count)
            ks_prefetch_value(entries[i + KS_VALUES_AHEAD]);
        if (likely_true(inside && !paced)) {
            reply_bulks_add(&bulks, value);
            continue;
        }
        reply_bulks_end(&bulks);
        reply_old(c, e && entry_type(e) == OBJ_STRING ? e : NULL);
        if (!call_pace(c, 1))
            return;
        reply_bulks_begin(&bulks, c->reply);
    }
    reply_bulks_end(&bulks);
}

static bool many_are_long(struct call *c, const struct call_entries *found)
{
    size_t len = 0;
    const struct entry *big = NULL;
    for (uint32_t i = 0; i < c->key_count; i++) {
        const struct entry *e = found->at[i];
        if (!e || !entry_big(e))
            continue;
        big = e;
        len += entry_string_len(e);
    }
    return string_reply_is_long(c, big, len);
}

hot_flatten void cmd_mget(struct call *c)
{
    struct call_entries found;
    if (!call_get_all(c, &found, 0))
        return;
    if (!many_are_long(c, &found)) {
        reply_array(c->reply, c->key_count);
        reply_strings(c, found.at, c->key_count);
    }
    call_entries_free(&found);
}

/* ---- storing ---- */

enum set_result { SET_DONE, SET_REFUSED /* by its condition */, SET_FAILED /* replied already */ };

struct set_request {
    struct slice value;
    int64_t expiry_ms;
    unsigned flags;          /* enum set_flags */
    bool told_expiry;        /* it was asked for */
    struct slice match;      /* with SET_MATCHES */
    const struct entry *old; /* out: what was there */
};

#define SET_ARGS_MAX 16

/* Without GET, since nobody wants the old value there. */
static void say_without_get(struct call *c)
{
    struct slice argv[SET_ARGS_MAX];
    uint32_t argc = 0;
    if (!repl_is_on(c->worker) || c->argc > SET_ARGS_MAX)
        return;
    for (uint32_t i = 0; i < c->argc; i++)
        if (i < 3 || !slice_equal_word(c->argv[i], "get"))
            argv[argc++] = c->argv[i];
    if (c->command->handler == cmd_getset)
        argv[0] = SAY("SET");
    repl_command(c->worker, argv, argc);
}

static enum set_result set_matches(struct call *c, const struct set_request *q)
{
    enum string_match match = string_match(c, q->old, q->flags, q->match);
    if (match == STRING_MATCHES)
        return SET_DONE;
    return match == STRING_DIFFERS ? SET_REFUSED : SET_FAILED;
}

static enum set_result set_store_locked(struct call *c, struct set_request *q, struct entry **e)
{
    const struct key *key = &c->keys[0];
    if (q->flags & (SET_NX | SET_XX | SET_GET | SET_KEEPTTL | SET_MATCHES)) {
        q->old = ks_find(c->ks, key, q->flags & SET_GET ? 0 : KS_READ_NO_STATS);
        if ((q->flags & SET_GET) && (!string_check_type(c, q->old) || old_is_long(c, q->old)))
            return SET_FAILED;
        if ((q->flags & SET_NX) && q->old)
            return SET_REFUSED;
        if ((q->flags & SET_XX) && !q->old)
            return SET_REFUSED;
        if (q->flags & SET_MATCHES) {
            enum set_result result = set_matches(c, q);
            if (result != SET_DONE)
                return result;
        }
        if ((q->flags & SET_KEEPTTL) && !string_keep_expiry(c, key, q->value, q->old, e)) {
            reply_error(c->reply, REPLY_OOM);
            return SET_FAILED;
        }
    }
    if (!q->old)
        string_note_use(c, key);
    call_put_string(c, key, *e);
    *e = NULL;
    if (q->told_expiry)
        call_notify(c, NOTIFY_GENERIC, "expire", key);
    return SET_DONE;
}

/* Older replicas do not know the condition. */
static void say_plainly(struct call *c, const struct set_request *q)
{
    if (q->flags & SET_KEEPTTL)
        call_says(c, SAY("SET"), c->keys[0].name, q->value, SAY("KEEPTTL"));
    else
        call_says(c, SAY("SET"), c->keys[0].name, q->value);
}

/* The entry is made before the lock is taken, and dropped when it is not wanted. SET_GET is replied
 * here: saying a long value may take pieces, after which the old one is gone. */
static enum set_result set_store(struct call *c, struct set_request *q)
{
    const struct key *key = &c->keys[0];
    if (q->flags & SET_KEEPTTL) {
        const struct entry *old = ks_get(c->ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
        q->expiry_ms = old ? entry_expiry_ms(old) : EXPIRY_NONE;
    }
    struct entry *e = string_entry(c, key, q->value, q->expiry_ms);
    if (likely_false(!e)) {
        reply_error(c->reply, REPLY_OOM);
        return SET_FAILED;
    }
    enum set_result result = SET_FAILED;
    if (likely_true(call_enter(c))) {
        result = set_store_locked(c, q, &e);
        call_leave(c);
    }
    if (result != SET_FAILED && q->flags & SET_GET)
        reply_old(c, q->old);
    if (result == SET_DONE && q->told_expiry)
        call_says(c, SAY("SET"), key->name, q->value, SAY("PXAT"), SAY_I64(q->expiry_ms));
    else if (result == SET_DONE && q->flags & SET_MATCHES)
        say_plainly(c, q);
    else if (result == SET_DONE && q->flags & SET_GET)
        say_without_get(c);
    if (e)
        ks_entry_discard(c->ks, e);
    return result;
}

/* SET key value without options needs none of the checks. */
static void set_plain(struct call *c)
{
    const struct key *key = &c->keys[0];
    struct entry *e = string_entry(c, key, c->argv[2], EXPIRY_NONE);
    if (likely_false(!e)) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    if (likely_false(!call_enter(c))) {
        ks_entry_discard(c->ks, e);
        return;
    }
    string_note_use(c, key);
    call_put_string(c, key, e);
    call_leave(c);
    reply_ok(c->reply);
}

void cmd_set(struct call *c)
{
    if (likely_true(c->argc == 3)) {
        set_plain(c);
        return;
    }
    struct set_options options;
    enum set_syntax syntax = call_is_applied(c) ? SYNTAX_SET_APPLIED : SYNTAX_SET;
    if (!set_options_parse(c->argv, c->argc, 3, syntax, &options)) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    struct set_request q = {.value = c->argv[2],
                            .expiry_ms = EXPIRY_NONE,
                            .flags = options.flags,
                            .told_expiry = options.flags & SET_TIMES,
                            .match = options.match};
    if ((options.flags & SET_TIMES) &&
        !set_time_resolve(c, options.time, options.flags, &q.expiry_ms))
        return;
    enum set_result result = set_store(c, &q);
    if (result == SET_FAILED || options.flags & SET_GET)
        return;
    if (result == SET_REFUSED)
        reply_null(c->reply);
    else
        reply_ok(c->reply);
}

void cmd_setnx(struct call *c)
{
    struct set_request q = {.value = c->argv[2], .expiry_ms = EXPIRY_NONE, .flags = SET_NX};
    enum set_result result = set_store(c, &q);
    if (result != SET_FAILED)
        reply_i64(c->reply, result == SET_DONE);
}

static void set_with_time(struct call *c, unsigned unit)
{
    struct set_request q = {.value = c->argv[3], .expiry_ms = EXPIRY_NONE, .told_expiry = true};
    if (set_time_resolve(c, c->argv[2], unit, &q.expiry_ms) && set_store(c, &q) == SET_DONE)
        reply_ok(c->reply);
}

void cmd_setex(struct call *c)
{
    set_with_time(c, SET_EX);
}

void cmd_psetex(struct call *c)
{
    set_with_time(c, SET_PX);
}

void cmd_getset(struct call *c)
{
    struct set_request q = {.value = c->argv[2], .expiry_ms = EXPIRY_NONE, .flags = SET_GET};
    set_store(c, &q);
}

void cmd_getdel(struct call *c)
{
    const struct key *key = &c->keys[0];
    const struct entry *old = ks_find(c->ks, key, 0);
    if (!string_check_type(c, old) || old_is_long(c, old))
        return;
    reply_old(c, old);
    if (old && ks_delete(c->ks, key)) {
        call_says(c, SAY("DEL"), key->name);
        call_notify_del(c, key);
    }
}

void cmd_getex(struct call *c)
{
    const struct key *key = &c->keys[0];
    struct set_options options;
    if (!set_options_parse(c->argv, c->argc, 2, SYNTAX_GETEX, &options)) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    const struct entry *e = ks_find(c->ks, key, 0);
    if (!e) {
        reply_null(c->reply);
        return;
    }
    int64_t expiry_ms = EXPIRY_NONE;
    if (!string_check_type(c, e) || old_is_long(c, e) ||
        ((options.flags & SET_TIMES) &&
         !set_time_resolve(c, options.time, options.flags, &expiry_ms)))
        return;
    bool stays = options.flags & SET_PERSIST ? entry_expiry_ms(e) == EXPIRY_NONE
                                             : !(options.flags & SET_TIMES);
    if (stays) {
        string_reply(c, e); /* not a change for those who watch it */
        return;
    }
    bool is_over = expiry_ms != EXPIRY_NONE && expiry_ms <= c->ks->now_ms;
    if (is_over) {
        ks_delete(c->ks, key);
    } else if (!ks_set_expiry(c->ks, key, expiry_ms)) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    /* What was replaced stays readable until the lcore is quiescent, which it may be while a long
     * name is logged. */
    string_reply(c, e);
    if (is_over) {
        call_says(c, SAY_DEL(c->worker->config->lazyfree_lazy_expire), key->name);
        call_notify_del(c, key);
    } else if (expiry_ms != EXPIRY_NONE) {
        call_says(c, SAY("PEXPIREAT"), key->name, SAY_I64(expiry_ms));
        call_notify(c, NOTIFY_GENERIC, "expire", key);
    } else {
        call_says(c, SAY("PERSIST"), key->name);
        call_notify(c, NOTIFY_GENERIC, "persist", key);
    }
}
