#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "allocator.h"
#include "beside.h"
#include "bus_codec.h"
#include "capturer.h"
#include "clock.h"
#include "cluster_view.h"
#include "command.h"
#include "config_kernel.h"
#include "config_lease.h"
#include "config_tcp.h"
#include "control.h"
#include "defrag_status.h"
#include "eal_args.h"
#include "free_pages.h"
#include "hash_slots.h"
#include "host_watch.h"
#include "huge_pages.h"
#include "idle.h"
#include "keyspace.h"
#include "orphan_file.h"
#include "log.h"
#include "machine.h"
#include "fault_spec.h"
#include "machine_addresses.h"
#include "machine_autoconf.h"
#include "machine_capture.h"
#include "machine_info.h"
#include "machine_kernel.h"
#include "machine_shared.h"
#include "numa_policy.h"
#include "object.h"
#include "prefault.h"
#include "port_privileges.h"
#include "port_probe.h"
#include "port_spec.h"
#include "qsbr.h"
#include "rates.h"
#include "rdb_file_writer.h"
#include "replica_spool.h"
#include "reset_guard.h"
#include "resources.h"
#include "rng.h"
#include "role.h"
#include "shared_interface.h"
#include "snapshot.h"
#include "table.h"
#include "users_serve.h"

#define HEART_STOPPED_US 1000000
#define LAST_MAIL_ROUNDS 1000

static bool parse_address(const char *text, const char *directive, struct ip_addr *addr,
                          unsigned *prefix, char err[MACHINE_ERROR_SIZE])
{
    bool complete = prefix == NULL || strchr(text, '/') != NULL;
    if (text[0] == '\0' || (complete && ip_addr_parse(text, addr, prefix)))
        return true;
    const char *more = strpbrk(text, " ,")
                           ? config_option_more(config_option_find(slice_str(directive)))
                           : NULL;
    const char *example = prefix != NULL ? "10.77.0.1/24" : "10.77.0.254";
    if (strchr(directive, '6') != NULL)
        example = prefix != NULL ? "fd77::1/64" : "fd77::fe";
    if (strcmp(directive, "ip6") == 0 && (strcmp(text, "dhcp") == 0 || strcmp(text, "auto") == 0))
        more = "DHCPv6 and SLAAC are not supported";
    snprintf(err, MACHINE_ERROR_SIZE, "%s '%s' is not an address; expected for example %s%s%s",
             directive, text, example, more ? "; " : "", more ? more : "");
    return false;
}

/* A unicast address that a host on a link can have. */
static bool is_host4(const struct ip_addr *a, unsigned prefix)
{
    uint32_t host = __builtin_bswap32(a->w[3]), mask = prefix ? ~0u << (32 - prefix) : 0;
    uint32_t first = host >> 24;
    if (first == 0 || first == 127 || first >= 224)
        return false;
    return prefix >= 31 || ((host & ~mask) != 0 && (host & ~mask) != ~mask);
}

static bool is_host6(const struct ip_addr *a)
{
    bool loopback_or_none = a->d[0] == 0 && a->w[2] == 0 && __builtin_bswap32(a->w[3]) <= 1;
    return a->b[0] != 0xff && !loopback_or_none;
}

static bool refuse_address(const char *directive, const char *text, const char *why,
                           char err[MACHINE_ERROR_SIZE])
{
    snprintf(err, MACHINE_ERROR_SIZE, "%s '%s' %s", directive, text, why);
    return false;
}

