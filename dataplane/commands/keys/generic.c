/* Commands that work on keys of any type. Times stand in expire.c, iteration in scan.c, OBJECT in
 * object_cmd.c. */
#include <stdlib.h>
#include "aggregate.h"
#include "bigstr.h"
#include "blocking.h"
#include "check.h"
#include "databases.h"
#include "entry_copy.h"
#include "eviction_policy.h"
#include "families.h"
#include "hash_slots.h"
#include "in_place.h"
#include "notify.h"
#include "numbers.h"
#include "object.h"
#include "persistence_worker.h"
#include "propagate.h"
#include "string_value.h"

static void delete_keys(struct call *c)
{
    int64_t count = 0;
    for (uint32_t i = 0; i < c->key_count; i++) {
        if (ks_delete(c->ks, &c->keys[i])) {
            call_notify_del(c, &c->keys[i]);
            count++;
        }
        call_pace(c, 2);
    }
    reply_i64(c->reply, count);
}

void cmd_del(struct call *c)
{
    delete_keys(c);
}

/* Freeing is in bounded pieces either way. */
void cmd_unlink(struct call *c)
{
    delete_keys(c);
}

static void count_keys(struct call *c, unsigned flags)
{
    struct call_entries found;
    int64_t count = 0;
    if (!call_get_all(c, &found, flags | KS_READ_NO_SEAL))
        return;
    for (uint32_t i = 0; i < c->key_count; i++)
        count += found.at[i] != NULL;
    reply_i64(c->reply, count);
    call_entries_free(&found);
}

void cmd_exists(struct call *c)
{
    count_keys(c, KS_READ_NO_TOUCH);
}

/* Using keys is what it is for: also with CLIENT NO-TOUCH. */
void cmd_touch(struct call *c)
{
    bool keeps_clocks = c->ks->keeps_clocks;
    c->ks->keeps_clocks = false;
    count_keys(c, 0);
    c->ks->keeps_clocks = keeps_clocks;
}

void cmd_type(struct call *c)
{
    const struct entry *e = ks_get(c->ks, &c->keys[0], KS_READ_NO_TOUCH | KS_READ_NO_SEAL);
    reply_status(c->reply, e ? object_type_name(entry_type(e)) : "none");
}

#define RANDOM_STEPS_AT_ONCE 4
#define RANDOM_STEP_COST 32 /* in elements (work.h) */

static void key_take(void *arg, const struct entry *e)
{
    *(const struct entry **)arg = e;
}

/* Replies with a key of the first visible slot from a random one on. During an import, nearly all
 * keys may be hidden, so drawing again might never succeed. */
static void randomkey_visible(struct call *c)
{
    if (call_is_long(c, UINT64_MAX))
        return;
    uint64_t start = rng_below(&c->worker->rng, SLOTS);
    const struct entry *e = NULL;
    bool continues = true;
    for (unsigned i = 0; i < SLOTS && continues && !e; i++) {
        struct ks_hash_slot_scan scan = {c->database, (uint16_t)((start + i) % SLOTS), 0};
        bool more = ks_hash_slot_count(c->ks->shared, c->database, scan.hash_slot) > 0 &&
                    !slot_moves_hide(&c->worker->node->persistence->moves, scan.hash_slot);
        do {
            more = more && ks_hash_slot_scan(c->ks, &scan, key_take, &e);
        } while (!e && (continues = call_pace(c, 1)) && more);
    }
    if (e)
        reply_bulk(c->reply, entry_key(e));
    else
        reply_null(c->reply);
}

void cmd_randomkey(struct call *c)
{
    struct ks_random search = {0};
    struct slice name;
    uint8_t *owned;
    enum ks_random_result result;
    for (unsigned steps = 1;
         (result = ks_random(c->ks, c->database, &search, &name, &owned)) == KS_RANDOM_MORE;
         steps++) {
        /* Begins anew, in pieces; what expired keys were met are gone. */
        if (steps == RANDOM_STEPS_AT_ONCE && call_is_long(c, UINT64_MAX))
            return;
        if (!call_pace(c, RANDOM_STEP_COST))
            break;
    }
    if (result == KS_RANDOM_NO_MEMORY) {
        reply_error(c->reply, REPLY_OOM);
    } else if (result == KS_RANDOM_FOUND) {
        bool hidden = slot_moves_hide(&c->worker->node->persistence->moves, key_slot(name));
        if (!hidden)
            reply_bulk(c->reply, name);
        free(owned);
        if (hidden)
            randomkey_visible(c);
    } else {
        reply_null(c->reply);
    }
}

