#include "script_undo.h"
#include <string.h>
#include "aggregate.h"
#include "check.h"
#include "claim.h"
#include "entry.h"
#include "hash.h"
#include "object_type.h"
#include "object.h"
#include "repl_feed.h"
#include "reserve.h"
#include "script_run.h"
#include "set.h"
#include "threshold.h"
#include "undo_log.h"
#include "zset.h"

/* Aggregates up to this size are copied, which is cheaper than an undo log. */
#define COPY_BYTES_MAX THRESHOLD(UNDO, 4096, 0)
/* Where no undo log is possible, aggregates up to this size are copied, in about 10 us. */
#define COPY_WHOLE_BYTES_MAX 32768
/* Limit of one key's undo log. A run that exceeds it restarts with the whole keyspace. */
#define LOG_BYTES_MAX (64u << 20)
/* The same for the number of changed keys, whose records are searched linearly. */
#define KEYS_MAX 1024

/* The undo record of one key. */
struct script_undo {
    struct script_undo *next;
    struct key key;    /* key.name points to name[] */
    struct entry *old; /* NULL if the key did not exist, or if logged is set */
    /* If borrowed is set, old belongs to the keyspace, and state is its entry_state() at
     * that time. A write replaces a string's entry, and the old entry stays valid until this lcore
     * is quiescent, so no copy is needed until the run yields. An aggregate changes in place, so
     * object is a copy of it. */
    bool borrowed;
    uint32_t state;
    void *object;
    bool logged; /* uses an undo log; the next four fields are valid only then */
    bool gone;   /* the script emptied the value; a later value is a new object */
    enum obj_type type;
    int64_t expiry_ms;
    struct undo_log log;
    uint8_t name[];
};

static struct script_undo *undo_find(const struct script_run *run, const struct key *key)
{
    struct script_undo *u = run->undo;
    while (u && (u->key.hash != key->hash || u->key.slot != key->slot))
        u = u->next;
    return u;
}

static bool has_changed(void *arg, const struct key *key)
{
    return undo_find(arg, key);
}

void script_undo_begin(struct script_run *run)
{
    const struct call *c = run->call;
    if (c->paced && ks_claim_covers_all(c->ks))
        return;
    run->deferred = (struct deferred_messages){.has_changed = has_changed, .arg = run};
    defer_messages(c->worker, &run->deferred);
}

/* ---- large aggregates ---- */

/* Returns true if XADD or XTRIM may change idempotent IDs or consumer groups. A field or value that
 * equals such an option only costs time. */
static bool changes_more_than_entries(const struct call *c)
{
    for (uint32_t i = 2; i < c->argc && !(c->argv[i].len == 1 && c->argv[i].data[0] == '*'); i++) {
        struct slice word = c->argv[i];
        if ((word.len == 4 && slice_equal_word(word, "idmp")) ||
            (word.len == 8 && slice_equal_word(word, "idmpauto")) ||
            (word.len == 6 && slice_equal_word(word, "delref")))
            return true;
    }
    return false;
}

/* Returns true if the undo log can record all changes of the command, element by element. */
static bool is_loggable(const struct call *c)
{
    int64_t ttl;
    switch (c->command->undo_log) {
    case UNDO_LOG_ALWAYS:
        return true;
    case UNDO_LOG_WITHOUT_COUNT:
        return c->argc == 2;
    case UNDO_LOG_ENTRIES_ONLY:
        return !changes_more_than_entries(c);
    case UNDO_LOG_POSITIVE_TTL:
        return parse_i64(c->argv[2], &ttl) && ttl > 0;
    default:
        return false;
    }
}

/* The log copies the elements that a command removes, and must not run out of memory halfway.
 * Returns false if the process might lack the memory for a command that removes every element. A
 * probe costs two system calls, so its result is cached briefly. */
static bool log_fits(const struct call *c, const struct entry *e)
{
    enum { STEP_BYTES_PER_BYTE = 32, UNCHECKED_BYTES = 4 << 20, PROBE_LASTS_US = 10000 };
    static _Thread_local size_t probed_bytes;
    static _Thread_local uint64_t probed_until_us;
    size_t bytes = STEP_BYTES_PER_BYTE * object_mem_bytes(entry_type(e), entry_object(e));
    if (bytes <= UNCHECKED_BYTES || (bytes <= probed_bytes && c->worker->now_us < probed_until_us))
        return true;
    if (!reserve_can_map(2 * bytes))
        return false;
    probed_bytes = 2 * bytes;
    probed_until_us = c->worker->now_us + PROBE_LASTS_US;
    return true;
}

