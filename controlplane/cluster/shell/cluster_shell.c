#include "cluster_shell.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "array_grow.h"
#include "bus_port.h"
#include "check.h"
#include "clock.h"
#include "cluster_handover.h"
#include "cluster_messages.h"
#include "cluster_view_ack.h"
#include "cluster_settings.h"
#include "cluster_shell_private.h"
#include "config.h"
#include "log.h"
#include "metrics.h"
#include "nodes_writer.h"
#include "replication_cluster.h"
#include "reserve.h"

#define REPLICATION_US 100000  /* how far it is, if nothing changes */
#define CATCH_UP_US 1000       /* while our primary's writes stand still for us */
#define CATCH_UP_END_US 300000 /* after its last word of that */
#define STOP_WAIT_US 200000    /* for the disk, at the end */
#define SLOW_SAVE_US 200000    /* from here on, a save of nodes.conf is logged */
#define OWN_REQUEST 0          /* the ID of an admin request that no client has sent */
#define OWN_SAVE INT64_MAX     /* the same for SAVECONFIG, whose failure is logged anyway */
#define PUBLISH_BURST 128      /* messages of clients in a round */

/* ---- actions ---- */

static void publish_view(struct cluster_shell *s, struct cluster_action *a)
{
    uint64_t version = s->published_version = a->view->version;
    struct cluster_view *old = cluster_view_publish(s->host.shared, a->view);
    a->view = NULL;
    retire_nowait(&s->retired, old);
    cluster_view_ack_request(s->seen, version);
}

static void publish_pong(struct cluster_shell *s, struct cluster_action *a)
{
    if (s->handover.yield.on) {
        free(s->held_pong);
        s->held_pong = a->pong;
        a->pong = NULL;
        return;
    }
    struct cluster_pong *old = cluster_pong_publish(s->host.shared, a->pong);
    a->pong = NULL;
    if (old != NULL)
        retire_nowait(&s->retired, old);
}

/* ---- a primary that has lost its data ---- */

/* empty-primary-restart serve */
static bool serves_empty(void)
{
    return config_get()->empty_primary_restart != 0;
}

static void yield_begin(struct cluster_shell *s, uint64_t offset)
{
    const struct config *config = config_get();
    const struct cluster_yield_start start = {.node_timeout_ms = s->settings.node_timeout_ms,
                                              .offset = offset,
                                              .persists = config->appendonly || config->save[0]};
    /* With synchronous replication, the record decides who has the data. */
    if (cluster_sync_on(s->cluster))
        return;
    if (serves_empty() || cluster_shell_is_replica(s) || s->host.key_count(s->host.arg) > 0 ||
        !cluster_yield_begin(&s->handover.yield, clock_now_us(), &start))
        return;
    log_warning("This primary has no data, but its replicas may: it refuses clients and does not "
                "answer on the cluster bus until a replica has replaced it");
    s->host.refuse(s->host.arg, true);
    struct cluster_pong *old = cluster_pong_publish(s->host.shared, NULL);
    if (old != NULL)
        retire_nowait(&s->retired, old);
}

static void yield_end(struct cluster_shell *s)
{
    cluster_handover_end(&s->handover);
    s->host.refuse(s->host.arg, false);
    if (s->held_pong != NULL)
        (void)cluster_pong_publish(s->host.shared, s->held_pong);
    s->held_pong = NULL;
}

static void yield_tick(struct cluster_shell *s, uint64_t now_us)
{
    if (cluster_sync_on(s->cluster)) {
        yield_end(s);
    } else if (serves_empty()) {
        log_warning("This primary now serves clients with an empty dataset: empty-primary-restart "
                    "is serve");
        yield_end(s);
    } else if (cluster_is_appointed(s->cluster)) {
        log_warning("This primary now serves clients with an empty dataset, after CLUSTER VOTERS "
                    "ACCEPT-LOSS EMPTY");
        yield_end(s);
    } else if (cluster_yield_nothing_lost(&s->handover.yield)) {
        log_notice("No replica has data either: this primary now serves clients");
        yield_end(s);
    } else {
        cluster_handover_tick(&s->handover, s->cluster, repl_shell_links(s->replication), now_us);
    }
}

