#include "reconcile_steps.h"
#include <stdlib.h>
#include "reconcile_fitness.h"
#include "request.h"
#include "tool_create.h"
#include "tool_migrate.h"
#include "tool_plan.h"

#define POLL_MS 50
#define FAILOVER_WAIT_MS 6000 /* a little more than the default cluster-manual-failover-timeout */

static const char *name_of(struct observation *o, uint32_t index)
{
    return index == DOMAIN_NONE ? "A primary" : observed_member(o, index)->client.name;
}

static void chosen_describe(struct observation *o, const struct step *step, struct text *text)
{
    const char *separator = " ";
    for (uint32_t i = 0; i < o->layout.count; i++) {
        if (!step->chosen[i])
            continue;
        if (o->layout.nodes[i].standing == STANDING_REPLACED)
            text_printf(text, "%sthe old identity %.8s", separator, observed_id(o, i));
        else
            text_printf(text, "%s%s", separator, name_of(o, i));
        separator = ", ";
    }
}

void step_describe(struct observation *o, const struct step *step, struct text *text)
{
    /* The words before and after the step's node, which its target or the chosen nodes follow. */
    static const char *const words[][2] = {
        [STEP_DOWN] = {"A shard or the majority is down, so nodes are only reconnected"},
        [STEP_AWAIT_NODE] = {"Waiting for ", " to synchronize, to fail, or to cease as a witness"},
        [STEP_UNLISTED] = {"No replicas or slots move while ",
                           " is not listed. List it, or pass --prune"},
        [STEP_NO_SUCCESSOR] = {"", " must leave its shard, but no listed replica can be elected"},
        [STEP_TOO_FEW_NODES] = {"There are too few data nodes for the shards and their replicas. "
                                "List more, lower --replicas, or remove shards with --prune"},
        [STEP_TOO_OLD] = {"To form a new shard, a replica must become an empty primary, but ",
                          " lacks CLUSTER REPLICATE NO ONE. Upgrade it, or list further new nodes"},
        [STEP_JOIN] = {"Add"},
        [STEP_REPLICATE] = {"Make ", " a replica of "},
        [STEP_DETACH] = {"Make the spare replica ", " an empty primary"},
        [STEP_FAILOVER] = {"Promote ", " in place of "},
        [STEP_VOTERS] = {"Give the votes to"},
        [STEP_BALANCE] = {"Share the slots among"},
        [STEP_FORGET] = {"Forget"},
    };
    if (step->kind == STEP_UNFIT)
        unfit_explain(o, step, text);
    if (!words[step->kind][0])
        return;
    text_printf(text, "%s", words[step->kind][0]);
    if (words[step->kind][1])
        text_printf(text, "%s%s", name_of(o, step->node), words[step->kind][1]);
    else if (step_is_action(step))
        chosen_describe(o, step, text);
    if (step->kind == STEP_REPLICATE || step->kind == STEP_FAILOVER)
        text_printf(text, "%s", name_of(o, step->target));
    text_printf(text, ".\n");
}

/* ---- commands ---- */

static bool failure(const struct member *m)
{
    return TOOL_FAIL("%s", m->client.error);
}

/* Waits until the member lists the node with this ID as a primary, or with any_role at all. */
static bool view_await(struct member *m, const char *id, bool any_role, uint64_t limit_ms)
{
    uint64_t until_ms = tool_now_ms() + limit_ms;
    bool shows = false;
    while (!shows && tool_now_ms() < until_ms && !tool_interrupted()) {
        struct node_list view;
        tool_sleep_ms(POLL_MS);
        if (!survey_view(&m->client, &view))
            break;
        unsigned index = node_list_find(&view, id);
        shows = index != NODE_NONE && (any_role || view.nodes[index].primary);
        node_list_free(&view);
    }
    client_close(&m->client);
    return shows;
}

