/* INFO's sections about the node as it stands. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>
#include "aof_commit.h"
#include "blocking.h"
#include "channels.h"
#include "clock.h"
#include "cluster_secret.h"
#include "cluster_view.h"
#include "defrag_status.h"
#include "functions.h"
#include "info.h"
#include "kernel_socket.h"
#include "migrate_link.h"
#include "config_lease.h"
#include "park.h"
#include "persistence_worker.h"
#include "rates.h"
#include "aof_rewrite.h"
#include "networks.h"
#include "rdb_save.h"
#include "repl_log.h"
#include "script_store.h"
#include "tracking.h"
#include "version.h"

static const char *supervisor_name(const struct config *config)
{
    bool wanted = config->supervised == SUPERVISED_SYSTEMD || config->supervised == SUPERVISED_AUTO;
    return wanted && getenv("NOTIFY_SOCKET") ? "systemd" : "no";
}

/* Appends ",bind=ADDRESS" for each word of addresses, without its prefix length. */
static void bind_fields(struct text *t, const char *addresses)
{
    while (*addresses != '\0') {
        text_printf(t, ",bind=");
        text_append(t, addresses, strcspn(addresses, "/ "));
        addresses += strcspn(addresses, " ");
        addresses += strspn(addresses, " ");
    }
}

static void network_bind_fields(struct text *t, const struct config *config)
{
    struct networks all;
    networks_get(config, &all);
    for (unsigned i = 1; i < all.count; i++) {
        const struct ip_prefix *own[] = {&all.network[i].ip4, &all.network[i].ip6};
        for (size_t k = 0; k < count_of(own); k++) {
            char text[IP_ADDR_TEXT_SIZE];
            ip_addr_format(&own[k]->addr, text);
            if (own[k]->bits != 0)
                bind_fields(t, text);
        }
    }
}

static void port_listener(struct text *t, const struct config *config, const char *head,
                          int64_t port)
{
    if (port == 0)
        return;
    text_printf(t, "%s", head);
    char leased[CONFIG_IP_SIZE];
    if (config->kernel_sockets)
        bind_fields(t, config->bind);
    bind_fields(t, config_ip(config, leased));
    bind_fields(t, config->ip6);
    network_bind_fields(t, config);
    bind_fields(t, config->floating_ip);
    text_printf(t, ",port=%lld\r\n", (long long)port);
}

/* Writes a configured text up to its first line break, which would start another field. */
static void text_line(struct text *t, const char *head, const char *value)
{
    text_printf(t, "%s%.*s\r\n", head, (int)strcspn(value, "\r\n"), value);
}

/* As in Redis, each kind of listener has a fixed number. */
static void listener_lines(struct text *t, const struct config *config)
{
    port_listener(t, config, "listener0:name=tcp", config->port);
    if (config->unixsocket[0] != '\0')
        text_line(t, "listener1:name=unix,bind=", config->unixsocket);
    port_listener(t, config, "listener2:name=tls", config->tls_port);
}

void info_server(const struct worker *w, struct text *t)
{
    const struct node *node = w->node;
    struct utsname os = {0};
    uint64_t up_s = (w->now_us - node->start_us) / 1000000;
    uname(&os);
    text_printf(t,
                "redis_version:%s\r\n"
                "slotwire_version:" SLOTWIRE_VERSION "\r\n"
                "redis_git_sha1:%s\r\n"
                "redis_git_dirty:%d\r\n"
                "redis_build_id:0\r\n"
                "redis_mode:%s\r\n"
                "os:%s %s %s\r\n"
                "arch_bits:%zu\r\n"
                "monotonic_clock:TSC @ %llu ticks/us\r\n"
                "multiplexing_api:%s\r\n"
                "atomicvar_api:c11-builtin\r\n",
                VERSION_OF_REDIS, version_commit.hash, version_commit.dirty,
                node->cluster != NULL ? "cluster" : "standalone", os.sysname, os.release,
                os.machine, sizeof(void *) * 8, (unsigned long long)(clock_tsc_hz() / 1000000),
                w->config->kernel_sockets ? "epoll" : "dpdk");
    text_printf(t,
                "gcc_version:%d.%d.%d\r\n"
                "process_id:%d\r\n"
                "process_supervised:%s\r\n"
                "run_id:%s\r\n"
                "tcp_port:%lld\r\n"
                "server_time_usec:%lld\r\n"
                "uptime_in_seconds:%lld\r\n"
                "uptime_in_days:%lld\r\n",
                __GNUC__, __GNUC_MINOR__, __GNUC_PATCHLEVEL__, (int)getpid(),
                supervisor_name(w->config), node->run_id,
                (long long)(w->config->port != 0 ? w->config->port : w->config->tls_port),
                (long long)clock_wall_us(), (long long)up_s, (long long)(up_s / 86400));
    text_printf(t,
                "hz:%lld\r\n"
                "configured_hz:%lld\r\n"
                "lru_clock:%lld\r\n",
                (long long)w->config->hz, (long long)w->config->hz,
                (long long)(w->now_ms / 1000 & 0xffffff));
    text_line(t, "executable:", node->executable);
    text_line(t, "config_file:", node->config_file);
    text_printf(t, "io_threads_active:0\r\n");
    uint64_t until_us = atomic_load_explicit(&node->repl.last_until_us, memory_order_relaxed);
    if (until_us > 0)
        text_printf(t, "shutdown_in_milliseconds:%lld\r\n",
                    until_us > w->now_us ? (long long)((until_us - w->now_us) / 1000) : 0LL);
    text_line(t, "availability_zone:", w->config->availability_zone);
    listener_lines(t, w->config);
}

