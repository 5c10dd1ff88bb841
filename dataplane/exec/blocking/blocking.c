/* The life of a wait on its own lcore. */
#include "blocking.h"
#include "account.h"
#include "acl_log.h"
#include "admit.h"
#include "admit_list.h"
#include "block_wait.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include "cluster_view.h"
#include "exec_worker.h"
#include "monitor_line.h"
#include "numbers.h"
#include "park.h"
#include "permit.h"
#include "primary_redirect.h"
#include "redirect.h"
#include "repl_feed.h"
#include "call_tracking.h"
#include "handler.h"
#include "slowlog.h"
#include "wait_queue.h"

struct blocking *blocking_new(void (*run_long)(struct call *c, struct claim *claim))
{
    struct blocking *b = calloc(1, sizeof(*b));
    if (!b)
        return NULL;
    b->run_long = run_long;
    b->ready_end = &b->ready;
    b->granted_end = &b->granted;
    return b;
}

void blocking_free(struct blocking *b)
{
    if (!b)
        return;
    CHECK(LIST_EMPTY(&b->waits) && b->heap_count == 0);
    *b->ready_end = b->set_aside.first; /* of a SWAPDB that the shutdown has interrupted */
    while (b->ready) {
        struct ready_key *r = b->ready;
        b->ready = r->next;
        free(r);
    }
    free(b->heap);
    free(b);
}

/* ---- its beginning ---- */

static uint64_t deadline_of(const struct worker *w, int64_t timeout_ms)
{
    uint64_t after_us;
    if (timeout_ms == 0 || __builtin_mul_overflow((uint64_t)timeout_ms, 1000, &after_us) ||
        after_us > INT64_MAX)
        return 0;
    return w->now_us + after_us;
}

/* The next time to look, or the end if that comes first. */
static uint64_t again_at(const struct worker *w, const struct block_wait *wait)
{
    uint64_t again_us = w->now_us + (uint64_t)wait->again_ms * 1000;
    return wait->end_us && wait->end_us < again_us ? wait->end_us : again_us;
}

/* The keyspace keeps another copy of each key's name, in the queue of its waiting clients. */
static size_t wait_measure(const struct block_wait *wait)
{
    size_t bytes = sizeof(*wait) + wait->args.size;
    for (uint32_t i = 0; i < wait->call.key_count; i++)
        bytes += sizeof(struct block_place) + sizeof(struct key) + wait->call.keys[i].name.len;
    return bytes;
}

static struct block_wait *wait_new(struct call *c, const struct block_on *on)
{
    struct block_wait *wait = calloc(1, sizeof(*wait) + on->key_count * sizeof(struct block_place));
    if (!wait)
        return NULL;
    if (!kept_args_copy(c->argv, c->argc, &wait->args)) {
        free(wait);
        return NULL;
    }
    outbuf_init_for(&wait->out, c->reply->out);
    wait->session = c->session;
    wait->call = (struct call){
        .worker = c->worker,
        .ks = c->ks,
        .reply = &wait->reply,
        .command = c->command,
        .argv = wait->args.argv,
        .argc = c->argc,
        .database = c->database,
        .asking = c->asking,
        .tracks = c->tracks,
        .wait = wait,
    };
    command_keys_find(&wait->call, wait->room, &wait->keys_allocated);
    CHECK(wait->call.key_count == c->key_count);
    wait->mem_bytes = wait_measure(wait);
    if (c->session->flags & SESSION_TRACKS) {
        wait->changes.owner = c->worker;
        wait->changes.spared = c->tracks & CALL_SPARES ? c->session->id : 0;
    }
    wait->type = on->type;
    wait->also_gone = on->also_gone;
    wait->is_drained = on->is_drained;
    wait->group = wait->args.argv[on->group_at];
    wait->state = on->state;
    wait->state_free = on->state_free;
    wait->deadline_us = deadline_of(c->worker, on->timeout_ms);
    wait->again_ms = on->again_ms;
    if (on->again_ms) {
        CHECK(on->key_count == c->key_count); /* block_note_time() */
        wait->end_us = wait->deadline_us;
        wait->deadline_us = again_at(c->worker, wait);
    }
    wait->reply = *c->reply;
    wait->reply.out = &wait->out;
    wait->reply.muted = false;
    return wait;
}

