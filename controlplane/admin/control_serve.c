#include "control_serve.h"
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "allocator.h"
#include "check.h"
#include "cluster_secret.h"
#include "cluster_shell.h"
#include "config.h"
#include "config_apply.h"
#include "config_rewrite.h"
#include "control.h"
#include "log.h"
#include "metrics.h"
#include "peer_ping.h"
#include "qsbr.h"
#include "replication_shell.h"
#include "reserve.h"
#include "secret_store.h"
#include "users_serve.h"

_Static_assert(ADMIN_ERROR_SIZE >= CONFIG_APPLY_ERROR_SIZE, "errors fit into the request");
_Static_assert(ADMIN_ERROR_SIZE >= CONFIG_REWRITE_ERROR_SIZE, "errors fit into the request");

/* One request that waits for the disk; the helper's until it posts the mail. */
struct rewrite {
    struct mail mail; /* first */
    pthread_t thread;
    struct mailbox *control;
    const struct control_server *server; /* the helper reads only fields that never change */
    struct config *config; /* a copy: the helper is no RCU reader */
    char *users_text;      /* ACL SAVE */
    struct users_file users; /* ACL LOAD */
    struct admin_request *request;
};

/* ---- CONFIG REWRITE, ACL LOAD and SAVE, CLUSTER SETSECRET ---- */

static void rewrite_free(struct rewrite *rewrite)
{
    config_free(rewrite->config);
    users_file_free(&rewrite->users);
    free(rewrite->users_text);
    free(rewrite);
}

/* Whatever waits for the disk. */
static void rewrite_work(struct rewrite *rewrite)
{
    struct admin_request *request = rewrite->request;
    const struct control_server *server = rewrite->server;
    if (request->kind == ADMIN_USERS_LOAD)
        users_load(request, rewrite->config, &rewrite->users);
    else if (request->kind == ADMIN_USERS_SAVE)
        users_save(request, rewrite->config, rewrite->users_text);
    else if (request->kind == ADMIN_SECRET_STORE)
        secret_store_write(request);
    else if (server->config_path[0] != '\0' && server->will_save &&
             !server->will_save(server->end.arg, rewrite->config))
        snprintf(request->error, sizeof(request->error),
                 "ERR Rewriting config file: cannot prepare the new dir for the AOF: %s",
                 errno == EEXIST ? "it has another AOF. Run BGREWRITEAOF to replace that"
                                 : strerror(errno));
    else
        (void)config_rewrite(rewrite->config, server->config_path, request->error);
}

static void *rewrite_main(void *arg)
{
    struct rewrite *rewrite = arg;
    rewrite_work(rewrite);
    mail_post(rewrite->control, &rewrite->mail);
    return NULL;
}

static void rewrite_next(struct control_server *server);

/* The reply waits until every lcore has the configuration, as that of CONFIG SET does. */
static void settle(struct control_server *server, struct admin_request *request)
{
    request->next = NULL;
    *server->to_settle_end = request;
    server->to_settle_end = &request->next;
}

/* Puts the stored file into effect. Returns false with the request's error set. */
static bool stored_secret_apply(struct admin_request *request)
{
    const struct slice words[] = {slice_str("cluster-secret-file"),
                                  slice_str(CLUSTER_SECRET_STORED_FILE)};
    return config_apply_set(words, count_of(words), true, nullptr, request->error);
}

/* At the end nobody is there to take an answer. */
static void rewrite_answer(struct control_server *server, struct rewrite *rewrite)
{
    struct admin_request *request = rewrite->request;
    const char *name = request->kind == ADMIN_USERS_LOAD     ? "ACL LOAD"
                       : request->kind == ADMIN_USERS_SAVE   ? "ACL SAVE"
                       : request->kind == ADMIN_SECRET_STORE ? "CLUSTER SETSECRET"
                                                             : "CONFIG REWRITE";
    bool reconfigured = request->kind == ADMIN_SECRET_STORE && request->error[0] == '\0' &&
                        !server->ending && stored_secret_apply(request);
    if (request->kind == ADMIN_USERS_LOAD && request->error[0] == '\0') {
        users_file_apply(&rewrite->users, config_get()->requirepass);
        users_warn_open(config_get());
    }
    if (request->error[0] == '\0')
        log_notice("%s executed with success.", name);
    else
        log_warning("%s failed: %s", name, request->error);
    if (server->ending)
        admin_request_free(request);
    else if (reconfigured)
        settle(server, request);
    else
        admin_request_answer(request);
}

