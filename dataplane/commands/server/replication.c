/* What replicas say: REPLCONF, PSYNC, SYNC. What they get is replication/primary/replica_link.h's
 * matter.
 */
#include <stdio.h>
#include "admin_ask.h"
#include "aggregate.h"
#include "check.h"
#include "cluster_view.h"
#include "families.h"
#include "metrics.h"
#include "module_keys.h"
#include "numbers.h"
#include "release.h"
#include "repl_log.h"
#include "replica_link.h"
#include "scrub.h"
#include "session.h"
#include "tls_stream.h"
#include "tls_tickets.h"

/* ---- REPLCONF ---- */

static void word_copy(char *to, struct slice word)
{
    memcpy(to, word.data, word.len);
    to[word.len] = '\0';
}

static bool set_host(struct call *c, struct replica_link *link, struct slice value)
{
    if (value.len >= sizeof(link->host)) {
        reply_errorf(c->reply,
                     "ERR REPLCONF ip-address provided by replica instance is too long: %zu bytes",
                     value.len);
        return false;
    }
    word_copy(link->host, value);
    for (size_t i = 0; i < value.len; i++) {
        if (link->host[i] <= ' ' || link->host[i] > '~' || strchr(",=", link->host[i]) != NULL)
            link->host[i] = '?'; /* it is shown in lines of INFO */
    }
    return true;
}

/* Bits of what it can do; those that we do not know are its own matter. */
static void set_capability(const struct call *c, struct replica_link *link, struct slice value)
{
    if (slice_equal_word(value, "psync2") && !link->psync2)
        link->capa_singly = link->eof && c->argc == 3;
    link->eof |= slice_equal_word(value, "eof");
    link->psync2 |= slice_equal_word(value, "psync2");
    link->by_slot |= slice_equal_word(value, "slotwire-stream");
    link->dual_capable |= slice_equal_word(value, "dual-channel");
    link->json_bloom |= slice_equal_word(value, "json-bloom");
    link->field_ttl |= slice_equal_word(value, "field-ttl") ||      /* ours */
                       slice_equal_word(value, "rdb-channel-repl"); /* Redis 8 */
    const struct slice prefix = slice_str("replica-id=");
    if (value.len == prefix.len + REPL_ID_SIZE && memcmp(value.data, prefix.data, prefix.len) == 0)
        word_copy(link->node_id, slice_from(value.data + prefix.len, REPL_ID_SIZE));
}

/* Returns false, with an error reply, if the capability is primary-id=ID with the ID of another
 * node. The replica would replace its data with that of the wrong shard. */
static bool primary_id_check(struct call *c, struct slice value)
{
    const struct slice prefix = slice_str("primary-id=");
    if (value.len < prefix.len || memcmp(value.data, prefix.data, prefix.len) != 0)
        return true;
    struct cluster_shared *cluster = c->worker->node->cluster;
    const struct cluster_view *view = cluster ? cluster_view_get(cluster) : NULL;
    const char *id = view ? view->nodes[CLUSTER_VIEW_SELF].id : "not in a cluster";
    if (slice_equal(slice_from(value.data + prefix.len, value.len - prefix.len), slice_str(id)))
        return true;
    reply_errorf(c->reply, "WRONGNODE This node is %s", id);
    return false;
}

/* Only Valkey sends its version, as MAJOR.MINOR.PATCH. Any other text is ignored. */
static void set_version(struct replica_link *link, struct slice value)
{
    const uint8_t *dot = value.len > 0 ? memchr(value.data, '.', value.len) : NULL;
    int64_t major;
    if (dot && parse_i64(slice_from(value.data, (size_t)(dot - value.data)), &major) && major > 0 &&
        major <= UINT32_MAX)
        link->version = (uint32_t)major;
}

/* Words that name what is wanted: functions, or nothing at all. */
static bool set_filter(struct call *c, struct replica_link *link, struct slice value)
{
    link->no_keys = true;
    link->functions = slice_equal_word(value, "functions");
    if (value.len == 0 || link->functions)
        return true;
    reply_errorf(c->reply, "ERR Unsupported rdb-filter-only option: %.*s",
                 (int)(value.len < 128 ? value.len : 128), (const char *)value.data);
    return false;
}

enum conf { CONF_SET, CONF_SILENT, CONF_REFUSED };

static enum conf conf_number(struct call *c, struct replica_link *link, struct slice name,
                             struct slice value)
{
    int64_t number;
    if (!arg_i64(c, value, &number))
        return CONF_REFUSED;
    if (slice_equal_word(name, "rdb-only"))
        link->payload_only = number != 0;
    else if (slice_equal_word(name, "rdb-channel"))
        link->rdb_channel = number != 0;
    else if (slice_equal_word(name, "set-rdb-client-id"))
        link->rdb_client_id = (uint64_t)number;
    else
        link->port = number > 0 && number <= UINT16_MAX ? (uint16_t)number : 0;
    return CONF_SET;
}

/* ACK offset [FACK offset] [SYNC incarnation] [NOBASE 1] [IDLE 0|1]. Redis has FACK since 7.2, and
 * ignores the others. IDLE holds until it is changed. An acknowledgement has no reply. */
