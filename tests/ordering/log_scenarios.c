/* The replication log (replication/log/) and the byte chain that holds it. Each command in the log
 * has one lower-case letter, so that their order can be checked. */
#include <ctype.h>
#include <stdlib.h>
#include "config.h"
#include "model.h"
#include "repl_feed.h"

static struct node node = {.lcore_count = 2};
static struct worker first, second;
static struct repl_log *shared;
static struct chain_reader reader;

enum { SLOT_SHARED = 1, SLOT_OWN };
static uint8_t next_letter = 'a'; /* under the lock of SLOT_SHARED */

static void on_change(void *worker, uint16_t slot)
{
    repl_on_change(worker);
}

static void worker_setup(struct worker *w, struct keyspace *k, unsigned id)
{
    *w = (struct worker){.id = id, .node = &node, .ks = ks_new(k, id, 1), .config = config_get()};
    CHECK(w->ks && repl_feed_init(w));
    w->ks->hook_arg = w;
    w->ks->on_change = on_change;
    /* The first lock allocates. */
    ks_lock(w->ks, SLOT_SHARED);
    ks_unlock(w->ks, SLOT_SHARED);
}

static void setup(void)
{
    static const struct object_ops *const ops[OBJ_TYPES];
    model_ignore(metrics_lcore, sizeof(metrics_lcore));
    config_publish(config_new());
    struct keyspace *k = keyspace_new(ops, 1);
    CHECK(k && (shared = node.repl_log = repl_log_new(k)));
    worker_setup(&first, k, 0);
    worker_setup(&second, k, 1);
    repl_log_switch(shared, true);
    CHECK(repl_log_open(shared, &reader, 0));
}

/* Checks that the letters in the log so far are consecutive. Returns their number. */
static unsigned letters_in_log(void)
{
    struct slice bytes = chain_reader_peek(&reader);
    unsigned count = 0;
    for (size_t i = 0; i < bytes.len; i++)
        if (islower(bytes.data[i]))
            CHECK(bytes.data[i] == 'a' + count++);
    return count;
}

static void all_are_merged_in_order(void)
{
    CHECK(repl_log_settled(shared));
    CHECK('a' + letters_in_log() == next_letter);
}

/* ---- submitting, and the hand-over of the sequencer's role ---- */

/* As in dispatch: the unit is placed under the lock, and may end after it. */
static void command(struct worker *w)
{
    CHECK(repl_begin(w, false));
    ks_lock(w->ks, SLOT_SHARED);
    repl_on_change(w);
    uint8_t letter = next_letter++;
    ks_unlock(w->ks, SLOT_SHARED);
    repl_ran(w, &(struct slice){&letter, 1}, 1);
    (void)repl_end(w);
}

static void first_writes(void)
{
    command(&first);
}

static void second_writes(void)
{
    command(&second);
}

static void merge(void)
{
    (void)repl_log_merge(shared);
}

static void second_writes_and_merges(void)
{
    command(&second);
    merge();
}

static void merge_and_check(void)
{
    merge();
    all_are_merged_in_order();
}

static void nothing_is_left_behind(void)
{
    if (repl_log_is_unfinished(shared))
        merge();
    all_are_merged_in_order();
}

static void setup_one_submitted(void)
{
    setup();
    command(&first);
}

/* ---- stamps ---- */

static void slot_set(struct worker *w, uint16_t slot)
{
    uint8_t letter = '-';
    const struct slice argv[] = {slice_str("SET"), slice_str("K"), {&letter, 1}};
    repl_begin(w, false);
    ks_lock(w->ks, slot);
    repl_on_change(w);
    if (slot == SLOT_SHARED)
        letter = next_letter++;
    ks_unlock(w->ks, slot);
    repl_ran(w, argv, count_of(argv));
    (void)repl_end(w);
}

static void setup_bundle_open(void)
{
    setup();
    repl_burst_begin(&first);
    slot_set(&first, SLOT_OWN);
}

static void first_continues_its_bundle(void)
{
    slot_set(&first, SLOT_SHARED);
    repl_burst_end(&first);
}

static struct key shared_key(void)
{
    return (struct key){
        .name = slice_str("K"), .hash = key_hash(slice_str("K")), .slot = SLOT_SHARED};
}

static void put(struct worker *w, uint8_t letter)
{
    struct key key = shared_key();
    struct slice value = {&letter, 1};
    CHECK(repl_begin(w, false));
    ks_lock(w->ks, key.slot);
    struct entry *e = ks_entry_string(w->ks, &key, value, EXPIRY_NONE);
    CHECK(e);
    ks_put(w->ks, &key, e);
    ks_unlock(w->ks, key.slot);
    repl_ran(w, &value, 1);
    (void)repl_end(w);
}

static void setup_key(void)
{
    setup_bundle_open();
    put(&first, '-');
    next_letter = 'c';
}

static void second_puts(void)
{
    put(&second, 'a');
}

