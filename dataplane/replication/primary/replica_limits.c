#include "replica_limits.h"
#include "keyspace.h"
#include "log.h"
#include "metrics.h"
#include "repl_feed.h"
#include "repl_log.h"
#include "replicas_worker.h"
#include "snapshot.h"
#include "spill.h"

#define QUIET_US 5000000 /* longer than that writes do not wait for a replica */
#define PACE_US 1000     /* between two looks */
#define PACE_MAX_US 10000
/* What a full synchronisation takes, per byte of data: a guess on the slow side. */
#define SYNC_BYTES_PER_US 50
#define SYNC_MIN_US 5000000
#define SPILL_THRESHOLD_MAX ((uint64_t)32 << 20)
#define SPILL_RETRY_US 1000000
#define THROTTLE_LOG_US 10000000 /* between two lines about one replica */

/* ---- what is kept for it ---- */

/* Returns the bytes of the log that the replica has not been sent yet. */
static uint64_t log_unsent(const struct replica_link *link)
{
    const struct replica_seat *seat = link->seat;
    if (link->phase == REPLICA_PHASE_ASKED || !seat->log.block) /* the control thread's so far */
        return 0;
    /* A restarted log may end before the reader's offset. */
    uint64_t end = repl_log_end(link->session->worker->node->repl_log);
    return end > seat->log.offset ? end - seat->log.offset : 0;
}

/* Returns those of them that are in memory. */
static uint64_t log_behind(const struct replica_link *link)
{
    if (!link->log_spill)
        return log_unsent(link);
    uint64_t end = repl_log_end(link->session->worker->node->repl_log);
    uint64_t offset = spill_source_offset(link->log_spill);
    return end > offset ? end - offset : 0;
}

/* Returns the bytes that count against the replica's limits: the log and the send queue. */
static uint64_t bytes_behind(const struct replica_link *link)
{
    return log_behind(link) + (link->session->stream ? link->session->stream->out.len : 0);
}

/* A limit as it counts, since the backlog is kept anyway. 0: there is none. */
static uint64_t limit_of(const struct worker *w, uint64_t bytes)
{
    uint64_t backlog = w->config->repl_backlog_bytes;
    return bytes && bytes < backlog ? backlog : bytes;
}

static uint64_t hard_limit(const struct worker *w)
{
    return limit_of(w, w->config->client_output_limit[CLIENT_REPLICA].hard_bytes);
}

static uint64_t soft_limit(const struct worker *w)
{
    return limit_of(w, w->config->client_output_limit[CLIENT_REPLICA].soft_bytes);
}

size_t replica_limits_queue(const struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    const uint64_t limits[] = {hard_limit(w), soft_limit(w)};
    uint64_t most = REPLICA_QUEUE_MAX;
    for (size_t i = 0; i < count_of(limits); i++)
        if (limits[i] && limits[i] / 4 < most)
            most = limits[i] / 4 + 1;
    /* The snapshot's bytes count on top of the log, which may have come close to the limit. */
    uint64_t log = log_behind(link);
    if (link->phase == REPLICA_PHASE_PAYLOAD && log < limits[0] && (limits[0] - log) / 2 < most)
        most = (limits[0] - log) / 2 + 1;
    return most;
}

static bool over_limit(struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    const struct output_limit *limit = &w->config->client_output_limit[CLIENT_REPLICA];
    uint64_t bytes = bytes_behind(link), hard = hard_limit(w), soft = soft_limit(w);
    if (hard && bytes >= hard)
        return true;
    if (!soft || link->catches_up || bytes < soft) {
        link->limit_since_us = 0;
        return false;
    }
    if (!link->limit_since_us)
        link->limit_since_us = w->now_us;
    return w->now_us - link->limit_since_us > (uint64_t)limit->soft_s * 1000000;
}

/* ---- spilling ---- */

static uint64_t spill_threshold(uint64_t bytes)
{
    return bytes > 0 && bytes < SPILL_THRESHOLD_MAX ? bytes : SPILL_THRESHOLD_MAX;
}

static uint64_t payload_threshold(const struct worker *w)
{
    return spill_threshold(w->config->snapshot_memory_limit_bytes / 2);
}

