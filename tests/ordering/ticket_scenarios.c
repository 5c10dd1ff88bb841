/* The replication log's tickets (repl_log.c, repl_feed.c) and the byte chain that holds the log.
 * Each command in the log has one argument, a letter, so that their order can be checked. */
#include <ctype.h>
#include <stdlib.h>
#include "model.h"
#include "repl_feed.h"
#include "slot.h"

static struct node node;
static struct worker first, second;
static struct repl_log *shared;
static struct chain_reader reader;

static _Atomic(uint32_t) lock; /* a slot's */
static uint8_t next_letter = 'a';

static void record(struct worker *w, uint8_t letter)
{
    repl_record(w, 0, &(struct slice){&letter, 1}, 1);
}

static void setup(void)
{
    model_ignore(metrics_lcore, sizeof(metrics_lcore));
    first.node = second.node = &node;
    shared = node.repl_log = repl_log_new(NULL);
    CHECK(shared && repl_feed_init(&first) && repl_feed_init(&second));
    atomic_init(&shared->on, true);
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

/* ---- order, publication and the hand-over of the merging flag ---- */

/* As in dispatch: the ticket is taken under the lock, and the record may be committed after it. */
static void command(struct worker *w)
{
    CHECK(repl_begin(w, false));
    slot_lock(&lock);
    repl_on_change(w);
    uint8_t letter = next_letter++;
    slot_unlock(&lock);
    repl_ran(w, &(struct slice){&letter, 1}, 1);
    (void)repl_end(w);
}

static void first_writes(void)
{
    command(&first);
}

static void first_writes_and_merges(void)
{
    command(&first);
    (void)repl_log_merge(shared);
}

static void second_writes_and_merges(void)
{
    command(&second);
    (void)repl_log_merge(shared);
}

static void second_writes(void)
{
    command(&second);
}

static void merge(void)
{
    (void)repl_log_merge(shared);
}

static void merge_and_check(void)
{
    merge();
    all_are_merged_in_order();
}

static void first_writes_series(void)
{
    repl_series_begin(&first, 0);
    for (unsigned i = 0; i < 2; i++) {
        slot_lock(&lock);
        repl_on_change(&first);
        uint8_t letter = next_letter++;
        slot_unlock(&lock);
        repl_ran(&first, &(struct slice){&letter, 1}, 1);
    }
    (void)repl_end(&first);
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
static void ticket_has_end(void)
{
    CHECK(repl_ticket_end(shared, 1) > 0);
}

/* ---- reuse of a record's memory and of a ticket's cell ---- */

static void setup_one_committed(void)
{
    setup();
    command(&first);
}

/* Pretends that other lcores hold all tickets up to the one that reuses the first cell. */
static void setup_all_cells_taken(void)
{
    setup_one_committed();
    atomic_init(&shared->taken, REPL_TICKETS);
}

static void second_records(void)
{
    record(&second, next_letter++);
}

static void reused_cell_is_merged(void)
{
    atomic_store(&shared->merged, REPL_TICKETS);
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

const struct model_scenario ticket_scenarios[] = {
    {"commit", setup, .threads = {first_writes, merge}, .finish = merge_and_check,
     .mutants = {"repl_ticket_commit store", "cell_merge load"}},
    {"merging_hand_over", setup, .threads = {first_writes_and_merges, second_writes_and_merges},
     .finish = all_are_merged_in_order, .mutants = {"repl_log_merge rmw", "merging_end rmw"}},
    {"series", setup, .threads = {first_writes_series, second_writes}, .finish = merge_and_check,
     .mutants = {"slot_try_lock rmw"}},
    {"log_reader", setup_one_committed, .threads = {merge, read_log},
     .mutants = {"byte_chain_append store len", "chain_reader_peek load len"}},
    {"log_end", setup_one_committed, .threads = {merge, end_is_readable},
     .mutants = {"merge_some store l->end", "repl_log_end load"}},
    {"ticket_end", setup_one_committed, .threads = {merge, ticket_has_end},
     .mutants = {"merge_some store merged", "repl_log_merged load"}},
    {"record_reuse", setup_one_committed, .threads = {merge, first_writes},
     .finish = merge_and_check, .mutants = {"record_done store", "block_is_merged load"}},
    {"cell_reuse", setup_all_cells_taken, .threads = {merge, second_records},
     .finish = reused_cell_is_merged, .spin_function = "repl_log_merged", .spin_max = 2,
     .mutants = {"merge_some store merged", "repl_log_merged load"}},
    {"chain_blocks", setup_chain, .threads = {append_and_trim, read_blocks},
     .mutants = {"append_across_blocks store len", "block_put rmw"}},
    {NULL},
};