/* Without CONFIG, or in a version without the directive, a node stays unmarked. */
bool unlisted_mark(struct observation *o, bool *is_news)
{
    for (uint32_t i = 0; i < o->survey.list.count; i++) {
        struct member *m = observed_member(o, i);
        if (o->entries[i] || !o->layout.nodes[i].works)
            continue;
        if (!node_is_marked(&m->client)) {
            const char *run_id = member_field(m, "run_id");
            if (!member_order(m, "CONFIG SET " MARK_DIRECTIVE " " PRUNE_MARK "%s", run_id) &&
                !m->client.refused)
                return failure(m);
            *is_news |= node_is_marked(&m->client);
        }
        client_close(&m->client);
    }
    return true;
}

/* ---- steps ---- */

/* If its only contact crashed during the handshake, a new node could be taken for a pruned one. */
static struct roster_entry *second_contact(const struct observation *o, const struct roster *r)
{
    for (uint32_t i = o->survey.list.count; i-- > 0;)
        if (o->entries[i] && o->entries[i] != r->reference && o->layout.nodes[i].synced)
            return o->entries[i];
    return r->reference;
}

static bool nodes_join(struct observation *o, struct roster *r, const struct step *step)
{
    struct roster_entry *second = second_contact(o, r);
    bool joined = true;
    for (uint32_t i = 0; i < o->layout.count; i++)
        if (step->chosen[i])
            joined &= entry_meet(r->reference, o->entries[i]) && entry_meet(second, o->entries[i]);
    for (uint32_t i = 0; joined && i < o->layout.count; i++)
        if (step->chosen[i] && !view_await(r->reference->member, observed_id(o, i), true,
                                           r->options->timeout_s * UINT64_C(1000)))
            return TOOL_FAIL("%s has no bus link to %s. Check that the nodes reach each other's "
                             "bus ports, and have the same cluster secret and tls-cluster",
                             r->reference->address, name_of(o, i));
    return joined;
}

static bool voters_set(struct observation *o, struct member *contact, const struct step *step)
{
    struct text ids = {0};
    for (uint32_t i = 0; i < o->layout.count; i++)
        if (step->chosen[i])
            text_printf(&ids, " %s", observed_id(o, i));
    bool done = member_order(contact, "CLUSTER VOTERS SET%s", ids.data);
    free(ids.data);
    return done || failure(contact);
}

/* The replica's primary may have failed since the observation. */
static bool replica_move(struct member *m, const char *primary_id)
{
    const char *guard = member_has_replicate_options(m) ? " KEEP-LAST-COPY" : "";
    return member_order(m, "CLUSTER REPLICATE %s%s", primary_id, guard) || failure(m);
}

/* A forgotten replica would still count for WAIT, but could not be elected. Redis cannot stop
 * replicating. */
static bool replication_stop(struct member *m)
{
    return member_order(m, "CLUSTER REPLICATE NO ONE") ||
           strstr(m->client.error, "wrong number of arguments") || failure(m);
}

/* A replica may have been promoted since the observation. Once it has stopped replicating, it
 * cannot be elected any more. */
static bool owns_no_slots(struct member *m)
{
    struct node_list view;
    bool answers = survey_view(&m->client, &view);
    client_close(&m->client);
    if (!answers)
        return failure(m);
    unsigned slots = view.nodes[view.myself].slots;
    node_list_free(&view);
    return slots == 0 || TOOL_FAIL("%s has received slots since the plan was made", m->client.name);
}

/* Redis 7.0 nodes do not pass FORGET on, so every remaining node gets it. */
static bool nodes_forget(struct observation *o, const struct step *step)
{
    for (uint32_t gone = 0; gone < o->layout.count; gone++) {
        struct member *leaving = observed_member(o, gone);
        if (step->chosen[gone] && o->layout.nodes[gone].works &&
            !(replication_stop(leaving) && owns_no_slots(leaving)))
            return false;
        for (uint32_t i = 0; step->chosen[gone] && i < o->survey.list.count; i++) {
            struct member *m = observed_member(o, i);
            if (o->layout.nodes[i].works && !step->chosen[i] &&
                !member_order(m, "CLUSTER FORGET %s", observed_id(o, gone)) &&
                !strstr(m->client.error, "Unknown node"))
                return failure(m);
        }
    }
    return true;
}

