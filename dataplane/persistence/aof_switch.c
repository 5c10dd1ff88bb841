#include "aof_switch.h"

static bool is_rewrite_due(const struct aof_switch *s, const struct aof_switch_input *seen)
{
    if (!seen->opened || seen->rewriting || seen->hindered || seen->lost)
        return false;
    if (seen->requested)
        return true;
    uint64_t retry_us = seen->whole ? AOF_REWRITE_RETRY_US : AOF_FIRST_RETRY_US;
    if (seen->failed && seen->now_us - s->rewrite_us < retry_us)
        return false;
    return !seen->whole || seen->grown || seen->failed;
}

static enum aof_action tick_off(struct aof_switch *s, const struct aof_switch_input *seen)
{
    bool failed = s->begin_us != 0 && seen->now_us - s->begin_us < AOF_BEGIN_RETRY_US;
    if (!seen->wanted || seen->runs || failed)
        return AOF_ACTION_NONE;
    s->state = AOF_SWITCH_TO_ON;
    return AOF_ACTION_BARRIER;
}

static enum aof_action tick_on(struct aof_switch *s, const struct aof_switch_input *seen)
{
    if (!seen->runs) {
        s->state = AOF_SWITCH_OFF; /* the thread could not be started */
        return AOF_ACTION_NONE;
    }
    s->begin_us = 0;
    if ((!seen->wanted || seen->lost) && seen->rewriting)
        return AOF_ACTION_ABORT; /* the rewrite uses the thread's open files */
    if (!seen->wanted) {
        s->state = AOF_SWITCH_TO_OFF;
        return AOF_ACTION_BARRIER;
    }
    if (!is_rewrite_due(s, seen))
        return AOF_ACTION_NONE;
    s->rewrite_us = seen->now_us;
    return AOF_ACTION_REWRITE;
}

enum aof_action aof_switch_tick(struct aof_switch *s, const struct aof_switch_input *seen)
{
    if (s->state == AOF_SWITCH_OFF)
        return tick_off(s, seen);
    return s->state == AOF_SWITCH_ON ? tick_on(s, seen) : AOF_ACTION_NONE;
}

enum aof_action aof_switch_in_barrier(struct aof_switch *s, const struct aof_switch_input *seen)
{
    bool is_on = s->state == AOF_SWITCH_TO_OFF;
    s->state = seen->wanted ? AOF_SWITCH_ON : AOF_SWITCH_OFF;
    if (seen->wanted == is_on)
        return AOF_ACTION_NONE; /* appendonly has changed back */
    s->begin_us = seen->wanted ? seen->now_us : 0;
    return seen->wanted ? AOF_ACTION_BEGIN : AOF_ACTION_END;
}

bool aof_switch_rewrites(const struct aof_switch_input *seen, bool *waits)
{
    bool due = seen->wanted && (seen->requested || (!seen->whole && !seen->failed));
    *waits = !seen->rewriting && due && (seen->hindered || seen->lost);
    return seen->rewriting || (due && !*waits);
}
