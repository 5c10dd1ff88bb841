#include <rte_mbuf.h>
#include "addresses.h"
#include "apply_run.h"
#include "batch.h"
#include "blocking.h"
#include "bus_auth.h"
#include "clock.h"
#include "due.h"
#include "export.h"
#include "fanout.h"
#include "field_expiry.h"
#include "feed.h"
#include "follow_view.h"
#include "follower.h"
#include "gate.h"
#include "gate_loop.h"
#include "hot.h"
#include "idle.h"
#include "import.h"
#include "job.h"
#include "ks_memory.h"
#include "lcore.h"
#include "link_stream.h"
#include "listeners.h"
#include "local_expiry.h"
#include "log.h"
#include "meter.h"
#include "metrics.h"
#include "migrate_link.h"
#include "qsbr.h"
#include "reclaim_budget.h"
#include "repl_feed.h"
#include "script_log.h"
#include "script_reclaim.h"
#include "aof_rewrite.h"
#include "rdb_save.h"
#include "replica_link.h"
#include "replica_wait.h"
#include "replicas_worker.h"
#include "scrub.h"
#include "scrub_task.h"
#include "session.h"
#include "persistence_worker.h"
#include "hotkeys.h"
#include "slot_stats.h"
#include "snapshot.h"
#include "steer.h"
#include "subscribe.h"
#include "tcp_orphan.h"
#include "tls_stream.h"
#include "turn.h"
#include "work.h"

#define RX_BURST 32
#define RX_BURST_SLOW 12
#define RX_BURSTS_BUS 16 /* per round, while they are full */
#define MAIL_BURST 256
#define TIMER_BURST 256
#define WALL_READ_US 500     /* the longest interval between two readings of the wall clock */
#define EXPIRE_BUDGET 192    /* per piece of expiry: some 25 us */
#define EXPIRE_PRODUCTIVE 16 /* a slice that drops so many local notes is followed by another */
#define EXPIRE_WINDOW_US 400000
#define EXPIRE_PAUSE_MAX_US 10000 /* a slice seems long if the thread was descheduled */
#define SESSION_CRON_BUDGET 64
#define JOB_BUDGET_MIN_US 20
#define SNAPSHOT_BUDGET_US 50
#define SCRUB_BUDGET_US 50
#define ROUND_US 60       /* in which jobs have their place */
#define ROUND_LONG_US 100 /* what no round should take: all but one connection wait meanwhile */
#define SNAPSHOT_BUDGET_MIN_US 10
#define LEFT_BURST 256        /* resets in a background round */
#define LEFT_TIMES 3          /* nobody acknowledges them */
#define CLOSE_WAIT_US 1000000 /* at the end: for replies on their way */
#define RESET_PAUSE_US 100000 /* longer than a line's short losses */

/* Input that took longer than this to receive may have been stalled. */
constexpr uint64_t STALL_US = 10'000;

/* The simulator stalls the lcore here (tests/nodesim/seams.h). */
#ifndef LCORE_STAGE
#define LCORE_STAGE()
#endif

/* The wall clock is read again as soon as its millisecond can have changed. */
static hot_noinline void wall_clock_refresh(struct lcore *l)
{
    uint64_t left_us = 1000 - (uint64_t)clock_wall_us() % 1000;
    l->wall_due_us = l->worker.now_us + (left_us < WALL_READ_US ? left_us : WALL_READ_US);
    (void)clock_wall_refresh_ms();
    aof_backlog_follow(&l->worker); /* shares this timer, so other iterations pay nothing */
}

/* Another lcore may have moved the node's wall clock on. What it has seen expired is expired here.
 */
static void lcore_read_clock(struct lcore *l)
{
    struct worker *w = &l->worker;
    w->now_us = clock_now_us();
    if (likely_false(w->now_us >= l->wall_due_us))
        wall_clock_refresh(l);
    w->ks->now_ms = w->now_ms = clock_wall_ms();
}

