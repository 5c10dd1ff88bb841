#include "apply_batch.h"
#include <stdlib.h>
#include <string.h>
#include "channels.h"
#include "claim.h"
#include "handler.h"
#include "metrics.h"
#include "monitor_line.h"
#include "pause.h"
#include "qsbr.h"
#include "session.h"

#define LCORE_BYTES ((size_t)128 * 1024)
/* A smaller batch does not repay its start, and its partitions are too short for prefetching. The
 * unit is a command, or so many bytes. */
#define WORTHWHILE_UNITS 768
#define UNIT_BYTES 128
/* Each partition of a split command parses all its arguments. */
#define SPLIT_ARGS_MAX 33

static_assert(KS_DATABASES_MAX <= 1 << 10, "apply_item.database holds every database");
static_assert(APPLY_PARTITIONS == 64, "a set of partitions is one word");

/* ---- filling ---- */

struct apply_batch *apply_batch_new(struct worker *owner)
{
    struct apply_batch *b = calloc(1, sizeof(*b));
    if (!b || !(b->claim = claim_new(1))) {
        free(b);
        return NULL;
    }
    b->owner = owner;
    claim_add_intention(b->claim);
    return b;
}

void apply_batch_free(struct apply_batch *b)
{
    if (!b)
        return;
    if (b->requested && ks_claim_cancel(b->owner->ks, b->claim))
        b->requested = false;
    apply_batch_cancel(b);
    claim_free(b->claim);
    free(b);
}

void apply_batch_truncate(struct apply_batch *b, size_t at)
{
    if (at == 0) {
        memset(b->counts, 0, sizeof(b->counts));
        atomic_store_explicit(&b->failures, 0, memory_order_relaxed);
        atomic_store_explicit(&b->no_memory, false, memory_order_relaxed);
        atomic_store_explicit(&b->grown_bytes, 0, memory_order_relaxed);
        return;
    }
    for (unsigned p = 0; p < APPLY_PARTITIONS; p++) {
        while (b->counts[p] > 0 && b->items[p][b->counts[p] - 1].at >= at)
            b->counts[p]--;
    }
}

uint32_t apply_batch_count(const struct apply_batch *b)
{
    uint32_t count = 0;
    for (unsigned p = 0; p < APPLY_PARTITIONS; p++)
        count += b->counts[p];
    return count;
}

size_t apply_bytes_max(const struct node *node)
{
    size_t bytes = node->lcore_count * LCORE_BYTES;
    return bytes < APPLY_BYTES_MAX ? bytes : APPLY_BYTES_MAX;
}

bool apply_is_forced(const struct node *node)
{
    return node->exec->apply->forced;
}

size_t apply_parse_slow(struct slice data, struct slice *argv, uint32_t *argc)
{
    static const struct resp_limits limits = {.bulk_max_bytes = APPLY_COMMAND_BYTES_MAX,
                                              .inline_max_bytes = RESP_INLINE_MAX,
                                              .authenticated = true};
    struct resp_parser parser;
    struct resp_command cmd;
    if (data.len == 0 || data.data[0] != '*')
        return data.len == 0 ? 0 : SIZE_MAX;
    if (data.len > APPLY_COMMAND_BYTES_MAX)
        data.len = APPLY_COMMAND_BYTES_MAX;
    resp_parser_init(&parser);
    enum resp_result result =
        resp_parse(&parser, data, &limits, argv, APPLY_COMMAND_ARGS_MAX, &cmd);
    bool complete = result == RESP_COMMAND && cmd.argv == argv;
    resp_parser_free(&parser);
    if (!complete)
        return result == RESP_MORE && data.len < APPLY_COMMAND_BYTES_MAX ? 0 : SIZE_MAX;
    *argc = cmd.argc;
    return cmd.consumed;
}

/* A command of a batch must never claim the whole keyspace (work.c): it would wait for the batch's
 * own claim. */
uint64_t apply_partitions_of(const struct command *command, const struct slice *argv, uint32_t argc)
{
    const uint32_t kinds = CMD_WRITE | CMD_BLOCKING | CMD_PARKS | CMD_LOCK_ALL;
    uint32_t at[KS_LOCK_MANY_MAX];
    uint64_t partitions = 0;
    if (command->subcommands && argc > 1)
        command = command_sub_lookup(command, argv[1]);
    if (!command || (command->flags & kinds) != CMD_WRITE || !command_arity_fits(command, argc) ||
        command->claims || (command->any_key && command->any_key(argv, argc)))
        return 0;
    if (command->flags & CMD_ONE_KEY)
        return UINT64_C(1) << apply_partition(key_slot(argv[command->keys[0].begin]));
    if (argc > KS_LOCK_MANY_MAX || argc > WORK_WHOLE_ARGS)
        return 0;
    int count = command_keys(command, argv, argc, at, KS_LOCK_MANY_MAX);
    for (int i = 0; i < count; i++)
        partitions |= UINT64_C(1) << apply_partition(key_slot(argv[at[i]]));
    return partitions;
}