void block_free(struct block_wait *wait)
{
    CHECK(!wait->claim && !wait->put_off);
    if (wait->state_free)
        wait->state_free(wait->state);
    outbuf_clear(&wait->out);
    if (wait->published)
        free(wait->published);
    free(wait->keys_allocated);
    kept_args_free(&wait->args);
    free(wait);
}

/* [locked] Returns false when out of memory. */
static bool place_enter(struct ks *ks, const struct key *key, struct block_place *p)
{
    const struct block_wait *wait = p->owner;
    const struct ks_wait *first = wait->is_drained ? ks_wait_first(ks, key, wait->type) : NULL;
    const struct block_place *last =
        first ? container_from(ks_wait_last(first), struct block_place, wait) : NULL;
    if (!ks_wait_add(ks, key, wait->type, &p->wait))
        return false;
    bool same_group = last && last->owner->is_drained == wait->is_drained &&
                      slice_equal(last->owner->group, wait->group);
    p->group_from = same_group ? last->group_from : p->wait.sequence;
    p->refreshed_ms = ks->now_ms;
    return true;
}

static bool places_enter(struct ks *ks, struct block_wait *wait, uint32_t first, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct block_place *p = &wait->places[i];
        const struct key *key = &wait->call.keys[first + i];
        p->owner = wait;
        p->key = first + i;
        p->wait.also_gone = wait->also_gone;
        bool locked = block_slot_enter(ks, key->slot);
        bool added = place_enter(ks, key, p);
        if (locked)
            ks_unlock(ks, key->slot);
        if (!added)
            return false;
        wait->place_count++;
    }
    return true;
}

void block_places_leave(struct ks *ks, struct block_wait *wait)
{
    for (uint32_t i = 0; i < wait->place_count; i++) {
        uint16_t slot = wait->call.keys[wait->places[i].key].slot;
        bool locked = block_slot_enter(ks, slot);
        ks_wait_remove(ks, slot, &wait->places[i].wait);
        if (locked)
            ks_unlock(ks, slot);
    }
}

void call_block(struct call *c, const struct block_on *on)
{
    CHECK(!c->nested);
    c->verdict = CALL_WAITS;
    if (c->ready)
        return; /* it keeps its place */
    struct block_wait *wait = wait_new(c, on);
    if (wait && places_enter(c->ks, wait, (uint32_t)(on->keys - c->keys), on->key_count)) {
        c->wait = wait;
        return;
    }
    if (wait) {
        block_places_leave(c->ks, wait);
        wait->state_free = NULL;
        block_free(wait);
    }
    if (on->state_free)
        on->state_free(on->state);
    c->verdict = CALL_DONE;
    reply_error(c->reply, REPLY_OOM);
}

void *call_block_state(const struct call *c)
{
    return c->wait->state;
}

static void count_add(struct blocking *b, uint32_t delta)
{
    atomic_store_explicit(&b->count, atomic_load_explicit(&b->count, memory_order_relaxed) + delta,
                          memory_order_relaxed);
}

uint32_t blocking_clients(const struct node *node)
{
    uint32_t count = 0;
    for (unsigned i = 0; i < node->lcore_count; i++)
        count +=
            atomic_load_explicit(&node->workers[i]->exec->blocking->count, memory_order_relaxed);
    return count;
}

