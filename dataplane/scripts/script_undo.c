#include "script_undo.h"
#include <string.h>
#include "aggregate.h"
#include "check.h"
#include "claim.h"
#include "entry.h"
#include "hash.h"
#include "object.h"
#include "repl_feed.h"
#include "reserve.h"
#include "script_run.h"
#include "undo_log.h"

/* Aggregates up to so many bytes are copied: it costs less than a log of their elements, … */
#define COPY_BYTES_MAX 4096
/* … or some 10 us, where there can be none. */
#define COPY_WHOLE_BYTES_MAX 32768
/* Of the log of one key; a run that changes more needs the whole keyspace. */
#define LOG_BYTES_MAX (64u << 20)

/* What has become of one key. */
struct script_undo {
    struct script_undo *next;
    struct key key;    /* name follows */
    struct entry *old; /* NULL: there was none, or it has a log */
    /* old is the keyspace's, and was in that state (entry_state()). Writes replace strings, and
     * what they replace lives until this lcore is quiescent: so no copy is needed until others run.
     * An aggregate changes in place: object is a copy of it. */
    bool lent;
    uint32_t state;
    void *object;
    bool logged; /* only then: */
    bool gone;   /* the script has emptied it; what came later is new */
    enum obj_type type;
    int64_t expiry_ms;
    struct undo_log log;
    uint8_t name[];
};

static struct script_undo *kept_of(const struct script_run *run, const struct key *key)
{
    struct script_undo *u = run->undo;
    while (u && (u->key.hash != key->hash || u->key.slot != key->slot))
        u = u->next;
    return u;
}

static bool has_changed(void *arg, const struct key *key)
{
    return kept_of(arg, key);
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

static bool is_named(const struct call *c, const char *const *names)
{
    while (*names && strcmp(c->command->name, *names) != 0)
        names++;
    return *names;
}

/* EXPIRE with a time that has passed deletes the key. */
static bool sets_expiry(const struct call *c)
{
    static const char *const names[] = {"expire", "pexpire", NULL}, *const persist[] = {"persist",
                                                                                        NULL};
    int64_t time;
    return is_named(c, persist) || (is_named(c, names) && parse_i64(c->argv[2], &time) && time > 0);
}

/* It changes elements one by one, in ways that the log knows. */
static bool leaves_steps(const struct call *c)
{
    static const char *const streams[] = {"xadd", "xdel", "xtrim", NULL};
    static const char *const pop[] = {"spop", NULL};
    const uint32_t acl = c->command->acl;
    if (acl & ACL_STREAM)
        return is_named(c, streams);
    if (!(acl & (ACL_HASH | ACL_LIST | ACL_SET | ACL_SORTEDSET | ACL_GEO)))
        return sets_expiry(c);
    for (unsigned i = 0; i < KEY_SPECS_MAX; i++)
        if (c->command->keys[i].flags & KEY_OW)
            return false;
    return c->argc == 2 || !is_named(c, pop); /* SPOP with a count may exchange the whole set */
}

/* The log copies what a command removes, and cannot fail in the middle of it. Returns false if the
 * process may not have the memory for a command that removes every element. A probe costs two
 * system calls, so its result is kept for a while. */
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
    if (!leaves_steps(c) || u->log.bytes > LOG_BYTES_MAX || !log_fits(c, e))
        return SCRIPT_NOT_KEPT;
    undo_log_watch(&u->log, entry_object(e));
    return SCRIPT_KEPT;
}

static bool can_log(const struct entry *e, const struct call *c)
{
    bool has_times = entry_type(e) == OBJ_HASH && hash_has_times(entry_object(e));
    return !has_times && leaves_steps(c) && log_fits(c, e);
}

void script_undo_called(struct script_run *run)
{
    for (struct script_undo *u = run->undo; u; u = u->next)
        if (u->logged)
            undo_log_unwatch(&u->log);
}

/* ---- keeping ---- */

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
    u->lent = u->logged = false;
    if (key->name.len > 0)
        memcpy(u->name, key->name.data, key->name.len);
    run->undo = u;
    return u;
}

static void own(struct ks *ks, struct script_undo *u)
{
    if (u->lent)
        u->old = ks_entry_again(ks, u->old, u->state, u->object);
    u->lent = false;
}

void script_undo_own(struct script_run *run)
{
    for (struct script_undo *u = run->undo; u; u = u->next)
        own(run->call->ks, u);
}

