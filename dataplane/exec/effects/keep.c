#include "keep.h"
#include "handler.h"

static void keep_key(struct ks *ks, const struct key *key)
{
    bool held = ks_holds(ks, key->slot);
    if (!held)
        ks_lock(ks, key->slot);
    ks_cut_keep(ks, key);
    if (!held)
        ks_unlock(ks, key->slot);
}

void call_keep_keys(struct call *c)
{
    bool written[KS_LOCK_MANY_MAX];
    bool known = c->key_count <= KS_LOCK_MANY_MAX;
    if (!(c->command->flags & CMD_WRITE) || !(c->command->flags & (CMD_LOCK_KEYS | CMD_LOCK_ALL)))
        return;
    if (known)
        command_keys_written(c->command, c->argv, c->argc, written, c->key_count);
    for (uint32_t i = 0; i < c->key_count; i++)
        if (!known || written[i])
            keep_key(c->ks, &c->keys[i]);
}
