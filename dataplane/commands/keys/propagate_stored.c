#include "propagate_stored.h"
#include "handler.h"
#include "list.h"
#include "propagate.h"
#include "zset.h"

/* Elements per command. Their texts are on the stack, so that no allocation can fail. */
#define BATCH 32

static void propagate_list(struct call *c, const struct key *key, const void *list)
{
    struct slice argv[2 + BATCH] = {SAY("RPUSH"), key->name};
    char texts[BATCH][NUMBER_TEXT_SIZE];
    struct list_view view;
    struct quicklist_pos at = quicklist_seek(list_elements(list, &view), 0);
    while (at.node) {
        uint32_t count = 0;
        for (; count < BATCH && at.node; count++, at = quicklist_next(at))
            argv[2 + count] = quicklist_get(at, texts[count]);
        repl_command(c->worker, argv, 2 + count);
        call_pace(c, count);
    }
}

static void propagate_zset(struct call *c, const struct key *key, const struct zset *z)
{
    struct slice argv[2 + 2 * BATCH] = {SAY("ZADD"), key->name};
    struct zset_item items[BATCH];
    char scores[BATCH][DOUBLE_TEXT_SIZE];
    struct zset_iter it;
    zset_iter_init(&it, z, 0, false);
    for (uint64_t left = zset_count(z); left > 0;) {
        uint32_t count = 0;
        for (; count < BATCH && left > 0; count++, left--) {
            zset_iter_next(&it, &items[count]);
            size_t len = format_double(scores[count], items[count].score);
            argv[2 + 2 * count] = slice_from(scores[count], len);
            argv[3 + 2 * count] = items[count].member;
        }
        repl_command(c->worker, argv, 2 + 2 * count);
        call_pace(c, 2 * count);
    }
}

void propagate_stored(struct call *c, const struct key *key)
{
    if (!call_has_changed(c))
        return;
    call_says(c, SAY_DEL(c->worker->config->lazyfree_lazy_server_del), key->name);
    const struct entry *e = ks_find(c->ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    if (e && entry_type(e) == OBJ_LIST)
        propagate_list(c, key, entry_object(e));
    else if (e && entry_type(e) == OBJ_ZSET)
        propagate_zset(c, key, entry_object(e));
}
