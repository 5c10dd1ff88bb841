#include "hot_read.h"
#include "propagate.h"
#include "shared_read.h"

bool hot_read_run(struct call *c)
{
    /* A tracked read takes the exclusive lock to register its key, which ends the shared mode. */
    if (c->tracks & CALL_REMEMBERS || !ks_lock_shared(c->ks, c->keys, c->key_count))
        return false;
    call_handle(c);
    ks_unlock_shared(c->ks);
    return true;
}