bool lcore_advance_clock(struct lcore *l)
{
    if (clock_now_us() - l->net->now_us >= STALL_US)
        return false;
    lcore_read_clock(l);
    return true;
}

/* Books the cycles since the last call on a stage's counter. */
#define stage_end(l, counter)                          \
    do {                                               \
        uint64_t now_tsc = clock_tsc();                \
        metric_add(counter, now_tsc - (l)->stage_tsc); \
        (l)->stage_tsc = now_tsc;                      \
    } while (0)

void lcore_online(struct lcore *l)
{
    qsbr_online();
    l->worker.config = config_get();
    listeners_follow(l);
}

static uint16_t rx_burst(const struct lcore *l)
{
    return l->config.queue->info->caps & PORT_SLOW ? RX_BURST_SLOW : RX_BURST;
}

static uint16_t lcore_poll_port(struct lcore *l, struct rte_mbuf **frames)
{
    struct port_queue *q = l->config.queue;
    uint16_t burst = rx_burst(l);
    if (likely_true(!(q->info->caps & PORT_RX_MAY_BLOCK)))
        return q->rx(q, frames, burst);
    qsbr_offline();
    uint16_t received = q->rx(q, frames, burst);
    lcore_online(l);
    return received;
}

static void lcore_forward(struct lcore *l)
{
    if (l->foreign.count > 0)
        steer_flush(l);
}

static uint16_t lcore_receive_burst(struct lcore *l)
{
    struct rte_mbuf *frames[RX_BURST];
    uint16_t received = lcore_poll_port(l, frames);
    stage_end(l, cycles_rx);
    if (received == 0)
        return 0;
    metric_add(rx_packets, received);
    netif_receive(l->net, frames, received);
    lcore_forward(l);
    return received;
}

/* A message of the cluster bus may stand behind all that clients have sent, so a node that is in a
 * cluster empties the queue before it looks at their commands. */
static bool lcore_receive(struct lcore *l)
{
    struct rte_mbuf *frames[RX_BURST];
    lag_wake(&l->worker.lag);
    uint16_t received = lcore_receive_burst(l);
    for (unsigned i = 1; l->bus != NULL && received == rx_burst(l) && i < RX_BURSTS_BUS; i++)
        received = lcore_receive_burst(l);
    uint16_t steered = steer_receive(l, frames, RX_BURST);
    if (steered > 0) {
        tcp_forwarded_input(l->tcp, frames, steered);
        lcore_forward(l); /* a reassembled packet may have another owner than its fragments */
    }
    lag_received(&l->worker.lag, l->worker.now_us, received < rx_burst(l) && steered < RX_BURST);
    return received + steered > 0;
}

static void lcore_transmit(struct lcore *l)
{
    bool may_block = (l->config.queue->info->caps & PORT_TX_MAY_BLOCK) != 0;
    if (may_block)
        qsbr_offline();
    netif_flush(l->net);
    if (may_block)
        lcore_online(l);
    stage_end(l, cycles_tx);
}

/* Returns true if it has written to local clients, which may have made room for more. */
static bool lcore_send(struct lcore *l, bool work)
{
    uint64_t bytes_out = tcp_stats(l->tcp)->bytes_out;
    uint64_t frames = l->net->stats->tx_frames; /* tcp_flush() may transmit, too */
    if (likely_false(l->worker.lag.unprobed) && l->worker.now_us >= l->worker.lag.probe_due_us)
        lag_probe(&l->worker, clock_now_us());
    if (likely_false(l->worker.tls_waits))
        tls_flush(l->worker.tls);
    tcp_flush(l->tcp);
    metric_add(net_output_bytes, tcp_stats(l->tcp)->bytes_out - bytes_out);
    if (work)
        stage_end(l, cycles_tcp_out);
    if (l->net->tx_count > 0)
        lcore_transmit(l);
    if (l->net->stats->tx_frames != frames)
        metric_add(tx_packets, l->net->stats->tx_frames - frames);
    if (likely_true(l->local.count == 0) || !local_streams_send(&l->local))
        return false;
    stage_end(l, cycles_tx);
    return true;
}