/* As Redis counts them: one link to and one from every other known node. */
static unsigned cluster_connections(const struct node *node)
{
    const struct cluster_view *view = node->cluster ? cluster_view_get(node->cluster) : NULL;
    return view ? 2 * (view->node_count - 1 - CLUSTER_VIEW_SELF) : 0;
}

/* Returns why writes wait, by Valkey's names where it has one, or nullptr if they do not. */
static const char *pause_reason(const struct worker *w, uint64_t client_pause_us)
{
    uint8_t holds = atomic_load_explicit(&w->node->holds, memory_order_relaxed);
    if (rdb_last_save_runs(w->node))
        return "shutdown_in_progress";
    if (holds & HOLD_WRITES)
        return "failover_in_progress";
    if (holds & HOLD_RELOAD)
        return "reload_in_progress";
    if (client_pause_us > 0)
        return "client_pause";
    return w->write_limits & WRITES_SLOTS_PAUSED ? "slot_migration_in_progress" : nullptr;
}

static void info_pause(const struct worker *w, struct text *t)
{
    uint64_t until_us = atomic_load_explicit(&w->node->pause_until_us, memory_order_acquire);
    uint64_t left_us = until_us > w->now_us ? until_us - w->now_us : 0;
    bool all = left_us > 0 && atomic_load_explicit(&w->node->pause_all, memory_order_relaxed);
    const char *reason = pause_reason(w, left_us);
    const char *actions = all ? "all" : "write";
    text_printf(t, "paused_reason:%s\r\npaused_actions:%s\r\npaused_timeout_milliseconds:%llu\r\n",
                reason ? reason : "none", reason ? actions : "none",
                (unsigned long long)(left_us / 1000));
}

void info_clients(const struct worker *w, struct text *t)
{
    const struct node *node = w->node;
    uint32_t clients = atomic_load_explicit(&node->client_count, memory_order_relaxed);
    uint32_t replicas = repl_replicas_count(&w->node->repl); /* are told apart, as in Redis */
    struct session_totals sessions = session_totals(node);
    struct ks_interest keys = ks_interest(w->ks->shared);
    int64_t maxclients = w->config->maxclients;
    if (w->config->kernel_sockets)
        maxclients = kernel_socket_clients_max(maxclients);
    text_printf(t,
                "connected_clients:%u\r\n"
                "cluster_connections:%u\r\n"
                "maxclients:%lld\r\n"
                "client_recent_max_input_buffer:0\r\n"
                "client_recent_max_output_buffer:0\r\n"
                "blocked_clients:%u\r\n"
                "tracking_clients:%llu\r\n"
                "pubsub_clients:%u\r\n"
                "watching_clients:%u\r\n"
                "clients_in_timeout_table:0\r\n"
                "total_watched_keys:%u\r\n"
                "total_blocking_keys:%u\r\n"
                "total_blocking_keys_on_nokey:%u\r\n",
                clients - (replicas < clients ? replicas : clients), cluster_connections(node),
                (long long)maxclients,
                blocking_clients(node) + session_postponed_count(node) +
                    atomic_load_explicit(&node->repl.waiting_clients, memory_order_relaxed),
                (unsigned long long)tracking_totals(node).clients, sessions.subscribers,
                sessions.watchers, keys.watched, keys.waited, keys.waited_also_gone);
    text_printf(t, "connected_priority_clients:%u\r\n",
                atomic_load_explicit(&node->priority_count, memory_order_relaxed));
    info_pause(w, t);
}

