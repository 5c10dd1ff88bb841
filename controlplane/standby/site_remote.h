/* What one node of another site reports: its replies to CLUSTER SITEINFO, CLUSTER NODES and
 * optionally INFO. It may be slotwire, Redis or Valkey. Pure. */
#pragma once
#include "node_list.h"
#include "site_record.h"

#define SITE_ERROR_SIZE 384
#define SITE_REPLIES_MAX (8u << 20) /* bytes */

struct site_remote {
    struct site_address address; /* set by the caller */
    bool successor; /* set by the caller: it has the replication history that this site follows */
    enum site_kind kind;
    struct node_list list; /* empty for SITE_REDIS */
    /* Only for SITE_SLOTWIRE; as in struct site_summary. */
    struct site_record record;
    bool stored, settled;
    bool current;       /* a switchover to it can start */
    uint64_t inherited; /* its data descends from the final marks of this generation; 0: none */
    /* An error reply: why its site cannot take over. May be empty. */
    char obstacle[SITE_ERROR_SIZE];
    /* With SITE_WITH_HISTORY (standby_history.h). */
    struct slice breaks; /* points into the replies; data is NULL for Redis and Valkey */
    struct slice moves;  /* the same; one further break, or empty */
    char breaks_replid[NODE_ID_SIZE]; /* the history that they lead to; empty: it has no data yet */
    /* From INFO. */
    bool loading; /* or it is a replica whose link is down */
    uint64_t keys, libraries, backlog_bytes;
    char replid[NODE_ID_SIZE], replid2[NODE_ID_SIZE];
    uint64_t replid2_end;
};

enum site_requests {
    SITE_WITH_AUTH = 1,
    SITE_WITH_INFO = 2,
    SITE_WITH_ENROL = 4,
    SITE_WITH_HISTORY = 8,
    SITE_WITH_CHECK = 16,
    SITE_WITH_WATCH = 32 /* then CLUSTER SITE WATCH for this node, whose reply is ignored */
};
enum site_parsed { SITE_PARSED, SITE_INCOMPLETE, SITE_REFUSED };

/* Parses all replies to these requests (enum site_requests), and replaces r->list, which the caller
 * frees. After SITE_REFUSED, error has the reason. */
enum site_parsed site_remote_parse(struct site_remote *r, struct slice replies, unsigned requests,
                                   char error[SITE_ERROR_SIZE]);
/* Returns the address of a node of r->list. */
struct site_address site_remote_address(const struct site_remote *r, unsigned node);
/* Adds the node's own address and those of some other working nodes. */
void site_remote_peers(const struct site_remote *r, char peers[SITE_PEERS_SIZE]);
/* Returns true if the node seems to be cut off from its cluster, so that its list may be stale. */
bool site_remote_is_isolated(const struct site_remote *r);