/* Switches and neighbours learn where we are when the link comes up, at start and later. */
static void lcore_follow_link(struct lcore *l)
{
    bool up = l->config.queue->link_up;
    if (l->config.id == 0 && up && !l->link_up)
        netif_announce(l->net);
    l->link_up = up;
}

static void lcore_tell_left(struct lcore *l)
{
    uint32_t all = l->link_up ? LEFT_TIMES * l->config.left_count : 0;
    for (unsigned i = 0; i < LEFT_BURST && l->left_told < all; i++)
        tcp_orphan_reset(l->tcp, &l->config.left[l->left_told++ % l->config.left_count]);
}

/* Of the lcore's time while there is much to expire. */
static uint64_t expire_percent(const struct config *config)
{
    return 33 + 4 * ((uint64_t)config->active_expire_effort - 1);
}

/* Runs a slice of active expiry. Slices are paced to their share of the lcore's time, but may use
 * what is left of that share from the last EXPIRE_WINDOW_US without a pause. */
static bool lcore_expire(struct lcore *l)
{
    uint64_t now_us = l->worker.now_us;
    if (likely_true(now_us < l->expire_due_us))
        return false;
    if (gate_events_are_behind(&l->worker)) {
        l->expire_due_us = UINT64_MAX;
        return false;
    }
    uint64_t start = clock_tsc();
    (void)field_expiry_cycle(&l->worker, EXPIRE_BUDGET);
    uint32_t dropped = local_expiry_cycle(&l->worker, EXPIRE_BUDGET);
    uint64_t took_us = (clock_tsc() - start) * 1000000 / clock_tsc_hz() + 1;
    bool productive = ks_due_is_behind(l->worker.ks) || dropped >= EXPIRE_PRODUCTIVE;
    if (!productive && l->expire_pieces > 0)
        l->expire_pieces--;
    if (l->expire_paid_us + EXPIRE_WINDOW_US < now_us)
        l->expire_paid_us = now_us - EXPIRE_WINDOW_US;
    l->expire_paid_us += took_us * 100 / expire_percent(l->worker.config);
    if (l->expire_paid_us > now_us + EXPIRE_PAUSE_MAX_US)
        l->expire_paid_us = now_us + EXPIRE_PAUSE_MAX_US;
    l->expire_due_us = productive || l->expire_pieces > 0 ? l->expire_paid_us : UINT64_MAX;
    return productive;
}

void lcore_follow_view(struct worker *w)
{
    tracking_follow_view(w);
    pubsub_follow_view(w);
    blocking_follow_view(w);
    feeds_watch(w);
}

static uint64_t cron_period_us(const struct lcore *l)
{
    return 1000000 / (uint64_t)l->worker.config->hz;
}

bool lcore_cron_advance(struct lcore *l)
{
    uint64_t now_us = l->worker.now_us;
    if (l->cron_due_us <= now_us || l->cron_due_us - now_us > cron_period_us(l) / 2)
        return false;
    l->cron_lead_us = l->cron_due_us - now_us;
    l->cron_due_us = now_us;
    return true;
}

