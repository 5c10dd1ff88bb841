#include "config_durability.h"
#include <string.h>
#include "config.h"

enum { APPENDFSYNC_ALWAYS, APPENDFSYNC_EVERYSEC };

void config_durability_follow(struct config *config, const char *name)
{
    config->appendonly_given |= strcmp(name, "appendonly") == 0;
    bool matters = strcmp(name, "save") == 0 || strcmp(name, "cluster-arbiter") == 0;
    if (matters && !config->appendonly_given)
        config->appendonly = config->save[0] != '\0' && !config->cluster_arbiter;
}

#define CRASH "Persistence: a crash of the process loses "
#define POWER_CUT ", and a power cut "

const char *config_durability_text(const struct config *config)
{
    if (config->cluster_arbiter)
        return "Persistence: an arbiter has no data";
    if (!config->appendonly && config->save[0] == '\0')
        return "Persistence: none. A restart loses all writes since the last SAVE";
    if (!config->appendonly)
        return "Persistence: a crash or a power cut loses the writes since the last snapshot";
    if (config->appendfsync == APPENDFSYNC_ALWAYS)
        return "Persistence: neither a crash nor a power cut loses an acknowledged write";
    if (config->appendfsync == APPENDFSYNC_EVERYSEC)
        return config->aof_write_before_reply
                   ? CRASH "no acknowledged write" POWER_CUT "loses about a second of writes"
                   : CRASH "about 2 ms of writes" POWER_CUT "about a second";
    return config->aof_write_before_reply
               ? CRASH "no acknowledged write" POWER_CUT "loses what the kernel has not flushed"
               : CRASH "about 2 ms of writes" POWER_CUT "what the kernel has not flushed";
}
