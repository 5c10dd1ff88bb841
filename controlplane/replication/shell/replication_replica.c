/* The shell's part with our primary: REPLICAOF, and the barriers in which the node changes its
 * role. replication_link.c has the way there.
 *
 * What is wanted (host) and what is (follows, changes) may differ for a while;
 * repl_replica_settle() brings them together one step at a time, so that roles may be changed at
 * any moment. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "clock.h"
#include "config.h"
#include "links.h"
#include "log.h"
#include "name_lookup.h"
#include "numbers.h"
#include "replication_private.h"
#include "reserve.h"

#define LOOKUP_POLL_US 5000

/* ---- roles ---- */

static void answer_all(struct repl_following *f)
{
    struct admin_request *request;
    while ((request = f->waiting) != NULL) {
        f->waiting = request->next;
        admin_request_answer(request);
    }
}

static void role_show(struct repl_shell *s)
{
    struct repl_following *f = &s->following;
    bool replica = f->host[0] != '\0';
    s->view.role = replica ? REPL_ROLE_REPLICA : REPL_ROLE_PRIMARY;
    memcpy(s->view.primary_host, f->host, sizeof(s->view.primary_host));
    s->view.primary_port = f->port;
    s->view.link = replica ? REPL_LINK_CONNECT : REPL_LINK_NONE;
    if (s->sync.resyncs) /* it may still replace the data */
        s->view.link = REPL_LINK_SYNC;
    s->view.link_down_since_us = replica ? clock_now_us() : 0;
    s->view.synced = f->known;
    s->view.copied = f->copied;
    repl_shell_publish(s);
}

void repl_replica_empty(struct repl_shell *s)
{
    struct repl_following *f = &s->following;
    if (f->empty == NULL)
        return;
    f->empty(f->empty_arg);
    f->empty = NULL;
    f->known = f->copied = f->restored = false;
    f->former = (struct repl_former){0};
    repl_history_clear(s);
    repl_shell_publish(s);
}

/* The link has been released, so the log's end is final. The lcores log expiries and writes as soon
 * as the barrier has passed, which can be long before the control thread learns of it. */
static void own_history_begin(struct repl_shell *s)
{
    if (s->following.known)
        repl_ids_shift(&s->ids, &s->rng, s->host.log(s->host.arg).end);
    else
        repl_ids_renew(&s->ids, &s->rng);
    repl_history_branch(s, true);
    s->history.history.branches[0].is_lossless = s->following.has_all_writes && s->following.known;
    repl_history_changed(s);
}

/* One step towards what is wanted; called again when that is done. */
void repl_replica_settle(struct repl_shell *s)
{
    struct repl_following *f = &s->following;
    bool replica = f->host[0] != '\0';
    if (f->changes || f->loading || links_lcore_count(f->links) == 0)
        return;
    if (f->link != NULL && f->link->end_asked)
        return; /* its last command still runs */
    if (replica != f->follows) {
        f->changes = true;
        if (!replica)
            own_history_begin(s);
        s->host.follow(s->host.arg, replica, !replica && f->known);
        return;
    }
    if (f->settled) {
        struct replica_event tick = {.kind = REPLICA_EVENT_TICK};
        if (replica)
            repl_replica_step(s, &tick);
        return;
    }
    f->settled = true;
    if (replica) {
        struct replica_event event = {.kind = REPLICA_EVENT_FOLLOW};
        repl_replica_step(s, &event);
    }
    answer_all(f);
}

void repl_shell_role(struct repl_shell *s, struct role_news *news)
{
    struct repl_following *f = &s->following;
    f->changes = false;
    f->follows = news->follows;
    if (news->follows) {
        /* What was written without a log belongs to no history. */
        f->known = news->logged;
        repl_yield_end(s);
    } else {
        if (!f->known) /* the data may have been dropped during the barrier */
            own_history_begin(s);
        struct replica_event event = {.kind = REPLICA_EVENT_LEAD};
        repl_replica_step(s, &event);
        log_notice("This node is now a primary");
    }
    free(news);
    if (s->stopped)
        return;
    if (!f->follows && f->host[0] == '\0') {
        struct replica_seat *seat = s->takeover;
        role_show(s);
        s->takeover = NULL;
        if (seat != NULL)
            repl_primary_ask(s, seat);
    }
    repl_replica_settle(s);
}

