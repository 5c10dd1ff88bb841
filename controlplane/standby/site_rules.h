/* Every change of a site's record: by a command, by what another site reports, and by the reports
 * of the site's own nodes (docs/internals/adr/0047-switchover-between-sites.md). Pure.
 *
 * Any node may apply a rule. Those without a command give the same role on every node. */
#pragma once
#include "site_remote.h"
#include "site_state.h"

enum site_verb { SITE_FOLLOW, SITE_DEMOTE, SITE_WATCH, SITE_ABORT, SITE_FORCE, SITE_DETACH };

struct site_order {
    enum site_verb verb;
    bool consents;               /* REPLACE or ACCEPT-LOSS */
    char peers[SITE_PEERS_SIZE]; /* the command's addresses */
    uint64_t wall_ms;
    bool checks;         /* a dry run */
    uint64_t generation; /* for DEMOTE: the standby must not be beyond it; 0: any */
};

/* Decides a command, given a fresh summary. remote is the node at one of the order's addresses, or
 * NULL if it has none. Returns an error reply, or NULL and the record, which may be unchanged. */
const char *site_rule_command(const struct site_summary *own, const struct site_order *order,
                              const struct site_remote *remote, struct site_record *next);
/* These two return true if the record must change to *next. */
bool site_rule_observe(const struct site_summary *own, const struct site_remote *remote,
                       struct site_record *next);
bool site_rule_advance(const struct site_summary *own, struct site_record *next);

/* Returns true if remote belongs to a site with the same dataset. */
bool site_in_group(const struct site_record *own, const struct site_remote *remote);
/* Returns true for a detached copy that has no standby of its own. */
bool site_is_detached(const struct site_record *own);
/* Returns the record that the lcores must obey. */
const struct site_record *site_record_in_force(const struct site_summary *own);
/* Returns true if remote belongs to the record's source or successor. */
bool site_is_other(const struct site_record *own, const struct site_remote *remote);
/* Returns why a standby must not take data from remote, or NULL if it may. */
const char *site_source_obstacle(const struct site_record *own, const struct site_remote *remote);
/* Returns true if a forced promotion would find a complete copy of every slot. */
bool site_is_promotable(const struct site_summary *own);
/* Returns true if a switchover to this site can start. */
bool site_is_current(const struct site_summary *own);
