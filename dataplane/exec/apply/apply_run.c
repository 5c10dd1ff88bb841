#include "apply_run.h"
#include <stdlib.h>
#include <string.h>
#include "apply_batch.h"
#include "pipeline.h"
#include "clock.h"
#include "dispatch.h"
#include "park.h"
#include "shield.h"

#define TURN_US 70 /* then the lcore's clients have their turn */

#define APPLY_BURST_COMMANDS 64
#define APPLY_BURST_ARGS 384 /* a burst ends with the command that exceeds this */

struct apply_lcore {
    /* It is in no list of sessions, so CLIENT LIST, CLIENT KILL and maxclients do not see it. */
    struct session session;
    struct session_input input;
    struct stream sink;

    struct apply_batch *batch; /* NULL: the lcore has no partition */
    unsigned partition;
    uint32_t next;                 /* index of its next command */
    const struct command *running; /* the last command, until its result is checked */
    uint32_t oom_count;            /* reply_oom_count before that command */
    bool abandons;                 /* the rest of the partition, for lack of memory */
    bool skips_turn;

    struct command_hint hints[APPLY_BURST_COMMANDS];
    struct slice args[APPLY_BURST_ARGS + APPLY_COMMAND_ARGS_MAX];
};

/* ---- the session ---- */

static void sink_kick(struct stream *s)
{
}

static struct slice sink_peek(struct stream *s)
{
    return slice_from(NULL, 0);
}

static void sink_name(const struct stream *s, char *buf)
{
    strcpy(buf, "?:0");
}

static const struct stream_ops sink_ops = {
    .kick = sink_kick,
    .peek = sink_peek,
    .name_peer = sink_name,
    .name_local = sink_name,
};

struct apply_node *apply_node_new(void)
{
    struct apply_node *node = worker_part_new(sizeof(*node));
    if (node)
        node->forced = getenv("SLOTWIRE_APPLY_FORCE") != NULL;
    return node;
}

struct apply_lcore *apply_lcore_new(struct worker *w)
{
    struct apply_lcore *a = worker_part_new(sizeof(*a));
    if (!a)
        return NULL;
    a->sink = (struct stream){.ops = &sink_ops, .kind = STREAM_MEMORY};
    outbuf_init(&a->sink.out);
    /* SESSION_READABLE keeps it out of the list of sessions with input. */
    a->session = (struct session){
        .stream = &a->sink,
        .worker = w,
        .reply = {.out = &a->sink.out, .protocol = 2, .errors = w->errors, .muted = true},
        .input = &a->input,
        .flags = SESSION_PRIMARY | SESSION_AUTHENTICATED | SESSION_REPLY_OFF | SESSION_READABLE,
    };
    w->exec->apply_session = &a->session;
    return a;
}

void apply_lcore_free(struct apply_lcore *a)
{
    if (!a)
        return;
    session_park_cancel(&a->session);
    outbuf_clear(&a->sink.out);
    free(a);
}

void apply_skip_turn(struct worker *w)
{
    w->exec->applier->skips_turn = true;
}

/* ---- one command ---- */

/* A lack of memory ends the stream. Until a full resync, clients must not read keys that have
 * skipped a write and taken a later one. */
static void failure_note(struct apply_lcore *a, const struct command *command, bool no_memory)
{
    struct apply_batch *b = a->batch;
    a->abandons = no_memory;
    atomic_fetch_add_explicit(&b->failures, 1, memory_order_relaxed);
    atomic_store_explicit(&b->failed, command, memory_order_relaxed);
    if (no_memory)
        atomic_store_explicit(&b->no_memory, true, memory_order_relaxed);
}

/* Returns false while the last command continues in time slices. */
static bool result_check(struct apply_lcore *a)
{
    if (a->session.flags & SESSION_PARKED)
        return false;
    if (likely_false(a->session.reply.failed) && a->running)
        failure_note(a, a->running, reply_oom_count != a->oom_count);
    a->running = NULL;
    return true;
}

static void execute(struct apply_lcore *a, const struct command_hint *hint)
{
    struct session *s = &a->session;
    /* Data must not fill the reserve (lcore/low_memory.h). */
    if (likely_false(s->worker->write_limits & WRITES_NO_MEMORY) &&
        hint->command->flags & CMD_DENYOOM) {
        failure_note(a, hint->command, true);
        return;
    }
    a->running = hint->command;
    a->oom_count = reply_oom_count;
    s->reply.failed = false;
    command_execute(s, hint->argv, hint->argc, hint);
}

/* ---- a burst ---- */

/* Removes the keys of other partitions from DEL, UNLINK or MSET. Returns the new argc. */
static uint32_t args_split(struct slice *argv, uint32_t argc, unsigned partition)
{
    uint32_t step = slice_equal_word(argv[0], "mset") ? 2 : 1, kept = 1;
    for (uint32_t i = 1; i < argc; i += step) {
        if (apply_partition(key_slot(argv[i])) != partition)
            continue;
        memmove(&argv[kept], &argv[i], step * sizeof(*argv));
        kept += step;
    }
    return kept;
}

