#include "ids.h"
#include <string.h>

static void id_set(char to[REPL_ID_SIZE + 1], const char *from)
{
    memcpy(to, from, REPL_ID_SIZE);
    to[REPL_ID_SIZE] = '\0';
}

void repl_id_make(char to[REPL_ID_SIZE + 1], struct rng *rng)
{
    for (unsigned i = 0; i < REPL_ID_SIZE; i++)
        to[i] = "0123456789abcdef"[rng_below(rng, 16)];
    to[REPL_ID_SIZE] = '\0';
}

static void second_clear(struct repl_ids *ids)
{
    id_set(ids->replid2, REPL_ID_NONE);
    ids->second_offset = -1;
}

static void second_keep(struct repl_ids *ids, uint64_t end)
{
    id_set(ids->replid2, ids->replid);
    ids->second_offset = (int64_t)end + 1;
}

void repl_ids_renew(struct repl_ids *ids, struct rng *rng)
{
    repl_id_make(ids->replid, rng);
    second_clear(ids);
    ids->unheard = true;
}

void repl_ids_shift(struct repl_ids *ids, struct rng *rng, uint64_t end)
{
    second_keep(ids, end);
    repl_id_make(ids->replid, rng);
    ids->unheard = true;
}

void repl_ids_adopt(struct repl_ids *ids, const char *replid)
{
    id_set(ids->replid, replid);
    second_clear(ids);
    ids->unheard = false;
}

void repl_ids_follow(struct repl_ids *ids, const char *replid, uint64_t end)
{
    if (strcmp(ids->replid, replid) == 0)
        return;
    second_keep(ids, end);
    id_set(ids->replid, replid);
    ids->unheard = false;
}

void repl_ids_tell(struct repl_ids *ids)
{
    ids->unheard = false;
}

const char *repl_ids_name(const struct repl_ids *ids, int64_t offset)
{
    return ids->unheard && offset == ids->second_offset ? ids->replid2 : ids->replid;
}

bool repl_ids_cover(const struct repl_ids *ids, const char *id, int64_t offset)
{
    if (strcasecmp(id, ids->replid) == 0)
        return true;
    return ids->second_offset >= 0 && strcasecmp(id, ids->replid2) == 0 &&
           offset <= ids->second_offset;
}
