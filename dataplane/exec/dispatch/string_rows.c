#include "string_rows.h"
#include "bigstr.h"
#include "hot.h"
#include "metrics.h"
#include "numbers.h"
#include "pass.h"
#include "propagate.h"

#include <stdckdint.h>

static_assert(2 * ENTRY_EMBED_MAX <= CONFIG_SHORT_COMMAND_BYTES,
              "a row of GETs must not serve a reply that a command log would record");

/* ---- GET ---- */

static inline bool continues_gets(const struct command_hint *hint, const struct session *s)
{
    return hint->session == s && hint->traits & TRAIT_GET && hint->first.seen;
}

/* Like ks_lookup_refresh(), while a bundle of the log is open. An entry that the prefetch has
 * already found is older than that bundle, so only the others can reveal a newer change. */
static hot_noinline uint32_t refresh_in_bundle(struct command_hint *hint, uint32_t count)
{
    struct worker *w = hint->session->worker;
    uint32_t found = 0;
    for (; found < count; found++, hint++) {
        const struct entry *before = hint->first.seen;
        if (ks_lookup_refresh(w->ks, &hint->first, 1, 0) == 0)
            break;
        if (hint->first.seen != before)
            repl_read(w, hint->first.key.slot);
    }
    return found;
}

/* Repeats the row's lookups, up to the first key that is not found. Returns the number found. */
static hot_noinline uint32_t lookups_refresh(struct command_hint *hint, uint32_t count)
{
    struct worker *w = hint->session->worker;
    uint32_t gets = 1;
    if (KS_VALUES_AHEAD < count)
        ks_prefetch_again(w->ks, &hint[KS_VALUES_AHEAD].first);
    while (gets < count && continues_gets(&hint[gets], hint->session))
        gets++;
    return likely_false(repl_follows_reads(w))
               ? refresh_in_bundle(hint, gets)
               : ks_lookup_refresh(w->ks, &hint->first, gets, sizeof(*hint));
}

/* If this GET has found a string that is too large for its entry, prefetches the chunks of all such
 * strings that the next count commands read, once per burst. Their entries may have been replaced
 * since the burst's prefetch, but are not freed before it ends. */
static hot_noinline void large_strings_prefetch(const struct command_hint *hint, uint32_t count)
{
    struct burst *b = &hint->session->worker->exec->burst;
    if (!b->fresh || b->large_prefetched || !entry_big(hint->first.seen))
        return;
    b->large_prefetched = true;
    for (unsigned level = 0; level < BIGSTR_PREFETCH_LEVELS; level++) {
        for (const struct command_hint *next = hint; next < hint + count; next++) {
            const struct bigstr *big =
                next->traits & TRAIT_GET && next->first.seen ? entry_big(next->first.seen) : NULL;
            if (big)
                bigstr_prefetch(big, level);
        }
    }
}

hot_inline uint32_t string_row_gets(struct worker *w, struct command_hint *hint, uint32_t count)
{
    struct session *s = hint->session;
    struct ks *ks = w->ks;
    const struct burst *b = &w->exec->burst;
    struct reply_bulks replies = {.reply = NULL}; /* not started for a single reply */
    uint32_t clock = b->clock, done = 0;
    if (likely_false(!b->fresh) && (count = lookups_refresh(hint, count)) == 0)
        return 0;
    for (bool more = true; more;) {
        struct slice value = ks_prefetched_value(ks, &hint->first, clock);
        if (likely_false(!value.data))
            break;
        if (likely_false(value.len > KS_VALUE_PREFETCHED) && done + KS_VALUES_AHEAD < count)
            ks_prefetch_value(hint[KS_VALUES_AHEAD].first.seen);
        hint++;
        more = ++done < count && continues_gets(hint, s) && pass_covers_key(&b->pass, hint);
        if (!replies.reply) {
            if (!more) {
                reply_bulk(&s->reply, value);
                break;
            }
            reply_bulks_begin(&replies, &s->reply);
        }
        reply_bulks_add(&replies, value);
    }
    if (replies.reply)
        reply_bulks_end(&replies);
    if (likely_false(done == 0))
        large_strings_prefetch(hint, count);
    metric_add(keyspace_hits, done);
    return done;
}

/* ---- SET ---- */

hot_inline bool string_row_begin_sets(struct worker *w, const struct command_hint *hint)
{
    struct burst *b = &w->exec->burst;
    if (hint->argv[2].len > KS_REPLACE_VALUE_MAX)
        return false;
    if (likely_false(!b->replaces_begun))
        b->replaces_begun = ks_replaces_begin(w->ks, &b->replaces);
    return b->replaces_begun;
}

/* Parses an option EX or PX into an absolute expiry time. Returns false for any other option, and
 * for an invalid TTL. */
static bool ttl_parse(const struct slice *option, int64_t now_ms, int64_t *expiry_ms)
{
    bool seconds = slice_equal_word(option[0], "ex");
    int64_t ms;
    if ((!seconds && !slice_equal_word(option[0], "px")) || !parse_i64(option[1], &ms) || ms <= 0 ||
        (seconds && ckd_mul(&ms, ms, 1000)))
        return false;
    return !ckd_add(expiry_ms, ms, now_ms);
}

/* The same for PXAT with a time in the future, which is how a primary propagates every TTL. */
static bool deadline_parse(const struct slice *option, int64_t now_ms, int64_t *expiry_ms)
{
    return slice_equal_word(option[0], "pxat") && parse_i64(option[1], expiry_ms) &&
           *expiry_ms > now_ms;
}

static hot_noinline bool set_with_expiry(const struct command_hint *hint)
{
    struct session *s = hint->session;
    struct ks *ks = s->worker->ks;
    const struct slice *argv = hint->argv;
    int64_t expiry_ms;
    /* A replica must note a relative TTL for its AOF (follower_ttl.c). */
    bool is_parsed = s->flags & SESSION_PRIMARY ? deadline_parse(&argv[3], ks->now_ms, &expiry_ms)
                                                : ttl_parse(&argv[3], ks->now_ms, &expiry_ms);
    if (!is_parsed || !ks_replace_with_expiry(ks, &s->worker->exec->burst.replaces, &hint->first,
                                              argv[2], expiry_ms))
        return false;
    if (repl_is_on(s->worker)) {
        const struct slice said[] = {SAY("SET"), argv[1], argv[2], SAY("PXAT"), SAY_I64(expiry_ms)};
        repl_command(s->worker, said, count_of(said));
    }
    return true;
}

hot_inline bool string_row_set(struct worker *w, const struct command_hint *hint)
{
    if (likely_false(hint->argc != 3))
        return set_with_expiry(hint);
    return ks_replace(w->ks, &w->exec->burst.replaces, &hint->first, hint->argv[2]);
}

hot_inline void string_row_end_sets(struct worker *w, struct session *s, uint32_t count)
{
    if (count == 1)
        reply_ok(&s->reply);
    else if (likely_true(count > 0))
        reply_oks(&s->reply, count);
    w->exec->burst.fresh = false;
}