static unsigned long long links_bytes(const struct worker *w)
{
    struct cluster_shared *cluster = w->node->cluster;
    return cluster ? atomic_load_explicit(&cluster->links_bytes, memory_order_relaxed) : 0;
}

static unsigned long long backlog_bytes(struct node *node)
{
    const struct repl_log *log = node->repl_log;
    return repl_log_has_history(node) ? repl_log_end(log) - repl_log_start(log) : 0;
}

static unsigned long long repl_buffers_bytes(struct node *node)
{
    return repl_log_has_history(node) ? repl_log_held(node->repl_log) : 0;
}

void memory_view_read(const struct worker *w, struct memory_view *out)
{
    uint64_t data = ks_used_bytes(w->ks->shared), retired = ks_retired_bytes(w->ks->shared);
    *out = (struct memory_view){.data = data, .retired = retired};
    allocator_stats_read(&out->heap, data + retired);
    out->backlog = backlog_bytes(w->node);
    uint64_t held = repl_buffers_bytes(w->node);
    out->replicas =
        repl_replicas_count(&w->node->repl) > 0 && held > out->backlog ? held - out->backlog : 0;
    out->cluster_links = links_bytes(w);
    out->overhead = out->heap.used - data - retired;
    for (unsigned i = 0; i < w->node->lcore_count; i++)
        out->clients +=
            atomic_load_explicit(&w->node->workers[i]->clients_mem_bytes, memory_order_relaxed);
}

static double ratio(uint64_t a, uint64_t b)
{
    return b ? (double)a / (double)b : 0;
}

static void memory_line(struct text *t, const char *name, uint64_t bytes)
{
    char human[TEXT_SIZE_ROOM];
    text_printf(t, "%s:%llu\r\n%s_human:%s\r\n", name, (unsigned long long)bytes, name,
                text_size(human, bytes));
}

static void memory_use(struct text *t, const struct memory_view *m)
{
    uint64_t besides = m->heap.used > m->heap.startup ? m->heap.used - m->heap.startup : 0;
    memory_line(t, "used_memory", m->heap.used);
    memory_line(t, "used_memory_rss", m->heap.process_resident);
    memory_line(t, "used_memory_peak", m->heap.peak);
    text_printf(t,
                "used_memory_peak_perc:%.2f%%\r\n"
                "used_memory_overhead:%llu\r\n"
                "used_memory_startup:%llu\r\n"
                "used_memory_dataset:%llu\r\n"
                "used_memory_dataset_perc:%.2f%%\r\n"
                "allocator_allocated:%zu\r\n"
                "allocator_active:%zu\r\n"
                "allocator_resident:%zu\r\n"
                "allocator_muzzy:%zu\r\n",
                100 * ratio(m->heap.used, m->heap.peak), (unsigned long long)m->overhead,
                (unsigned long long)m->heap.startup, (unsigned long long)m->data,
                m->data < besides ? 100 * ratio(m->data, besides)
                : m->data         ? 100.0
                                  : 0.0,
                m->heap.allocated, m->heap.active, m->heap.resident, m->heap.muzzy);
    memory_line(t, "total_system_memory", m->heap.system_total);
}

/* Scripts and functions share one Lua on each lcore. */
static void memory_scripts(struct text *t, const struct worker *w)
{
    struct script_store_size scripts = script_store_size(w->node->scripts);
    struct functions_size functions = functions_size(w->node->persistence);
    memory_line(t, "used_memory_lua", scripts.vm_bytes);
    memory_line(t, "used_memory_vm_total", scripts.vm_bytes);
    memory_line(t, "used_memory_scripts", scripts.bytes + functions.bytes);
    text_printf(t,
                "used_memory_vm_eval:%llu\r\n"
                "used_memory_vm_functions:0\r\n"
                "used_memory_scripts_eval:%llu\r\n"
                "used_memory_functions:%llu\r\n"
                "number_of_cached_scripts:%llu\r\n"
                "number_of_functions:%llu\r\n"
                "number_of_libraries:%llu\r\n",
                (unsigned long long)scripts.vm_bytes, (unsigned long long)scripts.bytes,
                (unsigned long long)functions.bytes, (unsigned long long)scripts.count,
                (unsigned long long)functions.functions, (unsigned long long)functions.libraries);
}