/* ---- function libraries, which a slot migration does not copy ---- */

static bool library_load(struct member *to, const redisReply *code)
{
    const struct slice argv[] = {slice_str("FUNCTION"), slice_str("LOAD"), slice_str("REPLACE"),
                                 slice_from(code->str, code->len)};
    size_t size = request_size_max(argv, count_of(argv));
    char *request = malloc(size);
    if (!request)
        return TOOL_FAIL("Out of memory");
    size_t len = request_print(request, argv, count_of(argv));
    bool loaded = client_send(&to->client, slice_from(request, len)) && client_receive(&to->client);
    free(request);
    return loaded || failure(to);
}

/* Only a primary without slots may lose its own version of the library. */
static bool library_copy(const redisReply *library, const struct member *from, struct member *to,
                         bool replaces)
{
    const char *name = reply_text(library, "library_name");
    const redisReply *code = reply_field(library, "library_code", REDIS_REPLY_STRING);
    if (!code)
        return TOOL_FAIL("%s lists a function library without its code", from->client.name);
    struct text command = {0};
    text_printf(&command, "FUNCTION LIST WITHCODE LIBRARYNAME %s", name);
    const redisReply *present = client_call(&to->client, REDIS_REPLY_ARRAY, command.data);
    free(command.data);
    if (!present)
        return failure(to);
    for (size_t i = 0; !replaces && i < present->elements; i++) {
        const redisReply *own = present->element[i];
        if (strcmp(reply_text(own, "library_name"), name) == 0)
            return strcmp(reply_text(own, "library_code"), code->str) == 0 ||
                   TOOL_FAIL("%s and %s have different function libraries named %s. Load the same "
                             "version on both",
                             from->client.name, to->client.name, name);
    }
    return library_load(to, code);
}

static bool libraries_copy(struct member *from, struct member *to, bool replaces)
{
    const redisReply *list =
        client_call(&from->client, REDIS_REPLY_ARRAY, "FUNCTION LIST WITHCODE");
    bool copied = list || failure(from);
    for (size_t i = 0; list && copied && i < list->elements; i++)
        copied = library_copy(list->element[i], from, to, replaces);
    client_close(&from->client);
    client_close(&to->client);
    return copied;
}

/* ---- slots ---- */

/* The state of another subcommand that runs as a step. */
struct subcommand {
    struct tool_options options;
    struct survey survey;
    struct slot_plan plan;
};

/* The discovery waits for the migrations of another run, which may have made the step obsolete. */
static bool slots_are_as_observed(const struct observation *o, const struct node_list *list)
{
    for (uint32_t i = 0; i < o->layout.count; i++) {
        unsigned index = node_list_find(list, observed_id(o, i));
        if (index != NODE_NONE && list->nodes[index].slots != o->layout.nodes[i].slots)
            return TOOL_FAIL("The slots of the cluster have changed since the plan was made");
    }
    return true;
}

static bool plan_moves_slots(const struct subcommand *b, const char *from_id, const char *to_id)
{
    const struct node_list *list = &b->survey.list;
    unsigned from = node_list_find(list, from_id), to = node_list_find(list, to_id);
    for (unsigned slot = 0; from != to && slot < SLOTS; slot++)
        if (list->owners[slot] == from && b->plan.owners[slot] == to)
            return true;
    return false;
}

/* The libraries follow the slots. The feeds of a standby bring their own. */
static bool libraries_spread(struct observation *o, const struct step *step,
                             const struct subcommand *b)
{
    for (uint32_t from = 0; from < o->survey.list.count; from++) {
        struct member *source = &o->survey.members[from];
        if (o->layout.nodes[from].slots == 0 || member_number(source, "number_of_libraries") == 0 ||
            member_shows(source, "site_role", "standby"))
            continue;
        for (uint32_t to = 0; to < o->survey.list.count; to++)
            if (step->chosen[to] && plan_moves_slots(b, observed_id(o, from), observed_id(o, to)) &&
                !libraries_copy(source, &o->survey.members[to], o->layout.nodes[to].slots == 0))
                return false;
    }
    return true;
}

