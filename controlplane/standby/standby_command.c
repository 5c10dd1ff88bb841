/* CLUSTER SITE. A command that changes the record queries the named node, refreshes the reports of
 * this site's nodes, applies its rule, and replies when the new record has settled. CHECK stops
 * before the change. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "config.h"
#include "log.h"
#include "numbers.h"
#include "standby_private.h"

#define PHASE_US 3000000
#define PROBE_PAUSE_US 20000

struct standby_command {
    struct admin_request *request;
    struct site_order order;
    bool takeover; /* CHECK without a command: could this site become active? */
    enum { PROBES, REFRESHES, SETTLES } phase;
    uint64_t until_us, probe_us;
    unsigned peer;
    struct site_query probe;
    struct site_remote remote;
    struct site_record next;
};

static void __attribute__((format(printf, 2, 3))) reply(struct admin_request *request,
                                                        const char *format, ...)
{
    char line[2 * SITE_ERROR_SIZE];
    struct text text = {0};
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    text_printf(&text, "%s\r\n", line);
    request->text = text.data;
    request->text_len = text.len;
    admin_request_answer(request);
}

static void reply_text(const struct standby *s, struct admin_request *request,
                       void (*print)(const struct standby *s, struct text *out))
{
    struct text body = {0}, text = {0};
    print(s, &body);
    text_try_printf(&text, "$%zu\r\n%s\r\n", body.len, body.data);
    if (body.failed || text.failed)
        snprintf(request->error, sizeof(request->error), "ERR out of memory");
    free(body.data);
    request->text = text.data;
    request->text_len = text.len;
    admin_request_answer(request);
}

static void command_free(struct standby *s)
{
    site_query_close(&s->command->probe);
    node_list_free(&s->command->remote.list);
    free(s->command);
    s->command = NULL;
}

void standby_command_drop(struct standby *s)
{
    if (!s->command)
        return;
    admin_request_free(s->command->request);
    command_free(s);
}

/* ---- the phases; each returns true when it has replied ---- */

/* A change that a node cannot save would stay pending, and take effect at an unknown time. The
 * commands for an emergency accept that. */
static bool needs_disks(const struct standby_command *c)
{
    return c->takeover || c->order.verb == SITE_FOLLOW || c->order.verb == SITE_DEMOTE ||
           c->order.verb == SITE_DETACH;
}

static void refresh_begin(struct standby *s, struct standby_command *c)
{
    c->phase = REFRESHES;
    c->until_us = s->now_us + PHASE_US;
    s->cluster.step(
        s->cluster.arg,
        &(struct site_event){.refresh = true, .tests_disks = needs_disks(c) || c->order.checks});
}

static bool probe_answered(struct standby *s, struct standby_command *c)
{
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    struct site_remote *remote = &c->probe.remote;
    if (node_list_find(&remote->list, view->nodes[CLUSTER_VIEW_SELF].id) != NODE_NONE) {
        reply(c->request, "-ERR That node belongs to this cluster");
        return true;
    }
    bool enrolled = remote->record.role != SITE_NONE;
    bool known = enrolled ? remote->settled : c->order.verb != SITE_FOLLOW || c->order.checks;
    /* The first query has started a test of the standby's disks. */
    if (c->order.verb == SITE_DEMOTE && remote->obstacle[0])
        known = c->probe_us != 0 && s->now_us >= c->until_us;
    if (remote->kind != SITE_SLOTWIRE || known) {
        c->remote = *remote;
        c->remote.successor = standby_guard_knows(s, remote);
        remote->list.nodes = NULL;
        refresh_begin(s, c);
        return false;
    }
    if (c->probe_us == 0)
        c->until_us = s->now_us + PHASE_US;
    c->probe_us = s->now_us + PROBE_PAUSE_US;
    if (s->now_us < c->until_us)
        return false;
    reply(c->request, "-TRYAGAIN A node of the other cluster is unreachable, or is Redis, Valkey "
                      "or a slotwire older than 0.6.0");
    return true;
}

static bool probe(struct standby *s, struct standby_command *c)
{
    struct site_address to;
    if (!site_peers_get(c->order.peers, c->peer, &to)) {
        refresh_begin(s, c);
        return false;
    }
    /* Only a node that is known to be of another cluster is enrolled. */
    unsigned request = c->probe_us                    ? SITE_WITH_ENROL
                       : c->order.verb == SITE_DEMOTE ? SITE_WITH_CHECK
                                                      : 0;
    if (c->probe.state == QUERY_IDLE && s->now_us >= c->probe_us)
        site_query_start(&c->probe, &to, SITE_WITH_INFO | request, s->now_us);
    enum site_query_state state = site_query_poll(&c->probe, s->cluster.links, s->now_us);
    if (state == QUERY_ANSWERED)
        return probe_answered(s, c);
    if (state != QUERY_FAILED || ++c->peer < site_peers_count(c->order.peers))
        return false;
    reply(c->request, "-ERR Cannot query %s:%u as site-user: %s", to.host, to.port, c->probe.error);
    return true;
}