static void memory_ratios(struct text *t, const struct memory_view *m)
{
    const struct allocator_stats *h = &m->heap;
    text_printf(t,
                "allocator_frag_ratio:%.2f\r\n"
                "allocator_frag_bytes:%lld\r\n"
                "allocator_rss_ratio:%.2f\r\n"
                "allocator_rss_bytes:%lld\r\n"
                "rss_overhead_ratio:%.2f\r\n"
                "rss_overhead_bytes:%lld\r\n"
                "mem_fragmentation_ratio:%.2f\r\n"
                "mem_fragmentation_bytes:%lld\r\n",
                ratio(h->active, h->allocated), (long long)(h->active - h->allocated),
                ratio(h->resident, h->active), (long long)(h->resident - h->active),
                ratio(h->process_resident, h->resident),
                (long long)(h->process_resident - h->resident), ratio(h->process_resident, h->used),
                (long long)(h->process_resident - h->used));
}

void info_memory(const struct worker *w, struct text *t)
{
    struct memory_view m;
    memory_view_read(w, &m);
    memory_use(t, &m);
    memory_scripts(t, w);
    memory_line(t, "maxmemory", w->config->maxmemory_bytes);
    int policy = config_option_find(slice_str("maxmemory-policy"));
    char *policy_name = config_option_print(w->config, policy);
    text_printf(t, "maxmemory_policy:%s\r\n", policy_name);
    free(policy_name);
    memory_ratios(t, &m);
    text_printf(t,
                "mem_not_counted_for_evict:%llu\r\n"
                "mem_replication_backlog:%llu\r\n"
                "mem_total_replication_buffers:%llu\r\n"
                "mem_clients_slaves:%llu\r\n"
                "mem_clients_normal:%llu\r\n"
                "mem_cluster_links:%llu\r\n"
                "mem_aof_buffer:0\r\n"
                "mem_allocator:%s\r\n"
                "mem_overhead_db_hashtable_rehashing:0\r\n"
                "active_defrag_running:%u\r\n"
                "lazyfree_pending_objects:0\r\n"
                "lazyfreed_objects:%llu\r\n",
                (unsigned long long)(m.heap.used - m.data), backlog_bytes(w->node),
                repl_buffers_bytes(w->node), (unsigned long long)m.replicas,
                (unsigned long long)m.clients, links_bytes(w), allocator_name(),
                defrag_status_percent(),
                (unsigned long long)metric_sum(METRIC_objects_freed_lazily));
}

static void loading_lines(struct load_progress *p, struct text *t)
{
    uint64_t size = atomic_load_explicit(&p->size, memory_order_relaxed);
    uint64_t bytes = atomic_load_explicit(&p->bytes, memory_order_relaxed);
    int64_t start_s = atomic_load_explicit(&p->start_ms, memory_order_relaxed) / 1000;
    int64_t elapsed_s = clock_wall_ms() / 1000 - start_s;
    int64_t eta_s = 1; /* as Redis, which says so when it does not know */
    if (size > bytes && bytes > 0 && elapsed_s > 0)
        eta_s = (int64_t)((double)elapsed_s * (double)(size - bytes) / (double)bytes);
    text_printf(t,
                "loading_start_time:%lld\r\n"
                "loading_total_bytes:%llu\r\n"
                "loading_rdb_used_mem:%llu\r\n"
                "loading_loaded_bytes:%llu\r\n"
                "loading_loaded_perc:%.2f\r\n"
                "loading_eta_seconds:%lld\r\n",
                (long long)start_s, (unsigned long long)size,
                (unsigned long long)atomic_load_explicit(&p->used_mem, memory_order_relaxed),
                (unsigned long long)bytes, 100 * ratio(bytes, size), (long long)eta_s);
}

