#include "config.h"
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include "check.h"
#include "config_kernel.h"
#include "config_table.h"
#include "config_tcp.h"
#include "name_lookup.h"
#include "networks.h"
#include "priority_subnets.h"
#include "numbers.h"
#include "reserve.h"
#include "retired.h"
#include "text.h"
#include "sync_gate.h"

struct slice option_bytes_copy(struct slice from)
{
    return slice_from(text_copy(from.data, from.len), from.len);
}

struct config *config_new(void)
{
    struct config *config = must_calloc(1, sizeof(*config));
    config->renames = must_strdup("");
    config->users = must_strdup("");
    for (int i = 0; i < config_option_count(); i++) {
        const struct option *option = option_row(i);
        void *field = option_field(config, option);
        switch (option->kind) {
        case OPTION_INT:
            *(int64_t *)field = option->range.int_default;
            break;
        case OPTION_MEM:
            *(uint64_t *)field = option->range.mem_default;
            break;
        case OPTION_BOOL:
            *(bool *)field = option->range.int_default != 0;
            break;
        case OPTION_ENUM:
            *(int *)field = (int)option->range.int_default;
            break;
        case OPTION_STR:
            *(char **)field = must_strdup(option->text);
            break;
        case OPTION_BYTES:
            *(struct slice *)field = option_bytes_copy(slice_from(NULL, 0));
            break;
        case OPTION_SPECIAL:
            memcpy(field, client_output_limit_defaults, sizeof(client_output_limit_defaults));
            break;
        }
    }
    return config;
}

struct config *config_copy(const struct config *from)
{
    struct config *config = must_malloc(sizeof(*config));
    *config = *from;
    config->renames = must_strdup(from->renames);
    config->users = must_strdup(from->users);
    for (int i = 0; i < config_option_count(); i++) {
        const struct option *option = option_row(i);
        void *field = option_field(config, option);
        if (option->kind == OPTION_STR)
            *(char **)field = must_strdup(*(char **)field);
        else if (option->kind == OPTION_BYTES)
            *(struct slice *)field = option_bytes_copy(*(struct slice *)field);
    }
    return config;
}

void config_free(struct config *config)
{
    if (!config)
        return;
    for (int i = 0; i < config_option_count(); i++) {
        const struct option *option = option_row(i);
        if (option->kind == OPTION_STR)
            free(*(char **)option_field(config, option));
        else if (option->kind == OPTION_BYTES)
            free((void *)(uintptr_t)((struct slice *)option_field(config, option))->data);
    }
    free(config->renames);
    free(config->users);
    free(config);
}

bool config_primary(const struct config *config, struct slice *host, uint16_t *port)
{
    const char *text = config->replicaof, *blank = strchr(text, ' ');
    int64_t number;
    if (!blank || !parse_i64(slice_str(blank + 1), &number) || number < 0 || number > UINT16_MAX)
        return false;
    *host = slice_from(text, (size_t)(blank - text));
    *port = (uint16_t)number;
    return host_name_valid(*host);
}

int config_family(const struct config *config)
{
    return networks_family(config, TRAFFIC_CLIENTS);
}

uint64_t config_clients_limit(const struct config *config)
{
    const uint64_t least = 128 * 1024;
    uint64_t limit = config->maxmemory_clients;
    if (limit & CONFIG_PERCENT) {
        uint64_t percent = limit & ~CONFIG_PERCENT;
        limit = config->maxmemory_bytes / 100 * percent;
    }
    return limit == 0 || limit > least ? limit : least;
}

static bool replicaof_is_sound(const struct config *config)
{
    struct slice host;
    uint16_t port;
    return config->replicaof[0] == '\0' ||
           slice_equal_word(slice_str(config->replicaof), "no one") ||
           config_primary(config, &host, &port);
}