/* Returns true if the link reads a snapshot's own blocks, and not those of a disk-based resync. */
static bool reads_snapshot(const struct replica_link *link)
{
    return link->phase == REPLICA_PHASE_PAYLOAD && !link->seat->file && link->seat->payload.block;
}

static bool payload_lags(const struct replica_link *link)
{
    const struct chain_reader *r = &link->seat->payload;
    return chain_reader_known_end(r) > r->offset + payload_threshold(link->session->worker);
}

static struct spill *spill_try(struct replica_link *link, bool is_log, uint64_t threshold)
{
    struct worker *w = link->session->worker;
    if (w->config->repl_spill_limit_bytes == 0 || w->now_us < link->spill_retry_us)
        return NULL;
    struct spill *s =
        spill_start(w, is_log ? &link->seat->log : &link->seat->payload, is_log, threshold);
    if (!s)
        link->spill_retry_us = w->now_us + SPILL_RETRY_US;
    return s;
}

bool replica_limits_has_log(const struct replica_link *link)
{
    struct repl_log *log = link->session->worker->node->repl_log;
    return link->log_spill ? repl_log_epoch(log) == link->spill_log_epoch
                           : repl_log_feeds(log, &link->seat->log);
}

void replica_limits_spill(struct replica_link *link)
{
    struct worker *w = link->session->worker;
    /* Together with the send queue, it stays below the half at which throttling starts. */
    uint64_t threshold = spill_threshold(hard_limit(w) / 8);
    atomic_store_explicit(&w->replicas->spill_limit_bytes, w->config->repl_spill_limit_bytes,
                          memory_order_relaxed);
    if (link->log_spill && spill_finish(link->log_spill, &link->seat->log))
        link->log_spill = NULL;
    if (link->payload_spill && spill_finish(link->payload_spill, &link->seat->payload))
        link->payload_spill = NULL;
    if (!link->log_spill && log_unsent(link) > threshold) {
        link->spill_log_epoch = repl_log_epoch(w->node->repl_log);
        if (replica_limits_has_log(link))
            link->log_spill = spill_try(link, true, threshold);
    }
    if (!link->payload_spill && reads_snapshot(link) && payload_lags(link))
        link->payload_spill = spill_try(link, false, payload_threshold(w));
}

/* Returns why bytes stay in memory that should go to the disk. */
static const char *spill_failure(const struct replica_link *link, const struct spill *s)
{
    const struct worker *w = link->session->worker;
    if (w->config->repl_spill_limit_bytes == 0)
        return "repl-spill-limit is 0";
    if (s)
        return spill_obstacle(s);
    return w->now_us < link->spill_retry_us ? "the spill thread cannot be started" : NULL;
}

/* Returns why a tool's snapshot must be given up, because it holds the writers, or NULL. */
static const char *backup_failure(const struct replica_link *link)
{
    if (!replica_link_is_tool(link) || link->rdb_channel ||
        !(link->session->worker->write_limits & WRITES_HELD) || !reads_snapshot(link) ||
        link->complete || (!link->payload_spill && !payload_lags(link)))
        return NULL;
    return spill_failure(link, link->payload_spill);
}

/* ---- whether it is there ---- */

/* Grows as the peer takes bytes, though the queue may be as long as before. */
static uint64_t bytes_taken(const struct replica_link *link)
{
    const struct replica_seat *seat = link->seat;
    uint64_t queued = link->session->stream ? link->session->stream->out.len : 0;
    if (link->phase == REPLICA_PHASE_ASKED) /* the readers are control's */
        return 0 - queued;
    return (link->phase == REPLICA_PHASE_PAYLOAD ? seat->payload.offset : seat->log.offset) -
           queued;
}

/* An acknowledgement, or a newline while it loads. */
static uint64_t heard_us(const struct replica_link *link)
{
    uint64_t ack_us = atomic_load_explicit(&replica_place(link)->ack_us, memory_order_relaxed);
    uint64_t said_us = session_active_us(link->session);
    return ack_us > said_us ? ack_us : said_us;
}

