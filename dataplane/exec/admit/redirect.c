#include "redirect.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "cluster_view.h"
#include "gate.h"
#include "hash_slots.h"
#include "in_place.h"
#include "session.h"
#include "site_admit.h"
#include "slot_drop.h"
#include "transaction.h"
#include "handler.h"

/* What has been found out about the keys so far. */
struct route {
    struct call *call;
    const struct cluster_view *view;
    struct slice first_key; /* data NULL: no key yet */
    uint16_t slot;
    uint16_t database; /* of the command whose keys are being looked at */
    unsigned entry;    /* of the view */
    bool crossing;     /* slots differ */
    bool several;      /* different keys */
    bool sharded;      /* they are names of sharded channels */
    bool partial;      /* there are more keys than may be looked at now */
    bool spanning;     /* a command uses two databases; only known of a slot that moves */
    bool met;          /* one is being moved at this moment */
    uint32_t left;     /* arguments that may still be looked at now */
    uint32_t missing, existing;
};

/* Looks at one key; known NULL: it is not hashed. */
typedef void (*route_key_fn)(struct route *r, struct slice name, const struct key *known);

static bool slot_moves(unsigned entry)
{
    return entry & (CLUSTER_VIEW_MIGRATING | CLUSTER_VIEW_IMPORTING);
}

/* ---- every key ---- */

/* Called before the keys of each command. MOVE and COPY could put a key into a database whose part
 * of a migrating slot has already been moved. */
static void command_begin(struct route *r, const struct call *c)
{
    r->database = c->database;
    if (likely_false(slot_moves(r->entry)) && c->command->other_database)
        r->spanning |= command_spans_databases(c);
}

/* In one go: as many arguments as are left. */
static void each_of_command(struct route *r, const struct command *command,
                            const struct slice *argv, uint32_t argc, route_key_fn look)
{
    uint32_t at[WORK_ARGS_MAX];
    if (command->keys[0].begin == 0)
        return;
    if (argc > r->left) {
        r->partial = true;
        argc = r->left;
    }
    r->left -= argc;
    int count = command_keys(command, argv, argc, at, WORK_ARGS_MAX);
    for (int i = 0; i < count; i++)
        look(r, argv[at[i]], NULL);
}

/* All keys: on a fiber, or for a command that never gets one. */
static void each_of_paced(struct route *r, struct call queued, route_key_fn look)
{
    struct key room[COMMAND_KEYS_INLINE], *allocated = NULL;
    if (queued.command->keys[0].begin != 0)
        command_keys_find(&queued, room, &allocated);
    for (uint32_t i = 0; i < queued.key_count; i++) {
        look(r, queued.keys[i].name, &queued.keys[i]);
        call_pace(r->call, 1);
    }
    free(allocated);
    call_pace(r->call, 1);
}

/* Names of sharded channels, which command_keys() does not take for keys. */
static void each_of_channels(struct route *r, const struct call *c, route_key_fn look)
{
    uint32_t end = c->command->keys[0].last < 0 ? c->argc : 2;
    if (!r->call->paced) {
        r->partial |= end > r->left;
        end = r->partial ? r->left : end;
        r->left -= end;
    }
    for (uint32_t i = 1; i < end; i++) {
        look(r, c->argv[i], NULL);
        call_pace(r->call, 1);
    }
}

static void look_slot(struct route *r, struct slice name, const struct key *known);

/* Sharded channels must be in the transaction's slot too, but have no presence to check. A
 * transaction without keys is routed like SPUBLISH. */
static void each_of_transaction(struct route *r, route_key_fn look)
{
    const struct transaction *t = r->call->session->transaction;
    const struct queued_command *q = t != NULL ? t->first : NULL;
    bool keys = false;
    for (; q != NULL && !r->partial; q = q->next) {
        struct call queued = call_within(r->call, q->command, q->argv, q->argc, q->database);
        if (likely_false(q->command->flags & CMD_PUBSUB) && q->command->keys[0].begin != 0) {
            if (look == look_slot)
                each_of_channels(r, &queued, look);
            continue;
        }
        keys |= q->command->keys[0].begin != 0;
        command_begin(r, &queued);
        if (r->call->paced)
            each_of_paced(r, queued, look);
        else
            each_of_command(r, q->command, q->argv, q->argc, look);
    }
    r->sharded = !keys;
}

