/* The state of the exchange of node records (cluster_records.h). All zero is the initial state. */
#pragma once
#include "node_record.h"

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
    /* The two digests of the last exchange that this node has started with it, and when. */
    uint64_t compared, compared_us;
    uint64_t answered_us[2]; /* when this node last answered each kind of its versions */
};

struct records {
    uint64_t version; /* of this node's record, as its headers show it; 0: no step has run */
    bool outdated;    /* the encoded record is older than that version */
    bool urgent;      /* the new record goes to every node immediately */
    bool complete;    /* every node has answered or been suspected since the start */
    bool review;      /* the FAIL flags must be checked against the records */
    uint64_t digest;  /* 0: it must be computed again */
    uint64_t reviewed_view, review_us; /* of the last review; the earliest time of the next */
    /* This voter has a new suspect, which all nodes are told of, but not before that time. */
    bool reports_due;
    uint64_t reports_us;
    uint64_t compare_us, retry_us; /* the next exchange; the next retry of relayed records */
};
