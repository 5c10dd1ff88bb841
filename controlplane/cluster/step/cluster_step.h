/* What the files of the step function call in each other. */
#pragma once
#include "cluster_core.h"

/* ---- cluster_frame.c ---- */
void cluster_frame_take(struct cluster *c, const struct cluster_event_frame *event);

/* ---- cluster_flush.c ---- */
void cluster_self_persisted(struct cluster *c, const struct cluster_event_persisted *event);
void cluster_self_settled(struct cluster *c, uint64_t version);
/* End of each step, whose actions begin at first: persists, publishes, shows what the step wants.
 */
void cluster_self_flush(struct cluster *c, size_t first);
/* Before the frames of a TICK: what was kept quiet long enough is shown from now on. */
void cluster_self_speak(struct cluster *c);

/* ---- cluster_map.c: the view for lcores ---- */
struct cluster_view *cluster_map_build(struct cluster *c);
