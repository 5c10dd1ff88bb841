/* Commands on whole databases, and on whole hash slots. */
#include "databases.h"
#include "claim.h"
#include "cluster_cmd.h"
#include "each_lcore.h"
#include "families.h"
#include "hash_slots.h"
#include "keyhash.h"
#include "notify.h"
#include "numbers.h"
#include "propagate.h"
#include "tracking.h"

void cmd_dbsize(struct call *c)
{
    reply_i64(c->reply, (int64_t)ks_size(c->ks->shared, c->database).keys);
}

/* ---- flushing ---- */

static bool flush_parse(struct call *c)
{
    if (c->argc == 1 || (c->argc == 2 && (slice_equal_word(c->argv[1], "sync") ||
                                          slice_equal_word(c->argv[1], "async"))))
        return true;
    reply_error(c->reply, REPLY_SYNTAX);
    return false;
}

/* Waits for writers that locked a slot before this command's claim was granted. Their writes must
 * precede the flush, in the keyspace and in the replication stream. The same applies to blocked
 * clients that those writes serve: if one of them is queued after this claim, the claim is released
 * and the command restarts. If this returns false, the handler must return. */
static bool drain_writers(struct call *c)
{
    if (!call_each_lcore(c, NULL))
        return false;
    if (!call_is_nested(c) && ks_claims_ahead(c->ks))
        call_restart(c);
    return !call_is_deferred(c);
}

void cmd_flushall(struct call *c)
{
    if (!flush_parse(c) || !drain_writers(c))
        return;
    ks_flush_all(c->ks);
    tracking_flush(c->worker);
    call_says_always(c);
    reply_ok(c->reply);
}

/* With a single database, FLUSHDB can flush the whole keyspace in one step. It is not enough that
 * the other databases are empty: a client may be about to write to one of them. */
static bool has_single_database(const struct call *c)
{
    return ks_databases(c->ks->shared) == 1;
}

void cmd_flushdb(struct call *c)
{
    if (!flush_parse(c) || !drain_writers(c))
        return;
    call_says_always(c);
    if (has_single_database(c)) {
        ks_flush_all(c->ks);
    } else {
        struct ks_database in = c->ks->databases[c->database];
        for (uint32_t slot = in.first; slot <= (uint32_t)in.first + in.mask; slot++) {
            if (ks_slot_count(c->ks->shared, (uint16_t)slot) > 0)
                ks_flush_slot(c->ks, (uint16_t)slot);
            call_pace(c, slot % 8 == 0);
        }
    }
    tracking_flush(c->worker);
    reply_ok(c->reply);
}

static struct claim *flushdb_claim(struct call *c, bool *whole)
{
    struct claim *claim = claim_new(1);
    (void)c;
    if (claim)
        claim_add_all(claim, true);
    *whole = true;
    return claim;
}

static bool flushdb_note(struct call *c, struct claim *claim)
{
    struct ks_database in = c->ks->databases[c->database];
    bool noted = true;
    if (has_single_database(c))
        return true;
    for (uint32_t slot = in.first; slot <= (uint32_t)in.first + in.mask && noted; slot++)
        if (ks_slot_count(c->ks->shared, (uint16_t)slot) > 0)
            noted = claim_note_slot(claim, (uint16_t)slot);
    return noted;
}

const struct command_claims flushdb_claims = {flushdb_claim, flushdb_note};

/* ---- CLUSTER FLUSHSLOT ---- */

#define FLUSH_BATCH_KEYS 32

struct flush_batch {
    struct slice names[FLUSH_BATCH_KEYS];
    unsigned count;
    bool overflowed;
};

static bool hash_slot_parse(struct slice word, uint16_t *hash_slot)
{
    int64_t number;
    if (!parse_i64(word, &number) || number < 0 || number >= SLOTS)
        return false;
    *hash_slot = (uint16_t)number;
    return true;
}

static void flush_batch_add(void *arg, const struct entry *e)
{
    struct flush_batch *batch = arg;
    if (batch->count < FLUSH_BATCH_KEYS)
        batch->names[batch->count++] = entry_key(e);
    else
        batch->overflowed = true;
}

