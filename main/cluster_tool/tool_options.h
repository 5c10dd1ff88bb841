/* The command line of "slotwire cluster". Strings point into argv or the environment. */
#pragma once
#include "node_list.h"

#define TOOL_NODE_OPTIONS_MAX 1000
#define TOOL_PASSWORD_SIZE 4096
#define TOOL_TIMEOUT_S 30

enum tool_command {
    COMMAND_REBALANCE,
    COMMAND_RESHARD,
    COMMAND_BACKUP,
    COMMAND_RESTORE,
    COMMAND_FOLLOW,
    COMMAND_SWITCHOVER,
    COMMAND_PROMOTE,
    COMMAND_SITE_STATUS,
    COMMAND_CHECK,
    COMMAND_DIAGNOSE,
    COMMAND_DRAIN,
    COMMAND_RECONCILE,
    COMMAND_CREATE
};

enum tool_metric { BY_SLOTS, BY_KEYS, BY_MEMORY, BY_LOAD, TOOL_METRICS };
extern const char *const tool_metric_names[TOOL_METRICS];

/* --weight, --drain (weight 0), --from, --node or --zone. */
struct node_option {
    const char *name;
    double weight;
    const char *zone;
};

struct tool_options {
    enum tool_command command;
    const char *command_name;
    bool help;
    char **addresses; /* at least one, all valid; only one for rebalance and reshard */
    unsigned address_count;
    bool dry_run, yes;
    bool allow_eviction, allow_mismatch;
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

    /* backup and restore */
    char **paths;
    unsigned path_count;
    bool replace, flush;

    /* follow, switchover and promote */
    const char *source;
    bool abort, accept_loss, detach;

    /* create */
    unsigned replicas;
    bool force;

    /* reconcile */
    bool prune, prune_only, readmit, connect_only, watch;

    /* drain */
    const char *domain;
    bool names_node;
    unsigned wait_s;

    /* connections */
    const char *user, *password, *password_file;
    bool ask_password, tls, any_name;
    const char *cacert, *cert, *key, *sni;
    char password_read[TOOL_PASSWORD_SIZE];
};

/* Prints the output of "slotwire cluster --help". */
void tool_usage_print(void);
/* Prints an indented line with the name and the summary of each subcommand. */
void tool_subcommands_print(void);

/* Parses HOST, HOST:PORT or [IPV6]:PORT. Returns false after printing an error. */
bool tool_address_parse(const char *text, char host[NODE_HOST_SIZE], unsigned *port);
/* argv[0] is "cluster". Also reads the password. Returns false after printing an error. */
bool tool_options_parse(struct tool_options *o, int argc, char **argv);