bool apply_may_split(const struct command *command, uint32_t argc)
{
    const char *name = command->name;
    if (argc > SPLIT_ARGS_MAX)
        return false;
    return strcmp(name, "mset") == 0 ? argc % 2 == 1
                                     : strcmp(name, "del") == 0 || strcmp(name, "unlink") == 0;
}

bool apply_batch_is_worthwhile(const struct apply_batch *b, size_t bytes)
{
    uint32_t count = apply_batch_count(b), largest = 0;
    if (count == 0 || apply_is_forced(b->owner->node))
        return count > 0;
    for (unsigned p = 0; p < APPLY_PARTITIONS; p++)
        largest = b->counts[p] > largest ? b->counts[p] : largest;
    return (count + bytes / UNIT_BYTES) * (count - largest) / count >= WORTHWHILE_UNITS;
}

/* ---- conditions ---- */

bool apply_has_subscribers(const struct worker *w)
{
    const struct channels *channels = w->node->channels;
    return channels_count(channels, CHANNEL_NAME) > 0 ||
           channels_count(channels, CHANNEL_PATTERN) > 0 ||
           channels_count(channels, CHANNEL_SHARD) > 0;
}

bool apply_order_is_observed(const struct worker *w)
{
    return monitor_is_on(w) || (w->config->notify_events != 0 && apply_has_subscribers(w));
}

bool apply_admits_writes(const struct worker *w)
{
    return !(w->write_limits & (WRITES_HELD | WRITES_BEHIND | WRITES_NO_MEMORY)) &&
           !w->ks->crowded && pause_now(w) == PAUSE_NONE;
}

/* ---- running ---- */

/* Makes it the node's batch. Returns false if the node has another one. */
static bool reserve(struct apply_batch *b)
{
    struct worker *none = NULL;
    if (!b->reserved)
        b->reserved =
            atomic_compare_exchange_strong_explicit(&b->owner->exec->apply->owner, &none, b->owner,
                                                    memory_order_acquire, memory_order_relaxed);
    return b->reserved;
}

/* A reader whose claim has not begun could read its keys in the middle of the batch. One that has
 * begun makes the batch's writes to its keys wait. */
static enum apply_readiness prepare_isolated(struct apply_batch *b)
{
    struct apply_node *node = b->owner->exec->apply;
    if (!b->grace) {
        if (atomic_load_explicit(&node->holding, memory_order_relaxed) != 0 || !reserve(b))
            return APPLY_WAITS;
        atomic_store_explicit(&node->pending, UINT64_MAX, memory_order_release);
        b->grace = qsbr_grace_begin();
    }
    if (!qsbr_grace_passed(b->grace))
        return APPLY_WAITS;
    b->requested = ks_claim_if_all_begun(b->owner->ks, b->claim);
    if (b->requested)
        return APPLY_READY;
    apply_batch_cancel(b);
    return APPLY_REFUSED;
}

/* Runs on any lcore. */
static void claim_granted(void *arg)
{
    struct apply_batch *b = arg;
    atomic_store_explicit(&b->granted, true, memory_order_release);
}

enum apply_readiness apply_batch_prepare(struct apply_batch *b)
{
    if (b->isolated)
        return prepare_isolated(b);
    if (!b->requested) {
        b->requested = true;
        if (ks_claim(b->owner->ks, b->claim, claim_granted, b))
            claim_granted(b);
    }
    return atomic_load_explicit(&b->granted, memory_order_acquire) && reserve(b) ? APPLY_READY
                                                                                 : APPLY_WAITS;
}

void apply_batch_cancel(struct apply_batch *b)
{
    struct apply_node *node = b->owner->exec->apply;
    if (b->reserved) {
        atomic_store_explicit(&node->pending, 0, memory_order_release);
        atomic_store_explicit(&node->owner, NULL, memory_order_release);
    }
    if (b->requested)
        ks_claim_release(b->owner->ks, b->claim);
    if (b->grace)
        qsbr_grace_free(b->grace);
    b->grace = NULL;
    b->reserved = b->requested = false;
    atomic_store_explicit(&b->granted, false, memory_order_relaxed);
}

void apply_batch_start(struct apply_batch *b, struct slice bytes)
{
    const struct node *node = b->owner->node;
    struct apply_node *shared = b->owner->exec->apply;
    uint64_t partitions = 0;
    for (unsigned p = 0; p < APPLY_PARTITIONS; p++)
        partitions |= (uint64_t)(b->counts[p] > 0) << p;
    b->bytes = bytes;
    shared->batch = b;
    atomic_store_explicit(&shared->pending, partitions, memory_order_release);
    atomic_store_explicit(&shared->untaken, partitions, memory_order_release);
    for (unsigned i = 0; i < node->lcore_count; i++)
        mailbox_wake(&node->workers[i]->mailbox);
    metric_inc(apply_batches);
    metric_add(apply_batch_commands, apply_batch_count(b));
}

bool apply_batch_has_untaken(const struct apply_batch *b)
{
    return atomic_load_explicit(&b->owner->exec->apply->untaken, memory_order_relaxed) != 0;
}

bool apply_batch_finish(struct apply_batch *b)
{
    if (apply_pending(b->owner) != 0)
        return false;
    apply_batch_cancel(b);
    return true;
}