/* ---- RENAME ---- */

/* e is retired by now, and stays readable for the rest of the command. */
static void rename_put(struct call *c, const struct key *to, struct entry *moved,
                       const struct entry *e)
{
    ks_put(c->ks, to, moved);
    if (eviction_is_lrm(c->worker->config->maxmemory_policy))
        entry_idle_set(moved, c->ks->now_ms, 0);
    else
        entry_past_copy(moved, e);
}

static bool rename_move(struct call *c, const struct key *from, const struct entry *e,
                        const struct key *to)
{
    if (entry_type(e) == OBJ_STRING) {
        struct entry *moved = call_string_copy(c, to, e);
        if (!moved)
            return false;
        ks_delete(c->ks, from);
        rename_put(c, to, moved, e);
        return true;
    }
    struct entry *moved = ks_entry_object(c->ks, to, entry_type(e), entry_encoding(e),
                                          entry_object(e), entry_expiry_ms(e));
    if (!moved)
        return false;
    ks_detach(c->ks, from);
    rename_put(c, to, moved, e);
    return true;
}

/* True: moved, or both names are the same key; *taken: only_new and the new name exists. False
 * without taken: an error was replied. */
static bool rename_keys(struct call *c, bool only_new, bool *taken)
{
    const struct key *from = &c->keys[0], *to = &c->keys[1];
    const struct entry *e = ks_find(c->ks, from, KS_READ_NO_STATS);
    *taken = false;
    if (!e) {
        reply_error(c->reply, REPLY_NO_KEY);
        return false;
    }
    bool same = slice_equal(from->name, to->name);
    const struct entry *old = same ? e : ks_find(c->ks, to, KS_READ_NO_STATS);
    if (only_new && old) {
        *taken = true;
        return false;
    }
    if (same)
        return true;
    enum obj_type type = entry_type(e), old_type = old ? entry_type(old) : OBJ_TYPES;
    if (!rename_move(c, from, e, to)) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    if (old)
        call_replaced(c, to, type);
    call_notify(c, NOTIFY_GENERIC, "rename_from", from);
    call_notify(c, NOTIFY_GENERIC, "rename_to", to);
    call_notify_overwritten(c, to, old_type, type);
    return true;
}

void cmd_rename(struct call *c)
{
    bool taken;
    if (rename_keys(c, false, &taken))
        reply_ok(c->reply);
}

void cmd_renamenx(struct call *c)
{
    bool taken;
    if (rename_keys(c, true, &taken))
        reply_i64(c->reply, 1);
    else if (taken)
        reply_i64(c->reply, 0);
}

/* ---- to another database ---- */

static bool is_single_database_cluster(const struct call *c)
{
    return c->worker->node->cluster && c->worker->config->cluster_databases == 1;
}

/* False: there is none of that number, which was replied. */
static bool database_parse(struct call *c, struct slice text, int64_t *database)
{
    if (!arg_range(c, text, INT32_MIN, INT32_MAX, NULL, database))
        return false;
    if (*database >= 0 && *database < ks_databases(c->ks->shared))
        return true;
    reply_error(c->reply, REPLY_NO_DATABASE);
    return false;
}

/* Where a number is wrong the command will say so. */
static struct ks_database database_of(const struct call *c, struct slice text)
{
    int64_t number;
    bool good = parse_i64(text, &number) && number >= 0 && number < ks_databases(c->ks->shared);
    return c->ks->databases[good ? number : c->database];
}

/* The same name there is its second key. */
void move_other_database(struct call *c)
{
    c->keys[1] = c->keys[0];
    key_move(&c->keys[1], database_of(c, c->argv[2]));
    c->key_count = 2;
}

