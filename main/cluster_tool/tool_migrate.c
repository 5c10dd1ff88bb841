#include "tool_migrate.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "text.h"
#include "tool_inspect.h"

#define POLL_MIN_MS 5
#define POLL_MAX_MS 200
/* How long the target gets to show the slots as its own if the source reports no success. */
#define CLAIM_WAIT_MS 1000

/* The slots of one migration. */
struct batch {
    struct survey *survey;
    unsigned done, total; /* slots of the whole plan */
    unsigned from, to;
    unsigned count;
    uint16_t slots[SLOTS]; /* ascending */
    char job[NODE_ID_SIZE];
    bool cancelled; /* after a signal */
    char error[2 * CLIENT_ERROR_SIZE];
};

/* Records the error and evaluates to false. */
#define BATCH_FAIL(b, ...) (snprintf((b)->error, sizeof((b)->error), __VA_ARGS__), false)

static struct tool_client *client_of(const struct batch *b, unsigned index)
{
    return &b->survey->members[index].client;
}

static const char *target_id(const struct batch *b)
{
    return b->survey->list.nodes[b->to].id;
}

static unsigned backoff(unsigned ms)
{
    tool_sleep_ms(ms);
    return ms * 3 / 2 < POLL_MAX_MS ? ms * 3 / 2 : POLL_MAX_MS;
}

static void progress_show(const struct batch *b, unsigned sent, const char *state, bool milestone)
{
    char detail[2 * CLIENT_NAME_SIZE + 64];
    snprintf(detail, sizeof(detail), "%s -> %s %.40s", client_of(b, b->from)->name,
             client_of(b, b->to)->name, state);
    tool_progress(b->done + sent, b->total, detail, milestone);
}

static bool batch_choose(struct batch *b, const struct slot_plan *plan)
{
    const uint16_t *owners = b->survey->list.owners;
    b->count = plan_next_batch(plan, owners, b->survey->options->batch_slots, b->slots);
    if (b->count == 0)
        return TOOL_FAIL("Each remaining move would leave a primary without slots");
    b->from = owners[b->slots[0]];
    b->to = plan->owners[b->slots[0]];
    b->job[0] = '\0';
    return true;
}

/* Reads the view of any primary. Those with a connection come first, because an attempt to connect
 * to a dead node can take the whole timeout. */
static bool witness_view(const struct batch *b, struct node_list *view)
{
    const struct survey *s = b->survey;
    for (unsigned pass = 0; pass < 2; pass++)
        for (unsigned i = 0; i < s->list.count; i++)
            if (s->members[i].usable && (pass == 1 || client_of(b, i)->reader) &&
                survey_view(client_of(b, i), view))
                return true;
    return false;
}

/* Returns the replica that has replaced a primary of the plan, or NODE_NONE. */
static unsigned successor_find(const struct batch *b, const struct node_list *view, unsigned index)
{
    const struct node_list *planned = &b->survey->list;
    for (unsigned i = 0; i < planned->count; i++) {
        if (strcmp(planned->nodes[i].primary_id, planned->nodes[index].id) != 0)
            continue;
        unsigned seen = node_list_find(view, planned->nodes[i].id);
        if (seen != NODE_NONE && view->nodes[seen].primary)
            return i;
    }
    return NODE_NONE;
}

/* Returns true if the target or the given primary has been replaced, which ends any wait. */
static bool has_failed_over(const struct batch *b, unsigned index)
{
    struct node_list view;
    if (!witness_view(b, &view))
        return false;
    bool replaced = successor_find(b, &view, b->to) != NODE_NONE ||
                    successor_find(b, &view, index) != NODE_NONE;
    node_list_free(&view);
    return replaced;
}

/* A source refuses for a moment after the target has joined, or after a job on the same slots. */
static bool refusal_is_transient(const struct tool_client *c)
{
    return c->refused && (strstr(c->error, "try again") || strstr(c->error, "not reachable") ||
                          strstr(c->error, "already migrating"));
}

/* The sizes of slots are estimates, so only the target can ensure that it evicts nothing. */
static bool forbids_eviction(const struct batch *b)
{
    const struct member *source = &b->survey->members[b->from];
    return !b->survey->options->allow_eviction && member_has(source, "slotwire_version");
}