static bool decide(struct standby *s, struct standby_command *c)
{
    char obstacle[SITE_ERROR_SIZE];
    if (c->takeover) {
        if (standby_site_obstacle(s, SITE_UNFIT, obstacle))
            reply(c->request, "-TRYAGAIN This site cannot take over: %s", obstacle);
        else
            reply(c->request, "+OK");
        return true;
    }
    c->order.wall_ms = (uint64_t)clock_wall_ms();
    const char *error =
        site_rule_command(s->site, &c->order, c->order.peers[0] ? &c->remote : NULL, &c->next);
    if (error) {
        reply(c->request, "-%s", error);
        return true;
    }
    if (c->order.checks) {
        reply(c->request, "+%s",
              c->order.verb == SITE_FOLLOW ? site_kind_names[c->next.kind] : "OK");
        return true;
    }
    c->phase = SETTLES;
    c->until_us = s->now_us + PHASE_US;
    standby_propose(s, &c->next);
    return false;
}

static void conclude(const struct standby *s, struct standby_command *c)
{
    const struct site_record *now = &s->site->record;
    bool overruled = c->order.verb == SITE_ABORT
                         ? now->role == SITE_ACTIVE
                         : now->epoch != c->next.epoch || now->forced_ms != c->next.forced_ms;
    bool watches =
        c->order.peers[0] ? site_peers_has(now->peers, &c->remote.address) : !now->peers[0];
    if (!overruled && c->order.verb == SITE_WATCH && !watches)
        reply(c->request, "-TRYAGAIN The addresses have changed concurrently");
    else if (overruled)
        reply(c->request, "-ERR A concurrent change has prevailed: this site is %s",
              site_role_names[now->role]);
    else if (c->order.verb == SITE_FORCE || c->order.verb == SITE_DETACH)
        reply(c->request, ":%" PRIu64, now->data_ms);
    else
        reply(c->request, "+OK");
}

static bool is_agreed(const struct site_summary *site, const struct standby_command *c, bool late)
{
    bool before = c->phase == REFRESHES;
    if (before && (needs_disks(c) || c->order.checks) && !site->can_store)
        return false;
    if (site->any & SITE_UNSAVED && (before ? needs_disks(c) : c->order.verb == SITE_WATCH))
        return false;
    /* In an emergency, one silent node must not prevent the promotion. An abort is needed exactly
     * when a node has not saved the last record. */
    return (site->settled && site->fresh) ||
           (site->stored && c->order.verb == SITE_FORCE && late) ||
           (site->stored && c->order.verb == SITE_ABORT && before && site->fresh);
}

static bool await_site(struct standby *s, struct standby_command *c)
{
    const struct site_summary *site = s->site;
    char obstacle[SITE_ERROR_SIZE];
    bool late = s->now_us >= c->until_us, agreed = is_agreed(site, c, late);
    if (agreed && c->phase == REFRESHES)
        return decide(s, c);
    if (agreed && site->record.role != SITE_ABORTING) {
        standby_status_publish(s);
        conclude(s, c);
        return true;
    }
    if (!late)
        return false;
    const char *effect = c->phase == SETTLES ? "The change is pending"
                         : site_record_compare(&site->decided, &site->record) != 0
                             ? "An earlier change is pending"
                             : "Nothing has changed";
    if (agreed)
        reply(c->request,
              "-TRYAGAIN %s: a failed node may have completed the promotion. Restart "
              "it, or remove it with CLUSTER FORGET",
              effect);
    else if (standby_site_obstacle(s, SITE_UNSAVED, obstacle))
        reply(c->request, "-TRYAGAIN %s: %s", effect, obstacle);
    else if (site->awaited[0])
        reply(c->request,
              "-TRYAGAIN %s: node %s is unreachable, or is Redis, Valkey or a slotwire older "
              "than 0.6.0",
              effect, site->awaited);
    else
        reply(c->request, "-TRYAGAIN %s: no majority of this cluster's voters has answered",
              effect);
    return true;
}

void standby_command_round(struct standby *s)
{
    struct standby_command *c = s->command;
    if (c && (c->phase == PROBES ? probe(s, c) : await_site(s, c)))
        command_free(s);
}

/* ---- requests ---- */

