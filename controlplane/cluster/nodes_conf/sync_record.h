/* The record of a shard's in-sync set (docs/internals/sync-replication.md), and its text in
 * nodes.conf and on the bus:
 *
 *   term      NUMBER/NODE, or - for none
 *   record    SHARD:TERM:VERSION:STATE:MINIMUM:MEMBERS:WITNESSES:FORMER_WITNESSES[:DEPARTED]
 *   state     off; on or closing for sync-replication yes; auto, auto-closing, no or no-closing
 *   position  TERM_NUMBER/OFFSET                      DEPARTED is one, in the last four states
 *   members   NODE/INCARNATION,NODE/INCARNATION,...
 *   register  SHARD:PROMISED_TERM[:RECORD]
 *   holdings  SLOT_RANGES:PROGRESS,PROGRESS,...      one number for each member; - for no slots
 *
 * The holdings are a separate word, which earlier versions ignore. A record that such a node has
 * written or passed on lacks them. Release 0.6.0 must never see the last four states.
 *
 * Pure functions. The text comes from outside the process, so parsing checks all of it. Parsing
 * zeroes what is unused. IDs are NUL-terminated; an ID argument needs only its BUS_NAME_SIZE
 * characters. */
#pragma once
#include "bus_wire.h"
#include "slice.h"
#include "sync_gate.h"

struct text;

#define SYNC_MEMBERS_MAX (SYNC_REPLICAS_MAX + 1)
#define SYNC_WITNESSES_MAX 15
#define SYNC_REGISTERS_MAX 4096 /* that one node stores */
/* Term numbers and versions are below this, so that adding to one cannot wrap. */
#define SYNC_COUNTER_LIMIT (UINT64_C(1) << 63)
/* A bit of a version: another shard's primary has removed slots from this term (sync_transfer.h).
 */
constexpr uint64_t SYNC_VERSION_AMENDED = SYNC_COUNTER_LIMIT / 2;

/* A ballot. The node that proposed it makes it unique. All zero: none, which is the lowest. */
struct sync_term {
    uint64_t number;
    char node[BUS_NAME_SIZE + 1];
};

/* How far a copy of the shard's data has come. Each term begins with all acknowledged writes, so a
 * later term is ahead whatever the offsets are. All zero: unknown. */
struct sync_position {
    uint64_t term, offset;
};

struct sync_member {
    char id[BUS_NAME_SIZE + 1];
    uint64_t incarnation; /* not 0 */
    uint64_t progress;    /* a position that its AOF has reached on the disk; 0: unknown */
};

/* Without duplicates, in any order. */
struct sync_witnesses {
    uint32_t count;
    char ids[SYNC_WITNESSES_MAX][BUS_NAME_SIZE + 1];
};

constexpr uint64_t SYNC_OFFSET_OPEN = INT64_MAX; /* beyond the end of any log */

struct sync_record {
    char shard[BUS_NAME_SIZE + 1];
    struct sync_term term; /* not none; term.node is the primary that wrote the record */
    uint64_t version;
    bool on;
    bool closing; /* on, but the next record is off */
    enum sync_mode mode;
    /* A node that is no member can have answered writes up to here: the primary's position when it
     * last stopped waiting for one, or SYNC_OFFSET_OPEN while a replica joins. */
    struct sync_position departed;
    uint32_t minimum; /* min-sync-replicas, at most SYNC_REPLICAS_MAX */
    uint32_t member_count;
    struct sync_member members[SYNC_MEMBERS_MAX]; /* with the primary; each ID once */
    struct sync_witnesses witnesses;              /* not empty */
    struct sync_witnesses former;                 /* not empty only during a joint consensus */
    bool has_holdings;
    uint8_t slots[BUS_SLOTS_SIZE]; /* that belong to the shard (sync_ownership.h) */
};

/* What a node stores about one shard. */
struct sync_register {
    char shard[BUS_NAME_SIZE + 1];
    struct sync_term promised;
    struct sync_record record; /* term.number 0: none */
    /* This node's incarnation in an earlier record or a wait set; 0 once a LEASE has refuted that.
     * The record may omit it, but be on a minority only, or a later one may not have arrived. */
    bool is_own; /* only in a file: it is followed by sync_register_for_rollback() if lenient */
    uint64_t appointed_term; /* after which the operator has replaced this primary's data, or 0 */
    uint64_t listed_as;
};

/* These return a negative number, 0 or a positive number. Records compare by term, then version. An
 * amended record follows the version that it has amended, and precedes the next one. */
int sync_term_compare(const struct sync_term *a, const struct sync_term *b);
int sync_record_compare(const struct sync_record *a, const struct sync_record *b);
int sync_position_compare(struct sync_position a, struct sync_position b);

/* Returns true if the record is on and amended. record may be NULL. */
bool sync_record_is_amended(const struct sync_record *record);
/* Returns the later record. If both are of one term and one is amended, the result is amended too,
 * and lists only their common slots, so an amendment neither is lost nor hides a later version. */
struct sync_record sync_record_merge(const struct sync_record *a, const struct sync_record *b);
/* Returns the record that is off, and follows all others of this record's term. */
struct sync_record sync_record_voided(const struct sync_record *record);
/* Returns what release 0.6.0 keeps of its own shard's lenient record. After a rollback and another
 * upgrade, the terms therefore continue, and a node that was down cannot revive its record. */
struct sync_register sync_register_for_rollback(const struct sync_register *stored);

/* Returns the member with this node ID, or NULL. */
const struct sync_member *sync_record_member(const struct sync_record *record, const char *id);
/* Returns true if the node is a member with this incarnation. */
bool sync_record_has(const struct sync_record *record, const char *id, uint64_t incarnation);
/* Returns true if the record decides who owns its slots. The operator has ended the promise of a
 * closing one. record may be NULL. */
bool sync_record_binds(const struct sync_record *record);
/* Return true if the record is on, with sync-replication yes or with another mode. record may be
 * NULL. */
bool sync_record_is_strict(const struct sync_record *record);
bool sync_record_is_lenient(const struct sync_record *record);
/* Return true if the record binds and lists this slot, or any slot. */
bool sync_record_lists(const struct sync_record *record, unsigned slot);
bool sync_record_has_slots(const struct sync_record *record);
bool sync_witnesses_has(const struct sync_witnesses *witnesses, const char *id);
bool sync_witnesses_equal(const struct sync_witnesses *a, const struct sync_witnesses *b);

/* Each returns false if the text is invalid. */
bool sync_term_parse(struct slice text, struct sync_term *term);
bool sync_position_parse(struct slice text, struct sync_position *position);
bool sync_record_parse(struct slice text, struct sync_record *record);
bool sync_register_parse(struct slice text, struct sync_register *stored);
/* Fills a list that is all zero. */
bool sync_witnesses_parse(struct slice rest, struct sync_witnesses *witnesses);
/* Adds the holdings to a record that has none. */
bool sync_holdings_parse(struct slice text, struct sync_record *record);

/* Each appends the text, without a separator. */
void sync_term_print(struct text *out, const struct sync_term *term);
void sync_position_print(struct text *out, struct sync_position position);
void sync_record_print(struct text *out, const struct sync_record *record);
void sync_register_print(struct text *out, const struct sync_register *stored);
void sync_holdings_print(struct text *out, const struct sync_record *record);
/* Appends a colon and the list. */
void sync_witnesses_print(struct text *out, const struct sync_witnesses *witnesses);