/* The replica is asked, because its primary also counts frozen replicas and a standby's feeds. */
static bool replica_follows(struct member *m, const char *primary_id)
{
    struct node_list view;
    bool follows = member_refresh(m) && member_shows(m, "master_link_status", "up") &&
                   survey_view(&m->client, &view);
    client_close(&m->client);
    if (!follows)
        return false;
    follows = strcmp(view.nodes[view.myself].primary_id, primary_id) == 0;
    node_list_free(&view);
    return follows;
}

static bool target_check(void *observation, struct tool_client *target, const char *id)
{
    struct observation *o = observation;
    unsigned index = node_list_find(&o->survey.list, id), planned = 0, following = 0;
    /* This run has itself marked the unlisted primary of a shard that stays. */
    if (index != NODE_NONE && o->entries[index] && node_is_marked(target))
        return TOOL_FAIL("%s is being pruned", target->name);
    for (uint32_t i = 0; i < o->survey.list.count && following < o->layout.replicas; i++) {
        if (o->layout.nodes[i].primary != index || !o->layout.nodes[i].works)
            continue;
        planned++;
        following += replica_follows(&o->survey.members[i], id);
    }
    return following == planned || following == o->layout.replicas ||
           TOOL_FAIL("%s has lost a replica, so it gets no further slots", target->name);
}

static void leaving_mark(const struct observation *o, struct survey *s)
{
    for (uint32_t i = 0; i < o->layout.count; i++) {
        unsigned index = node_list_find(&s->list, observed_id(o, i));
        if (index != NODE_NONE)
            s->members[index].is_leaving = o->layout.nodes[i].standing != STANDING_LISTED;
    }
}

static bool rebalance_run(struct observation *o, const struct step *step, struct subcommand *b)
{
    struct survey *s = &b->survey;
    b->options.command = COMMAND_REBALANCE;
    b->options.threshold_percent = 0;
    s->target_check = target_check;
    s->target_context = o;
    for (uint32_t i = 0; i < o->layout.count; i++) {
        if (step->chosen[i] || o->layout.nodes[i].slots > 0)
            b->options.nodes[b->options.node_count++] =
                (struct node_option){.name = observed_id(o, i), .weight = step->chosen[i]};
    }
    if (!survey_discover(s) || !slots_are_as_observed(o, &s->list) || !survey_measure(s) ||
        !tool_plan_make(s, &b->plan))
        return false;
    leaving_mark(o, s);
    return tool_plan_is_feasible(s, &b->plan) && libraries_spread(o, step, b) &&
           tool_migrate(s, &b->plan, tool_plan_print(s, &b->plan));
}

/* The steps of other subcommands get the timeout that those have. */
static void timeout_extend(struct tool_options *options)
{
    if (options->timeout_s < TOOL_TIMEOUT_S)
        options->timeout_s = TOOL_TIMEOUT_S;
}

static bool slots_balance(struct observation *o, const struct roster *r, const struct step *step)
{
    struct subcommand *b = calloc(1, sizeof(*b));
    if (!b)
        return TOOL_FAIL("Out of memory");
    survey_at_reference(&b->survey, &b->options, r);
    timeout_extend(&b->options);
    bool done = rebalance_run(o, step, b);
    survey_free(&b->survey);
    free(b->plan.nodes);
    free(b);
    return done;
}

/* ---- permissions ---- */