/* e may be NULL; object: a copy of an aggregate's. */
static void keep_entry(struct script_run *run, const struct key *key, struct entry *e, void *object)
{
    struct script_undo *u = undo_new(run, key);
    if (!e)
        return;
    u->old = e;
    u->lent = true;
    u->state = entry_state(e);
    u->object = object;
    if (run->call->paced)
        own(run->call->ks, u);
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
    struct script_undo *u = kept_of(run, key);
    if (u && !u->logged)
        return SCRIPT_KEPT;
    struct entry *e = ks_find(run->call->ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    if (u)
        return watch(u, call, e);
    if (!e || entry_type(e) == OBJ_STRING) {
        keep_entry(run, key, e, NULL);
        return SCRIPT_KEPT;
    }
    size_t bytes = object_mem_bytes(entry_type(e), entry_object(e));
    if (bytes > COPY_BYTES_MAX && can_log(e, call)) {
        keep_log(run, key, e);
        return SCRIPT_KEPT;
    }
    return bytes > COPY_WHOLE_BYTES_MAX ? SCRIPT_NOT_KEPT : keep_copy(run, key, e);
}

/* ---- the end ---- */

static void steps_take_back(struct call *c, struct script_undo *u, void *object)
{
    const struct type_limits limits = call_type_limits(c);
    const struct pace pace = call_pacer(c);
    if (u->type == OBJ_HASH)
        hash_ttl_forget(object);
    undo_log_rollback(&u->log, object, &limits, &pace);
}

/* The script has emptied the value, which deleted the key. */
static void rebuild(struct call *c, struct script_undo *u)
{
    void *object;
    struct entry *e;
    MUST(object = aggregate_object_new(u->type));
    steps_take_back(c, u, object);
    enum obj_encoding encoding = object_encoding(u->type, object);
    MUST(e = ks_entry_object(c->ks, &u->key, u->type, encoding, object, EXPIRY_NONE));
    ks_put(c->ks, &u->key, e);
}

static void take_back(struct call *c, struct script_undo *u)
{
    struct aggregate a;
    undo_log_unwatch(&u->log);
    if (u->gone)
        ks_delete(c->ks, &u->key);
    CHECK(aggregate_find(c, &u->key, u->type, &a)); /* only its elements were changed */
    if (a.object) {
        steps_take_back(c, u, a.object);
        aggregate_close(c, &a, true);
    } else {
        rebuild(c, u);
    }
    MUST(ks_set_expiry(c->ks, &u->key, u->expiry_ms));
}

static void put_back(struct call *c, struct script_undo *u)
{
    own(c->ks, u);
    if (u->logged)
        take_back(c, u);
    else if (u->old)
        ks_put_back(c->ks, &u->key, u->old);
    else
        ks_delete(c->ks, &u->key);
}

/* The next run gets what the notes lay in. */
static void room_give(struct script_run *run)
{
    struct scratch *room = &run->undo_scratch, *next = &run->state->undo_scratch;
    while (scratch_reuse(room))
        call_pace(run->call, 1);
    if (next->last)
        scratch_free(room);
    else
        *next = *room;
}

void script_undo_rollback(struct script_run *run)
{
    struct call *c = run->call;
    while (run->undo) {
        put_back(c, run->undo);
        ks_watch_settle(c->ks, &run->undo->key, false);
        run->undo = run->undo->next;
        call_pace(c, 4);
    }
    room_give(run);
    if (repl_is_on(c->worker) && run->end == SCRIPT_NODE_ENDS)
        repl_abandon(c->worker);
    else if (repl_is_on(c->worker) && c->worker->exec->deferred)
        repl_forget(c->worker); /* a run with the whole keyspace has restored nothing */
    defer_messages(c->worker, NULL);
    deferred_messages_drop(&run->deferred);
}

static void drop(struct call *c, struct script_undo *u)
{
    if (u->logged)
        undo_log_unwatch(&u->log);
    if (u->object)
        call_object_free(c, entry_type(u->old), u->object);
    if (u->old && !u->lent)
        ks_entry_discard(c->ks, u->old);
}

void script_undo_commit(struct script_run *run)
{
    if (run->undo) {
        for (; run->undo; run->undo = run->undo->next) {
            ks_watch_settle(run->call->ks, &run->undo->key, true);
            drop(run->call, run->undo);
        }
        room_give(run);
    }
    defer_messages(run->call->worker, NULL);
    deferred_messages_publish(run->call->worker, &run->deferred);
}