static void route_each(struct route *r, route_key_fn look)
{
    struct call *c = r->call;
    r->left = WORK_ARGS_MAX;
    command_begin(r, c);
    if (likely_false(r->sharded)) {
        each_of_channels(r, c, look);
    } else if (likely_true(c->command->flags & CMD_ONE_KEY) && c->first_key != NULL) {
        look(r, c->first_key->name, c->first_key);
    } else if (c->command->flags & CMD_EXEC) {
        each_of_transaction(r, look);
    } else if (c->paced) {
        for (uint32_t i = 0; i < c->key_count; i++) {
            look(r, c->keys[i].name, &c->keys[i]);
            call_pace(c, 1);
        }
    } else if (c->command->flags & CMD_PARKS) {
        each_of_paced(r, call_within(c, c->command, c->argv, c->argc, c->database), look);
    } else {
        each_of_command(r, c->command, c->argv, c->argc, look);
    }
}

/* ---- what is looked at ---- */

/* With cluster-allow-cross-slot, slots count as one if they have the same owner and do not move.
 * MIGRATE and sharded channels depend on having a single slot. */
static bool slots_are_joined(const struct route *r, uint16_t slot)
{
    const struct worker *w = r->call->worker;
    if (likely_true(!w->config->cluster_allow_cross_slot) || !w->node->cluster || r->sharded ||
        strcmp(r->call->command->name, "migrate") == 0)
        return false;
    const struct cluster_view *view = cluster_view_get(w->node->cluster);
    unsigned entry = view ? cluster_view_entry(view, slot) : CLUSTER_VIEW_NONE;
    return view && entry == cluster_view_entry(view, r->slot) && !(entry & ~CLUSTER_VIEW_OWNER);
}

static void look_slot(struct route *r, struct slice name, const struct key *known)
{
    uint16_t slot = known != NULL ? key_hash_slot(known) : key_slot(name);
    if (r->first_key.data == NULL) {
        r->first_key = name;
        r->slot = slot;
    } else if (slot != r->slot) {
        r->crossing |= !slots_are_joined(r, slot);
        r->several = true;
    } else if (!r->several) {
        r->several = !slice_equal(r->first_key, name);
    }
}

/* Is it still, or already, here? A claim that keeps readers off says that this changes just now. */
static void look_presence(struct route *r, struct slice name, const struct key *known)
{
    struct ks *ks = r->call->ks;
    struct key key = known != NULL ? *known : key_of(name);
    key_move(&key, ks->databases[r->database]);
    ks->met_claim = false;
    if (ks_get(ks, &key, KS_READ_NO_TOUCH | KS_READ_NO_STATS | KS_READ_NO_SEAL) != NULL)
        r->existing++;
    else if (ks->met_claim)
        r->met = true;
    else
        r->missing++;
    ks->met_claim = false;
}

static bool is_write(const struct call *c)
{
    uint32_t flags = call_flags(c);
    const struct transaction *t = c->session->transaction;
    if (flags & CMD_EXEC && t != NULL)
        flags |= t->command_flags;
    return flags & CMD_WRITE;
}

#define DOWN "CLUSTERDOWN The cluster is down"

static enum redirect refuse(enum redirect cause, const char *error, char text[REDIRECT_TEXT_SIZE])
{
    snprintf(text, REDIRECT_TEXT_SIZE, "%s", error);
    return cause;
}

static enum redirect refuse_when_down(const struct route *r, char text[REDIRECT_TEXT_SIZE])
{
    const struct config *config = r->call->worker->config;
    if (r->sharded)
        return config->cluster_allow_pubsubshard_when_down ? REDIRECT_NONE
                                                           : refuse(REDIRECT_DOWN, DOWN, text);
    if (!config->cluster_allow_reads_when_down && r->view->quorum_lost)
        return refuse(REDIRECT_DOWN,
                      "CLUSTERDOWN The cluster is down: a majority of the voters is unreachable, "
                      "see CLUSTER VOTERS",
                      text);
    if (!config->cluster_allow_reads_when_down)
        return refuse(REDIRECT_DOWN, DOWN, text);
    if (!is_write(r->call))
        return REDIRECT_NONE;
    return refuse(REDIRECT_DOWN_FOR_WRITES,
                  "CLUSTERDOWN The cluster is down and only accepts read commands", text);
}

uint8_t client_family(const struct session *s)
{
    char peer[STREAM_NAME_SIZE];
    if (s == NULL || s->stream == NULL)
        return CLUSTER_FAMILY_NONE;
    uint8_t other = s->stream->tls != s->worker->config->tls_cluster ? CLUSTER_OTHER_PORT : 0;
    if (s->flags & SESSION_UNIX)
        return CLUSTER_FAMILY_NONE | other;
    s->stream->ops->name_peer(s->stream, peer);
    return (peer[0] == '[' ? CLUSTER_FAMILY_IP6 : CLUSTER_FAMILY_IP4) | other;
}