/* Nothing that looks like life. */
static bool is_held_back(const struct cluster_shell *s, const struct cluster_frame *frame)
{
    return s->handover.yield.on && bus_type_is_ping(bus_load16(frame->bytes + BUS_AT_TYPE));
}

static size_t owed_place(const struct cluster_shell *s, cluster_link_id id)
{
    size_t i = 0;
    while (i < s->owed_count && s->owed[i] != id)
        i++;
    return i;
}

static void owed_note(struct cluster_shell *s, cluster_link_id id)
{
    if (owed_place(s, id) < s->owed_count)
        return;
    s->owed = array_grow(s->owed, s->owed_count, sizeof(*s->owed));
    s->owed[s->owed_count++] = id;
}

/* The link has ended, whoever ended it: so there are never more than there are links. */
static void owed_forget(struct cluster_shell *s, cluster_link_id id)
{
    size_t at = owed_place(s, id);
    if (at < s->owed_count)
        s->owed[at] = s->owed[--s->owed_count];
}

static struct admin_request **request_place(struct cluster_shell *s, uint64_t id)
{
    struct admin_request **at = &s->waiting;
    while (*at != NULL && (*at)->server_id != id)
        at = &(*at)->next;
    return at;
}

static void answer(struct cluster_shell *s, struct cluster_action *a)
{
    if (a->reply.id == OWN_SAVE)
        return;
    if (a->reply.id == OWN_REQUEST) {
        if (a->reply.text[0] == '-')
            log_warning("Cannot take over from the primary that has shut down: %.*s",
                        (int)a->reply.len - 3, a->reply.text + 1);
        return;
    }
    if (a->reply.id == REPLY_CACHE_REQUEST) {
        s->reply_cache.built = admin_text_new(a->reply.text, a->reply.len);
        a->reply.text = NULL;
        return;
    }
    struct admin_request **at = request_place(s, a->reply.id), *request = *at;
    CHECK(request != NULL);
    *at = request->next;
    request->text = a->reply.text;
    request->text_len = a->reply.len;
    a->reply.text = NULL;
    role_reply_send(s, request);
}

static void follow(struct cluster_shell *s, const struct cluster_action *a)
{
    bool same = strcmp(s->following_id, a->replicate.id) == 0 && !a->replicate.by_command;
    memcpy(s->following_id, a->replicate.id, sizeof(s->following_id));
    if (s->handover.yield.on)
        yield_end(s);
    repl_shell_identify(s->replication, cluster_self_id(s->cluster), a->replicate.id);
    if (a->replicate.resumes)
        repl_shell_resume(s->replication, a->replicate.ip, a->replicate.port);
    else
        repl_shell_follow(s->replication, a->replicate.ip, a->replicate.port, same);
}

static void release(struct cluster_shell *s)
{
    if (s->releases)
        repl_shell_release(s->replication);
    s->releases = false;
}

static void tell(const struct cluster_action *a)
{
    if (a->log.alarm)
        metric_inc(cluster_alarms);
    log_line(a->log.level, "%s", a->log.text);
}

static void on_held(void *arg, uint64_t offset);

static void act(struct cluster_shell *s, struct cluster_action *a, uint64_t now_us)
{
    switch (a->kind) {
    case CLUSTER_ACTION_SEND:
        if (is_held_back(s, a->send.frame))
            owed_note(s, a->send.link);
        else
            bus_port_send(s->port, a->send.link, a->send.frame);
        return;
    case CLUSTER_ACTION_OPEN:
        bus_port_open(s->port, a->open.link, a->open.ip, a->open.cport);
        return;
    case CLUSTER_ACTION_CLOSE:
        owed_forget(s, a->open.link);
        bus_port_close(s->port, a->open.link);
        return;
    case CLUSTER_ACTION_PERSIST:
        nodes_writer_save(s->writer, a->persist.ticket, a->persist.text, a->persist.len, now_us);
        a->persist.text = NULL;
        s->save_us = now_us;
        return;
    case CLUSTER_ACTION_VIEW:
        publish_view(s, a);
        return;
    case CLUSTER_ACTION_PONG:
        publish_pong(s, a);
        return;
    case CLUSTER_ACTION_REPLY:
        answer(s, a);
        return;
    case CLUSTER_ACTION_DELETE_SLOT:
        s->host.delete_slot(s->host.arg, a->slot);
        return;
    case CLUSTER_ACTION_FLUSH:
        sync_shell_flush(s);
        s->role_reply.has_flushed = true;
        repl_shell_empty(s->replication, s->host.delete_all, s->host.arg);
        return;
    case CLUSTER_ACTION_DELIVER:
        s->frame->accepted = true;
        return;
    case CLUSTER_ACTION_LOG:
        tell(a);
        return;
    case CLUSTER_ACTION_MIGRATION:
        migration_shell_order(s, &a->migration);
        return;
    case CLUSTER_ACTION_REPLICATE:
        follow(s, a);
        return;
    case CLUSTER_ACTION_REPLICATE_STOP:
        s->following_id[0] = '\0';
        repl_shell_lead(s->replication, cluster_sync_has_all_writes(s->cluster));
        return;
    case CLUSTER_ACTION_PAUSE:
        release(s); /* the one before */
        repl_shell_hold(s->replication, on_held, s);
        return;
    case CLUSTER_ACTION_UNPAUSE:
        s->releases = true;
        return;
    }
}

