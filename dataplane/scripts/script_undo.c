#include "script_undo.h"
#include <string.h>
#include "aggregate.h"
#include "check.h"
#include "cut.h"
#include "entry.h"
#include "in_place.h"
#include "object_type.h"
#include "object.h"
#include "repeated_lookups.h"
#include "repl_feed.h"
#include "reserve.h"
#include "script_run.h"
#include "string_undo.h"
#include "threshold.h"
#include "undo_log.h"
#include "value_keeper.h"
#include "xstream_undo.h"

/* Aggregates up to this size are copied, which is cheaper than an undo log. */
#define COPY_BYTES_MAX THRESHOLD(UNDO, 1024, 0)
/* Where no undo log is possible, aggregates up to this size are copied, in about 10 us. */
#define COPY_WHOLE_BYTES_MAX 4096
/* Limit of one key's undo log. A run that exceeds it restarts with the whole keyspace. */
#define LOG_BYTES_MAX (64u << 20)
/* The same for the number of changed keys. */
#define KEYS_MAX 1024
/* Only a run's first keys can have a string's undo log, whose rollback may allocate 1 MB. */
#define EDITED_KEYS_MAX 8
#define BUCKETS_MIN 8

/* The undo record of one key. */
struct script_undo {
    struct script_undo *next, *next_in_bucket;
    struct script_undo *next_in_call; /* valid if in_call is set */
    struct key key;                   /* key.name points to name[] */
    struct entry *old;                /* NULL if the key did not exist */
    /* If borrowed is set, old belongs to the keyspace, and state is its entry_state() at
     * that time. A write replaces a string's entry, and the old entry stays valid until this lcore
     * is quiescent, so no copy is needed until the run yields. An aggregate changes in place, so
     * object is a copy of it, or the aggregate itself if it has a log. */
    bool borrowed, in_call;
    uint32_t state;
    void *object;
    struct logged_value *logged;  /* of the old value, or NULL */
    struct logged_value *current; /* of the key's present value, which RENAME may have brought */
    struct undo_log *edits;       /* of the large string in old, or NULL */
    uint8_t name[];
};

struct logged_value {
    struct undo_log log;
    enum obj_type type;
    void *object;
    struct entry *unlinked; /* its last entry, once it has left the keyspace (value_keeper.h) */
};

static struct script_undo **bucket_of(const struct script_run *run, const struct key *key)
{
    return &run->undo_buckets[key->hash & (run->undo_bucket_count - 1)];
}

static struct script_undo *undo_find(const struct script_run *run, const struct key *key)
{
    struct script_undo *u = run->undo ? *bucket_of(run, key) : NULL;
    while (u && (u->key.hash != key->hash || u->key.slot != key->slot ||
                 !slice_equal(u->key.name, key->name)))
        u = u->next_in_bucket;
    return u;
}

static bool has_changed(void *arg, const struct key *key)
{
    return undo_find(arg, key);
}

void script_undo_begin(struct script_run *run)
{
    const struct call *c = run->call;
    if (run->whole)
        return;
    run->deferred = (struct deferred_messages){.has_changed = has_changed, .arg = run};
    defer_messages(c->worker, &run->deferred);
}

/* ---- large aggregates ---- */

/* Returns true if XADD may change idempotent IDs. A field or value that equals such an option only
 * costs time. */
static bool has_idmp_option(const struct call *c)
{
    for (uint32_t i = 2; i < c->argc && !(c->argv[i].len == 1 && c->argv[i].data[0] == '*'); i++) {
        struct slice word = c->argv[i];
        if ((word.len == 4 && slice_equal_word(word, "idmp")) ||
            (word.len == 8 && slice_equal_word(word, "idmpauto")))
            return true;
    }
    return false;
}

