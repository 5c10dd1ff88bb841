/* The sender's fiber: it makes slots live, from the backlog or by reconciliation. */
#include <inttypes.h>
#include <stdlib.h>
#include "barrier.h"
#include "cluster_view.h"
#include "functions.h"
#include "hash_slots.h"
#include "log.h"
#include "numbers.h"
#include "repl_log.h"
#include "scrub_digest.h"
#include "sender.h"

#define NO_OFFSET UINT64_MAX
/* A key above this scrub_entry_cost() is compared under a claim of its own, in time slices. */
#define WALK_COST_MAX 512

static void protocol_error(struct sender *s)
{
    export_fail(&s->link.export, "The standby has sent an invalid message");
}

/* ---- resuming ---- */

struct resume {
    uint64_t offsets[SLOTS];
    struct site_offset least;
};

static bool log_has(const struct worker *w, const struct site_offset *o)
{
    const struct repl_view *view = repl_view_get(&w->node->repl);
    const struct repl_log *log = w->node->repl_log;
    if (!repl_log_on(log) || o->offset < repl_log_start(log) || o->offset > repl_log_end(log) ||
        o->database >= ks_databases(w->ks->shared))
        return false;
    return strcmp(o->id, view->replid) == 0 ||
           (strcmp(o->id, view->replid2) == 0 && (int64_t)o->offset < view->second_offset);
}

/* A slot with the seal at which this shard was promoted continues in this shard's own log. */
static bool from_take(struct sender *s, const struct resp_command *m, struct resume *resume)
{
    const struct worker *w = s->link.export.worker;
    struct hash_slot_set slots;
    struct site_offset given;
    struct site_position own = {0};
    uint64_t seal;
    unsigned own_end = 0;
    if (!site_ranges_parse(m->argv[2], slots.words) || !site_offset_parse(&m->argv[3], &given) ||
        !parse_u64(m->argv[6], &seal))
        return false;
    SLOTS_EACH (slot, &slots) {
        if (seal != 0 && slot >= own_end)
            own_end = site_slots_get(feed_table(w), slot, &own) + 1;
        const struct site_offset *from = own.seal == seal && own.local.id[0] ? &own.local : &given;
        if (!log_has(w, from) || !feed_slot_stayed(w->node, slot, from->offset))
            continue;
        resume->offsets[slot] = from->offset;
        if (from->offset < resume->least.offset)
            resume->least = *from;
    }
    return true;
}

static bool start_take(struct sender *s, const struct resp_command *m)
{
    return site_ranges_parse(m->argv[2], s->wanted.words) && parse_u64(m->argv[3], &s->link.seed) &&
           parse_u64(m->argv[4], &s->copy_rate) && parse_u64(m->argv[5], &s->functions_digest);
}

/* These are statistics as in INFO, so they do not wait until the log is committed. */
static void sizes_send(struct export *x)
{
    const struct keyspace *k = x->worker->ks->shared;
    struct outbuf *out = &x->stream->out;
    feed_message_put(out, NULL, 1, "SIZES %" PRIu64, (uint64_t)ks_used_bytes(k));
    request_put_head(out, '$', SLOTS * sizeof(uint64_t));
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint64_t keys = ks_hash_slot_total(k, (uint16_t)slot);
        outbuf_append(out, &keys, sizeof(keys));
    }
    outbuf_append(out, "\r\n", 2);
    if (!out->failed)
        x->stream->ops->kick(x->stream);
}

static void request_read(struct sender *s, struct resume *resume)
{
    struct export *x = &s->link.export;
    uint64_t until_us = x->worker->now_us + (uint64_t)x->worker->config->repl_timeout_s * 1000000;
    struct resp_command m;
    for (unsigned measured = 0; !x->failed; export_pace(x)) {
        if (x->worker->now_us > until_us)
            export_fail(x, "The standby has not named its slots within repl-timeout");
        else if (!feed_link_read(&s->link, &m))
            export_yield(x, false);
        else if (feed_message_is(&m, "START", 4) && start_take(s, &m))
            return;
        else if (feed_message_is(&m, "MEASURE", 0) && measured++ == 0)
            sizes_send(x);
        else if (!feed_message_is(&m, "FROM", 5) || !from_take(s, &m, resume))
            protocol_error(s);
    }
}

