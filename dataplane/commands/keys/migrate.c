#include "migrate.h"
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "admit.h"
#include "aggregate.h"
#include "aof_commit.h"
#include "check.h"
#include "cluster_view.h"
#include "exec_worker.h"
#include "families.h"
#include "hash_slots.h"
#include "name_lookup.h"
#include "notify.h"
#include "park.h"
#include "propagate.h"
#include "repl_pending.h"
#include "reserve.h"
#include "site_record_log.h"
#include "stats.h"

#define KEYS_PER_STEP 64
#define SLOTS_PER_STEP 64
#define GRACE_POLL_US 1 /* the loop's next round */
#define TIMEOUT_DEFAULT_MS 1000
#define ADDRESS_TEXT_SIZE 64

/* ---- life ---- */

static void migrate_free(struct migrate *m)
{
    migrate_transfer_end(m);
    if (m->granted)
        ks_claim_release(m->job.ks, m->claim);
    claim_free(m->claim);
    free(m->keys);
    kept_args_free(&m->args);
    free(m);
}

static void job_free(struct job *j)
{
    struct migrate *m = container_from(j, struct migrate, job);
    qsbr_grace_free(m->grace);
    /* At shutdown, a grant mail may be in flight. That mail then frees it. */
    m->cancelled = m->is_queued && !ks_claim_cancel(j->ks, m->claim);
    if (!m->cancelled)
        migrate_free(m);
}

/* ---- phases ---- */

static void claim_request(struct migrate *m);
static bool mode_allows(struct call *c, const struct migrate *m);

/* A pause may be waiting for the claim, so a command that must wait gives it up. */
static enum migrate_step admit_claimed(struct migrate *m)
{
    m->call.reply = m->job.reply;
    enum admit_decision decision = admit_again(&m->call);
    if (decision == ADMIT_PASS && !mode_allows(&m->call, m))
        decision = ADMIT_REFUSE;
    if (decision == ADMIT_PASS && m->granted)
        return MIGRATE_NEXT;
    if (decision == ADMIT_PASS) {
        claim_request(m);
        m->is_queued = !m->granted;
        m->deadline_us = UINT64_MAX;
        return m->granted ? MIGRATE_NEXT : MIGRATE_WAIT;
    }
    if (m->granted)
        ks_claim_release(m->job.ks, m->claim);
    m->granted = false;
    if (!admit_waits(decision) || m->job.session->flags & SESSION_CLOSING) {
        m->phase = MIGRATE_REPLY; /* skips it */
        return MIGRATE_NEXT;
    }
    m->deadline_us = m->job.worker->now_us + ADMIT_POLL_US;
    return MIGRATE_WAIT;
}

/* Returns true if the keys' slot is moving, and its other node may be a slotwire node. Redis and
 * Valkey nodes are spared a request that they would count as an error. */
static bool target_confirms(const struct migrate *m)
{
    struct cluster_shared *shared = m->job.worker->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    if (!view || m->copy)
        return false;
    const struct cluster_view_node *peer =
        cluster_view_move_peer(view, key_hash_slot(&m->keys[0].key));
    return peer && peer->confirms;
}

static enum migrate_step look(struct migrate *m)
{
    struct ks *ks = m->job.ks;
    uint32_t end = m->key_count - m->next < KEYS_PER_STEP ? m->key_count : m->next + KEYS_PER_STEP;
    ks_claim_enter(ks, m->claim, m->job.worker->now_ms);
    for (; m->next < end; m->next++) {
        const struct key *key = &m->keys[m->next].key;
        if (!ks_find(ks, key, 0))
            continue;
        m->found++;
        /* SETSLOT STABLE can come before the deletion. The claim holds up any reconciliation. */
        if (!m->copy && m->job.worker->node->cluster)
            site_move_log(m->job.worker, key_hash_slot(key));
    }
    ks_claim_leave(ks);
    if (m->next < m->key_count)
        return MIGRATE_AGAIN;
    m->next = 0;
    if (m->found == 0)
        m->phase = MIGRATE_FORGET; /* there is nothing to do but to say so */
    else
        m->guarded = m->unconfirmed = target_confirms(m);
    return MIGRATE_NEXT;
}

static enum migrate_step settle(struct migrate *m)
{
    if (!m->job.worker->node->cluster || m->copy)
        return MIGRATE_NEXT;
    if (!m->grace)
        m->grace = qsbr_grace_begin();
    if (!qsbr_grace_passed(m->grace)) {
        m->deadline_us = m->job.worker->now_us + GRACE_POLL_US;
        return MIGRATE_WAIT;
    }
    qsbr_grace_free(m->grace);
    m->grace = NULL;
    return MIGRATE_NEXT;
}

