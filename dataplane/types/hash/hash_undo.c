#include "hash_undo.h"
#include "listpack.h"
#include "reserve.h"

static void listpack_undo(void *object, const struct undo_step *step,
                          const struct type_limits *limits)
{
    struct container *c = container_allocated(object);
    if (c->form == FORM_TABLE)
        dict_free(c->body);
    else
        free(c->body);
    MUST(c->body = listpack_copy(step->value.data));
    container_form_set(c, (enum container_form)step->number);
}

void hash_undo_begin(const struct hash *h)
{
    struct container c = container_get(h);
    if (c.form != FORM_TABLE)
        undo_log_add(undo_log_of(h),
                     &(struct undo_step){.undo = listpack_undo,
                                         .number = c.form,
                                         .value = slice_from(c.body, listpack_bytes(c.body))});
}

static void field_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    if (step->number)
        MUST(hash_set_value(object, step->name, step->value, limits) != HASH_NO_MEMORY);
    else
        (void)hash_delete(object, step->name);
}

void hash_undo_field(const struct hash *h, struct slice field)
{
    struct undo_log *l = undo_log_of(h);
    if (!l || container_get(h).form != FORM_TABLE)
        return;
    char text[NUMBER_TEXT_SIZE];
    struct undo_step step = {.undo = field_undo, .name = field};
    step.number = hash_get(h, field, &step.value, text);
    undo_log_add(l, &step);
}

static void time_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    MUST(hash_time_set(object, step->name, step->number, limits));
}

void hash_undo_time(const struct hash *h, struct slice field)
{
    struct undo_log *l = undo_log_of(h);
    if (l)
        undo_log_add(l, &(struct undo_step){
                            .undo = time_undo, .name = field, .number = hash_time(h, field)});
}
