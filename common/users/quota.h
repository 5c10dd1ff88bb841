/* The limits of one ACL user, and the state that all lcores share to enforce them (ADR 44).
 *
 * A rate is a virtual clock, as in the generic cell rate algorithm (ITU-T I.371): the time until
 * which the user has spent its allowance. An lcore spends from a private credit. When that is
 * overdrawn, it advances the clock by the overdraft plus QUOTA_CREDIT_US, and admits no request
 * until real time has caught up. The lcores together therefore write a clock about once per
 * QUOTA_CREDIT_US, whatever the rate, and are served in the order of those writes.
 *
 * Any thread may call these functions; a credit belongs to one thread. Times are monotonic.
 * Memory ordering: clocks and counters publish no other data, and are relaxed. Dropping a reference
 * is acquire-release, which orders every use before the free. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#define QUOTA_CREDIT_US 1000
#define QUOTA_BURST_US 100000 /* an idle user saves up this much of its rate */
#define QUOTA_LIMIT_MAX (UINT64_C(1) << 40)

/* The first QUOTA_RATES kinds are per second. */
enum quota_kind { QUOTA_REQUESTS, QUOTA_BYTES, QUOTA_CONNECTIONS, QUOTA_KINDS };
#define QUOTA_RATES 2

struct quota_limits {
    uint64_t max[QUOTA_KINDS]; /* 0: unlimited */
};

/* Survives changes of the limits, for as long as the user has any. */
struct quota_usage {
    _Atomic(uint32_t) references;
    _Atomic(uint64_t) used[QUOTA_KINDS]; /* total requests and bytes; current connections */
    _Atomic(uint64_t) hits[QUOTA_KINDS]; /* delayed requests; rejected connections */
};

/* A change of the limits replaces the quota, so a wait that the old rate has caused ends. */
struct quota {
    struct quota_limits limits; /* constant */
    struct quota_usage *usage;  /* constant */
    _Atomic(uint32_t) references;
    _Atomic(uint64_t) spent_until_ns[QUOTA_RATES];
};

/* Returns a reference to the quota of a user that had `before`, which may be NULL, and now has
 * these limits. Returns NULL if nothing is limited. */
struct quota *quota_for(const struct quota_limits *limits, struct quota *before);
/* Returns another reference. */
struct quota *quota_get(struct quota *quota);
/* Drops a reference. Accepts NULL. */
void quota_put(struct quota *quota);

/* Counts a connection. With enforce, returns false and counts a hit if the limit is reached. */
bool quota_connect(struct quota *quota, bool enforce);
void quota_disconnect(struct quota *quota);

/* One lcore's part of one rate. */
struct quota_credit {
    struct quota *quota; /* borrowed */
    enum quota_kind kind;
    uint64_t left;
    uint64_t ready_us;   /* no request may start before this time */
    uint64_t used, hits; /* not yet added to the usage; the owner counts the hits */
};

struct quota_credit quota_credit_open(struct quota *quota, enum quota_kind kind);
/* Spends any amount, and advances ready_us if the credit does not cover it. */
void quota_credit_spend(struct quota_credit *credit, uint64_t amount, uint64_t now_us);
/* Adds the credit's counters to the usage. */
void quota_credit_report(struct quota_credit *credit);
/* Reports, and returns the unspent credit to the quota. */
void quota_credit_close(struct quota_credit *credit);