/* When it last took bytes, where it has some to take, or said something, where it should. */
static uint64_t alive_us(const struct replica_link *link)
{
    bool speaks = link->phase == REPLICA_PHASE_LOADING || link->phase == REPLICA_PHASE_ONLINE;
    return speaks && link->psync ? heard_us(link) : link->progress_us;
}

/* Valkey sends nothing on the main channel while it receives the snapshot, so the progress of the
 * RDB channel counts for both. It is passed in ack_us, because they may be on different lcores. */
static void channels_share_progress(const struct replica_link *link)
{
    struct repl_shared *repl = &link->session->worker->node->repl;
    if (link->rdb_channel && link->phase == REPLICA_PHASE_PAYLOAD)
        atomic_store_explicit(&replica_place(link)->ack_us, link->progress_us,
                              memory_order_relaxed);
    if (!replica_link_buffers(link) || link->phase != REPLICA_PHASE_ONLINE)
        return;
    for (unsigned i = 0; i < atomic_load_explicit(&repl->places, memory_order_relaxed); i++) {
        struct repl_replica *other = &repl->replicas[i];
        const struct repl_replica_info *card =
            atomic_load_explicit(&other->card, memory_order_acquire);
        uint64_t progress_us = atomic_load_explicit(&other->ack_us, memory_order_relaxed);
        if (card && card->client_id == link->rdb_client_id && progress_us > heard_us(link))
            atomic_store_explicit(&replica_place(link)->ack_us, progress_us, memory_order_relaxed);
    }
}

static bool timed_out(struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    uint64_t timeout_us = (uint64_t)w->config->repl_timeout_s * 1000000;
    uint64_t taken = bytes_taken(link);
    bool waits = link->session->stream && link->session->stream->out.len > 0;
    if (!waits || (int64_t)(taken - link->taken_before) > 0)
        link->progress_us = w->now_us;
    link->taken_before = taken;
    channels_share_progress(link);
    return w->now_us > alive_us(link) + timeout_us;
}

/* The log was given up: it gets what was kept for it, and no more. */
static bool log_is_lost(const struct replica_link *link)
{
    const struct replica_seat *seat = link->seat;
    return link->phase != REPLICA_PHASE_ASKED && !link->payload_only && seat->log.block &&
           !replica_limits_has_log(link);
}

/* Behind timed_out(). The snapshot that it reads cannot go on, so that writes are held on all
 * lcores: they do not wait for repl-timeout. */
static bool writes_wait(const struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    return w->write_limits & WRITES_HELD && link->phase == REPLICA_PHASE_PAYLOAD &&
           !link->seat->file && !link->complete && w->now_us > link->progress_us + QUIET_US;
}

/* The snapshot waits for it, though another one could go on: of several the slowest begins anew. */
static bool holds_up(const struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    const struct repl_shared *repl = &w->node->repl;
    if (link->phase != REPLICA_PHASE_PAYLOAD || !link->seat->payload.block || link->complete)
        return false;
    uint64_t own =
        link->payload_spill ? spill_source_offset(link->payload_spill) : link->seat->payload.offset;
    uint64_t most = own;
    atomic_store_explicit(&replica_place(link)->payload_bytes, own, memory_order_relaxed);
    for (unsigned i = 0; i < atomic_load_explicit(&repl->places, memory_order_relaxed); i++) {
        uint64_t bytes =
            atomic_load_explicit(&repl->replicas[i].payload_bytes, memory_order_relaxed);
        most = bytes > most ? bytes : most;
    }
    return most - own > w->config->snapshot_memory_limit_bytes / 2 &&
           (link->seat->by_slot || snapshot_waits(w));
}

const char *replica_limits_broken(struct replica_link *link)
{
    const char *backup = backup_failure(link);
    if (backup) {
        log_warning("A backup reads its snapshot too slowly for the write rate, and %s", backup);
        return "its snapshot would block writes (snapshot-memory-limit, repl-spill-limit)";
    }
    if ((link->log_spill && spill_is_broken(link->log_spill)) ||
        (link->payload_spill && spill_is_broken(link->payload_spill)))
        return "its spill file cannot be read";
    if (over_limit(link))
        return "its output buffer exceeds client-output-buffer-limit replica";
    if (timed_out(link))
        return "no response within repl-timeout";
    if (log_is_lost(link))
        return "the replication log was reset, so it needs a full resync";
    if (holds_up(link))
        return "it reads the snapshot too slowly and delays other replicas (snapshot-memory-limit)";
    if (writes_wait(link))
        return "it has stopped reading the snapshot, which blocks writes (snapshot-memory-limit)";
    return NULL;
}

