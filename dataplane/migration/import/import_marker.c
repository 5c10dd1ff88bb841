/* Marks the start and the end of an import in the replication log, in Valkey's words. Replicas that
 * do not know CLUSTER SYNCSLOTS get only the keys and their deletion (syncslots_mask.h). */
#include <stdlib.h>
#include "import_private.h"
#include "numbers.h"
#include "repl_feed.h"
#include "replicas_worker.h"
#include "reserve.h"
#include "turn.h"

#define WORD(text) slice_from(text, sizeof(text) - 1)

/* Behaves like a write to a key, so that no marker enters the log during a write barrier. The role
 * changes in such a barrier, and only the primary's stream may enter the log of a replica. */
static bool mark(struct worker *w, const struct slice *argv, uint32_t argc)
{
    const struct key key = key_of(WORD("import"));
    atomic_store_explicit(&w->node->replicas->has_syncslots, true, memory_order_relaxed);
    bool allowed = !ks_lock(w->ks, key.slot) || ks_turn_allows(w->ks, TURN_OTHER, &key);
    if (allowed && !import_node_follows(w))
        repl_record(w, 0, argv, argc);
    ks_unlock(w->ks, key.slot);
    return allowed;
}

bool import_mark_start(struct import *job)
{
    const struct slice head[] = {WORD("CLUSTER"),      WORD("SYNCSLOTS"),      WORD("ESTABLISH"),
                                 WORD("SOURCE"),       slice_str(job->source), WORD("NAME"),
                                 slice_str(job->name), WORD("SLOTSRANGE")};
    size_t numbers = 2 * (size_t)hash_slot_set_ranges(&job->slots);
    struct slice *argv = must_malloc(sizeof(head) + numbers * (sizeof(*argv) + NUMBER_TEXT_SIZE));
    char *text = (char *)(argv + count_of(head) + numbers);
    uint32_t argc = count_of(head);
    memcpy(argv, head, sizeof(head));
    for (unsigned first = 0, last; hash_slot_set_next_range(&job->slots, &first, &last);
         first = last + 1) {
        argv[argc++] = slice_from(text, format_u64(text, first));
        text += NUMBER_TEXT_SIZE;
        argv[argc++] = slice_from(text, format_u64(text, last));
        text += NUMBER_TEXT_SIZE;
    }
    bool done = mark(job->worker, argv, argc);
    free(argv);
    return done;
}

bool import_mark_end(struct import *job)
{
    const struct slice argv[] = {WORD("CLUSTER"),
                                 WORD("SYNCSLOTS"),
                                 WORD("FINISH"),
                                 WORD("STATE"),
                                 slice_str(job->succeeded ? "SUCCESS" : "FAILED"),
                                 WORD("NAME"),
                                 slice_str(job->name),
                                 WORD("MESSAGE"),
                                 slice_str(job->failure)};
    return mark(job->worker, argv, (uint32_t)count_of(argv) - (job->failure[0] ? 0 : 2));
}
