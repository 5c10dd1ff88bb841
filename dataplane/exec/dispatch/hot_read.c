#include "hot_read.h"
#include "aggregate.h"
#include "object_type.h"
#include "propagate.h"
#include "read_copy.h"

/* A hash table is not copied, because its copy would list the elements in another order. Field TTLs
 * depend on the time of each read. */
static bool object_is_compact(const struct entry *e, const void *object)
{
    const struct object_type *t = object_type(entry_type(e));
    return t->block && t->block(object, &(struct embedding){0});
}

/* [locked] */
static void copy_make(struct call *c, const struct key *key)
{
    const struct entry *e = ks_find(c->ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    if (!e || entry_type(e) == OBJ_STRING)
        return;
    void *object = entry_object(e);
    if (!object_is_compact(e, object) ||
        key->name.len + object_mem_bytes(entry_type(e), object) > READ_COPY_BYTES_MAX)
        return;
    struct pace pace = call_pacer(c);
    if (!is_embedded(object))
        object = object_copy(entry_type(e), object, &pace);
    if (object)
        ks_copy_keep(c->ks, key, e, object);
}

bool hot_read_run(struct call *c)
{
    const struct key *key = &c->keys[0];
    enum ks_copy_state state = ks_copy_begin(c->ks, key);
    if (state == KS_COPY_SERVES) {
        call_handle(c);
        ks_copy_end(c->ks);
    } else if (state == KS_COPY_WANTED) {
        bool claimed = ks_lock(c->ks, key->slot);
        if (!claimed)
            copy_make(c, key);
        ks_unlock(c->ks, key->slot);
    }
    return state == KS_COPY_SERVES;
}
