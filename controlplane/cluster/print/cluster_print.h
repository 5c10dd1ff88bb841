/* The table as text: lines of CLUSTER NODES and of nodes.conf, CLUSTER INFO. */
#pragma once
#include "cluster_core.h"
#include "nodes_conf.h"

/* What CLUSTER NODES shows: all nodes, those in handshake too. */
void cluster_print_nodes(const struct cluster *c, struct text *text);
/* The replicas of one primary, a line each; calls line() with it, without its newline. */
void cluster_print_replicas(const struct cluster *c, const struct cluster_node *primary,
                            void (*line)(void *ctx, struct slice text), void *ctx);
/* The whole file. */
void cluster_print_file(const struct cluster *c, struct text *text);
void cluster_print_info(const struct cluster *c, struct text *text);

/* ---- cluster_save.c: nodes.conf ---- */
char *cluster_save_text(struct cluster *c, size_t *len);
bool cluster_load(struct cluster *c, const struct nodes_conf *saved);