static bool machine_addresses(const struct config *c, struct netif_config *net,
                              char err[MACHINE_ERROR_SIZE])
{
    const char *ip = config_uses_dhcp(c) ? "" : c->ip;
    if (!parse_address(ip, "ip", &net->ip4, &net->prefix4, err) ||
        !parse_address(c->gateway, "gateway", &net->gateway4, NULL, err) ||
        !parse_address(c->ip6, "ip6", &net->ip6, &net->prefix6, err) ||
        !parse_address(c->gateway6, "gateway6", &net->gateway6, NULL, err))
        return false;
    if (ip[0] != '\0' && !ip_addr_is4(&net->ip4))
        return refuse_address("ip", c->ip, "is not an IPv4 address", err);
    if (c->ip6[0] != '\0' && ip_addr_is4(&net->ip6))
        return refuse_address("ip6", c->ip6, "is not an IPv6 address", err);
    if (ip[0] != '\0' && !is_host4(&net->ip4, net->prefix4))
        return refuse_address("ip", c->ip, "is not a valid host address", err);
    if (c->ip6[0] != '\0' && !is_host6(&net->ip6))
        return refuse_address("ip6", c->ip6, "is not a valid host address", err);
    if (c->gateway[0] != '\0' &&
        (!ip_addr_is4(&net->gateway4) || ip_addr_equal(&net->gateway4, &net->ip4)))
        return refuse_address("gateway", c->gateway, "is not another host's IPv4 address", err);
    if (c->gateway6[0] != '\0' &&
        (ip_addr_is4(&net->gateway6) || ip_addr_equal(&net->gateway6, &net->ip6)))
        return refuse_address("gateway6", c->gateway6, "is not another host's IPv6 address", err);
    net->mtu = (uint16_t)c->mtu;
    return true;
}

static bool gateway_outside(const struct ip_addr *gateway, const struct ip_addr *ip,
                            unsigned prefix)
{
    bool link_local = gateway->b[0] == 0xfe && (gateway->b[1] & 0xc0) == 0x80;
    return !link_local && !ip_addr_prefix_equal(gateway, ip, prefix);
}

static void warn_outside(const char *directive, const char *gateway, const char *ip,
                         void (*tell)(void *arg, const char *warning), void *arg)
{
    char text[256];
    snprintf(text, sizeof(text),
             "%s %s is outside the node's subnet %s: assuming that it is on-link", directive,
             gateway, ip);
    tell(arg, text);
}

/* Whether something else than requirepass says who the default user is. */
static bool default_is_described(const struct config *c)
{
    return c->aclfile[0] != '\0' || strncmp(c->users, "default\n", 8) == 0 ||
           strstr(c->users, "\n\ndefault\n") != NULL;
}

void machine_warn(const struct config *c, void (*tell)(void *arg, const char *warning), void *arg)
{
    if (c->requirepass.len == 0 && !c->protected_mode && !default_is_described(c))
        tell(arg, "WARNING: any client that reaches this node can read and change all data: "
                  "requirepass is not set, and protected-mode is no");
    struct netif_config net = {0};
    char ignored[MACHINE_ERROR_SIZE];
    if (!machine_addresses(c, &net, ignored))
        return;
    if (c->gateway[0] != '\0' && !config_uses_dhcp(c) &&
        gateway_outside(&net.gateway4, &net.ip4, 96 + net.prefix4))
        warn_outside("gateway", c->gateway, c->ip, tell, arg);
    if (c->gateway6[0] != '\0' && gateway_outside(&net.gateway6, &net.ip6, net.prefix6))
        warn_outside("gateway6", c->gateway6, c->ip6, tell, arg);
}

static void machine_name_node(struct machine *m)
{
    static const char hex[] = "0123456789abcdef";
    uint8_t id[20];
    random_secret(id, sizeof(id));
    for (unsigned i = 0; i < sizeof(id); i++) {
        m->node.run_id[2 * i] = hex[id[i] >> 4];
        m->node.run_id[2 * i + 1] = hex[id[i] & 15];
    }
    m->node.start_ms = clock_wall_refresh_ms();
    m->node.start_us = clock_now_us();
    m->node.next_client_id = 1;
}

/* TIME-WAIT takes its share. */
static uint32_t conns_max(const struct config *c)
{
    return (uint32_t)(c->maxclients + 1024) * 2;
}