void copy_other_database(struct call *c)
{
    for (uint32_t i = 3; i + 1 < c->argc; i++)
        if (slice_equal_word(c->argv[i], "db"))
            key_move(&c->keys[1], database_of(c, c->argv[i + 1]));
}

/* Only Valkey 9.2 has REPLACE, so replicas get a DEL in the target database and a plain MOVE. */
static void move_replace_propagate(struct call *c, uint16_t database, bool replaced)
{
    if (!repl_is_on(c->worker))
        return;
    if (replaced) {
        repl_runs(c->worker, database);
        call_says(c, SAY_DEL(c->worker->config->lazyfree_lazy_server_del), c->argv[1]);
        repl_runs(c->worker, c->database);
    }
    call_says(c, SAY("MOVE"), c->argv[1], c->argv[2]);
}

void cmd_move(struct call *c)
{
    const struct key *from = &c->keys[0], *to = &c->keys[1];
    int64_t database;
    bool replace = c->argc == 4 && slice_equal_word(c->argv[3], "replace");
    if (c->argc > 3 && !replace) {
        command_reply_arity(c);
        return;
    }
    if (is_single_database_cluster(c)) {
        reply_error(c->reply, "ERR MOVE is not allowed in cluster mode");
        return;
    }
    if (!database_parse(c, c->argv[2], &database))
        return;
    if (database == c->database) {
        reply_error(c->reply, REPLY_SAME_OBJECT);
        return;
    }
    const struct entry *e = ks_find(c->ks, from, KS_READ_NO_STATS);
    const struct entry *old = e ? ks_find(c->ks, to, KS_READ_NO_STATS) : nullptr;
    if (!e || (old && !replace)) {
        reply_i64(c->reply, 0);
        return;
    }
    enum obj_type type = entry_type(e), old_type = old ? entry_type(old) : OBJ_TYPES;
    if (!rename_move(c, from, e, to)) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    if (old)
        call_replaced(c, to, type);
    call_notify(c, NOTIFY_GENERIC, "move_from", from);
    call_notify(c, NOTIFY_GENERIC, "move_to", to);
    call_notify_overwritten(c, to, old_type, type);
    if (replace)
        move_replace_propagate(c, (uint16_t)database, old);
    reply_i64(c->reply, 1);
}

/* ---- COPY ---- */

/* False: an error was replied. */
static bool copy_parse(struct call *c, bool *replace)
{
    int64_t db = c->database;
    *replace = false;
    for (uint32_t i = 3; i < c->argc; i++) {
        if (slice_equal_word(c->argv[i], "replace")) {
            *replace = true;
        } else if (slice_equal_word(c->argv[i], "db") && i + 1 < c->argc) {
            if (!database_parse(c, c->argv[i + 1], &db))
                return false;
            i++;
        } else {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
    }
    if (db != c->database || !slice_equal(c->argv[1], c->argv[2]))
        return true;
    reply_error(c->reply, REPLY_SAME_OBJECT);
    return false;
}

void cmd_copy(struct call *c)
{
    bool replace;
    if (!copy_parse(c, &replace))
        return;
    const struct entry *e = ks_find(c->ks, &c->keys[0], 0);
    const struct key *to = &c->keys[1];
    const struct entry *old = e ? ks_find(c->ks, to, KS_READ_NO_STATS) : NULL;
    if (!e || (!replace && old)) {
        reply_i64(c->reply, 0);
        return;
    }
    if (entry_type(e) != OBJ_STRING &&
        call_is_long(c, object_count(entry_type(e), entry_object(e))))
        return;
    struct entry *copy = call_entry_copy(c, to, e);
    if (!copy) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    enum obj_type old_type = call_notify_old_type(c, to);
    ks_put(c->ks, to, copy);
    if (old)
        call_replaced(c, to, entry_type(copy));
    call_notify(c, NOTIFY_GENERIC, "copy_to", to);
    call_notify_overwritten(c, to, old_type, entry_type(copy));
    reply_i64(c->reply, 1);
}
