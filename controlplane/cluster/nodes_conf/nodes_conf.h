/* nodes.conf: what a node remembers of its cluster, in Redis's own format, so that a node can be
 * exchanged for a stock one and back: the lines of CLUSTER NODES, then
 * "vars currentEpoch N lastVoteEpoch N". Pure: text in, structure out, and back.
 *
 * Ours adds what stock nodes read over, since they skip variables that they do not know (and say so
 * in their log): lines "vars shard-id:<node> <shard>" before the last, where the rest of the file
 * comes from 7.0 (7.2 writes ",shard-id=" behind the hostname, which 7.0 would take for a part of
 * it), and in the last line "checksum <16 hex digits>", XXH64 over everything before the digits but
 * the nodes' addresses: scripts for pods that move edit those, and a wrong one is put right by the
 * bus. A file with a checksum is refused after any other change; a stock file has none, and only
 * what no stock node writes is refused.
 *
 * The other auxiliary fields of Redis 7.2 and Valkey (nodes_conf_words.h) are written the same way,
 * as "vars <field>:<node> <value>", and read in both forms.
 *
 * While migrating slots change their owner, there are also lines "vars slot-handover <record>".
 * A replica that has missed such a change has a line "vars missed-handover <node>".
 * Synchronous replication adds "vars sync-register <register>" for each shard that has used it,
 * followed by "vars sync-holdings <holdings>" and "vars sync-listed <incarnation>" (sync_record.h).
 * With the modes auto and no, these names begin with "shard-", and "vars shard-appointed <term>"
 * can follow. The node's own shard then also has a closed "sync-register", which only 0.6.0 reads.
 *
 * A node that has voted writes "vars open-vote:<node> <epoch>" for each replica that its vote may
 * have elected, and "vars votes-listed <lastVoteEpoch>" to show that there are no others.
 *
 * An arbiter has a line "vars arbiter <node>". Once the set of voters has been changed, there is a
 * line "vars voters <register>" (voter_record.h). While the set is explicit, that line lacks the
 * word "vars", so that Redis, Valkey and earlier versions refuse the file instead of counting the
 * primaries with slots.
 *
 * The line "vars site <record>" (site_record.h) lacks that word too unless the site is active,
 * because those servers would accept writes. "vars site-breaks <breaks>" (standby_history.h) and
 * "vars site-lost <slots>" (struct site_loss) may follow it.
 *
 * Strict where stock nodes are not: what they would ignore or round may be a damaged file, and a
 * node that starts with less than it had promised breaks its votes. Nothing is repaired.
 *
 * An address without "@busport", as Redis 3 wrote it, has the default bus port. Line ends and
 * byte-order marks (file_line.h) do not affect the checksum.
 *
 * Limits: NODES_CONF_SIZE_MAX bytes, NODES_CONF_NODES_MAX nodes. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "bus_wire.h"
#include "handover_record.h"
#include "site_record.h"
#include "slice.h"
#include "sync_record.h"
#include "text.h"
#include "voter_record.h"

#define NODES_CONF_SIZE_MAX (64u << 20)
#define NODES_CONF_NODES_MAX 4096

/* A slot on its way: "[slot->-id]" leaves to id, "[slot-<-id]" comes from it. */
struct nodes_conf_move {
    uint16_t slot;
    bool importing;
    char id[BUS_NAME_SIZE + 1];
};

/* One line. Texts are NUL-terminated, empty: none. */
struct nodes_conf_node {
    char id[BUS_NAME_SIZE + 1];
    char ip[BUS_IP_SIZE]; /* empty: not known */
    uint16_t port, cport;
    char hostname[BUS_EXT_TEXT_MAX + 1];
    char shard_id[BUS_NAME_SIZE + 1]; /* a replica's may be an old one: its primary's counts */
    struct bus_announced announced;
    uint16_t plain_port, tls_port; /* the other port; `port` is then of the other kind. 0: none */
    uint16_t flags;                /* enum bus_node_flags: those that have a word */
    char primary[BUS_NAME_SIZE + 1];
    uint64_t ping_sent_ms, pong_received_ms; /* wall clock */
    uint64_t config_epoch;    /* as the line says: a replica's is its primary's, not its own */
    uint64_t open_vote_epoch; /* of a vote that may have elected it; 0: none is listed */
    bool connected;
    bool arbiter;
    bool absent;                         /* it has missed a handover of slots: absent_replicas.h */
    const uint8_t *slots;                /* BUS_SLOTS_SIZE; NULL: none */
    const struct nodes_conf_move *moves; /* of ourselves; ascending slots */
    uint32_t move_count;
};

struct nodes_conf {
    struct nodes_conf_node *nodes; /* in the file's order; what they point at is freed with them */
    uint32_t node_count, myself;   /* index */
    uint64_t current_epoch, last_vote_epoch;
    uint64_t votes_listed_epoch; /* the open votes are complete if it equals last_vote_epoch */
    struct handover_record *handovers;
    uint32_t handover_count;
    struct sync_register *registers; /* each shard once */
    uint32_t register_count;
    struct voter_register voters;
    struct site_record site;
    char *site_breaks; /* NULL: none */
    struct site_loss site_loss;
    bool has_checksum;
    bool has_aux; /* shard ids and names were in the lines, as 7.2 writes them */
};

/* ---- reading ---- */

#define NODES_CONF_ERROR_SIZE 256

/* NULL: refused, err says "line 3: slot 16384 is out of range" or the like. */
struct nodes_conf *nodes_conf_parse(struct slice text, char err[NODES_CONF_ERROR_SIZE]);
void nodes_conf_free(struct nodes_conf *conf);

/* ---- writing ---- */

/* One line with its newline, as CLUSTER NODES shows it; aux: as 7.2 writes it to its file. */
void nodes_conf_print_node(struct text *out, const struct nodes_conf_node *node, bool aux);
/* What follows the nodes' lines when they were printed without aux: the shard of one of them (none:
 * nothing is printed). */
void nodes_conf_print_shard(struct text *out, const struct nodes_conf_node *node);
/* The same for its other auxiliary fields. */
void nodes_conf_print_fields(struct text *out, const struct nodes_conf_node *node);
void nodes_conf_print_handover(struct text *out, const struct handover_record *record);
void nodes_conf_print_register(struct text *out, const struct sync_register *stored);
void nodes_conf_print_absent(struct text *out, const char *id);
/* These two print nothing for epoch 0. */
void nodes_conf_print_open_vote(struct text *out, const char *id, uint64_t epoch);
void nodes_conf_print_votes_listed(struct text *out, uint64_t last_vote_epoch);
/* Prints nothing for the initial state. */
void nodes_conf_print_voters(struct text *out, const struct voter_register *stored);
void nodes_conf_print_site(struct text *out, const struct site_record *record, const char *breaks,
                           const struct site_loss *loss);
/* The last line; out holds the whole file before it. */
void nodes_conf_print_vars(struct text *out, uint64_t current_epoch, uint64_t last_vote_epoch,
                           bool checksum);
/* All of it, in the form that it was read in: the text that was parsed, but for blank lines,
 * variables unknown to us, and numbers and ranges that no node writes so. */
void nodes_conf_print(struct text *out, const struct nodes_conf *conf);