static struct lcore_config machine_lcore_config(struct machine *m, unsigned id,
                                                const struct netif_config *net)
{
    const struct config *c = config_get();
    struct lcore_config l = {
        .id = id,
        .node = &m->node,
        .keyspace = m->keyspace,
        .steering = &m->steering,
        .net = *net,
        .tcp = {.conns_max = conns_max(c),
                .backlog = (uint32_t)c->tcp_backlog,
                .keepalive_s = (uint32_t)c->tcp_keepalive_s,
                .rx_memory_bytes = config_tcp_memory_share(c->tcp_memory_bytes, m->lcore_count),
                .cc = (enum tcp_cc)c->tcp_congestion_control,
                .lcore = (uint16_t)id,
                .pool = reset_guard_pool(id)},
        .bus_path = m->bus_paths[id],
        .bus_port = m->bus_port,
        .bus_publish_max = BUS_PUBLISH_MAX,
        .address_claimed = machine_address_conflict,
    };
    if (m->port != NULL) {
        l.queue = port_queue_get(m->port, (int)id);
        memcpy(l.net.mac, port_info_get(m->port)->mac, 6);
        l.net.mtu = port_info_get(m->port)->mtu;
    }
    if (m->shared != NULL)
        l.host = host_watch_net(port_host_watch(m->port), id);
    if (m->port != NULL && id == 0) {
        m->left = orphan_file_take(ORPHAN_FILE, l.tcp.conns_max * m->lcore_count, &l.left_count);
        l.left = m->left;
    }
    random_secret(&l.net.seed, sizeof(l.net.seed));
    random_secret(&l.tcp.seed, sizeof(l.tcp.seed));
    random_secret(&l.seed, sizeof(l.seed));
    return l;
}

static bool machine_build_lcores(struct machine *m, char err[MACHINE_ERROR_SIZE])
{
    struct netif_config net = {0};
    uint8_t secret[16];
    random_secret(secret, sizeof(secret));
    networks_get(config_get(), &m->networks);
    net.networks = &m->networks;
    if (!machine_addresses(config_get(), &net, err))
        return false;
    for (unsigned i = 0; i < m->lcore_count; i++) {
        struct lcore_config c = machine_lcore_config(m, i, &net);
        memcpy(c.tcp.secret, secret, sizeof(secret));
        m->lcores[i] = lcore_new(&c);
        if (m->lcores[i] == NULL) {
            snprintf(err, MACHINE_ERROR_SIZE, "cannot initialize lcore %u: see the log above", i);
            return false;
        }
    }
    lcore_link(m->lcores, m->lcore_count);
    return true;
}

bool machine_guard(struct machine *m, const struct config *c, char err[MACHINE_ERROR_SIZE])
{
    struct reset_guard_options options = {.config = c, .conns_max = conns_max(c)};
    char ignored[MACHINE_ERROR_SIZE];
    if (!config_has_port(c)) {
        machine_kernel_drop_capabilities();
        return true; /* the kernel closes the sockets of a dead process */
    }
    int lcores = eal_lcores_check(c->lcores, ignored);
    if (lcores <= 0 || !port_spec_parse(c->nic, &options.port, ignored))
        return true; /* said when the machine is built */
    port_privileges_reduce(&options.port, (uint16_t)c->mtu);
    networks_get(c, &options.networks);
    options.engines = (unsigned)lcores;
    reset_guard_begin(&options);
    return !options.port.shared ||
           machine_shared_open(m, &options.port, options.engines, options.conns_max, err);
}

static void machine_arm_guard(const struct machine *m)
{
    const struct netif *net = m->lcores[0]->net;
    struct responder_host host = {0};
    netif_addresses(net, host.address);
    memcpy(host.mac, net->config.mac, sizeof(host.mac));
    reset_guard_arm(&host, &m->eal);
}

static bool lcores_check(const struct config *c, const struct port_spec *nic,
                         char err[MACHINE_ERROR_SIZE])
{
    int count = eal_lcores_check(c->lcores, err);
    if (nic->kind != PORT_KIND_TAP || count <= PORT_TAP_QUEUES_MAX)
        return count > 0;
    snprintf(err, MACHINE_ERROR_SIZE,
             "lcores \"%.100s\": a TAP port supports at most %d queues, and each lcore needs one",
             c->lcores, PORT_TAP_QUEUES_MAX);
    return false;
}

/* The table of commands, as rename-command has it. */
static bool machine_commands(const struct config *c, char err[MACHINE_ERROR_SIZE])
{
    const char *at = c->renames, *why = NULL;
    struct slice from, to;
    commands_init();
    while (why == NULL && config_rename_next(&at, &from, &to))
        why = command_rename(from, to);
    /* COMMANDLOG also shows the slow log, so it must not undo the renaming of SLOWLOG. */
    if (why == NULL && !command_lookup(slice_str("slowlog")) &&
        command_lookup(slice_str("commandlog"))) {
        from = slice_str("commandlog");
        why = command_rename(from, slice_str(""));
    }
    if (why != NULL)
        snprintf(err, MACHINE_ERROR_SIZE, "rename-command %.*s: %s", (int)from.len,
                 (const char *)from.data, why);
    return why == NULL;
}