static bool order_parse(const struct slice *words, uint32_t count, struct site_order *order)
{
    static const struct {
        const char *name, *required, *consent;
        uint32_t addresses_min, addresses_max;
    } forms[] = {
        [SITE_FOLLOW] = {"follow", NULL, "replace", 1, 16},
        [SITE_DEMOTE] = {"demote", NULL, NULL, 1, 16},
        [SITE_WATCH] = {"watch", NULL, NULL, 0, 1},
        [SITE_ABORT] = {"abort", NULL, NULL, 0, 0},
        [SITE_FORCE] = {"promote", "force", "accept-loss", 0, 0},
        [SITE_DETACH] = {"detach", NULL, "accept-loss", 0, 0},
    };
    unsigned verb = 0;
    uint32_t at = 1;
    while (verb < count_of(forms) && !slice_equal_word(words[0], forms[verb].name))
        verb++;
    if (verb == count_of(forms) ||
        (forms[verb].required &&
         (count < 2 || !slice_equal_word(words[at++], forms[verb].required))))
        return false;
    order->verb = verb;
    order->consents =
        forms[verb].consent && slice_equal_word(words[count - 1], forms[verb].consent);
    count -= order->consents;
    if (verb == SITE_DEMOTE && count > 4 && slice_equal_word(words[count - 2], "generation")) {
        if (!parse_u64(words[count - 1], &order->generation))
            return false;
        count -= 2;
    }
    uint32_t addresses = (count - at) / 2;
    if (addresses < forms[verb].addresses_min || addresses > forms[verb].addresses_max)
        return false;
    for (struct site_address address; at + 1 < count; at += 2)
        if (!site_address_parse(words[at], words[at + 1], &address) ||
            !site_peers_add(order->peers, &address))
            return false;
    return at == count;
}

static void command_begin(struct standby *s, struct admin_request *request)
{
    struct site_order order = {.checks = slice_equal_word(request->words[1], "check")};
    uint32_t first = 1 + order.checks, count = request->word_count - first;
    if (count > 0 && !order_parse(request->words + first, count, &order)) {
        reply(request, "-ERR syntax error, or an invalid address. Try CLUSTER HELP.");
    } else if (s->command) {
        reply(request, "-TRYAGAIN Another CLUSTER SITE command is running on this node");
    } else if (!(s->command = calloc(1, sizeof(*s->command)))) {
        reply(request, "-ERR out of memory");
    } else {
        s->command->request = request;
        s->command->order = order;
        s->command->takeover = count == 0;
        s->due_us = 0;
    }
}

/* The first standby gives this cluster its ID, once all members have shown that they can store it.
 * Any decision of the cluster itself outranks era 0. */
static void enrol(struct standby *s)
{
    if (s->site->settled)
        standby_propose(s, &(struct site_record){.role = SITE_ACTIVE, .generation = 1});
    else
        s->cluster.step(s->cluster.arg, &(struct site_event){.refresh = true});
}

/* The other nodes accept a first record only from a shard with slots. */
static bool may_create_record(const struct standby *s)
{
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    for (unsigned slot = 0; view && view->self_primary != CLUSTER_VIEW_NONE && slot < SLOTS; slot++)
        if ((view->slots[slot] & CLUSTER_VIEW_OWNER) == view->self_primary)
            return true;
    return false;
}

bool standby_serve(struct standby *s, struct admin_request *request)
{
    bool polls = slice_equal_word(request->words[0], "siteinfo");
    struct slice word = request->word_count == 2 ? request->words[1] : slice_str("");
    if (!polls && !slice_equal_word(request->words[0], "site"))
        return false;
    bool first = s->site->record.role == SITE_NONE;
    bool enrols = first && polls && slice_equal_word(word, "enrol");
    if (config_get()->cluster_arbiter) {
        reply(request, "-ERR This node is an arbiter. Use a primary or a replica of its cluster");
    } else if ((enrols || (first && request->word_count > 2)) && !may_create_record(s)) {
        reply(request, "-ERR This node's shard has no slots. Use another node of its cluster");
    } else if (polls && slice_equal_word(word, "history")) {
        standby_history_follow(s);
        reply_text(s, request, standby_history_print);
    } else if (polls) {
        if (enrols)
            enrol(s);
        else if (!first && slice_equal_word(word, "check"))
            s->cluster.step(s->cluster.arg,
                            &(struct site_event){.refresh = true, .tests_disks = true});
        reply_text(s, request, standby_siteinfo_print);
    } else if (slice_equal_word(word, "status")) {
        reply_text(s, request, standby_status_print);
    } else {
        command_begin(s, request);
    }
    return true;
}