static void wait_link(struct block_wait *wait)
{
    struct blocking *b = wait->call.worker->exec->blocking;
    wait->parked = true;
    LIST_INSERT_HEAD(&b->waits, wait, link);
    database_index_add(&b->by_database, wait->call.database, &wait->in_database);
    block_deadline_add(b, wait);
    count_add(b, 1);
    bool follows = atomic_load_explicit(&wait->call.worker->node->follows, memory_order_relaxed);
    /* Exempts the wait only from a demotion that follow_role() has yet to notice. */
    wait->began_on_replica = follows && !b->followed;
    /* The node may be a primary too briefly for follow_role() to notice. */
    b->followed &= follows;
}

/* Nobody finds it here any more. */
static void wait_unlink(struct block_wait *wait)
{
    struct blocking *b = wait->call.worker->exec->blocking;
    if (!wait->parked)
        return;
    wait->parked = false;
    LIST_REMOVE(wait, link);
    database_index_remove(&wait->in_database);
    block_deadline_remove(b, wait);
    count_add(b, UINT32_MAX);
}

/* The client goes. */
static void wait_cancel(struct session *s)
{
    struct block_wait *wait = s->parked;
    wait_unlink(wait);
    wait->session = NULL;
    /* What is being served, has been handed over or is ended comes back by mail. */
    while (!block_take(wait, BLOCK_ENDED)) {
        uint8_t status = atomic_load_explicit(&wait->status, memory_order_acquire);
        if ((status == BLOCK_SERVED || status == BLOCK_HANDED) &&
            !block_status_change(wait, status, BLOCK_ORPHAN))
            continue;
        if (status != BLOCK_WAITING)
            return;
    }
    block_places_leave(wait->call.ks, wait);
    block_free(wait);
}

static bool wait_end(struct block_wait *wait, const char *text);

static bool wait_unblock(struct session *s, const char *error)
{
    return wait_end(s->parked, error);
}

static size_t wait_mem_bytes(const struct session *s)
{
    const struct block_wait *wait = s->parked;
    return wait->mem_bytes;
}

static const struct park_reason for_keys = {
    .cancel = wait_cancel, .unblock = wait_unblock, .mem_bytes = wait_mem_bytes};

void blocking_park(struct call *c)
{
    struct session *s = c->session;
    struct block_wait *wait = c->wait;
    if (c->work)
        session_repark(s, &for_keys, wait);
    else
        session_park(s, &for_keys, wait);
    if (!wait->shown)
        monitor_show(c);
    wait->shown = true;
    wait_link(wait);
    if (s->flags & SESSION_EOF)
        session_close(s, true);
}

/* ---- its end ---- */

void block_finish(struct block_wait *wait)
{
    struct session *s = wait->session;
    wait_unlink(wait);
    for (uint32_t i = 0; wait->remembers && i < wait->call.key_count; i++)
        tracking_read_for(wait->call.worker, s, &wait->call.keys[i]);
    if (s) {
        struct call call = block_call(wait);
        command_account(&call, wait->cycles);
        key_costs_note(&call, wait->cycles, wait->out.len);
        slowlog_note_call(&call, wait->out.len);
        if (wait->repl_seq)
            repl_client_wrote(s, wait->repl_seq);
        if (s->stream && !s->reply.muted)
            outbuf_splice(s->reply.out, &wait->out);
        session_unpark(s);
    }
    block_free(wait);
}

/* It is ENDED, no lock is held. */
static void wait_leave(struct block_wait *wait, const char *text)
{
    block_places_leave(wait->call.ks, wait);
    wait->reply.errors = wait->call.worker->errors;
    wait->reply.failed = false;
    if (text)
        reply_error(&wait->reply, text);
    else
        reply_null_array(&wait->reply);
    block_finish(wait);
}

static void mail_ended(struct mail *mail, void *receiver)
{
    struct block_wait *wait = container_from(mail, struct block_wait, mail);
    wait_leave(wait, wait->end_text);
}

/* By its own lcore; text NULL: as a timeout. False: somebody is serving it. */
static bool wait_end(struct block_wait *wait, const char *text)
{
    if (!block_take(wait, BLOCK_ENDED))
        return false;
    if (ks_holds_none(wait->call.ks)) {
        wait_leave(wait, text);
        return true;
    }
    /* CLIENT UNBLOCK inside EXEC. */
    wait->end_text = text;
    wait->mail.run = mail_ended;
    mail_post(&wait->call.worker->mailbox, &wait->mail);
    return true;
}