/* Parses the partition's next commands that are in one database, and returns their number. */
static uint32_t burst_parse(struct apply_lcore *a)
{
    enum { AHEAD = 8 }; /* the bytes are in the owner's cache */
    const struct slice bytes = a->batch->bytes;
    const struct apply_item *items = &a->batch->items[a->partition][a->next];
    uint32_t left = a->batch->counts[a->partition] - a->next, count = 0, fetched = 0;
    struct slice *argv = a->args;
    struct short_head head = {.len = 0};
    a->session.database = items[0].database;
    for (; count < left && count < APPLY_BURST_COMMANDS && argv <= a->args + APPLY_BURST_ARGS &&
           items[count].database == items[0].database;
         count++) {
        for (; fetched < left && fetched <= count + AHEAD; fetched++) {
            __builtin_prefetch(bytes.data + items[fetched].at);
            __builtin_prefetch(bytes.data + items[fetched].at + CACHE_LINE);
        }
        struct command_hint *hint = &a->hints[count];
        struct slice rest = slice_from(bytes.data + items[count].at, bytes.len - items[count].at);
        size_t len = apply_parse(rest, &head, argv, &hint->argc);
        CHECK(len > 0 && len != SIZE_MAX); /* the owner has parsed it before */
        if (likely_false(items[count].split)) {
            hint->argc = args_split(argv, hint->argc, a->partition);
            head.again = head.last = false;
        }
        hint->session = &a->session;
        hint->argv = argv;
        hint->again = head.again;
        hint->request_bytes = head.last ? (uint32_t)len : 0; /* only the short parser sets last */
        argv += hint->argc;
    }
    return count;
}

/* Runs a burst, up to a command that continues in time slices or ends after until_tsc. */
static void burst_run(struct apply_lcore *a, uint64_t until_tsc)
{
    struct worker *w = a->session.worker;
    const struct command_hint *hints = a->hints;
    uint32_t count = burst_parse(a), done = 0;
    command_prefetch(a->hints, count);
    command_burst_begin(w);
    w->ks->applying = true;
    do {
        uint32_t sets = pipeline_apply_sets(&hints[done], count - done);
        if (sets == 0 && done + KS_VALUES_AHEAD < count)
            command_prefetch_again(w->ks, &hints[done + KS_VALUES_AHEAD]);
        if (sets == 0)
            execute(a, &hints[done]);
        done += sets > 0 ? sets : 1;
    } while (result_check(a) && !a->abandons && done < count && w->tsc < until_tsc);
    w->ks->applying = false;
    command_burst_end(w);
    for (uint32_t i = 0; a->batch->on_key && i < done; i++) {
        if (command_hint_has_key(&hints[i]))
            a->batch->on_key(w, hints[i].command, &hints[i].first.key);
    }
    a->next += done;
}

/* ---- partitions ---- */

/* An lcore that is short of memory leaves the work to the others. The owner cannot. */
static bool may_take(const struct worker *w)
{
    return (!w->ks->crowded && !(w->write_limits & WRITES_NO_MEMORY)) ||
           atomic_load_explicit(&w->exec->apply->owner, memory_order_relaxed) == w;
}

/* Each lcore starts at a partition of its own, so that most slots stay in one lcore's cache from
 * batch to batch. Returns false if none is left. */
static bool partition_take(struct apply_lcore *a)
{
    const struct worker *w = a->session.worker;
    struct apply_node *node = w->exec->apply;
    unsigned first = w->id * APPLY_PARTITIONS / w->node->lcore_count;
    uint64_t untaken = atomic_load_explicit(&node->untaken, memory_order_relaxed);
    while (untaken != 0 && may_take(w)) {
        uint64_t later = untaken >> first << first;
        a->partition = (unsigned)__builtin_ctzll(later != 0 ? later : untaken);
        if (atomic_compare_exchange_weak_explicit(&node->untaken, &untaken,
                                                  untaken & ~(UINT64_C(1) << a->partition),
                                                  memory_order_acquire, memory_order_relaxed)) {
            a->batch = node->batch;
            a->next = 0;
            a->abandons = false;
            return true;
        }
    }
    return false;
}

static void partition_end(struct apply_lcore *a)
{
    struct apply_node *node = a->session.worker->exec->apply;
    struct worker *owner = a->batch->owner;
    uint64_t bit = UINT64_C(1) << a->partition;
    a->batch = NULL; /* the owner may reuse it as soon as the bit is clear */
    if (atomic_fetch_and_explicit(&node->pending, ~bit, memory_order_release) == bit)
        mailbox_wake(&owner->mailbox);
}

bool apply_run_slow(struct worker *w)
{
    struct apply_lcore *a = w->exec->applier;
    bool takes = !a->skips_turn, worked = false;
    uint64_t until_tsc = 0;
    a->skips_turn = false;
    apply_readers_follow(w);
    while ((a->batch || (takes && partition_take(a))) && result_check(a)) {
        if (a->next == a->batch->counts[a->partition] || a->abandons) {
            partition_end(a);
        } else if (until_tsc == 0 || w->tsc < until_tsc) {
            int64_t used = ks_own_used_bytes(w->ks);
            if (until_tsc == 0)
                until_tsc = clock_tsc() + TURN_US * clock_tsc_hz() / 1000000;
            burst_run(a, until_tsc);
            if (!a->batch->isolated)
                atomic_fetch_add_explicit(&a->batch->grown_bytes, ks_own_used_bytes(w->ks) - used,
                                          memory_order_relaxed);
        } else {
            break;
        }
        worked = true;
        takes &= until_tsc == 0 || w->tsc < until_tsc;
    }
    return worked;
}
