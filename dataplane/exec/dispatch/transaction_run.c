#include "transaction_run.h"
#include <stdlib.h>
#include "acl_log.h"
#include "blocking.h"
#include "channels.h"
#include "check.h"
#include "claim.h"
#include "dispatch.h"
#include "gate.h"
#include "in_place.h"
#include "permit.h"
#include "propagate.h"
#include "queued_cost.h"
#include "session.h"
#include "transaction.h"

#define UNWATCH_PIECE 64
#define EXEC_COMMANDS_MAX 256
#define EXEC_KEYS_MAX 512

void call_unwatch(struct call *c)
{
    while (transaction_unwatch_some(c->session, UNWATCH_PIECE))
        call_pace(c, 2 * UNWATCH_PIECE);
}

/* ---- which keys ---- */

static bool reaches_elsewhere(struct ks *ks, const struct queued_command *q)
{
    return command_spans_databases(&(struct call){.ks = ks,
                                                  .command = q->command,
                                                  .argv = q->argv,
                                                  .argc = q->argc,
                                                  .database = q->database});
}

/* It may look at any, or change them. */
static bool keys_unknown(struct ks *ks, const struct queued_command *q)
{
    return q->command->flags & CMD_LOCK_ALL ||
           (q->command->other_database && reaches_elsewhere(ks, q)) ||
           (q->command->any_key && q->command->any_key(q->argv, q->argc));
}

/* Of all commands at once: DEBUG is one of those for administrators. */
static bool may_change(const struct transaction *t)
{
    return t->command_flags & (CMD_WRITE | CMD_LOCK_ALL | CMD_ADMIN);
}

/* The keys of a transaction that runs without time slices, hashed once, and the slots to lock. */
struct key_list {
    unsigned key_count, slot_count;
    uint16_t last_database; /* of the last key */
    uint16_t slots[KS_LOCK_MANY_MAX];
    uint16_t key_counts[EXEC_COMMANDS_MAX]; /* by command */
    struct key keys[EXEC_KEYS_MAX];         /* of all commands, in order */
};

static bool key_list_add_slot(struct key_list *l, uint16_t slot)
{
    if (l->slot_count > 0 && l->slots[l->slot_count - 1] == slot)
        return true;
    if (l->slot_count == KS_LOCK_MANY_MAX)
        return false;
    l->slots[l->slot_count++] = slot;
    return true;
}

/* Without keys, and not O(1): KEYS, SCAN, RANDOMKEY, INFO … proceed in pieces here, too. CLIENT
 * KILL and the like ask all lcores. PUBLISH compares with all patterns. */
static bool may_take_long(const struct channels *channels, const struct queued_command *q)
{
    if (q->command->role == ROLE_PUBLISH)
        return channels_pattern_steps(channels, q->argv[1].len) > CHANNELS_WALK_STEPS;
    return q->command->keys[0].begin == 0 && !(q->command->flags & CMD_FAST) &&
           (q->command->flags & CMD_ADMIN || !(q->command->acl & ACL_CONNECTION));
}

/* Consecutive commands often use the same key, which is then not hashed again. */
static bool key_list_add_key(struct key_list *l, const struct call *c, uint16_t database,
                             struct slice name)
{
    struct key *key = &l->keys[l->key_count++];
    if (l->key_count > 1 && database == l->last_database && slice_equal(key[-1].name, name)) {
        *key = (struct key){.name = name, .hash = key[-1].hash, .slot = key[-1].slot};
        return true;
    }
    *key = key_in(c->ks->databases[database], name);
    l->last_database = database;
    return key_list_add_slot(l, key->slot);
}

static bool key_list_add_command(struct key_list *l, const struct call *c,
                                 const struct queued_command *q)
{
    uint32_t at[KS_LOCK_MANY_MAX];
    int count = 1;
    if (q->command->flags & CMD_ONE_KEY)
        at[0] = (uint32_t)q->command->keys[0].begin;
    else
        count = command_keys(q->command, q->argv, q->argc, at, KS_LOCK_MANY_MAX);
    bool fits = count <= KS_LOCK_MANY_MAX && count <= (int)(EXEC_KEYS_MAX - l->key_count) &&
                !keys_unknown(c->ks, q) && !may_take_long(c->worker->node->channels, q);
    for (int i = 0; i < count && fits; i++)
        fits = key_list_add_key(l, c, q->database, q->argv[at[i]]);
    return fits;
}

/* Returns false if the keys are too many or unknown, or if the transaction is long anyway. */
static bool key_list_fill(struct key_list *l, const struct call *c, const struct transaction *t)
{
    bool fits = true;
    uint16_t *key_count = l->key_counts;
    l->key_count = l->slot_count = 0;
    for (const struct queued_command *q = t->first; q && fits; q = q->next) {
        unsigned before = l->key_count;
        fits = key_list_add_command(l, c, q);
        *key_count++ = (uint16_t)(l->key_count - before);
    }
    for (struct watched_key *k = t->watched; k && fits; k = k->next)
        fits = key_list_add_slot(l, k->key.slot);
    return fits;
}