static enum script_kept watch(struct script_undo *u, const struct call *c, struct entry *e)
{
    undo_log_unwatch(&u->log);
    u->gone |= !e;
    if (u->gone)
        return SCRIPT_KEPT;
    if (!is_loggable(c) || u->log.bytes > LOG_BYTES_MAX || !log_fits(c, e))
        return SCRIPT_NOT_KEPT;
    undo_log_watch(&u->log, entry_object(e));
    return SCRIPT_KEPT;
}

/* Returns true for a hash, set or sorted set in one block. An undo log would restore neither that
 * encoding nor the order of its elements, and a copy costs no more than a search in it. */
static bool is_compact(const struct entry *e)
{
    const struct object_type *t = object_type(entry_type(e));
    return entry_type(e) != OBJ_LIST && t->block &&
           t->block(entry_object(e), &(struct embedding){0});
}

static bool can_log(const struct entry *e, const struct call *c)
{
    bool has_field_ttls = entry_type(e) == OBJ_HASH && hash_has_times(entry_object(e));
    return !has_field_ttls && is_loggable(c) && log_fits(c, e);
}

void script_undo_called(struct script_run *run)
{
    for (struct script_undo *u = run->undo; u; u = u->next)
        if (u->logged)
            undo_log_unwatch(&u->log);
}

/* ---- saving old values ---- */

static struct script_undo *undo_new(struct script_run *run, const struct key *key)
{
    if (!run->undo) {
        run->undo_scratch = run->state->undo_scratch;
        run->state->undo_scratch = (struct scratch){0};
    }
    struct script_undo *u = scratch_alloc(&run->undo_scratch, sizeof(*u) + key->name.len);
    u->next = run->undo;
    u->key = *key;
    u->key.name.data = u->name;
    u->old = u->object = NULL;
    u->borrowed = u->logged = false;
    if (key->name.len > 0)
        memcpy(u->name, key->name.data, key->name.len);
    run->undo = u;
    run->undo_count++;
    return u;
}

static void copy_if_borrowed(struct ks *ks, struct script_undo *u)
{
    if (u->borrowed)
        u->old = ks_entry_again(ks, u->old, u->state, u->object);
    u->borrowed = false;
}

void script_undo_own(struct script_run *run)
{
    for (struct script_undo *u = run->undo; u; u = u->next)
        copy_if_borrowed(run->call->ks, u);
}

/* Saves the entry e, which is NULL for a missing key. object is the copy of an aggregate, or
 * NULL. */
static void keep_entry(struct script_run *run, const struct key *key, struct entry *e, void *object)
{
    struct script_undo *u = undo_new(run, key);
    if (!e)
        return;
    u->old = e;
    u->borrowed = true;
    u->state = entry_state(e);
    u->object = object;
    if (run->call->paced)
        copy_if_borrowed(run->call->ks, u);
}

static enum script_kept keep_copy(struct script_run *run, const struct key *key, struct entry *e)
{
    const struct pace pace = call_pacer(run->call);
    void *object = object_copy(entry_type(e), entry_object(e), &pace);
    if (!object)
        return SCRIPT_NO_MEMORY;
    keep_entry(run, key, e, object);
    return SCRIPT_KEPT;
}

static void keep_log(struct script_run *run, const struct key *key, struct entry *e)
{
    struct script_undo *u = undo_new(run, key);
    u->logged = true;
    u->gone = false;
    u->log = (struct undo_log){.scratch = &run->undo_scratch};
    u->type = entry_type(e);
    u->expiry_ms = entry_expiry_ms(e);
    undo_log_watch(&u->log, entry_object(e));
}

