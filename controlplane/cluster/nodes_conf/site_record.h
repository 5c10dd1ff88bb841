/* The site record: a cluster's role in cross-site replication. Every node stores it in nodes.conf,
 * and a newer record replaces an older one. Pure. */
#pragma once
#include "bus_wire.h"
#include "keyhash.h"
#include "slice.h"
#include "text.h"

#define SITE_PEERS_SIZE 1024
#define SITE_HOST_SIZE 256

/* Within one generation, a later role replaces an earlier one. */
enum site_role {
    SITE_NONE,      /* the cluster has no record */
    SITE_DEMOTED,   /* it waits until its successor has become active or has aborted */
    SITE_PROMOTING, /* every node must confirm that it has the final marks */
    SITE_SAVING,    /* its primaries save their data, which the source may lack */
    SITE_STANDBY,
    SITE_ABORTING, /* an abort has met a promotion, which a failed node may have completed */
    SITE_HALTED,   /* a standby whose source has lost its data */
    SITE_ACTIVE,
    SITE_FENCED, /* another site has been promoted by force */
    SITE_ROLES
};

enum site_kind { SITE_SLOTWIRE, SITE_REDIS_CLUSTER, SITE_REDIS, SITE_KINDS };

extern const char *const site_role_names[SITE_ROLES], *const site_kind_names[SITE_KINDS];

struct site_record {
    /* Records are ordered by these four. */
    uint64_t era;        /* counts the decisions that override the other three */
    uint64_t generation; /* counts the group's switchovers, including aborted ones */
    enum site_role role;
    uint64_t version;

    uint64_t epoch;             /* of the slots' positions (site_slots.h) */
    uint64_t forced_ms;         /* the last forced promotion in the data's history; 0: none */
    uint64_t data_ms;           /* the time of that promotion's data, or of the fence; 0: unknown */
    enum site_kind kind;        /* of the source */
    char id[BUS_NAME_SIZE + 1]; /* of this cluster */
    char group[BUS_NAME_SIZE + 1]; /* common to all sites with this dataset */
    /* The source or the successor; of a Redis cluster, one of its nodes. Equal to group after
     * CLUSTER SITE DETACH, and otherwise to id. */
    char other[BUS_NAME_SIZE + 1];
    char peers[SITE_PEERS_SIZE]; /* "host:port,host:port": nodes of all other sites */
};

static inline bool site_role_writes(enum site_role role)
{
    return role == SITE_NONE || role == SITE_ACTIVE;
}

static inline bool site_role_follows(enum site_role role)
{
    return role == SITE_STANDBY || role == SITE_PROMOTING || role == SITE_ABORTING;
}

/* The text is one word. Returns false if it is invalid. */
bool site_record_decode(struct slice text, struct site_record *record);
void site_record_encode(struct text *out, const struct site_record *record);
/* A total order. The result is positive if a replaces b. */
int site_record_compare(const struct site_record *a, const struct site_record *b);
/* Stores a received record if it is newer, and returns whether it was. */
bool site_record_merge(struct site_record *own, const struct site_record *received);

/* The slots for which a standby has halted. They count only while its record has this epoch. */
struct site_loss {
    uint64_t epoch; /* 0: none */
    uint64_t slots[SLOTS / 64];
};

/* The text is the word "EPOCH/RANGES". Returns false if it is invalid. */
bool site_loss_decode(struct slice text, struct site_loss *loss);
void site_loss_encode(struct text *out, const struct site_loss *loss);
/* Adds the slots of the same epoch, or takes those of a later one. Returns true after a change. */
bool site_loss_merge(struct site_loss *own, const struct site_loss *received);

struct site_address {
    char host[SITE_HOST_SIZE];
    unsigned port;
};

/* Returns false if the host or the port is invalid. */
bool site_address_parse(struct slice host, struct slice port, struct site_address *address);
unsigned site_peers_count(const char *peers);
/* Returns false if there is no such entry. */
bool site_peers_get(const char *peers, unsigned index, struct site_address *address);
bool site_peers_has(const char *peers, const struct site_address *address);
/* Appends the address unless it is there. Returns false if it is invalid or does not fit. */
bool site_peers_add(char peers[SITE_PEERS_SIZE], const struct site_address *address);