/* ---- events ---- */

/* From the start of a completed step on, half a node timeout. One that ran out is only renewed
 * after a TICK, when all lcores have seen what the state made of it: a node that stood still serves
 * nobody by a view from before. */
static void lease_renew(struct cluster_shell *s, enum cluster_event_kind kind, uint64_t start_us)
{
    if (!s->lapsed && s->lease_until_us != 0 && start_us >= s->lease_until_us) {
        s->lapsed = true;
        s->ticked = false;
    }
    s->ticked |= kind == CLUSTER_EVENT_TICK;
    if (s->lapsed && (!s->ticked || s->settled_version < s->published_version))
        return;
    s->lapsed = false;
    s->lease_until_us = start_us + (uint64_t)s->settings.node_timeout_ms * 500;
    atomic_store_explicit(&s->host.shared->lease_until_us, s->lease_until_us, memory_order_relaxed);
}

/* Takes the counts of the clients' messages that the lcores have sent and received themselves. */
static void counts_take(struct cluster_shell *s)
{
    uint64_t sent[BUS_TYPE_COUNT] = {0}, received[BUS_TYPE_COUNT] = {0};
    bus_port_counts_take(s->port, sent, received);
    cluster_counts_add(s->cluster, sent, received);
}

/* Listing the shard's links takes a pass over all nodes, so the frequent events cause it only if
 * they publish a view. Any other change is found by the next tick, or before a client can learn of
 * it. A node that yields has no PONG, from which the lcores would take the header. */
static void shard_follow(struct cluster_shell *s, enum cluster_event_kind kind)
{
    cluster_link_id ids[BUS_PORT_SHARD_MAX];
    unsigned count;
    bool due = kind != CLUSTER_EVENT_FRAME && kind != CLUSTER_EVENT_PUBLISH;
    for (size_t i = 0; i < s->actions.count && !due; i++)
        due = s->actions.items[i].kind == CLUSTER_ACTION_VIEW;
    if (!due)
        return;
    bool complete = cluster_shard_links(s->cluster, ids, BUS_PORT_SHARD_MAX, &count);
    bus_port_shard_set(s->port, s->host.shared, ids, count,
                       complete && cluster_pong_get(s->host.shared) != NULL);
}

void cluster_shell_step(struct cluster_shell *s, struct cluster_event *event)
{
    uint64_t now_us = clock_now_us();
    if (event->now_us == 0)
        event->now_us = now_us;
    event->wall_ms = (uint64_t)clock_wall_refresh_ms();
    CHECK(!s->stepping);
    s->stepping = true;
    s->steps++;
    reply_cache_expire(&s->reply_cache);
    if (event->kind == CLUSTER_EVENT_TICK || event->kind == CLUSTER_EVENT_ADMIN)
        counts_take(s);
    cluster_step(s->cluster, event, &s->actions);
    shard_follow(s, event->kind);
    sync_shell_stepped(s);
    for (size_t i = 0; i < s->actions.count; i++)
        act(s, &s->actions.items[i], now_us);
    cluster_actions_clear(&s->actions);
    /* Last: a primary that was failed over is a replica before its clients go on. */
    release(s);
    s->stepping = false;
    lease_renew(s, event->kind, now_us);
    if (cluster_next_us(s->cluster) < s->tick_due_us)
        s->tick_due_us = cluster_next_us(s->cluster);
}