static enum redirect point_to(const struct route *r, const char *word,
                              const struct cluster_view_node *node, char text[REDIRECT_TEXT_SIZE])
{
    struct slice to = node->redirect;
    if (node->redirect_ip4.data || node->redirect_ip6.data || node->redirect_other[0].data)
        to = cluster_redirect_for(node, client_family(r->call->session));
    snprintf(text, REDIRECT_TEXT_SIZE, "%s %u %.*s", word, r->slot, (int)to.len,
             (const char *)to.data);
    return REDIRECT_ELSEWHERE;
}

static enum redirect try_again(char text[REDIRECT_TEXT_SIZE])
{
    return refuse(REDIRECT_REHASHING, "TRYAGAIN Multiple keys request during rehashing of slot",
                  text);
}

/* A slot that leaves or comes: what is missing here may be at the other end. True: decided. */
static bool route_moving(const struct route *r, char text[REDIRECT_TEXT_SIZE], enum redirect *cause)
{
    if (strcmp(r->call->command->name, "migrate") == 0)
        return true;
    if (r->spanning) {
        *cause = try_again(text);
        return true;
    }
    if (r->entry & CLUSTER_VIEW_MIGRATING) {
        if (r->missing == 0)
            return false;
        /* A key whose deletion is undone would hide the client's next write on the target. */
        gate_reveals_keys(r->call->worker);
        *cause = r->existing > 0
                     ? try_again(text)
                     : point_to(r, "ASK", cluster_view_move_peer(r->view, r->slot), text);
        return true;
    }
    if (!r->call->asking && !(r->call->command->flags & CMD_ASKING))
        return false;
    if (r->several && r->missing > 0)
        *cause = try_again(text);
    return true;
}

/* Checks for the errors that name no other node. */
static inline enum redirect route_refused(const struct route *r, bool down,
                                          char text[REDIRECT_TEXT_SIZE])
{
    if (cluster_view_owner(r->view, r->entry) == NULL)
        return refuse(REDIRECT_UNSERVED, "CLUSTERDOWN Hash slot not served", text);
    if (r->crossing)
        return refuse(REDIRECT_CROSS_SLOT, "CROSSSLOT Keys in request don't hash to the same slot",
                      text);
    return likely_false(down) ? refuse_when_down(r, text) : REDIRECT_NONE;
}

static enum redirect route_decide(const struct route *r, bool down, char text[REDIRECT_TEXT_SIZE])
{
    enum redirect cause = route_refused(r, down, text);
    if (cause != REDIRECT_NONE)
        return cause;
    if (likely_false(slot_moves(r->entry)) && (r->partial || r->met))
        return REDIRECT_NONE; /* asked again on the fiber */
    if (likely_false(slot_moves(r->entry)) && route_moving(r, text, &cause))
        return cause;
    if (likely_true(cluster_entry_is_ours(r->entry)))
        return REDIRECT_NONE;
    bool may_read = r->call->session->flags & SESSION_READONLY || r->sharded;
    if (may_read && !is_write(r->call) && !r->view->primary &&
        r->view->self_primary == (r->entry & CLUSTER_VIEW_OWNER) &&
        (r->sharded || !redirect_copy_lags(r->call->worker)))
        return REDIRECT_NONE;
    return point_to(r, "MOVED", cluster_view_owner(r->view, r->entry), text);
}

/* Which keys of a slot that moves are here. In pieces a view does not last: what counts is that the
 * last one says the same of the slot as the one that the walk began with. */
static void route_presence(struct route *r, struct cluster_shared *shared)
{
    unsigned before;
    do {
        before = r->entry;
        r->missing = r->existing = 0;
        r->spanning = false;
        if (slot_moves(before) && !r->sharded && !r->partial && !r->crossing)
            route_each(r, look_presence);
        r->view = cluster_view_get(shared);
        r->entry = cluster_view_entry(r->view, r->slot);
    } while (r->entry != before);
}

bool redirect_find_slot(struct call *c, uint16_t *slot)
{
    struct route r = {.call = c, .sharded = c->command->flags & CMD_PUBSUB};
    if (c->command->keys[0].begin != 0 || c->command->flags & CMD_EXEC)
        route_each(&r, look_slot);
    *slot = r.slot;
    /* A channel does not confine the writes of a transaction without keys, such as FLUSHALL. */
    return r.first_key.data != NULL && !(r.sharded && c->command->flags & CMD_EXEC);
}

/* The keys that a slot had when it left this node must be gone before an import adds new ones. */
static bool route_waits(const struct route *r)
{
    return r->entry & CLUSTER_VIEW_HELD ||
           (r->entry & CLUSTER_VIEW_IMPORTING && slot_drop_pending(r->call->worker->node, r->slot));
}

