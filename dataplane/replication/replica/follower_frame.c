/* Finds the commands of the stream that form a batch, and routes them to its partitions. This is
 * the serial stage of parallel apply. Anything unusual, including every error, closes the batch and
 * is left to follower_apply.c. */
#include "aof.h"
#include "exec_worker.h"
#include "follower_batch.h"
#include "key_slots.h"
#include "metrics.h"
#include "numbers.h"
#include "persistence_worker.h"
#include "stats.h"

struct framer {
    const struct follower *follower;
    struct follower_batch *batch;
    /* Up to the current command. The batch's own span is updated at MULTI and at the end. */
    struct follower_span span;
    bool in_transaction;
    /* The last write whose only key is its first argument. Its repetitions need no checks. */
    const struct command *simple;
    uint32_t simple_argc;
};

void follower_frame_begin(const struct follower *f, struct follower_batch *b, uint16_t database)
{
    apply_batch_truncate(b->pipe->next, 0);
    b->span = (struct follower_span){.database = database};
    b->seen = 0;
    b->closed = false;
    b->notes_ttls = aof_is_on(f->worker->node->persistence->aof);
}

/* The frame_ functions return false if the command cannot join the batch. */

static bool frame_select(struct framer *fr, struct slice number)
{
    int64_t database;
    if (!parse_i64(number, &database) || database < 0 ||
        database >= ks_databases(fr->follower->worker->ks->shared))
        return false;
    fr->span.database = (uint16_t)database;
    fr->span.skipped[SKIPPED_SELECT]++;
    return true;
}

/* A batch is atomic as a whole, so the commands of a transaction need not stay together. */
static bool frame_transaction(struct framer *fr, bool begins)
{
    if (fr->in_transaction == begins)
        return false;
    if (begins)
        fr->batch->span = fr->span;
    fr->in_transaction = begins;
    fr->span.skipped[begins ? SKIPPED_MULTI : SKIPPED_EXEC]++;
    return true;
}

static bool frame_keyless(struct framer *fr, const struct command *command,
                          const struct slice *argv, uint32_t argc)
{
    const struct worker *w = fr->follower->worker;
    if (argc == 1 && (command->flags & CMD_EXEC || slice_equal_word(argv[0], "multi")))
        return frame_transaction(fr, !(command->flags & CMD_EXEC));
    if (argc == 2 && command->role == ROLE_SELECT)
        return frame_select(fr, argv[1]);
    if (argc == 3 && command->role == ROLE_PUBLISH && !w->node->cluster &&
        !apply_has_subscribers(w)) {
        fr->span.skipped[SKIPPED_PUBLISH]++;
        return true;
    }
    if (argc > 1 && slice_equal_word(argv[0], "replconf")) {
        fr->span.acknowledges |= slice_equal_word(argv[1], "getack");
        return true;
    }
    return argc == 1 && command->role == ROLE_PING;
}

static bool frame_any(struct framer *fr, const struct command *command, const struct slice *argv,
                      uint32_t argc)
{
    enum apply_route route =
        apply_pipe_route(fr->batch->pipe, command, argv, argc,
                         apply_item_of(fr->span.len, fr->span.database, false));
    if (route == APPLY_ALONE)
        return frame_keyless(fr, command, argv, argc);
    if (command->flags & CMD_ONE_KEY && command->keys[0].begin == 1 && !command->any_key) {
        fr->simple = command;
        fr->simple_argc = argc;
    }
    return route == APPLY_ROUTED;
}

static inline bool frame_command(struct framer *fr, const struct command *command,
                                 const struct slice *argv, uint32_t argc)
{
    if (!command || (fr->batch->notes_ttls && follower_ttl_is_relative(argv, argc)))
        return false;
    if (likely_false(command != fr->simple || argc != fr->simple_argc))
        return frame_any(fr, command, argv, argc);
    return apply_batch_add(fr->batch->pipe->next, apply_partition(key_slot(argv[1])),
                           apply_item_of(fr->span.len, fr->span.database, false));
}

/* ---- the fast path, for runs of one command ---- */

#define GROUP 64 /* commands that are found before their keys are hashed */
#define RUN_ARGS_MAX 8

static inline uint64_t load64(const uint8_t *at)
{
    uint64_t word;
    memcpy(&word, at, sizeof(word));
    return word;
}

/* The bytes between two arguments: CRLF and a length, six to eight bytes in all. */
#define SEPARATOR_HEADER_MAX 6
struct separator {
    size_t at;
    uint64_t bytes, mask;
};

/* Parses the command at the start of data, and stores the separator before each of the arguments
 * after its key. Returns its length, or 0 if it has another head or needs the general parser. */
static inline size_t layout_parse(const struct short_head *head, struct slice data,
                                  struct separator *separators, uint32_t values)
{
    struct slice name_and_key[2];
    size_t end = short_head_parse(head, data.data, data.len, name_and_key);
    if (end == 0)
        return 0;
    for (uint32_t i = 0; i < values; i++) {
        uint32_t len = 0;
        size_t at = end - 2, header = short_header(data.data + end, data.len - end, '$', &len);
        end += header + len + 2;
        if (header == 0 || header > SEPARATOR_HEADER_MAX || end > data.len ||
            short_load16(data.data + end - 2) != SHORT_CRLF)
            return 0;
        separators[i] = (struct separator){at, load64(data.data + at),
                                           UINT64_MAX >> 8 * (SEPARATOR_HEADER_MAX - header)};
    }
    return end;
}