/* The target's clients must not read a value that a power cut here could undo. */
static enum migrate_step sync_await(struct migrate *m)
{
    struct worker *w = m->job.worker;
    const struct repl_log *log = w->repl->log;
    if (m->sync_until_us == 0) {
        m->sync_seq = repl_newest_bundle(log);
        m->sync_until_us = w->now_us + m->timeout_us;
    }
    uint64_t end = repl_bundle_end(log, m->sync_seq), durable = aof_durable(w->node);
    if (durable >= end || (end != UINT64_MAX && durable >= repl_log_end(log)))
        return MIGRATE_NEXT;
    m->deadline_us = w->now_us + GRACE_POLL_US;
    if (w->now_us < m->sync_until_us)
        return MIGRATE_WAIT;
    snprintf(m->error, sizeof(m->error), "IOERR timeout syncing the AOF of the source instance");
    m->phase = MIGRATE_FORGET; /* skips to the reply */
    return MIGRATE_NEXT;
}

static enum migrate_step probe(struct migrate *m)
{
    enum migrate_step step = migrate_replicas_await(m);
    if (m->error[0])
        m->phase = MIGRATE_FORGET; /* skips to the reply */
    return step;
}

/* What was taken goes; readers see all of it there, or nothing. */
static enum migrate_step forget_some(struct migrate *m)
{
    struct ks *ks = m->job.ks;
    if (!m->opened) {
        m->opened = ks_claim_open(ks, m->claim, SLOTS_PER_STEP);
        m->next = 0;
        return MIGRATE_AGAIN;
    }
    uint32_t end = m->key_count - m->next < KEYS_PER_STEP ? m->key_count : m->next + KEYS_PER_STEP;
    const struct key *deleted[KEYS_PER_STEP];
    struct slice gone[1 + KEYS_PER_STEP] = {SAY("DEL")};
    uint32_t gone_count = 1;
    for (; m->next < end; m->next++) {
        struct migrate_key *k = &m->keys[m->next];
        if (k->state != MIGRATE_KEY_TAKEN || !ks_delete(ks, &k->key))
            continue;
        deleted[gone_count - 1] = &k->key;
        gone[gone_count++] = k->key.name;
        m->deleted = true;
    }
    struct worker *w = m->job.worker;
    for (uint32_t i = 1; w->node->cluster && i < gone_count; i++)
        site_move_log(w, key_slot(gone[i]));
    if (gone_count > 1)
        repl_record(w, m->from_database, gone, gone_count);
    /* After the record, for which readers and events must wait. */
    for (uint32_t i = 0; i + 1 < gone_count; i++) {
        if (w->repl->gated)
            repl_pending_stamp(w, deleted[i]->slot, repl_log_taken(w->repl->log));
        if (w->config->notify_events & NOTIFY_GENERIC)
            notify_tell(w, "del", deleted[i]);
    }
    if (m->next < m->key_count)
        return MIGRATE_AGAIN;
    if (m->deleted && !m->known && !m->wait.begun && settle(m) != MIGRATE_NEXT)
        return MIGRATE_WAIT;
    if (m->deleted && !m->known && migrate_replicas_await(m) != MIGRATE_NEXT)
        return MIGRATE_WAIT;
    m->known = true;
    return ks_claim_close(ks, m->claim, SLOTS_PER_STEP) ? MIGRATE_NEXT : MIGRATE_AGAIN;
}

static enum migrate_step forget(struct migrate *m)
{
    if (m->copy || m->unconfirmed)
        return MIGRATE_NEXT;
    ks_claim_let_read(m->job.ks, m->claim, false);
    ks_claim_enter(m->job.ks, m->claim, m->job.worker->now_ms);
    enum migrate_step step = forget_some(m);
    ks_claim_leave(m->job.ks);
    return step;
}

/* The claim ends before the client knows. */
static enum migrate_step say(struct migrate *m)
{
    ks_claim_release(m->job.ks, m->claim);
    m->granted = false;
    if (m->found == 0)
        reply_status(m->job.reply, "NOKEY");
    else if (m->error[0])
        reply_error(m->job.reply, m->error);
    else
        reply_ok(m->job.reply);
    /* The call itself was counted when it parked its client. */
    if (m->found > 0 && m->error[0])
        stat_add(&m->job.worker->exec->command_stats[m->call.command->id].failed, 1);
    return MIGRATE_NEXT;
}