/* With the slots held nothing can change any more. A watched key whose time has come is deleted
 * here if possible. Either way it has changed, unless it was expired when WATCH saw it. */
static bool exec_is_clean(struct call *c, struct transaction *t)
{
    bool expired = false;
    for (struct watched_key *k = t->watched; k; k = k->next) {
        if (!ks_find_open(c->ks, &k->key, KS_READ_NO_TOUCH | KS_READ_NO_STATS))
            expired |= ks_watch_has_expired(c->ks, &k->watch);
        call_pace(c, 1);
    }
    return !expired && !atomic_load_explicit(&t->dirty, memory_order_acquire);
}

/* One after the other; in pieces each is freed at once, so that the end has less to do. */
static const struct queued_command *exec_next(struct call *c, const struct queued_command *q)
{
    if (likely_true(!c->paced))
        return q->next;
    transaction_shift(c->session);
    call_pace(c, 2);
    return c->session->transaction->first;
}

/* HELLO holds for the commands behind it, in a reply that is collected aside too. */
static void reply_follow_session(struct call *c)
{
    c->reply->protocol = c->session->reply.protocol;
    c->reply->muted |= c->session->reply.muted; /* it has gone */
}

/* Its user's rules are others now than when it was queued, or it is another user. */
static bool may_run(struct call *c)
{
    static const char *const reasons[] = {
        [PERMIT_NO_DATABASE] = "no permission",
        [PERMIT_NO_COMMAND] = "no permission to execute the command or subcommand",
        [PERMIT_NO_KEY] = "no permission to touch the specified keys",
        [PERMIT_NO_CHANNEL] = "no permission to access one of the channels used as arguments",
    };
    uint32_t at;
    enum permit permit = call_permit(c, &at);
    if (likely_true(permit == PERMIT_GIVEN))
        return true;
    acl_log_refused(c, permit, at, ACL_IN_MULTI);
    reply_errorf(c->reply,
                 "NOPERM ACLs rules changed between the moment the transaction was accumulated and "
                 "the EXEC call. This command is no longer allowed for the following reason: %s",
                 reasons[permit]);
    return false;
}

/* A replica that runs out of memory stays readable until its full resync. Its keys must not skip
 * a write and take a later one. The other commands still run, since a standby's record
 * (site_record_log.h) must hide the slots. */
static bool replica_skips(const struct call *c, const struct queued_command *q, uint32_t oom_count)
{
    bool is_replica = c->session->flags & SESSION_PRIMARY && c->worker->follower;
    return is_replica && reply_oom_count != oom_count && q->command->flags & CMD_WRITE;
}

/* l is NULL in a time-sliced EXEC, where SWAPDB may move the keys. */
static void exec_queue(struct call *c, const struct transaction *t, struct key_list *l)
{
    unsigned index = 0, first_key = 0;
    struct worker *w = c->worker;
    uint64_t start_tsc = w->tsc;
    uint32_t oom_count = reply_oom_count;
    c->reply->failed_within = false;
    reply_array(c->reply, t->count);
    for (const struct queued_command *q = t->first; q; q = exec_next(c, q)) {
        struct call nested = call_within(c, q->command, q->argv, q->argc, q->database);
        unsigned key_count = l ? l->key_counts[index++] : 0;
        bool skipped = likely_false(c->reply->failed_within) && replica_skips(c, q, oom_count);
        bool permitted = !skipped && may_run(&nested);
        if (permitted && l && !q->command->other_database) {
            nested.keys = l->keys + first_key;
            nested.key_count = key_count;
            command_call_keyed(&nested);
        } else if (permitted) {
            command_call_nested(&nested);
        }
        first_key += key_count;
        c->tracks = nested.tracks; /* CLIENT TRACKING and CACHING hold for those behind them */
        c->reply->failed_within |= c->reply->failed && q->command->flags & CMD_WRITE;
        reply_follow_session(c);
    }
    /* EXEC's own duration is that of the whole; its commands' errors are theirs. */
    w->tsc = start_tsc;
    c->reply->failed = false;
}

static void exec_held(struct call *c, struct transaction *t, struct key_list *l)
{
    if (exec_is_clean(c, t)) {
        call_unwatch(c);
        exec_queue(c, t, l);
    } else {
        gate_reveals_keys(c->worker);
        reply_null_array(c->reply);
    }
}

/* ---- EXEC in pieces ---- */

/* Calls each() for the keys of all queued commands and the watched ones until it returns false.
 * False: it did, or some keys are unknown, or a command has more than KS_LOCK_MANY_MAX. */
