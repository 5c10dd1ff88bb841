/* The shell around replication's step functions (controlplane/replication/): it brings them time,
 * mail and requests, carries their actions out, and publishes what lcores see
 * (common/replication/replication_shared.h).
 *
 * Owner: the control thread. One file per concern: this one's .c has ids, views and life,
 * replication_primary.c our replicas, replication_replica.c our primary, replication_failover.c
 * what changes who is who. Bounds: those of primary.h. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "admin_mail.h"
#include "byte_chain.h"
#include "json_rules.h"
#include "mailbox.h"
#include "primary.h"
#include "primary_link.h"
#include "replica_mail.h"
#include "slice.h"
#include "barrier_mail.h"
#include "stream.h"

struct links;
struct repl_shell;

/* What the rest of the node does for replication. Cheap; on the control thread. */
struct repl_host {
    void *arg;
    struct repl_shared *shared;
    /* False in a cluster, because an AOF lacks the state of some kinds of slot migration. */
    bool can_resume_after_crash;
    struct primary_log (*log)(void *arg);
    /* A reader behind so many bytes; false: they are not kept any more. */
    bool (*log_open)(void *arg, struct chain_reader *r, uint64_t offset);
    /* Bytes for replicas that are no effect of a command. */
    void (*log_append)(void *arg, struct slice raw);
    /* Soon, in a write barrier: changes are not recorded any more. */
    void (*log_off)(void *arg);
    /* Soon, in a write barrier: a primary's changes are recorded. */
    void (*log_on)(void *arg);
    /* Takes a snapshot soon, with this id in its head; file: by way of a file; for_valkey: in
     * Valkey's format. What becomes of it comes as mail (struct snapshot_news) for
     * control_snapshot_news(). */
    void (*snapshot)(void *arg, const char *replid, bool file, bool for_valkey);
    /* The same for a resync by slot. */
    void (*resync_by_slot)(void *arg, const char *replid);
    /* Soon, in a write barrier: the node begins or ends to be a replica; logs: its own changes are
     * recorded from then on. News come for control_role_news(). */
    void (*follow)(void *arg, bool follows, bool logs);
    /* Writes stand still from soon on, as common/mail/barrier_mail.h says. */
    void (*hold_writes)(void *arg, struct barrier_mail *barrier);
    /* Keys that there are; successful saves to dbfilename since the start. */
    uint64_t (*key_count)(void *arg);
    uint64_t (*saves)(void *arg);
    enum json_rules (*json_rules)(void *arg, uint32_t *version);
    /* Returns true while clients get -LOADING. */
    bool (*is_loading)(void *arg);
    /* This primary has lost its data: clients and replicas are refused (load_progress.h). */
    void (*refuse)(void *arg, bool refuses);
    /* replication/replica/follower.h: struct link's take. */
    void (*take)(void *link, void *worker, struct stream *stream, struct slice unused);
    /* Instead of take in a dual-channel sync, in this order. */
    void (*take_rdb_channel)(void *link, void *worker, struct stream *stream, struct slice unused);
    void (*take_main_channel)(void *link, void *worker, struct stream *stream, struct slice unused);
};

struct repl_shell *repl_shell_new(const struct repl_host *host);
/* For the way to our primary; borrowed. Without it the node is nobody's replica. */
void repl_shell_connect(struct repl_shell *s, struct links *links, struct mailbox *control);
/* Each round of the control thread, after its mail. */
void repl_shell_round(struct repl_shell *s, uint64_t now_us);
/* The configuration has changed: what goes by it once a second does so in the next round. */
void repl_shell_configure(struct repl_shell *s);
/* When the next round is wanted. */
uint64_t repl_shell_next_us(const struct repl_shell *s);
/* The node ends: replicas are let go with their lcores. */
void repl_shell_stop(struct repl_shell *s);
/* The lcores have left their loops, but their mail is still read. Ends a failover's write pause,
 * which must last for as long as a client can write. */
void repl_shell_joined(struct repl_shell *s);
/* The lcores' last commands have finished. Reports one that has failed halfway, because the link to
 * the primary is not released at a shutdown. */
void repl_shell_halted(struct repl_shell *s);
/* No lcore runs any more. */
void repl_shell_free(struct repl_shell *s);

/* replication_primary.c: mail of a replica's lcore, and of a snapshot. */
void repl_shell_seat(struct repl_shell *s, struct replica_seat *seat, struct seat_mail *mail);
void repl_shell_snapshot(struct repl_shell *s, struct snapshot_news *news);

/* CONFIG RESETSTAT: sync_full and its kind count from here. */
void repl_shell_reset_statistics(struct repl_shell *s);

/* replication_failover.c: ADMIN_FAILOVER */
enum admin_outcome repl_shell_failover(struct repl_shell *s, struct admin_request *request);
/* The node is to save its data, and to end: writes must not stand still for a FAILOVER that waits
 * for its replica, since others may wait for them, and the save for those. */
void repl_shell_last_save(struct repl_shell *s);

/* replication_primary.c: the node is to end, and its replicas are to have everything. Of a primary:
 * whether there are any; once writes stand still, the question, behind which the log ends (and
 * until when it is waited for, for INFO); how many online ones have it, and how many have not. */
bool repl_shell_leads(const struct repl_shell *s);
void repl_shell_last_ask(struct repl_shell *s, uint64_t until_us);
void repl_shell_last_over(struct repl_shell *s); /* it stays */
unsigned repl_shell_complete(const struct repl_shell *s);
unsigned repl_shell_behind(const struct repl_shell *s);

/* replication_replica.c: ADMIN_REPLICAOF, and what its lcores tell. */
enum admin_outcome repl_shell_serve(struct repl_shell *s, struct admin_request *request);
void repl_shell_role(struct repl_shell *s, struct role_news *news);
/* The data set was replaced by one that is no state of the history that the log goes on with: as a
 * replica this node synchronises anew. */
void repl_shell_spoilt(struct repl_shell *s);
/* As a primary: the data, and the log, are about to begin anew. */
void repl_shell_anew(struct repl_shell *s);
/* The data set is being loaded from a file: until repl_shell_loaded() no primary is asked. */
void repl_shell_loading(struct repl_shell *s);
/* Instead of that, before the lcores run: there is no file. replication_yield.c */
void repl_shell_no_file(struct repl_shell *s);
/* After repl_shell_loaded(): the data is that of an RDB file. If it has no keys, it counts as no
 * file. */
void repl_shell_snapshot_loaded(struct repl_shell *s);
/* Returns true while this primary refuses clients because its replicas may have its data. */
bool repl_shell_yields(const struct repl_shell *s);
/* Before loading: the operator has chosen this data over all other copies. */
void repl_shell_restores(struct repl_shell *s);
/* The data, and the log, are at this position for PSYNC; "" or offset -1: at none that is known.
 * history: as the files state it. */
void repl_shell_loaded(struct repl_shell *s, const char *replid, int64_t offset,
                       const struct copy_history *history);
