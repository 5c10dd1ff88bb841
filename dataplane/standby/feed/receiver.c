/* The life of a receiver: its handshake, and the source's messages. */
#include "receiver.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include "barrier.h"
#include "cluster_view.h"
#include "hash_slots.h"
#include "import_session.h"
#include "log.h"
#include "lz4_stream.h"
#include "numbers.h"
#include "pause.h"
#include "repl_log.h"
#include "reserve.h"
#include "resp_read.h"
#include "shard_ack.h"

/* A slotwire source sends ten marks per second. Reconnecting is faster than TCP's backoff. */
#define SILENCE_MAX_S 10
#define GROUPS_AHEAD_MAX 64
/* A unit may exceed client-query-buffer-limit by so much: a script or RESTORE has no such limit. */
#define UNIT_EXTRA_BYTES ((size_t)1 << 30)

/* [fiber] */
static void input_await(struct receiver *r)
{
    struct export *x = &r->link.export;
    int64_t limit_s = r->job->open ? x->worker->config->repl_timeout_s : SILENCE_MAX_S;
    if (x->worker->now_us - r->link.heard_us > (uint64_t)limit_s * 1000000)
        export_fail(x, "The source has sent nothing for %lld s", (long long)limit_s);
    if (!x->failed)
        export_yield(x, false);
}

void receiver_sent(struct receiver *r, size_t len_before)
{
    struct export *x = &r->link.export;
    atomic_fetch_add_explicit(&r->job->output_bytes, x->stream->out.len - len_before,
                              memory_order_relaxed);
    if (x->stream->out.failed)
        feed_out_of_memory(&r->link);
    else
        x->stream->ops->kick(x->stream);
    export_yield(x, true);
}

/* ---- the handshake ---- */

/* [fiber] Reads one line and nothing more, because compressed data may follow. */
static void ok_expect(struct receiver *r, const char *request)
{
    struct export *x = &r->link.export;
    struct resp_reader reader = {0};
    char line[160];
    while (!x->failed && resp_stream_take(&reader, line, sizeof(line), &x->stream) == READ_MORE) {
        if (r->link.eof)
            export_fail(x, "The source closed the connection after %s. Check site-tls", request);
        input_await(r);
    }
    if (!x->failed && strcmp(line, "+OK") != 0)
        export_fail(x, "The source has refused %s: %s", request,
                    LOG_BYTES(slice_str(line + (line[0] == '-'))));
}

static void handshake(struct receiver *r)
{
    struct export *x = &r->link.export;
    const struct config *config = x->worker->config;
    bool lz4 = config->site_compression != 0;
    struct auth_request auth =
        auth_request_configured(slice_str(config->site_user), config->site_password);
    const struct slice argv[] = {slice_str("CLUSTER"), slice_str("SITEFEED"),
                                 slice_str(FEED_VERSION), slice_str(lz4 ? "lz4" : "no")};
    x->stream->ops->name_peer(x->stream, r->link.peer);
    request_put(&x->stream->out, auth.argv, auth.argc);
    request_put(&x->stream->out, argv, count_of(argv));
    receiver_sent(r, 0);
    if (auth.argc > 0)
        ok_expect(r, "site-user and site-password");
    ok_expect(r, "CLUSTER SITEFEED");
    if (!lz4 || x->failed)
        return;
    struct stream *layer = lz4_stream_new(x->stream, LZ4_STREAM_RECEIVES);
    r->decompresses = layer != NULL;
    if (layer)
        x->stream = layer;
    else
        feed_out_of_memory(&r->link);
}

static void request_send(struct receiver *r)
{
    struct export *x = &r->link.export;
    struct outbuf *out = &x->stream->out;
    struct site_position p;
    size_t before = out->len;
    out->may_fail = true;
    SLOTS_EACH (slot, &r->owned) {
        struct hash_slot_set range = {0};
        unsigned first = slot;
        slot = site_slots_get(feed_table(x->worker), first, &p);
        hash_slot_set_add(&range, first, slot);
        slots_keep(&range, &r->owned);
        if ((p.state == SITE_SLOT_FOLLOWS && !r->skips_backlog) || p.state == SITE_SLOT_SEALED)
            feed_message_put(out, &range, 0, "FROM %s %" PRIu64 " %u %" PRIu64,
                             p.source.id[0] ? p.source.id : "-", p.source.offset, p.source.database,
                             p.final_generation != 0 ? p.seal : 0);
    }
    feed_message_put(out, &r->owned, 0, "START %" PRIu64 " %" PRIu64 " %" PRIu64, r->link.seed,
                     r->copy_rate, FEED_FUNCTIONS_ALL);
    receiver_sent(r, before);
}

/* ---- marks ---- */

