/* The active site's end of a feed.
 *
 * Each of the feed's slots is live, is being copied (export.slot), or is neither. The fiber writes
 * to `staged`. That output moves to `held`, and to the connection once the log is committed up to
 * the last change that it may reveal. */
#pragma once
#include "feed_link.h"

/* Adds to the lag. Each mark wakes the lcore and costs a round trip to the replicas. */
#define SENDER_MARK_US 40000

struct sender {
    struct feed_link link;
    struct session *caller; /* until its connection has been taken over; NULL: it has ended */
    bool compresses;

    struct hash_slot_set wanted; /* by the standby */
    struct hash_slot_set owned;  /* those of them that are at rest on this node */
    struct hash_slot_set away;   /* those that are not */
    uint64_t opened_offset;      /* the log's end when the standby named them */
    struct hash_slot_set live;
    struct hash_slot_set needed; /* their digests have been requested */
    uint64_t view_version;
    bool spoilt;               /* the copy of export.slot is invalid */
    struct digest_set digests; /* of that slot's keys on the standby, without those that matched */
    uint64_t functions_digest, functions_generation;

    /* ---- sender_changes.c ---- */
    bool in_transaction;
    bool warned;     /* of a command on several slots */
    bool advances;   /* the command that is being read counts for `offset` */
    uint64_t offset; /* of the next mark */
    uint64_t marked_offset, marked_bytes, marked_us;
    int64_t time_ms, probe_ms; /* the log ended at probe_offset at probe_ms */
    uint64_t probe_offset;
    bool is_dated; /* the marks have no writes from long after time_ms */
    uint64_t final_generation, seal;

    /* ---- sender.c ---- */
    struct outbuf staged, held;
    uint64_t moved_bytes; /* that have left `staged` */
    uint64_t held_offset, held_us;
    bool ack_requested;
    uint64_t unacked_offset; /* no replica has acknowledged it in time; 0: none */
    uint64_t copy_rate;      /* bytes per second; 0: unlimited */
    uint64_t change_bytes, charged_bytes;
    uint64_t credit_bytes; /* by which large values have raised the memory limit */
    double copy_due_us;
};

static inline struct sender *sender_of(const struct export *x)
{
    return container_from(x, struct sender, link.export);
}

static inline uint64_t sender_bytes(const struct sender *s)
{
    return s->moved_bytes + s->staged.len;
}

/* ---- sender.c ---- */
/* Returns true if so much output waits that the log should not be read. */
bool sender_is_stalled(const struct sender *s);

/* ---- sender_changes.c ---- */
/* For struct export_kind. */
void sender_change(struct export *x, const struct resp_command *r, const uint8_t *bytes);
size_t sender_changes_fast(struct export *x, struct slice log);
void sender_between_changes(struct export *x, bool pauses);
/* [fiber] Reads the log up to its end, and further until no transaction is open. */
void sender_catch_up(struct sender *s);
/* Returns false if another node may have taken over the slots unnoticed. */
bool sender_has_majority(const struct sender *s);
/* Ends the unit. No transaction may be open. */
void sender_mark(struct sender *s);
/* Updates `owned`, and gives up the slots that have left. */
void sender_view_follow(struct sender *s);

/* ---- sender_slots.c ---- */
/* The fiber's function. */
void sender_main(void *export);
bool sender_key_send(struct export *x, const struct entry *e, unsigned database);
bool sender_key_matches(struct export *x, const struct entry *e, unsigned database);
