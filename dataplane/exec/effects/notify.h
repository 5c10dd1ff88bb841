/* Keyspace notifications: what happens to keys, told to subscribers of __keyspace@0__:<key> (the
 * message is the event) and __keyevent@0__:<event> (the message is the key), as far as
 * notify-keyspace-events asks for it.
 *
 * Owner: the lcore of the call. A handler tells after the change, while it still holds the key
 * (lock or claim), so that events of a key arrive in the order of its changes. Off, a call costs
 * one predictable branch. Delivery never waits; while subscribers are behind (subscribe.h), writes
 * are held back before they begin. Events stay on this node, as Redis' do. */
#pragma once
#include "command.h"
#include "notify_class.h"

/* The slow half of call_notify(). */
void notify_tell(struct worker *w, const char *event, const struct key *key);

/* Tells of one event, of one class (NOTIFY_STRING … NOTIFY_NEW), in Redis' words: "set", "del",
 * "zincr" … */
static inline void call_notify(struct call *c, enum notify_class class, const char *event,
                               const struct key *key)
{
    if (likely_false(c->worker->config->notify_events & class))
        notify_tell(c->worker, event, key);
}

/* "del" of class generic: the last element, or the key itself, has gone. */
static inline void call_notify_del(struct call *c, const struct key *key)
{
    call_notify(c, NOTIFY_GENERIC, "del", key);
}

#define NOTIFY_REPLACED (NOTIFY_OVERWRITTEN | NOTIFY_TYPE_CHANGED)

/* Returns the type of a value that is about to be replaced, for call_notify_overwritten(). Returns
 * OBJ_TYPES if the key is missing or both events are off. */
enum obj_type call_notify_old_type(struct call *c, const struct key *key);
/* Sends "overwritten", and "type_changed" if the types differ. Does nothing for OBJ_TYPES. */
void call_notify_overwritten(struct call *c, const struct key *key, enum obj_type old_type,
                             enum obj_type type);

/* The slow path of call_put_string(). */
void notify_put_string(struct call *c, const struct key *key, struct entry *e);

/* Stores a string in place of any value, and sends the events of SET. One test covers all their
 * classes, so that SET does not pay for those that are off. */
static inline void call_put_string(struct call *c, const struct key *key, struct entry *e)
{
    if (likely_false(c->worker->config->notify_events & (NOTIFY_STRING | NOTIFY_REPLACED)))
        notify_put_string(c, key, e);
    else
        ks_put(c->ks, key, e);
}

/* Hooks of keyspace/ for this worker's handle, once at start: expired, evicted, new, keymiss. */
void notify_init(struct worker *w);
