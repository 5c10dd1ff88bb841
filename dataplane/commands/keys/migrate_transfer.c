/* MIGRATE's conversation: AUTH, SELECT, one RESTORE per key, all in one go; then the replies.
 *
 * Redis and Valkey have incompatible formats for hash field TTLs. A key that the target rejects for
 * its RDB version is sent again in Valkey's format, in a second pass. Unlike asking the target for
 * its version, this needs no further ACL permission, and costs other keys nothing.
 *
 * A request to confirm the keys follows the last RESTORE without waiting for its reply. If it
 * fails, another pass discards the target's copies: they would make a retry fail with BUSYKEY, and
 * would reappear if a client deleted the originals. */
#include <stdio.h>
#include <string.h>
#include "migrate.h"
#include "migrate_names.h"
#include "numbers.h"
#include "request.h"

#define NAME_POLL_US 1000

/* Restarts the timeout and updates the budget. */
static void progress(struct migrate *m)
{
    const struct stream *s = m->link->stream;
    size_t queued_bytes = s ? s->out.len : 0;
    if (s && s->ops->held_bytes) /* TLS: encrypted and not acknowledged yet */
        queued_bytes += s->ops->held_bytes(s);
    m->deadline_us = m->job.worker->now_us + m->timeout_us;
    migrate_share_progress(&m->share, queued_bytes);
}

static void on_event(void *user)
{
    struct migrate *m = user;
    progress(m);
    m->job.due_us = 0;
}

/* What was taken until now is still deleted here, unless it is unconfirmed. */
static enum migrate_step fail(struct migrate *m, const char *text)
{
    m->phase = MIGRATE_TRANSFER;
    if (m->error[0] == '\0')
        snprintf(m->error, sizeof(m->error), "%s", text);
    migrate_transfer_end(m);
    return MIGRATE_NEXT;
}

void migrate_transfer_end(struct migrate *m)
{
    if (m->encoding)
        dump_payload_fini(&m->payload);
    m->encoding = false;
    if (m->link)
        migrate_link_close(m->link);
    m->link = NULL;
    migrate_share_leave(&m->share);
}

/* ---- connecting ---- */

/* False: the answer is still to come. */
static bool look_up(struct migrate *m)
{
    struct worker *w = m->job.worker;
    if (m->name_until_us == 0)
        m->name_until_us = w->now_us + m->timeout_us;
    enum migrate_name found = migrate_name_find(w, m->host, m->address);
    if (found == MIGRATE_NAME_PENDING && w->now_us < m->name_until_us) {
        m->deadline_us = w->now_us + NAME_POLL_US;
        return false;
    }
    m->has_address = found == MIGRATE_NAME_HAS;
    m->host.len = 0;
    return true;
}

enum migrate_step migrate_connect(struct migrate *m)
{
    uint64_t now_us = m->job.worker->now_us;
    if (m->host.len > 0 && !look_up(m))
        return MIGRATE_WAIT;
    if (!m->link) {
        if (m->has_address && migrate_share_join(&m->share, &m->job, m->address, m->port))
            m->link = migrate_link_open(m->job.worker, m->address, m->port, on_event, m);
        if (!m->link)
            return fail(m, "IOERR error or timeout connecting to the client");
        m->deadline_us = now_us + m->timeout_us;
    }
    if (!m->link->stream || (!m->link->connected && now_us >= m->deadline_us))
        return fail(m, "IOERR error or timeout connecting to the client");
    return m->link->connected ? MIGRATE_NEXT : MIGRATE_WAIT;
}

/* ---- sending ---- */

static void put_number(struct outbuf *out, int64_t value)
{
    char text[NUMBER_TEXT_SIZE];
    request_put_word(out, slice_from(text, format_i64(text, value)));
}

static void send_greetings(struct migrate *m)
{
    struct outbuf *out = &m->link->stream->out;
    struct auth_request auth = auth_request(m->user, m->password);
    request_put(out, auth.argv, auth.argc);
    m->greetings_due = auth.argc > 0;
    m->selects = m->link->database != m->database;
    if (m->selects) {
        request_put_head(out, '*', 2);
        request_put_word(out, slice_str("SELECT"));
        put_number(out, m->database);
        m->greetings_due++;
    }
    m->greeted = true;
}