static void local_in_barrier(void *receiver, uint64_t log_end)
{
    struct receiver *r = receiver;
    struct export *x = &r->link.export;
    struct node *node = x->worker->node;
    x->answered = true;
    if (!feed_node_leads(x->worker))
        export_fail(x, "This node is no longer a primary");
    if (x->failed)
        return;
    if (!repl_log_on(node->repl_log))
        repl_log_switch(node->repl_log, true);
    r->position.local =
        (struct site_offset){.database = repl_log_database(node->repl_log), .offset = log_end};
    memcpy(r->position.local.id, repl_view_get(&node->repl)->replid, REPL_ID_SIZE);
}

/* A final mark also records the place in this node's log after its data. The old site resumes from
 * there after the switchover. */
static bool mark_take(struct receiver *r, const struct slice *words)
{
    struct export *x = &r->link.export;
    struct site_position p = {.state = SITE_SLOT_FOLLOWS, .epoch = r->epoch};
    uint64_t generation, seal;
    if (!site_offset_parse(words, &p.source) || !parse_i64(words[3], &p.time_ms) || p.time_ms < 0 ||
        !parse_u64(words[4], &generation) || !parse_u64(words[5], &seal))
        return false;
    /* A slotwire source sends a mark before it changes any key. psync_start() checks Redis. */
    bool first = !atomic_load_explicit(&r->job->up, memory_order_relaxed);
    if (first && !r->job->open &&
        strncmp(p.source.id, r->job->replid, strlen(r->job->replid)) != 0) {
        export_fail(x, "%s", "");
        return true;
    }
    if (p.time_ms == 0)
        p.time_ms = receiver_oldest_ms(r, &r->live);
    uint64_t flags = generation == 0 ? seal : 0;
    r->undated = flags & FEED_UNDATED;
    if (r->undated)
        p.seal = FEED_SEAL_UNDATED;
    /* Slots that have turned stale during the unit get its writes too. */
    if (r->undated && r->changed && slots_any(&r->stale))
        receiver_invalidate(r, &r->stale, SITE_SLOT_STALE);
    if (r->changed || (!r->written.id[0] && flags & FEED_UNSAVED))
        r->written = p.source;
    p.local = r->written;
    receiver_reconciled_log(r, &p);
    receiver_functions_merge(r);
    bool becomes_final =
        generation != 0 &&
        (r->wrote || generation != r->position.final_generation || seal != r->position.seal);
    if (becomes_final) {
        receiver_commit(r, &p);
        receiver_functions_merged(r);
    }
    /* A promotion would lose the library that could not be installed. */
    if (atomic_load_explicit(&r->job->library_conflict, memory_order_relaxed)) {
        generation = 0;
        becomes_final = false;
    }
    if (becomes_final) {
        write_barrier(x->worker, local_in_barrier, r);
        export_await(x);
    }
    if (generation != 0) {
        p.final_generation = generation;
        p.seal = seal;
        p.local = r->position.local;
    }
    receiver_commit(r, &p);
    receiver_functions_merged(r);
    if (becomes_final && !x->failed && pause_now(x->worker) == PAUSE_NONE)
        shard_ack_request(x->worker->node);
    receiver_save_end(r, &r->live);
    r->position = p;
    r->wrote = r->copied = r->changed = false;
    slots_add(&r->needed, &r->requested);
    r->requested = r->stale = (struct hash_slot_set){0};
    atomic_store_explicit(&r->job->up, !x->failed, memory_order_relaxed);
    return true;
}

/* ---- other messages; each function returns false if the message is invalid ---- */

static void live_take(struct receiver *r, const struct hash_slot_set *slots)
{
    uint64_t count = 0;
    struct site_position resumed;
    if (!r->written.id[0] && slots_any(slots)) {
        (void)site_slots_get(feed_table(r->link.export.worker), slots_next(slots, 0), &resumed);
        if (resumed.state == SITE_SLOT_FOLLOWS && resumed.final_generation == 0)
            r->written = resumed.local;
    }
    SLOTS_EACH (slot, slots) {
        if (hash_slot_set_has(&r->hidden, slot)) {
            hash_slot_set_add(&r->reconciled, slot, slot);
            count++;
        } else if (!hash_slot_set_has(&r->live, slot) &&
                   site_slot_time_ms(feed_table(r->link.export.worker), slot) == 0) {
            export_fail(&r->link.export, "The source resumes slot %u, which has no position", slot);
        }
    }
    r->has_reconciled |= count > 0;
    atomic_fetch_add_explicit(&r->job->reconciled_slots, count, memory_order_relaxed);
    slots_add(&r->live, slots);
    slots_remove(&r->hidden, slots);
    r->position.final_generation = 0;
}