static void saving_lines(const struct worker *w, struct text *t)
{
    const struct rdb_saves *s = w->node->persistence->rdb_saves;
    bool running = atomic_load_explicit(&s->running, memory_order_acquire);
    uint64_t began_us = atomic_load_explicit(&s->began_us, memory_order_relaxed);
    text_printf(t,
                "current_cow_size:0\r\n"
                "current_fork_perc:0.00\r\n"
                "rdb_changes_since_last_save:%llu\r\n"
                "rdb_bgsave_in_progress:%d\r\n"
                "rdb_last_save_time:%lld\r\n"
                "rdb_last_bgsave_status:%s\r\n"
                "rdb_last_bgsave_time_sec:%lld\r\n"
                "rdb_current_bgsave_time_sec:%lld\r\n"
                "rdb_saves:%llu\r\n"
                "rdb_last_cow_size:0\r\n",
                (unsigned long long)rdb_changes_unsaved(w->node), running,
                (long long)(rdb_last_save_ms(w->node) / 1000),
                atomic_load_explicit(&s->failed, memory_order_acquire) ? "err" : "ok",
                (long long)atomic_load_explicit(&s->took_s, memory_order_relaxed),
                running ? (long long)((w->now_us - began_us) / 1000000) : -1LL,
                (unsigned long long)atomic_load_explicit(&s->count, memory_order_relaxed));
}

static void aof_lines(const struct worker *w, struct text *t)
{
    const struct aof *a = w->node->persistence->aof;
    bool waits, rewritten = aof_is_rewritten(w, &waits);
    bool runs = atomic_load_explicit(&a->rewriting, memory_order_acquire) ||
                atomic_load_explicit(&a->detached.runs, memory_order_acquire);
    uint64_t began_us = atomic_load_explicit(&a->began_us, memory_order_relaxed);
    text_printf(t,
                "aof_enabled:%d\r\n"
                "aof_rewrite_in_progress:%d\r\n"
                "aof_rewrite_scheduled:%d\r\n"
                "aof_last_rewrite_time_sec:%lld\r\n"
                "aof_current_rewrite_time_sec:%lld\r\n"
                "aof_last_bgrewrite_status:%s\r\n"
                "aof_rewrites:%llu\r\n"
                "aof_rewrites_consecutive_failures:%llu\r\n"
                "aof_last_write_status:%s\r\n"
                "aof_last_cow_size:0\r\n"
                "module_fork_in_progress:0\r\n"
                "module_fork_last_cow_size:0\r\n",
                w->config->appendonly, rewritten, waits,
                (long long)atomic_load_explicit(&a->took_s, memory_order_relaxed),
                runs ? (long long)((w->now_us - began_us) / 1000000) : -1LL,
                atomic_load_explicit(&a->rewrite_failed, memory_order_relaxed) ? "err" : "ok",
                (unsigned long long)atomic_load_explicit(&a->rewrites, memory_order_relaxed),
                (unsigned long long)atomic_load_explicit(&a->failures, memory_order_relaxed),
                atomic_load_explicit(&a->failed, memory_order_relaxed) ? "err" : "ok");
    if (aof_is_on(a))
        text_printf(t,
                    "aof_current_size:%llu\r\n"
                    "aof_base_size:%llu\r\n"
                    "aof_buffer_length:%llu\r\n"
                    "aof_has_dataset:%d\r\n"
                    "aof_stalled:%d\r\n",
                    (unsigned long long)atomic_load_explicit(&a->size, memory_order_relaxed),
                    (unsigned long long)atomic_load_explicit(&a->base_size, memory_order_relaxed),
                    (unsigned long long)aof_behind(w->node),
                    aof_is_whole(w->node) && !aof_lacks_unheld(w->node),
                    aof_stalled_us(w->node) != 0);
}

void info_persistence(const struct worker *w, struct text *t)
{
    struct load_progress *load = &w->node->load;
    enum load_state state = load_state_get(load);
    text_printf(t, "loading:%d\r\nasync_loading:%d\r\n", load_state_empty(state),
                state == LOAD_ASIDE);
    saving_lines(w, t);
    text_printf(t,
                "rdb_last_load_keys_expired:%llu\r\n"
                "rdb_last_load_keys_loaded:%llu\r\n",
                (unsigned long long)atomic_load_explicit(&load->expired, memory_order_relaxed),
                (unsigned long long)atomic_load_explicit(&load->keys, memory_order_relaxed));
    aof_lines(w, t);
    if (state == LOAD_ALL || state == LOAD_ASIDE)
        loading_lines(load, t);
}

