/* The life of an import: its start, the control thread's orders, and its cleanup. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include "cluster_view.h"
#include "hash_slots.h"
#include "import_establish.h"
#include "import_private.h"
#include "job.h"
#include "log.h"
#include "park.h"
#include "request.h"
#include "reserve.h"
#include "shield.h"
#include "slot_drop.h"

static void step_run(struct mail *mail, void *worker);
static void order_run(struct mail *mail, void *worker);

/* ---- the lcore's imports ---- */

struct import *import_find(const struct worker *w, uint64_t id)
{
    struct import *job = w->persistence->imports;
    while (job && job->id != id)
        job = job->next;
    return job;
}

static struct import *import_new(struct worker *w, uint64_t id)
{
    struct import *job = must_calloc(1, sizeof(*job));
    job->step.run = step_run;
    job->worker = w;
    job->id = id;
    job->next = w->persistence->imports;
    w->persistence->imports = job;
    return job;
}

static void import_free(struct import *job)
{
    struct import **at = &job->worker->persistence->imports;
    while (*at != job)
        at = &(*at)->next;
    *at = job->next;
    import_batches_free(job);
    free(job->evicted);
    free(job);
}

static void shield_set(struct import *job, bool shielded)
{
    if (job->shielded != shielded)
        ks_shield(job->worker->ks->shared, job->slots.words, shielded);
    job->shielded = shielded;
}

/* ---- reports and messages ---- */

struct import_event *import_event_new(const struct import *job, enum import_event_kind kind)
{
    struct import_event *event = must_calloc(1, sizeof(*event));
    event->mail.run = job->worker->node->cluster_import;
    event->kind = kind;
    event->link = (struct import_link){&job->worker->mailbox, job->id, order_run};
    return event;
}

void import_event_post(const struct import *job, struct import_event *event)
{
    mail_post(job->worker->node->control, &event->mail);
}

static void report_broken(struct import *job, const char *cause, bool data_intact)
{
    if (job->broken || job->phase >= PHASE_CLOSING)
        return;
    job->broken = true;
    struct import_event *event = import_event_new(job, IMPORT_BROKEN);
    snprintf(event->text, sizeof(event->text), "%s", cause);
    event->data_intact = data_intact;
    import_event_post(job, event);
}

void import_break(struct import *job, const char *format, ...)
{
    char cause[IMPORT_TEXT_SIZE];
    va_list args;
    va_start(args, format);
    vsnprintf(cause, sizeof(cause), format, args);
    va_end(args);
    report_broken(job, cause, false);
    shield_set(job, false);
    if (job->session)
        session_close(job->session, false);
}

void import_send(struct import *job, const char *word)
{
    struct session *s = job->session;
    if (!s || !s->stream || s->flags & SESSION_CLOSING || job->phase != PHASE_RECEIVING)
        return;
    struct slice argv[] = {slice_str("CLUSTER"), slice_str("SYNCSLOTS"), slice_str(word)};
    request_put(&s->stream->out, argv, count_of(argv));
    session_flush(s);
}

/* ---- deleting keys ---- */

static void keys_delete(struct import *job)
{
    struct worker *w = job->worker;
    job->next_slot = 0;
    for (unsigned slot = 0; slot < SLOTS && !import_node_follows(w); slot++)
        if (hash_slot_set_has(&job->slots, slot) &&
            ks_hash_slot_total(w->ks->shared, (uint16_t)slot) > 0)
            slot_drop_order(w, slot);
}

/* Also waits for deletions that others have ordered, because they would delete imported keys. */
static bool keys_are_deleted(struct import *job)
{
    for (; job->next_slot < SLOTS; job->next_slot++)
        if (hash_slot_set_has(&job->slots, job->next_slot) &&
            slot_drop_pending(job->worker->node, job->next_slot))
            return false;
    return true;
}

/* ---- phases ---- */

/* Replies +OK, the last reply on this connection. A slotwire source accepts any text after it. */
static void link_open(struct import *job)
{
    struct session *s = job->session;
    job->phase = PHASE_RECEIVING;
    job->heard_us = job->worker->now_us;
    shield_set(job, true);
    if (!s)
        return;
    reply_status(&s->reply, job->ours ? "OK json-bloom" : "OK");
    s->flags &= ~(uint32_t)(SESSION_ASKING | SESSION_READONLY);
    s->flags |= SESSION_IMPORT | SESSION_REPLY_OFF;
    s->reply.failed = false;
    s->database = 0;
    session_reply_mode_apply(s);
    session_unpark(s);
    import_event_post(job, import_event_new(job, IMPORT_READY));
}

/* The import leaves the list before FINISH is propagated. A snapshot that includes it is therefore
 * always followed by the marker. Returns false if the import has ended and is freed. */
static bool finish(struct import *job)
{
    if (job->reserved)
        slot_moves_finish(import_moves(job->worker), slice_str(job->name));
    job->reserved = false;
    if (job->announced && !import_mark_end(job))
        return true;
    if (job->id != 0)
        import_event_post(job, import_event_new(job, IMPORT_ENDED));
    import_free(job);
    return false;
}

