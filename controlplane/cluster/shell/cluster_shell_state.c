/* Builds the state machine from nodes.conf, and answers its queries (struct cluster_env). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "cluster_secret.h"
#include "cluster_shell_private.h"
#include "metrics.h"
#include "nodes_conf.h"
#include "nodes_file.h"
#include "peer_names.h"
#include "rng.h"

static uint64_t env_slot_key_count(void *ctx, unsigned slot)
{
    struct cluster_shell *s = ctx;
    return s->host.slot_key_count(s->host.arg, slot);
}

static uint64_t env_key_count(void *ctx)
{
    struct cluster_shell *s = ctx;
    return s->host.key_count(s->host.arg);
}

static void env_buffer(void *ctx, cluster_link_id link, uint64_t *allocated, uint64_t *used)
{
    const struct cluster_shell *s = ctx;
    *allocated = *used = bus_port_queued(s->port, link);
}

static void env_moved(void *ctx, cluster_link_id link, uint64_t *taken_us, uint64_t *heard_us)
{
    const struct cluster_shell *s = ctx;
    bus_port_moved(s->port, link, taken_us, heard_us);
}

static uint64_t env_bus_counter(void *ctx, unsigned metric_id)
{
    return metric_sum(metric_id);
}

static bool env_loading(void *ctx)
{
    const struct cluster_shell *s = ctx;
    return s->loading || s->handover.yield.on;
}

static bool env_yields(void *ctx)
{
    return cluster_shell_yields(ctx);
}

static const char *env_write_obstacle(void *ctx)
{
    const struct cluster_shell *s = ctx;
    return s->host.write_obstacle != NULL ? s->host.write_obstacle(s->host.arg) : NULL;
}

static bool env_diverged(void *ctx, const char *ip, unsigned port)
{
    const struct cluster_shell *s = ctx;
    uint8_t address[LINK_ADDRESS_SIZE];
    char resolved[LINK_ADDRESS_TEXT_SIZE];
    if (s->host.diverged == NULL || !peer_names_address(ip, address))
        return false;
    link_address_print(address, resolved);
    return s->host.diverged(s->host.arg, ip, port) || s->host.diverged(s->host.arg, resolved, port);
}

/* A node that started anyway would look like a failed one, and its shard would stop. */
static bool members_are_reachable(const struct nodes_conf *saved, const struct config *config,
                                  char err[CLUSTER_SHELL_ERROR_SIZE])
{
    for (uint32_t i = 0; cluster_bus_is_confined(config) && i < saved->node_count; i++) {
        if (i != saved->myself && cluster_host_is_remote(saved->nodes[i].ip)) {
            snprintf(
                err, CLUSTER_SHELL_ERROR_SIZE,
                "cluster-bus-port-protected-mode would cut this node off from the member %.45s, "
                "because the cluster bus has no secret. " CLUSTER_BUS_REMEDY,
                saved->nodes[i].ip);
            return false;
        }
    }
    return true;
}

bool cluster_shell_keeps_members(const struct cluster_shell *s, const struct config *next,
                                 char reason[CONFIG_ERROR_SIZE])
{
    const struct cluster_view *view = cluster_view_get(s->host.shared);
    if (view == nullptr || !cluster_bus_is_confined(next) || cluster_bus_is_confined(config_get()))
        return true;
    for (uint32_t i = CLUSTER_VIEW_SELF + 1; i < view->node_count; i++) {
        char host[BUS_IP_SIZE];
        snprintf(host, sizeof(host), "%.*s", (int)view->nodes[i].ip.len,
                 (const char *)view->nodes[i].ip.data);
        if (cluster_host_is_remote(host)) {
            snprintf(reason, CONFIG_ERROR_SIZE,
                     "the cluster bus would have no secret, so cluster-bus-port-protected-mode "
                     "would cut this node off from the member %.45s",
                     host);
            return false;
        }
    }
    return true;
}

bool cluster_shell_knows_others(const struct cluster_shell *s)
{
    const struct cluster_view *view = cluster_view_get(s->host.shared);
    return view == nullptr || view->node_count > CLUSTER_VIEW_SELF + 1;
}