static void hide_take(struct receiver *r, const struct hash_slot_set *slots)
{
    const struct keyspace *k = r->link.export.worker->ks->shared;
    struct hash_slot_set empty = {0}, immediate = {0};
    unsigned first = slots_next(slots, 0);
    if (r->groups_ahead > 0 && !(first < SLOTS && hash_slot_set_has(&r->shrunk, first)))
        receiver_memory_check(r, GROUP_EXCESS_PERCENT);
    r->groups_ahead -= r->groups_ahead > 0;
    SLOTS_EACH (slot, slots) {
        bool is_unproved = hash_slot_set_has(&r->save.unproved, slot);
        bool is_empty = is_unproved && ks_hash_slot_total(k, (uint16_t)slot) == 0;
        if (is_empty)
            hash_slot_set_add(&empty, slot, slot);
        if (!is_unproved || is_empty || hash_slot_set_has(&r->live, slot))
            hash_slot_set_add(&immediate, slot, slot);
    }
    receiver_save_end(r, &empty);
    slots_remove(&r->live, slots);
    slots_remove(&r->shrunk, slots);
    slots_remove(&r->replaced, slots);
    slots_add(&r->hidden, slots);
    receiver_invalidate(r, &immediate, SITE_SLOT_NONE);
}

static bool prune_take(struct receiver *r, const struct resp_command *m)
{
    struct digest_set digests = {0};
    unsigned slot;
    if (r->wrote || !slot_number_parse(m->argv[2], &slot))
        return false;
    digest_set_fill(&r->link, &digests, m->argv[3]);
    if (hash_slot_set_has(&r->hidden, slot))
        receiver_prune(r, slot, &digests);
    digest_set_free(&digests);
    return true;
}

/* Giving up a position is safe at any time, so HIDE and STALE do not wait for the unit's end. */
static bool slots_take(struct receiver *r, const struct resp_command *m)
{
    struct hash_slot_set slots;
    int64_t database;
    if (m->argc < 3 || !site_ranges_parse(m->argv[2], slots.words))
        return false;
    slots_keep(&slots, &r->owned);
    if (feed_message_is(m, "LIVE", 1)) {
        live_take(r, &slots);
    } else if (feed_message_is(m, "HIDE", 1)) {
        hide_take(r, &slots);
    } else if (feed_message_is(m, "STALE", 1)) {
        slots_remove(&r->live, &slots);
        slots_remove(&r->hidden, &slots);
        slots_add(&r->stale, &slots);
        receiver_invalidate(r, &slots, SITE_SLOT_STALE);
    } else if (feed_message_is(m, "NEED", 1)) {
        slots_add(&r->requested, &slots);
    } else if (feed_message_is(m, "CLEAR", 2) && !r->wrote && parse_i64(m->argv[3], &database)) {
        receiver_clear(r, &slots, database);
    } else {
        return false;
    }
    return true;
}

static bool message_take(struct receiver *r, const struct resp_command *m)
{
    if (feed_message_is(m, "MARK", 6))
        return mark_take(r, &m->argv[2]);
    if (feed_message_is(m, "PRUNE", 2))
        return prune_take(r, m);
    if (!feed_message_is(m, "ERROR", 1))
        return slots_take(r, m);
    char text[FEED_TEXT_SIZE] = "";
    for (size_t i = 0; i < m->argv[2].len && i + 1 < sizeof(text); i++)
        text[i] = m->argv[2].data[i] < ' ' ? '?' : (char)m->argv[2].data[i];
    export_fail(&r->link.export, "%s", text);
    return true;
}

static void source_measure(struct receiver *r)
{
    struct export *x = &r->link.export;
    struct resp_command m;
    size_t before = x->stream->out.len;
    feed_message_put(&x->stream->out, NULL, 0, "MEASURE");
    receiver_sent(r, before);
    while (!feed_link_read(&r->link, &m)) {
        if (x->failed)
            return;
        input_await(r);
    }
    if (!(feed_message_is(&m, "ERROR", 1) ? message_take(r, &m) : receiver_sizes_take(r, &m)))
        export_fail(x, "The source has sent an invalid message");
}

static void receiver_main(void *export)
{
    struct export *x = export;
    struct receiver *r = receiver_of(x);
    struct resp_command m;
    receiver_save_open(r);
    while (!r->link.connected && !x->failed)
        input_await(r);
    if (!x->failed && !r->job->open)
        handshake(r);
    if (!x->failed && !r->job->open && receiver_is_full(r))
        source_measure(r);
    receiver_functions_open(r);
    if (!x->failed)
        request_send(r);
    for (bool needs = false; !x->failed;) {
        bool has_input = feed_link_read(&r->link, &m);
        if (has_input && !slice_equal(m.argv[0], slice_str("SITE"))) {
            receiver_command(r, &m);
            continue;
        }
        if (has_input && !message_take(r, &m))
            export_fail(x, "The source has sent an invalid message");
        needs = (needs || has_input) && slots_any(&r->needed);
        if (needs && !x->failed && r->groups_ahead < GROUPS_AHEAD_MAX &&
            stream_unsent_bytes(x->stream) < EXPORT_WINDOW_BYTES && receiver_save_is_ready(r))
            receiver_digests_send(r);
        else if (!has_input)
            input_await(r);
        export_pace(x);
    }
    receiver_save_close(r);
}