static inline bool separators_equal(const uint8_t *command, const struct separator *separators,
                                    uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if ((load64(command + separators[i].at) ^ separators[i].bytes) & separators[i].mask)
            return false;
    }
    return true;
}

/* Finds up to GROUP commands that have the cached head, and so many arguments after their key, from
 * starts[0] on. Stores the end of each in the following element, and returns their number. */
static inline __attribute__((always_inline)) uint32_t
run_find(const struct short_head *cached, uint32_t values, struct slice input, uint32_t *starts)
{
    const struct short_head head = *cached; /* a copy, which the stores cannot alias */
    const uint8_t *at = input.data + starts[0], *end = input.data + input.len;
    struct separator separators[RUN_ARGS_MAX - 2];
    uint32_t count = 0;
    size_t len;
    while (count < GROUP &&
           (len = layout_parse(&head, slice_from(at, (size_t)(end - at)), separators, values))) {
        /* A command whose arguments have the same lengths only needs to be compared. */
        do {
            at += len;
            starts[++count] = (uint32_t)(at - input.data);
        } while (
            count < GROUP && len <= (size_t)(end - at) && short_head_equal(&head, at, head.len) &&
            separators_equal(at, separators, values) && short_load16(at + len - 2) == SHORT_CRLF);
    }
    return count;
}

/* Frames repetitions of fr->simple. input ends where the batch is full. */
static void frame_run(struct framer *fr, const struct short_head *head, struct slice input)
{
    struct apply_batch *apply = fr->batch->pipe->next;
    const uint16_t database = fr->span.database;
    uint32_t starts[GROUP + 1], added;
    uint16_t slots[GROUP];
    do {
        starts[0] = (uint32_t)fr->span.len;
        /* With a constant, the only separator stays in registers. */
        uint32_t count = head->argc == 3 ? run_find(head, 1, input, starts)
                                         : run_find(head, head->argc - 2, input, starts);
        key_slots(input.data + head->len, starts, count, head->second_len, slots);
        for (added = 0; added < count; added++) {
            if (!apply_batch_add(apply, apply_partition(slots[added]),
                                 apply_item_of(starts[added], database, false)))
                break;
        }
        fr->span.len = starts[added];
    } while (added == GROUP);
}

/* ---- a batch ---- */

/* Frames MULTI or EXEC as primaries spell them, without disturbing the cached head of the commands
 * around them. Returns false if rest starts with anything else. */
static inline bool frame_marker(struct framer *fr, struct slice rest)
{
    static const char multi[] = "*1\r\n$5\r\nMULTI\r\n", exec[] = "*1\r\n$4\r\nEXEC\r\n";
    bool begins = !fr->in_transaction;
    if (rest.len < sizeof(multi) - 1 || (begins ? memcmp(rest.data, multi, sizeof(multi) - 1)
                                                : memcmp(rest.data, exec, sizeof(exec) - 1)) != 0)
        return false;
    (void)frame_transaction(fr, begins);
    fr->span.len += (begins ? sizeof(multi) : sizeof(exec)) - 1;
    return true;
}

void follower_frame(const struct follower *f, struct follower_batch *b, struct slice input)
{
    struct framer fr = {.follower = f, .batch = b, .span = b->span};
    const size_t bytes_max = apply_bytes_max(f->worker->node);
    const struct slice fitting =
        slice_from(input.data, input.len < bytes_max ? input.len : bytes_max);
    /* A run does not inspect options, of which EX and PX need at least four arguments. */
    const uint32_t run_args_max = b->notes_ttls ? 3 : RUN_ARGS_MAX;
    const struct command *command = NULL;
    struct slice argv[APPLY_COMMAND_ARGS_MAX];
    struct short_head head = {.len = 0};
    uint32_t argc = 0;
    if (b->closed || b->seen == input.len)
        return;
    b->seen = input.len;
    for (;;) {
        struct slice rest = slice_from(input.data + fr.span.len, input.len - fr.span.len);
        if (frame_marker(&fr, slice_from(rest.data, fitting.len - fr.span.len)))
            continue;
        size_t len = apply_parse(rest, &head, argv, &argc);
        if (len == 0)
            break;
        if (len != SIZE_MAX && !head.again && !(command = command_lookup(argv[0])))
            command = command_lookup_renamed(&argv[0], true);
        b->closed = len > bytes_max - fr.span.len || !frame_command(&fr, command, argv, argc);
        if (b->closed)
            break;
        fr.span.len += len;
        if (head.again && argc <= run_args_max && command == fr.simple && argc == fr.simple_argc &&
            !fr.in_transaction)
            frame_run(&fr, &head, fitting);
    }
    if (!fr.in_transaction)
        b->span = fr.span;
    if (fr.in_transaction || b->closed)
        apply_batch_truncate(b->pipe->next, b->span.len);
}

void follower_frame_count(struct worker *w, const struct follower_batch *b)
{
    static const char *const names[SKIPPED_KINDS] = {"multi", "exec", "select", "publish"};
    for (unsigned kind = 0; kind < SKIPPED_KINDS; kind++) {
        struct slice name = slice_str(names[kind]);
        if (b->span.skipped[kind] == 0)
            continue;
        const struct command *command = command_lookup(name);
        if (!command)
            command = command_lookup_renamed(&name, true);
        stat_add(&w->exec->command_stats[command->id].calls, b->span.skipped[kind]);
        metric_add(commands_processed, b->span.skipped[kind]);
    }
}