static bool exec_each_key(struct ks *ks, const struct transaction *t,
                          bool (*each)(void *arg, const struct queued_command *q,
                                       const struct key *key, bool written),
                          void *arg)
{
    for (const struct queued_command *q = t->first; q; q = q->next) {
        uint32_t at[KS_LOCK_MANY_MAX];
        bool written[KS_LOCK_MANY_MAX];
        int count = command_keys(q->command, q->argv, q->argc, at, KS_LOCK_MANY_MAX);
        if (count > KS_LOCK_MANY_MAX || keys_unknown(ks, q))
            return false;
        if (count > 0)
            command_keys_written(q->command, q->argv, q->argc, written, (uint32_t)count);
        for (int k = 0; k < count; k++) {
            struct key key = key_in(ks->databases[q->database], q->argv[at[k]]);
            if (!each(arg, q, &key, written[k]))
                return false;
        }
    }
    for (const struct watched_key *k = t->watched; k; k = k->next)
        if (!each(arg, NULL, &k->key, false))
            return false;
    return true;
}

static bool key_allowed(void *arg, const struct queued_command *q, const struct key *key,
                        bool written)
{
    struct call *c = arg;
    return q ? command_may_use_key(c->ks, q->command, key, written)
             : ks_claim_allows(c->ks, key, false);
}

/* [locked] */
static bool exec_is_long(struct call *c, const struct transaction *t, const struct key_list *l)
{
    const struct key *key = l->keys;
    const uint16_t *key_count = l->key_counts;
    uint64_t elements = 0;
    for (const struct queued_command *q = t->first; q; q = q->next, key_count++) {
        for (unsigned i = 0; i < *key_count; i++)
            elements += queued_cost(c, q, key++);
        if (elements > WORK_ELEMENTS_MAX || queued_may_be_long(q))
            return true;
    }
    return false;
}

/* In one go, under the locks of its slots, or not at all: then verdict says why. */
static void exec_at_once(struct call *c, struct transaction *t)
{
    struct key_list l;
    if (t->count > EXEC_COMMANDS_MAX || t->arg_count > WORK_ARGS_MAX ||
        t->command_flags & CMD_PARKS || t->queue_bytes > WORK_BYTES_MAX ||
        !key_list_fill(&l, c, t)) {
        c->verdict = CALL_NEEDS_CLAIM;
        return;
    }
    bool claimed = ks_lock_many(c->ks, l.slots, l.slot_count, false);
    if (claimed && !exec_each_key(c->ks, t, key_allowed, c))
        c->verdict = CALL_NEEDS_CLAIM;
    else if (exec_is_long(c, t, &l))
        c->verdict = CALL_NEEDS_CLAIM;
    else
        exec_held(c, t, &l);
    call_log_end(c);
    blocking_serve(c->worker);
    ks_unlock_many(c->ks);
}

struct exec_keys {
    struct claim *claim; /* NULL: only counted */
    unsigned count;
};

static bool key_add(void *arg, const struct queued_command *q, const struct key *key, bool written)
{
    struct exec_keys *keys = arg;
    if (keys->count++ == KS_LOCK_MANY_MAX)
        return false;
    if (keys->claim)
        claim_add_key(keys->claim, key, written);
    return true;
}

static struct claim *claim_make(struct call *c, bool *whole)
{
    const struct transaction *t = c->session->transaction;
    struct exec_keys keys = {0};
    *whole = t->count > EXEC_COMMANDS_MAX || !exec_each_key(c->ks, t, key_add, &keys);
    keys.claim = claim_new(*whole ? 1 : keys.count);
    if (!keys.claim)
        return NULL;
    keys.count = 0;
    if (*whole)
        claim_add_all(keys.claim, may_change(t));
    else
        exec_each_key(c->ks, t, key_add, &keys);
    return keys.claim;
}

static bool claim_note(struct call *c, struct claim *claim)
{
    const struct transaction *t = c->session->transaction;
    bool noted = true;
    for (const struct queued_command *q = t->first; q && noted; q = q->next) {
        struct call queued = call_within(c, q->command, q->argv, q->argc, q->database);
        struct key room[COMMAND_KEYS_INLINE], *allocated = NULL;
        if (q->command->keys[0].begin != 0)
            command_keys_find(&queued, room, &allocated);
        for (uint32_t k = 0; k < queued.key_count && noted; k++)
            noted = claim_note_slot(claim, queued.keys[k].slot);
        if (noted && q->command->claims && q->command->flags & CMD_WRITE)
            noted = q->command->claims->note_slots(&queued, claim);
        free(allocated);
        call_pace(c, 1);
    }
    return noted;
}

const struct command_claims exec_claims = {claim_make, claim_note};

void transaction_run(struct call *c)
{
    struct transaction *t = c->session->transaction;
    if (!c->work)
        exec_at_once(c, t);
    else if (!(t->command_flags & CMD_WRITE) || ks_claim_covers_all(c->ks) ||
             exec_each_key(c->ks, t, key_allowed, c))
        exec_held(c, t, NULL);
    else
        call_restart(c); /* a write must delete an expired key that has another reader */
}
