/* The command line of "slotwire cluster". Strings point into argv or the environment. */
#pragma once
#include "node_list.h"

#define TOOL_NODE_OPTIONS_MAX 256
#define TOOL_PASSWORD_SIZE 4096

enum tool_metric { BY_SLOTS, BY_KEYS, BY_MEMORY, BY_LOAD, TOOL_METRICS };
extern const char *const tool_metric_names[TOOL_METRICS];

/* --weight, --drain (weight 0) or --from. */
struct node_option {
    const char *name;
    double weight;
};

struct tool_options {
    bool help, reshard;
    char host[NODE_HOST_SIZE];
    unsigned port;
    bool dry_run, yes;
    unsigned batch_slots, timeout_s;
    struct node_option nodes[TOOL_NODE_OPTIONS_MAX];
    unsigned node_count;

    /* rebalance */
    enum tool_metric metric;
    bool fill_empty;
    unsigned threshold_percent, sample_s;

    /* reshard */
    const char *to;
    unsigned total; /* 0 without --total */
    bool has_slots, slots[SLOTS];

    /* connections */
    const char *user, *password, *password_file;
    bool ask_password, tls, any_name;
    const char *cacert, *cert, *key, *sni;
    char password_read[TOOL_PASSWORD_SIZE];
};

extern const char tool_usage[];

/* argv[0] is "cluster". Also reads the password. Returns false after printing an error. */
bool tool_options_parse(struct tool_options *o, int argc, char **argv);