static enum migrate_step (*const phases[])(struct migrate *m) = {
    [MIGRATE_ADMIT] = admit_claimed,
    [MIGRATE_LOOK] = look,
    [MIGRATE_SETTLE] = settle,
    [MIGRATE_SYNC] = sync_await,
    [MIGRATE_PROBE] = probe,
    [MIGRATE_CONNECT] = migrate_connect,
    [MIGRATE_TRANSFER] = migrate_transfer,
    [MIGRATE_FORGET] = forget,
    [MIGRATE_REPLY] = say,
};

static bool step(struct job *j)
{
    struct migrate *m = container_from(j, struct migrate, job);
    j->due_us = 0;
    enum migrate_step result = phases[m->phase](m);
    if (result == MIGRATE_WAIT)
        j->due_us = m->deadline_us;
    if (result == MIGRATE_NEXT)
        m->phase++;
    return m->phase > MIGRATE_REPLY;
}

/* ---- waiting for the claim ---- */

/* Of all keys where they are now. False: no memory. */
static bool claim_make(struct migrate *m)
{
    struct ks *ks = m->job.ks;
    m->claim = claim_new(m->key_count);
    if (!m->claim)
        return false;
    m->swaps = ks_swaps(ks->shared);
    for (uint32_t i = 0; i < m->key_count; i++) {
        key_move(&m->keys[i].key, ks->databases[m->from_database]);
        claim_add_key(m->claim, &m->keys[i].key, !m->copy);
    }
    if (m->job.worker->node->cluster || repl_is_on(m->job.worker))
        claim_show(m->claim);
    ks_claim_let_read(ks, m->claim, true);
    return true;
}

static void on_granted(void *arg);

static bool keys_have_moved(const struct migrate *m)
{
    return m->swaps != ks_swaps(m->job.ks->shared);
}

/* The claim must be neither queued nor granted. */
static void claim_request(struct migrate *m)
{
    if (keys_have_moved(m)) {
        claim_free(m->claim);
        MUST(claim_make(m));
    }
    m->granted = ks_claim(m->job.ks, m->claim, on_granted, m);
}

static void job_wake(struct migrate *m)
{
    if (!m->is_job)
        job_add(&m->job);
    m->is_job = true;
    m->is_queued = false;
    m->job.due_us = 0;
}

static void mail_run(struct mail *mail, void *receiver)
{
    struct migrate *m = container_from(mail, struct migrate, mail);
    m->granted = true;
    if (!m->cancelled && keys_have_moved(m)) {
        ks_claim_release(m->job.ks, m->claim);
        claim_request(m);
    }
    if (m->cancelled)
        migrate_free(m);
    else if (m->granted)
        job_wake(m);
}

/* On any lcore. */
static void on_granted(void *arg)
{
    struct migrate *m = arg;
    mail_post(&m->job.worker->mailbox, &m->mail);
}

/* The client goes before it has begun. */
static void on_cancel(struct session *s)
{
    struct migrate *m = s->parked;
    if (ks_claim_cancel(m->job.ks, m->claim))
        migrate_free(m);
    else
        m->cancelled = true;
}

static void start(struct call *c, struct migrate *m)
{
    static const struct park_reason for_claim = {.cancel = on_cancel};
    m->mail.run = mail_run;
    session_park(c->session, &for_claim, m);
    claim_request(m);
    if (m->granted)
        job_wake(m);
}

/* ---- what is asked for ---- */

/* The words of the command that are needed to the end. */
struct request {
    struct slice host, user, password;
    uint32_t first_key, key_count;
};

/* The option at *at, which moves over its arguments. False: an error was replied. */
static bool parse_option(struct call *c, struct migrate *m, struct request *q, uint32_t *at)
{
    struct slice word = c->argv[*at];
    uint32_t more = c->argc - 1 - *at;
    if (slice_equal_word(word, "copy"))
        return m->copy = true;
    if (slice_equal_word(word, "replace"))
        return m->replace = true;
    if (slice_equal_word(word, "auth") && more >= 1) {
        q->password = c->argv[++*at];
        return true;
    }
    if (slice_equal_word(word, "auth2") && more >= 2) {
        q->user = c->argv[++*at];
        q->password = c->argv[++*at];
        return true;
    }
    if (!slice_equal_word(word, "keys")) {
        reply_error(c->reply, REPLY_SYNTAX);
        return false;
    }
    if (c->argv[3].len > 0) {
        reply_error(c->reply, "ERR When using MIGRATE KEYS option, the key argument must be set "
                              "to the empty string");
        return false;
    }
    q->first_key = *at + 1;
    q->key_count = more;
    *at = c->argc;
    return true;
}

