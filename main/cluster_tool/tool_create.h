/* "slotwire cluster create": joins empty nodes into a cluster that survives the loss of any one
 * failure domain. It changes no directive, but gives the nodes a cluster secret if they need one.
 * Nodes may already have the part that the plan gives them, so the same command continues an
 * interrupted run. */
#pragma once
#include "create_plan.h"
#include "tool_survey.h"
#include "tool_terminal.h"

/* The survey lists the nodes of the command line, each as it sees itself. The map and the arrays
 * have the same indexes. */
struct creation {
    struct survey *survey;
    struct domain_map map;
    bool arbiters[CREATE_NODES_MAX];
    bool has_keys[CREATE_NODES_MAX];
    bool confined[CREATE_NODES_MAX]; /* its bus is confined to the loopback */
    unsigned first_slots[CREATE_NODES_MAX], last_slots[CREATE_NODES_MAX]; /* of the primaries */
    uint32_t data_nodes;
    const char *old_node; /* the name of a node without CLUSTER VOTERS, or NULL */
    bool explicit_voters;
    bool needs_secret;
};

enum tool_outcome tool_create(struct survey *s);
/* In tool_join.c: carries out the plan. Returns false after printing an error. */
bool tool_join(struct creation *c);