/* Each slot becomes live when the reader reaches its offset. Returns their number. */
static unsigned backlog_replay(struct sender *s, const struct resume *resume)
{
    struct export *x = &s->link.export;
    unsigned count = 0;
    for (uint64_t at = resume->least.offset, next; at != NO_OFFSET && !x->failed; at = next) {
        struct hash_slot_set joining = {0};
        export_changes_drain_to(x, at);
        sender_view_follow(s);
        next = NO_OFFSET;
        SLOTS_EACH (slot, &s->owned) {
            uint64_t offset = resume->offsets[slot];
            if (offset == at && x->changes.reader.offset == at && !s->in_transaction &&
                feed_slot_stayed(x->worker->node, slot, at)) {
                hash_slot_set_add(&joining, slot, slot);
                count++;
            }
            next = offset > at && offset < next ? offset : next;
        }
        slots_add(&s->live, &joining);
        feed_message_put(&s->staged, &joining, 0, "LIVE");
        export_pace(x);
    }
    return count;
}

static void feed_open(struct sender *s)
{
    struct export *x = &s->link.export;
    struct node *node = x->worker->node;
    struct resume *resume = malloc(sizeof(*resume));
    struct chain_reader reader;
    if (!resume) {
        feed_out_of_memory(&s->link);
        return;
    }
    memset(resume->offsets, 0xff, sizeof(resume->offsets));
    resume->least.offset = NO_OFFSET;
    export_changes_open(x);
    (void)feed_log_stamp(x->worker); /* the last one may be much older than the first mark */
    request_read(s, resume);
    if (!x->failed && resume->least.offset != NO_OFFSET) {
        if (repl_log_open(node->repl_log, &reader, resume->least.offset)) {
            chain_reader_close(&x->changes.reader);
            x->changes.reader = reader;
            x->changes.database = resume->least.database;
        } else {
            export_fail(x, "The backlog has just lost the standby's position");
        }
    }
    s->offset = x->changes.reader.offset;
    s->opened_offset = repl_log_end(node->repl_log);
    s->view_version = cluster_view_get(node->cluster)->version - 1;
    s->functions_generation = functions_generation(node->persistence) - 1;
    unsigned resumed = backlog_replay(s, resume);
    if (!x->failed)
        log_notice("The feed to the standby %s has started: %u slots resume from the backlog",
                   s->link.peer, resumed);
    free(resume);
}

/* ---- reconciling ---- */

bool sender_key_send(struct export *x, const struct entry *e, unsigned database)
{
    struct sender *s = sender_of(x);
    if (x->compares && scrub_entry_cost(e) > WALK_COST_MAX)
        return false;
    if (x->compares && digest_set_take(&s->digests, feed_key_digest(&s->link, e, database, false)))
        return true;
    export_select(x, database);
    return export_small_value(x, e);
}

bool sender_key_matches(struct export *x, const struct entry *e, unsigned database)
{
    struct sender *s = sender_of(x);
    return e && scrub_entry_cost(e) <= FEED_KEY_COST_MAX &&
           digest_set_take(&s->digests, feed_key_digest(&s->link, e, database, true));
}

/* [fiber] */
static void unit_end(struct sender *s)
{
    sender_catch_up(s);
    sender_mark(s);
}

/* digests.data is NULL if the standby has no keys in the slot. */
static void slot_reconcile(struct sender *s, unsigned slot, struct slice digests)
{
    struct export *x = &s->link.export;
    if (digests.data && digests.len == 0) {
        unit_end(s);
        feed_message_put(&s->staged, NULL, 0, "CLEAR %u-%u -1", slot, slot);
    } else if (digests.data) {
        digest_set_fill(&s->link, &s->digests, digests);
    }
    s->spoilt = !hash_slot_set_has(&s->owned, slot);
    x->compares = digests.len > 0;
    x->slot = slot;
    export_slot_walk(x);
    if (s->digests.left > 0) {
        unit_end(s);
        feed_message_put(&s->staged, NULL, 1, "PRUNE %u", slot);
        digest_set_write(&s->link, &s->digests);
    }
    digest_set_free(&s->digests);
    x->compares = false;
    export_stale_send(x);
    x->slot = SLOTS;
    if (!s->spoilt)
        hash_slot_set_add(&s->live, slot, slot);
}

/* Removes the slot's part from the start of a DIGESTS message, if it is there. */
static struct slice digests_take(struct slice *rest, unsigned slot)
{
    const size_t word = sizeof(uint64_t);
    uint64_t head = rest->len >= word ? bytes_load64(rest->data) : UINT64_MAX;
    size_t len = (head & UINT32_MAX) * word;
    if (head >> 32 != slot || len > rest->len - word)
        return slice_from(NULL, 0);
    *rest = slice_from(rest->data + word + len, rest->len - word - len);
    return slice_from(rest->data - len, len);
}