static void on_held(void *arg, uint64_t offset)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_PAUSED, .paused_offset = offset};
    cluster_shell_step(arg, &event);
}

void cluster_shell_standing_tell(struct cluster_shell *s, uint64_t now_us)
{
    const struct cluster_replication old = s->standing;
    s->standing = repl_shell_standing(s->replication);
    sync_shell_standing(s, &s->standing);
    if (s->standing.link_up && !old.link_up)
        s->sync.review_us = 0; /* the replica needs an incarnation to join the in-sync set */
    if (s->standing.link_up == old.link_up && s->standing.synced == old.synced &&
        s->standing.loading == old.loading && s->standing.restored == old.restored &&
        s->standing.incarnation == old.incarnation && s->standing.shuts_down == old.shuts_down &&
        s->standing.wants_resync == old.wants_resync && now_us < s->standing_due_us)
        return;
    s->standing_due_us = now_us + (now_us < s->catches_up_until_us ? CATCH_UP_US : REPLICATION_US);
    struct cluster_event event = {.kind = CLUSTER_EVENT_REPLICATION, .replication = s->standing};
    cluster_shell_step(s, &event);
}

static void on_up(void *arg, cluster_link_id id, struct slice local_ip, struct slice peer_ip)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_LINK_UP,
                                  .link = {.id = id, .local_ip = local_ip, .peer_ip = peer_ip}};
    cluster_shell_step(arg, &event);
}

static void on_failed(void *arg, cluster_link_id id)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_LINK_FAILED, .link = {.id = id}};
    cluster_shell_step(arg, &event);
}

static void on_down(void *arg, cluster_link_id id, uint64_t died_us)
{
    owed_forget(arg, id);
    struct cluster_event event = {.kind = CLUSTER_EVENT_LINK_DOWN,
                                  .now_us = died_us,
                                  .link = {.id = id, .died = died_us != 0}};
    cluster_shell_step(arg, &event);
}

/* What our primary says of its log. A manual failover waits for the moment in which we have every
 * byte. */
static void catch_up(struct cluster_shell *s, const struct bus_header *h, uint64_t arrived_us)
{
    if (h->sender == NULL || bus_type_is_publish(h->type) ||
        memcmp(h->sender, s->following_id, BUS_NAME_SIZE) != 0)
        return;
    repl_shell_primary_at(s->replication, h->offset, arrived_us);
    if (!(h->mflags & BUS_MFLAG_PAUSED))
        return;
    uint64_t now_us = clock_now_us();
    s->catches_up_until_us = now_us + CATCH_UP_END_US;
    s->standing_due_us = now_us;
}

/* An lcore that was descheduled can stamp a frame with a time before it was sent. A replica's lease
 * promise counts from the event's time, so these messages get the current time instead. */
static bool needs_exact_time(const struct bus_message *m)
{
    return m->header.type == BUS_MODULE &&
           (cluster_message_is_sync(m->module.type) || m->module.type == DETOUR_DELIVER);
}

static bool on_frame(void *arg, cluster_link_id id, struct bus_frame *frame)
{
    struct cluster_shell *s = arg;
    if (s->standing.incarnation != s->sync.incarnation.value && s->sync.incarnation.value == 0)
        cluster_shell_standing_tell(s, clock_now_us()); /* no answer may name the old one */
    cluster_yield_received(&s->handover.yield, &frame->message.header, frame->arrived_us);
    struct cluster_event event = {
        .kind = CLUSTER_EVENT_FRAME,
        .now_us = needs_exact_time(&frame->message) ? 0 : frame->arrived_us,
        .frame = {.link = id, .message = &frame->message, .answered = frame->answered}};
    s->frame = frame;
    uint64_t refused = cluster_counts_get(s->cluster)->frames_refused;
    cluster_shell_step(s, &event);
    frame->refused = cluster_counts_get(s->cluster)->frames_refused != refused;
    catch_up(s, &frame->message.header, frame->arrived_us);
    struct cluster_peer peer;
    const uint8_t *sender = frame->message.header.sender;
    return sender == NULL || (cluster_peer_get(s->cluster, (const char *)sender, &peer) &&
                              !(peer.flags & BUS_NODE_HANDSHAKE));
}

