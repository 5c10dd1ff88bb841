#include "aggregate.h"
#include "object_type.h"

bool aggregate_close_event(struct call *c, struct aggregate *a, bool changed,
                           enum notify_class class, const char *event)
{
    bool emptied = !a->fresh && object_count(a->type, a->object) == 0;
    bool stored = a->fresh && object_count(a->type, a->object) > 0;
    if (!aggregate_close(c, a, changed))
        return false;
    if (changed || stored)
        call_notify(c, class, event, a->key);
    if (changed && emptied)
        call_notify_del(c, a->key);
    return true;
}

bool aggregate_store_event(struct call *c, const struct key *key, enum obj_type type, void *object,
                           const char *event)
{
    if (object_count(type, object) == 0) {
        object_free(type, object);
        if (ks_delete(c->ks, key))
            call_notify_del(c, key);
        return true;
    }
    if (!aggregate_store(c, key, type, object))
        return false;
    call_notify(c, object_type(type)->events, event, key);
    return true;
}