/* Advances as far as possible. Returns true if it must be called again in the next loop iteration.
 * Otherwise the import waits for an event, or has been freed. */
static bool advance(struct import *job)
{
    struct worker *w = job->worker;
    if (job->phase == PHASE_RESERVING) {
        imports_adopt(w);
        if (!slot_moves_reserve(import_moves(w), slice_str(job->name), &job->slots))
            return true;
        job->reserved = true;
        job->phase = PHASE_CLEARING;
        keys_delete(job);
    }
    if (job->phase == PHASE_CLEARING) {
        if (!keys_are_deleted(job) || !import_mark_start(job))
            return true;
        job->announced = true;
        link_open(job);
    }
    if (job->phase == PHASE_CLOSING && (job->succeeded || !job->session) &&
        !import_batches_are_active(job)) {
        shield_set(job, false);
        job->phase = job->succeeded || !job->reserved ? PHASE_FINISHING : PHASE_DISCARDING;
        if (job->phase == PHASE_DISCARDING)
            keys_delete(job);
    }
    if (job->phase == PHASE_DISCARDING) {
        if (!keys_are_deleted(job))
            return true;
        job->phase = PHASE_FINISHING;
    }
    if (job->phase == PHASE_FINISHING && job->reserved && job->announced && !job->succeeded &&
        import_node_follows(w)) {
        /* Demoted. The keys stay hidden until the new primary has ended the import. */
        slot_moves_release(import_moves(w), slice_str(job->name));
        job->reserved = job->announced = false;
    }
    return job->phase == PHASE_FINISHING && finish(job);
}

static void step_post(struct import *job)
{
    if (!job->step_posted)
        mail_post(&job->worker->mailbox, &job->step);
    job->step_posted = true;
}

static void step_run(struct mail *mail, void *worker)
{
    struct import *job = container_from(mail, struct import, step);
    job->step_posted = false;
    /* imports_free() must not free a step that is still queued. */
    if (advance(job) && !jobs_ending(job->worker))
        step_post(job);
}

/* ---- the control thread's orders ---- */

static void refuse(struct import *job, const char *error)
{
    struct session *s = job->session;
    if (s) {
        reply_error(&s->reply, error);
        session_unpark(s);
    }
    import_free(job);
}

static void end(struct import *job, const struct import_order *order)
{
    struct session *s = job->session;
    job->succeeded = order->kind == IMPORT_SUCCEED;
    if (!job->succeeded)
        memcpy(job->failure, order->text, sizeof(job->failure));
    job->phase = PHASE_CLOSING;
    if (s && !session_imports(s))
        reply_errorf(&s->reply, "ERR %s", order->text);
    if (s && !(s->flags & SESSION_CLOSING))
        session_close(s, true);
    step_post(job);
}

static void order_run(struct mail *mail, void *worker)
{
    struct import_order *order = container_from(mail, struct import_order, mail);
    struct import *job = import_find(worker, order->id);
    bool asked = job && job->phase == PHASE_ASKED;
    bool runs = job && job->phase > PHASE_ASKED && job->phase < PHASE_CLOSING;
    if (asked && order->kind == IMPORT_REFUSE) {
        refuse(job, order->text);
    } else if (asked && order->kind == IMPORT_ACCEPT) {
        job->phase = PHASE_RESERVING;
        if (!job->session)
            report_broken(job, "The source closed the connection", true);
        step_post(job);
    } else if (runs && order->kind == IMPORT_SEND) {
        import_send(job, order->text);
    } else if (runs && (order->kind == IMPORT_SUCCEED || order->kind == IMPORT_FAIL)) {
        end(job, order);
    }
    free(order);
}

/* ---- the session ---- */

static void session_ended(struct session *s)
{
    struct import *job = import_find(s->worker, s->id);
    if (!job || !job->session)
        return;
    bool sound =
        job->phase != PHASE_RECEIVING || (import_is_sound(job) && !import_batches_are_active(job));
    job->session = NULL;
    if (job->phase == PHASE_CLOSING)
        step_post(job);
    else if (job->phase > PHASE_ASKED)
        report_broken(job, "The connection to the source was lost", sound);
}

static bool offers(const struct call *c, const char *capability)
{
    for (uint32_t i = 3; i < c->argc; i++)
        if (slice_equal_word(c->argv[i], capability))
            return true;
    return false;
}

static const struct park_reason for_control_thread = {.cancel = session_ended};

