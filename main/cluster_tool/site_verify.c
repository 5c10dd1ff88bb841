#include "site_verify.h"
#include <stdio.h>
#include <stdlib.h>
#include "tool_fitness.h"

#define PATIENCE_S 2 /* for a node that may well be dead */
#define ELECTION_POLL_MS 500

static bool is_asked(const struct listed_node *n)
{
    return !n->arbiter && !n->handshake;
}

static bool refresh_briefly(struct member *m)
{
    const struct tool_options *given = m->client.options;
    struct tool_options brief = *given;
    brief.timeout_s = PATIENCE_S;
    m->client.options = &brief;
    bool ok = member_refresh(m);
    m->client.options = given;
    if (!ok && !m->warned)
        tool_print("Warning: %s. Its state is unknown.", m->client.error);
    m->warned = !ok;
    return ok;
}

static const char *role_problem(const struct member *m, const char *role)
{
    if (!member_shows(m, "site_role", role))
        return "it has not taken the role of its site";
    if (strcmp(role, "active") != 0)
        return member_shows(m, "site_writable", "1") ? "it still accepts writes" : NULL;
    if (!member_shows(m, "role", "master"))
        return NULL;
    if (member_shows(m, "site_writable", "0") || !member_shows(m, "cluster_state", "ok"))
        return "it does not accept writes yet";
    return member_has(m, "site_node_error") ? member_field(m, "site_node_error") : NULL;
}

/* Marks the slots that the member owns in its own view. The tool's list may predate a failover. */
static void claims_mark(struct member *m, bool claimed[SLOTS])
{
    struct node_list view;
    if (!member_shows(m, "role", "master") || !survey_view(&m->client, &view))
        return;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        claimed[slot] |= view.owners[slot] == view.myself;
    node_list_free(&view);
}

/* Returns false if the member answers, but still has a problem at the deadline. */
static bool member_verify_role(struct member *m, const char *role, uint64_t until_ms,
                               bool claimed[SLOTS])
{
    for (; refresh_briefly(m); tool_sleep_ms(POLL_MS)) {
        const char *problem = role_problem(m, role);
        if (problem && tool_now_ms() < until_ms)
            continue;
        if (problem)
            tool_print("%s is %s: %s.", m->client.name,
                       member_has(m, "site_role") ? member_field(m, "site_role") : "without a role",
                       problem);
        claims_mark(m, claimed);
        return !problem;
    }
    return true;
}

bool site_verify_role(struct site *s, const char *role, uint64_t until_ms)
{
    bool holds = true;
    unsigned unclaimed;
    for (;; tool_sleep_ms(ELECTION_POLL_MS)) {
        bool claimed[SLOTS] = {false};
        for (unsigned i = 0; i < s->survey->list.count; i++) {
            struct member *m = &s->survey->members[i];
            if (is_asked(&s->survey->list.nodes[i]))
                holds &= member_verify_role(m, role, until_ms, claimed);
            client_close(&m->client);
        }
        unclaimed = 0;
        for (unsigned slot = 0; slot < SLOTS; slot++)
            unclaimed += !claimed[slot];
        if (unclaimed == 0 || tool_now_ms() >= until_ms)
            break;
    }
    if (unclaimed > 0)
        tool_print("%u slots have no primary that answers. Run diagnose at that site.", unclaimed);
    (void)site_refresh(s);
    return holds && unclaimed == 0;
}

/* The shards of two sites need not correspond, so any primary of the source may excuse the node. */
static bool has_overflowed(const struct node_profile *p, struct survey *source)
{
    const struct node_profile unlimited = {0};
    bool overflows = profile_has_overflowed(p, source ? &unlimited : NULL);
    for (unsigned i = 0; source && overflows && i < source->list.count; i++) {
        struct member *m = &source->members[i];
        if (m->usable && refresh_briefly(m)) {
            profile_memory_read(m);
            overflows = profile_has_overflowed(p, &m->profile);
        }
        client_close(&m->client);
    }
    return overflows;
}

