/* The state that the files behind standby.h share. Owner: the control thread. */
#pragma once
#include "site_addresses.h"
#include "site_query.h"
#include "site_rules.h"
#include "standby.h"
#include "standby_copies.h"
#include "standby_guard.h"
#include "standby_history.h"

struct standby_feed;
struct standby_command;

/* The positions of this shard's slots, summed up. */
struct standby_progress {
    unsigned slots, following, missing;
    unsigned final;   /* they have the final mark of the switchover to this site */
    uint64_t data_ms; /* the oldest complete copy; 0: there is none */
};

struct standby_counts {
    uint64_t bytes, wire_bytes, output_bytes, reconciled_slots, copied_commands;
};

struct standby {
    struct standby_host host;
    struct standby_cluster cluster;
    const struct site_summary *site;
    uint64_t now_us, due_us;
    bool stopped;

    /* standby.c */
    struct site_record record; /* the one that the fields below refer to */
    uint64_t view_version;
    bool primary, loading;
    uint64_t slots[SLOTS / 64]; /* of this node's shard */
    struct standby_progress progress;
    uint64_t final_offset; /* the log's end when all final marks were seen; 0: they are not there */
    struct site_task task;
    bool task_runs, fenced;
    enum { SAVING_WAITS, SAVING_RUNS, SAVING_DONE } saving; /* during SITE_SAVING */

    /* standby_poll.c */
    struct site_query poll;
    unsigned peer; /* index into the record's peers */
    uint64_t polled_us, peer_since_us;
    bool poll_failed;
    struct site_addresses addresses;
    char third_peers[SITE_PEERS_SIZE]; /* those of the source's other standbys */
    bool unwatched;                    /* the source polls no node of this site */
    char rival[NODE_ID_SIZE]; /* a site that this one has replaced was active at its last answer */
    bool invites;             /* the last answer was from that site, which does not poll this one */
    struct site_remote source; /* the last answer that feeds can be planned from */
    bool has_source;
    uint64_t source_since_us; /* the last change of its slots' owners */

    /* standby_feeds.c */
    struct standby_feed *feeds;
    bool replan;
    struct standby_counts ended; /* of the feeds that have ended */
    uint64_t small_backlog_us;   /* until when that warning lasts */

    struct standby_history history;
    struct standby_copies copies;

    /* standby_status.c */
    char error[SITE_ERROR_SIZE];
    uint64_t error_logged_us;

    struct standby_command *command;
};

static inline bool slots_have(const uint64_t *slots, unsigned slot)
{
    return slots[slot / 64] >> (slot % 64) & 1;
}

/* Returns SLOTS if the set is empty. */
unsigned standby_slots_first(const uint64_t *slots);
/* Returns how many of the slots are in the range. */
unsigned standby_slots_within(const uint64_t *slots, unsigned first, unsigned last);
void standby_propose(struct standby *s, const struct site_record *record);
/* Returns true if a switchover is waiting for this site. */
bool standby_hurries(const struct standby *s);
/* Returns the age of the oldest copy in this shard, or -1 if a slot has none. */
int64_t standby_lag_ms(const struct standby *s);

void standby_poll_round(struct standby *s);
void standby_poll_reset(struct standby *s);

/* Starts and stops feeds. Without `wanted`, it stops them all; s->feeds is NULL once they have
 * ended. A halted site only checks their slots. */
void standby_feeds_round(struct standby *s, bool wanted);
/* Returns the number of running feeds, and adds the counts of all feeds so far. */
unsigned standby_feeds_count(const struct standby *s, struct standby_counts *counts);
/* Returns true if every slot of this primary has a running feed. */
bool standby_feeds_are_up(const struct standby *s);
/* Returns true if this primary cannot hold the function libraries of all its source shards. */
bool standby_feeds_conflict(const struct standby *s);
/* Returns true if this primary has checked all its slots since the site has halted. */
bool standby_feeds_are_checked(const struct standby *s);
void standby_feeds_free(struct standby *s);

void standby_command_round(struct standby *s);
void standby_command_drop(struct standby *s);

/* Shows a problem with a node of the other site in INFO, and logs it at a limited rate. */
void standby_complain(struct standby *s, const struct site_address *about, const char *problem);
/* Returns why this node could not do its work at an active site, or NULL. */
const char *standby_node_obstacle(const struct standby *s);
/* Returns true, and describes it, if a node of this site reports one of these flags: SITE_UNSAVED,
 * and optionally SITE_UNFIT. */
bool standby_site_obstacle(const struct standby *s, unsigned flags, char text[SITE_ERROR_SIZE]);
void standby_status_publish(struct standby *s);
/* The replies to CLUSTER SITE STATUS and CLUSTER SITEINFO. */
void standby_status_print(const struct standby *s, struct text *out);
void standby_siteinfo_print(const struct standby *s, struct text *out);