static void establish(struct call *c, struct import *job)
{
    struct import_request request;
    struct session *s = c->session;
    const char *error = import_establish_parse(c->argv + 3, c->argc - 3, &request);
    if (!error && !c->worker->node->cluster_import)
        error = "ERR This node does not import slots";
    if (!error && s->flags & (SESSION_PUBSUB | SESSION_MONITOR | SESSION_TRACKS | SESSION_REPLCONF))
        error = "ERR A slot import needs a connection of its own";
    if (!error && s->stream && !stream_classify(s->stream, TRAFFIC_REPLICATION))
        error = "ERR A slot import must arrive in the network that replication-network names";
    if (error) {
        reply_error(c->reply, error);
        return;
    }
    job = job ? job : import_new(c->worker, s->id);
    job->phase = PHASE_ASKED;
    job->session = s;
    job->slots = request.slots;
    memcpy(job->source, request.source, sizeof(job->source));
    memcpy(job->name, request.name, sizeof(job->name));

    struct import_event *event = import_event_new(job, IMPORT_ESTABLISH);
    memcpy(event->source, job->source, sizeof(event->source));
    memcpy(event->name, job->name, sizeof(event->name));
    memcpy(event->slots, job->slots.words, sizeof(event->slots));
    event->ours = job->ours;
    session_park(s, &for_control_thread, job);
    import_event_post(job, event);
}

void import_command(struct call *c)
{
    struct import *job = import_find(c->worker, c->session->id);
    if (slice_equal_word(c->argv[2], "establish")) {
        establish(c, job);
    } else if (!slice_equal_word(c->argv[2], "capa")) {
        reply_error(c->reply,
                    "ERR CLUSTER SYNCSLOTS should only be used by slot migration clients");
    } else if (offers(c, "slotwire")) { /* CAPA has no reply */
        job = job ? job : import_new(c->worker, c->session->id);
        job->ours = true;
    } else if (job && offers(c, "noevict")) {
        job->no_evict = true;
    }
}

const struct import_hooks import_session_hooks = {import_admit, import_executed, session_ended};

/* ---- imports without a link ---- */

/* The view may still show this node as a replica. */
static bool slot_is_owned(const struct cluster_view *view, unsigned slot)
{
    unsigned owner = cluster_view_entry(view, slot) & CLUSTER_VIEW_OWNER;
    return owner == CLUSTER_VIEW_SELF ||
           (owner != CLUSTER_VIEW_NONE && owner == view->self_primary);
}

/* An import of these slots stays open until the handover is decided. FINISH would make the keys
 * visible on a replica that has no handover record, which would keep them if it were promoted. */
static struct hash_slot_set slots_undecided(const struct cluster_view *view)
{
    struct hash_slot_set slots = {0};
    for (unsigned slot = 0; (slot = bus_slot_next(view->undecided, slot, true)) < SLOTS; slot++)
        if (!slot_is_owned(view, slot))
            hash_slot_set_add(&slots, slot, slot);
    return slots;
}

/* Removes the slots whose keys must stay, and returns their number. */
static unsigned slots_keep(struct hash_slot_set *slots, const struct cluster_view *view)
{
    unsigned kept = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (hash_slot_set_has(slots, slot) &&
            (slot_is_owned(view, slot) || bus_slot_get(view->incoming, slot))) {
            slots->words[slot / 64] &= ~(UINT64_C(1) << (slot % 64));
            kept++;
        }
    }
    return kept;
}

static void adopt(struct worker *w, const struct cluster_view *view, const char *name,
                  const struct hash_slot_set *slots)
{
    struct import *job = import_new(w, 0);
    snprintf(job->name, sizeof(job->name), "%s", name);
    job->slots = *slots;
    job->succeeded = slots_keep(&job->slots, view) > 0;
    job->reserved = job->announced = true;
    job->phase = PHASE_DISCARDING;
    if (!job->succeeded) {
        snprintf(job->failure, sizeof(job->failure), "The target has restarted or failed over");
        log_notice("The atomic slot migration %s was left unfinished: deleting the keys that it "
                   "has imported",
                   LOG_BYTES(slice_str(name)));
    }
    keys_delete(job);
    step_post(job);
}

void imports_adopt(struct worker *w)
{
    struct node *node = w->node;
    struct hash_slot_set slots;
    char name[IMPORT_ID_SIZE];
    if (!slot_moves_any(import_moves(w)) || load_state_get(&node->load) != LOAD_NONE ||
        import_node_follows(w) || !node->cluster || !cluster_view_get(node->cluster))
        return;
    const struct cluster_view *view = cluster_view_get(node->cluster);
    const struct hash_slot_set undecided = slots_undecided(view);
    while (slot_moves_adopt(import_moves(w), &undecided, name, sizeof(name), &slots))
        adopt(w, view, name, &slots);
}

bool imports_run(struct worker *w)
{
    bool more = false;
    for (struct import *job = w->persistence->imports; job; job = job->next) {
        bool was_active = import_batches_are_active(job);
        more |= import_batches_run(job);
        if (was_active && !import_batches_are_active(job) && job->phase == PHASE_CLOSING)
            step_post(job);
    }
    return more;
}

void imports_cron(struct worker *w)
{
    struct import *next;
    for (struct import *job = w->persistence->imports; job; job = next) {
        next = job->next;
        if (job->phase == PHASE_GREETED && !session_by_id(w, job->id))
            import_free(job);
        else if (job->phase == PHASE_RECEIVING && !job->broken)
            import_link_cron(job);
    }
    if (w->id == 0)
        imports_adopt(w);
}

void imports_free(struct worker *w)
{
    while (w->persistence && w->persistence->imports)
        import_free(w->persistence->imports);
}