/* Returns false with the source's error set. */
static bool job_request(struct batch *b)
{
    struct tool_client *source = client_of(b, b->from);
    struct text command = {0};
    text_printf(&command, "CLUSTER MIGRATESLOTS SLOTSRANGE");
    for (unsigned i = 0; i < b->count; i++) {
        unsigned first = b->slots[i];
        while (i + 1 < b->count && b->slots[i + 1] == b->slots[i] + 1)
            i++;
        text_printf(&command, " %u %u", first, b->slots[i]);
    }
    text_printf(&command, " NODE %s%s", target_id(b), forbids_eviction(b) ? " NOEVICT" : "");
    bool started = client_call(source, REDIS_REPLY_STATUS, command.data) != NULL;
    free(command.data);
    return started;
}

static bool batch_start(struct batch *b)
{
    struct tool_client *source = client_of(b, b->from);
    /* A node may have closed an idle connection, and this command must not be sent twice. */
    (void)client_call(source, REDIS_REPLY_STRING, "CLUSTER INFO");
    uint64_t until_ms = tool_now_ms() + b->survey->options->timeout_s * UINT64_C(1000);
    bool started;
    while (!(started = job_request(b))) {
        snprintf(b->error, sizeof(b->error), "%s%s", source->error,
                 source->refused ? "" : ". The migration may have started, and may still complete");
        if (!refusal_is_transient(source) || tool_now_ms() >= until_ms || tool_interrupted() ||
            has_failed_over(b, b->from))
            break;
        tool_sleep_ms(POLL_MAX_MS);
    }
    return started;
}

/* MIGRATESLOTS does not return the job's name, so the job is at first the newest that fits. */
static const redisReply *job_find(struct batch *b, const redisReply *jobs)
{
    for (size_t i = 0; jobs && i < jobs->elements; i++) {
        const redisReply *job = jobs->element[i];
        if (!b->job[0] && strcmp(reply_text(job, "target_node"), target_id(b)) == 0 &&
            strtoul(reply_text(job, "slot_ranges"), NULL, 10) == b->slots[0])
            snprintf(b->job, sizeof(b->job), "%s", reply_text(job, "name"));
        if (b->job[0] && strcmp(reply_text(job, "name"), b->job) == 0)
            return job;
    }
    return NULL;
}

/* CANCELSLOTMIGRATIONS cancels all of a node's exports, including those of other users. */
static void job_cancel(struct batch *b, const redisReply *jobs)
{
    struct tool_client *source = client_of(b, b->from);
    unsigned exports = 0;
    for (size_t i = 0; i < jobs->elements; i++)
        exports += !job_is_finished(jobs->element[i]) &&
                   strcmp(reply_text(jobs->element[i], "operation"), "EXPORT") == 0;
    if (exports == 1 && client_call(source, REDIS_REPLY_STATUS, "CLUSTER CANCELSLOTMIGRATIONS"))
        tool_print("Interrupted: cancelling the running migration.");
    else
        tool_print("Interrupted: waiting for the running migration to finish.");
}

/* Returns true if the source reports success. */
static bool job_await(struct batch *b)
{
    struct tool_client *source = client_of(b, b->from);
    bool cancel_tried = false;
    for (unsigned pause_ms = POLL_MIN_MS;;) {
        pause_ms = backoff(pause_ms);
        const redisReply *jobs =
            client_call(source, REDIS_REPLY_ARRAY, "CLUSTER GETSLOTMIGRATIONS");
        const redisReply *job = job_find(b, jobs);
        if (!jobs)
            return BATCH_FAIL(b, "%s. The migration may still complete", source->error);
        if (!job)
            return BATCH_FAIL(b, "%s no longer lists the migration; see its log", source->name);
        const char *state = reply_text(job, "state");
        if (strcmp(state, "success") == 0)
            return true;
        b->cancelled = cancel_tried && strcmp(state, "cancelled") == 0;
        if (job_is_finished(job) || strcmp(state, "in-doubt") == 0)
            return BATCH_FAIL(b, "The migration from %s to %s has the state '%.40s': %.400s",
                              source->name, client_of(b, b->to)->name, state,
                              reply_text(job, "message"));
        long long sent = reply_number(job, "sent_slots"); /* not in Valkey */
        progress_show(b, sent > 0 && sent <= b->count ? (unsigned)sent - 1 : 0, state, false);
        if (tool_interrupted() && !cancel_tried) {
            cancel_tried = true;
            job_cancel(b, jobs);
        }
    }
}

static bool sees_new_owner(const struct batch *b, unsigned index)
{
    struct node_list view;
    if (!survey_view(client_of(b, index), &view))
        return false;
    unsigned target = node_list_find(&view, target_id(b));
    bool sees = target != NODE_NONE;
    for (unsigned i = 0; sees && i < b->count; i++)
        sees = view.owners[b->slots[i]] == target;
    node_list_free(&view);
    return sees;
}

