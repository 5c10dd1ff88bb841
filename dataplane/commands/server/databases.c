/* Commands on whole databases, and on whole hash slots. */
#include "databases.h"
#include <stdio.h>
#include "blocking.h"
#include "claim.h"
#include "cluster_cmd.h"
#include "cluster_view.h"
#include "each_lcore.h"
#include "families.h"
#include "hash_slots.h"
#include "keyhash.h"
#include "notify.h"
#include "numbers.h"
#include "occupied.h"
#include "persistence_worker.h"
#include "propagate.h"
#include "rdb_save.h"
#include "tracking.h"

/* Returns the number of keys outside the slots that this node or its primary is importing. They are
 * added up, because a difference would include the keys that other lcores import meanwhile. */
static uint64_t visible_keys(const struct call *c, struct slot_moves *moves)
{
    uint64_t visible = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        uint32_t count = ks_hash_slot_count(c->ks->shared, c->database, slot);
        if (count > 0 && !slot_moves_hide(moves, slot))
            visible += count;
    }
    return visible;
}

void cmd_dbsize(struct call *c)
{
    struct slot_moves *moves = &c->worker->node->persistence->moves;
    uint64_t keys =
        slot_moves_any(moves) ? visible_keys(c, moves) : ks_size(c->ks->shared, c->database).keys;
    reply_i64(c->reply, (int64_t)keys);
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

/* Returns true for a command of the AOF or the primary that no other write can run beside: the
 * earlier commands of the stream have finished, and clients cannot write. */
static bool is_only_writer(const struct call *c)
{
    return call_is_applied(c) && !ks_is_own(c->ks) && c->worker->config->replica_read_only;
}

/* Waits for writers that locked a slot before this command's claim was granted. Their writes must
 * precede the flush, in the keyspace and in the replication stream. The same applies to blocked
 * clients that those writes serve: if one of them is queued after this claim, the claim is released
 * and the command restarts. If this returns false, the handler must return. */
static bool drain_writers(struct call *c)
{
    if (!is_only_writer(c) && !call_each_lcore(c, NULL))
        return false;
    if (!call_is_nested(c) && ks_claims_ahead(c->ks))
        call_restart(c);
    return !call_is_deferred(c);
}

void cmd_flushall(struct call *c)
{
    if (!flush_parse(c) || !drain_writers(c))
        return;
    slot_moves_flushed(&c->worker->node->persistence->moves, SLOTS);
    call_says_always(c);
    ks_flush_all(c->ks);
    tracking_flush(c->worker);
    reply_ok(c->reply);
}

/* With a single database, FLUSHDB can flush the whole keyspace in one step. It is not enough that
 * the other databases are empty: a client may be about to write to one of them. */
static bool has_single_database(const struct call *c)
{
    return ks_databases(c->ks->shared) == 1;
}

/* Advances *slot, which starts at 0, to the selected database's next slot with keys. Returns false
 * if there is none. */
static bool occupied_slot_find(const struct call *c, uint32_t *slot)
{
    struct ks_database in = c->ks->databases[c->database];
    uint32_t end = (uint32_t)in.first + in.mask + 1;
    *slot = ks_slot_next(c->ks->shared, *slot > in.first ? *slot : in.first, end);
    return *slot < end;
}

bool flushdb_needs_no_claim(struct call *c)
{
    uint32_t slot = 0;
    /* The database is empty for a moment while DEBUG RELOAD exchanges the data in its barrier. */
    return is_only_writer(c) && !ks_all_is_claimed(c->ks) && !occupied_slot_find(c, &slot);
}

static void database_flush(struct call *c)
{
    if (has_single_database(c)) {
        ks_flush_all(c->ks);
        return;
    }
    for (uint32_t slot = 0; occupied_slot_find(c, &slot); slot++) {
        ks_flush_slot(c->ks, (uint16_t)slot);
        call_pace(c, 1);
    }
}

void cmd_flushdb(struct call *c)
{
    bool claimed = ks_claim_covers_all(c->ks); /* otherwise the database is empty */
    if (!flush_parse(c) || (claimed && !drain_writers(c)))
        return;
    slot_moves_flushed(&c->worker->node->persistence->moves, SLOTS);
    call_says_always(c);
    if (claimed)
        database_flush(c);
    tracking_flush(c->worker);
    reply_ok(c->reply);
}

static bool flushdb_note(struct call *c, struct claim *claim)
{
    bool noted = true;
    if (has_single_database(c))
        return true;
    for (uint32_t slot = 0; noted && occupied_slot_find(c, &slot); slot++)
        noted = claim_note_slot(claim, (uint16_t)slot);
    return noted;
}

const struct command_claims flushdb_claims = {call_claim_whole, flushdb_note};

/* ---- CLUSTER FLUSHSLOT ---- */

#define FLUSH_BATCH_KEYS 32

struct flush_batch {
    struct slice names[FLUSH_BATCH_KEYS];
    unsigned count;
    bool overflowed;
};

static bool hash_slot_parse(struct slice word, uint16_t *hash_slot)
{
    unsigned number;
    if (!slot_number_parse(word, &number))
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

enum slot_flush { SLOT_FLUSH_SYNC, SLOT_FLUSH_ASYNC, SLOT_FLUSH_TRIM };

/* Propagated as one DEL for each key, because Redis and older replicas do not know the command.
 * The DEL comes first: the name belongs to the entry, and call_says() may yield. */
static void hash_slot_flush(struct call *c, uint16_t database, uint16_t hash_slot,
                            enum slot_flush how)
{
    struct ks_hash_slot_scan scan = {database, hash_slot, 0};
    struct flush_batch batch;
    slot_moves_flushed(&c->worker->node->persistence->moves, hash_slot);
    if (repl_is_on(c->worker))
        repl_runs(c->worker, database);
    do {
        uint64_t cursor = scan.cursor;
        batch.count = 0;
        batch.overflowed = false;
        ks_hash_slot_scan(c->ks, &scan, flush_batch_add, &batch);
        for (unsigned i = 0; i < batch.count; i++) {
            const struct key key = key_in(c->ks->databases[database], batch.names[i]);
            call_says(c, SAY_DEL(how != SLOT_FLUSH_SYNC), key.name);
            /* Trimmed keys live on in another node, so there is no event for them. */
            if (ks_delete(c->ks, &key) && how != SLOT_FLUSH_TRIM)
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
        hash_slot_flush(c, (uint16_t)database, hash_slot,
                        lazy ? SLOT_FLUSH_ASYNC : SLOT_FLUSH_SYNC);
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

const struct command_claims flushslot_claims = {call_claim_whole, flushslot_note};

/* ---- TRIMSLOTS ---- */

#define TRIM_ERROR_SIZE 80

/* Adds one range to *slots. Returns NULL, or an error text, which may be stored in error. */
static const char *trim_range_add(const struct slice bounds[2], struct hash_slot_set *slots,
                                  char error[TRIM_ERROR_SIZE])
{
    unsigned first, last;
    if (!slot_number_parse(bounds[0], &first) || !slot_number_parse(bounds[1], &last))
        return "ERR Invalid or out of range slot";
    if (first > last) {
        snprintf(error, TRIM_ERROR_SIZE,
                 "ERR start slot number %u is greater than end slot number %u", first, last);
        return error;
    }
    for (unsigned slot = first; slot <= last; slot++) {
        if (hash_slot_set_has(slots, slot)) {
            snprintf(error, TRIM_ERROR_SIZE, "ERR Slot %u specified multiple times", slot);
            return error;
        }
    }
    hash_slot_set_add(slots, first, last);
    return NULL;
}

/* Parses RANGES count first last ... into *slots. Returns as trim_range_add() does. */
static const char *trim_parse(const struct call *c, struct hash_slot_set *slots,
                              char error[TRIM_ERROR_SIZE])
{
    int64_t count;
    const char *wrong = NULL;
    *slots = (struct hash_slot_set){0};
    if (!slice_equal_word(c->argv[1], "ranges"))
        return "ERR missing ranges argument";
    if (!parse_i64(c->argv[2], &count))
        return "ERR value is not an integer or out of range";
    if (count < 1 || count > SLOTS || c->argc != 3 + 2 * count)
        return "ERR invalid number of ranges";
    for (uint32_t i = 3; !wrong && i < c->argc; i += 2)
        wrong = trim_range_add(&c->argv[i], slots, error);
    return wrong;
}

/* Returns false, after an error reply, if this node's shard serves or imports one of the slots. */
static bool trim_is_allowed(struct call *c, const struct hash_slot_set *slots)
{
    const struct cluster_view *view = cluster_view_get(c->worker->node->cluster);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (!hash_slot_set_has(slots, slot))
            continue;
        unsigned entry = view ? cluster_view_entry(view, slot) : CLUSTER_VIEW_SELF;
        unsigned owner = entry & CLUSTER_VIEW_OWNER;
        if (owner == CLUSTER_VIEW_SELF || entry & CLUSTER_VIEW_IMPORTING ||
            (owner != CLUSTER_VIEW_NONE && owner == view->self_primary)) {
            reply_errorf(c->reply, "ERR the slot %u is served by this node", slot);
            return false;
        }
    }
    return true;
}

static bool may_have_keys(const struct call *c, unsigned database, unsigned hash_slot)
{
    uint16_t slot = ks_slot_in(c->ks->databases[database], (uint16_t)hash_slot);
    return ks_slot_count(c->ks->shared, slot) > 0;
}

/* The primary's command is not checked against the cluster view, which may lag behind the
 * replication stream. A standalone replica executes it too. */
void cmd_trimslots(struct call *c)
{
    struct hash_slot_set slots;
    char text[TRIM_ERROR_SIZE];
    bool applied = call_is_applied(c);
    if (!applied && !cluster_is_enabled(c))
        return;
    const char *error = trim_parse(c, &slots, text);
    if (error) {
        reply_error(c->reply, error);
        return;
    }
    if (!drain_writers(c) || (!applied && !trim_is_allowed(c, &slots)))
        return;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (!hash_slot_set_has(&slots, slot))
            continue;
        for (unsigned database = 0; database < ks_databases(c->ks->shared); database++)
            if (may_have_keys(c, database, slot))
                hash_slot_flush(c, (uint16_t)database, (uint16_t)slot, SLOT_FLUSH_TRIM);
        call_pace(c, 1);
    }
    slot_moves_trimmed(&c->worker->node->persistence->moves, &slots);
    reply_ok(c->reply);
}

static bool trimslots_note(struct call *c, struct claim *claim)
{
    struct hash_slot_set slots;
    char text[TRIM_ERROR_SIZE];
    bool noted = true;
    if (trim_parse(c, &slots, text) != NULL)
        return true;
    for (unsigned slot = 0; slot < SLOTS && noted; slot++) {
        if (!hash_slot_set_has(&slots, slot))
            continue;
        for (unsigned database = 0; database < ks_databases(c->ks->shared) && noted; database++)
            if (may_have_keys(c, database, slot))
                noted =
                    claim_note_slot(claim, ks_slot_in(c->ks->databases[database], (uint16_t)slot));
    }
    return noted;
}

const struct command_claims trimslots_claims = {call_claim_whole, trimslots_note};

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

static void swap_follow(struct worker *w)
{
    w->databases_moved(w);
    blocking_ready_set_aside(w);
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
        rdb_swap_count(c->worker->node);
        /* After this, no lcore holds a slot number that was computed before the swap. */
        bool visited = call_each_lcore(c, swap_follow);
        tracking_flush(c->worker); /* the same key names now have different values */
        call_exclusive_end(c);
        if (!visited)
            return;
        blocking_ready_collect(c->worker);
    }
    reply_ok(c->reply);
}
