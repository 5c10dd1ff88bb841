#include "replication_shell.h"
#include <stdlib.h>
#include <string.h>
#include "clock.h"
#include "replication_private.h"
#include "reserve.h"

#define ROUND_US 100000
#define GRACE_POLL_US 1000

void repl_shell_publish(struct repl_shell *s)
{
    struct repl_view *view = must_malloc(sizeof(*view));
    repl_history_follow(s);
    s->view.version++;
    memcpy(s->view.replid, s->ids.replid, sizeof(s->view.replid));
    memcpy(s->view.replid2, s->ids.replid2, sizeof(s->view.replid2));
    s->view.second_offset = s->ids.second_offset;
    *view = s->view;
    retire_nowait(&s->retired, repl_view_publish(s->host.shared, view));
}

struct repl_shell *repl_shell_new(const struct repl_host *host)
{
    struct repl_shell *s = must_calloc(1, sizeof(*s));
    uint64_t seed;
    s->host = *host;
    random_secret(&seed, sizeof(seed));
    rng_seed(&s->rng, seed);
    repl_ids_renew(&s->ids, &s->rng);
    memcpy(s->replica_id, s->ids.replid, sizeof(s->replica_id));
    primary_init(&s->primary, &s->ids, &s->rng);
    repl_replica_new(s);
    repl_lag_init(s);
    repl_shell_publish(s);
    return s;
}

void repl_shell_round(struct repl_shell *s, uint64_t now_us)
{
    retirement_poll(&s->retired);
    repl_replica_round(s, now_us);
    repl_history_round(s);
    if (now_us < s->round_due_us)
        return;
    repl_lag_round(s, now_us);
    s->round_due_us = now_us + ROUND_US;
    repl_primary_round(s, now_us);
    repl_failover_round(s, now_us);
    repl_yield_round(s, now_us);
}

void repl_shell_configure(struct repl_shell *s)
{
    s->round_due_us = 0;
}

uint64_t repl_shell_next_us(const struct repl_shell *s)
{
    uint64_t poll_us = s->retired.grace != NULL ? clock_now_us() + GRACE_POLL_US : UINT64_MAX;
    uint64_t replica_us = repl_replica_next_us(s);
    poll_us = replica_us < poll_us ? replica_us : poll_us;
    /* A round may wait a little for the thread's other ticks, and then keeps their rhythm. */
    uint64_t round_us = s->round_due_us + ROUND_US / 2;
    return poll_us < round_us ? poll_us : round_us;
}

void repl_shell_stop(struct repl_shell *s)
{
    s->stopped = true;
    repl_replica_stop(s);
    lag_probe_close(&s->probe);
}

void repl_shell_joined(struct repl_shell *s)
{
    repl_writes_go_on(s);
}

void repl_shell_free(struct repl_shell *s)
{
    repl_primary_free(s);
    repl_replica_free(s);
    replicas_marker_close(&s->yield.marker);
    retire_nowait(&s->retired, repl_view_publish(s->host.shared, NULL));
    retirement_end(&s->retired);
    free(s);
}