/* NULL with *ok: there is no file yet. */
static struct nodes_conf *conf_read(struct nodes_file *file, const struct config *config, bool *ok,
                                    char err[CLUSTER_SHELL_ERROR_SIZE])
{
    char why[NODES_FILE_ERROR_SIZE > NODES_CONF_ERROR_SIZE ? NODES_FILE_ERROR_SIZE
                                                           : NODES_CONF_ERROR_SIZE];
    char *text;
    size_t len;
    *ok = nodes_file_read(file, &text, &len, why);
    if (!*ok)
        snprintf(err, CLUSTER_SHELL_ERROR_SIZE, "cluster-config-file: %s", why);
    if (!*ok || text == NULL)
        return NULL;
    struct nodes_conf *conf = nodes_conf_parse(slice_from(text, len), why);
    free(text);
    *ok = conf != NULL;
    if (!*ok)
        snprintf(err, CLUSTER_SHELL_ERROR_SIZE,
                 "cluster-config-file '%s' is damaged: %s. The file holds this node's id and votes "
                 "and was not changed: correct that line, or replace this node with an empty one. "
                 "An older copy of the file lacks votes, and can elect two primaries",
                 config->cluster_config_file, why);
    if (*ok && !members_are_reachable(conf, config, err)) {
        *ok = false;
        nodes_conf_free(conf);
        return nullptr;
    }
    return conf;
}

/* Returns true if the file gives this node slots, a primary or replicas. */
static bool has_data_role(const struct nodes_conf *saved)
{
    const struct nodes_conf_node *self = &saved->nodes[saved->myself];
    for (uint32_t i = 0; i < saved->node_count; i++)
        if (strcmp(saved->nodes[i].primary, self->id) == 0)
            return true;
    return self->slots || self->move_count > 0 || self->flags & BUS_NODE_SLAVE;
}

static bool state_build(struct cluster_shell *s, char err[CLUSTER_SHELL_ERROR_SIZE])
{
    bool ok;
    uint64_t seed;
    struct nodes_conf *saved = conf_read(s->file, config_get(), &ok, err);
    if (!ok)
        return false;
    if (s->settings.arbiter && saved && has_data_role(saved)) {
        snprintf(err, CLUSTER_SHELL_ERROR_SIZE,
                 "cluster-arbiter yes: cluster-config-file gives this node slots, a primary or "
                 "replicas. Start the arbiter in an empty directory");
        nodes_conf_free(saved);
        return false;
    }
    const struct cluster_env env = {.ctx = s,
                                    .slot_key_count = env_slot_key_count,
                                    .key_count = env_key_count,
                                    .link_buffer = env_buffer,
                                    .link_moved = env_moved,
                                    .bus_counter = env_bus_counter,
                                    .loading = env_loading,
                                    .yields = env_yields,
                                    .write_obstacle = env_write_obstacle,
                                    .diverged = env_diverged,
                                    .log_end = sync_shell_log_end,
                                    .sync_acknowledged = sync_shell_acknowledged,
                                    .migration_progress = migration_shell_progress};
    random_secret(&seed, sizeof(seed));
    s->cluster = cluster_new(&s->settings, &env, saved, seed);
    if (saved != NULL && s->cluster != NULL) {
        cluster_yield_init(&s->handover.yield, saved);
        /* The data in a replica's files is this primary's. */
        memcpy(s->following_id, saved->nodes[saved->myself].primary, BUS_NAME_SIZE);
    }
    if (saved != NULL)
        nodes_conf_free(saved);
    if (s->cluster == NULL)
        snprintf(err, CLUSTER_SHELL_ERROR_SIZE, "cluster-config-file has no entry for this node");
    return s->cluster != NULL;
}

/* NULL: err. */
static struct nodes_file *file_get(struct nodes_file *(*get)(const char *path, char *err),
                                   const struct config *config, char err[CLUSTER_SHELL_ERROR_SIZE])
{
    char why[NODES_FILE_ERROR_SIZE];
    struct nodes_file *file = get(config->cluster_config_file, why);
    if (file == NULL)
        snprintf(err, CLUSTER_SHELL_ERROR_SIZE, "cluster-config-file: %s", why);
    return file;
}

bool cluster_shell_test(const struct config *config, char err[CLUSTER_SHELL_ERROR_SIZE])
{
    struct cluster_config settings;
    bool ok = cluster_settings_from(config, &settings, err);
    struct nodes_file *file = ok ? file_get(nodes_file_look, config, err) : NULL;
    if (file == NULL)
        return false;
    struct nodes_conf *saved = conf_read(file, config, &ok, err);
    if (saved != NULL)
        nodes_conf_free(saved);
    nodes_file_close(file);
    return ok;
}

bool cluster_shell_state_open(struct cluster_shell *s, char err[CLUSTER_SHELL_ERROR_SIZE])
{
    s->file = file_get(nodes_file_open, config_get(), err);
    return s->file != NULL && state_build(s, err);
}