void repl_shell_anew(struct repl_shell *s)
{
    s->following.known = false;
    repl_ids_renew(&s->ids, &s->rng);
    repl_history_changed(s);
}

void repl_shell_loading(struct repl_shell *s)
{
    s->following.loading = true;
}

void repl_shell_restores(struct repl_shell *s)
{
    s->following.is_backup = true;
}

/* Replicas of the node that wrote the file, and other replicas of its primary, may go on from here.
 */
void repl_shell_loaded(struct repl_shell *s, const char *replid, int64_t offset,
                       const struct copy_history *history)
{
    struct repl_following *f = &s->following;
    struct copy_history loaded = *history;
    bool has_position = repl_id_valid(replid) && offset >= 0;
    f->loading = false;
    s->yield.has_file = s->host.key_count(s->host.arg) > 0;
    if (has_position) {
        history_end_at(&loaded, replid, (uint64_t)offset);
        repl_ids_adopt(&s->ids, replid);
        f->known = true;
        if (!f->follows)
            repl_ids_shift(&s->ids, &s->rng, (uint64_t)offset);
    }
    /* To a primary's replicas, a file without a history is its first write. */
    if (loaded.count == 0 && !f->follows) {
        char id[REPL_ID_SIZE + 1];
        repl_id_make(id, &s->rng);
        history_end_at(&loaded, id, 1);
    }
    if (has_position && f->follows)
        repl_history_adopt(s, &loaded);
    else
        repl_history_restart(s, &loaded, has_position ? (uint64_t)offset : 0, f->is_backup);
    f->is_backup = false;
    repl_shell_publish(s);
    repl_replica_settle(s);
}

/* A payload that is being loaded replaces it all the same. Whoever is on the way to being a primary
 * may be told to follow again. */
void repl_shell_spoilt(struct repl_shell *s)
{
    struct repl_following *f = &s->following;
    if (!f->follows || replica_link_state(f->step) == REPL_LINK_SYNC)
        return;
    f->known = false;
    if (f->host[0] == '\0' || !f->settled)
        return;
    log_notice("The dataset no longer matches the replication offset: requesting a full resync");
    struct replica_event event = {.kind = REPLICA_EVENT_FOLLOW};
    repl_replica_step(s, &event);
}

/* Our primary wanted to follow us. */
static void takeover_give_up(struct repl_shell *s)
{
    struct replica_seat *seat = s->takeover;
    s->takeover = NULL;
    if (seat != NULL)
        repl_primary_ask(s, seat); /* a replica without a link refuses */
}

/* The link goes first, with what it has applied. */
void repl_replica_want(struct repl_shell *s, const char *host, uint16_t port)
{
    struct repl_following *f = &s->following;
    struct replica_event event = {.kind = REPLICA_EVENT_STOP};
    f->opens = false;
    f->settled = s->sync.held = false;
    f->copied = f->restored = false;
    snprintf(f->host, sizeof(f->host), "%s", host);
    f->port = port;
    f->way = 0;
    if (host[0] != '\0') {
        role_show(s);
        takeover_give_up(s);
    }
    repl_replica_step(s, &event);
    repl_replica_settle(s);
}

/* ---- REPLICAOF ---- */

/* For CONFIG GET and REWRITE. */
static void config_tell(const struct slice *words, int count)
{
    char reason[CONFIG_ERROR_SIZE];
    struct config *next = config_copy(config_get());
    CHECK(config_set(next, slice_str("replicaof"), words, count, true, reason));
    config_publish(next);
}

void repl_replica_follow(struct repl_shell *s, const char *host, uint16_t port)
{
    char port_text[8];
    snprintf(port_text, sizeof(port_text), "%u", port);
    const struct slice words[] = {slice_str(host), slice_str(port_text)};
    config_tell(words, host[0] != '\0' ? 2 : 1);
    repl_replica_want(s, host, port);
}