static unsigned long long sum(enum metric_id id)
{
    return (unsigned long long)metric_sum(id);
}

static unsigned long long counter(const _Atomic(uint64_t) *value)
{
    return atomic_load_explicit(value, memory_order_relaxed);
}

static double kb_per_second(enum rate rate)
{
    return (double)rate_per_second(rate) / 1024;
}

static void traffic_lines(struct text *t)
{
    text_printf(t,
                "total_connections_received:%llu\r\n"
                "total_commands_processed:%llu\r\n"
                "instantaneous_ops_per_sec:%llu\r\n"
                "total_net_input_bytes:%llu\r\n"
                "total_net_output_bytes:%llu\r\n"
                "total_net_repl_input_bytes:%llu\r\n"
                "total_net_repl_output_bytes:%llu\r\n"
                "instantaneous_input_kbps:%.2f\r\n"
                "instantaneous_output_kbps:%.2f\r\n"
                "instantaneous_input_repl_kbps:%.2f\r\n"
                "instantaneous_output_repl_kbps:%.2f\r\n"
                "rejected_connections:%llu\r\n",
                sum(METRIC_connections_received), sum(METRIC_commands_processed),
                (unsigned long long)rate_per_second(RATE_COMMANDS), sum(METRIC_net_input_bytes),
                sum(METRIC_net_output_bytes), sum(METRIC_net_repl_input_bytes),
                sum(METRIC_net_repl_output_bytes), kb_per_second(RATE_INPUT_BYTES),
                kb_per_second(RATE_OUTPUT_BYTES), kb_per_second(RATE_REPL_INPUT_BYTES),
                kb_per_second(RATE_REPL_OUTPUT_BYTES), sum(METRIC_connections_rejected));
    text_printf(t, "rejected_priority_connections:%llu\r\n",
                sum(METRIC_connections_rejected_priority));
}

static void defrag_lines(struct text *t)
{
    text_printf(t,
                "active_defrag_hits:%llu\r\n"
                "active_defrag_misses:%llu\r\n"
                "active_defrag_key_hits:%llu\r\n"
                "active_defrag_key_misses:%llu\r\n"
                "total_active_defrag_time:%llu\r\n"
                "current_active_defrag_time:%llu\r\n",
                sum(METRIC_defrag_hits), sum(METRIC_defrag_misses), sum(METRIC_defrag_key_hits),
                sum(METRIC_defrag_key_misses), sum(METRIC_defrag_time_ms),
                (unsigned long long)defrag_status_current_ms());
}

static unsigned long long cycles_us(double cycles)
{
    return (unsigned long long)(cycles * 1e6 / (double)clock_tsc_hz());
}

/* Only iterations that had work count: an idle lcore may poll millions of times per second. */
static void event_loop_lines(struct text *t)
{
    uint64_t loops = rate_per_second(RATE_BUSY_LOOPS);
    text_printf(t,
                "eventloop_cycles:%llu\r\n"
                "eventloop_duration_sum:%llu\r\n"
                "eventloop_duration_cmd_sum:%llu\r\n"
                "instantaneous_eventloop_cycles_per_sec:%llu\r\n"
                "instantaneous_eventloop_duration_usec:%llu\r\n",
                sum(METRIC_lcore_busy_loops), cycles_us((double)sum(METRIC_lcore_busy_cycles)),
                cycles_us((double)sum(METRIC_cycles_commands)), (unsigned long long)loops,
                cycles_us(ratio(rate_per_second(RATE_BUSY_CYCLES), loops)));
}

static void refusal_lines(struct text *t)
{
    text_printf(t,
                "client_query_buffer_limit_disconnections:%llu\r\n"
                "client_output_buffer_limit_disconnections:%llu\r\n"
                "acl_access_denied_auth:%llu\r\n"
                "acl_access_denied_cmd:%llu\r\n"
                "acl_access_denied_key:%llu\r\n"
                "acl_access_denied_channel:%llu\r\n"
                "acl_access_denied_tls_cert:%llu\r\n"
                "acl_access_denied_db:%llu\r\n",
                sum(METRIC_clients_query_limit), sum(METRIC_clients_output_limit),
                sum(METRIC_acl_access_denied_auth), sum(METRIC_acl_access_denied_cmd),
                sum(METRIC_acl_access_denied_key), sum(METRIC_acl_access_denied_channel),
                sum(METRIC_acl_access_denied_tls_cert), sum(METRIC_acl_access_denied_db));
}

