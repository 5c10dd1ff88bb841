#include "worker_tables.h"
#include <stdlib.h>
#include "channels.h"
#include "error_counts.h"
#include "exec_setup.h"
#include "follower.h"
#include "import.h"
#include "job.h"
#include "keys_worker.h"
#include "monitor.h"
#include "persistence_worker.h"
#include "rdb_file_writer.h"
#include "rdb_save.h"
#include "repl_feed.h"
#include "replicas_worker.h"
#include "script_log.h"
#include "script_state.h"
#include "scrub.h"
#include "scrub_task.h"
#include "server_worker.h"
#include "session.h"
#include "subscribe.h"
#include "tracking.h"

static bool shared_tables_new(struct worker *w)
{
    struct node *node = w->node;
    if (node->tables_users++ > 0)
        return true;
    node->channels = channels_new(node->lcore_count);
    node->repl_log = repl_log_new(w->ks->shared);
    node->scripts = script_store_new(node->lcore_count);
    return node->channels && node->repl_log && node->scripts && persistence_node_new(node) &&
           replicas_node_new(node) && scrub_node_new(node) && exec_node_new(node);
}

static void shared_tables_free(struct node *node)
{
    if (--node->tables_users > 0)
        return;
    channels_free(node->channels);
    exec_node_free(node);
    script_store_free(node->scripts);
    scrub_node_free(node);
    replicas_node_free(node);
    persistence_node_free(node);
    repl_log_free(node->repl_log);
}

bool worker_tables_new(struct worker *w)
{
    if (!shared_tables_new(w)) {
        shared_tables_free(w->node);
        return false;
    }
    w->sessions = session_list_new();
    w->pubsub = pubsub_new(w);
    w->tracking = tracking_new(w);
    w->errors = error_counts_new();
    w->monitors = monitors_new();
    w->script_log = worker_part_new(sizeof(*w->script_log));
    return w->errors && w->monitors && w->script_log && repl_feed_init(w) &&
           persistence_worker_new(w) && replicas_worker_new(w) && exec_worker_new(w) &&
           keys_worker_new(w) && server_worker_new(w);
}

static void work_stop(struct worker *w)
{
    scrub_tasks_finish(w);
    script_log_stop(w);
    jobs_finish(w);
    follower_free(w);
    imports_free(w);
    rdb_saves_drop(w);
    rdb_writer_threads_stop(w->node);
}

void worker_tables_free(struct worker *w)
{
    if (!w->sessions)
        return; /* never made */
    if (w->server) /* the last part: without it, the worker has never run */
        work_stop(w);
    session_list_free(w->sessions);
    exec_worker_free(w);
    script_state_free(w->scripts);
    monitors_free(w->monitors);
    keys_worker_free(w);
    server_worker_free(w);
    pubsub_free(w->pubsub);
    tracking_free(w->tracking);
    replicas_worker_free(w);
    persistence_worker_free(w);
    repl_feed_fini(w);
    free(w->script_log);
    free(w->errors);
    shared_tables_free(w->node);
}