/* What is no address is a name, or nonsense, which cannot be reached. */
static void parse_address(struct call *c, struct migrate *m, struct request *q)
{
    char text[ADDRESS_TEXT_SIZE];
    int64_t port;
    struct slice host = c->argv[1];
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    if (!parse_i64(c->argv[2], &port) || port < 1 || port > UINT16_MAX || !host_name_valid(host))
        return;
    m->port = (uint16_t)port;
    q->host = host;
    if (host.len >= sizeof(text))
        return;
    memcpy(text, host.data, host.len);
    text[host.len] = '\0';
    memcpy(m->address, mapped, sizeof(mapped));
    m->has_address = inet_pton(AF_INET, text, m->address + sizeof(mapped)) == 1 ||
                     inet_pton(AF_INET6, text, m->address) == 1;
    if (m->has_address)
        q->host.len = 0;
}

/* False: an error was replied. */
static bool parse(struct call *c, struct migrate *m, struct request *q)
{
    int64_t timeout_ms;
    *q = (struct request){.first_key = 3, .key_count = 1};
    for (uint32_t at = 6; at < c->argc; at++)
        if (!parse_option(c, m, q, &at))
            return false;
    if (!arg_i64(c, c->argv[5], &timeout_ms) || !arg_i64(c, c->argv[4], &m->database))
        return false;
    if (timeout_ms <= 0)
        timeout_ms = TIMEOUT_DEFAULT_MS;
    m->timeout_us = timeout_ms < INT32_MAX ? (uint64_t)timeout_ms * 1000 : INT32_MAX * 1000ull;
    parse_address(c, m, q);
    return true;
}

/* Puts the keys into the claim. Returns false when out of memory. */
static bool prepare(struct call *c, struct migrate *m, const struct request *q)
{
    m->keys = calloc(q->key_count + 1, sizeof(*m->keys));
    if (!m->keys)
        return false;
    m->host = q->host;
    m->user = q->user;
    m->password = q->password;
    m->key_count = q->key_count;
    m->from_database = c->database;
    for (uint32_t i = 0; i < q->key_count; i++)
        m->keys[i].key = call_key(c, c->argv[q->first_key + i]);
    return claim_make(m);
}

/* One key, or, when that is empty, all behind the word KEYS, which may be a password too. */
int command_keys_migrate(const struct slice *argv, uint32_t argc, uint32_t *out, uint32_t max)
{
    uint32_t first = 6, end = argc;
    if (argc <= 3)
        return -1;
    while (argv[3].len == 0 && first < argc && !slice_equal_word(argv[first], "keys"))
        first += slice_equal_word(argv[first], "auth2")  ? 3
                 : slice_equal_word(argv[first], "auth") ? 2
                                                         : 1;
    first++;
    if (argv[3].len > 0 || first > argc) {
        first = 3;
        end = 4;
    }
    for (uint32_t i = 0; i < end - first && i < max; i++)
        out[i] = first + i;
    return (int)(end - first);
}

/* The target need not keep the keys as safely, and the deletion is no write of a client. Returns
 * false after an error reply. */
static bool mode_allows(struct call *c, const struct migrate *m)
{
    struct cluster_shared *shared = c->worker->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    if (m->copy || !view || !view->sync.strict)
        return true;
    reply_error(c->reply, "ERR MIGRATE needs the option COPY in a shard with sync-replication "
                          "yes, because moved keys could be lost. Move slots with CLUSTER "
                          "MIGRATESLOTS");
    return false;
}

void cmd_migrate(struct call *c)
{
    struct request request;
    struct migrate *m = calloc(1, sizeof(*m));
    if (!m || !kept_args_copy(c->argv, c->argc, &m->args)) {
        free(m);
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    m->job = (struct job){
        .step = step, .free = job_free, .worker = c->worker, .session = c->session, .ks = c->ks};
    m->call = *c;
    m->call.argv = m->args.argv;
    m->call.first_key = m->call.keys = NULL; /* they belong to the burst */
    m->call.key_count = 0;
    bool parsed = parse(&m->call, m, &request) && mode_allows(c, m);
    bool prepared = parsed && prepare(&m->call, m, &request);
    if (prepared) {
        start(c, m);
        return;
    }
    if (parsed)
        reply_error(c->reply, REPLY_OOM);
    migrate_free(m);
}
