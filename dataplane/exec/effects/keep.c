#include "keep.h"
#include "snapshot.h"
#include "handler.h"

static bool keep_at_once(struct ks *ks, const struct key *key)
{
    bool held = ks_holds(ks, key->slot);
    if (!held)
        ks_lock(ks, key->slot);
    bool kept = ks_cut_keep(ks, key);
    if (!held)
        ks_unlock(ks, key->slot);
    return kept;
}

/* On its fiber, under a claim of the key. */
static void keep_in_pieces(struct call *c, const struct key *key)
{
    struct snapshot_value *value;
    while (!snapshot_value_begin(c->worker, key, &value)) {
        while (value && !snapshot_value_step(c->worker, value))
            call_pace(c, WORK_SLICE);
        call_pace(c, WORK_SLICE);
    }
}

static bool keep_key(struct call *c, const struct key *key)
{
    if (keep_at_once(c->ks, key))
        return true;
    if (!c->work)
        return false;
    keep_in_pieces(c, key);
    return true;
}

bool call_keep_keys(struct call *c)
{
    bool written[KS_LOCK_MANY_MAX];
    bool known = c->key_count <= KS_LOCK_MANY_MAX;
    if (!(c->command->flags & CMD_WRITE) || !(c->command->flags & (CMD_LOCK_KEYS | CMD_LOCK_ALL)))
        return true;
    if (known)
        command_keys_written(c->command, c->argv, c->argc, written, c->key_count);
    for (uint32_t i = 0; i < c->key_count; i++) {
        if ((known && !written[i]) || keep_key(c, &c->keys[i]))
            continue;
        CHECK(!c->nested); /* EXEC has looked before */
        c->verdict = CALL_LONG;
        return false;
    }
    return true;
}
