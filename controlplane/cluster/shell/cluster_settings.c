#include "cluster_settings.h"
#include <stdio.h>
#include <string.h>
#include "bus_host.h"
#include "config_lease.h"
#include "networks.h"

#define BUS_PORT_ABOVE 10000 /* the client port */
/* The lcores' lease is half of the node timeout, and must outlast the 100 ms between two ticks. */
#define NODE_TIMEOUT_SHORTEST_MS 300

static bool refuse(char *err, const char *text)
{
    snprintf(err, CLUSTER_SETTINGS_ERROR_SIZE, "%s", text);
    return false;
}

static bool copy_text(char *to, size_t size, const char *from)
{
    size_t len = strlen(from);
    if (len >= size)
        return false;
    memcpy(to, from, len);
    return true;
}

/* "10.77.0.1/24" without its prefix. */
static void copy_address(char *to, size_t size, const char *from)
{
    size_t len = strcspn(from, "/");
    if (len < size)
        memcpy(to, from, len);
}

static bool ports_from(const struct config *c, struct cluster_config *s, char *err)
{
    int64_t port = c->tls_cluster ? c->tls_port : c->port;
    int64_t cport = c->cluster_port != 0 ? c->cluster_port : port + BUS_PORT_ABOVE;
    if (port == 0)
        return refuse(err, c->tls_cluster ? "tls-cluster yes needs a tls-port"
                                          : "cluster-enabled yes needs a port");
    if (cport > UINT16_MAX)
        return refuse(err, c->tls_cluster
                               ? "cluster-port: tls-port + 10000 is above 65535; choose a lower "
                                 "port, or set cluster-port"
                               : "cluster-port: port + 10000 is above 65535; choose a lower port, "
                                 "or set cluster-port");
    if (cport == c->port || cport == c->tls_port)
        return refuse(err, "cluster-port must differ from port and tls-port");
    if (cport == c->metrics_port)
        return refuse(err, "metrics-port must differ from the port of the cluster bus");
    s->tls = c->tls_cluster;
    s->tls_replication = c->tls_replication;
    s->port = (uint16_t)c->port;
    s->tls_port = (uint16_t)c->tls_port;
    s->cport = (uint16_t)cport;
    s->announce_port = (uint16_t)c->cluster_announce_port;
    s->announce_tls_port = (uint16_t)c->cluster_announce_tls_port;
    s->announce_cport = (uint16_t)c->cluster_announce_bus_port;
    return true;
}

static bool names_from(const struct config *c, struct cluster_config *s, char *err)
{
    uint8_t address[BUS_ADDRESS_SIZE];
    const char *ip = c->cluster_announce_ip, *hostname = c->cluster_announce_hostname;
    char leased[CONFIG_IP_SIZE];
    copy_address(s->ip, sizeof(s->ip), c->ip[0] != '\0' ? config_ip(c, leased) : c->ip6);
    if (c->ip[0] != '\0')
        copy_address(s->ip6, sizeof(s->ip6), c->ip6);
    bool named = bus_host_is_name(slice_str(ip));
    if (ip[0] != '\0' && (!(named || bus_address_parse(slice_str(ip), address)) ||
                          !copy_text(s->announce_ip, sizeof(s->announce_ip), ip)))
        return refuse(err, "cluster-announce-ip is not a valid node address, or a host name of up "
                           "to 45 characters");
    if (!copy_text(s->announce_hostname, sizeof(s->announce_hostname), hostname))
        return refuse(err, "Hostnames must be less than 256 characters");
    if (!bus_hostname_valid(slice_from(hostname, strlen(hostname))))
        return refuse(err, "Hostnames may only contain alphanumeric characters, hyphens or dots");
    if (!cluster_config_allow(s, slice_from(c->cluster_bus_allow, strlen(c->cluster_bus_allow))))
        return refuse(err, "cluster-bus-allow: expected networks, for example 10.0.0.0/8 fd00::/8");
    if (named && s->allow_count > 0)
        return refuse(err, "cluster-announce-ip needs an IP address if cluster-bus-allow is set");
    return true;
}

static bool label_from(const char *directive, const char *text, char *to, char *err)
{
    if (bus_label_valid(slice_str(text)))
        return copy_text(to, BUS_EXT_TEXT_MAX + 1, text);
    snprintf(err, CLUSTER_SETTINGS_ERROR_SIZE,
             "%s: a cluster allows up to %d letters, digits and the characters - _ . /", directive,
             BUS_EXT_TEXT_MAX);
    return false;
}

static bool client_ip_from(const char *text, bool v6, char *to, char *err)
{
    if (text[0] != '\0' && !bus_client_ip_valid(slice_str(text), v6))
        return refuse(err, v6 ? "Invalid IPv6 address in cluster-announce-client-ipv6"
                              : "Invalid IPv4 address in cluster-announce-client-ipv4");
    return copy_text(to, BUS_IP_SIZE, text);
}