/* One that stands in a manifest without quotes. */
static bool is_file_name(const char *text)
{
    static const char good[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
    size_t len = strlen(text);
    return len > 0 && len <= 128 && strspn(text, good) == len && strcmp(text, ".") != 0 &&
           strcmp(text, "..") != 0;
}

bool config_validate(const struct config *config, char err[CONFIG_ERROR_SIZE])
{
    struct networks networks;
    err[0] = '\0';
    if (config->kernel_sockets && !config_kernel_validate(config, err))
        return false;
    if (config->port == 0 && config->tls_port == 0 && config->unixsocket[0] == '\0')
        snprintf(err, CONFIG_ERROR_SIZE,
                 "port 0 needs a tls-port or a unixsocket, or no client can connect");
    else if (config->port != 0 && config->port == config->tls_port)
        snprintf(err, CONFIG_ERROR_SIZE, "port and tls-port must be different");
    else if (config->metrics_port != 0 &&
             (config->metrics_port == config->port || config->metrics_port == config->tls_port))
        snprintf(err, CONFIG_ERROR_SIZE, "metrics-port must differ from port and tls-port");
    else if (config->gateway[0] != '\0' && config->ip[0] == '\0')
        snprintf(err, CONFIG_ERROR_SIZE, "gateway needs ip");
    else if (config->gateway6[0] != '\0' && config->ip6[0] == '\0')
        snprintf(err, CONFIG_ERROR_SIZE, "gateway6 needs ip6");
    else if (config->ip6_accept_ra && config->ip6[0] == '\0')
        snprintf(err, CONFIG_ERROR_SIZE, "ip6-accept-ra needs ip6");
    else if (!replicaof_is_sound(config))
        snprintf(err, CONFIG_ERROR_SIZE,
                 "replicaof takes a host and a port, for example replicaof 10.77.0.1 6379");
    else if (config->cluster_enabled && config->replicaof[0] != '\0')
        snprintf(err, CONFIG_ERROR_SIZE, "replicaof directive not allowed in cluster mode");
    else if (config->aclfile[0] != '\0' && config->users[0] != '\0')
        snprintf(err, CONFIG_ERROR_SIZE,
                 "aclfile and user directives cannot be combined: define users in one place");
    else if (strchr(config->db_filename, '/') != NULL)
        snprintf(err, CONFIG_ERROR_SIZE, "dbfilename can't be a path, just a filename");
    else if (!is_file_name(config->appendfilename) || !is_file_name(config->appenddirname))
        snprintf(err, CONFIG_ERROR_SIZE,
                 "appendfilename and appenddirname must consist of 1 to 128 letters, digits, '.', "
                 "'-' or '_'");
    else if (config->cluster_arbiter && !config->cluster_enabled)
        snprintf(err, CONFIG_ERROR_SIZE, "cluster-arbiter yes needs cluster-enabled yes");
    else if (config->sync_replication == SYNC_MODE_YES && !config->cluster_enabled)
        snprintf(err, CONFIG_ERROR_SIZE, "sync-replication yes needs cluster-enabled yes");
    else if (config->floating_ip_follows_primary && !config->cluster_enabled)
        snprintf(err, CONFIG_ERROR_SIZE,
                 "floating-ip-follows-primary yes needs cluster-enabled yes");
    else if (config->tcp_memory_bytes != 0 && config->tcp_memory_bytes < CONFIG_TCP_MEMORY_MIN)
        snprintf(err, CONFIG_ERROR_SIZE, "tcp-memory must be at least 1mb, or 0 for the default");
    return err[0] == '\0' && networks_parse(config, &networks, err) &&
           priority_subnets_validate(config->priority_subnets, err) &&
           metrics_allow_validate(config->metrics_allow, err) &&
           floating_ip_fits(config, &networks, err);
}

static _Atomic(struct config *) published;
static _Atomic(int) published_appendfsync;
static _Atomic(bool) published_aof_timestamps;
_Atomic(int) config_published_aof_hold;

static struct retirement retirement; /* w: the control thread */

static void config_free_retired(void *config)
{
    config_free(config);
}

/* A threshold of -1, which disables its log, becomes the largest value. */
static bool logs_short_commands(const struct config *config)
{
    return (uint64_t)config->slowlog_log_slower_than_us < CONFIG_SHORT_COMMAND_US ||
           (uint64_t)config->commandlog_request_bytes < CONFIG_SHORT_COMMAND_BYTES ||
           (uint64_t)config->commandlog_reply_bytes < CONFIG_SHORT_COMMAND_BYTES;
}

static enum aof_hold aof_hold_of(const struct config *config)
{
    enum { APPENDFSYNC_ALWAYS };
    if (!config->appendonly)
        return AOF_HOLD_NONE;
    if (config->appendfsync == APPENDFSYNC_ALWAYS)
        return AOF_HOLD_SYNCED;
    return config->aof_write_before_reply ? AOF_HOLD_WRITTEN : AOF_HOLD_NONE;
}

void config_publish(struct config *config)
{
    static uint64_t versions;
    if (config) {
        config->version = ++versions;
        config->logs_short_commands = logs_short_commands(config);
        atomic_store_explicit(&published_appendfsync, config->appendfsync, memory_order_release);
        atomic_store_explicit(&published_aof_timestamps, config->aof_timestamp_enabled,
                              memory_order_relaxed);
        atomic_store_explicit(&config_published_aof_hold, (int)aof_hold_of(config),
                              memory_order_release);
    }
    struct config *before = atomic_exchange_explicit(&published, config, memory_order_acq_rel);
    if (before)
        retire(&retirement, before, config_free_retired);
}

const struct config *config_get(void)
{
    return atomic_load_explicit(&published, memory_order_acquire);
}

bool config_aof_timestamps(void)
{
    return atomic_load_explicit(&published_aof_timestamps, memory_order_relaxed);
}

int config_appendfsync(void)
{
    return atomic_load_explicit(&published_appendfsync, memory_order_acquire);
}

void config_unpublish(void)
{
    config_publish(NULL);
    retirement_end(&retirement);
}