static const struct bus_port_user bus_user = {on_up, on_failed, on_down, on_frame};

static void on_saved(void *arg, uint64_t ticket, bool ok, const char *error)
{
    struct cluster_shell *s = arg;
    uint64_t took_us = clock_now_us() - s->save_us;
    if (!ok)
        log_warning("Cannot save the cluster state: %s", error);
    else if (took_us >= SLOW_SAVE_US)
        log_warning("Saving cluster-config-file took %llu ms: the disk is slow or busy, which "
                    "delays failovers and slot migrations",
                    (unsigned long long)(took_us / 1000));
    struct cluster_event event = {.kind = CLUSTER_EVENT_PERSISTED,
                                  .persisted = {.ticket = ticket, .ok = ok}};
    cluster_shell_step(s, &event);
}

enum admin_outcome cluster_shell_serve(struct cluster_shell *s, struct admin_request *request)
{
    if (reply_cache_serve(s, request) || (s->standby && standby_serve(s->standby, request)))
        return ADMIN_LATER;
    request->server_id = ++s->request_id;
    request->next = s->waiting;
    s->waiting = request;
    struct cluster_event event = {.kind = CLUSTER_EVENT_ADMIN,
                                  .admin = {.id = request->server_id,
                                            .argv = request->words,
                                            .argc = request->word_count,
                                            .resp3 = request->resp3,
                                            .family = request->family}};
    role_reply_begin(s);
    cluster_shell_step(s, &event);
    role_reply_end(s, event.admin.id);
    return ADMIN_LATER;
}

void cluster_shell_publish(struct cluster_shell *s, struct cluster_publication *p)
{
    p->next = NULL;
    *(s->messages != NULL ? &s->messages_last->next : &s->messages) = p;
    s->messages_last = p;
}

static struct cluster_publication *message_pop(struct cluster_shell *s)
{
    struct cluster_publication *p = s->messages;
    s->messages = p->next;
    return p;
}

/* As fast as the links carry them: those that wait hold the publishers back. */
static void publish(struct cluster_shell *s)
{
    for (unsigned i = 0; i < PUBLISH_BURST && s->messages && !bus_port_is_behind(s->port); i++) {
        struct cluster_publication *p = message_pop(s);
        struct cluster_event event = {
            .kind = CLUSTER_EVENT_PUBLISH,
            .publish = {.channel = p->channel, .message = p->message, .sharded = p->sharded}};
        uint64_t unsent = cluster_counts_get(s->cluster)->messages_unsent;
        cluster_shell_step(s, &event);
        bus_port_lost(s->port, cluster_counts_get(s->cluster)->messages_unsent - unsent);
        cluster_publication_free(p);
    }
}

/* ---- rounds ---- */

static void on_seen(void *arg, uint64_t version)
{
    struct cluster_shell *s = arg;
    s->settled_version = version;
    struct cluster_event event = {.kind = CLUSTER_EVENT_SETTLED, .settled = {.version = version}};
    cluster_shell_step(s, &event);
}

void cluster_shell_configure(struct cluster_shell *s)
{
    char err[CLUSTER_SHELL_ERROR_SIZE];
    struct cluster_config settings;
    const struct config *config = config_get();
    if (s->config_version == config->version)
        return;
    s->config_version = config->version;
    if (!cluster_settings_from(config, &settings, err))
        return;
    sync_shell_settings(s, &settings);
    settings.cport = s->settings.cport; /* where the lcores listen */
    if (memcmp(&settings, &s->settings, sizeof(settings)) == 0)
        return;
    s->settings = settings;
    struct cluster_event event = {.kind = CLUSTER_EVENT_CONFIG, .config = &s->settings};
    cluster_shell_step(s, &event);
}

/* A stock node sends no second PING on a link as long as it hears of us on the other one, and keeps
 * us for failed until the first is answered: what was held back is asked anew, on new links. */
static void owed_settle(struct cluster_shell *s)
{
    while (!s->handover.yield.on && s->owed_count > 0) {
        cluster_link_id id = s->owed[s->owed_count - 1];
        bus_port_close(s->port, id);
        on_down(s, id, false);
    }
}