static enum conf conf_ack(const struct call *c, struct replica_link *link, struct slice value)
{
    int64_t offset, stored = 0;
    uint64_t incarnation = 0;
    bool lacks_base = false;
    for (uint32_t i = 3; i < c->argc; i += 2) {
        struct slice name = c->argv[i], number = c->argv[i + 1];
        if (slice_equal_word(name, "fack") && (!parse_i64(number, &stored) || stored < 0))
            stored = 0;
        if (slice_equal_word(name, "sync") && !parse_u64(number, &incarnation))
            incarnation = 0;
        lacks_base |= slice_equal_word(name, "nobase");
        if (slice_equal_word(name, "idle") && link->seat)
            atomic_store_explicit(&link->seat->takes_idle, slice_equal(number, slice_str("1")),
                                  memory_order_relaxed);
    }
    if (!(c->session->flags & SESSION_REPLICA) || !parse_i64(value, &offset) || offset < 0)
        return CONF_SILENT;
    if (link->seat)
        atomic_store_explicit(&link->seat->lacks_base, lacks_base, memory_order_seq_cst);
    replica_link_ack(link, (uint64_t)offset, (uint64_t)stored);
    if (incarnation != 0)
        replica_link_ack_sync(link, (uint64_t)offset, incarnation);
    return CONF_SILENT;
}

/* ACK 0 SCRUB report: see scrub_wire.h. Returns false for any other command. */
static bool conf_scrub(const struct call *c, const struct replica_link *link)
{
    if (c->argc != 5 || !slice_equal_word(c->argv[3], "scrub") ||
        !slice_equal_word(c->argv[1], "ack"))
        return false;
    if (link->phase == REPLICA_PHASE_ONLINE)
        scrub_report_received(c->worker, link->seat->place, c->argv[4]);
    return true;
}

static enum conf conf_one(struct call *c, struct replica_link *link, struct slice name,
                          struct slice value)
{
    if (slice_equal_word(name, "listening-port") || slice_equal_word(name, "rdb-only"))
        return conf_number(c, link, name, value);
    if (slice_equal_word(name, "rdb-channel") || slice_equal_word(name, "set-rdb-client-id"))
        return link->seat ? CONF_SILENT : conf_number(c, link, name, value);
    if (slice_equal_word(name, "ip-address"))
        return set_host(c, link, value) ? CONF_SET : CONF_REFUSED;
    if (slice_equal_word(name, "rdb-filter-only"))
        return set_filter(c, link, value) ? CONF_SET : CONF_REFUSED;
    if (slice_equal_word(name, "ack"))
        return conf_ack(c, link, value);
    if (slice_equal_word(name, "getack"))
        return CONF_SILENT; /* from a primary, whose stream does not come this way */
    if (slice_equal_word(name, "capa") && !primary_id_check(c, value))
        return CONF_REFUSED;
    if (slice_equal_word(name, "capa"))
        set_capability(c, link, value);
    else if (slice_equal_word(name, "version"))
        set_version(link, value);
    else if (slice_equal_word(name, "set-cluster-node-id"))
        word_copy(link->node_id, value.len == REPL_ID_SIZE ? value : slice_str(""));
    else {
        reply_errorf(c->reply, "ERR Unrecognized REPLCONF option: %.*s",
                     (int)(name.len < 128 ? name.len : 128), (const char *)name.data);
        return CONF_REFUSED;
    }
    return CONF_SET;
}

/* TICKET-KEYS 1, where 1 is the version of the reply (ticket_keys.h). Permission for REPLCONF is
 * not enough: the default user has it, and the keys can forge the session of any user. */
static void conf_ticket_keys(struct call *c)
{
    char text[TICKET_TEXT_MAX + 1];
    struct tls_tickets *tickets = c->session->stream ? tls_peer_tickets(c->session->stream) : NULL;
    if (!slice_equal_word(c->argv[2], "1")) {
        reply_error(c->reply, "ERR unsupported version of REPLCONF TICKET-KEYS");
    } else if (tickets && tls_tickets_export(tickets, text)) {
        reply_status(c->reply, text);
        OPENSSL_cleanse(text, sizeof(text));
    } else {
        metric_inc(tls_ticket_requests_refused);
        reply_error(c->reply, "ERR ticket keys require a new TLS session with a client certificate "
                              "that tls-ticket-peers names");
    }
}

/* POSITION 1, for a replica's lag probe. The reply has fields of INFO, which the replica's user may
 * not be allowed to run. The lag is read first, because it holds for all later offsets. */
static void conf_position(struct call *c)
{
    struct node *node = c->worker->node;
    uint64_t lag_ms = repl_lag_ms(&node->repl, c->worker->now_us);
    const struct repl_view *view = repl_view_get(&node->repl);
    char text[192];
    snprintf(text, sizeof(text),
             "role:%s\r\nreplica_lag_ms:%lld\r\nmaster_replid:%s\r\nmaster_repl_offset:%llu\r\n",
             view && view->role == REPL_ROLE_REPLICA ? "slave" : "master",
             lag_ms == REPL_LAG_UNKNOWN ? -1 : (long long)lag_ms,
             view ? view->replid : node->run_id, (unsigned long long)repl_log_end(node->repl_log));
    reply_bulk_str(c->reply, text);
}

