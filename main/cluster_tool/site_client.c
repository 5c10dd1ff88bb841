#include "site_client.h"
#include <stdio.h>
#include <stdlib.h>

#define SOON_MS 10000

static bool is_server(const struct listed_node *n)
{
    return !n->arbiter && !n->failing && !n->handshake && (n->slots > 0 || !n->primary);
}

static void contact_next(struct site *s)
{
    const struct node_list *list = &s->survey->list;
    for (unsigned i = 0; i < list->count; i++) {
        s->at = (s->at + 1) % list->count;
        if (is_server(&list->nodes[s->at]))
            return;
    }
}

bool site_refresh(struct site *s)
{
    for (unsigned left = s->survey->list.count; !member_refresh(contact(s)); contact_next(s))
        if (--left == 0)
            return false;
    return true;
}

bool site_open(struct site *s, struct survey *survey)
{
    if (!survey_list(survey))
        return false;
    *s = (struct site){.survey = survey, .at = survey->list.myself};
    if (!is_server(&survey->list.nodes[s->at]))
        contact_next(s);
    return site_refresh(s) || TOOL_FAIL("%s", contact(s)->client.error);
}

static void source_init(struct source *source, const struct survey *like, unsigned address_count)
{
    source->options = *like->options;
    source->options.addresses = source->addresses;
    source->options.address_count = address_count;
    source->survey.options = &source->options;
    source->survey.tls = like->tls;
}

bool source_open_at(struct source *source, const struct survey *like, const char *address)
{
    snprintf(source->names[0], CLIENT_NAME_SIZE, "%s", address);
    source->addresses[0] = source->names[0];
    source_init(source, like, 1);
    return site_open(&source->site, &source->survey);
}

bool source_locate(struct source *source, const struct site *standby)
{
    char peers[PEERS_SIZE], host[NODE_HOST_SIZE];
    unsigned port, count = 0;
    snprintf(peers, sizeof(peers), "%s", member_field(contact(standby), "site_peers"));
    for (char *rest = peers; rest && count < PEERS_MAX; count++) {
        if (!node_address_parse(strsep(&rest, ","), host, &port))
            return TOOL_FAIL("%s reports no address of its source", contact(standby)->client.name);
        source->addresses[count] = source->names[count];
        snprintf(source->names[count], CLIENT_NAME_SIZE, "[%s]:%u", host, port);
    }
    source_init(source, standby->survey, count);
    return true;
}

/* Some of the addresses may belong to third sites. */
bool source_open(struct source *source, const struct site *standby)
{
    if (!source_locate(source, standby))
        return false;
    for (; source->options.address_count > 0;
         source->options.address_count--, source->options.addresses++) {
        survey_free(&source->survey);
        if (!site_open(&source->site, &source->survey))
            return false;
        if (member_shows(contact(&source->site), "site_id",
                         member_field(contact(standby), "site_source_id")))
            return true;
    }
    return TOOL_FAIL("No node of the source answers at the addresses that %s has",
                     contact(standby)->client.name);
}

uint64_t site_deadline_ms(const struct site *s)
{
    return tool_now_ms() + s->survey->options->wait_s * UINT64_C(1000);
}

uint64_t site_soon_ms(const struct site *s)
{
    uint64_t soon_ms = tool_now_ms() + SOON_MS, deadline_ms = site_deadline_ms(s);
    return soon_ms < deadline_ms ? soon_ms : deadline_ms;
}

void site_addresses_print(struct text *command, struct site about, unsigned count)
{
    for (unsigned i = 0; i < count; i++, contact_next(&about)) {
        const struct listed_node *n = &about.survey->list.nodes[about.at];
        text_printf(command, " %s %u", n->ip[0] ? n->ip : contact(&about)->client.host, n->port);
    }
}

static bool leaves_doubt(const struct tool_client *c)
{
    return c->refused ? strstr(c->error, "change is pending") != NULL
                      : !strstr(c->error, "Cannot connect to");
}

static const redisReply *repeat(struct site *s, int type, const char *start, const char *words)
{
    char command[2 * PEERS_SIZE];
    uint64_t until_ms = s->survey->options->dry_run ? site_soon_ms(s) : site_deadline_ms(s);
    snprintf(command, sizeof(command), "%s%s%s", start, words[0] ? " " : "", words);
    s->doubt[0] = '\0';
    for (unsigned tries = 0;; tries++) {
        struct tool_client *c = &contact(s)->client;
        const redisReply *reply = client_call(c, type, command);
        if (!reply && !s->doubt[0] && leaves_doubt(c))
            memcpy(s->doubt, c->error, sizeof(s->doubt));
        if (reply || (c->refused && !strstr(c->error, ": TRYAGAIN")) || tool_now_ms() >= until_ms)
            return reply;
        if (tries == 0)
            tool_print("%s. Retrying.", c->error);
        contact_next(s);
        tool_sleep_ms(4 * POLL_MS);
        if (s->until_role && site_refresh(s) && has_role(s, s->until_role))
            return NULL;
    }
}

const redisReply *site_order(struct site *s, int type, const char *words)
{
    return repeat(s, type, "CLUSTER SITE", words);
}

bool site_check(struct site *s, const char *words)
{
    bool passed = repeat(s, REDIS_REPLY_STATUS, "CLUSTER SITE CHECK", words) != NULL;
    s->doubt[0] = '\0';
    return passed;
}

enum tool_outcome site_order_failed(const struct site *s)
{
    if (s->doubt[0])
        tool_error("%s. The command may still take effect: repeat it, or watch 'slotwire cluster "
                   "site-status'",
                   s->doubt);
    else
        tool_error("%s", contact(s)->client.error);
    return TOOL_FAILED;
}

bool site_await(struct site *s, const char *role, uint64_t generation)
{
    for (uint64_t until_ms = site_deadline_ms(s);; tool_sleep_ms(POLL_MS)) {
        bool settled = site_refresh(s) && member_shows(contact(s), "site_settled", "1");
        if (settled &&
            (has_role(s, role) ||
             (has_role(s, "standby") && member_number(contact(s), "site_generation") > generation)))
            return true;
        if (tool_now_ms() >= until_ms)
            return false;
        if (!settled)
            contact_next(s);
    }
}

bool site_await_current(struct site *s, uint64_t until_ms)
{
    while (site_refresh(s) && !member_shows(contact(s), "site_current", "1") &&
           tool_now_ms() < until_ms)
        tool_sleep_ms(POLL_MS);
    return member_shows(contact(s), "site_current", "1");
}

bool site_may_proceed(const struct site *s, const char *question, enum tool_outcome *outcome)
{
    const struct tool_options *o = s->survey->options;
    *outcome = o->dry_run ? TOOL_DONE : tool_consent(o->yes, question, "proceed");
    return *outcome == TOOL_DONE && !o->dry_run;
}
