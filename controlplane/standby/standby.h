/* A node's part in cross-site replication on the control thread: it applies the site's role to the
 * lcores, polls the other site, keeps the feeds of a standby primary running, and serves CLUSTER
 * SITE. The decisions are in site_rules.h, site_plan.h and site_proof.h.
 *
 * Owner: the control thread. Bounds: one command at a time, and one feed for each source shard. */
#pragma once
#include "admin_mail.h"
#include "cluster_view.h"
#include "feed_mail.h"
#include "links.h"
#include "retired.h"
#include "site_mail.h"
#include "site_slots.h"
#include "site_state.h"

/* What the data plane does for it. */
struct standby_host {
    void *arg;
    struct site_slots *(*positions)(void *arg);
    uint64_t (*slot_key_count)(void *arg, unsigned slot);
    void (*task_start)(void *arg, struct site_task *task);
    void (*feed_start)(void *arg, struct feed_job *job, enum site_kind kind);
    /* Returns the end of the replication log, and stores how much of it survives a restart. Without
     * an AOF, that is UINT64_MAX. */
    uint64_t (*log_end)(void *arg, uint64_t *written);
    /* Returns why the node could not do its work at an active site, or NULL. */
    const char *(*obstacle)(void *arg, bool primary);
    const struct repl_view *(*replication)(void *arg); /* may return NULL */
    uint64_t (*library_count)(void *arg);
};

/* What the cluster shell lends it. */
struct standby_cluster {
    void *arg;
    void (*step)(void *arg, const struct site_event *event); /* may change *summary */
    /* Returns false while the node loads, has lost its data, or is a replica without a link. */
    bool (*has_data)(void *arg);
    const struct site_summary *summary;
    struct cluster_shared *shared;
    struct retirement *retired;
    struct mailbox *control;
    struct links *links;
};

struct standby;

/* Both are copied. Call it before the data is loaded: it sets site_read_only. */
struct standby *standby_new(const struct standby_host *host, const struct standby_cluster *cluster);
/* Each round of the control thread, outside a step of the cluster. */
void standby_round(struct standby *s, uint64_t now_us);
/* Returns when the next round is needed, or UINT64_MAX. */
uint64_t standby_next_us(const struct standby *s);
/* Takes CLUSTER SITE and CLUSTER SITEINFO, and answers them. Returns false for other requests. */
bool standby_serve(struct standby *s, struct admin_request *request);
/* The node shuts down: stops the feeds, closes the connections and drops a waiting command. */
void standby_stop(struct standby *s);
/* No lcore runs any more. */
void standby_free(struct standby *s);
