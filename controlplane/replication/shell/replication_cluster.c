#include "replication_cluster.h"
#include <stdio.h>
#include "check.h"
#include "log.h"
#include "replication_private.h"

/* ---- whom we follow ---- */

void repl_shell_follow(struct repl_shell *s, const char *ip, uint16_t port, bool same)
{
    struct repl_following *f = &s->following;
    bool copied = same && f->copied, restored = same && f->restored;
    log_notice("Replicating from the primary %s:%u", ip, port);
    repl_replica_want(s, ip, port);
    f->copied = copied;
    f->restored = restored;
}

void repl_shell_lead(struct repl_shell *s, bool has_all_writes)
{
    struct repl_following *f = &s->following;
    f->has_all_writes = has_all_writes;
    f->former = (struct repl_former){.copied = f->copied,
                                     .restored = f->restored,
                                     .contact_us = repl_shell_standing(s).contact_us};
    repl_replica_want(s, "", 0);
}

void repl_shell_resume(struct repl_shell *s, const char *ip, uint16_t port)
{
    struct repl_following *f = &s->following;
    repl_shell_follow(s, ip, port, false);
    f->copied = s->view.copied = f->former.copied;
    f->restored = f->former.restored;
    if (f->former.contact_us != 0)
        s->view.link_down_since_us = f->former.contact_us;
    repl_shell_publish(s);
}

void repl_shell_empty(struct repl_shell *s, void (*empty)(void *arg), void *arg)
{
    s->following.empty = empty;
    s->following.empty_arg = arg;
    if (s->following.link == NULL)
        repl_replica_empty(s);
}

void repl_shell_identify(struct repl_shell *s, const char *node_id, const char *primary_id)
{
    snprintf(s->primary_id, sizeof(s->primary_id), "%s", primary_id);
    snprintf(s->node_id, sizeof(s->node_id), "%s", node_id);
}

void repl_shell_begin_as_replica(struct repl_shell *s)
{
    s->following.follows = s->following.restored = true;
}

bool repl_shell_is_replica(const struct repl_shell *s)
{
    return s->view.role == REPL_ROLE_REPLICA;
}

struct links *repl_shell_links(const struct repl_shell *s)
{
    return s->following.links;
}

struct cluster_replication repl_shell_standing(const struct repl_shell *s)
{
    const struct repl_view *view = &s->view;
    struct cluster_replication r = {.offset = s->host.log(s->host.arg).end};
    if (view->role == REPL_ROLE_PRIMARY)
        return r;
    r.synced = s->following.copied;
    r.link_up = view->link == REPL_LINK_CONNECTED;
    r.restored = !r.synced && s->following.restored && !s->following.loading &&
                 s->host.key_count(s->host.arg) > 0;
    r.loading = view->link == REPL_LINK_SYNC && s->host.is_loading(s->host.arg);
    r.stuck = replica_is_stuck(s->following.step);
    r.contact_us =
        r.link_up ? atomic_load_explicit(&s->host.shared->incoming.heard_us, memory_order_relaxed)
                  : view->link_down_since_us;
    return r;
}

/* ---- synchronous replication ---- */

void repl_shell_guard_resync(struct repl_shell *s, enum repl_resync (*ask)(void *arg), void *arg)
{
    s->sync.ask = ask;
    s->sync.arg = arg;
}

void repl_shell_hold_link(struct repl_shell *s, bool held)
{
    bool resumes = s->sync.held && !held && s->following.opens;
    s->sync.held = held;
    if (resumes)
        repl_replica_step(s, &(struct replica_event){.kind = REPLICA_EVENT_TICK});
}

void repl_shell_on_damage(struct repl_shell *s, bool (*damaged)(void *arg), void *arg)
{
    s->sync.damaged = damaged;
    s->sync.damaged_arg = arg;
}

bool repl_shell_resyncs(const struct repl_shell *s)
{
    return s->sync.resyncs;
}

void repl_shell_keep_log(struct repl_shell *s, bool keeps)
{
    const struct repl_following *f = &s->following;
    bool leads = !f->follows && !f->changes && !f->loading && f->host[0] == '\0';
    s->sync.keeps_log = keeps;
    if (!keeps || !leads || s->host.log(s->host.arg).on) {
        s->sync.log_ordered = false;
    } else if (!s->sync.log_ordered) {
        s->sync.log_ordered = true;
        s->host.log_on(s->host.arg);
    }
}

void repl_shell_refuse_replicas(struct repl_shell *s, bool refuses)
{
    s->sync.refuses_replicas = refuses;
}

const char *repl_shell_history(const struct repl_shell *s)
{
    bool known = s->following.follows ? s->following.known : s->host.log(s->host.arg).on;
    return known && !s->following.changes && !s->sync.resyncs ? s->ids.replid : NULL;
}

const char *repl_shell_resume_id(const struct repl_shell *s)
{
    if (s->following.loading || repl_shell_history(s) == NULL)
        return NULL;
    return repl_ids_name(&s->ids, (int64_t)s->host.log(s->host.arg).end + 1);
}

/* ---- writes that stand still ---- */

/* The view tells the lcores that nothing may enter the log: neither PING nor GETACK. */
static void failover_show(struct repl_shell *s, enum repl_failover_state state)
{
    s->view.failover = state;
    repl_shell_publish(s);
}

void repl_shell_hold(struct repl_shell *s, void (*held)(void *arg, uint64_t offset), void *arg)
{
    CHECK(s->barrier == NULL);
    s->on_writes_stand = held;
    s->on_writes_stand_arg = arg;
    failover_show(s, REPL_FAILOVER_WAIT_REPLICA);
    repl_writes_stop(s);
}

void repl_shell_release(struct repl_shell *s)
{
    if (s->barrier == NULL)
        return;
    s->on_writes_stand = NULL;
    repl_writes_go_on(s);
    failover_show(s, REPL_FAILOVER_NONE);
}