/* Returns true if the undo log can record all changes that the command makes in place. */
static bool is_loggable(const struct call *c, enum obj_type type, const void *object)
{
    uint64_t count;
    switch (c->command->undo_log) {
    case UNDO_LOG_ALWAYS:
        return true;
    case UNDO_LOG_UP_TO_HALF:
        return c->argc == 2 ||
               (parse_u64(c->argv[2], &count) &&
                (count <= object_count(type, object) / 2 || count >= object_count(type, object)));
    case UNDO_LOG_WITHOUT_IDMP:
        return !has_idmp_option(c);
    default:
        return false;
    }
}

/* The log copies the elements that a command removes, and must not run out of memory halfway.
 * Returns false if the process might lack the memory for a command that removes every element. A
 * probe costs two system calls, so its result is cached briefly. */
static bool log_fits(const struct call *c, size_t value_bytes)
{
    enum { STEP_BYTES_PER_BYTE = 32, UNCHECKED_BYTES = 4 << 20, PROBE_LASTS_US = 10000 };
    static thread_local size_t probed_bytes;
    static thread_local uint64_t probed_until_us;
    size_t bytes = STEP_BYTES_PER_BYTE * value_bytes;
    if (bytes <= UNCHECKED_BYTES || (bytes <= probed_bytes && c->worker->now_us < probed_until_us))
        return true;
    if (!reserve_can_map(2 * bytes))
        return false;
    probed_bytes = 2 * bytes;
    probed_until_us = c->worker->now_us + PROBE_LASTS_US;
    return true;
}

/* Returns the entry's value if a log watches it, and otherwise NULL. */
static struct logged_value *watched_value(const struct entry *e)
{
    struct undo_log *l = undo_logs_any() ? undo_log_of(entry_object(e)) : NULL;
    return l ? container_from(l, struct logged_value, log) : NULL;
}

static bool keep_unlinked(struct entry *e)
{
    struct logged_value *v = watched_value(e);
    if (v)
        v->unlinked = e;
    return v;
}

static void watch(struct logged_value *v)
{
    ks_value_keeper = keep_unlinked;
    undo_log_watch(&v->log, v->object);
}

