/* Writes the history annotations of copy_position.h. A branch that no other node knows waits for
 * its first command, so a start without a write leaves the files unchanged. */
#include <sys/stat.h>
#include "aof_rewrite.h"
#include "aof_thread.h"
#include "repl_log.h"

void aof_history_begin(struct aof *a, struct node *node, const struct copy_cursor *loaded)
{
    a->lineage = (struct aof_lineage){.node = node,
                                      .is_new_file = !loaded,
                                      .advances = loaded && loaded->history_advances,
                                      .is_resumable = loaded && loaded->is_resumable};
}

static bool may_resume(const struct aof *a)
{
    return !atomic_load_explicit(&a->resume_forbidden, memory_order_relaxed) &&
           !aof_is_spoilt(a->lineage.node);
}

/* A start would take a newer mtime for writes that the last RDB file lacks (aof_unread.h). */
[[nodiscard]] static bool annotation_append(struct aof *a, struct slice text)
{
    struct stat file;
    bool has_times = fstat(a->fd, &file) == 0;
    if (!aof_append_text(a, text))
        return false;
    if (has_times)
        (void)futimens(a->fd, (const struct timespec[]){file.st_atim, file.st_mtim});
    return true;
}

/* Returns false if the annotation remains due. */
static bool history_end(struct aof *a)
{
    struct aof_lineage *l = &a->lineage;
    if (!annotation_append(a, slice_str(HISTORY_ANNOTATION_END)))
        return false;
    l->version = l->deferred = 0;
    l->advances = l->is_resumable = false;
    return true;
}

void aof_history_close(struct aof *a)
{
    if (a->log.block && a->lineage.is_resumable)
        (void)history_end(a);
}

/* Returns false if the annotation remains due. */
static bool annotate(struct aof *a, uint64_t version, bool has_bytes)
{
    struct aof_lineage *l = &a->lineage;
    char text[HISTORY_ANNOTATION_SIZE];
    const struct history_record record = live_history_get(&l->node->repl.history);
    const struct history_point here = {.log_restarts = a->stamp.restarts,
                                       .log_end = a->log.offset,
                                       .log_written = repl_log_written(a->stamp.log)};
    const struct copy_history history =
        record.is_logged ? history_record_at(&record, here) : (struct copy_history){0};
    /* A timestamp must be the first line of its file (aof_timestamp.c). */
    bool is_urgent =
        l->is_new_file || (record.is_shared && (a->fd_size > 0 || !config_aof_timestamps()));
    if (!has_bytes && (history.count == 0 || !is_urgent)) {
        l->deferred = version + 1;
        return false;
    }
    bool is_resumable = history.count > 0 && record.is_resumable && may_resume(a);
    if ((history.count > 0 || l->advances) &&
        !annotation_append(a, history_annotation_print(&history, is_resumable, text)))
        return false;
    l->advances = history.count > 0;
    l->version = version + 1;
    l->next_branch = history.count > 0 ? history_record_next(&record, here.log_end) : UINT64_MAX;
    l->is_resumable = is_resumable;
    l->is_new_file = false;
    return true;
}

uint64_t aof_history_limit(struct aof *a, bool has_bytes)
{
    struct aof_lineage *l = &a->lineage;
    uint64_t boundary = aof_boundary(a), at = a->log.offset; /* before the version */
    if (likely_false(l->is_resumable && !may_resume(a)) && !history_end(a))
        return 0;
    uint64_t version = atomic_load_explicit(&l->node->repl.history.version, memory_order_acquire);
    bool is_due = l->version != version + 1 || at >= l->next_branch;
    bool is_deferred = !has_bytes && l->deferred == version + 1;
    if (likely_false(is_due) && (is_deferred || !annotate(a, version, has_bytes)))
        return 0;
    uint64_t end = boundary < l->next_branch ? boundary : l->next_branch;
    if (end == UINT64_MAX)
        return UINT64_MAX;
    return end > at ? end - at : 0;
}