static enum redirect site_decide(const struct route *r, char text[REDIRECT_TEXT_SIZE])
{
    if (likely_true(!site_is_read_only(r->call->worker->node->cluster)) || r->sharded ||
        site_admit_slot(r->call, r->slot, is_write(r->call), text))
        return REDIRECT_NONE;
    return site_redirects_clients(r->call->worker) ? REDIRECT_ELSEWHERE : REDIRECT_STANDBY;
}

enum redirect redirect_admit(struct call *c, char text[REDIRECT_TEXT_SIZE], bool *waits)
{
    struct cluster_shared *shared = c->worker->node->cluster;
    if (shared == NULL || (c->command->keys[0].begin == 0 && !(c->command->flags & CMD_EXEC)) ||
        (c->session != NULL && c->session->flags & SESSION_PRIMARY))
        return REDIRECT_NONE;
    struct route r = {.call = c, .sharded = c->command->flags & CMD_PUBSUB};
    route_each(&r, look_slot);
    if (r.first_key.data == NULL)
        return REDIRECT_NONE;
    r.view = cluster_view_get(shared);
    if (r.view == NULL)
        return refuse(REDIRECT_DOWN, DOWN, text);
    r.entry = cluster_view_entry(r.view, r.slot);
    if (likely_false(slot_moves(r.entry)))
        route_presence(&r, shared);
    bool down = !r.view->ok || !cluster_lease_holds(shared, c->worker->now_us);
    enum redirect cause = route_decide(&r, down, text) ?: site_decide(&r, text);
    bool pass = cause == REDIRECT_NONE;
    /* MIGRATE waits for its keys by itself, and a script has its own already. */
    if (likely_false(pass && r.met) && c->work == NULL && !(c->command->flags & CMD_PARKS) &&
        !c->nested)
        c->verdict = CALL_NEEDS_CLAIM;
    if (likely_false(waits && r.entry != CLUSTER_VIEW_SELF))
        *waits = pass && route_waits(&r);
    return cause;
}

bool redirect_check(struct call *c, char text[REDIRECT_TEXT_SIZE])
{
    return redirect_admit(c, text, NULL) == REDIRECT_NONE;
}

static bool waiting_key_stays(struct call *c, const struct cluster_view *view,
                              const struct key *key, char text[REDIRECT_TEXT_SIZE])
{
    struct cluster_shared *shared = c->worker->node->cluster;
    struct route r = {.call = c, .view = view, .first_key = key->name, .slot = key_hash_slot(key)};
    r.entry = cluster_view_entry(view, r.slot);
    bool down = !view->ok || !cluster_lease_holds(shared, c->worker->now_us);
    if (route_refused(&r, down, text) != REDIRECT_NONE)
        return false;
    bool stays = cluster_entry_is_ours(r.entry) || r.entry & CLUSTER_VIEW_IMPORTING;
    bool may_read = c->session->flags & SESSION_READONLY && !is_write(c) && !view->primary &&
                    view->self_primary == (r.entry & CLUSTER_VIEW_OWNER);
    if (stays || may_read)
        return site_decide(&r, text) == REDIRECT_NONE;
    return point_to(&r, "MOVED", cluster_view_owner(view, r.entry), text) == REDIRECT_NONE;
}

bool redirect_check_waiting(struct call *c, char text[REDIRECT_TEXT_SIZE])
{
    struct cluster_shared *shared = c->worker->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    for (uint32_t i = 0; view && i < c->key_count; i++) {
        if (!waiting_key_stays(c, view, &c->keys[i], text))
            return false;
        if (!c->worker->config->cluster_allow_cross_slot)
            break; /* all keys are in one slot */
    }
    return true;
}

bool redirect_check_slot(struct call *c, uint16_t slot, char text[REDIRECT_TEXT_SIZE])
{
    struct cluster_shared *shared = c->worker->node->cluster;
    struct route r = {.call = c, .view = cluster_view_get(shared), .slot = slot};
    if (r.view == NULL) {
        snprintf(text, REDIRECT_TEXT_SIZE, DOWN);
        return false;
    }
    r.entry = cluster_view_entry(r.view, slot);
    bool down = !r.view->ok || !cluster_lease_holds(shared, c->worker->now_us);
    enum redirect cause = route_decide(&r, down, text) ?: site_decide(&r, text);
    if (cause == REDIRECT_NONE && slot_moves(r.entry))
        cause = try_again(text);
    return cause == REDIRECT_NONE;
}

bool redirect_owns(const struct call *c, const struct key *key, bool settled)
{
    struct cluster_shared *shared = c->worker->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    if (view == NULL || !view->ok || !cluster_lease_holds(shared, c->worker->now_us))
        return false;
    unsigned entry = cluster_view_entry(view, key_hash_slot(key));
    return cluster_entry_is_ours(entry) && !(settled && slot_moves(entry));
}
