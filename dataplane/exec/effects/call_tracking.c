#include "call_tracking.h"
#include "handler.h"

uint8_t tracked_kind(const struct session *s)
{
    const struct tracking_state *state = tracking_of(s);
    uint8_t kind = tracking_reads(s) ? CALL_REMEMBERS : 0;
    return state && state->mode & TRACKING_NOLOOP ? kind | CALL_SPARES : kind;
}

/* As in Redis, the keys that a script reads are tracked, not the keys that it declares. */
bool call_remembers(const struct call *c)
{
    uint32_t flags = c->command->flags;
    return c->tracks & CALL_REMEMBERS && flags & CMD_READONLY && !(flags & CMD_PUBSUB) &&
           !(c->command->acl & ACL_SCRIPTING);
}

void call_remember(struct call *c)
{
    if (!call_remembers(c))
        return;
    for (uint32_t i = 0; i < c->key_count; i++) {
        tracking_read(c->session, &c->keys[i]);
        call_pace(c, 1);
    }
}
