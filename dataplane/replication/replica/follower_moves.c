/* Follows the atomic slot migrations of the primary (slot_moves.h). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "cluster_view.h"
#include "follower_private.h"
#include "log.h"
#include "numbers.h"
#include "persistence_worker.h"
#include "replicas_worker.h"
#include "reserve.h"
#include "slot_drop.h"

/* ---- CLUSTER SYNCSLOTS ---- */

/* Returns the argument that follows the keyword, or an empty slice. */
static struct slice option_value(const struct command_hint *c, const char *keyword)
{
    for (uint32_t i = 3; i + 1 < c->argc; i++)
        if (slice_equal_word(c->argv[i], keyword))
            return c->argv[i + 1];
    return slice_from(NULL, 0);
}

/* Handles ESTABLISH SOURCE id NAME name SLOTSRANGE first last ..., with the options in any order.
 * Returns false if out of memory. */
static bool establish(struct slot_moves *moves, const struct command_hint *c)
{
    struct hash_slot_set slots = {0};
    unsigned first, last;
    uint32_t at = 3;
    while (at < c->argc && !slice_equal_word(c->argv[at], "slotsrange"))
        at++;
    for (at++; at + 1 < c->argc && slot_number_parse(c->argv[at], &first) &&
               slot_number_parse(c->argv[at + 1], &last);
         at += 2)
        hash_slot_set_add(&slots, first, last);
    return slot_moves_import(moves, option_value(c, "name"), &slots);
}

/* An import that an AOF leaves unfinished is cleaned up after loading, and a standalone node serves
 * all slots. Other subcommands concern only the two primaries. */
enum inspected follower_moves_inspect(struct follower *f, const struct command_hint *c)
{
    struct node *node = f->worker->node;
    struct slot_moves *moves = &node->persistence->moves;
    bool noted = true;
    atomic_store_explicit(&node->replicas->has_syncslots, true, memory_order_relaxed);
    if (!node->cluster || c->argc < 3)
        return INSPECTED_DONE;
    if (slice_equal_word(c->argv[2], "establish"))
        noted = establish(moves, c);
    else if (slice_equal_word(c->argv[2], "finish"))
        slot_moves_finish(moves, option_value(c, "name"));
    else if (slice_equal_word(c->argv[2], "conf") && !f->link->file)
        noted = slot_moves_task(moves, option_value(c, "asm-task"));
    if (noted)
        return INSPECTED_DONE;
    follower_fail(f, FOLLOWER_GOES_ON, "no memory to record a slot migration");
    return INSPECTED_STOP;
}

/* ---- promotion ---- */

/* Tells the shard's other replicas that the migration has ended. They would otherwise hide its
 * slots forever. */
static void failure_propagate(struct node *node, const struct slot_move *move)
{
    static const char redis[] =
        "*5\r\n$7\r\nCLUSTER\r\n$9\r\nSYNCSLOTS\r\n$4\r\nCONF\r\n$8\r\nASM-TASK\r\n";
    char *command = must_malloc(sizeof(redis) + NUMBER_TEXT_SIZE + move->len + 5);
    size_t len = (size_t)sprintf(command, "%s$%zu\r\n", redis, move->len);
    memcpy(command + len, move->text, move->len);
    len += move->len;
    command[len++] = '\r';
    command[len++] = '\n';
    atomic_store_explicit(&node->replicas->has_syncslots, true, memory_order_relaxed);
    repl_log_append(node->repl_log, slice_from(command, len), REPL_SAME_DATABASE);
    free(command);
}

/* Returns the number of slots whose keys are deleted. The view may still show this node as a
 * replica. */
static unsigned unserved_drop(struct worker *w, const struct cluster_view *view,
                              const struct hash_slot_set *slots)
{
    unsigned count = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        unsigned owner = cluster_view_entry(view, slot) & CLUSTER_VIEW_OWNER;
        if (!hash_slot_set_has(slots, slot) || owner == CLUSTER_VIEW_SELF ||
            owner == view->self_primary)
            continue;
        slot_drop_order(w, slot);
        count++;
    }
    return count;
}

void follower_abort_moves(struct worker *w)
{
    struct node *node = w->node;
    struct slot_move *list = slot_moves_take_tasks(&node->persistence->moves);
    const struct cluster_view *view = node->cluster ? cluster_view_get(node->cluster) : NULL;
    for (const struct slot_move *move = list; move && view; move = move->next) {
        if (move->state != SLOT_MOVE_UNTRIMMED && repl_log_on(node->repl_log))
            failure_propagate(node, move);
        unsigned count = unserved_drop(w, view, &move->slots);
        if (count > 0)
            log_notice("The former primary left an atomic slot migration unfinished: deleting the "
                       "keys of %u slots that this node does not serve",
                       count);
    }
    slot_move_list_free(list);
}