static bool owner_await(const struct batch *b, unsigned index, uint64_t limit_ms)
{
    uint64_t since_ms = tool_now_ms();
    for (unsigned pause_ms = POLL_MIN_MS; !sees_new_owner(b, index); pause_ms = backoff(pause_ms))
        if (tool_now_ms() - since_ms > limit_ms ||
            (pause_ms == POLL_MAX_MS && has_failed_over(b, index)))
            return false;
    return true;
}

/* The source often knows only that the connection was lost, and the target knows why. */
static void failure_report(struct batch *b)
{
    struct tool_client *target = client_of(b, b->to);
    tool_error("%s", b->error);
    if (!b->job[0])
        return;
    const redisReply *jobs = client_call(target, REDIS_REPLY_ARRAY, "CLUSTER GETSLOTMIGRATIONS");
    const char *message = reply_text(job_find(b, jobs), "message");
    if (!jobs)
        tool_error("%s", target->error);
    else if (message[0])
        tool_error("The target %s reports: %s", target->name, message);
    if (jobs && strstr(message, "maxmemory") && forbids_eviction(b) &&
        b->survey->members[b->to].profile.eviction != EVICTS_NOTHING)
        tool_error("Raise its maxmemory, or pass --allow-eviction");
}

/* Returns true, after printing it, if a primary of the plan has failed or has been replaced. */
static bool failover_report(const struct batch *b, const struct node_list *view, unsigned index)
{
    unsigned successor = successor_find(b, view, index);
    unsigned seen = node_list_find(view, b->survey->list.nodes[index].id);
    if (successor != NODE_NONE)
        tool_error("%s has failed over to %s. If the command names the former primary, name the "
                   "new one instead",
                   client_of(b, index)->name, client_of(b, successor)->name);
    else if (seen != NODE_NONE && view->nodes[seen].failing)
        tool_error("%s is flagged as failing. Restart it, or wait for its failover and name the "
                   "new primary instead",
                   client_of(b, index)->name);
    else
        return false;
    return true;
}

/* Explains a failure by what has changed in the cluster since the plan was made. */
static void changes_report(const struct batch *b, bool started)
{
    const struct survey *s = b->survey;
    struct node_list view;
    if (!witness_view(b, &view))
        return;
    bool failed_over = failover_report(b, &view, b->from);
    failed_over |= failover_report(b, &view, b->to);
    unsigned source = node_list_find(&view, s->list.nodes[b->from].id), moved = 0;
    for (unsigned i = 0; i < b->count; i++)
        moved += view.owners[b->slots[i]] != source;
    bool competes = strstr(b->error, "already migrating") || strstr(b->error, "not served by") ||
                    strstr(b->error, "span multiple");
    if (!failed_over && !started && (moved > 0 || competes))
        tool_error("Another client is moving the same slots, probably another run of this tool. "
                   "Let it finish first");
    node_list_free(&view);
}

static bool target_is_accepted(const struct batch *b)
{
    const struct survey *s = b->survey;
    return !s->target_check ||
           s->target_check(s->target_context, client_of(b, b->to), target_id(b));
}

static bool batch_move(struct batch *b)
{
    if (!batch_start(b)) {
        tool_error("%s", b->error);
        changes_report(b, false);
        return false;
    }
    if (job_await(b))
        return true;
    if (b->cancelled)
        return false;
    /* Ownership decides: a source that has lost its last slot may drop its clients or its list of
     * jobs as it becomes a replica. */
    if (owner_await(b, b->to, CLAIM_WAIT_MS))
        return true;
    failure_report(b);
    changes_report(b, true);
    return false;
}

/* A failure of the target explains why another node has not confirmed the new owner. */
static void disagreement_report(const struct batch *b, unsigned index)
{
    const struct tool_client *c = client_of(b, index);
    char cause[CLIENT_ERROR_SIZE];
    struct node_list view;
    snprintf(cause, sizeof(cause), "%s", c->error[0] ? c->error : "Check the cluster bus");
    if (witness_view(b, &view)) {
        bool explained = failover_report(b, &view, b->to) ||
                         (index != b->to && failover_report(b, &view, index));
        node_list_free(&view);
        if (explained)
            return;
    }
    tool_error("%s has not confirmed the new owner of slot %u within %u s. %s", c->name,
               b->slots[0], b->survey->options->timeout_s, cause);
}

