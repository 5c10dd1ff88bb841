/* A node that does not answer is PFAIL to this one, and FAIL while a quorum of the voters suspects
 * it. A voter's record lists its suspects until it withdraws them. Redis and Valkey voters report
 * theirs by gossip, which counts for two node timeouts, and their silence proves nothing.
 * Redis 7.0 also counts reports of primaries without slots, which this node does not. */
#include <stdlib.h>
#include <string.h>
#include "cluster_election.h"
#include "cluster_gossip.h"
#include "cluster_records.h"

/* In node timeouts. */
#define REPORT_VALIDITY 2
#define FAIL_UNDO 2

/* Between two reviews, for each known node. A review counts all voters for each suspect. */
#define REVIEW_NODE_US 250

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

static bool is_reporter(const struct cluster *c, const struct cluster_node *voter, const void *n)
{
    enum voter_verdict verdict = voter_verdict(c, voter, n);
    return verdict == VERDICT_SUSPECTS ||
           (verdict == VERDICT_UNKNOWN && voter->voters.report_mark == c->voters.report_mark);
}

static bool suspects(const struct cluster *c, const struct cluster_node *voter, const void *n)
{
    return voter_verdict(c, voter, n) == VERDICT_SUSPECTS;
}

static bool may_suspect(const struct cluster *c, const struct cluster_node *voter, const void *n)
{
    return voter_verdict(c, voter, n) != VERDICT_REACHES;
}

/* Returns true if the voters' own records show that n has failed. */
static bool failure_is_proven(const struct cluster *c, const struct cluster_node *n)
{
    return node_has_resigned(c, n) || cluster_is_quorum(c, suspects, n);
}

/* Returns true if so many voters reach n that the others are no quorum. */
static bool failure_is_refuted(const struct cluster *c, const struct cluster_node *n)
{
    return !node_has_resigned(c, n) && !cluster_may_be_quorum(c, may_suspect, n);
}

/* Marks the reporters first, because a search for each voter would take quadratic time. */
static bool quorum_suspects(struct cluster *c, const struct cluster_node *n)
{
    c->voters.report_mark++;
    for (uint32_t i = 0; i < n->report_count; i++)
        if (report_counts(c, &n->reports[i]))
            n->reports[i].by->voters.report_mark = c->voters.report_mark;
    return cluster_is_quorum(c, is_reporter, n);
}

static void failed(struct cluster *c, struct cluster_node *n)
{
    cluster_pfail_set(c, n, false);
    n->flags |= BUS_NODE_FAIL;
    n->fail_us = c->now_us;
    n->records.fail_ignored_us = 0;
    c->health_want = true;
    c->view_want = CLUSTER_WANT_NOW;
    c->pong_want = CLUSTER_WANT_NOW;
    cluster_persist_soon(c);
}

static void suspected_set(struct cluster *c, struct cluster_node *n, bool suspected)
{
    if (n->suspected == suspected)
        return;
    n->suspected = suspected;
    c->records.review = true;
    c->health_want = true;
    if (!node_votes(c, c->self))
        return;
    cluster_record_changed(c, false);
    c->records.reports_due |= suspected;
}

void cluster_suspect(struct cluster *c, struct cluster_node *n)
{
    suspected_set(c, n, true);
    if (node_has(n, BUS_NODE_FAIL))
        return;
    cluster_log(c, LOG_LEVEL_DEBUG, "*** NODE %s possibly failing", n->id);
    cluster_pfail_set(c, n, true);
    c->health_want = true;
    c->pong_want = CLUSTER_WANT_NOW;
    cluster_spread_suspicion(c);
    election_on_suspected(c, n);
    cluster_fail_if_majority(c, n);
}

static bool has_failed(struct cluster *c, const struct cluster_node *n)
{
    uint64_t ignored_us = n->records.fail_ignored_us;
    if (ignored_us != 0 && c->now_us - ignored_us <= cluster_timeout_us(c) / 2 &&
        !failure_is_refuted(c, n))
        return true;
    if (n->suspected && quorum_suspects(c, n))
        return true;
    /* A primary that this node still reaches fails too, or its replicas would never replace it. */
    bool needs_no_timeout = n->slot_count > 0 || n == c->self->primary || node_is_silent(c, n);
    return needs_no_timeout && failure_is_proven(c, n);
}

void cluster_fail_if_majority(struct cluster *c, struct cluster_node *n)
{
    /* After a stall the TICK decides: what is heard before it is of another time. */
    if (node_has(n, BUS_NODE_FAIL | BUS_NODE_MYSELF) || cluster_stall_pending(c))
        return;
    if (!has_failed(c, n))
        return;
    bool has_counted = n->suspected && quorum_suspects(c, n);
    cluster_log(c, LOG_LEVEL_NOTICE, "Marking node " NODE_FORMAT " as failing (quorum reached).",
                NODE_ARGS(n));
    failed(c, n);
    if (has_counted) {
        struct cluster_frame *frame = cluster_build_fail(c, n);
        cluster_broadcast(c, frame);
        cluster_frame_put(frame);
    }
    election_on_failed(c, n);
}