static bool target_parse(const struct slice *words, char host[REPL_HOST_SIZE], int64_t *port,
                         const char **error)
{
    *error = "ERR Invalid master port";
    if (!parse_i64(words[1], port) || *port < 0 || *port > UINT16_MAX)
        return false;
    *error = "ERR Invalid master host";
    if (!host_name_valid(words[0]))
        return false;
    memcpy(host, words[0].data, words[0].len);
    host[words[0].len] = '\0';
    return true;
}

static bool is_no_one(const struct slice *words)
{
    return slice_equal_word(words[0], "no") && slice_equal_word(words[1], "one");
}

static void answer_already(struct admin_request *request)
{
    request->text = must_strdup("+OK Already connected to specified master\r\n");
    request->text_len = strlen(request->text);
}

static bool request_apply(struct repl_shell *s, const struct admin_request *request,
                          const char **error, bool *already)
{
    struct repl_following *f = &s->following;
    const struct slice *words = request->words, none = slice_str("");
    char host[REPL_HOST_SIZE] = "";
    int64_t port = 0;
    *error = "ERR REPLICAOF not allowed while failing over.";
    if (s->failover.state != REPL_FAILOVER_NONE)
        return false;
    if (!is_no_one(words) && !target_parse(words, host, &port, error))
        return false;
    /* While the link is down, the command also accepts a primary that has lost writes. */
    bool may_refuse = (f->copied || f->restored) && s->view.link != REPL_LINK_CONNECTED;
    *already = strcasecmp(f->host, host) == 0 && f->port == port && !replica_is_stuck(f->step) &&
               (host[0] == '\0' || !may_refuse);
    if (*already)
        return true;
    config_tell(host[0] != '\0' ? words : &none, host[0] != '\0' ? 2 : 1);
    if (host[0] != '\0')
        log_notice("REPLICAOF %s:%lld enabled", host, (long long)port);
    else
        log_notice("MASTER MODE enabled");
    repl_replica_want(s, host, (uint16_t)port);
    return true;
}

enum admin_outcome repl_shell_serve(struct repl_shell *s, struct admin_request *request)
{
    struct repl_following *f = &s->following;
    const char *error;
    bool already = false;
    if (!request_apply(s, request, &error, &already)) {
        snprintf(request->error, sizeof(request->error), "%s", error);
        return ADMIN_DONE;
    }
    if (already && f->host[0] != '\0')
        answer_already(request);
    if (f->settled || request->in_exec) /* another role waits for EXEC */
        return ADMIN_DONE;
    request->next = f->waiting;
    f->waiting = request;
    return ADMIN_LATER;
}

/* ---- life ---- */

void repl_replica_new(struct repl_shell *s)
{
    s->following.step = replica_new();
    s->following.settled = true;
}

void repl_shell_connect(struct repl_shell *s, struct links *links, struct mailbox *control)
{
    struct repl_following *f = &s->following;
    struct slice host;
    f->links = links;
    f->control = control;
    if (!config_primary(config_get(), &host, &f->port))
        return;
    memcpy(f->host, host.data, host.len);
    /* Nothing may be written before the first barrier either: the host has seen to it. */
    f->follows = f->restored = true;
    f->settled = false;
    role_show(s);
}

void repl_replica_round(struct repl_shell *s, uint64_t now_us)
{
    struct repl_following *f = &s->following;
    if (!f->settled)
        repl_replica_settle(s);
    repl_link_round(s);
    if (now_us < replica_next_us(s->following.step))
        return;
    struct replica_event event = {.kind = REPLICA_EVENT_TICK, .now_us = now_us};
    repl_replica_step(s, &event);
}

uint64_t repl_replica_next_us(const struct repl_shell *s)
{
    uint64_t step_us = replica_next_us(s->following.step),
             look_us = clock_now_us() + LOOKUP_POLL_US;
    return s->following.lookup != NULL && look_us < step_us ? look_us : step_us;
}

void repl_replica_stop(struct repl_shell *s)
{
    struct repl_following *f = &s->following;
    repl_link_close(f);
    while (f->waiting != NULL) {
        struct admin_request *request = f->waiting;
        f->waiting = request->next;
        admin_request_free(request);
    }
}

void repl_replica_free(struct repl_shell *s)
{
    replica_free(s->following.step);
    free(s->following.link);
}
