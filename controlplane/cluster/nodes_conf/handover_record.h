/* What a shard remembers about the handover of migrating slots (slot_handover.h), and its text in
 * nodes.conf and on the bus:
 *
 *   STATE:NAME:PEER_SHARD:RANGES        for example  fenced:1f0c...:9ab2...:100-199,300-300
 *
 * Pure functions. The text comes from outside the process, so parsing checks all of it. */
#pragma once
#include "bus_wire.h"
#include "slice.h"

struct text;

#define HANDOVER_RECORDS_MAX 256 /* of one node */

enum handover_state {
    HANDOVER_FENCED,    /* source: the target may take the slots, or have taken them */
    HANDOVER_RELEASED,  /* another shard has the slots, and their keys must be deleted here */
    HANDOVER_PREPARED,  /* target: a replica may have a commit, so the keys must be kept */
    HANDOVER_COMMITTED, /* target: the shard has all keys, and its primary must claim the slots */
};

struct handover_record {
    enum handover_state state;
    char name[BUS_NAME_SIZE + 1]; /* of the job */
    char peer_shard[BUS_NAME_SIZE + 1];
    uint8_t slots[BUS_SLOTS_SIZE]; /* not empty */
};

/* Returns false if the text is not a record. */
bool handover_record_parse(struct slice text, struct handover_record *record);
/* Appends the text, without a separator. */
void handover_record_print(struct text *out, const struct handover_record *record);
/* Appends the slots as ranges, such as "100-199,300-300". */
void slot_ranges_print(struct text *out, const uint8_t *slots, char separator);
/* Adds ascending ranges, separated by commas, to slots. Returns false if the text is invalid. */
bool slot_ranges_parse(struct slice text, uint8_t *slots);

/* Removes the first field from *rest and returns it. *rest has no data after the last field. */
struct slice handover_field_take(struct slice *rest, char separator);

/* Copies a node, shard or job ID and terminates it. Returns false if the text is not one. */
bool node_id_parse(struct slice text, char name[BUS_NAME_SIZE + 1]);