/* Returns the command that the step would send to this node to change it, or NULL. */
static const char *command_for(const struct observation *o, const struct roster *r,
                               const struct step *step, uint32_t i)
{
    switch (step->kind) {
    case STEP_JOIN:
        return o->entries[i] == r->reference || o->entries[i] == second_contact(o, r) ? MEET_SAMPLE
                                                                                      : NULL;
    case STEP_VOTERS:
        return o->entries[i] == r->reference ? "CLUSTER VOTERS SET id" : NULL;
    case STEP_REPLICATE:
        return i == step->node ? "CLUSTER REPLICATE id" : NULL;
    case STEP_DETACH:
        return i == step->node ? "CLUSTER REPLICATE NO ONE" : NULL;
    case STEP_FAILOVER:
        return i == step->node ? "CLUSTER FAILOVER" : NULL;
    case STEP_BALANCE:
        return o->layout.nodes[i].slots > 0 ? "CLUSTER MIGRATESLOTS SLOTSRANGE first last NODE id"
                                            : NULL;
    case STEP_FORGET:
        return step->chosen[i] ? "CLUSTER REPLICATE NO ONE" : "CLUSTER FORGET id";
    default:
        return NULL;
    }
}

bool step_is_permitted(struct observation *o, const struct roster *r, const struct step *step)
{
    bool has_libraries = false;
    for (uint32_t i = 0; i < o->layout.count; i++) {
        const struct member *m = observed_member(o, i);
        has_libraries |=
            member_number(m, "number_of_libraries") > 0 && !member_shows(m, "site_role", "standby");
    }
    for (uint32_t i = 0; i < o->layout.count; i++) {
        struct member *m = observed_member(o, i);
        const char *command = command_for(o, r, step, i);
        bool shares = step->kind == STEP_BALANCE && (command || step->chosen[i]);
        if (!o->layout.nodes[i].works)
            continue;
        if ((command && !member_may_run(m, command)) ||
            (shares && !member_may_run(m, "CLUSTER GETSLOTMIGRATIONS")) ||
            (shares && has_libraries && !member_may_run(m, "FUNCTION LIST")) ||
            (shares && has_libraries && step->chosen[i] &&
             !member_may_run(m, "FUNCTION LOAD code")))
            return false;
    }
    return true;
}

bool step_run(struct observation *o, struct roster *r, const struct step *step)
{
    switch (step->kind) {
    case STEP_JOIN:
        return nodes_join(o, r, step);
    case STEP_VOTERS:
        return voters_set(o, r->reference->member, step);
    case STEP_BALANCE:
        return slots_balance(o, r, step);
    case STEP_FORGET:
        /* After a refusal, the next pass would refill the emptied node with a full resync. */
        return step_is_permitted(o, r, step) && nodes_forget(o, step);
    default:
        break;
    }
    struct member *m = observed_member(o, step->node);
    const char *id = observed_id(o, step->node);
    if (step->kind == STEP_REPLICATE)
        return replica_move(m, observed_id(o, step->target));
    if (step->kind == STEP_FAILOVER && node_is_marked(&m->client)) {
        client_close(&m->client);
        return TOOL_FAIL("%s is being pruned", m->client.name);
    }
    if (!member_order(m,
                      step->kind == STEP_DETACH ? "CLUSTER REPLICATE NO ONE" : "CLUSTER FAILOVER"))
        return failure(m);
    return view_await(r->reference->member, id, false, FAILOVER_WAIT_MS) ||
           TOOL_FAIL("%s has not become a primary; see its log", m->client.name);
}

enum tool_outcome roster_create(const struct roster *r, bool dry_run)
{
    struct subcommand *b = calloc(1, sizeof(*b));
    if (!b) {
        tool_error("Out of memory");
        return TOOL_FAILED;
    }
    b->options = *r->options;
    b->options.yes = b->options.force = true;
    b->options.dry_run = dry_run;
    timeout_extend(&b->options);
    b->survey.options = &b->options;
    b->survey.contacts = r->members;
    b->survey.tls = r->members->client.tls;
    enum tool_outcome outcome = tool_create(&b->survey);
    survey_free(&b->survey);
    free(b);
    return outcome;
}
