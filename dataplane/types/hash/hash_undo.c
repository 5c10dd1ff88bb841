#include "hash_undo.h"
#include "reserve.h"

#define FIELD_WAS_ABSENT INT64_MIN /* instead of an expiry time */

static void field_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    const struct dict_item pair = {step->name, step->value, step->number};
    if (step->number != FIELD_WAS_ABSENT)
        MUST(hash_store(object, &pair, limits) != HASH_NO_MEMORY);
    else
        (void)hash_delete(object, step->name);
}

void hash_undo_field(const struct hash *h, struct slice field)
{
    struct undo_log *l = undo_log_of(h);
    if (!l)
        return;
    struct dict_item old = {.expiry_ms = FIELD_WAS_ABSENT};
    (void)dict_find(container_get(h).body, field, &old);
    struct undo_step step = {
        .undo = field_undo, .name = field, .value = old.value, .number = old.expiry_ms};
    undo_log_add(l, &step);
}

static void time_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    MUST(hash_expire(object, step->name, step->number) != HASH_NO_MEMORY);
}

void hash_undo_time(const struct hash *h, struct slice field)
{
    struct undo_log *l = undo_log_of(h);
    if (l)
        undo_log_add(l, &(struct undo_step){
                            .undo = time_undo, .name = field, .number = hash_time(h, field)});
}