#define RETRY_US 1000
#define TIMEOUTS_PER_ROUND 64

/* A command that runs again because time has passed follows no write whose admission would cover
 * it. If it is not admitted, it keeps waiting. */
static bool is_admitted(const struct block_wait *wait)
{
    struct admit_refusal refusal;
    struct call call = block_call(wait);
    return admit_decide(&call, &refusal) == ADMIT_PASS;
}

void blocking_run(struct worker *w)
{
    struct blocking *b = w->exec->blocking;
    blocking_serve(w); /* what expired or was flushed by nobody's command */
    for (unsigned i = 0;
         i < TIMEOUTS_PER_ROUND && b->heap_count > 0 && b->heap[0]->deadline_us <= w->now_us; i++) {
        struct block_wait *wait = b->heap[0];
        bool looks = wait->again_ms && (!wait->end_us || wait->end_us > w->now_us);
        if (!looks && wait_end(wait, NULL))
            continue;
        block_deadline_remove(b, wait);
        wait->deadline_us = looks ? again_at(w, wait) : w->now_us + RETRY_US; /* it may wait on */
        block_deadline_add(b, wait);
        if (looks && is_admitted(wait))
            block_note_time(w, wait);
    }
    blocking_serve(w);
}

void blocking_follow_user(struct session *s)
{
    const struct users_row *row = session_user(s);
    if (s->park_reason != &for_keys || !row || row->rules->everything)
        return;
    char text[PERMIT_TEXT_SIZE];
    uint32_t at;
    const struct call call = block_call(s->parked);
    enum permit permit = rules_permit_call(row->rules, &call, &at);
    if (permit == PERMIT_GIVEN)
        return;
    acl_log_refused(&call, permit, at, ACL_IN_NOTHING);
    wait_end(s->parked, permit_text(permit, &call, text));
}

/* Whether a key is there is for the command to find out: it is run again. */
static void places_move(struct worker *w, struct database_member *member)
{
    struct block_wait *wait = container_from(member, struct block_wait, in_database);
    for (uint32_t i = 0; i < wait->place_count; i++) {
        struct block_place *p = &wait->places[i];
        struct key *key = &wait->call.keys[p->key];
        uint16_t from = key->slot;
        if (key_move(key, w->ks->databases[wait->call.database]) &&
            ks_wait_move(w->ks, from, key, wait->type, &p->wait))
            block_note(w, key, wait->type, 0);
    }
    for (uint32_t i = 0; i < wait->call.key_count; i++) /* those that it does not wait for, too */
        key_move(&wait->call.keys[i], w->ks->databases[wait->call.database]);
}

void blocking_follow_databases(struct worker *w)
{
    database_index_follow(&w->exec->blocking->by_database, w, places_move);
}

/* ---- in a cluster ---- */

/* Applies end_one to every wait. end_one returns false if the wait must be examined again, because
 * it is being served at the moment. Returns false if that happened to any. */
static bool end_all(struct blocking *b, bool (*end_one)(struct block_wait *wait))
{
    struct block_wait *next;
    bool all = true;
    for (struct block_wait *wait = LIST_FIRST(&b->waits); wait; wait = next) {
        next = LIST_NEXT(wait, link);
        all &= end_one(wait);
    }
    return all;
}

static bool end_on_replica(struct block_wait *wait)
{
    char text[PRIMARY_REDIRECT_SIZE];
    struct session *s = wait->session;
    enum primary_redirect redirect = primary_redirect(s, wait->call.command->flags, text);
    if (redirect != PRIMARY_REDIRECT_NONE)
        return redirect == PRIMARY_REDIRECT_NOW && wait_end(wait, text);
    if ((s->flags & SESSION_READONLY || wait->began_on_replica) &&
        !(wait->call.command->flags & CMD_WRITE))
        return true; /* the client has asked to read from a replica */
    if (!wait_end(wait, BLOCKING_ROLE_ERROR))
        return false;
    session_close(s, true); /* so that it looks for the primary */
    return true;
}

