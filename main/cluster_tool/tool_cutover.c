#include "tool_cutover.h"
#include <inttypes.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include "site_verify.h"

#define FENCE 1000000 /* added to min-replicas-to-write */
#define FENCED_POLL_MS 10

struct cutover {
    struct survey *standby;
    struct survey source;
    bool standalone;
};

static bool refresh(struct member *m)
{
    return member_refresh(m) || TOOL_FAIL("%s", m->client.error);
}

/* Returns the value, valid until the next call, or NULL after printing an error. */
static const char *directive_get(struct tool_client *c, const char *name)
{
    char command[64];
    snprintf(command, sizeof(command), "CONFIG GET %s", name);
    if (client_call(c, REDIS_REPLY_ARRAY, command))
        return reply_text(c->reply, name);
    tool_error("%s", c->error);
    return NULL;
}

/* ---- the source ---- */

static bool access_read(struct cutover *x, struct member *seed, struct tool_options *o)
{
    if (getenv("SLOTWIRE_SOURCE_PASSWORD")) {
        o->password = getenv("SLOTWIRE_SOURCE_PASSWORD");
        o->user = getenv("SLOTWIRE_SOURCE_USER");
    }
    x->source.options = o;
    x->standalone = member_shows(seed, "site_source_kind", "redis");
    const char *tls = directive_get(&seed->client, "site-tls");
    return tls && (strcmp(tls, "yes") != 0 || (x->source.tls = client_tls_new(o)));
}

/* Describes a standalone primary as a cluster of one node. A seed may be its replica. */
static bool standalone_find(struct survey *s)
{
    struct member *m = s->members = calloc(1, sizeof(*m));
    if (!m || !(s->list.nodes = calloc(1, sizeof(*s->list.nodes))))
        return TOOL_FAIL("Out of memory");
    s->list.count = 1;
    *m = (struct member){.client = {.options = s->options, .tls = s->tls}, .usable = true};
    for (unsigned i = 0, port; i < s->options->address_count; i++) {
        char host[NODE_HOST_SIZE];
        if (!tool_address_parse(s->options->addresses[i], host, &port))
            return false;
        client_address_set(&m->client, host, port);
        for (unsigned hops = 0; hops < 4 && refresh(m); hops++) {
            if (member_shows(m, "role", "master"))
                return true;
            client_close(&m->client);
            client_address_set(&m->client, member_field(m, "master_host"),
                               (unsigned)member_number(m, "master_port"));
        }
        client_close(&m->client);
    }
    return TOOL_FAIL("Cannot find the source's primary");
}

static bool node_fence(struct tool_client *c, bool on)
{
    char command[64];
    const char *value = directive_get(c, "min-replicas-max-lag");
    if (value && on && strcmp(value, "0") == 0)
        return TOOL_FAIL("%s cannot be fenced while its min-replicas-max-lag is 0", c->name);
    if (!value || !(value = directive_get(c, "min-replicas-to-write")))
        return false;
    snprintf(command, sizeof(command), "CONFIG SET min-replicas-to-write %lu",
             strtoul(value, NULL, 10) % FENCE + (on ? FENCE : 0));
    return client_call(c, REDIS_REPLY_STATUS, command) || TOOL_FAIL("%s", c->error);
}

/* Replicas are fenced too, because a failover would end the fence otherwise. They come first, so
 * that an unreachable one costs no downtime. */
static bool source_fence(struct survey *s, bool on)
{
    bool ok = true;
    for (unsigned pass = 0; pass < 2; pass++)
        for (unsigned i = 0; i < s->list.count && (ok || !on); i++)
            if (!s->list.nodes[i].failing && s->members[i].usable == (pass == on))
                ok &= node_fence(&s->members[i].client, on);
    for (unsigned i = 0; i < s->list.count; i++)
        if (s->list.nodes[i].failing)
            tool_print("Warning: %s is failing, so %s.", s->members[i].client.name,
                       on ? "it is not fenced. Keep it shut down"
                          : "check its min-replicas-to-write when it returns");
    if (ok && !on)
        tool_print("The source accepts writes.");
    return ok;
}

/* Reads a primary's offset, and checks that it still has exactly the surveyed slots. */
static bool primary_read(struct cutover *x, unsigned index)
{
    struct member *m = &x->source.members[index];
    struct node_list view;
    if (!refresh(m))
        return false;
    bool same = member_shows(m, "role", "master") &&
                member_number(m, "cluster_slot_migration_active_tasks") == 0;
    if (!x->standalone) {
        if (!survey_view(&m->client, &view))
            return TOOL_FAIL("%s", m->client.error);
        same &= view.open_slot == SLOTS && member_shows(m, "cluster_state", "ok");
        for (unsigned slot = 0; slot < SLOTS; slot++)
            same &= (view.owners[slot] == view.myself) == (x->source.list.owners[slot] == index);
        node_list_free(&view);
    }
    return same || TOOL_FAIL("%s has had a failover or is migrating slots", m->client.name);
}

static bool source_read(struct cutover *x)
{
    for (unsigned i = 0; i < x->source.list.count; i++)
        if (x->source.members[i].usable && !primary_read(x, i))
            return false;
    return true;
}

/* ---- the standby ---- */