static bool lcore_cron(struct lcore *l)
{
    const struct config *config = l->worker.config;
    if (l->worker.now_us < l->cron_due_us) {
        if (likely_false(l->cron_goes_on))
            l->cron_goes_on = session_cron_go_on(&l->worker);
        if (likely_false(l->reclaims_lua))
            l->reclaims_lua = script_reclaim_run(&l->worker);
        return l->cron_goes_on || l->reclaims_lua;
    }
    l->cron_due_us = l->worker.now_us + cron_period_us(l) + l->cron_lead_us;
    l->cron_lead_us = 0;
    bool paused = atomic_load_explicit(&l->worker.node->cron_paused, memory_order_relaxed);
    l->cron_goes_on = !paused && session_cron(&l->worker, SESSION_CRON_BUDGET);
    tls_tick(l->worker.tls);
    ticket_fetch_cron(&l->ticket_fetch, &l->worker);
    local_streams_cron(&l->local);
    if (l->bus != NULL)
        bus_auth_tick(l->bus_auth);
    migrate_links_cron(&l->worker);
    rdb_save_cron(&l->worker);
    aof_cron(&l->worker);
    replica_links_cron(&l->worker);
    imports_cron(&l->worker);
    scrub_cron(&l->worker);
    lcore_follow_link(l);
    addresses_cron(l);
    lcore_tell_left(l);
    lcore_follow_view(&l->worker);
    maint_notifications_follow_view(&l->worker);
    work_follow_busy(&l->worker);
    slot_stats_follow(&l->worker);
    hotkeys_cron(&l->worker);
    recent_trim(&l->worker);
    l->reclaims_lua = script_reclaim_run(&l->worker);
    defrag_cycle_cron(&l->defrag, l->worker.ks, l->config.id, l->worker.now_us);
    if (!paused &&
        !atomic_load_explicit(&l->worker.node->active_expire_off, memory_order_relaxed)) {
        l->expire_due_us = 0;
        l->expire_pieces = (uint32_t)config->active_expire_effort;
    }
    if (l->keepalive_s != (uint64_t)config->tcp_keepalive_s) {
        l->keepalive_s = (uint64_t)config->tcp_keepalive_s;
        tcp_keepalive_set(l->tcp, (uint32_t)l->keepalive_s);
    }
    tcp_cc_set(l->tcp, (enum tcp_cc)config->tcp_congestion_control);
    tcp_fast_paths_set(l->tcp, config->fast_paths);
    return true;
}

static uint64_t us_since(uint64_t start_tsc)
{
    return (clock_tsc() - start_tsc) * 1000000 / clock_tsc_hz();
}

/* Behind what others were answered, which does not wait for long work: for what they leave of the
 * round, and always a little. Who has waited for what a job has claimed gets it by mail, and has
 * its turn in the same round. */
static bool lcore_jobs(struct lcore *l, uint64_t start)
{
    if (likely_true(!jobs_any(&l->worker)))
        return false;
    uint64_t end_us = us_since(start) + JOB_BUDGET_MIN_US, took_us;
    bool more;
    gate_follow(&l->worker);
    if (end_us < ROUND_US)
        end_us = ROUND_US;
    do {
        took_us = us_since(start);
        more = jobs_run(&l->worker, took_us < end_us ? (uint32_t)(end_us - took_us) : 1);
        more |= mailbox_run(&l->worker.mailbox, &l->worker, MAIL_BURST) > 0;
    } while (more && us_since(start) < end_us);
    if (!more)
        return false;
    stage_end(l, cycles_commands);
    return true;
}

/* Half as long as the round took otherwise: clients get two thirds of a busy lcore. */
static uint32_t snapshot_budget_us(uint64_t start, bool work)
{
    uint64_t took_us = us_since(start);
    uint64_t budget_us = work ? took_us / 2 : SNAPSHOT_BUDGET_US;
    if (budget_us < SNAPSHOT_BUDGET_MIN_US)
        budget_us = SNAPSHOT_BUDGET_MIN_US;
    if (budget_us > SNAPSHOT_BUDGET_US)
        budget_us = SNAPSHOT_BUDGET_US;
    return (uint32_t)budget_us;
}

static bool lcore_snapshot(struct lcore *l, uint64_t start, bool work)
{
    if (likely_true(!l->worker.persistence->snapshot))
        return false;
    return snapshot_run(&l->worker, snapshot_budget_us(start, work));
}

static bool lcore_exports(struct lcore *l, uint64_t start, bool work, bool served)
{
    if (served)
        exports_clients_served(&l->worker, us_since(start));
    return exports_run(&l->worker, snapshot_budget_us(start, work));
}

/* A pass pauses while too much memory is retired, because moves add to it, and while the lcore
 * allocates from the reserve arena, which must hold no data. */