static bool end_if_elsewhere(struct block_wait *wait)
{
    char text[REDIRECT_TEXT_SIZE];
    struct call call = block_call(wait);
    return redirect_check_waiting(&call, text) || wait_end(wait, text);
}

/* Who waits for what only writers get is sent away when the node becomes a replica. In a cluster the
 * view has told clients already where their slots are. */
static void follow_role(struct worker *w)
{
    struct blocking *b = w->exec->blocking;
    bool follows = atomic_load_explicit(&w->node->follows, memory_order_relaxed);
    if (likely_true(follows == b->followed) || admit_reloads(w->node))
        return;
    b->followed = follows && (w->node->cluster || end_all(b, end_on_replica));
    if (!b->followed)
        return;
    for (struct block_wait *wait = LIST_FIRST(&b->waits); wait; wait = LIST_NEXT(wait, link))
        wait->began_on_replica = false;
}

void blocking_follow_view(struct worker *w)
{
    struct blocking *b = w->exec->blocking;
    follow_role(w);
    struct cluster_shared *shared = w->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    if (!view)
        return;
    bool lease = cluster_lease_holds(shared, w->now_us);
    if (view->version == b->view_version && lease == b->lease_before)
        return;
    b->view_version = end_all(b, end_if_elsewhere) ? view->version : 0;
    b->lease_before = lease;
}

/* ---- handed over (work.c) ---- */

void block_wait_on(struct block_wait *wait)
{
    struct worker *w = wait->call.worker;
    w->exec->blocking->view_version = 0; /* it could not be sent away meanwhile */
    if (wait->session) {
        atomic_store_explicit(&wait->status, BLOCK_WAITING, memory_order_release);
        return;
    }
    block_places_leave(w->ks, wait);
    block_free(wait);
}

void blocking_handed_begin(struct call *c)
{
    wait_unlink(c->wait);
}

void blocking_handed_end(struct call *c)
{
    struct block_wait *wait = c->wait;
    block_note_first(c->worker, wait);
    if (c->verdict == CALL_WAITS) {
        atomic_store_explicit(&wait->status, BLOCK_WAITING, memory_order_release);
        blocking_park(c);
    } else {
        block_places_leave(c->ks, wait);
    }
    blocking_serve(c->worker);
}

void blocking_handed_free(struct call *c)
{
    block_free(c->wait);
}

/* ---- timeouts among the arguments ---- */

/* Redis 7.0 takes an end that no clock can show for one that has passed; later versions refuse it.
 */
static bool timeout_check(struct call *c, int64_t timeout_ms)
{
    if (timeout_ms < 0)
        reply_error(c->reply, "ERR timeout is negative");
    else if (timeout_ms > INT64_MAX - c->worker->now_ms)
        reply_error(c->reply, "ERR timeout is out of range");
    else
        return true;
    return false;
}

bool call_timeout_ms(struct call *c, struct slice text, int64_t *timeout_ms)
{
    if (!parse_i64(text, timeout_ms)) {
        reply_error(c->reply, "ERR timeout is not an integer or out of range");
        return false;
    }
    return timeout_check(c, *timeout_ms);
}

bool call_timeout_s(struct call *c, struct slice text, int64_t *timeout_ms)
{
    long double seconds;
    if (!parse_long_double(text, &seconds)) {
        reply_error(c->reply, "ERR timeout is not a float or out of range");
        return false;
    }
    long double ms = ceill(seconds * 1000);
    if (ms < 0)
        *timeout_ms = -1;
    else
        *timeout_ms = ms < (long double)INT64_MAX ? (int64_t)ms : INT64_MAX;
    return timeout_check(c, *timeout_ms);
}