void info_stats(const struct worker *w, struct text *t)
{
    const struct node *node = w->node;
    struct tracking_totals tracking = tracking_totals(node);
    traffic_lines(t);
    text_printf(t,
                "sync_full:%llu\r\n"
                "sync_partial_ok:%llu\r\n"
                "sync_partial_err:%llu\r\n"
                "expired_subkeys:%llu\r\n"
                "expired_keys:%llu\r\n"
                "expired_stale_perc:%.2f\r\n"
                "evicted_keys:%llu\r\n"
                "evicted_clients:%llu\r\n"
                "evicted_scripts:%llu\r\n"
                "keyspace_hits:%llu\r\n"
                "keyspace_misses:%llu\r\n"
                "pubsub_channels:%llu\r\n"
                "pubsub_patterns:%llu\r\n"
                "pubsubshard_channels:%llu\r\n"
                "latest_fork_usec:0\r\n"
                "total_forks:0\r\n"
                "migrate_cached_sockets:%u\r\n"
                "slave_expires_tracked_keys:0\r\n"
                "tracking_total_keys:%llu\r\n"
                "tracking_total_items:%llu\r\n"
                "tracking_total_prefixes:%llu\r\n"
                "unexpected_error_replies:0\r\n"
                "total_error_replies:%llu\r\n"
                "io_threaded_reads_processed:0\r\n"
                "io_threaded_writes_processed:0\r\n",
                counter(&node->repl.sync_full), counter(&node->repl.sync_partial_ok),
                counter(&node->repl.sync_partial_err), sum(METRIC_expired_fields),
                sum(METRIC_expired_keys), 100 * ks_expiry_means(w->ks->shared, 0).stale,
                sum(METRIC_evicted_keys), sum(METRIC_clients_evicted), sum(METRIC_evicted_scripts),
                sum(METRIC_keyspace_hits), sum(METRIC_keyspace_misses),
                (unsigned long long)channels_count(node->channels, CHANNEL_NAME),
                (unsigned long long)channels_count(node->channels, CHANNEL_PATTERN),
                (unsigned long long)channels_count(node->channels, CHANNEL_SHARD),
                migrate_links_idle(node), (unsigned long long)tracking.keys,
                (unsigned long long)tracking.items, (unsigned long long)tracking.prefixes,
                sum(METRIC_errors_replied));
    defrag_lines(t);
    event_loop_lines(t);
    refusal_lines(t);
}

static void cpu_lines(struct text *t, int who, const char *suffix)
{
    struct rusage usage = {0};
    getrusage(who, &usage);
    text_printf(t, "used_cpu_sys%s:%lld.%06lld\r\nused_cpu_user%s:%lld.%06lld\r\n", suffix,
                (long long)usage.ru_stime.tv_sec, (long long)usage.ru_stime.tv_usec, suffix,
                (long long)usage.ru_utime.tv_sec, (long long)usage.ru_utime.tv_usec);
}

void info_cpu(const struct worker *w, struct text *t)
{
    cpu_lines(t, RUSAGE_SELF, "");
    cpu_lines(t, RUSAGE_CHILDREN, "_children");
}

void info_cluster(const struct worker *w, struct text *t)
{
    text_printf(t, "cluster_enabled:%d\r\n", w->node->cluster != NULL);
    if (w->node->cluster != NULL)
        text_printf(
            t,
            "cluster_secret_required:%d\r\ncluster_bus_confined:%d\r\ncluster_bus_exposed:%d\r\n",
            !cluster_secret_accepts(SECRET_NONE), cluster_bus_is_confined(w->config),
            cluster_bus_is_exposed(w->config));
}

void info_keyspace(const struct worker *w, struct text *t)
{
    const struct keyspace *k = w->ks->shared;
    for (unsigned i = 0; i < ks_databases(k); i++) {
        struct ks_size size = ks_size(k, i);
        if (size.keys == 0)
            continue;
        text_printf(t, "db%u:keys=%llu,expires=%llu,avg_ttl=%.0f,subexpiry=%llu\r\n", i,
                    (unsigned long long)size.keys, (unsigned long long)size.expiring,
                    ks_expiry_means(k, i).ttl_ms, (unsigned long long)ks_timed(k, i));
    }
}