static bool lcore_defrag(struct lcore *l)
{
    struct worker *w = &l->worker;
    bool paused = w->ks->crowded || (w->write_limits & WRITES_NO_MEMORY);
    defrag_cycle_slice(&l->defrag, w->ks, w->now_us, paused);
    return !paused;
}

/* Long commands wait while background work has its turn, so that work is not paced meanwhile. */
static bool lcore_turns(struct lcore *l)
{
    struct ks *ks = l->worker.ks;
    if (likely_true(!ks_turns_run(ks)))
        return false;
    if (ks_turn_left(ks, TURN_EXPIRY) > 0 || ks_turn_left(ks, TURN_LOCAL_EXPIRY) > 0)
        l->expire_due_us = 0;
    if (ks_turn_left(ks, TURN_DEFRAG) > 0 && l->defrag.percent > 0)
        (void)lcore_defrag(l);
    return true;
}

/* A turn of the clients takes several iterations if their batch is cut, or if input is deferred. A
 * slow iteration may serve a single client, so one more is not enough to reach all of them. */
static bool lcore_commands(struct lcore *l)
{
    struct worker *w = &l->worker;
    if (!batch_is_cut(l->batch) && l->turn_rounds == 0)
        lag_turn_begin(&w->lag, local_streams_served_us(&l->local, w->now_us));
    bool work = batch_run(l) > 0;
    w->publisher = 0;
    if (likely_false(w->new_subscriptions))
        subscriptions_catch_up(w);
    /* The watchdog reads this, and must not take a long turn for a stall. */
    atomic_store_explicit(&w->lag.served_us, w->now_us, memory_order_relaxed);
    if (batch_is_cut(l->batch))
        return work;
    bool deferred = session_queue_count(&l->ready) > 0;
    if (deferred && ++l->turn_rounds < LAG_QUEUE_ROUNDS)
        return work;
    l->turn_rounds = 0;
    lag_turn_end(&w->lag, w->now_us, deferred);
    /* Behind a kernel port, sending a reply often hands the CPU to the client. */
    if (l->config.queue->info->caps & PORT_SLOW && !deferred && !local_streams_pending(&l->local))
        lag_rest(&w->lag, idle_input_fd(l->idle));
    return work;
}

/* Returns true if a transport has work left for the next iteration. Fan-outs slow down while that
 * is output. */
static bool lcore_transports_pending(struct lcore *l)
{
    bool sends = tcp_flush_pending(l->tcp) || l->worker.tls_waits;
    if (likely_true(!sends && !local_streams_pending(&l->local)))
        return false;
    if (sends || local_streams_are_writing(&l->local))
        fanouts_note_behind(&l->worker);
    return true;
}

/* Takes packets, mail and the bytes of local clients. Returns true if there were any. */
static bool lcore_input(struct lcore *l)
{
    l->net->now_us = l->worker.now_us;
    LCORE_STAGE();
    bool work = lcore_receive(l);
    LCORE_STAGE();
    gate_follow(&l->worker);
    work |= mailbox_run(&l->worker.mailbox, &l->worker, MAIL_BURST) > 0;
    LCORE_STAGE();
    if (likely_false(l->local.count > 0))
        work |= local_streams_receive(&l->local);
    LCORE_STAGE();
    return work;
}

/* Takes the iteration's input, and sets its time. The thread can stall at any point, so two rules
 * need two readings of the clock:
 *
 * - A request is judged by a time after its arrival. Otherwise it could read an expired key, get a
 *   TTL or a timeout that has already passed, or be served after the end of the lease.
 * - A timeout is judged by a time before the last poll, or it would miss a reply that has arrived.
 *   So if the readings are far apart, the lcore polls once more. */
static bool lcore_input_timed(struct lcore *l)
{
    bool work = false;
    lcore_read_clock(l);
    for (unsigned polls = 0; polls < 2 && lcore_input(l); polls++) {
        work = true;
        lcore_read_clock(l);
        if (likely_true(l->worker.now_us - l->net->now_us < STALL_US))
            break;
    }
    return work;
}