void cluster_shell_save(struct cluster_shell *s)
{
    const struct slice word = slice_str("saveconfig");
    struct cluster_event event = {.kind = CLUSTER_EVENT_ADMIN,
                                  .admin = {.id = OWN_SAVE, .argv = &word, .argc = 1}};
    cluster_shell_step(s, &event);
}

static void take_over(struct cluster_shell *s)
{
    const struct slice words[] = {slice_str("failover"), slice_str("force")};
    struct cluster_event event = {.kind = CLUSTER_EVENT_ADMIN,
                                  .admin = {.id = OWN_REQUEST, .argv = words, .argc = 2}};
    cluster_shell_step(s, &event);
}

static void tick(struct cluster_shell *s, uint64_t now_us)
{
    cluster_shell_configure(s);
    if (s->handover.yield.on)
        yield_tick(s, now_us);
    struct cluster_event event = {.kind = CLUSTER_EVENT_TICK};
    cluster_shell_step(s, &event);
    s->tick_due_us = cluster_next_us(s->cluster);
}

void cluster_shell_round(struct cluster_shell *s, uint64_t now_us)
{
    bus_port_tick(s->port, now_us);
    publish(s);
    atomic_store_explicit(&s->host.shared->links_bytes, bus_port_queued_all(s->port),
                          memory_order_relaxed);
    owed_settle(s);
    role_reply_round(s);
    migration_shell_round(s);
    retirement_poll(&s->retired);
    if (s->replication != NULL) {
        sync_shell_round(s, now_us);
        cluster_shell_standing_tell(s, now_us);
    }
    if (cluster_shell_succeeds(s, now_us))
        take_over(s);
    if (nodes_writer_take_loss(s->writer))
        cluster_shell_save(s);
    if (now_us >= s->tick_due_us)
        tick(s, now_us);
    if (s->standby)
        standby_round(s->standby, now_us);
    reply_cache_round(s, now_us); /* last, so that it delays nothing that is due */
}

void cluster_shell_loading(struct cluster_shell *s)
{
    s->loading = true;
    sync_shell_loading(s);
}

void cluster_shell_no_file(struct cluster_shell *s)
{
    yield_begin(s, 0);
}

bool cluster_shell_yields(const struct cluster_shell *s)
{
    return s->handover.yield.on;
}

void cluster_shell_loaded(struct cluster_shell *s, const char *replid, int64_t offset,
                          bool is_snapshot)
{
    s->loading = false;
    sync_shell_loaded(s, replid, offset);
    if (is_snapshot)
        yield_begin(s, offset > 0 ? (uint64_t)offset : 0);
    struct cluster_event event = {.kind = CLUSTER_EVENT_LOADED};
    cluster_shell_step(s, &event);
}

uint64_t cluster_shell_next_us(struct cluster_shell *s)
{
    uint64_t next_us = cluster_next_us(s->cluster);
    if (reply_cache_next_us(&s->reply_cache) < next_us)
        next_us = reply_cache_next_us(&s->reply_cache);
    if (s->standby && standby_next_us(s->standby) < next_us)
        next_us = standby_next_us(s->standby);
    if (s->messages != NULL && !bus_port_is_behind(s->port))
        return 0;
    if (s->catches_up_until_us > s->standing_due_us && s->standing_due_us < next_us)
        next_us = s->standing_due_us;
    return next_us;
}

/* ---- life ---- */

static bool shell_build(struct cluster_shell *s, char err[CLUSTER_SHELL_ERROR_SIZE])
{
    const struct config *config = config_get();
    /* config_version stays 0, so that the first round adds the settings that need the record. */
    if (!cluster_settings_from(config, &s->settings, err))
        return false;
    if (!cluster_shell_state_open(s, err))
        return false;
    sync_shell_init(s);
    s->writer = nodes_writer_start(s->file, s->control, on_saved, s);
    if (s->writer == NULL)
        snprintf(err, CLUSTER_SHELL_ERROR_SIZE,
                 "can't start the thread that writes cluster-config-file");
    return s->writer != NULL;
}

struct cluster_shell *cluster_shell_new(const struct cluster_host *host, struct mailbox *control,
                                        char err[CLUSTER_SHELL_ERROR_SIZE])
{
    struct cluster_shell *s = must_calloc(1, sizeof(*s));
    s->host = *host;
    s->control = control;
    cluster_actions_init(&s->actions);
    s->port = bus_port_new(control, &bus_user, s);
    s->seen = cluster_view_ack_new(control, on_seen, s);
    if (shell_build(s, err))
        return s;
    cluster_shell_stop(s);
    cluster_shell_free(s);
    return NULL;
}