/* Those of the configuration, or of aclfile. */
static bool machine_users(const struct config *c, struct users_file *users,
                          char err[MACHINE_ERROR_SIZE])
{
    char why[USERS_ERROR_SIZE];
    bool read = c->aclfile[0] != '\0'
                    ? users_load_file(c, users, why)
                    : users_file_read_words(c->users, config_channels_open(c), users, why);
    if (!read)
        snprintf(err, MACHINE_ERROR_SIZE, "%s", why);
    return read;
}

static bool port_check(const struct config *c, char err[MACHINE_ERROR_SIZE])
{
    struct netif_config net = {0};
    struct port_spec nic;
    struct fault_spec fault;
    char why[PORT_SPEC_ERROR_SIZE > FAULT_ERROR_SIZE ? PORT_SPEC_ERROR_SIZE : FAULT_ERROR_SIZE];
    uint8_t mac[6];
    if (c->nic[0] != '\0' && !port_spec_parse(c->nic, &nic, why)) {
        snprintf(err, MACHINE_ERROR_SIZE, "%s", why);
        return false;
    }
    if (c->ip[0] == '\0' && c->ip6[0] == '\0' && !config_shares_interface(c)) {
        snprintf(err, MACHINE_ERROR_SIZE,
                 "the node has no address: set 'ip', for example ip 10.77.0.1/24%s",
                 c->nic[0] == '\0' ? ", or use the host's addresses with nic kernel" : "");
        return false;
    }
    if (c->nic[0] == '\0') {
        snprintf(err, MACHINE_ERROR_SIZE,
                 "the node has no NIC: set 'nic', for example nic tap:sw0, or nic kernel");
        return false;
    }
    if (!port_arguments_check(&nic, err))
        return false;
    if (c->nic_fault[0] != '\0' && !fault_spec_parse(c->nic_fault, &fault, why)) {
        snprintf(err, MACHINE_ERROR_SIZE, "%s", why);
        return false;
    }
    if (c->mac[0] != '\0' && !port_mac_parse(c->mac, mac)) {
        snprintf(err, MACHINE_ERROR_SIZE, "mac '%s' is not a unicast MAC address", c->mac);
        return false;
    }
    return machine_addresses(c, &net, err) && lcores_check(c, &nic, err) &&
           eal_prefix_check(c->file_prefix, err);
}

bool machine_check(const struct config *c, char err[MACHINE_ERROR_SIZE])
{
    struct users_file users = {0};
    bool good = (config_has_port(c) ? port_check(c, err) : eal_lcores_check(c->lcores, err) > 0) &&
                machine_commands(c, err) && machine_users(c, &users, err);
    users_file_free(&users);
    return good;
}

static uint64_t lcore_nodes(const struct eal *eal)
{
    uint64_t nodes = 0;
    for (int i = 0; i < eal->lcore_count; i++)
        nodes |= (uint64_t)1 << eal->lcore[i].numa_node;
    for (int cpu = 0; eal->lcore[0].cpu < 0 && cpu < CPU_SETSIZE; cpu++) {
        if (CPU_ISSET(cpu, &eal->given_cpus)) /* lcores that are not pinned run on any of these */
            nodes |= (uint64_t)1 << eal_node_of_cpu(cpu);
    }
    return nodes;
}

static void helpers_confine(struct eal *eal)
{
    cpu_set_t lcores;
    if (eal->lcore[0].cpu < 0)
        return;
    CPU_ZERO(&lcores);
    for (int i = 0; i < eal->lcore_count; i++)
        CPU_SET(eal->lcore[i].cpu, &lcores);
    if (!resources_drop_claimed_cpus(&eal->spare_cpus))
        eal->spare_cpus = eal->given_cpus;
    beside_confine(&eal->given_cpus, &eal->spare_cpus, &lcores);
}

/* On an lcore's CPU, the helper would only add context switches. On another NUMA node, it must not
 * decide where the pages lie. */
