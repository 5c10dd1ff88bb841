/* FAILOVER, from both ends: this node hands its role to a replica, or takes it over from its
 * primary, which asks for the stream with a word of its own. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "clock.h"
#include "log.h"
#include "name_lookup.h"
#include "numbers.h"
#include "replication_private.h"
#include "reserve.h"

/* ---- writes stand still ---- */

static void on_held(struct mail *mail, void *control)
{
    struct barrier_mail *barrier = container_from(mail, struct barrier_mail, held);
    struct repl_shell *s = barrier->control_state;
    if (s->barrier != barrier)
        return;
    s->writes_stand = true;
    if (s->on_writes_stand != NULL && !s->stopped)
        s->on_writes_stand(s->on_writes_stand_arg, s->host.log(s->host.arg).end);
}

static void on_released(struct mail *mail, void *control)
{
    free(container_from(mail, struct barrier_mail, released));
}

void repl_writes_stop(struct repl_shell *s)
{
    struct barrier_mail *barrier = must_calloc(1, sizeof(*barrier));
    barrier->held.run = on_held;
    barrier->released.run = on_released;
    barrier->control = s->following.control;
    barrier->control_state = s;
    s->barrier = barrier;
    s->host.hold_writes(s->host.arg, barrier);
}

void repl_writes_go_on(struct repl_shell *s)
{
    if (s->barrier != NULL)
        mail_post(s->barrier->lcore, &s->barrier->end);
    s->barrier = NULL;
    s->writes_stand = false;
}

/* ---- as the old primary ---- */

static void act(struct repl_shell *s, enum failover_action action)
{
    struct failover *f = &s->failover;
    if (action == FAILOVER_NOTHING)
        return;
    s->view.failover = f->state;
    repl_shell_publish(s);
    if (action == FAILOVER_PAUSE) {
        log_notice("FAILOVER requested: writes are paused until a replica has caught up.");
        repl_writes_stop(s);
        return;
    }
    if (action == FAILOVER_FOLLOW) {
        log_notice("Failover target %s:%u is taking over.", f->host, f->port);
        repl_replica_follow(s, f->host, f->port);
        return;
    }
    log_notice(action == FAILOVER_DONE ? "Failover completed." : "Failover aborted.");
    if (action == FAILOVER_LEAD)
        repl_replica_follow(s, "", 0);
    repl_writes_go_on(s);
}

/* What a replica says of itself may be nonsense, or nothing. */
static bool has_address(const struct repl_replica_info *card)
{
    return card->port > 0 && host_name_valid(slice_str(card->host));
}

/* After a full resync, a crash would restore the replica's former data until its AOF has a base. */
static bool has_base(const struct replica_seat *seat)
{
    return !atomic_load_explicit(&seat->lacks_base, memory_order_seq_cst);
}

/* One that has every byte, now that there are no more. */
static const struct repl_replica_info *replica_complete(struct repl_shell *s)
{
    uint64_t end = s->host.log(s->host.arg).end;
    for (unsigned i = 0; s->writes_stand && i < REPL_REPLICAS_MAX; i++) {
        struct repl_replica *r = &s->host.shared->replicas[i];
        if (s->seats[i] != NULL && repl_replica_has(r, end) && !atomic_load(&r->doubted) &&
            has_base(s->seats[i]) && has_address(&s->seats[i]->card) &&
            failover_may_take(&s->failover, &s->seats[i]->card))
            return &s->seats[i]->card;
    }
    return NULL;
}

/* Even by FORCE not before writes stand still: the barrier in which this node changes its role
 * would wait for the end of that. */
void repl_failover_round(struct repl_shell *s, uint64_t now_us)
{
    const struct failover *f = &s->failover;
    if (f->state == REPL_FAILOVER_WAIT_REPLICA && (s->writes_stand || !f->force))
        act(s, failover_tick(&s->failover, replica_complete(s), now_us));
}

void repl_failover_answered(struct repl_shell *s, const struct replica_actions *a)
{
    if (a->transfer != REPLICA_TRANSFER_NONE || a->open_rdb || a->refused)
        act(s, failover_answered(&s->failover, !a->refused));
}

/* ---- FAILOVER ---- */

struct words {
    struct failover_order order;
    char host[REPL_HOST_SIZE];
    bool abort;
};

