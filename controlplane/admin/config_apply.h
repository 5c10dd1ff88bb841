/* What a configuration does beyond being published. Control thread, or main before the lcores
 * start. */
#pragma once
#include <stdbool.h>
#include "config.h"

#define CONFIG_APPLY_ERROR_SIZE 512

/* At start, after loading: checks the relations, changes to dir (which becomes absolute in config)
 * and opens the log. False: err is a line for the operator. */
bool config_apply_boot(struct config *config, char err[CONFIG_APPLY_ERROR_SIZE]);

/* Whether the start would refuse it: dir, the log, the unix socket, the cluster's directives and
 * its file. For a process that only tests its configuration: it changes to dir, too, and nothing
 * else, and does not mind a node that runs with it. False: err. */
bool config_apply_test(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE]);
/* After that: without its pidfile a node starts as well. False: err says what the log will. */
bool config_apply_test_pidfile(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE]);

/* The control thread: publishes the new name of dir if the directory was renamed. */
void config_apply_dir_follow(void);

/* Decides on what depends on the node's state. allows() is called with a valid configuration that
 * is about to be published, and returns false with a reason to reject it. If it knows which
 * directive has failed, it stores the name in *culprit. */
struct config_guard {
    bool (*allows)(void *arg, const struct config *next, const char **culprit,
                   char reason[CONFIG_ERROR_SIZE]);
    void *arg;
};

/* CONFIG SET: words are name, value pairs; all are set, checked, published and take effect, or
 * none. local: the client came through the unix socket. False: err is the error reply ("ERR …"),
 * worded as Redis does. guard may be NULL. */
bool config_apply_set(const struct slice *words, uint32_t word_count, bool local,
                      const struct config_guard *guard, char err[CONFIG_APPLY_ERROR_SIZE]);

/* Returns a copy of the published configuration without its user directives, which can take many
 * megabytes. Call it only after the start has applied them (users_file.h). */
struct config *config_apply_copy(void);
