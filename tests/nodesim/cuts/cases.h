/* The cases of cutsim: a cluster of six nodes, and a sequence of cuts and events. The text of a
 * case is "LAYOUT STEP ...", as in "pairs/sync bus:A:a+link:B:C crash:A". The cluster comes to rest
 * after each step, except where a '+' joins it to the next one. */
#pragma once
#include "os.h"

#define MEMBERS 6
#define NEWCOMER MEMBERS /* the node "N", which runs only after a join step */
#define PLACES (MEMBERS + 1)
#define SHARDS_MAX 3
#define STEPS_MAX 24

/* MODE_EPOCHS is a cluster without shard records, as with Redis or Valkey members. */
enum mode { MODE_AUTO, MODE_YES, MODE_NO, MODE_EPOCHS };

/* A capital letter is the first primary of a shard, the same small letter is one of its replicas,
 * and X is an arbiter. */
struct layout {
    const char *name;
    const char *const *nodes; /* PLACES names; the primaries are first, so node I leads shard I */
    unsigned shards;
    unsigned voters; /* a bit for each explicit voter; 0: the primaries vote */
    enum mode mode;
};
#define has_records(layout) ((layout)->mode != MODE_EPOCHS)
#define is_synchronous(layout) ((layout)->mode == MODE_AUTO || (layout)->mode == MODE_YES)
#define LAYOUTS 12
extern const struct layout layouts[LAYOUTS];
#define NO_SHARD SHARDS_MAX
/* Returns NO_SHARD for an arbiter and for the newcomer. */
unsigned layout_shard(const struct layout *layout, unsigned node);

// clang-format off
/* The name, the number of nodes that it takes, and the meaning. The cuts are first. */
#define ACTIONS(X) \
    X(link, 2, "cuts all connections between two nodes") \
    X(bus, 2, "cuts their bus connections") \
    X(client, 2, "cuts their connections to the client port, and so replication") \
    X(send, 2, "drops the packets from the first node to the second") \
    X(dial, 2, "cuts the bus connections that the first node opens to the second") \
    X(mend, 2, "ends the cuts between two nodes") \
    X(crash, 1, "cuts the power") \
    X(kill, 1, "SIGKILL") \
    X(sigterm, 1, "SIGTERM, with shutdown-on-sigterm failover") \
    X(stall, 1, "SIGSTOP") \
    X(wipe, 1, "deletes the data of a stopped node that does not lead, except with /sync") \
    X(start, 1, "starts or resumes the node") \
    X(failover, 1, "CLUSTER FAILOVER") \
    X(migrate, 2, "moves a slot from the first node's shard to the second's") \
    X(join, 1, "starts N with the cuts of this node, as a replica in its shard") \
    X(wait, 0, "lets a node timeout pass")
// clang-format on

#define ACTION_ENUM(name, nodes, meaning) DO_##name,
enum action { ACTIONS(ACTION_ENUM) ACTION_COUNT };
#define CUT_KINDS DO_mend
/* Returns ACTION_COUNT for an unknown name. */
enum action action_parse(const char *name);

struct step {
    uint8_t action, node, other;
    bool is_hasty; /* the next step does not wait for the cluster to rest */
};

struct cut_case {
    const struct layout *layout;
    unsigned count;
    struct step steps[STEPS_MAX];
};

/* Cases that have found a fault, or that find a mutant of mutants.py. Those without a mode also
 * run with /epochs. It ends with NULL. */
extern const char *const known_cases[];

/* Returns false if the text is not a case. */
bool case_parse(const char *text, struct cut_case *c);
void case_print(struct text *to, const struct cut_case *c);
void step_print(struct text *to, const struct layout *layout, struct step step);

/* Appends a struct cut_case for each set of up to `cuts_max` cuts, which is at most 2, with each
 * event. Of the cases that a symmetry of the layout maps to each other, it appends one. `kinds` has
 * a bit for each action that may be a cut. */
void cases_enumerate(struct text *to, const struct layout *layout, unsigned cuts_max,
                     unsigned kinds);
/* Draws a longer sequence, in which cuts come and go between the events. */
void case_draw(struct cut_case *c, const struct layout *layout, unsigned kinds, struct rng *rng);