static bool parse_to(const struct slice *at, uint32_t left, struct words *w)
{
    int64_t port;
    if (left < 3 || at[1].len >= sizeof(w->host) || !parse_i64(at[2], &port) || port < 0 ||
        port > UINT16_MAX || w->order.host != NULL)
        return false;
    memcpy(w->host, at[1].data, at[1].len);
    w->order.host = w->host;
    w->order.port = (uint16_t)port;
    return true;
}

static const char *parse(const struct admin_request *request, struct words *w)
{
    for (uint32_t i = 0; i < request->word_count;) {
        const struct slice *at = &request->words[i];
        uint32_t left = request->word_count - i;
        int64_t ms;
        if (slice_equal_word(at[0], "timeout") && left > 1 && w->order.timeout_ms == 0) {
            if (!parse_i64(at[1], &ms))
                return "ERR value is not an integer or out of range";
            if (ms <= 0)
                return "ERR FAILOVER timeout must be greater than 0";
            w->order.timeout_ms = (uint64_t)ms;
            i += 2;
        } else if (slice_equal_word(at[0], "to") && parse_to(at, left, w)) {
            i += 3;
        } else if (slice_equal_word(at[0], "force") && !w->order.force) {
            w->order.force = true;
            i++;
        } else if (slice_equal_word(at[0], "abort") && request->word_count == 1) {
            w->abort = true;
            i++;
        } else {
            return "ERR syntax error";
        }
    }
    return NULL;
}

#define ERROR_ADDRESS "ERR FAILOVER needs a replica that has announced its host and port"

static const char *check_any(const struct repl_shell *s)
{
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        if (s->seats[i] != NULL && has_address(&s->seats[i]->card))
            return NULL;
    }
    return ERROR_ADDRESS;
}

static const char *check_target(struct repl_shell *s, const struct words *w)
{
    const struct failover wanted = {.port = w->order.port};
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        const struct replica_seat *seat = s->seats[i];
        if (seat == NULL || seat->card.port != wanted.port || strcmp(seat->card.host, w->host) != 0)
            continue;
        if (!has_address(&seat->card))
            return ERROR_ADDRESS;
        return atomic_load(&s->host.shared->replicas[i].state) == REPL_REPLICA_ONLINE
                   ? NULL
                   : "ERR FAILOVER target replica is not online.";
    }
    return "ERR FAILOVER target HOST and PORT is not a replica.";
}

static const char *check(struct repl_shell *s, const struct words *w)
{
    if (s->failover.state != REPL_FAILOVER_NONE)
        return "ERR FAILOVER already in progress.";
    if (s->view.role == REPL_ROLE_REPLICA)
        return "ERR FAILOVER is not valid when server is a replica.";
    if (repl_replicas_count(s->host.shared) == 0)
        return "ERR FAILOVER requires connected replicas.";
    if (w->order.force && (w->order.timeout_ms == 0 || w->order.host == NULL))
        return "ERR FAILOVER with force option requires both a timeout and target HOST and IP.";
    return w->order.host != NULL ? check_target(s, w) : check_any(s);
}

enum admin_outcome repl_shell_failover(struct repl_shell *s, struct admin_request *request)
{
    struct words w = {0};
    const char *error = parse(request, &w);
    if (error == NULL && w.abort && s->failover.state == REPL_FAILOVER_NONE)
        error = "ERR No failover in progress.";
    if (error == NULL && !w.abort)
        error = check(s, &w);
    if (error != NULL)
        snprintf(request->error, sizeof(request->error), "%s", error);
    else
        act(s, w.abort ? failover_abort(&s->failover)
                       : failover_start(&s->failover, &w.order, clock_now_us()));
    return ADMIN_DONE;
}

void repl_shell_last_save(struct repl_shell *s)
{
    if (s->failover.state == REPL_FAILOVER_WAIT_REPLICA)
        act(s, failover_abort(&s->failover));
}

/* ---- as the new primary ---- */

bool repl_takeover_begin(struct repl_shell *s, struct replica_seat *seat)
{
    if (strcmp(seat->id, s->ids.replid) != 0)
        return false;
    log_notice("Failover request received for replid %s.", seat->id);
    s->takeover = seat;
    seat->takeover = false;
    repl_replica_follow(s, "", 0);
    return true;
}
