/* A node that does not answer is PFAIL to us; once a quorum of the voters says so
 * within two node timeouts it is FAIL, and everybody is told. Redis 7.0 counts reports of primaries
 * without slots too; a majority of those who do not vote means nothing, so we do not. */
#include <stdlib.h>
#include <string.h>
#include "cluster_election.h"
#include "cluster_gossip.h"

/* In node timeouts. */
#define REPORT_VALIDITY 2
#define FAIL_UNDO 2

bool cluster_report_add(struct cluster *c, struct cluster_node *n, struct cluster_node *by)
{
    for (uint32_t i = 0; i < n->report_count; i++)
        if (n->reports[i].by == by) {
            n->reports[i].at_us = c->event_us;
            return false;
        }
    if (n->report_count == n->report_size) {
        uint32_t size = n->report_size ? n->report_size * 2 : 4;
        struct cluster_report *reports = realloc(n->reports, size * sizeof(*reports));
        if (!reports)
            return false; /* the reporter repeats it in its next PING */
        n->reports = reports;
        n->report_size = size;
    }
    n->reports[n->report_count++] = (struct cluster_report){by, c->event_us};
    return true;
}

static bool report_counts(const struct cluster *c, const struct cluster_report *report)
{
    return c->now_us - report->at_us <= cluster_timeout_us(c) * REPORT_VALIDITY &&
           node_votes(c, report->by);
}

uint32_t cluster_report_count(const struct cluster *c, const struct cluster_node *n)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < n->report_count; i++)
        count += report_counts(c, &n->reports[i]);
    return count;
}

static bool is_reporter(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n == c->self || n->voters.report_mark == c->voters.report_mark;
}

/* Marks the reporters first, because a search for each voter would take quadratic time. */
static bool quorum_suspects(struct cluster *c, const struct cluster_node *n)
{
    c->voters.report_mark++;
    for (uint32_t i = 0; i < n->report_count; i++)
        if (report_counts(c, &n->reports[i]))
            n->reports[i].by->voters.report_mark = c->voters.report_mark;
    return cluster_is_quorum(c, is_reporter, NULL);
}

static void failed(struct cluster *c, struct cluster_node *n)
{
    cluster_pfail_set(c, n, false);
    n->flags |= BUS_NODE_FAIL;
    n->fail_us = c->now_us;
    c->health_want = true;
    c->view_want = CLUSTER_WANT_NOW;
    c->pong_want = CLUSTER_WANT_NOW;
    cluster_persist_soon(c);
}

void cluster_suspect(struct cluster *c, struct cluster_node *n)
{
    cluster_log(c, LOG_LEVEL_DEBUG, "*** NODE %s possibly failing", n->id);
    cluster_pfail_set(c, n, true);
    c->health_want = true;
    c->pong_want = CLUSTER_WANT_NOW;
    cluster_spread_suspicion(c);
    election_on_suspected(c, n);
    cluster_fail_if_majority(c, n);
}

void cluster_fail_if_majority(struct cluster *c, struct cluster_node *n)
{
    /* After a stall the TICK decides: what is heard before it is of another time. */
    if (!node_has(n, BUS_NODE_PFAIL) || node_has(n, BUS_NODE_FAIL) || cluster_stall_pending(c))
        return;
    if (!quorum_suspects(c, n))
        return;
    cluster_log(c, LOG_LEVEL_NOTICE, "Marking node " NODE_FORMAT " as failing (quorum reached).",
                NODE_ARGS(n));
    failed(c, n);
    struct cluster_frame *frame = cluster_build_fail(c, n);
    cluster_broadcast(c, frame);
    cluster_frame_put(frame);
    election_on_failed(c, n);
}

void cluster_fail_learnt(struct cluster *c, struct cluster_node *n, const struct cluster_node *by)
{
    if (by == n)
        n->election.resigned_us = c->now_us;
    if (node_has(n, BUS_NODE_FAIL | BUS_NODE_MYSELF | BUS_NODE_HANDSHAKE))
        return;
    cluster_log(c, LOG_LEVEL_NOTICE,
                "FAIL message received from " NODE_FORMAT " about " NODE_FORMAT, NODE_ARGS(by),
                NODE_ARGS(n));
    failed(c, n);
    election_on_failed(c, n);
}

static void fail_end(struct cluster *c, struct cluster_node *n)
{
    n->flags &= (uint16_t)~BUS_NODE_FAIL;
    c->health_want = true;
    c->view_want = CLUSTER_WANT_NOW;
    c->pong_want = CLUSTER_WANT_NOW;
    cluster_persist_soon(c);
}

/* With many implicit voters, reports expire although their senders still suspect the node. */
void cluster_failure_refute(struct cluster *c, struct cluster_node *n)
{
    if (!node_has(n, BUS_NODE_FAIL) || !cluster_voters_explicit(c) || n->ping_sent_us == 0 ||
        c->now_us - n->fail_us <= cluster_timeout_us(c) * FAIL_UNDO || quorum_suspects(c, n))
        return;
    cluster_log(c, LOG_LEVEL_NOTICE,
                "Clear FAIL state for node " NODE_FORMAT ": this node cannot reach it, but no "
                "majority of the voters suspects it any more.",
                NODE_ARGS(n));
    fail_end(c, n);
    cluster_pfail_set(c, n, true);
}

void cluster_failure_clear(struct cluster *c, struct cluster_node *n)
{
    if (node_has(n, BUS_NODE_PFAIL))
        cluster_pfail_set(c, n, false);
    else if (!node_has(n, BUS_NODE_FAIL))
        return;
    else if (!node_has_slots(n))
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Clear FAIL state for node " NODE_FORMAT ": %s is reachable again.",
                    NODE_ARGS(n), node_is_primary(n) ? "master without slots" : "replica");
    else if (c->now_us - n->fail_us > cluster_timeout_us(c) * FAIL_UNDO)
        /* Nobody took its slots in all this time. */
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Clear FAIL state for node " NODE_FORMAT ": is reachable again and nobody is "
                    "serving its slots after some time.",
                    NODE_ARGS(n));
    else
        return;
    fail_end(c, n);
}