enum script_kept script_undo_keep(struct script_run *run, const struct call *call,
                                  const struct key *key)
{
    struct script_undo *u = undo_find(run, key);
    if (u && !u->logged)
        return SCRIPT_KEPT;
    /* An expired key is deleted before it is recorded, so that a rollback keeps its DEL. */
    call->ks->writes = true;
    struct entry *e = ks_find(call->ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    call->ks->writes = false;
    if (u)
        return watch(u, call, e);
    if (run->undo_count == KEYS_MAX)
        return SCRIPT_NOT_KEPT;
    if (!e || entry_type(e) == OBJ_STRING) {
        keep_entry(run, key, e, NULL);
        return SCRIPT_KEPT;
    }
    size_t bytes = object_mem_bytes(entry_type(e), entry_object(e));
    if (bytes <= COPY_BYTES_MAX || is_compact(e) ||
        object_type(entry_type(e))->flags & OBJECT_SHARES_PARTS)
        return keep_copy(run, key, e);
    if (can_log(e, call)) {
        keep_log(run, key, e);
        return SCRIPT_KEPT;
    }
    return bytes > COPY_WHOLE_BYTES_MAX ? SCRIPT_NOT_KEPT : keep_copy(run, key, e);
}

/* ---- rollback and commit ---- */

static void replay_undo_log(struct call *c, struct script_undo *u, void *object)
{
    const struct type_limits limits = call_type_limits(c);
    const struct pace pace = call_pacer(c);
    if (u->type == OBJ_HASH)
        hash_ttl_forget(object);
    undo_log_rollback(&u->log, object, &limits, &pace);
}

/* Recreates, from the undo log, an aggregate that the script emptied and thereby deleted. */
static void rebuild(struct call *c, struct script_undo *u)
{
    void *object;
    struct entry *e;
    MUST(object = object_type(u->type)->create());
    /* It may have too few elements to outgrow the compact encoding again. */
    if (u->type == OBJ_HASH)
        MUST(hash_convert(object));
    else if (u->type == OBJ_SET)
        MUST(set_convert(object));
    else if (u->type == OBJ_ZSET)
        MUST(zset_convert(object));
    replay_undo_log(c, u, object);
    enum obj_encoding encoding = object_encoding(u->type, object);
    MUST(e = ks_entry_object(c->ks, &u->key, u->type, encoding, object, EXPIRY_NONE));
    ks_put(c->ks, &u->key, e);
}

/* Deletes a value that the script has created. Its TTL may have passed, but it has never existed
 * for others, so neither a claim nor a pause may keep it as an expired key. */
static void delete_created(struct ks *ks, const struct key *key)
{
    bool applying = ks->applying;
    ks->applying = true;
    ks_delete(ks, key);
    ks->applying = applying;
}

static void restore_from_log(struct call *c, struct script_undo *u)
{
    struct aggregate a;
    undo_log_unwatch(&u->log);
    if (u->gone)
        delete_created(c->ks, &u->key);
    CHECK(aggregate_find(c, &u->key, u->type, &a)); /* the type cannot have changed */
    if (a.object) {
        /* If the command never ran, a snapshot has not preserved the value. */
        bool changed = u->log.last || (u->type == OBJ_HASH && hash_has_times(a.object));
        if (changed)
            replay_undo_log(c, u, a.object);
        aggregate_close(c, &a, changed);
    } else {
        rebuild(c, u);
    }
    MUST(ks_set_expiry(c->ks, &u->key, u->expiry_ms));
}

static void restore(struct call *c, struct script_undo *u)
{
    copy_if_borrowed(c->ks, u);
    if (u->logged)
        restore_from_log(c, u);
    else if (u->old)
        ks_put_back(c->ks, &u->key, u->old);
    else
        delete_created(c->ks, &u->key);
}

/* Releases the undo records, and caches their memory for the next run. */
static void scratch_release(struct script_run *run)
{
    struct scratch *scratch = &run->undo_scratch, *next = &run->state->undo_scratch;
    while (scratch_reuse(scratch))
        call_pace(run->call, 1);
    if (next->last)
        scratch_free(scratch);
    else
        *next = *scratch;
}

void script_undo_rollback(struct script_run *run)
{
    struct call *c = run->call;
    while (run->undo) {
        restore(c, run->undo);
        ks_watch_settle(c->ks, &run->undo->key, false);
        run->undo = run->undo->next;
        call_pace(c, 4);
    }
    scratch_release(run);
    if (repl_is_on(c->worker) && run->end == SCRIPT_NODE_ENDS)
        repl_abandon(c->worker);
    else if (repl_is_on(c->worker) && c->worker->exec->deferred)
        repl_forget(c->worker); /* skipped with the whole keyspace, where nothing was restored */
    defer_messages(c->worker, NULL);
    deferred_messages_drop(&run->deferred);
}

static void drop(struct call *c, struct script_undo *u)
{
    if (u->logged)
        undo_log_unwatch(&u->log);
    if (u->object)
        call_object_free(c, entry_type(u->old), u->object);
    if (u->old && !u->borrowed)
        ks_entry_discard(c->ks, u->old);
}

void script_undo_commit(struct script_run *run)
{
    if (run->undo) {
        for (; run->undo; run->undo = run->undo->next) {
            ks_watch_settle(run->call->ks, &run->undo->key, true);
            drop(run->call, run->undo);
        }
        scratch_release(run);
    }
    defer_messages(run->call->worker, NULL);
    deferred_messages_publish(run->call->worker, &run->deferred);
}
