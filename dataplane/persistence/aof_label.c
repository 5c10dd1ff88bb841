/* Writes the annotations of copy_position.h. A new label is placed at a boundary of the log that
 * the thread has read after the label, so the commands before it include all that the data had when
 * it got the label. */
#include "aof_thread.h"

void aof_label_begin(struct aof *a, const struct copy_tracker *tracker, bool advances)
{
    a->label = (struct aof_label){
        .tracker = tracker, .written = advances ? UINT64_MAX : 0, .due_at = a->log.offset};
}

uint64_t aof_label_limit(struct aof *a)
{
    struct aof_label *l = &a->label;
    if (likely_true(l->due == l->written)) {
        uint64_t label = atomic_load_explicit(&l->tracker->label, memory_order_acquire);
        if (likely_true(label == l->written))
            return UINT64_MAX;
        uint64_t boundary = aof_boundary(a);
        if (boundary == UINT64_MAX)
            return UINT64_MAX;
        if (boundary < a->log.offset)
            return 0; /* the log is about to publish the next one */
        l->due = label;
        l->due_at = boundary;
    }
    if (a->log.offset < l->due_at)
        return l->due_at - a->log.offset;
    char text[COPY_TEXT_SIZE];
    if (!aof_append_text(a, copy_annotation_print((struct copy_position){l->due, l->due_at}, text)))
        return 0;
    l->written = l->due;
    return UINT64_MAX;
}