static void group_reconcile(struct sender *s, const struct resp_command *m)
{
    struct hash_slot_set group;
    if (!feed_message_is(m, "DIGESTS", 2) || !site_ranges_parse(m->argv[2], group.words)) {
        protocol_error(s);
        return;
    }
    struct hash_slot_set hidden = group;
    struct slice rest = m->argv[3];
    slots_keep(&hidden, &s->needed);
    slots_keep(&hidden, &s->owned);
    slots_remove(&s->needed, &group);
    feed_message_put(&s->staged, &hidden, 0, "HIDE");
    SLOTS_EACH (slot, &group) {
        struct slice digests = digests_take(&rest, slot);
        if (hash_slot_set_has(&hidden, slot) && !s->link.export.failed)
            slot_reconcile(s, slot, digests);
    }
    if (rest.len > 0)
        protocol_error(s);
    sender_catch_up(s);
    slots_keep(&hidden, &s->live);
    feed_message_put(&s->staged, &hidden, 0, "LIVE");
    sender_mark(s);
}

static void digests_request(struct sender *s)
{
    struct hash_slot_set missing = s->owned;
    slots_remove(&missing, &s->live);
    slots_remove(&missing, &s->needed);
    slots_add(&s->needed, &missing);
    if (slots_any(&missing))
        feed_message_put(&s->staged, &missing, 0, "NEED");
}

/* ---- functions and final marks ---- */

static void on_barrier(void *export, uint64_t log_end)
{
    ((struct export *)export)->answered = true;
}

static void functions_send(struct sender *s)
{
    struct export *x = &s->link.export;
    struct persistence_node *p = x->worker->node->persistence;
    struct functions_used used;
    if (s->functions_digest == 0 || s->functions_generation == functions_generation(p))
        return;
    if (!functions_use(p, &used)) {
        feed_out_of_memory(&s->link);
        return;
    }
    uint64_t digest = feed_functions_digest(&used);
    if (digest != s->functions_digest) {
        /* The output must wait until the change of the functions is committed. */
        write_barrier(x->worker, on_barrier, x);
        export_await(x);
        sender_catch_up(s);
        EXPORT_COMMAND(x, slice_str("FUNCTION"), slice_str("FLUSH"));
        for (uint32_t i = 0; i < used.count; i++)
            EXPORT_COMMAND(x, slice_str("FUNCTION"), slice_str("LOAD"),
                           slice_from(used.libraries[i]->code, used.libraries[i]->len));
    }
    s->functions_digest = digest;
    s->functions_generation = used.generation;
    functions_unuse(&used);
}

static uint64_t seal_now(struct sender *s)
{
    struct site_slots *table = feed_table(s->link.export.worker);
    s->final_generation = atomic_load_explicit(&table->sealing, memory_order_acquire);
    return s->final_generation != 0 ? feed_seal_of(table, &s->owned, s->final_generation) : 0;
}

/* All writes precede the seal in the log. */
static void final_mark(struct sender *s)
{
    uint64_t seal = seal_now(s);
    if (seal == s->seal)
        return;
    s->seal = 0;
    export_changes_sync(&s->link.export);
    functions_send(s);
    sender_catch_up(s);
    s->seal = seal_now(s) == seal ? seal : 0;
    sender_mark(s);
}

void sender_main(void *export)
{
    struct export *x = export;
    struct sender *s = sender_of(x);
    struct resp_command m;
    feed_open(s);
    for (uint64_t checked_bytes = UINT64_MAX; !x->failed;) {
        sender_catch_up(s);
        functions_send(s);
        final_mark(s);
        if (checked_bytes != s->marked_bytes)
            digests_request(s);
        checked_bytes = s->marked_bytes;
        /* A deposed primary would replace the standby's data with older data. */
        if (!sender_has_majority(s))
            export_yield(x, false);
        else if (feed_link_read(&s->link, &m))
            group_reconcile(s, &m);
        else if (s->link.input_at < s->link.input_len &&
                 x->worker->now_us - s->link.heard_us >
                     (uint64_t)x->worker->config->repl_timeout_s * 1000000)
            export_fail(x, "The standby has not completed a message within repl-timeout");
        else if (!x->failed)
            export_yield(x, false);
        export_pace(x);
    }
}