/* Runs the time slices of background work. Returns true if it, or the iteration before it, had any
 * work. */
static bool lcore_background(struct lcore *l, uint64_t start, bool work, bool served)
{
    work |= lcore_snapshot(l, start, work);
    if (likely_false(l->worker.exports != NULL))
        work |= lcore_exports(l, start, work, served);
    if (likely_false(l->worker.replicas->scrub.tasks != NULL))
        work |= scrub_tasks_run(&l->worker, SCRUB_BUDGET_US);
    if (likely_false(l->worker.now_us >= l->defrag.due_us))
        work |= lcore_defrag(l);
    return lcore_turns(l) || work;
}

bool lcore_round(struct lcore *l)
{
    uint64_t start = l->stage_tsc = clock_tsc();
    low_memory_poll(&l->low_memory, &l->worker);
    bool work = lcore_input_timed(l);
    LCORE_STAGE();
    tcp_timers(l->tcp, TIMER_BURST);
    netif_tick(l->net);
    if (work)
        stage_end(l, cycles_tcp_in);
    tcp_deliver(l->tcp);
    LCORE_STAGE();
    if (l->bus != NULL) {
        work |= bus_links_run(l->bus);
        if (bus_links_answered(l->bus))
            work |= lcore_send(l, work);
    }
    LCORE_STAGE();
    bool served = lcore_commands(l);
    work |= served;
    if (l->bus != NULL) /* after the commands: an earlier SUBSCRIBE gets these messages */
        work |= bus_links_deliver(l->bus);
    LCORE_STAGE();
    blocking_run(&l->worker);
    if (l->worker.follower != NULL)
        work |= follower_run(&l->worker);
    if (likely_false(l->worker.persistence->imports != NULL))
        work |= imports_run(&l->worker);
    work |= apply_run(&l->worker);
    LCORE_STAGE();
    work |= lcore_cron(l);
    repl_burst_begin(&l->worker); /* expiry and eviction share a bundle of the log */
    work |= lcore_expire(l);
    work |= ks_evict(l->worker.ks);
    work |= script_log_run(&l->worker);
    LCORE_STAGE();
    work |= repl_feed_run(&l->worker);
    work |= replica_links_run(&l->worker);
    if (likely_false(replica_waits_any(&l->worker)))
        replica_waits_run(&l->worker);
    LCORE_STAGE();
    work |= gate_run(&l->worker);
    work |= session_reap(&l->worker);
    if (work)
        stage_end(l, cycles_commands);
    LCORE_STAGE();
    work |= lcore_send(l, work);
    LCORE_STAGE();
    work |= lcore_jobs(l, start);
    LCORE_STAGE();
    work = lcore_background(l, start, work, served);
    work |= session_queue_count(&l->ready) > 0 || batch_hot_waits(l);
    work |= lcore_transports_pending(l);
    work |= repl_feed_is_pending(&l->worker);
    LCORE_STAGE();
    work |= ks_reclaim(l->worker.ks, false, RECLAIM_BUDGET) == KS_RECLAIM_MORE;
    qsbr_quiescent();
    ks_reuse(l->worker.ks);
    l->worker.config = config_get();
    listeners_follow(l);
    metric_inc(lcore_loops);
    if (work) {
        stage_end(l, cycles_reclaim);
        metric_add(lcore_busy_cycles, l->stage_tsc - start);
        metric_inc(lcore_busy_loops);
        if (likely_false(l->stage_tsc - start > ROUND_LONG_US * clock_tsc_hz() / 1000000))
            metric_inc(lcore_long_loops);
    }
    return work;
}

