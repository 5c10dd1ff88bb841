/* The command stream. The receiver filters writes by slot, so this file only adds marks, and
 * translates the commands that affect keys without naming them. */
#include "command.h"
#include "feed_wire.h"
#include "psync_private.h"

#define WORDS_INLINE 32

/* ---- deletions of whole slots ---- */

static bool slots_clear(struct psync *p, struct hash_slot_set slots, int64_t database)
{
    slots_keep(&slots, &p->live);
    if (!slots_any(&slots))
        return true;
    /* CLEAR must start a unit. Where that splits a transaction, no slot may show the first half. */
    if (p->in_transaction)
        psync_order(p, "HIDE", &p->live, NULL);
    psync_mark(p, !p->in_transaction);
    psync_order(p, "HIDE", &slots, NULL);
    psync_order(p, "CLEAR", &slots, (struct slice[]){SINK_NUMBER(database)});
    p->hidden = true;
    return true;
}

/* The arguments from `at` on are ranges of `width` words each, which an option may follow. */
static bool ranges_clear(struct psync *p, const struct resp_command *c, uint32_t at, uint32_t width)
{
    struct hash_slot_set slots = {0};
    for (unsigned first, last; at + width <= c->argc && slot_number_parse(c->argv[at], &first) &&
                               slot_number_parse(c->argv[at + width - 1], &last);
         at += width)
        hash_slot_set_add(&slots, first, last);
    return slots_clear(p, slots, -1);
}

/* SWAPDB on this node would also affect the slots of its other feeds. */
static bool copy_again(struct psync *p)
{
    psync_order(p, "STALE", &p->live, NULL);
    return psync_fail(p, "The source has run SWAPDB, so its slots are copied again");
}

/* ---- other commands ---- */

static bool forward(struct psync *p, size_t len)
{
    const uint8_t *at = p->in.data;
    for (; len > PSYNC_SLICE_BYTES; len -= PSYNC_SLICE_BYTES, at += PSYNC_SLICE_BYTES) {
        outbuf_append(&p->ready, at, PSYNC_SLICE_BYTES);
        if (!psync_yield(p))
            return false;
    }
    outbuf_append(&p->ready, at, len);
    return true;
}

static bool keyless_translate(struct psync *p, const struct resp_command *c)
{
    struct slice name = c->argv[0], argument = c->argc > 1 ? c->argv[1] : WORD("");
    uint64_t database;
    if (slice_equal_word(name, "multi") || slice_equal_word(name, "exec")) {
        p->in_transaction = slice_equal_word(name, "multi");
        return true;
    }
    if (slice_equal_word(name, "select")) {
        if (!parse_u64(argument, &database) || database >= UINT16_MAX)
            return psync_fail(p, "The source has selected an invalid database");
        p->position.database = (uint16_t)database;
    }
    if (slice_equal_word(name, "flushall"))
        return slots_clear(p, p->live, -1);
    if (slice_equal_word(name, "flushdb"))
        return p->position.database >= ks_databases(p->worker->ks->shared) ||
               slots_clear(p, p->live, p->position.database);
    if (slice_equal_word(name, "trimslots"))
        return ranges_clear(p, c, 3, 2);
    if (slice_equal_word(name, "sflush"))
        return ranges_clear(p, c, 1, 2);
    if (slice_equal_word(name, "cluster"))
        return !slice_equal_word(argument, "flushslot") || ranges_clear(p, c, 2, 1);
    if (slice_equal_word(name, "swapdb"))
        return copy_again(p);
    if (slice_equal_word(name, "site"))
        return psync_fail(p, "The source has sent the unknown command SITE");
    return forward(p, c->consumed);
}

static bool translate(struct psync *p, const struct resp_command *c)
{
    const struct command *command = command_lookup(c->argv[0]);
    return command && command->keys[0].begin != 0 ? forward(p, c->consumed)
                                                  : keyless_translate(p, c);
}

/* ---- the stream ---- */

static void groups_join(struct psync *p)
{
    for (; p->group_count > 0; p->group_count--) {
        const struct psync_group *g = &p->groups[p->group_count - 1];
        if (g->position.offset > p->position.offset)
            break;
        psync_order(p, "LIVE", &g->slots, NULL);
        slots_add(&p->live, &g->slots);
    }
}

static void mark_if_due(struct psync *p, bool idle)
{
    if (p->in_transaction)
        return;
    bool due = p->marked != p->position.offset && (idle || p->unit_bytes >= FEED_UNIT_BYTES);
    if (!psync_clock_advance(p) && !due)
        return;
    psync_mark(p, true);
    p->marked = p->position.offset;
}

bool psync_follow_idle(struct psync *p)
{
    mark_if_due(p, true);
    return psync_clock_poll(p);
}

void psync_follow(struct psync *p)
{
    struct slice words[WORDS_INLINE];
    struct resp_command c;
    psync_clock_open(p);
    p->marked = p->group_count > 0 ? UINT64_MAX : p->position.offset;
    p->ack_us = 1;
    request_put_select(&p->ready, p->position.database);
    for (bool ok = true; ok;) {
        groups_join(p);
        enum resp_result result =
            p->in.len ? resp_parse(&p->parser, p->in, &psync_limits, words, WORDS_INLINE, &c)
                      : RESP_MORE;
        mark_if_due(p, false);
        if (result == RESP_MORE) {
            ok = psync_clock_poll(p) && psync_read(p);
        } else if (result == RESP_INVALID) {
            ok = psync_fail(p, "Protocol error in the source's stream: %s", c.error);
        } else {
            ok = result == RESP_NOTHING || translate(p, &c);
            p->position.offset += psync_take(p, c.consumed).len;
            resp_parser_trim(&p->parser);
        }
    }
}