/* Begins with keys[next], or finds that it is not there any more. */
static void encode_begin(struct migrate *m)
{
    struct ks *ks = m->job.ks;
    struct migrate_key *k = &m->keys[m->next];
    if (m->resending && k->state != MIGRATE_KEY_RESEND) {
        m->next++;
        return;
    }
    ks_claim_enter(ks, m->claim, m->job.worker->now_ms);
    const struct entry *e = ks_find(ks, &k->key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    ks_claim_leave(ks);
    if (!e) {
        k->state = MIGRATE_KEY_ABSENT;
        m->next++;
        return;
    }
    /* The claim keeps the entry, and what it holds, as they are. */
    struct rdb_value value = rdb_value_of(e);
    value.dialect = m->resending || m->link->valkey ? RDB_FOR_VALKEY : RDB_FOR_REDIS;
    k->redis_only = value.dialect == RDB_FOR_REDIS && rdb_value_version(&value) >= RDB_VERSION_TTL;
    k->valkey_only = rdb_value_version(&value) >= RDB_VERSION_VALKEY;
    m->expiry_ms = entry_expiry_ms(e);
    dump_payload_begin(&m->payload, &value, m->job.worker->config->rdb_compression);
    m->encoding = true;
}

/* The key stays here, and the client gets an error. */
static void skip_for_memory(struct migrate *m)
{
    if (m->error[0] == '\0')
        snprintf(m->error, sizeof(m->error), "OOM not enough memory to serialize the key");
    dump_payload_fini(&m->payload);
    m->encoding = false;
    m->keys[m->next++].state = MIGRATE_KEY_ABSENT;
}

static void send_restore(struct migrate *m)
{
    if (m->payload.out.failed) {
        skip_for_memory(m);
        return;
    }
    struct migrate_key *k = &m->keys[m->next];
    struct outbuf *out = &m->link->stream->out;
    int64_t ttl_ms = 0;
    if (m->expiry_ms != EXPIRY_NONE) {
        ttl_ms = m->expiry_ms - m->job.worker->now_ms;
        ttl_ms = ttl_ms < 1 ? 1 : ttl_ms;
    }
    bool asking = m->job.worker->node->cluster != NULL;
    request_put_head(out, '*', m->replace ? 5 : 4);
    request_put_word(out, slice_str(asking ? "RESTORE-ASKING" : "RESTORE"));
    request_put_word(out, k->key.name);
    put_number(out, ttl_ms);
    request_put_head(out, '$', m->payload.out.len);
    outbuf_splice(out, &m->payload.out);
    outbuf_append(out, "\r\n", 2);
    if (m->replace)
        request_put_word(out, slice_str("REPLACE"));
    dump_payload_fini(&m->payload);
    m->encoding = false;
    k->state = MIGRATE_KEY_SENT;
    m->last_sent = &k->key;
    m->next++;
}

/* Starts a request of server/restore_confirm.c, which has `more` arguments after its name. */
static void put_request(struct migrate *m, const struct key *key, const char *name, uint32_t more)
{
    struct outbuf *out = &m->link->stream->out;
    request_put_head(out, '*', 5 + more);
    request_put_word(out, slice_str("RESTORE-ASKING"));
    request_put_word(out, key->name);
    put_number(out, 0);
    request_put_word(out, slice_str(""));
    request_put_word(out, slice_str(name));
    m->requests_due++;
}

/* The target must give up before this command's timeout, while its copies can still be revoked. */
static void send_confirm(struct migrate *m)
{
    put_request(m, m->last_sent, "CONFIRM", 1);
    put_number(&m->link->stream->out, (int64_t)(m->timeout_us * 3 / 4 + 999) / 1000);
}

static void send_discard(struct migrate *m)
{
    const struct migrate_key *k = &m->keys[m->next++];
    if (k->state == MIGRATE_KEY_TAKEN)
        put_request(m, &k->key, "DISCARD", 0);
}

/* A piece of sending; false: nothing to do now. */
static bool send_step(struct migrate *m)
{
    struct stream *s = m->link->stream;
    if (m->next == m->key_count || stream_unsent_bytes(s) >= MIGRATE_UNSENT_MAX ||
        s->out.len >= MIGRATE_OUT_MAX)
        return false;
    if (!m->encoding && !migrate_turn_begin(&m->share))
        return false;
    if (!m->greeted)
        send_greetings(m);
    if (m->discarding)
        send_discard(m);
    else if (!m->encoding)
        encode_begin(m);
    else if (dump_payload_step(&m->payload))
        send_restore(m);
    if (m->unconfirmed && m->next == m->key_count && m->last_sent)
        send_confirm(m);
    progress(m); /* the time that encoding takes is not the peer's */
    if (!m->encoding)
        migrate_turn_end(&m->share);
    s->ops->kick(s);
    return true;
}

/* ---- reading ---- */

static void refused(struct migrate *m, const char *line)
{
    /* The rest of this error quotes the password. */
    static const char no_auth[] = "-ERR unknown command 'AUTH'";
    if (strncmp(line, no_auth, strlen(no_auth)) == 0)
        line = no_auth;
    m->link->database = -1;
    if (m->error[0] == '\0')
        snprintf(m->error, sizeof(m->error), "ERR Target instance replied with error: %s",
                 line + 1);
}

/* Passes over keys that were not sent; false: no reply is due. */
static bool reply_due(struct migrate *m)
{
    while (m->reply_next < m->next && m->keys[m->reply_next].state != MIGRATE_KEY_SENT)
        m->reply_next++;
    return m->greetings_due > 0 || m->reply_next < m->next || m->requests_due > 0;
}

/* A syntax error shows that the target is not a slotwire node after all. */
static void request_reply_take(struct migrate *m, const char *line)
{
    m->requests_due--;
    if (m->discarding)
        return;
    if (line[0] == '+' || strcmp(line + 1, REPLY_SYNTAX) == 0)
        m->unconfirmed = false;
    else
        refused(m, line);
}

/* One reply. A greeting that was refused spoils all that follows. */
static void reply_take(struct migrate *m, const char *line)
{
    bool good = line[0] == '+';
    m->any_reply = true;
    if (m->greetings_due > 0) {
        if (!good)
            refused(m, line);
        m->greetings_due--;
        m->spoilt |= !good;
        return;
    }
    if (m->reply_next == m->next) {
        request_reply_take(m, line);
        return;
    }
    struct migrate_key *k = &m->keys[m->reply_next++];
    if (k->redis_only && !m->spoilt && strcmp(line, "-" DUMP_FOOTER_ERROR) == 0) {
        k->state = MIGRATE_KEY_RESEND;
        m->resends = true;
        return;
    }
    if (!good)
        refused(m, line);
    k->state = good && !m->spoilt ? MIGRATE_KEY_TAKEN : MIGRATE_KEY_REFUSED;
    m->link->valkey |= good && k->valkey_only;
}

/* False: what the peer says is no reply. */
static bool read_replies(struct migrate *m)
{
    while (reply_due(m)) {
        struct migrate_link *l = m->link;
        enum resp_read result = resp_stream_take(&l->reader, l->line, sizeof(l->line), &l->stream);
        if (result != READ_DONE || (l->line[0] != '+' && l->line[0] != '-'))
            return result == READ_MORE;
        reply_take(m, l->line);
    }
    return true;
}

static enum migrate_step pass_begin(struct migrate *m)
{
    m->next = m->reply_next = m->requests_due = 0;
    m->last_sent = NULL;
    return MIGRATE_AGAIN;
}

/* The link has ended, is silent, or talks nonsense. One that was kept from before may have been
 * stale: when nothing was answered on it yet, another try is made. */
static enum migrate_step link_failed(struct migrate *m, bool may_retry)
{
    bool writing = m->next < m->key_count || (m->link->stream && m->link->stream->out.len > 0);
    migrate_transfer_end(m);
    if (may_retry && !m->retried && !m->any_reply) {
        m->retried = true;
        m->greeted = m->spoilt = false;
        m->phase = MIGRATE_CONNECT;
        return pass_begin(m);
    }
    return fail(m, writing ? "IOERR error or timeout writing to target instance"
                           : "IOERR error or timeout reading to target instance");
}

static bool has_timed_out(struct migrate *m)
{
    if (migrate_share_waits(&m->share))
        m->deadline_us = migrate_share_deadline_us(&m->share, m->timeout_us);
    return m->job.worker->now_us >= m->deadline_us;
}

enum migrate_step migrate_transfer(struct migrate *m)
{
    if (!m->link->stream)
        return link_failed(m, true);
    if (!read_replies(m))
        return link_failed(m, false);
    if (m->next == m->key_count && !reply_due(m)) {
        if (m->unconfirmed && m->last_sent) {
            m->discarding = true;
            return pass_begin(m);
        }
        if (m->resends && !m->resending && !m->discarding) {
            m->resending = true;
            return pass_begin(m);
        }
        if (m->error[0] == '\0')
            m->link->database = m->database;
        migrate_link_keep(m->link);
        m->link = NULL;
        migrate_share_leave(&m->share);
        return MIGRATE_NEXT;
    }
    /* Otherwise each waiting command would start a new timeout when the one before it fails. */
    bool waited_too_long = migrate_share_waits(&m->share) && has_timed_out(m);
    if (!waited_too_long && send_step(m))
        return MIGRATE_AGAIN;
    if (!has_timed_out(m))
        return MIGRATE_WAIT;
    migrate_share_timed_out(&m->share);
    return link_failed(m, false);
}
