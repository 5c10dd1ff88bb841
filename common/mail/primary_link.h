/* The link to our primary once it has answered PSYNC: what the control thread, which opened it, and
 * the lcore that has the connection from then on tell each other. The lcore loads what comes, or
 * goes on from what we have, and applies the stream (replication/replica/follower.h).
 *
 * The control thread makes one for each connection and frees it. It hands the connection over
 * (struct link's take) and posts end once, behind that; released is the lcore's last mail. Before
 * it, at most once each: synced, gone. Mail is first-in first-out per sender, so after released
 * nothing is under way any more. What has been applied by then is in the replication log, whose end
 * says where to go on.
 *
 * Memory ordering: mail_post() and its receiver's acquire cover every field. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "json_rules.h"
#include "mailbox.h"
#include "replication_shared.h"

#define PRIMARY_WHY_SIZE 256
constexpr size_t DISCARDED_NAME_SIZE = 24;

/* The values of repl-diskless-load. */
enum repl_load_mode { REPL_LOAD_DISABLED, REPL_LOAD_ON_EMPTY_DB, REPL_LOAD_SWAPDB };

/* The log message for a failure that does not end the link, because that is ending anyway. */
#define PRIMARY_LATE_FAILURE "Replication failed while the link to the primary was closing: %s"

struct primary_link {
    /* run is set by control for itself before anything is posted, and for end by the lcore when it
     * gets the connection, behind which end comes. */
    struct mail synced;   /* lcore -> control: the payload has taken the place of our data */
    struct mail gone;     /* lcore -> control: it has ended by itself, why */
    struct mail end;      /* control -> lcore */
    struct mail released; /* lcore -> control */
    struct mailbox *control, *lcore;
    bool full; /* a payload comes first, for which the next five fields are */
    /* No operator or failover has ordered it, so it is refused if it lacks writes. */
    bool cautious;
    bool tolerates_loss;         /* instead of cautious, because of empty-primary-restart serve */
    bool is_synchronous;         /* the shard's record has chosen the primary, and replies wait */
    struct copy_history history; /* of the node's data, so the payload's after synced */
    char discarded_file[DISCARDED_NAME_SIZE]; /* keeps the writes that it lacks; empty: none */
    /* The replica has announced slotwire-stream. The payload is loaded while it arrives, and may
     * end at a later offset than the announced one: the lcore updates offset before synced. */
    bool direct;
    /* The payload comes on a second connection, which control hands over first
     * (replication/replica/dual_channel.h). */
    bool dual;
    enum json_module module;    /* with full: its rules apply from the payload on */
    uint32_t json_version;      /* of JSON_MODULE_REDIS */
    void *dual_state;           /* the lcore's, between the two */
    bool file;                  /* the stream is an append-only file of this node */
    bool foreign_file;          /* with file: another server has begun that AOF */
    struct copy_cursor *cursor; /* with file: the lcore passes the annotations to it */
    bool payload; /* it is the commands of a resync by slot: only changes to keys, all of which
                     succeed */
    char replid[REPL_ID_SIZE + 1]; /* of the stream */
    uint64_t offset;               /* bytes that led to the first of the stream */
    bool emptied;  /* with gone and released: our data went before that of the payload was there */
    bool finished; /* with gone: its sender had no more, and what was whole is applied */
    uint64_t applied;  /* with released: bytes that led there, from offset on */
    uint16_t database; /* with released: that the stream has selected there */
    bool stuck;        /* with gone: it would end so again, an operator must look */
    bool lost;   /* with gone: another link needs all data, of which the primary makes a payload */
    bool spoilt; /* with lost: some commands after the offset have been applied */
    /* With released: the same, for a command that failed after the link had begun to end. */
    bool spoilt_late;
    char why[PRIMARY_WHY_SIZE]; /* with gone */
    void *control_state;
    bool end_asked; /* control's */
};

/* The node has changed its role in a write barrier, as the control thread has ordered. */
struct role_news {
    struct mail mail; /* first; freed by its receiver */
    bool follows;     /* a replica: nothing is written but by its primary */
    bool logged;      /* changes stood in the replication log until then */
};
