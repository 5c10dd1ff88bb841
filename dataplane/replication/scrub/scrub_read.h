/* Answers a scrub's questions from this node's data. The primary and its replicas use the same
 * functions.
 *
 * Owner: the task's lcore. The functions that take a task run on its fiber, under the claim of
 * scrub_slots_claim() or scrub_keys_claim(). If the task is stopped, their results are
 * meaningless. */
#pragma once
#include "scrub_round.h"
#include "scrub_task.h"

/* A scope as this node's slots, which are called its parts. */
struct scrub_view {
    struct scrub_scope scope;
    struct ks_database in;
    uint32_t parts; /* 0 if this node lacks the database */
    bool filters;   /* the parts also store keys outside the scope */
};

/* What a list has besides its names. */
struct scrub_listing {
    uint32_t omitted;
    uint32_t costs[SCRUB_NAMES_MAX];
};

struct scrub_view scrub_view_of(const struct ks *ks, struct scrub_scope scope);
uint16_t scrub_view_slot(const struct scrub_view *v, uint32_t part);

/* These return NULL if out of memory. The first claims count parts, starting with `from`. */
struct claim *scrub_slots_claim(const struct scrub_view *v, uint32_t from, uint32_t count);
struct claim *scrub_keys_claim(const struct scrub_view *v, const struct slice *names,
                               uint32_t count);

struct scrub_sum {
    uint64_t digest, keys;
    uint64_t cost, cost_max;
};
/* Adds the keys of one part. Returns false, before it hashes the key that would exceed cost_max, if
 * the part is too large; the sum is then incomplete. */
bool scrub_read_sum(const struct scrub_hasher *h, const struct scrub_view *v, uint32_t part,
                    struct scrub_sum *sum);
/* Sets report->keys, or SCRUB_TOO_LARGE if the view filters. */
void scrub_read_count(struct scrub_task *t, const struct scrub_view *v,
                      struct scrub_report *report);
/* Lists some names of the part at report->cursor, and advances the cursor. The names are valid
 * until the claim ends, and within the limits of that mark's version. */
void scrub_read_list(struct scrub_task *t, const struct scrub_view *v,
                     const struct scrub_mark *mark, struct scrub_listing *to,
                     struct scrub_report *report);
/* Sets the states of the mark's keys. */
void scrub_read_keys(struct scrub_task *t, const struct scrub_view *v,
                     const struct scrub_mark *mark, struct scrub_report *report);
/* Sets the first state, for the function libraries. Any scrub claim keeps them unchanged. */
void scrub_read_functions(struct scrub_task *t, const struct scrub_mark *mark,
                          struct scrub_report *report);
/* Sets the second state, for the replicated scripts. No claim keeps them unchanged, so call it at
 * the mark's place in the log; it does not yield. Returns false if a flush is not logged yet. */
bool scrub_read_scripts(struct node *node, uint64_t seed, struct scrub_report *report);
