/* The cluster shell's part in synchronous replication: it keeps the incarnation (incarnation.h),
 * guards full resyncs and CONFIG SET, and publishes the lease and the INFO fields.
 *
 * The mode belongs to the shard's record, not to a node's configuration. While the record says yes,
 * the shell sets sync-replication in the published configuration, so that CONFIG GET shows it and
 * the rules for conflicting directives apply.
 *
 * Owner: the control thread. */
#pragma once
#include "cluster.h"
#include "incarnation.h"

struct cluster_shell;

struct sync_shell {
    struct incarnation incarnation;
    bool started;              /* the data of the previous run has been loaded */
    bool is_spoilt;            /* a replica: it needs a full resync before it gets an incarnation */
    bool may_differ;           /* the same with sync-replication yes, because it was writable */
    bool resync_requested;     /* because of that */
    uint64_t held_until_us;    /* it does not ask for a resync again before then */
    bool resync_denied;        /* a replica: it waits to be removed from the set */
    uint64_t leaves_until_us;  /* the same, before a shutdown; 0: it does not */
    bool shuts_down;           /* it joins no set, even if it becomes a replica meanwhile */
    bool inherited;            /* sync-replication yes was set by the shell, not by the operator */
    enum sync_mode configured; /* meanwhile: the directive's own value */
    bool switch_off;
    bool was_strict;       /* the record, at the last review */
    bool file_is_placed;   /* as in struct cluster_replication */
    bool appointed;        /* as in struct cluster_replication */
    uint64_t review_us;    /* of the next review */
    uint64_t view_version; /* at the last review */
    char dir[PATH_MAX];    /* at startup */
};

/* Call after the state has been built, before the data files are opened. */
void sync_shell_init(struct cluster_shell *s);
void sync_shell_connect(struct cluster_shell *s);
/* Called when loading begins, and when it has ended. replid: of the RDB file; "": none. */
void sync_shell_loading(struct cluster_shell *s);
void sync_shell_loaded(struct cluster_shell *s, const char *replid, int64_t offset);
/* Called before the state machine deletes all data. */
void sync_shell_flush(struct cluster_shell *s);
/* Called in each round, outside a step. */
void sync_shell_round(struct cluster_shell *s, uint64_t now_us);
/* Publishes the lease. Called after each step, before its actions are carried out. */
void sync_shell_stepped(struct cluster_shell *s);
/* Fill in the fields that only this module knows. */
void sync_shell_settings(const struct cluster_shell *s, struct cluster_config *settings);
void sync_shell_standing(const struct cluster_shell *s, struct cluster_replication *standing);
/* For struct cluster_env. */
uint64_t sync_shell_log_end(void *shell);
bool sync_shell_acknowledged(void *shell, uint64_t incarnation, uint64_t *offset);
/* Writes the proof of an orderly shutdown, and frees the INFO fields. */
void sync_shell_free(struct cluster_shell *s);