static void site_step(void *arg, const struct site_event *site)
{
    cluster_shell_step(arg, &(struct cluster_event){.kind = CLUSTER_EVENT_SITE, .site = *site});
}

static bool has_data(void *arg)
{
    const struct cluster_shell *s = arg;
    return !s->loading && !s->handover.yield.on &&
           (cluster_is_primary(s->cluster) || s->standing.link_up);
}

static void standby_connect(struct cluster_shell *s)
{
    const struct standby_cluster cluster = {.arg = s,
                                            .step = site_step,
                                            .has_data = has_data,
                                            .summary = cluster_site(s->cluster),
                                            .shared = s->host.shared,
                                            .retired = &s->retired,
                                            .control = s->control,
                                            .links = repl_shell_links(s->replication)};
    s->standby = standby_new(&s->host.standby, &cluster);
}

void cluster_shell_connect(struct cluster_shell *s, struct repl_shell *replication)
{
    s->replication = replication;
    if (replication != NULL)
        sync_shell_connect(s);
    if (replication != NULL && s->host.standby.arg != NULL)
        standby_connect(s);
    if (cluster_shell_is_replica(s))
        repl_shell_begin_as_replica(replication);
}

bool cluster_shell_is_replica(const struct cluster_shell *s)
{
    return !cluster_is_primary(s->cluster);
}

struct bus_path *cluster_shell_path(struct cluster_shell *s, unsigned lcore)
{
    return bus_port_path(s->port, lcore);
}

const struct cluster *cluster_shell_state(const struct cluster_shell *s)
{
    return s->cluster;
}

uint16_t cluster_shell_bus_port(const struct cluster_shell *s)
{
    return s->settings.cport;
}

void cluster_shell_start(struct cluster_shell *s, struct mailbox *const *lcores,
                         unsigned lcore_count, uint64_t now_us)
{
    bus_port_start(s->port, lcore_count);
    cluster_view_ack_start(s->seen, lcores, lcore_count);
    if (!s->loading)
        sync_shell_loaded(s, "", -1);
    cluster_shell_round(s, now_us);
}

bool cluster_shell_has_slots(const struct cluster_shell *s)
{
    return cluster_self_has_slots(s->cluster);
}

void cluster_shell_stop(struct cluster_shell *s)
{
    bus_port_stop(s->port);
    migration_shell_stop(s);
    if (s->standby)
        standby_stop(s->standby);
    replica_query_cancel(&s->handover.query);
    cluster_step_down_end(&s->step_down);
    while (s->messages != NULL)
        cluster_publication_free(message_pop(s));
    cluster_view_ack_stop(s->seen);
    if (s->writer != NULL)
        nodes_writer_stop(s->writer);
    role_reply_stop(s);
    reply_cache_clear(&s->reply_cache);
    struct admin_request *request;
    while ((request = s->waiting) != NULL) {
        s->waiting = request->next;
        admin_request_free(request);
    }
}

/* False: the disk does not answer; the thread keeps what it has. */
static bool writer_ended(struct cluster_shell *s)
{
    uint64_t until_us = clock_now_us() + STOP_WAIT_US;
    while (!nodes_writer_stopped(s->writer)) {
        if (clock_now_us() > until_us)
            return false;
        usleep(1000);
    }
    nodes_writer_free(s->writer);
    return true;
}

void cluster_shell_free(struct cluster_shell *s)
{
    sync_shell_free(s);
    free(s->owed);
    migration_shell_free(s);
    if (s->standby)
        standby_free(s->standby);
    bool ended = s->writer == NULL || writer_ended(s);
    bus_port_free(s->port);
    cluster_view_ack_free(s->seen);
    if (s->file != NULL && ended)
        nodes_file_close(s->file);
    retirement_end(&s->retired);
    free(s->held_pong);
    free(cluster_view_publish(s->host.shared, NULL));
    free(cluster_pong_publish(s->host.shared, NULL));
    if (s->cluster != NULL)
        cluster_free(s->cluster);
    cluster_actions_free(&s->actions);
    free(s);
}
