#include "apply_pipe.h"

bool apply_pipe_init(struct apply_pipe *p, struct worker *w, bool isolated)
{
    *p = (struct apply_pipe){.last = apply_batch_new(w), .next = apply_batch_new(w)};
    if (!p->last || !p->next)
        return false;
    p->last->isolated = p->next->isolated = isolated;
    return true;
}

void apply_pipe_fini(struct apply_pipe *p)
{
    apply_batch_free(p->last);
    apply_batch_free(p->next);
}

enum apply_route apply_pipe_route(struct apply_pipe *p, const struct command *command,
                                  const struct slice *argv, uint32_t argc, struct apply_item item)
{
    uint64_t partitions = apply_partitions_of(command, argv, argc);
    item.split = (partitions & (partitions - 1)) != 0;
    if (partitions == 0 || (item.split && !apply_may_split(command, argc)))
        return APPLY_ALONE;
    for (; partitions != 0; partitions &= partitions - 1) {
        if (!apply_batch_add(p->next, (unsigned)__builtin_ctzll(partitions), item)) {
            apply_batch_truncate(p->next, item.at);
            return APPLY_FULL;
        }
    }
    return APPLY_ROUTED;
}

enum apply_readiness apply_pipe_prepare(struct apply_pipe *p)
{
    enum apply_readiness readiness = apply_batch_prepare(p->next);
    p->prepares = readiness == APPLY_WAITS;
    return readiness;
}

void apply_pipe_cancel(struct apply_pipe *p)
{
    apply_batch_cancel(p->next);
    p->prepares = false;
}

void apply_pipe_start(struct apply_pipe *p, struct slice bytes)
{
    struct apply_batch *started = p->next;
    apply_batch_start(started, bytes);
    p->next = p->last;
    p->last = started;
    p->runs = true;
    apply_batch_truncate(p->next, 0);
}

bool apply_pipe_finish(struct apply_pipe *p, struct apply_result *result)
{
    struct apply_batch *b = p->last;
    if (!apply_batch_finish(b))
        return false;
    p->runs = false;
    *result = (struct apply_result){
        .failures = atomic_load_explicit(&b->failures, memory_order_relaxed),
        .failed = atomic_load_explicit(&b->failed, memory_order_relaxed),
        .no_memory = atomic_load_explicit(&b->no_memory, memory_order_relaxed),
        .grown_bytes = atomic_load_explicit(&b->grown_bytes, memory_order_relaxed)};
    return true;
}
