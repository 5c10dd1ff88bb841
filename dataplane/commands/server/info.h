/* INFO's sections: each writes its lines into a text. Counters are summed over the lcores, whose
 * own values change meanwhile: a section is not one instant. */
#pragma once
#include "allocator.h"
#include "command.h"
#include "introspect.h"
#include "text_reply.h"

/* Appends all sections at once, for metrics-port. Runs on the control thread, so a section may use
 * only these members of its worker: node, config, now_us, now_ms, ks->shared and exec->latency.
 * metrics-hide-users omits the section userstats. */
void info_write_everything(struct node *node, uint64_t now_us, struct text *t);

void info_server(const struct worker *w, struct text *t);
void info_clients(const struct worker *w, struct text *t);
void info_memory(const struct worker *w, struct text *t);
void info_persistence(const struct worker *w, struct text *t);
void info_stats(const struct worker *w, struct text *t);
void info_replication(const struct worker *w, struct text *t);
/* Its own changes, or those of its primary: what repl_backlog_… tell of. */
bool repl_log_has_history(struct node *node);
void info_cpu(const struct worker *w, struct text *t);
void info_modules(const struct worker *w, struct text *t);
void info_cluster(const struct worker *w, struct text *t);
void info_keyspace(const struct worker *w, struct text *t);

/* Those with a line per command, error or lcore go in pieces of some 20 us. at is all zero for the
 * first; true: that was the last. */
struct info_place {
    struct command_walk walk;
    unsigned lcore;
    bool last;
    bool has_stats; /* the same reply has the section stats: no field stands in it twice */
    struct error_totals *errors; /* freed with info_place_free() */
    unsigned line;
};
void info_place_free(struct info_place *at);
bool info_commandstats(const struct worker *w, struct text *t, struct info_place *at);
bool info_errorstats(const struct worker *w, struct text *t, struct info_place *at);
bool info_latencystats(const struct worker *w, struct text *t, struct info_place *at);
/* A line for each ACL user that has limits. */
bool info_userstats(const struct worker *w, struct text *t, struct info_place *at);
/* Of our own: cycles per stage and what each lcore did. */
bool info_slotwire(const struct worker *w, struct text *t, struct info_place *at);

/* What INFO memory and MEMORY STATS say alike. */
struct memory_view {
    struct allocator_stats heap; /* used: what the allocator has given out */
    uint64_t data;               /* keys, values and indexes: what maxmemory limits */
    uint64_t retired;            /* waits for readers; no longer counted by maxmemory */
    uint64_t overhead;           /* what is used besides the data and retired memory */
    uint64_t clients;            /* a part of it, but for values that replies refer to */
    uint64_t backlog;            /* of the replication log */
    uint64_t replicas;      /* what the log holds beyond the backlog, while there are replicas */
    uint64_t cluster_links; /* queued on the cluster bus */
};
void memory_view_read(const struct worker *w, struct memory_view *out);