/* False: an error was replied. */
static struct replica_link *link_of(struct call *c)
{
    struct replica_link *link = replica_link_get(c->session);
    if (!link)
        reply_error(c->reply, "ERR too many replicas");
    return link;
}

static void json_capa_reply(struct call *c)
{
    bool relays = atomic_load_explicit(&c->worker->node->follows, memory_order_relaxed);
    enum json_rules rules = ks_json_rules(c->ks->shared);
    uint32_t version = ks_json_version(c->ks->shared);
    char text[32] = JSON_CAPA_REPLY;
    if (relays && rules == JSON_RULES_REDIS && version > JSON_VERSION_ANY_2)
        snprintf(text, sizeof(text), JSON_CAPA_REPLY " %u", version);
    reply_status(c->reply, relays && rules == JSON_RULES_VALKEY ? JSON_CAPA_REPLY_VALKEY : text);
}

static bool announces(const struct call *c, const char *capability)
{
    for (uint32_t i = 1; i + 1 < c->argc; i += 2)
        if (slice_equal_word(c->argv[i], "capa") && slice_equal_word(c->argv[i + 1], capability))
            return true;
    return false;
}

/* Only a slotwire replica announces both psync2 and field-ttl. One without json-bloom is 0.3.0
 * or earlier. The handshake of later releases does not tell them from 0.6.0. */
static bool replica_is_too_old(const struct call *c)
{
    return announces(c, "psync2") && announces(c, "field-ttl") && !announces(c, "json-bloom");
}

void cmd_replconf(struct call *c)
{
    if (c->argc % 2 == 0) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (c->argc == 3 && slice_equal_word(c->argv[1], "ticket-keys")) {
        conf_ticket_keys(c);
        return;
    }
    if (c->argc == 3 && slice_equal_word(c->argv[1], "position")) {
        conf_position(c);
        return;
    }
    if (replica_is_too_old(c)) {
        reply_error(c->reply, "ERR The replica " RELEASE_TOO_OLD);
        session_close(c->session, true); /* a replica ignores an error to capa */
        return;
    }
    struct replica_link *link = link_of(c);
    if (!link || conf_scrub(c, link))
        return;
    /* The handshake of a replica is marked from here on; PSYNC refuses the wrong network. */
    if (c->session->stream && c->argc > 1 && slice_equal_word(c->argv[1], "listening-port"))
        (void)stream_classify(c->session->stream, TRAFFIC_REPLICATION);
    bool knew_json = link->json_bloom;
    for (uint32_t i = 1; i < c->argc; i += 2) {
        if (conf_one(c, link, c->argv[i], c->argv[i + 1]) != CONF_SET)
            return;
    }
    if (link->json_bloom && !knew_json)
        json_capa_reply(c);
    else
        reply_ok(c->reply);
}

/* ---- PSYNC, SYNC ---- */

/* Marks the connection as replication. Returns NULL if an error was replied. */
static struct replica_link *link_for_sync(struct call *c)
{
    struct stream *stream = c->session->stream;
    struct replica_link *link = link_of(c);
    if (!link || !stream || stream_classify(stream, TRAFFIC_REPLICATION))
        return link;
    reply_errorf(c->reply,
                 "ERR replication is confined to network '%s' (replication-network): connect to "
                 "this node's address in that network",
                 c->worker->config->replication_network);
    return NULL;
}

void cmd_psync(struct call *c)
{
    char id[REPL_ID_SIZE + 1] = "";
    int64_t offset;
    if (c->session->flags & SESSION_REPLICA || !arg_i64(c, c->argv[2], &offset))
        return;
    struct replica_link *link = link_for_sync(c);
    if (!link)
        return;
    /* Whatever else it names, it is no history of ours. */
    if (c->argv[1].len == REPL_ID_SIZE)
        word_copy(id, c->argv[1]);
    else if (!slice_equal(c->argv[1], slice_str("?")))
        word_copy(id, slice_str(REPL_ID_NONE));
    link->psync = true;
    link->takeover = c->argc > 3 && slice_equal_word(c->argv[3], "failover");
    replica_link_ask(link, id, offset);
}

void cmd_sync(struct call *c)
{
    if (c->session->flags & SESSION_REPLICA)
        return;
    struct replica_link *link = link_for_sync(c);
    if (!link)
        return;
    link->psync = false;
    replica_link_ask(link, "", -1);
}

/* ---- REPLICAOF ---- */

void cmd_replicaof(struct call *c)
{
    if (c->worker->node->cluster != NULL)
        reply_error(c->reply, "ERR REPLICAOF not allowed in cluster mode.");
    else
        admin_ask(c, ADMIN_REPLICAOF, c->argv + 1, 2);
}

void cmd_failover(struct call *c)
{
    if (c->worker->node->cluster != NULL)
        reply_error(c->reply,
                    "ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command "
                    "instead.");
    else
        admin_ask(c, ADMIN_FAILOVER, c->argv + 1, c->argc - 1);
}
