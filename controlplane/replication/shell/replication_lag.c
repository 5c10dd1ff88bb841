/* How old a replica's data may be. The cluster bus, or else the probe, reports where the primary's
 * log ended at some time. Once this node's log has reached that mark, its data is that fresh. */
#include <string.h>
#include "config.h"
#include "replication_private.h"

static bool link_is_up(const struct repl_shell *s)
{
    return s->view.role == REPL_ROLE_REPLICA && s->view.link == REPL_LINK_CONNECTED;
}

static void fresh_set(struct repl_shell *s, uint64_t fresh_us)
{
    atomic_store_explicit(&s->host.shared->incoming.fresh_us, fresh_us, memory_order_relaxed);
}

static void mark_check(struct repl_shell *s)
{
    if (link_is_up(s) && s->mark.at_us > 0 && s->host.log(s->host.arg).end >= s->mark.offset)
        fresh_set(s, s->mark.at_us);
}

/* A mark is kept until it is reached: under constant writes, the newest one never is. A log that is
 * shorter than it was is another one. */
void repl_shell_primary_at(struct repl_shell *s, uint64_t offset, uint64_t at_us)
{
    mark_check(s);
    if (s->mark.at_us > 0 && s->host.log(s->host.arg).end < s->mark.offset &&
        offset >= s->mark.offset)
        return;
    s->mark.offset = offset;
    s->mark.at_us = at_us;
    mark_check(s);
}

/* Behind a load balancer or a floating IP, the probe may reach another server than the link. */
static void on_sampled(void *shell, const struct lag_sample *sample)
{
    struct repl_shell *s = shell;
    if (strcmp(sample->replid, s->ids.replid) == 0)
        repl_shell_primary_at(s, sample->offset, sample->at_us);
}

void repl_lag_init(struct repl_shell *s)
{
    s->probe = (struct lag_probe){.sampled = on_sampled, .arg = s};
}

void repl_lag_round(struct repl_shell *s, uint64_t now_us)
{
    mark_check(s);
    if (link_is_up(s) && !s->stopped && !config_get()->cluster_enabled)
        lag_probe_poll(&s->probe, s->following.links, &s->following.target, now_us);
}

/* A cluster has no chains, so a new primary's data is never older than a mark of the former one. */
void repl_lag_forget(struct repl_shell *s)
{
    if (config_get()->cluster_enabled)
        return;
    s->mark.at_us = 0;
    fresh_set(s, 0);
}