/* Back on the control thread. */
static void rewrite_done(struct mail *mail, void *receiver)
{
    struct rewrite *rewrite = (struct rewrite *)mail;
    struct control_server *server = receiver;
    CHECK(server->rewriting == rewrite);
    server->rewriting = NULL;
    pthread_join(rewrite->thread, NULL);
    rewrite_answer(server, rewrite);
    rewrite_free(rewrite);
    rewrite_next(server);
}

/* Copies the text of the current users, if the request writes them. Returns false if memory is
 * short. */
static bool rewrite_take_users(struct rewrite *rewrite)
{
    struct config *config = rewrite->config;
    if (rewrite->request->kind == ADMIN_USERS_SAVE) {
        rewrite->users_text = users_print(users_get());
        return rewrite->users_text != NULL;
    }
    if (config->aclfile[0] != '\0')
        return true;
    free(config->users);
    config->users = users_print_words(users_get(), config->requirepass);
    return config->users != NULL;
}

static void rewrite_start(struct control_server *server, struct admin_request *request)
{
    struct rewrite *rewrite = must_calloc(1, sizeof(*rewrite));
    rewrite->mail.run = rewrite_done;
    rewrite->control = control_mailbox(server->control);
    rewrite->server = server;
    rewrite->config = config_apply_copy();
    rewrite->request = request;
    if (!rewrite_take_users(rewrite)) {
        snprintf(request->error, sizeof(request->error),
                 "ERR Not enough memory to write the users; the file is unchanged");
        rewrite_answer(server, rewrite);
        rewrite_free(rewrite);
        return;
    }
    server->rewriting = rewrite;
    if (pthread_create(&rewrite->thread, NULL, rewrite_main, rewrite) == 0)
        return;
    /* No threads to be had: the control thread waits for the disk itself. */
    server->rewriting = NULL;
    rewrite_work(rewrite);
    rewrite_answer(server, rewrite);
    rewrite_free(rewrite);
}

static struct admin_request *line_take(struct control_server *server)
{
    struct admin_request *request = server->line_head;
    if (request)
        server->line_head = request->next;
    return request;
}

static void rewrite_next(struct control_server *server)
{
    while (!server->rewriting) {
        struct admin_request *request = line_take(server);
        if (!request)
            return;
        rewrite_start(server, request);
    }
}

static enum admin_outcome serve_rewrite(struct control_server *server,
                                        struct admin_request *request)
{
    request->next = NULL;
    if (server->line_head)
        server->line_tail->next = request;
    else
        server->line_head = request;
    server->line_tail = request;
    rewrite_next(server);
    return ADMIN_LATER;
}

/* ---- CONFIG SET ---- */

static bool set_is_allowed(void *arg, const struct config *next, const char **culprit,
                           char reason[CONFIG_ERROR_SIZE])
{
    struct control_server *server = arg;
    return (server->cluster == NULL ||
            (cluster_shell_keeps_members(server->cluster, next, reason) &&
             cluster_shell_allows_config(server->cluster, next, reason))) &&
           control_ports_try(server->control, next, culprit, reason);
}

static enum admin_outcome serve_set(struct control_server *server, struct admin_request *request)
{
    const struct config_guard guard = {set_is_allowed, server};
    bool set = config_apply_set(request->words, request->word_count, request->local, &guard,
                                request->error);
    control_ports_follow(server->control); /* a failure moves them back */
    if (!set)
        return ADMIN_DONE;
    users_follow_config(request);
    if (server->cluster != NULL)
        cluster_shell_config_set(server->cluster, request->words, request->word_count);
    if (server->replication != NULL)
        repl_shell_configure(server->replication);
    if (server->configured != NULL)
        server->configured(server->end.arg);
    settle(server, request);
    return ADMIN_LATER;
}

static void settling_end(struct control_server *server, void (*end)(struct admin_request *request))
{
    for (struct admin_request *request; (request = server->settling) != NULL;) {
        server->settling = request->next;
        end(request);
    }
    if (server->settles)
        qsbr_grace_free(server->settles);
    server->settles = NULL;
}

