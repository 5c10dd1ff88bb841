/* The payload of a full resync, as commands for hidden slots. */
#include "feed_wire.h"
#include "log.h"
#include "payload.h"
#include "psync_private.h"

#define PAUSES_PER_SLICE 64
#define WINDOW_BYTES 4096 /* decoded without a pause, within one value */

struct window {
    size_t len;
    uint8_t bytes[RDB_ATOM_MAX + PAYLOAD_MARK_SIZE + WINDOW_BYTES];
};

static struct outbuf *key_route(struct rdb_commands *c, unsigned slot, uint16_t database)
{
    struct psync *p = container_from(c, struct psync, copy);
    if (!hash_slot_set_has(&p->live, slot))
        return NULL;
    if (p->position.database != database)
        request_put_select(&p->ready, database);
    p->position.database = database;
    return &p->ready;
}

static bool slice_end(struct psync *p)
{
    p->pauses = 0;
    if (p->unit_bytes >= FEED_UNIT_BYTES)
        psync_mark(p, false);
    return psync_pause(p);
}

static bool key_pause(struct rdb_commands *c, unsigned written)
{
    struct psync *p = container_from(c, struct psync, copy);
    return (++p->pauses < PAUSES_PER_SLICE && p->ready.len < PSYNC_SLICE_BYTES) || slice_end(p);
}

static bool parts_decode(struct psync *p, struct window *w, const struct slice parts[2], bool last)
{
    for (unsigned i = 0; i < 2; w->len += parts[i++].len)
        memcpy(w->bytes + w->len, parts[i].data, parts[i].len);
    struct slice rest = slice_from(w->bytes, w->len);
    enum rdb_load_result result = rdb_load_step(&p->copy.load, &rest, last);
    if (result == RDB_LOAD_FAILED)
        return psync_fail(p, "Cannot load the source's snapshot %s", p->copy.load.error);
    if (result == RDB_LOAD_DONE && rest.len > 0)
        return psync_fail(p, "The source's snapshot has data after its end");
    memmove(w->bytes, rest.data, rest.len);
    w->len = rest.len;
    return slice_end(p);
}

/* Waits until site-copy-rate allows len more bytes. At most 100 ms of unused rate are kept. */
static bool rate_wait(struct psync *p, uint64_t *due_us, size_t len)
{
    if (*due_us + 100000 < p->worker->now_us)
        *due_us = p->worker->now_us - 100000;
    *due_us += p->copy_rate ? len * 1000000 / p->copy_rate : 0;
    while (p->worker->now_us < *due_us)
        if (!psync_yield(p))
            return false;
    return true;
}

static bool payload_read(struct psync *p)
{
    struct payload payload = {0};
    struct window window = {0};
    for (uint64_t due_us = 0; !payload.done;) {
        if (p->in.len == 0 && !psync_read(p))
            return false;
        size_t len = p->in.len < WINDOW_BYTES ? p->in.len : WINDOW_BYTES;
        struct slice in = slice_from(p->in.data, len), parts[2];
        enum payload_result result = payload_take(&payload, &in, parts);
        if (result == PAYLOAD_REFUSED || result == PAYLOAD_BAD)
            return psync_fail(p, "The source has sent no snapshot, but: %s",
                              LOG_BYTES(slice_from(payload.head, payload.reader.len)));
        /* The old keys stay readable while the source prepares its snapshot. */
        if (payload.begun && !p->hidden) {
            p->hidden = true;
            psync_mark(p, false); /* hidden slots keep the last mark as their history */
            psync_order(p, "HIDE", &p->live, NULL);
            psync_order(p, "CLEAR", &p->live, (struct slice[]){WORD("-1")});
            request_put_select(&p->ready, p->position.database = 0);
        }
        if (!parts_decode(p, &window, parts, payload.done) ||
            !rate_wait(p, &due_us, psync_take(p, len - in.len).len))
            return false;
    }
    return true;
}

bool psync_copy(struct psync *p)
{
    const struct rdb_load_info *info = &p->copy.load.info;
    p->copy.route = key_route;
    p->copy.pause = key_pause;
    rdb_commands_init(&p->copy, p->worker->config, ks_databases(p->worker->ks->shared));
    bool ok = payload_read(p);
    if (ok) {
        PUT(&p->ready, WORD("FUNCTION"), WORD("FLUSH"));
        for (const struct function_library *f = info->functions; f; f = f->next)
            PUT(&p->ready, WORD("FUNCTION"), WORD("LOAD"), WORD("REPLACE"),
                slice_from(f->code, f->len));
        /* A replica forwards its primary's stream, which does not repeat its SELECT. */
        p->position.database = info->repl_offset >= 0 ? (uint16_t)info->repl_database : 0;
        psync_mark(p, true);
    }
    rdb_load_fini(&p->copy.load);
    return ok;
}
