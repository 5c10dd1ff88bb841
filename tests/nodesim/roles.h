/* With the feature `reconcile`, nodes change their identity and their shard, and fail over without
 * a fault. These functions keep the fields of struct server up to date, so that the checks of the
 * lists stay exact, and the tool's failovers excuse no loss. None of them waits. */
#pragma once
#include "world.h"

void roles_episode_begin(struct server *n);
/* The tool has sent this command to the node. */
void roles_note_command(struct server *n, const char *command);
void roles_note_log(struct server *n, const char *line);
/* The node has saved this nodes.conf. */
void roles_note_conf(struct server *n, const char *text);
/* Moves the node to the shard of the primary, if the tool has requested that move. */
void roles_note_primary(struct server *n, const struct server *primary);