static bool helpers_can_prefault(const struct eal *eal, uint64_t nodes)
{
    bool lcores_are_pinned = eal->lcore[0].cpu >= 0;
    if (!lcores_are_pinned)
        return CPU_COUNT(&eal->spare_cpus) > eal->lcore_count;
    for (int i = 0; i < eal->lcore_count; i++)
        if (CPU_ISSET(eal->lcore[i].cpu, &eal->spare_cpus))
            return false;
    for (int cpu = 0; numa_policy_follows_first_touch() && cpu < CPU_SETSIZE; cpu++)
        if (CPU_ISSET(cpu, &eal->spare_cpus) && !(nodes >> eal_node_of_cpu(cpu) & 1))
            return false;
    return true;
}

static bool monitor_begin(struct machine *m, char err[MACHINE_ERROR_SIZE])
{
    m->monitor = port_monitor_new(&(struct port_monitor_options){
        .port = m->port,
        .xstats = config_get()->metrics_port != 0,
        .polled = machine_announce_watch,
        .arg = m,
    });
    if (m->monitor == NULL)
        snprintf(err, MACHINE_ERROR_SIZE, "cannot start the port's monitor thread: out of memory");
    return m->monitor != NULL;
}

/* Starts EAL, and opens the port and its packet capture. */
static bool port_begin(struct machine *m, const uint8_t *rss_key, char err[MACHINE_ERROR_SIZE])
{
    const struct config *c = config_get();
    struct eal_options eal = eal_options_from(c);
    struct port_options port = port_options_from(c, rss_key);
    port.shared = m->shared;
    eal.lcores = resources_claim_cpus(c->lcores, c->nic);
    if (!eal_start(&eal, &m->eal, err) || (m->port = port_open(&port, &m->eal, err)) == NULL)
        return false;
    m->lcore_count = (unsigned)m->eal.lcore_count;
    m->capturer = machine_capturer_new(m);
    if (m->capturer == NULL)
        snprintf(err, MACHINE_ERROR_SIZE, "cannot initialize packet capture: out of memory");
    return m->capturer != NULL;
}

bool machine_build(struct machine *m, struct mailbox *control, char err[MACHINE_ERROR_SIZE])
{
    const struct config *c = config_get();
    uint8_t rss_key[RSS_KEY_SIZE];
    random_secret(rss_key, sizeof(rss_key));
    flow_key_spread_ports(rss_key);
    resources_check_maxmemory(c->maxmemory_bytes);
    machine_name_node(m);
    struct numa_facts numa = numa_policy_probe();
    if (!(config_has_port(c) ? port_begin(m, rss_key, err) : machine_kernel_plan(m, err)))
        return false;
    helpers_confine(&m->eal);
    m->node.lcore_count = m->lcore_count;
    m->node.control = control;
    m->node.info_network = machine_info_network;
    flow_init(&m->steering, rss_key, (uint16_t)m->lcore_count);
    if (m->port != NULL)
        flow_follow_port(&m->steering, port_info_get(m->port)->rss_entries);
    struct users_file users;
    if (!machine_commands(c, err) || !machine_users(c, &users, err))
        return false;
    users_file_apply(&users, c->requirepass);
    if (c->aclfile[0] != '\0')
        users_warn_open(c);
    numa.lcore_nodes = lcore_nodes(&m->eal);
    numa_policy_set(numa_policy_choose(&numa));
    m->helpers_can_prefault = helpers_can_prefault(&m->eal, numa.lcore_nodes);
    m->keyspace = keyspace_new_configured(object_ops, c);
    if (m->keyspace == NULL) {
        snprintf(err, MACHINE_ERROR_SIZE, "cannot create the keyspace: out of memory");
        return false;
    }
    ks_huge_pages_defer(m->keyspace);
    struct slice primary;
    uint16_t primary_port;
    if (config_primary(c, &primary, &primary_port) || m->begins_as_replica)
        role_begin_as_replica(&m->node, m->keyspace);
    ks_follow_site(m->keyspace, site_is_read_only(m->node.cluster));
    if (!machine_build_lcores(m, err))
        return false;
    if (m->port == NULL)
        return true;
    if (!machine_autoconf_begin(m)) {
        snprintf(err, MACHINE_ERROR_SIZE, "cannot start DHCP or router discovery: out of memory");
        return false;
    }
    machine_arm_guard(m);
    return machine_shared_begin(m, err) && monitor_begin(m, err);
}

