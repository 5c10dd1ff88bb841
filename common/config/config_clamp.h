/* Tuning values that Redis or Valkey accepts, but that are outside the node's range. Pure. */
#pragma once
#include "config.h"

/* For such a value, writes a warning to text and returns the nearest supported value, which points
 * into text. Otherwise returns value, and text is empty. */
struct slice config_clamp(struct slice name, struct slice value, char text[CONFIG_ERROR_SIZE]);
