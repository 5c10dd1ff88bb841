/* Private to nodes_conf_parse.c and nodes_conf_print.c. */
#pragma once
#include "nodes_conf.h"

/* In the order in which Redis prints them. */
static const struct nodes_conf_flag {
    const char *word;
    uint16_t flag;
} nodes_conf_flags[] = {
    {"myself", BUS_NODE_MYSELF}, {"master", BUS_NODE_MASTER},
    {"slave", BUS_NODE_SLAVE},   {"fail?", BUS_NODE_PFAIL},
    {"fail", BUS_NODE_FAIL},     {"handshake", BUS_NODE_HANDSHAKE},
    {"noaddr", BUS_NODE_NOADDR}, {"nofailover", BUS_NODE_NOFAILOVER},
};
#define NODES_CONF_NO_FLAGS "noflags"
#define NODES_CONF_SHARD_VAR "shard-id:"
#define NODES_CONF_OPEN_VOTE_VAR "open-vote:"
#define NODES_CONF_CHECKSUM_DIGITS 16

/* Of the file's text before the digits, without the addresses of nodes. */
uint64_t nodes_conf_checksum(struct slice text);

/* A node's auxiliary fields other than shard-id, by their names in Redis and Valkey. */
enum nodes_conf_kind { NODES_CONF_LABEL, NODES_CONF_IP4, NODES_CONF_IP6, NODES_CONF_PORT };
static const struct nodes_conf_field {
    const char *name;
    enum nodes_conf_kind kind;
    size_t offset; /* in struct nodes_conf_node */
} nodes_conf_fields[] = {
    {"nodename", NODES_CONF_LABEL, offsetof(struct nodes_conf_node, announced.human_name)},
    {"availability-zone", NODES_CONF_LABEL, offsetof(struct nodes_conf_node, announced.zone)},
    {"client-ipv4", NODES_CONF_IP4, offsetof(struct nodes_conf_node, announced.client_ip4)},
    {"client-ipv6", NODES_CONF_IP6, offsetof(struct nodes_conf_node, announced.client_ip6)},
    {"client-tcp-port", NODES_CONF_PORT, offsetof(struct nodes_conf_node, announced.client_port)},
    {"client-tls-port", NODES_CONF_PORT,
     offsetof(struct nodes_conf_node, announced.client_tls_port)},
    {"tcp-port", NODES_CONF_PORT, offsetof(struct nodes_conf_node, plain_port)},
    {"tls-port", NODES_CONF_PORT, offsetof(struct nodes_conf_node, tls_port)},
};
