#include "string_undo.h"
#include "bigstr_tree.h"
#include "reserve.h"
#include "threshold.h"

#define LOG_BYTES_MAX THRESHOLD(STEPS, 4096, 256)

/* A span beyond the old end gets its zeros back, which a later extension relies on. */
static void bytes_restore(void *object, const struct undo_step *step,
                          const struct type_limits *limits)
{
    struct bigstr *b = object;
    MUST(bigstr_write_own(b, (size_t)step->number, step->value));
    memcpy(&b->len, step->name.data, sizeof(b->len));
}

bool string_undo_save(const struct bigstr *b, size_t offset, struct slice old)
{
    struct undo_log *l = undo_log_of(b);
    if (!l)
        return true;
    const struct undo_step step = {.undo = bytes_restore,
                                   .number = (int64_t)offset,
                                   .name = slice_from(&b->len, sizeof(b->len)),
                                   .value = old};
    if (l->bytes + sizeof(step) + step.name.len + old.len > LOG_BYTES_MAX)
        return false;
    undo_log_add(l, &step);
    return true;
}

struct bigstr *string_undo_rollback(struct undo_log *l, const struct bigstr *b,
                                    const struct pace *pace)
{
    struct bigstr *old;
    MUST(old = bigstr_write(b, 0, slice_from("", 0)));
    undo_log_rollback(l, old, NULL, pace);
    return old;
}
