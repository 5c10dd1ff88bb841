/* The state of the exchange of node records (cluster_records.h). All zero is the initial state. */
#pragma once
#include "node_record.h"

#define RECORD_BUCKETS 512 /* of the nodes, for an exchange; a power of two */

enum records_answer { ANSWER_SUMS, ANSWER_VERSIONS, ANSWER_VERSIONS_BACK, ANSWER_QUERY, ANSWERS };

/* Of each node, this one included. */
struct records_peer {
    uint8_t *bytes;           /* the newest record that this node has, encoded; NULL: none */
    struct node_record view;  /* into bytes. Its version outlasts them */
    uint64_t header_version;  /* in its last PING or PONG that was not late */
    bool unable;              /* that message had no version: the node has no record */
    bool relayed_slots;       /* its first slots came from a record */
    bool has_new_epoch;       /* the record raised the config epoch that this node knew */
    bool is_accused;          /* a record has listed it since the last review */
    uint64_t fail_ignored_us; /* when a FAIL message about it was last refuted; 0: none counts */
    uint64_t retry_until_us;  /* a relayed record is applied again until then */
    uint64_t term;            /* its part of this node's digest */
    uint64_t digest;          /* in its last PING */
    /* The difference of the digests at the last exchange that this node has started, and when. */
    uint64_t compared, compared_us;
    uint64_t answered_us[ANSWERS]; /* when this node last sent it each kind of answer */
    uint8_t repeats;               /* of exchanges that have left that difference unchanged */
    bool differs;                  /* an exchange with it waits for the rate limit */
    bool is_newcomer;              /* it has completed a handshake, and is yet to be announced */
};

struct records {
    uint64_t version; /* of this node's record, as its headers show it; 0: no step has run */
    bool outdated;    /* the encoded record is older than that version */
    bool urgent;      /* the new record goes to every node immediately */
    bool complete;    /* every node has answered or been suspected since the start */
    bool review;      /* the FAIL flags must be checked against the records */
    uint64_t sum;     /* of the terms of all nodes */
    uint32_t bucket_sums[RECORD_BUCKETS];
    uint64_t reviewed_view, review_us; /* of the last review; the earliest time of the next */
    /* This voter has a new suspect, and sends its record to all nodes, not before that time. */
    bool reports_due;
    uint64_t reports_us;
    /* The record has changed since it was last sent to all nodes; it is not sent before that time.
     */
    bool unsent;
    uint64_t send_us;
    bool differs, has_newcomers;   /* as for some peer */
    uint64_t query_us;             /* the next query for missing nodes */
    uint64_t compare_us, retry_us; /* the next exchange; the next retry of relayed records */
};