/* ---- the kind ---- */

static void conditions_check(struct receiver *r)
{
    struct export *x = &r->link.export;
    const struct site_slots *table = feed_table(x->worker);
    if (atomic_load_explicit(&r->job->stop, memory_order_relaxed) ||
        r->copy_rate != (uint64_t)x->worker->config->site_copy_rate)
        export_fail(x, "%s", "");
    else if (!feed_node_leads(x->worker))
        export_fail(x, "This node is not a primary, or is loading");
    else if (r->epoch == 0 || r->epoch != atomic_load_explicit(&table->epoch, memory_order_relaxed))
        export_fail(x, "The role of this site has changed");
    else if (r->loads != atomic_load_explicit(&table->loads, memory_order_relaxed))
        export_fail(x, "This node has loaded another dataset");
}

static void receiver_run(struct export *x, uint32_t budget_us)
{
    struct receiver *r = receiver_of(x);
    if (!x->failed)
        conditions_check(r);
    if (x->fiber)
        export_slice(x, budget_us, SIZE_MAX);
    if (r->executes)
        receiver_execute(r);
    uint64_t bytes = r->link.received_bytes;
    atomic_store_explicit(&r->job->bytes, bytes, memory_order_relaxed);
    if (x->stream)
        atomic_store_explicit(&r->job->wire_bytes,
                              r->decompresses ? lz4_stream_wire_bytes(x->stream) : bytes,
                              memory_order_relaxed);
}

static void receiver_fail(struct export *x, const struct export_event *event)
{
    struct feed_job *job = receiver_of(x)->job;
    if (!job->error[0])
        snprintf(job->error, sizeof(job->error), "%s", event->text);
    x->ending = true;
}

static void receiver_end(struct export *x, bool stopped)
{
    struct receiver *r = receiver_of(x);
    feed_link_fini(&r->link);
    receiver_functions_close(r);
    receiver_save_free(r);
    if (!stopped)
        mail_post(r->job->control, &r->job->ended);
    free(r);
}

static const struct export_kind receiver_kind = {
    .run = receiver_run, .fail = receiver_fail, .end = receiver_end};

/* Returns a random unreadable slot, or 0. A slot whose copy always fails then does not keep the
 * others from being copied. */
static unsigned first_slot_choose(struct worker *w, const struct hash_slot_set *slots)
{
    unsigned chosen = 0, count = 0;
    SLOTS_EACH (slot, slots)
        if (site_slot_time_ms(feed_table(w), slot) == 0 && rng_below(&w->rng, ++count) == 0)
            chosen = slot;
    return chosen;
}

static void start_run(struct mail *mail, void *worker)
{
    struct feed_job *job = container_from(mail, struct feed_job, start);
    struct receiver *r = must_calloc(1, sizeof(*r));
    struct feed_link *l = &r->link;
    struct export *x = &l->export;
    struct worker *w = worker;
    feed_link_init(l, &receiver_kind, w);
    l->message_max_bytes = UNIT_EXTRA_BYTES + w->config->client_query_buffer_limit_bytes;
    l->seed = rng_next(&w->rng) >> 1;
    x->out = &r->no_output;
    r->job = job;
    r->epoch = atomic_load_explicit(&feed_table(w)->epoch, memory_order_relaxed);
    r->loads = atomic_load_explicit(&feed_table(w)->loads, memory_order_relaxed);
    r->copy_rate = (uint64_t)w->config->site_copy_rate;
    conditions_check(r);
    if (x->failed)
        return;
    const struct cluster_view *view = cluster_view_get(w->node->cluster);
    const struct hash_slot_set here = slots_at_rest(view);
    memcpy(r->owned.words, job->slots, sizeof(job->slots));
    slots_keep(&r->owned, &here);
    r->view_version = view->version - 1;
    r->next_slot = first_slot_choose(w, &r->owned);
    l->session = session_new_primary(w, &l->sink);
    l->session->flags |= SESSION_IMPORT;
    x->stream = job->open ? job->open(job, w, &feed_stream_ops, l)
                          : w->connect_site(w, job->address, job->port, &feed_stream_ops, l);
    if (!x->stream)
        export_fail(x, "Cannot connect: there is no route, no memory, or no CA for site-tls");
    export_begin(x, receiver_main);
}

void feed_start(struct worker *w, struct feed_job *job)
{
    job->start.run = start_run;
    mail_post(&w->mailbox, &job->start);
}