static void settling_begin(struct control_server *server)
{
    server->settling = server->to_settle;
    server->to_settle = NULL;
    server->to_settle_end = &server->to_settle;
    server->settles = server->settling ? qsbr_grace_begin() : NULL;
}

bool control_server_round(struct control_server *server, uint64_t now_us)
{
    if (server->settles && !qsbr_grace_passed(server->settles))
        return true;
    bool settled = server->settling != NULL;
    settling_end(server, admin_request_answer);
    if (settled && server->settled != NULL)
        server->settled(server->end.arg);
    settling_begin(server);
    server->settling_since_us = now_us;
    return server->settles != NULL;
}

/* ---- all requests ---- */

static enum admin_outcome serve_load_file(struct control_server *server,
                                          struct admin_request *request)
{
    if (server->cluster == NULL || !cluster_sync_is_strict(cluster_shell_state(server->cluster)))
        return server->load_file(server->end.arg, request);
    snprintf(request->error, sizeof(request->error),
             "ERR DEBUG LOADAOF is not allowed with sync-replication yes");
    return ADMIN_DONE;
}

static enum admin_outcome serve(struct admin_server *admin, struct admin_request *request)
{
    struct control_server *server = (struct control_server *)admin;
    if (server->ending)
        return ADMIN_NEVER;
    switch (request->kind) {
    case ADMIN_CONFIG_SET:
        return serve_set(server, request);
    case ADMIN_CONFIG_REWRITE:
    case ADMIN_USERS_LOAD:
    case ADMIN_USERS_SAVE:
        return serve_rewrite(server, request);
    case ADMIN_SECRET_STORE:
        if (!secret_store_check(request, config_get(), cluster_shell_knows_others(server->cluster)))
            return ADMIN_DONE;
        return serve_rewrite(server, request);
    case ADMIN_CONFIG_RESETSTAT:
        metrics_reset();
        if (server->replication != NULL)
            repl_shell_reset_statistics(server->replication);
        return ADMIN_DONE;
    case ADMIN_SHUTDOWN:
        return control_end_serve(server, request);
    case ADMIN_MEMORY_PURGE:
        allocator_purge();
        return ADMIN_DONE;
    case ADMIN_MALLOC_STATS:
        request->text = allocator_report(&request->text_len);
        return ADMIN_DONE;
    case ADMIN_CLUSTER:
        return cluster_shell_serve(server->cluster, request);
    case ADMIN_REPLICAOF:
        return repl_shell_serve(server->replication, request);
    case ADMIN_REPLICA_SPOILT:
        if (server->cluster != NULL)
            cluster_shell_spoilt(server->cluster);
        repl_shell_spoilt(server->replication);
        return ADMIN_DONE;
    case ADMIN_LOAD_FILE:
        return serve_load_file(server, request);
    case ADMIN_FAILOVER:
        return repl_shell_failover(server->replication, request);
    case ADMIN_PEER_PING:
        return peer_ping_serve(server, request);
    case ADMIN_CAPTURE_START:
    case ADMIN_CAPTURE_STOP:
    case ADMIN_CAPTURE_STATUS:
        return capture_serve(&server->capture, request);
    case ADMIN_USER_SET:
    case ADMIN_USERS_DELETE:
        return users_serve(request);
    }
    check_failed(__FILE__, __LINE__, "unknown kind of admin request");
}

void control_server_init(struct control_server *server, struct control *control,
                         const char *config_path)
{
    server->admin.serve = serve;
    server->to_settle_end = &server->to_settle;
    server->control = control;
    server->config_path = must_strdup(config_path ? config_path : "");
}

void control_server_fini(struct control_server *server)
{
    if (server->rewriting) {
        pthread_join(server->rewriting->thread, NULL);
        admin_request_free(server->rewriting->request);
        rewrite_free(server->rewriting);
    }
    for (struct admin_request *request; (request = line_take(server)) != NULL;)
        admin_request_free(request);
    settling_end(server, admin_request_free);
    settling_begin(server);
    settling_end(server, admin_request_free);
    capture_desk_fini(&server->capture);
    free(server->config_path);
}
