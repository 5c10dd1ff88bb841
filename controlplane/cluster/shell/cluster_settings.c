#include "cluster_settings.h"
#include <stdio.h>
#include <string.h>
#include "compat.h"

#define BUS_PORT_ABOVE 10000 /* the client port */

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
    copy_address(s->ip, sizeof(s->ip), c->ip[0] != '\0' ? c->ip : c->ip6);
    if (c->ip[0] != '\0')
        copy_address(s->ip6, sizeof(s->ip6), c->ip6);
    if (ip[0] != '\0' && (!bus_address_parse(slice_from(ip, strlen(ip)), address) ||
                          !copy_text(s->announce_ip, sizeof(s->announce_ip), ip)))
        return refuse(err, "cluster-announce-ip is not a valid node address");
    if (!copy_text(s->announce_hostname, sizeof(s->announce_hostname), hostname))
        return refuse(err, "Hostnames must be less than 256 characters");
    if (!bus_hostname_valid(slice_from(hostname, strlen(hostname))))
        return refuse(err, "Hostnames may only contain alphanumeric characters, hyphens or dots");
    if (!cluster_config_allow(s, slice_from(c->cluster_bus_allow, strlen(c->cluster_bus_allow))))
        return refuse(err, "cluster-bus-allow: expected networks, for example 10.0.0.0/8 fd00::/8");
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

bool cluster_settings_from(const struct config *c, struct cluster_config *s, char *err)
{
    memset(s, 0, sizeof(*s));
    cluster_config_defaults(s);
    s->node_timeout_ms = (uint32_t)c->cluster_node_timeout_ms;
    s->endpoint = (enum cluster_endpoint)c->cluster_preferred_endpoint_type;
    s->require_full_coverage = c->cluster_require_full_coverage;
    s->replica_no_failover = c->cluster_replica_no_failover;
    s->allow_replica_migration = c->cluster_allow_replica_migration;
    s->migration_barrier = (uint32_t)c->cluster_migration_barrier;
    s->replica_validity_factor = (uint32_t)c->cluster_replica_validity_factor;
    s->shards_by_id = compat(COMPAT_CLUSTER_SHARDS);
    s->short_meet_errors = compat(COMPAT_CLUSTER_MEET_ERRORS);
    return ports_from(c, s, err) && names_from(c, s, err) && announced_from(c, &s->announced, err);
}