static enum script_kept watch_again(struct logged_value *v, const struct call *c)
{
    if (!is_loggable(c, v->type, v->object) || v->log.bytes > LOG_BYTES_MAX ||
        !log_fits(c, object_expanded_bytes(v->type, v->object)))
        return SCRIPT_NOT_KEPT;
    watch(v);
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

static bool records_steps(enum obj_type type)
{
    return type == OBJ_HASH || type == OBJ_LIST || type == OBJ_SET || type == OBJ_ZSET ||
           type == OBJ_STREAM || type == OBJ_BLOOM;
}

/* Returns the watched value under the key, even if a replica hides it as expired. */
static struct logged_value *watched_under(struct ks *ks, const struct key *key)
{
    bool applying = ks->applying;
    ks->applying = true;
    const struct entry *e = ks_find_open(ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    ks->applying = applying;
    return e && entry_type(e) != OBJ_STRING ? watched_value(e) : NULL;
}

void script_undo_called(struct script_run *run)
{
    struct script_undo *first = run->undo_in_call;
    /* A command with several keys may have moved a value to another one. */
    bool may_have_moved = first && first->next_in_call && undo_logs_any();
    for (struct script_undo *u = first; u; u = u->next_in_call) {
        if (u->current && u->current->unlinked) {
            undo_log_unwatch(&u->current->log);
            u->current = NULL;
        }
        if (may_have_moved)
            u->current = watched_under(run->call->ks, &u->key);
    }
    for (struct script_undo *u = first; u; u = u->next_in_call) {
        if (u->current)
            undo_log_unwatch(&u->current->log);
        if (u->edits)
            undo_log_unwatch(u->edits);
        u->in_call = false;
    }
    run->undo_in_call = NULL;
}

/* ---- saving old values ---- */

static void call_add(struct script_run *run, struct script_undo *u)
{
    u->in_call = true;
    u->next_in_call = run->undo_in_call;
    run->undo_in_call = u;
}

static void bucket_add(struct script_run *run, struct script_undo *u)
{
    struct script_undo **bucket = bucket_of(run, &u->key);
    u->next_in_bucket = *bucket;
    *bucket = u;
}

static void buckets_resize(struct script_run *run, uint32_t count)
{
    size_t bytes = count * sizeof(*run->undo_buckets);
    run->undo_buckets = memset(scratch_alloc(&run->undo_scratch, bytes), 0, bytes);
    run->undo_bucket_count = count;
    for (struct script_undo *u = run->undo; u; u = u->next)
        bucket_add(run, u);
}

static struct script_undo *undo_new(struct script_run *run, const struct key *key)
{
    if (!run->undo) {
        run->undo_scratch = run->state->undo_scratch;
        run->state->undo_scratch = (struct scratch){0};
        buckets_resize(run, BUCKETS_MIN);
    } else if (run->undo_count == 2 * run->undo_bucket_count) {
        buckets_resize(run, 8 * run->undo_bucket_count);
    }
    struct script_undo *u = scratch_alloc(&run->undo_scratch, sizeof(*u) + key->name.len);
    u->next = run->undo;
    u->key = *key;
    u->key.name.data = u->name;
    u->old = u->object = NULL;
    u->borrowed = false;
    u->logged = u->current = NULL;
    u->edits = NULL;
    if (key->name.len > 0)
        memcpy(u->name, key->name.data, key->name.len);
    run->undo = u;
    run->undo_count++;
    bucket_add(run, u);
    call_add(run, u);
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

/* Saves the entry e, which is NULL for a missing key. object is NULL for a string. */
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

/* A large string stays open while its entry is borrowed. Copying the entry seals it. */
static void keep_string(struct script_run *run, const struct key *key, struct entry *e)
{
    keep_entry(run, key, e, NULL);
    struct script_undo *u = run->undo;
    if (!u->borrowed || !entry_big(e))
        return;
    if (run->undo_count > EDITED_KEYS_MAX) {
        bigstr_seal(entry_big(e));
        return;
    }
    u->edits = scratch_alloc(&run->undo_scratch, sizeof(*u->edits));
    *u->edits = (struct undo_log){.scratch = &run->undo_scratch};
    undo_log_watch(u->edits, entry_big(e));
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
    keep_entry(run, key, e, entry_object(e));
    struct logged_value *v = scratch_alloc(&run->undo_scratch, sizeof(*v));
    *v = (struct logged_value){
        .log.scratch = &run->undo_scratch, .type = entry_type(e), .object = entry_object(e)};
    run->undo->logged = run->undo->current = v;
    watch(v);
    if (v->type == OBJ_STREAM)
        xstream_undo_begin(v->object);
}

enum script_kept script_undo_keep(struct script_run *run, const struct call *call,
                                  const struct key *key)
{
    struct script_undo *u = undo_find(run, key);
    if (u && u->in_call)
        return SCRIPT_KEPT;
    if (u) {
        if (u->current && watch_again(u->current, call) != SCRIPT_KEPT)
            return SCRIPT_NOT_KEPT;
        if (u->edits)
            undo_log_watch(u->edits, entry_big(u->old));
        call_add(run, u);
        return SCRIPT_KEPT;
    }
    /* An expired key is deleted before it is recorded, so that a rollback keeps its DEL. */
    call->ks->writes = true;
    struct entry *e = ks_find_open(call->ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    call->ks->writes = false;
    if (run->undo_count == KEYS_MAX)
        return SCRIPT_NOT_KEPT;
    if (!e || entry_type(e) == OBJ_STRING) {
        keep_string(run, key, e);
        return SCRIPT_KEPT;
    }
    size_t bytes = object_expanded_bytes(entry_type(e), entry_object(e));
    if (bytes <= COPY_BYTES_MAX || is_compact(e))
        return keep_copy(run, key, e);
    if (records_steps(entry_type(e)) && is_loggable(call, entry_type(e), entry_object(e)) &&
        log_fits(call, bytes)) {
        keep_log(run, key, e);
        return SCRIPT_KEPT;
    }
    if (bytes <= COPY_WHOLE_BYTES_MAX || object_type(entry_type(e))->flags & OBJECT_SHARES_PARTS)
        return keep_copy(run, key, e);
    return SCRIPT_NOT_KEPT;
}

/* ---- rollback and commit ---- */

/* If the command never ran, a snapshot has not preserved the value yet, and may be reading it. */
static void snapshot_keep(struct ks *ks, const struct key *key)
{
    bool held = ks_holds(ks, key->slot);
    if (!held)
        ks_lock(ks, key->slot);
    ks_cut_keep(ks, key);
    if (!held)
        ks_unlock(ks, key->slot);
}

static void logs_replay(struct script_run *run)
{
    const struct type_limits limits = call_type_limits(run->call);
    const struct pace pace = call_pacer(run->call);
    for (struct script_undo *u = run->undo; u; u = u->next) {
        if (!u->logged)
            continue;
        if (ks_cut_lives(run->call->ks))
            snapshot_keep(run->call->ks, &u->key);
        undo_log_rollback(&u->logged->log, u->object, &limits, &pace);
    }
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

/* Replaces the saved entry, whose string has been edited in place, by one with the old value. */
static void edits_revert(struct call *c, struct script_undo *u)
{
    const struct pace pace = call_pacer(c);
    struct entry *edited = u->old;
    struct bigstr *old = string_undo_rollback(u->edits, entry_big(edited), &pace);
    MUST(u->old = ks_entry_big(c->ks, &u->key, old, entry_expiry_ms(edited)));
    entry_past_copy(u->old, edited);
    ks_entry_discard(c->ks, edited);
}

/* A logged value under the key is unlinked but not freed: an old entry refers to it. */
static void restore(struct call *c, struct script_undo *u)
{
    copy_if_borrowed(c->ks, u);
    if (u->edits && u->edits->last)
        edits_revert(c, u);
    if (u->current)
        watch(u->current);
    if (u->old)
        ks_put_back(c->ks, &u->key, u->old);
    else
        delete_created(c->ks, &u->key);
    if (u->current)
        undo_log_unwatch(&u->current->log);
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
    script_undo_called(run);
    logs_replay(run);
    for (struct script_undo *u = run->undo; u; u = u->next) {
        restore(c, u);
        ks_watch_settle(c->ks, &u->key, false);
        call_pace(c, 4);
    }
    for (; run->undo; run->undo = run->undo->next) {
        const struct logged_value *v = run->undo->logged;
        CHECK(!v || v->unlinked);
        if (v)
            ks_kept_retire(c->ks, v->unlinked, false);
    }
    scratch_release(run);
    if (repl_is_on(c->worker) && run->end == SCRIPT_NODE_ENDS)
        repl_abandon(c->worker);
    else if (repl_is_on(c->worker) && c->worker->exec->deferred)
        repl_forget(c->worker); /* skipped with the whole keyspace, where nothing was restored */
    defer_messages(c->worker, NULL);
    deferred_messages_drop(&run->deferred);
    /* The dropped events are published by the next run, whose calls also count again. */
    lookups_published_forget();
    lookups_begin();
}

static void drop(struct call *c, struct script_undo *u)
{
    if (u->logged && u->logged->unlinked)
        ks_kept_retire(c->ks, u->logged->unlinked, true);
    if (u->object && !u->logged)
        call_object_free(c, entry_type(u->old), u->object);
    if (u->old && !u->borrowed)
        ks_entry_discard(c->ks, u->old);
}

void script_undo_commit(struct script_run *run)
{
    if (run->undo) {
        script_undo_called(run);
        for (; run->undo; run->undo = run->undo->next) {
            ks_watch_settle(run->call->ks, &run->undo->key, true);
            drop(run->call, run->undo);
        }
        scratch_release(run);
    }
    defer_messages(run->call->worker, NULL);
    deferred_messages_publish(run->call->worker, &run->deferred);
}