/* Propagated as one DEL for each key, because Redis and older replicas do not know the command.
 * The DEL comes first: the name belongs to the entry, and call_says() may yield. */
static void hash_slot_flush(struct call *c, uint16_t database, uint16_t hash_slot, bool lazy)
{
    struct ks_hash_slot_scan scan = {database, hash_slot, 0};
    struct flush_batch batch;
    if (repl_is_on(c->worker))
        repl_runs(c->worker, database, true);
    do {
        uint64_t cursor = scan.cursor;
        batch.count = 0;
        batch.overflowed = false;
        ks_hash_slot_scan(c->ks, &scan, flush_batch_add, &batch);
        for (unsigned i = 0; i < batch.count; i++) {
            const struct key key = key_in(c->ks->databases[database], batch.names[i]);
            call_says(c, SAY_DEL(lazy), key.name);
            if (ks_delete(c->ks, &key))
                call_notify_del(c, &key);
        }
        call_pace(c, 1 + 2 * batch.count);
        if (batch.overflowed)
            scan.cursor = cursor;
    } while (scan.cursor != 0 || batch.overflowed);
}

/* A standalone node also executes it when it comes from a cluster primary or from an AOF. */
void cmd_cluster_flushslot(struct call *c)
{
    uint16_t hash_slot;
    bool lazy = c->argc == 4 && slice_equal_word(c->argv[3], "async");
    if ((!call_is_applied(c) && !cluster_is_enabled(c)) || !cluster_arguments_fit(c))
        return;
    if (!hash_slot_parse(c->argv[2], &hash_slot)) {
        reply_error(c->reply, "ERR Invalid or out of range slot");
        return;
    }
    if (c->argc == 4 && !lazy && !slice_equal_word(c->argv[3], "sync")) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (!drain_writers(c))
        return;
    for (unsigned database = 0; database < ks_databases(c->ks->shared); database++)
        hash_slot_flush(c, (uint16_t)database, hash_slot, lazy);
    reply_ok(c->reply);
}

static bool flushslot_note(struct call *c, struct claim *claim)
{
    uint16_t hash_slot;
    bool noted = true;
    if (!hash_slot_parse(c->argv[2], &hash_slot))
        return true;
    for (unsigned database = 0; database < ks_databases(c->ks->shared) && noted; database++)
        noted = claim_note_slot(claim, ks_slot_in(c->ks->databases[database], hash_slot));
    return noted;
}

const struct command_claims flushslot_claims = {flushdb_claim, flushslot_note};

/* ---- SWAPDB ---- */

struct swap {
    unsigned a, b;
};

static bool swap_parse(struct call *c, struct swap *s)
{
    int64_t a, b, count = ks_databases(c->ks->shared);
    if (c->worker->node->cluster)
        reply_error(c->reply, "ERR SWAPDB is not allowed in cluster mode");
    else if (!parse_i64(c->argv[1], &a) || a < INT32_MIN || a > INT32_MAX)
        reply_error(c->reply, "ERR invalid first DB index");
    else if (!parse_i64(c->argv[2], &b) || b < INT32_MIN || b > INT32_MAX)
        reply_error(c->reply, "ERR invalid second DB index");
    else if (a < 0 || a >= count || b < 0 || b >= count)
        reply_error(c->reply, REPLY_NO_DATABASE);
    else {
        *s = (struct swap){(unsigned)a, (unsigned)b};
        return true;
    }
    return false;
}

void cmd_swapdb(struct call *c)
{
    struct swap s;
    if (!swap_parse(c, &s))
        return;
    call_says_always(c);
    if (s.a != s.b) {
        if (!call_exclusive_begin(c))
            return;
        ks_swap(c->ks->shared, s.a, s.b);
        /* After this, no lcore holds a slot number that was computed before the swap. */
        bool visited = call_each_lcore(c, c->worker->databases_moved);
        tracking_flush(c->worker); /* the same key names now have different values */
        call_exclusive_end(c);
        if (!visited)
            return;
    }
    reply_ok(c->reply);
}
