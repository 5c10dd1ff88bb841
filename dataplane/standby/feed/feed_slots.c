/* Sets of hash slots, and the slots of a command. */
#include <stdlib.h>
#include "cluster_view.h"
#include "feed_link.h"

void slots_add(struct hash_slot_set *set, const struct hash_slot_set *other)
{
    for (unsigned i = 0; i < count_of(set->words); i++)
        set->words[i] |= other->words[i];
}

void slots_remove(struct hash_slot_set *set, const struct hash_slot_set *other)
{
    for (unsigned i = 0; i < count_of(set->words); i++)
        set->words[i] &= ~other->words[i];
}

void slots_keep(struct hash_slot_set *set, const struct hash_slot_set *other)
{
    for (unsigned i = 0; i < count_of(set->words); i++)
        set->words[i] &= other->words[i];
}

unsigned slots_next(const struct hash_slot_set *set, unsigned slot)
{
    for (; slot < SLOTS; slot = (slot | 63) + 1) {
        uint64_t word = set->words[slot / 64] >> slot % 64;
        if (word != 0)
            return slot + (unsigned)__builtin_ctzll(word);
    }
    return SLOTS;
}

struct hash_slot_set slots_at_rest(const struct cluster_view *view)
{
    struct hash_slot_set set = {0};
    for (unsigned slot = 0; slot < SLOTS && view->self_primary != CLUSTER_VIEW_NONE; slot++)
        if ((cluster_view_entry(view, slot) & ~CLUSTER_VIEW_HELD) == view->self_primary)
            set.words[slot / 64] |= UINT64_C(1) << slot % 64;
    return set;
}

/* ---- commands ---- */

static void several_find(const struct call *c, const uint32_t *at, struct command_slots *several)
{
    bool written[KS_LOCK_MANY_MAX], known = c->key_count <= KS_LOCK_MANY_MAX;
    if (known)
        command_keys_written(c->command, c->argv, c->argc, written, c->key_count);
    *several = (struct command_slots){0};
    for (uint32_t i = 0; i < c->key_count; i++) {
        unsigned slot = key_slot(c->argv[at[i]]);
        hash_slot_set_add(&several->all, slot, slot);
        if (!known || written[i])
            hash_slot_set_add(&several->written, slot, slot);
    }
}

unsigned feed_command_slot(struct feed_link *l, const struct command *command,
                           const struct slice *argv, uint32_t argc, struct command_slots *several)
{
    if (likely_true(command->flags & CMD_ONE_KEY))
        return key_slot(argv[command->keys[0].begin]);
    uint32_t few[COMMAND_KEYS_INLINE], *at = few;
    int count = command_keys(command, argv, argc, at, COMMAND_KEYS_INLINE);
    if (count > COMMAND_KEYS_INLINE && (at = malloc((size_t)count * sizeof(*at))))
        count = command_keys(command, argv, argc, at, (uint32_t)count);
    if (!at)
        feed_out_of_memory(l);
    unsigned slot = at && count > 0 ? key_slot(argv[at[0]]) : FEED_NO_KEYS;
    for (int i = 1; i < count && slot < SLOTS; i++)
        if (key_slot(argv[at[i]]) != slot)
            slot = FEED_SEVERAL_SLOTS;
    if (slot == FEED_SEVERAL_SLOTS) {
        const struct call c = {
            .command = command, .argv = argv, .argc = argc, .key_count = (uint32_t)count};
        several_find(&c, at, several);
    }
    if (at != few)
        free(at);
    return slot;
}

uint32_t feed_command_step(const struct command *command, uint32_t argc)
{
    const char *name = command->full_name;
    if (strcmp(name, "mset") == 0 || strcmp(name, "msetnx") == 0)
        return argc % 2 == 1 ? 2 : 0;
    return strcmp(name, "del") == 0 || strcmp(name, "unlink") == 0;
}

/* PFCOUNT caches its result in the value. */
bool feed_command_writes(const struct command *command)
{
    return command->flags & CMD_WRITE ||
           (command->flags & CMD_MAY_REPLICATE && command->acl & ACL_HYPERLOGLOG);
}