/* ---- writers that are too fast ---- */

/* As long again as it has taken, at least. */
static uint64_t sync_left_us(const struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    uint64_t guess = ks_used_bytes(w->ks->shared) / SYNC_BYTES_PER_US;
    uint64_t took = w->now_us - link->sync_since_us;
    guess = guess > SYNC_MIN_US ? guess : SYNC_MIN_US;
    return took > guess ? took : guess;
}

static void throttle_log(struct replica_link *link)
{
    uint64_t now_us = link->session->worker->now_us;
    if (link->throttles || now_us < link->throttle_log_due_us)
        return;
    link->throttles = true;
    link->throttle_log_due_us = now_us + THROTTLE_LOG_US;
    const char *why = spill_failure(link, link->log_spill);
    log_warning("Throttling writes for the full resync of replica %s:%u: half of "
                "client-output-buffer-limit replica is in use, and %s",
                link->seat->card.host, link->seat->card.port,
                why ? why : "the spill file is written too slowly");
}

/* Up to where the log may grow now; UINT64_MAX: there is no hurry. Of what is left below the limit
 * an equal share goes in each moment of the time that it may take: the limit is never reached. */
static uint64_t log_may_end(struct replica_link *link, uint64_t since_us)
{
    const struct worker *w = link->session->worker;
    uint64_t limit = hard_limit(w), behind = bytes_behind(link);
    uint64_t near = limit ? limit / 2 : w->config->client_output_limit[CLIENT_REPLICA].soft_bytes;
    if (behind < near && !link->log_spill && link->phase == REPLICA_PHASE_ONLINE &&
        (link->acked || !link->psync))
        link->catches_up = false;
    if (behind < near || behind >= limit || w->now_us > alive_us(link) + QUIET_US ||
        replica_link_is_tool(link)) {
        link->throttles = false;
        return UINT64_MAX;
    }
    throttle_log(link);
    uint64_t end = repl_log_end(w->node->repl_log);
    uint64_t more = (limit - behind) * since_us / sync_left_us(link);
    /* What was written beyond it is made good first. */
    return (link->log_may_end < end ? link->log_may_end : end) + more;
}

static void pace_tell(struct worker *w, uint64_t end)
{
    uint64_t bit = UINT64_C(1) << w->id;
    uint64_t before = atomic_exchange_explicit(&w->repl->may_end, end, memory_order_relaxed);
    if (end != UINT64_MAX && !(atomic_load(&w->node->repl.pacing_lcores) & bit))
        atomic_fetch_or(&w->node->repl.pacing_lcores, bit);
    else if (end == UINT64_MAX && before != UINT64_MAX)
        atomic_fetch_and(&w->node->repl.pacing_lcores, ~bit);
}

bool replica_limits_pace(struct worker *w)
{
    uint64_t end = UINT64_MAX, since_us = w->now_us - w->replicas->paced_us;
    bool paces =
        atomic_load_explicit(&w->node->repl.pacing_lcores, memory_order_relaxed) >> w->id & 1;
    if (likely_true(!w->replicas->links && !paces) || since_us < PACE_US)
        return paces;
    w->replicas->paced_us = w->now_us;
    since_us = since_us < PACE_MAX_US ? since_us : PACE_MAX_US;
    for (struct replica_link *link = w->replicas->links; link; link = link->next) {
        if (!link->catches_up || link->session->flags & SESSION_CLOSING)
            continue;
        link->log_may_end = log_may_end(link, since_us);
        end = link->log_may_end < end ? link->log_may_end : end;
    }
    if (end != UINT64_MAX)
        metric_add(repl_throttled_us, since_us);
    pace_tell(w, end);
    return end != UINT64_MAX;
}