void cluster_failure_on_record(struct cluster *c, struct cluster_node *n)
{
    struct slice ids = n->records.view.suspects;
    if (node_record_says(n, NODE_RECORD_RESIGNED))
        cluster_fail_if_majority(c, n);
    /* In a large outage each voter lists many nodes. Only a failover cannot wait for the review. */
    for (size_t at = 0; at < ids.len; at += BUS_NAME_SIZE) {
        struct cluster_node *suspect = cluster_member_find(c, ids.data + at);
        if (suspect && (suspect == c->self->primary || ids.len == BUS_NAME_SIZE))
            cluster_fail_if_majority(c, suspect);
        if (suspect)
            suspect->records.is_accused = true;
    }
    /* A stale flag must not stop the cluster, or start an election, when n is promoted. */
    if (n->slot_count > 0)
        cluster_failure_refute(c, n);
    /* The voter may be the last one that the election has waited for. */
    if (c->election.state == ELECTION_WAITING)
        election_advance(c);
}

void cluster_fail_learnt(struct cluster *c, struct cluster_node *n, const struct cluster_node *by)
{
    if (by == n)
        n->election.resigned_us = c->now_us;
    if (node_has(n, BUS_NODE_FAIL | BUS_NODE_MYSELF | BUS_NODE_HANDSHAKE))
        return;
    /* The message may have overtaken the records, and its quorum may include voters without any. */
    if (failure_is_refuted(c, n)) {
        n->records.fail_ignored_us = c->now_us;
        c->watch.has_news = true;
        return;
    }
    cluster_log(c, LOG_LEVEL_NOTICE,
                "FAIL message received from " NODE_FORMAT " about " NODE_FORMAT, NODE_ARGS(by),
                NODE_ARGS(n));
    failed(c, n);
    election_on_failed(c, n);
}

static void fail_end(struct cluster *c, struct cluster_node *n)
{
    n->flags &= (uint16_t)~BUS_NODE_FAIL;
    exchange_resume(c);
    c->health_want = true;
    c->view_want = CLUSTER_WANT_NOW;
    c->pong_want = CLUSTER_WANT_NOW;
    cluster_persist_soon(c);
}

/* Without records, only explicit voters repeat their reports before they expire. */
static bool reports_have_ended(struct cluster *c, const struct cluster_node *n)
{
    return cluster_voters_explicit(c) && n->ping_sent_us != 0 &&
           c->now_us - n->fail_us > cluster_timeout_us(c) * FAIL_UNDO && !node_has_resigned(c, n) &&
           !quorum_suspects(c, n);
}

static void fail_refuted(struct cluster *c, struct cluster_node *n)
{
    /* Its PONG may be on the way, or queued during a stall. Otherwise the next TICK suspects it. */
    bool is_back =
        c->now_us < cluster_death_us(c, n) && c->now_us - node_life_us(n) <= cluster_timeout_us(c);
    if (is_back || cluster_stall_pending(c))
        suspected_set(c, n, false);
    cluster_log(c, LOG_LEVEL_NOTICE,
                "Clear FAIL state for node " NODE_FORMAT ": %sno majority of the voters suspects "
                "it any more.",
                NODE_ARGS(n), n->suspected ? "this node cannot reach it, but " : "");
    fail_end(c, n);
    cluster_pfail_set(c, n, n->suspected);
}

void cluster_failure_refute(struct cluster *c, struct cluster_node *n)
{
    if (node_has(n, BUS_NODE_FAIL) && failure_is_refuted(c, n))
        fail_refuted(c, n);
}

void cluster_failure_doubt(struct cluster *c, struct cluster_node *n)
{
    if (node_has(n, BUS_NODE_FAIL) && (failure_is_refuted(c, n) || reports_have_ended(c, n)))
        fail_refuted(c, n);
}

/* A new view may have other voters. A node without slots may be unknown to some of them, so its
 * flag needs the evidence of cluster_failure_doubt(). */
void cluster_failure_review(struct cluster *c)
{
    struct records *r = &c->records;
    if ((!r->review && r->reviewed_view == c->view_version) || c->now_us < r->review_us)
        return;
    r->review_us = c->now_us + c->node_count * REVIEW_NODE_US;
    r->review = false;
    r->reviewed_view = c->view_version;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (n->slot_count > 0 || n == c->self->primary)
            cluster_failure_refute(c, n);
        bool is_doubted = n->records.is_accused || n->records.fail_ignored_us != 0;
        if (n->suspected || is_doubted || n == c->self->primary)
            cluster_fail_if_majority(c, n);
        n->records.is_accused = false;
    }
}

void cluster_failure_clear(struct cluster *c, struct cluster_node *n)
{
    suspected_set(c, n, false);
    if (node_has(n, BUS_NODE_PFAIL))
        cluster_pfail_set(c, n, false);
    else if (!node_has(n, BUS_NODE_FAIL))
        return;
    else if (!node_has_slots(n))
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Clear FAIL state for node " NODE_FORMAT ": %s is reachable again.",
                    NODE_ARGS(n), node_is_primary(n) ? "master without slots" : "replica");
    else if (c->now_us - n->fail_us > cluster_timeout_us(c) * FAIL_UNDO && !failure_is_proven(c, n))
        /* Nobody took its slots in all this time. */
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Clear FAIL state for node " NODE_FORMAT ": is reachable again and nobody is "
                    "serving its slots after some time.",
                    NODE_ARGS(n));
    else
        return;
    fail_end(c, n);
}