void machine_launch(struct machine *m)
{
    machine_info_sample(m, clock_now_us());
    if (m->port == NULL)
        machine_kernel_launch(m);
    for (unsigned i = 0; m->port != NULL && i < m->lcore_count; i++)
        eal_lcore_launch(&m->eal, (int)i, lcore_run, m->lcores[i]);
}

/* Lcores leave one by one, and what is sent to one that has left may be memory that only its reader
 * frees. Mail can also ask for another turn until something happens that nobody does any more:
 * hence the bound. */
static void machine_read_last_mail(struct machine *m, struct control *control)
{
    for (unsigned i = 0; i < LAST_MAIL_ROUNDS && lcores_read_mail(m->lcores, m->lcore_count); i++)
        control_read_mail(control);
}

void machine_halt(struct machine *m, struct control *control)
{
    if (m->monitor != NULL)
        port_monitor_stop(m->monitor);
    for (unsigned i = 0; i < m->lcore_count; i++)
        lcore_stop(m->lcores[i]);
    if (m->port != NULL)
        eal_lcores_join(&m->eal);
    else
        machine_kernel_join(m);
    machine_shared_halt(m);
    control_lcores_joined(control);
    machine_read_last_mail(m, control);
    /* The threads that store a snapshot outlive it, and return its remains by mail. */
    if (snapshot_runs(&m->node))
        return;
    rdb_writer_threads_stop(&m->node);
    replica_spools_stop(&m->node);
    control_read_mail(control);
    machine_read_last_mail(m, control);
}

void machine_destroy(struct machine *m)
{
    qsbr_offline();
    if (m->monitor != NULL)
        port_monitor_free(m->monitor);
    qsbr_online();
    for (unsigned i = 0; i < m->lcore_count && m->lcores[i] != NULL; i++)
        lcore_free(m->lcores[i]);
    free(m->left);
    free(m->autoconf);
    reset_guard_end();
    if (m->keyspace != NULL)
        keyspace_free(m->keyspace);
    if (m->port == NULL)
        return;
    capturer_free(m->capturer);
    port_close(m->port);
    shared_interface_close(m->shared);
    eal_stop(&m->eal);
}

static bool may_prefault(const struct machine *m)
{
    struct allocator_stats heap;
    allocator_stats_read(&heap, 0);
    struct prefault_node node = {
        .lcores = m->lcore_count,
        .used = ks_used_bytes(m->keyspace),
        .maxmemory = config_get()->maxmemory_bytes,
        .resident = heap.process_resident,
        .resident_max = resources_memory_bytes(),
    };
    return m->helpers_can_prefault && prefault_suits(&node);
}

static void memory_watch(struct machine *m, uint64_t now_us)
{
    bool purge = free_pages_watch(ks_used_bytes(m->keyspace));
    bool prefault = may_prefault(m);
    /* These calls can take milliseconds and read nothing that is protected by QSBR. If the thread
     * stayed online, the lcores could not reuse the entries that they replace meanwhile. */
    qsbr_offline();
    allocator_stats_sample(now_us, ks_used_bytes(m->keyspace) + ks_retired_bytes(m->keyspace));
    defrag_status_watch(now_us, purge);
    huge_pages_watch(ks_used_bytes(m->keyspace));
    prefault_allow(prefault);
    qsbr_online();
}

void machine_watch(struct machine *m, uint64_t now_us)
{
    machine_info_sample(m, now_us);
    rates_sample(now_us);
    machine_autoconf_tick(m, now_us);
    memory_watch(m, now_us);
    for (unsigned i = 0; i < m->lcore_count; i++) {
        if (atomic_load_explicit(&m->lcores[i]->stopped, memory_order_relaxed)) {
            m->heart_stopped[i] = false;
            continue;
        }
        uint64_t beat =
            atomic_load_explicit(&m->lcores[i]->worker.lag.served_us, memory_order_relaxed);
        bool stopped =
            beat != 0 && now_us > beat + HEART_STOPPED_US + idle_slack_us(m->lcores[i]->idle);
        if (stopped && !m->heart_stopped[i])
            log_warning("lcore %u is stalled: no loop iteration has completed for %lu ms", i,
                        (now_us - beat) / 1000);
        else if (!stopped && m->heart_stopped[i])
            log_warning("lcore %u is running again", i);
        m->heart_stopped[i] = stopped;
    }
}