/* A client reads the other lcore's change without a lock, and then writes another slot. */
static void first_reads_and_writes(void)
{
    struct key key = shared_key();
    const struct entry *e = ks_get(first.ks, &key, KS_READ_NO_TOUCH);
    model_assume(e && entry_string(e).data[0] == 'a');
    repl_read(&first, key.slot);
    ks_lock(first.ks, SLOT_OWN);
    repl_record(&first, 0, &(struct slice){(const uint8_t *)"b", 1}, 1);
    ks_unlock(first.ks, SLOT_OWN);
    repl_burst_end(&first);
}

/* ---- readers of the log ---- */

/* As a replica's lcore and the AOF writer do. */
static void read_log(void)
{
    (void)letters_in_log();
}

static void end_is_readable(void)
{
    uint64_t end = repl_log_end(shared);
    CHECK(chain_reader_peek(&reader).len >= end);
}

/* As WAIT does. */
static void bundle_has_end(void)
{
    CHECK(repl_bundle_end(shared, 1) > 0);
}

/* It may publish a span that the other thread has copied. */
static void merge_and_read(void)
{
    merge();
    read_log();
}

/* ---- reuse of a bundle's memory, and a cell with two bundles ---- */

static void first_reuses_its_block(void)
{
    repl_blocks_release(&first.repl->blocks, repl_log_merged(shared));
    command(&first);
}

/* Pretends that other lcores have taken all numbers up to the one that has the first cell again. */
static void setup_all_cells_taken(void)
{
    setup_one_submitted();
    atomic_init(&shared->taken, REPL_CELLS);
}

static void both_are_merged(void)
{
    merge();
    CHECK(repl_log_merged(shared) == 1);
    shared->placed = REPL_CELLS;
    merge_and_check();
}

/* ---- a byte chain with blocks of two bytes ---- */

static struct byte_chain *chain;

static void setup_chain(void)
{
    chain = byte_chain_new(0, 2);
    CHECK(chain && chain_reader_open(&reader, chain, 0));
}

static void append_and_trim(void)
{
    CHECK(byte_chain_append(chain, "abc", 3));
    byte_chain_trim(chain, 3);
}

static void read_blocks(void)
{
    for (unsigned i = 0; i < 2; i++) {
        struct slice bytes = chain_reader_peek(&reader);
        CHECK(bytes.len == 0 || bytes.data[0] == 'a' + reader.offset);
        chain_reader_skip(&reader, bytes.len);
    }
    chain_reader_close(&reader);
}

static void setup_two_blocks(void)
{
    setup_chain();
    CHECK(byte_chain_append(chain, "abcd", 4));
}

static void recycle_and_append(void)
{
    byte_chain_recycle(chain, 2);
    CHECK(byte_chain_append(chain, "e", 1));
}

const struct model_scenario log_scenarios[] = {
    {"submit", setup, .threads = {first_writes, merge}, .finish = merge_and_check,
     .mutants = {"repl_log_submit rmw", "bundle_remove load"}},
    {"sequencer_hand_over", setup_one_submitted, .threads = {merge, second_writes_and_merges},
     .finish = nothing_is_left_behind, .mutants = {"turn_begin rmw", "turn_end rmw"}},
    {"stamp", setup_bundle_open, .threads = {second_writes, first_continues_its_bundle},
     .finish = merge_and_check, .mutants = {"slot_try_lock rmw"}},
    {"write_after_read", setup_key, .threads = {second_puts, first_reads_and_writes},
     .finish = merge_and_check, .mutants = {"bucket_store store", "bucket_word load"}},
    {"span_copy", setup_one_submitted, .threads = {merge, merge_and_read},
     .finish = nothing_is_left_behind, .mutants = {"span_copy store", "spans_publish load"}},
    {"log_reader", setup_one_submitted, .threads = {merge, read_log},
     .mutants = {"byte_chain_publish store len", "chain_reader_peek load len"}},
    {"log_end", setup_one_submitted, .threads = {merge, end_is_readable},
     .mutants = {"end_advance store l->end", "repl_log_end load"}},
    {"bundle_end", setup_one_submitted, .threads = {merge, bundle_has_end},
     .mutants = {"end_advance store merged", "repl_log_merged load"}},
    {"block_reuse", setup_one_submitted, .threads = {merge, first_reuses_its_block},
     .finish = merge_and_check, .mutants = {"end_advance store merged", "repl_log_merged load"}},
    {"shared_cell", setup_all_cells_taken, .threads = {second_writes, merge},
     .finish = both_are_merged, .mutants = {"repl_log_submit rmw", "bundle_remove load"}},
    {"chain_blocks", setup_chain, .threads = {append_and_trim, read_blocks},
     .mutants = {"byte_chain_publish store len", "block_put rmw"}},
    {"chain_recycle", setup_two_blocks, .threads = {recycle_and_append, read_blocks},
     .mutants = {"spare_take load refs"}},
    {NULL},
};