bool site_verify_memory(struct survey *s, struct survey *source)
{
    bool fits = true;
    for (struct member *m = s->members; m < s->members + s->list.count; m++) {
        char used[TEXT_SIZE_ROOM], limit[TEXT_SIZE_ROOM];
        profile_memory_read(m);
        const struct listed_node *n = &s->list.nodes[m - s->members];
        bool may_serve = m->usable || (!n->primary && !n->failing && is_asked(n));
        if (!may_serve || s->options->allow_eviction || !has_overflowed(&m->profile, source))
            continue;
        bool is_waivable = s->options->command == COMMAND_SWITCHOVER;
        tool_print("%s has %s of data, which exceeds its maxmemory of %s, so it evicts keys once "
                   "%s. Raise its maxmemory%s.",
                   m->client.name, text_size(used, m->profile.used_bytes),
                   text_size(limit, m->profile.maxmemory),
                   m->usable ? "its site is active" : "it replaces its primary",
                   is_waivable ? ", or pass --allow-eviction" : "");
        fits = false;
    }
    return fits;
}

bool site_verify_takeover(struct site *s, struct survey *source)
{
    bool fit = site_check(s, "") || TOOL_FAIL("%s", contact(s)->client.error);
    for (unsigned i = 0; i < s->survey->list.count; i++) {
        struct member *m = &s->survey->members[i];
        if (s->survey->list.nodes[i].failing) {
            tool_print("Warning: %s is failing, so this site has less redundancy.", m->client.name);
        } else if (is_asked(&s->survey->list.nodes[i]) && refresh_briefly(m) &&
                   member_has(m, "site_node_error")) {
            tool_print("%s reports: %s.", m->client.name, member_field(m, "site_node_error"));
        }
        client_close(&m->client);
    }
    fit &= site_verify_memory(s->survey, source);
    (void)site_refresh(s);
    return fit;
}

/* ---- other sites ---- */

bool member_polls(const struct member *m, const struct survey *s)
{
    char peers[PEERS_SIZE + 2], entry[CLIENT_NAME_SIZE];
    snprintf(peers, sizeof(peers), ",%s,", member_field(m, "site_peers"));
    for (unsigned i = 0; i < s->list.count; i++) {
        const struct listed_node *n = &s->list.nodes[i];
        snprintf(entry, sizeof(entry), ",%s:%u,", n->ip[0] ? n->ip : s->members[i].client.host,
                 n->port);
        if (!n->failing && strstr(peers, entry))
            return true;
    }
    return false;
}

/* The last site that was asked to poll. Without a link, each such request takes seconds. */
struct rival {
    char id[NODE_ID_SIZE], error[CLIENT_ERROR_SIZE];
    uint64_t until_ms;
};

static void rival_ask(struct rival *rival, struct member *m, const struct site *active)
{
    struct text command = {0};
    *rival = (struct rival){.until_ms = site_soon_ms(active)};
    snprintf(rival->id, sizeof(rival->id), "%s", member_field(m, "site_id"));
    text_printf(&command, "CLUSTER SITE WATCH");
    site_addresses_print(&command, *active, 1);
    if (!active->survey->options->dry_run &&
        !client_call(&m->client, REDIS_REPLY_STATUS, command.data))
        memcpy(rival->error, m->client.error, sizeof(rival->error));
    free(command.data);
}

static bool rival_fence(struct rival *rival, struct member *m, const struct site *active)
{
    const char *error = rival->error;
    if (!member_shows(m, "site_id", rival->id))
        rival_ask(rival, m, active);
    bool cut_off = strstr(error, "site-user: timeout") || strstr(error, "site-user: connection");
    for (; refresh_briefly(m) && member_shows(m, "site_role", "active"); tool_sleep_ms(POLL_MS)) {
        if (!cut_off && tool_now_ms() < rival->until_ms)
            continue;
        bool later = cut_off && member_polls(m, active->survey);
        tool_print(
            "Warning: %s at another site still accepts writes%s. Keep clients away from it. %s",
            m->client.name, later ? " until it reaches this site" : ", and is not being fenced",
            error);
        return later;
    }
    return true;
}

bool site_verify_sole_writer(struct site *active)
{
    char peers[PEERS_SIZE], host[NODE_HOST_SIZE];
    const struct member *own = contact(active);
    struct rival rival = {0};
    bool sole = true;
    unsigned port;
    snprintf(peers, sizeof(peers), "%s", member_field(own, "site_peers"));
    for (char *rest = peers; rest && node_address_parse(strsep(&rest, ","), host, &port);) {
        struct member m = {
            .client = {.options = active->survey->options, .tls = active->survey->tls}};
        client_address_set(&m.client, host, port);
        if (refresh_briefly(&m) && member_shows(&m, "site_role", "active") &&
            member_shows(&m, "site_group", member_field(own, "site_group")) &&
            !member_shows(&m, "site_id", member_field(own, "site_id")))
            sole &= rival_fence(&rival, &m, active);
        client_close(&m.client);
        free(m.report.data);
    }
    return sole;
}