static bool announced_from(const struct config *c, struct bus_announced *a, char *err)
{
    a->client_port = (uint16_t)c->cluster_announce_client_port;
    a->client_tls_port = (uint16_t)c->cluster_announce_client_tls_port;
    return label_from("cluster-announce-human-nodename", c->cluster_announce_human_nodename,
                      a->human_name, err) &&
           label_from("availability-zone", c->availability_zone, a->zone, err) &&
           client_ip_from(c->cluster_announce_client_ipv4, false, a->client_ip4, err) &&
           client_ip_from(c->cluster_announce_client_ipv6, true, a->client_ip6, err);
}

static void address_from(const struct ip_prefix *own, char to[BUS_IP_SIZE])
{
    if (own->bits != 0)
        ip_addr_format(&own->addr, to);
}

/* If the bus is confined to a further network, nodes know each other by their addresses there, and
 * announce those of the default network for clients. */
static void bus_network_from(const struct config *c, struct cluster_config *s)
{
    struct networks all;
    networks_get(c, &all);
    if (all.traffic[TRAFFIC_BUS].network == 0)
        return;
    const struct network *bus = &all.network[all.traffic[TRAFFIC_BUS].network];
    memset(s->ip, 0, sizeof(s->ip));
    memset(s->ip6, 0, sizeof(s->ip6));
    address_from(&bus->ip4, s->ip);
    address_from(&bus->ip6, s->ip[0] != '\0' ? s->ip6 : s->ip);
    char leased[CONFIG_IP_SIZE];
    if (s->announced.client_ip4[0] == '\0')
        copy_address(s->announced.client_ip4, sizeof(s->announced.client_ip4),
                     config_ip(c, leased));
    if (s->announced.client_ip6[0] == '\0')
        address_from(&all.network[0].ip6, s->announced.client_ip6);
}

const char *cluster_settings_sync_conflict(const struct config *c)
{
    if (c->maxmemory_bytes > 0 && c->maxmemory_policy != POLICY_NOEVICTION)
        return "sync-replication yes needs maxmemory-policy noeviction or maxmemory 0, because "
               "eviction deletes acknowledged writes";
    if (!c->replica_read_only)
        return "sync-replication yes needs replica-read-only yes, because clients could delete a "
               "replica's copy";
    return NULL;
}

bool cluster_settings_from(const struct config *c, struct cluster_config *s, char *err)
{
    memset(s, 0, sizeof(*s));
    cluster_config_defaults(s);
    s->node_timeout_ms = (uint32_t)c->cluster_node_timeout_ms;
    if (s->node_timeout_ms < NODE_TIMEOUT_SHORTEST_MS)
        s->node_timeout_ms = NODE_TIMEOUT_SHORTEST_MS;
    s->manual_timeout_ms = (uint32_t)c->cluster_manual_failover_timeout_ms;
    if (c->cluster_ping_interval_ms <= UINT32_MAX) /* a longer one limits nothing */
        s->ping_interval_ms = (uint32_t)c->cluster_ping_interval_ms;
    s->endpoint = (enum cluster_endpoint)c->cluster_preferred_endpoint_type;
    s->require_full_coverage = c->cluster_require_full_coverage;
    s->min_replicas_to_write =
        c->min_replicas_max_lag_s > 0 ? (uint32_t)c->min_replicas_to_write : 0;
    s->limits_lag = c->replica_max_lag_ms > 0;
    s->replica_no_failover = c->cluster_replica_no_failover;
    s->allow_replica_migration = c->cluster_allow_replica_migration;
    s->migration_barrier = (uint32_t)c->cluster_migration_barrier;
    s->replica_validity_factor = (uint32_t)c->cluster_replica_validity_factor;
    s->repl_ping_period_s = (uint32_t)c->repl_ping_replica_period_s;
    s->repl_timeout_s = (uint32_t)c->repl_timeout_s;
    s->import_alone = c->migrate_replica_timeout_ms == 0;
    s->migration_log_max = (uint32_t)c->cluster_slot_migration_log_max_len;
    s->arbiter = c->cluster_arbiter;
    s->sync_replication = (enum sync_mode)c->sync_replication;
    s->allow_reads_when_down = c->cluster_allow_reads_when_down;
    s->epochs_only = c->cluster_epochs_only;
    s->sync_resume_timeout_s = (uint32_t)c->sync_resume_timeout_s;
    s->min_sync_replicas = (uint32_t)c->min_sync_replicas;
    s->sync_replica_timeout_ms = (uint32_t)c->sync_replica_timeout_ms;
    s->sync_conflict = cluster_settings_sync_conflict(c);
    if (c->sync_replication == SYNC_MODE_YES && s->sync_conflict != NULL)
        return refuse(err, s->sync_conflict);
    if (!ports_from(c, s, err) || !names_from(c, s, err) || !announced_from(c, &s->announced, err))
        return false;
    bus_network_from(c, s);
    return true;
}
