/* What the directives about persistence mean together. Any thread; pure. */
#pragma once

struct config;

/* Call after the file or the command line has set the named directive. Updates the default of
 * appendonly, which is off for a node without save points and for an arbiter. */
void config_durability_follow(struct config *config, const char *name);
/* Returns a line for the log that says what a crash and a power cut would lose. */
const char *config_durability_text(const struct config *config);
