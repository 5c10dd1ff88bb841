#include "replication_shell.h"
#include <stdlib.h>
#include <string.h>
#include "clock.h"
#include "qsbr.h"
#include "replication_private.h"
#include "reserve.h"

#define ROUND_US 100000
#define GRACE_POLL_US 1000

/* What was published before and may still be read. */
struct repl_retired {
    struct repl_retired *next;
    struct qsbr_grace *grace;
    void *memory;
};

void repl_shell_retire(struct repl_shell *s, void *memory)
{
    if (memory == NULL)
        return;
    struct repl_retired *r = must_malloc(sizeof(*r));
    *r = (struct repl_retired){.grace = qsbr_grace_begin(), .memory = memory};
    *s->retired_end = r;
    s->retired_end = &r->next;
}

static void retired_free(struct repl_shell *s)
{
    struct repl_retired *r = s->retired;
    s->retired = r->next;
    if (s->retired == NULL)
        s->retired_end = &s->retired;
    qsbr_grace_free(r->grace);
    free(r->memory);
    free(r);
}

void repl_shell_publish(struct repl_shell *s)
{
    struct repl_view *view = must_malloc(sizeof(*view));
    s->view.version++;
    memcpy(s->view.replid, s->ids.replid, sizeof(s->view.replid));
    memcpy(s->view.replid2, s->ids.replid2, sizeof(s->view.replid2));
    s->view.second_offset = s->ids.second_offset;
    *view = s->view;
    repl_shell_retire(s, (void *)(uintptr_t)repl_view_publish(s->host.shared, view));
}

struct repl_shell *repl_shell_new(const struct repl_host *host)
{
    struct repl_shell *s = must_calloc(1, sizeof(*s));
    uint64_t seed;
    s->host = *host;
    s->retired_end = &s->retired;
    random_secret(&seed, sizeof(seed));
    rng_seed(&s->rng, seed);
    repl_ids_renew(&s->ids, &s->rng);
    primary_init(&s->primary, &s->ids, &s->rng);
    repl_replica_new(s);
    repl_shell_publish(s);
    return s;
}

void repl_shell_round(struct repl_shell *s, uint64_t now_us)
{
    while (s->retired != NULL && qsbr_grace_passed(s->retired->grace))
        retired_free(s);
    repl_replica_round(s, now_us);
    if (now_us < s->round_due_us)
        return;
    repl_fresh_round(s);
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
    uint64_t poll_us = s->retired != NULL ? clock_now_us() + GRACE_POLL_US : UINT64_MAX;
    uint64_t replica_us = repl_replica_next_us(s);
    poll_us = replica_us < poll_us ? replica_us : poll_us;
    return poll_us < s->round_due_us ? poll_us : s->round_due_us;
}

void repl_shell_stop(struct repl_shell *s)
{
    s->stopped = true;
    repl_replica_stop(s);
}

void repl_shell_free(struct repl_shell *s)
{
    repl_primary_free(s);
    repl_replica_free(s);
    replicas_marker_close(&s->yield.marker);
    repl_shell_retire(s, (void *)(uintptr_t)repl_view_publish(s->host.shared, NULL));
    while (s->retired != NULL) {
        while (!qsbr_grace_passed(s->retired->grace))
            qsbr_quiescent();
        retired_free(s);
    }
    free(s);
}