/* A target raises its epoch without a vote, so the next one must have seen the previous epoch. */
static bool agreement_await(const struct batch *b, const struct slot_plan *plan)
{
    const struct survey *s = b->survey;
    bool is_needed[NODE_LIST_MAX] = {false};
    for (unsigned slot = 0; slot < SLOTS; slot++)
        is_needed[s->list.owners[slot]] = is_needed[plan->owners[slot]] = true;
    /* The target comes first: if it has died, the others may never receive its claim. */
    for (unsigned turn = 0; turn < s->list.count; turn++) {
        unsigned i = (b->to + turn) % s->list.count;
        client_of(b, i)->error[0] = '\0';
        if (is_needed[i] && !owner_await(b, i, s->options->timeout_s * UINT64_C(1000))) {
            disagreement_report(b, i);
            return false;
        }
    }
    return true;
}

/* Returns true if the node still redirects a moved slot to its source. Names an unreachable one. */
static bool view_is_outdated(struct survey *s, unsigned index, const uint16_t *sources)
{
    struct tool_client *c = &s->members[index].client;
    struct node_list view;
    bool outdated = false;
    client_close(c); /* the node may have closed the idle connection */
    if (!survey_view(c, &view)) {
        tool_print("Warning: %s. That node has not confirmed the new owners.", c->error);
        return false;
    }
    client_close(c);
    for (unsigned slot = 0; slot < SLOTS && !outdated; slot++)
        outdated = sources[slot] != s->list.owners[slot] && view.owners[slot] != NODE_NONE &&
                   strcmp(view.nodes[view.owners[slot]].id, s->list.nodes[sources[slot]].id) == 0;
    node_list_free(&view);
    return outdated;
}

/* Replicas and primaries without slots also serve the slot map to clients. */
static bool others_await(struct survey *s, const uint16_t *sources)
{
    bool confirmed[NODE_LIST_MAX] = {false};
    for (unsigned slot = 0; slot < SLOTS; slot++)
        confirmed[s->list.owners[slot]] = true;
    for (unsigned i = 0; i < s->list.count; i++) {
        uint64_t until_ms = tool_now_ms() + s->options->timeout_s * UINT64_C(1000);
        if (confirmed[i] || s->list.nodes[i].failing || s->list.nodes[i].arbiter)
            continue;
        for (unsigned ms = POLL_MIN_MS; view_is_outdated(s, i, sources); ms = backoff(ms))
            if (tool_now_ms() > until_ms || tool_interrupted())
                return TOOL_FAIL("All slots have moved, but %s still lists a former owner. It "
                                 "learns the new ones over the cluster bus: run check",
                                 s->members[i].client.name);
    }
    return true;
}

bool tool_migrate_check(struct survey *s, const struct slot_plan *plan)
{
    bool gives[NODE_LIST_MAX] = {false};
    for (unsigned slot = 0; slot < SLOTS; slot++)
        gives[s->list.owners[slot]] |= s->list.owners[slot] != plan->owners[slot];
    for (unsigned i = 0; i < s->list.count; i++)
        if (gives[i] && !client_may_run(&s->members[i].client,
                                        "CLUSTER MIGRATESLOTS SLOTSRANGE first last NODE id"))
            return TOOL_FAIL("%s", s->members[i].client.error);
    return true;
}

bool tool_migrate(struct survey *s, const struct slot_plan *plan, unsigned total)
{
    struct batch b = {.survey = s, .total = total};
    uint64_t since_ms = tool_now_ms();
    bool ok = true;
    uint16_t sources[SLOTS];
    memcpy(sources, s->list.owners, sizeof(sources));
    while (ok && b.done < total && !tool_interrupted()) {
        ok = batch_choose(&b, plan) && target_is_accepted(&b) && batch_move(&b);
        if (!ok)
            break;
        for (unsigned i = 0; i < b.count; i++)
            s->list.owners[b.slots[i]] = (uint16_t)b.to;
        b.done += b.count;
        progress_show(&b, 0, "done", true);
        ok = agreement_await(&b, plan);
    }
    if (!ok || b.done < total) {
        tool_print("Stopped after %u of %u slots. Run the same command again to continue.", b.done,
                   total);
        return false;
    }
    tool_print("Moved %u slot%s in %.1f s.", total, total == 1 ? "" : "s",
               (double)(tool_now_ms() - since_ms) / 1000);
    return others_await(s, sources);
}