uint64_t lcore_deadline_us(const struct lcore *l)
{
    uint64_t deadline = l->cron_due_us + idle_slack_us(l->idle);
    uint64_t tcp = tcp_deadline_us(l->tcp);
    uint64_t net = netif_deadline_us(l->net);
    uint64_t job = jobs_next_us(&l->worker);
    deadline = tcp < deadline ? tcp : deadline;
    deadline = job < deadline ? job : deadline;
    uint64_t snapshot = snapshot_next_us(&l->worker);
    deadline = snapshot < deadline ? snapshot : deadline;
    uint64_t wait = exports_next_us(&l->worker);
    deadline = wait < deadline ? wait : deadline;
    wait = scrub_tasks_next_us(&l->worker);
    deadline = wait < deadline ? wait : deadline;
    wait = blocking_next_us(&l->worker);
    deadline = wait < deadline ? wait : deadline;
    wait = meters_next_us(&l->worker);
    deadline = wait < deadline ? wait : deadline;
    wait = replica_waits_next_us(&l->worker);
    deadline = wait < deadline ? wait : deadline;
    wait = gate_next_us(&l->worker);
    deadline = wait < deadline ? wait : deadline;
    deadline = l->expire_due_us < deadline ? l->expire_due_us : deadline;
    deadline = l->defrag.due_us < deadline ? l->defrag.due_us : deadline;
    uint64_t follower = follower_next_us(&l->worker);
    deadline = follower < deadline ? follower : deadline;
    uint64_t bus = l->bus != NULL ? bus_links_deadline_us(l->bus) : UINT64_MAX;
    deadline = bus < deadline ? bus : deadline;
    return net < deadline ? net : deadline;
}

static void lcore_end_session(void *arg, struct session *s)
{
    session_close(s, true);
}

/* Who still has replies to read. Behind us nobody answers for these connections, and a reset may be
 * lost; tcp_free() sends the last one. */
static void lcore_reset_rest(struct lcore *l)
{
    for (unsigned i = 0; i < LEFT_TIMES && tcp_stats(l->tcp)->conns_open > 0; i++) {
        uint64_t until_us = clock_now_us() + RESET_PAUSE_US;
        tcp_orphan_reset_all(l->tcp);
        do {
            (void)lcore_round(l);
        } while (clock_now_us() < until_us && tcp_stats(l->tcp)->conns_open > 0);
    }
}

/* Clients get what was queued for them, for a bounded time. */
static void lcore_wind_down(struct lcore *l)
{
    floating_leave(l->net);
    listeners_end(l);
    if (gate_replicates(&l->worker)) /* the links to the replicas close now */
        gate_stop(&l->worker);
    session_each(&l->worker, lcore_end_session, NULL);
    exports_stop(&l->worker);
    link_streams_end(l);
    if (l->bus != NULL) {
        bus_auth_end(l->bus_auth);
        if (l->config.host != NULL) /* a reset, and then the kernel's refusal, signal a crash */
            bus_links_close(l->bus);
        bus_links_end(l->bus);
    }
    uint64_t until_us = clock_now_us() + CLOSE_WAIT_US;
    do {
        (void)lcore_round(l);
    } while (clock_now_us() < until_us &&
             (follower_stop(&l->worker) || tcp_stats(l->tcp)->conns_open > 0 ||
              l->local.count > 0 || apply_pending(&l->worker) != 0));
    gate_stop(&l->worker);
    lcore_reset_rest(l);
    scrub_tasks_finish(&l->worker);
    script_log_stop(&l->worker);
    ks_turns_stop(l->worker.ks);
}

int lcore_run(void *arg)
{
    struct lcore *l = arg;
    clock_check();
    qsbr_register();
    l->worker.config = config_get();
    listeners_follow(l);
    gate_clock_set(&l->worker, clock_now_us);
    metrics_attach((int)l->config.id);
    ks_mem_attach(l->config.id);
    while (!atomic_load_explicit(&l->stop, memory_order_acquire)) {
        bool work = lcore_round(l);
        idle_step(l->idle, work);
    }
    lcore_wind_down(l);
    qsbr_unregister();
    atomic_store_explicit(&l->stopped, true, memory_order_release);
    return 0;
}

void lcore_stop(struct lcore *l)
{
    atomic_store_explicit(&l->stop, true, memory_order_release);
    mailbox_wake(&l->worker.mailbox);
}