/* Returns a slot of the standby's primary that lacks its owner's offset, or SLOTS. */
static unsigned slot_behind(const struct cutover *x, unsigned index, const char *status)
{
    bool current[SLOTS] = {0};
    for (const char *at = status; (at = strstr(at, ":first=")); at++) {
        unsigned first, last;
        uint64_t offset;
        char id[NODE_ID_SIZE];
        if (sscanf(at, ":first=%u,last=%u,state=following,replid=%40[^,],offset=%" SCNu64, &first,
                   &last, id, &offset) != 4)
            continue;
        const uint16_t *owners = x->source.list.owners;
        for (unsigned slot = first; slot <= last && slot < SLOTS; slot++) {
            const struct member *owner = &x->source.members[owners[slot]];
            current[slot] = slot > first && owners[slot] == owners[slot - 1]
                                ? current[slot - 1]
                                : member_shows(owner, "master_replid", id) &&
                                      offset >= member_number(owner, "master_repl_offset");
        }
    }
    unsigned slot = 0;
    while (slot < SLOTS && (current[slot] || x->standby->list.owners[slot] != index))
        slot++;
    return slot;
}

static bool may_wait(uint64_t deadline_ms)
{
    tool_sleep_ms(FENCED_POLL_MS);
    return tool_now_ms() < deadline_ms && !tool_interrupted();
}

static bool primary_await(struct cutover *x, unsigned index, uint64_t deadline_ms)
{
    struct member *m = &x->standby->members[index];
    unsigned slot;
    do {
        if (!client_call(&m->client, REDIS_REPLY_STRING, "CLUSTER SITE STATUS"))
            return TOOL_FAIL("%s", m->client.error);
        slot = slot_behind(x, index, m->client.reply->str);
    } while (slot < SLOTS && may_wait(deadline_ms));
    return refresh(m) &&
           (slot == SLOTS || TOOL_FAIL("Slot %u on %s is behind the source. %s", slot,
                                       m->client.name, member_field(m, "site_error")));
}

static bool replica_await(struct member *m, const struct member *primary, uint64_t deadline_ms)
{
    do {
        if (!refresh(m))
            return false;
        if (member_shows(m, "master_replid", member_field(primary, "master_replid")) &&
            member_number(m, "slave_repl_offset") >= member_number(primary, "master_repl_offset"))
            return true;
    } while (may_wait(deadline_ms));
    return TOOL_FAIL("The replica %s is behind its primary", m->client.name);
}

/* Waits until every node of the standby has the writes that the source has now. */
static bool catch_up(struct cutover *x)
{
    struct survey *s = x->standby;
    uint64_t deadline_ms = tool_now_ms() + s->options->wait_s * UINT64_C(1000);
    bool ok = source_read(x);
    for (unsigned i = 0; ok && i < s->list.count; i++)
        ok = !s->members[i].usable || primary_await(x, i, deadline_ms);
    for (unsigned i = 0; ok && i < s->list.count; i++) {
        unsigned primary = node_list_find(&s->list, s->list.nodes[i].primary_id);
        ok = primary == NODE_NONE || s->list.nodes[i].failing ||
             replica_await(&s->members[i], &s->members[primary], deadline_ms);
    }
    return ok;
}

/* Returns false if any node has been promoted, because the fence must then stay. */
static bool is_standby(struct survey *s)
{
    for (unsigned i = 0; i < s->list.count; i++) {
        struct member *m = &s->members[i];
        if (!s->list.nodes[i].failing && !refresh(m))
            return false;
        if (member_shows(m, "site_role", "active") || member_shows(m, "site_role", "promoting"))
            return TOOL_FAIL("%s has already been promoted", m->client.name);
        if (s->options->abort && member_shows(m, "site_settled", "0"))
            return TOOL_FAIL("A promotion may be pending on %s, so the source stays fenced",
                             m->client.name);
    }
    return true;
}

static enum tool_outcome cutover_run(struct cutover *x, struct tool_options *source)
{
    const struct tool_options *o = x->standby->options;
    if (!survey_discover(x->standby) || !is_standby(x->standby))
        return TOOL_FAILED;
    struct member *seed = &x->standby->members[x->standby->list.owners[0]];
    if (!access_read(x, seed, source) || !(x->standalone ? standalone_find
                                           : o->abort    ? survey_list
                                                         : survey_discover)(&x->source))
        return TOOL_FAILED;
    if (o->abort)
        return o->dry_run || source_fence(&x->source, false) ? TOOL_DONE : TOOL_FAILED;
    enum tool_outcome consent = tool_consent(
        o->yes || o->dry_run, "Stop all writes to the source, and promote the standby?", "switch");
    if (consent != TOOL_DONE)
        return consent;
    if (!catch_up(x) || !site_verify_memory(x->standby, &x->source))
        return TOOL_FAILED;
    tool_print("The standby is current.");
    if (o->dry_run)
        return TOOL_DONE;
    tool_catch_signals();
    if (!source_fence(&x->source, true) || !catch_up(x) || !source_read(x)) {
        if (!source_fence(&x->source, false))
            tool_error("Some source nodes may still be fenced: run the command with --abort");
        return tool_interrupted() ? TOOL_STOPPED : TOOL_FAILED;
    }
    tool_print("The source rejects writes, and the standby has all earlier ones.");
    return TOOL_DONE;
}

enum tool_outcome tool_cutover(struct survey *standby, struct tool_options *source)
{
    struct cutover x = {.standby = standby};
    enum tool_outcome outcome = cutover_run(&x, source);
    survey_free(&x.source);
    SSL_CTX_free(x.source.tls);
    return outcome;
}
